# SPDX-License-Identifier: MIT
"""An ending signal limits the release to --store-timeout, and a SIGKILL after such a signal is reported."""
import os
import signal
import subprocess

import pytest
from support import shells
from support.proc import SLOW, alive, guard_of, holds_for, process, wait_until

TIMEOUT = 0.5 * SLOW
OPTIONS = f"--ttl 1h --store-timeout {TIMEOUT}"
# Without a signal, a guard or keeper tries for ten seconds.
SOON = 5 / SLOW


def start(klock, line):
    job = shells.start(klock, line.format(OPTIONS))
    wait_until(lambda: "up" in job.out, what="the job runs")
    return job


@pytest.mark.parametrize("kind, away", [("redis", "kill"), ("redis", "freeze"), ("postgres", "crash")])
@pytest.mark.parametrize("words, to_guard", [("run", False), ("run", True), ("run --also m --once k", False), ("flock", False)])
def test_a_signalled_run_does_not_wait_for_the_end_of_its_lease(request, make_klock, kind, away, words, to_guard):
    server = request.getfixturevalue(kind)
    klock = make_klock(server.url)
    job = start(klock, f"exec klock {words} {{}} n -c 'echo up; exec cat'")
    getattr(server, away)()
    os.kill(guard_of(job.pid) if to_guard else job.pid, signal.SIGTERM)
    assert job.wait() == 143 and "the lease ends by itself" in job.err
    wait_until(lambda: not klock.leftovers(), SOON, "nothing is left")


@pytest.mark.parametrize("is_early", [True, False])
def test_a_signalled_guard_gives_up_its_release(on_redis, redis, is_early):
    job = start(on_redis, "exec klock run {} n -c 'trap \"echo got\" HUP; echo up; while :; do sleep 0.05; done'")
    guard, command = guard_of(job.pid), job.command
    redis.kill()
    if is_early:
        os.kill(guard, signal.SIGHUP)
        wait_until(lambda: "got" in job.out, what="the signal is passed on")
    job.send(signal.SIGKILL)
    wait_until(lambda: not alive(command), what="the job is stopped")
    if not is_early:
        assert holds_for(lambda: alive(guard), 2 * TIMEOUT)
        os.kill(guard, signal.SIGTERM)
    wait_until(lambda: not alive(guard), SOON, "the guard has ended")


@pytest.mark.parametrize("lock", ['eval "$(klock acquire {} n)"', "exec 9>n; klock flock {} 9"])
@pytest.mark.parametrize("is_early", [True, False])
def test_a_signalled_keeper_gives_up_its_release(on_redis, redis, lock, is_early):
    script = start(on_redis, lock + "; echo up; read -r line")
    keeper = shells.keeper(on_redis)
    redis.kill()
    if not is_early:
        shells.finish(script)
        assert holds_for(lambda: alive(keeper), 2 * TIMEOUT)
    os.kill(keeper, signal.SIGTERM)
    wait_until(lambda: not alive(keeper), SOON, "the keeper has ended")


@pytest.mark.deep
def test_a_run_that_is_signalled_after_its_success_still_waits_for_its_mark(on_redis, redis):
    job = on_redis.hold("n", *OPTIONS.split(), "--once", "k", command="exec cat", stdin=subprocess.PIPE)
    command = job.command
    redis.freeze()
    job.popen.stdin.close()
    wait_until(lambda: not process(command), what="klock has seen the command's end")
    job.send(signal.SIGTERM)
    assert holds_for(lambda: job.status is None, 3 * TIMEOUT)
    redis.thaw()
    assert job.wait() == 0 and on_redis.run("once", "show", "n", "k").status == 0


@pytest.mark.deep
def test_a_success_after_a_signal_does_not_wait_for_the_store_and_sets_no_mark(on_redis, redis):
    job = on_redis.hold("n", *OPTIONS.split(), "--once", "k", command="trap 'exit 0' TERM; read x", stdin=subprocess.PIPE)
    redis.freeze()
    job.send(signal.SIGTERM)
    assert job.wait() == 143 and "no mark is set" in job.err
    redis.thaw()
    assert on_redis.run("once", "show", "n", "k").status == 1


@pytest.mark.every_case
@pytest.mark.parametrize("options, script, status, lines", [
    ("-k 0.1", "trap '' TERM; sleep 1000", 137, 1),
    (f"-k {SLOW / 2}", "(trap '' TERM; sleep 1000); exit", 143, 1),
    ("-k 1h", "(trap 'sleep 0.1; exit' TERM; sleep 1000 & wait); exit", 143, 0),
    pytest.param("", "(trap '' TERM; sleep 1000); exit", 143, 1, marks=pytest.mark.deep)])
def test_only_a_job_that_needed_sigkill_gets_a_line_about_kill_after(on_local, options, script, status, lines):
    job = on_local.hold("n", *options.split(), command=script)
    job.send(signal.SIGTERM)
    assert job.wait() == status
    assert [job.err.count(word) for word in ("\n", "SIGTERM", "SIGKILL", " -k")] == [lines] * 4


def test_a_signal_between_the_two_requests_of_a_release_leaves_no_hold(on_redis, redis):
    """A server that lacks the script needs a second request."""
    job = on_redis.hold("n", command="until test -e go; do sleep 0.02; done")
    command = job.command
    redis.freeze()
    on_redis.let("go")
    wait_until(lambda: not alive(command), what="the command has ended")
    assert holds_for(lambda: job.status is None, 0.3)
    job.send(signal.SIGSTOP)
    job.send(signal.SIGTERM)
    redis.thaw()
    job.send(signal.SIGCONT)
    job.wait()
    assert on_redis.is_free("n"), job.err
