# SPDX-License-Identifier: MIT
"""The parts of the README that more than one test reads."""
import pathlib
import re

README = pathlib.Path(__file__).parents[3] / "README.md"


def steps_of_move(text):
    """For each numbered step of "Many hosts", the lines of its blocks."""
    section = text.partition("## Many hosts")[2].partition("\n#")[0]
    return [re.findall(r"^(?:    |(?=url = ))(.+)$", step, re.M) for step in re.split(r"(?m)^\*\*\d\. ", section)[1:]]
