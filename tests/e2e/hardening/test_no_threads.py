# SPDX-License-Identifier: MIT
"""klock where it gets no thread."""
import pytest
from support import shells
from support.ports import free_port
from support.proc import wait_until

ACQUIRE = 'eval "$(klock acquire n)" || exit; echo up; while :; do sleep 0.05; done'
RUN = "exec klock run n -c 'echo up; exec sleep 1000'"


@pytest.fixture(scope="module")
def start(deny):
    """start(klock, script)"""
    return lambda klock, script: klock.start_program(deny("clone3"), "sh", "-c", script, env=shells.environment(klock))


@pytest.mark.parametrize("script", [RUN, ACQUIRE, "klock run --also m --min-hold 1h --unless 'echo check' n true"])
def test_nothing_starts_under_a_lease_that_nobody_would_renew(on_redis, start, script):
    run = start(on_redis, script)
    assert (run.wait(), run.out) == (71, "")
    assert "cannot start the renewal thread: Operation not permitted" in run.err and "clone3" in run.err
    assert on_redis.is_free("n") and on_redis.is_free("m")


def test_the_doctor_tells_where_it_matters(on_redis, on_local, start):
    with_lease, without = start(on_redis, "klock doctor"), start(on_local, "klock doctor")
    assert with_lease.wait() == 2 and "clone3" in with_lease.out
    assert without.wait() < 2 and "clone3" not in without.out


def test_a_redlock_does_not_take_it_for_an_outage(make_klock, make_redis, start):
    klock = make_klock("redlock://" + ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(3)))
    run = start(klock, "klock run --if-unavailable run n echo ran")
    assert (run.wait(), run.out) == (71, "") and "cannot start a thread" in run.err


@pytest.mark.parametrize("how", [[], ["--now"]])
@pytest.mark.parametrize("script, status", [(RUN, 79), (ACQUIRE, 143)])
def test_a_local_hold_hears_of_a_forced_release(on_local, start, script, status, how):
    run = start(on_local, script)
    wait_until(lambda: "up" in run.out, 10)
    assert on_local.run("force-release", "-y", *how, "n").status == 0
    assert run.wait() == status and "forced the release" in run.err


def test_a_local_waiter_gets_the_lock(on_local, start):
    holder = on_local.hold("n")
    waiter = start(on_local, "klock run n echo ran")
    wait_until(lambda: on_local.waiters("n"), 10)
    holder.popen.terminate()
    assert (waiter.wait(), waiter.out) == (0, "ran\n")


def test_a_recovery_probe_that_cannot_start_is_reported(make_klock, start):
    run = start(make_klock(f"redis://127.0.0.1:{free_port()}"), "klock run --if-unavailable run n echo ran")
    assert (run.wait(30), run.out) == (0, "ran\n") and "cannot start the thread that looks" in run.err
