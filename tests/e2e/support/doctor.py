# SPDX-License-Identifier: MIT
"""Reads the findings of `klock doctor`."""
import json

STATUS = {"ok": 0, "unknown": 0, "warning": 1, "danger": 2}


def examine(klock, *words, start=None):
    """{subject: finding} of `klock doctor --json`; its status fits them, and the text says the same."""
    done = (start or klock.start)("doctor", "--json", *words)
    done.wait()
    assert done.err == "", done.err
    found = json.loads(done.out)
    assert all(list(finding) == ["severity", "subject", "what", "remedy"] for finding in found)
    assert done.status == max(STATUS[finding["severity"]] for finding in found), (done.status, found)
    by_subject = {finding["subject"]: finding for finding in found}
    assert len(by_subject) == len(found), found
    for finding in found:
        assert finding["remedy"] or finding["severity"] in ("ok", "unknown"), finding
    return by_subject


def severities(found, *expected):
    return {subject: finding["severity"] for subject, finding in found.items() if finding["severity"] in expected}
