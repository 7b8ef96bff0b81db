# SPDX-License-Identifier: MIT
"""Compares a sample in the docs with real output, apart from what varies from run to run."""
import re

VARYING = {r"local:[^)]+|this host(?=\))": "LOCAL", r"redis://[\w.:]+": "URL",
           r"(uid )?[\w.-]+@[\w.-]+": "WHO", r"id [0-9a-f]{12}\b": "ID",
           r" on \S+ (?=for|at)": " on HOST ",
           r"(today|\w+ \d+) \d\d:\d\d +\S+": "WHEN AND WHERE", r"([\d.]+(ms|[smhd]))+\b": "TIME", r"\d+": "N",
           r"(?<=\S) +": " ", r"\++": "+"}


def shape(output):
    for pattern, word in VARYING.items():
        output = re.sub(pattern, word, output)
    # Items that were taken together have the same age, and so no fixed order.
    return re.sub(r"(?m)(^ *running on .*\n)+", lambda lines: "".join(sorted(lines[0].splitlines(True))), output)
