# SPDX-License-Identifier: MIT
"""Exclusion needs no bytes: the job that would make room runs."""
import signal

import pytest
from support.proc import wait_until

MODES = pytest.mark.parametrize("mode", [(), ("-s",), ("--slots", "2")], ids=["exclusive", "shared", "slots"])


def fill(host):
    script = "mount -o remount,size=64k /run/lock && ! cat /dev/zero > /run/lock/ballast"
    assert host.root.start_program("sh", "-c", script).wait() == 0


@pytest.fixture(params=["local:", "local:/run/lock/chosen"])
def klock(request, host):
    host.root.env["KLOCK_URL"] = request.param
    return host.root


@MODES
def test_a_hold_on_a_full_disk_excludes_and_warns_once(host, klock, mode):
    fill(host)
    holder = klock.hold("n", "--also", "m", *mode)
    assert klock.run("run", "-n", "n", "--", "true").status == 75
    assert [one["pid"] for one in klock.state("n")["holders"]] == [holder.pid]
    waiter = klock.queue("n", 1)[0]
    holder.send(signal.SIGTERM)
    assert (holder.wait(), waiter.wait()) == (143, 0)
    assert holder.err.count("\n") == 1 and "details could not be written" in holder.err and "No space" in holder.err
    assert not list(host.path("/run/lock").rglob("*.lock"))


@MODES
def test_runs_within_join_and_scripts_release(host, klock, mode):
    fill(host)
    words = " ".join(mode)
    script = f'eval "$(klock acquire {words} n)" && klock run -n {words} n -- klock check n && klock release n'
    done = klock.start_program("sh", "-c", script + " && klock run -n n -- echo ran")
    assert (done.wait(), done.out) == (0, "ran\n"), done.err


@pytest.mark.parametrize("how", [(), ("--now",)])
def test_the_job_that_has_filled_it_can_be_stopped(host, klock, how):
    holder = klock.hold("n")
    fill(host)
    assert klock.run("force-release", "--yes", "--reason", "fills the disk", *how, "n").status == 0
    assert holder.wait() == 79 and "fills the disk" in holder.err
    wait_until(lambda: klock.is_free("n"))


def test_what_outlives_its_process_needs_room(host, klock):
    fill(host)
    assert klock.run("acquire", "--for", "1h", "n").status == 71 and klock.is_free("n")
    assert klock.run("run", "--min-hold", "1h", "n", "--", "rm", "/run/lock/ballast").status == 0
    assert klock.state("n")["state"] == "cooldown"
