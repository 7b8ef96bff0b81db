# SPDX-License-Identifier: MIT
"""For tests with several users: what those of a Host do with the lock n."""
import os
import re

import pytest

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def gets(user, *options):
    done = user.run("run", "-n", *options, "n", "--", "true")
    assert done.status in (0, 75), done.err
    return done.status == 0


def shell(user, script):
    done = user.start_program("sh", "-ec", script)
    assert done.wait() == 0, done.err
    return done


def reserve(user, *options):
    done = user.run("acquire", "-n", *options, "n")
    assert done.status == 0, done.err
    return re.search("KLOCK_TOKEN=.?([0-9a-f]{32})", done.out)[1]
