# SPDX-License-Identifier: MIT
"""What people type first works, or the message has the right word."""
import shlex

import pytest


def refusal(klock, line):
    done = klock.run(*shlex.split(line))
    assert done.status == 64 and done.err.count("\n") == 1, (done.status, done.err)
    assert "s3cret" not in done.err
    return done.err


@pytest.mark.parametrize("duration, means", [("1h30m", "90m"), ("12m04s", "724s"), ("2d03h", "51h")])
def test_durations_as_klock_prints_them(on_local, duration, means):
    done = on_local.run("run", "-v", "-w", duration, "n", "true")
    assert done.status == 0 and f"wait {means} " in done.err
