# SPDX-License-Identifier: MIT
"""A holder that does not answer: what status, force-release and the log say, and what an outage tells the job."""
import json
import re
import signal
import time

import pytest
from support.proc import SLOW, wait_until

pytestmark = pytest.mark.deep


def requests(klock):
    events = [json.loads(line) for line in klock.run("log", "--json").out.splitlines()]
    return [(event["reason"], "@" in event["by"]) for event in events if event["event"] == "stop_requested"]


@pytest.fixture(params=[1, 3], ids=["redis", "redlock"])
def leased(request, make_klock, make_redis):
    hosts = ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(request.param))
    return make_klock(("redis://" if request.param == 1 else "redlock://") + hosts)


def test_status_shows_a_holder_that_does_not_renew(leased):
    holder = leased.hold("n", "--ttl", f"{3 * SLOW}")
    assert "unrenewed_ms" not in leased.state("n")["holders"][0]
    holder.send(signal.SIGSTOP)
    silence = wait_until(lambda: leased.state("n")["holders"][0].get("unrenewed_ms"), what="the silence shows")
    assert silence > 1500 * SLOW and "not renewed for" in leased.run("status", "n").out


def test_a_hold_that_nobody_has_to_renew_is_not_silent(on_redis, client):
    assert on_redis.run("acquire", "--for", "1h", "n").status == 0
    client.pexpire("klock:n", 60_000)
    assert "not renewed" not in on_redis.run("status", "n").out


def test_a_request_that_is_not_answered_is_shown_and_logged(store):
    holder = store.hold("n", "--ttl", "10m")
    assert "stop_requested" not in store.state("n")["holders"][0]
    holder.send(signal.SIGSTOP)
    done = store.run("force-release", "--yes", "--reason", "stuck", "-w", "2.5s", "n")
    assert done.status == 75 and "waiting for its holder" in done.err and "may still run" in done.err
    assert store.state("n")["holders"][0]["stop_requested"]["reason"] == "stuck"
    assert re.search(r"stop requested: \S+ forced the release, reason: stuck", store.run("status", "n").out)
    assert requests(store) == [("stuck", True)]
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79


def test_a_long_lease_of_a_silent_holder_is_told_at_once(on_redis, client):
    holder = on_redis.hold("n", "--ttl", "10m")
    holder.send(signal.SIGSTOP)
    client.pexpire("klock:n", 540_000)  # as after a minute of silence
    forced = on_redis.start("force-release", "--yes", "-w", "10m", "n")
    wait_until(lambda: "not renewed for 1m" in forced.err and "its lease ends in 8m5" in forced.err, what="told")
    holder.send(signal.SIGCONT)
    assert forced.wait() == 0 and "the hold has ended" in forced.err


def test_a_lease_that_ran_out_is_no_proof_that_the_work_has_ended(leased):
    holder = leased.hold("n", "--ttl", f"{2 * SLOW}")
    holder.send(signal.SIGSTOP)
    done = leased.run("force-release", "--yes", "--reason", "stuck", "n")
    assert done.status == 0 and "may still run" in done.err and "has ended" not in done.err
    assert requests(leased) == [("stuck", True)]


def test_the_countdown_ends_when_the_command_is_told_to_stop(on_redis, redis, signal_log):
    run = on_redis.start("run", "--ttl", f"{3 * SLOW}", "n", *signal_log.command)
    signal_log.wait_ready()
    redis.kill()
    wait_until(lambda: "stopped in" in run.err, what="the countdown")
    told = time.monotonic()
    seconds, unit = re.search(r"stopped in ([\d.]+)(ms|s)", run.err).groups()
    signal_log.wait_for(signal.SIGTERM)
    assert time.monotonic() - told == pytest.approx(float(seconds) / (1000 if unit == "ms" else 1), abs=0.4 * SLOW)
    assert run.wait() == 79 and "with --ttl 2m a job survives 100s" in run.err


def test_a_hold_that_the_store_forgets_during_the_stop(on_redis, client):
    holder = on_redis.hold("n", "--ttl", "1h")
    holder.send(signal.SIGSTOP)
    force = on_redis.start("force-release", "-y", "n")
    wait_until(lambda: client.exists("{klock:n}:requests"), what="the request to stop")
    client.flushall()
    assert force.wait() == 0 and "gone without a release in the log, and its work may still run" in force.err
