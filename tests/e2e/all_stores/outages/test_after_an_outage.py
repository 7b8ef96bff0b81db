# SPDX-License-Identifier: MIT
"""No work twice, and no waiter asleep, after the store was away or has forgotten everything."""
import json
import signal

import pytest
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import SLOW, holds_for, wait_until
from support.records import story
from support.runner import SHORT_LEASE, let_go
from support.servers import CountingProxy

NIGHTLY = ["--once", "today", "--if-unavailable", "wait"]
UNTIL_GO = "until [ -e go ]; do sleep 0.02; done"
deep = pytest.mark.deep


def start_job(klock, *options, then="true"):
    return klock.hold("n", *NIGHTLY, "--ttl", f"{2 * SLOW}s", *options, command=f"{UNTIL_GO}; {then}")


def outlast_the_lease(klock, job):
    klock.let("go")
    wait_until(lambda: "to set the mark" in job.err, timeout=10, what="the lease is over")


@deep
@pytest.mark.parametrize("kind, away", [("redis", "kill"), ("postgres", "stop")])
def test_with_one_setting_lines_with_n_outwait_a_restart_and_do_their_job_once(request, make_klock, tmp_path, kind, away):
    server = request.getfixturevalue(kind)
    klock = make_klock(server.url)
    (tmp_path / "klock.toml").write_text('if-unavailable = "wait"\n')
    klock.env["KLOCK_CONFIG"] = str(tmp_path / "klock.toml")
    lines = ["run -n -E 0 --min-hold 2m a echo a", "run -n -E 0 --once k b echo b", "each -n -E 0 c /bin/echo <list"] * 2 + ["flock -n d echo d"]
    klock.start_program("sh", "-c", "echo c >list").wait()
    getattr(server, away)()
    runs = [klock.start_program("sh", "-c", f"exec {klock.path} {line}") for line in lines]
    wait_until(lambda: all("waiting for it" in run.err for run in runs), what="all know of the outage")
    server.start()
    assert [run.wait(30) for run in runs] == [0] * 7 and sorted("".join(run.out for run in runs).split()) == list("abcd")
    assert klock.run("run", "-n", "a", "true").status == 75


@deep
@pytest.mark.parametrize("kind, away, back", [("redis", "kill", "start"), ("redis", "freeze", "thaw"), ("postgres", "crash", "start")])
def test_a_success_during_a_long_outage_is_not_repeated(request, make_klock, kind, away, back):
    server = request.getfixturevalue(kind)
    klock = make_klock(server.url)
    job = start_job(klock)
    (waiter,) = klock.queue("n", 1, "echo", "again", options=NIGHTLY)
    getattr(server, away)()
    newcomer = klock.start("run", *NIGHTLY, "n", "echo", "again")
    outlast_the_lease(klock, job)
    wait_until(lambda: "waiting for it" in waiter.err and "waiting for it" in newcomer.err, timeout=20, what="both know of the outage")
    getattr(server, back)()
    assert job.wait() == 0 and "is set now" in job.err
    assert [(run.wait(20), run.out) for run in (waiter, newcomer)] == [(0, "")] * 2
    assert klock.is_free("n") and story(klock) == ["ok", "exit 0"]


@deep
@pytest.mark.parametrize("kind, is_queued, status", [("redis", True, 0), ("redis", False, 0), ("plain", True, 0), ("postgres", True, 0),
                                                     ("redis", True, 3), ("postgres", True, 3)])
def test_a_lock_that_is_granted_late_repeats_only_failed_work(request, make_redis, make_klock, tmp_path, kind, is_queued, status):
    """The waiter's request stalls without a timeout, and reaches the server before the mark."""
    server = request.getfixturevalue(kind) if kind == "postgres" else make_redis(*WITHOUT_SCRIPTS)
    url = without_scripts(server) if kind == "plain" else server.url
    klock, audit = make_klock(server.url), tmp_path / "audit"
    with CountingProxy(server) as to_job, CountingProxy(server) as to_waiter:
        def through(proxy):
            return make_klock(url.replace(f":{server.port}", f":{proxy.port}"))

        first = through(to_job)
        job = start_job(first, then=f"exit {status}")
        if not is_queued:
            to_waiter.left = 0
        waiter = through(to_waiter).start("run", *NIGHTLY, "--store-timeout", "60", *SHORT_LEASE, "--audit-file", audit,
                                          "n", "echo", "again")
        wait_until(lambda: to_waiter.holds.is_set() or audit.exists(), what="the waiter has asked")
        to_job.left = to_waiter.left = 0
        first.let("go")
        wait_until(lambda: "not be confirmed" in job.err and klock.is_free("n") and to_waiter.holds.is_set(), 10, "the lease is over")
        assert holds_for(lambda: "waiting for it" not in waiter.err, SLOW)
        to_waiter.go_on.set()
        wait_until(lambda: waiter.out or not klock.is_free("n"), what="the waiter has the lock")
        to_job.go_on.set()
        assert (job.wait(), waiter.wait(20), waiter.out) == (status, 0, "again\n" if status else "")
    events = [json.loads(line)["event"] for line in audit.read_text().splitlines()]
    assert (events.count("acquired"), events[-1]) == ((1, "released") if status else (0, "skipped"))
    assert klock.is_free("n") and story(klock)[0] == "ok"
    assert klock.run("log", "--json").out.count('"expired"') <= 1, "the waiter has kept its lease"


def test_a_server_that_returns_empty_gets_the_mark(on_redis, redis):
    job = start_job(on_redis)
    redis.kill()
    outlast_the_lease(on_redis, job)
    redis.start()
    assert job.wait() == 0 and on_redis.run("run", *NIGHTLY, "n", "false").status == 0


@deep
@pytest.mark.parametrize("wait", ["1h", "1s"])
def test_the_tries_outlast_the_lease_and_a_short_wait_and_a_signal_ends_them_with_74(on_redis, redis, wait):
    job = start_job(on_redis, "-w", wait)
    redis.kill()
    outlast_the_lease(on_redis, job)
    assert holds_for(lambda: job.status is None, 3 * SLOW)
    job.send(signal.SIGTERM)
    assert job.wait() == 74 and "may be missing" in job.err


@deep
def test_a_failure_during_an_outage_is_repeated(on_redis, redis):
    job = start_job(on_redis, then="exit 3")
    (waiter,) = on_redis.queue("n", 1, "echo", "again", options=NIGHTLY)
    redis.kill()
    on_redis.let("go")
    assert job.wait() == 3 and "mark" not in job.err
    redis.start()
    assert (waiter.wait(), waiter.out) == (0, "again\n")


@deep
def test_a_waiter_notices_a_forgotten_queue_and_lets_the_holder_reclaim(on_redis, client):
    options = ["--ttl", "10m", "--on-gone", "reclaim"]
    holder = on_redis.hold("n", *options)
    (waiter,) = on_redis.queue("n", 1, options=options)
    holder.send(signal.SIGSTOP)
    client.flushdb()
    client.config_resetstat()
    wait_until(lambda: client.info("commandstats").get("cmdstat_evalsha", {}).get("calls", 0) > 2, timeout=20, what="the waiter looks")
    holder.send(signal.SIGCONT)
    wait_until(lambda: on_redis.waiters("n") == 1, what="both are back")
    let_go(holder)
    assert waiter.wait() == 0
