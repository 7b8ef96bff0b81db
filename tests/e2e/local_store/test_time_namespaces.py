# SPDX-License-Identifier: MIT
"""Containers that share a lock directory, and whose boot clocks differ. Needs root."""
import subprocess

import pytest
from support import shells
from support.proc import wait_until


@pytest.fixture
def shifted(make_klock, local_directory):
    """shifted(seconds, url) is a klock whose boot clock is ahead by that."""
    if subprocess.run(["unshare", "--time", "true"], check=False).returncode != 0:
        pytest.skip("needs root, and a time namespace")

    def make(seconds, url=f"local:{local_directory}"):
        klock = make_klock(url)
        klock.through = ["unshare", "--time", f"--boottime={seconds}", "--fork", "--kill-child"]
        return klock

    return make


@pytest.mark.parametrize("offsets", [(0, 86400, 0, -5, 0), (86400, 0, 86400)])
def test_fences_grow(shifted, offsets):
    fences = [int(shifted(offset).run("run", "n", "printenv", "KLOCK_FENCE").out) for offset in offsets]
    assert fences == sorted(set(fences)) and fences[-1] - fences[0] < 3600 * 10**6


@pytest.mark.parametrize("ours, theirs", [(0, 86400), (86400, 0)])
def test_a_hold_without_a_process_lasts_as_long_for_both(shifted, ours, theirs):
    one, other = shifted(ours), shifted(theirs)
    assert one.run("acquire", "--for", "1h", "long").status == one.run("acquire", "--for", "300ms", "short").status == 0
    assert other.run("run", "-n", "long", "true").status == 75
    assert other.run("run", "short", "true").status == 0


@pytest.mark.parametrize("offset", [86400, -5])
def test_timers_fire_on_time(shifted, on_local, redis, offset):
    klock = shifted(offset, redis.url)
    stopped = klock.run("run", "--max-hold", "500ms", "n", "sleep", "1000", timeout=2)
    assert stopped.seconds >= 0.5 and "--max-hold" in stopped.err
    path = f"{on_local.directory}/file"
    holder = on_local.start_program("flock", "--no-fork", path, "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: holder.out, what="it holds the file")
    waited = klock.run("flock", "-w", "0.5", path, "true", timeout=2)
    assert waited.status == 1 and waited.seconds >= 0.5


def test_waiting_for_ones_own_hold_is_refused(shifted):
    script = shells.run(shifted(86400), "klock run n -- env -u KLOCK_HELD -u KLOCK_TOKEN klock wait n")
    assert script.status == 75 and "holds it already" in script.err
