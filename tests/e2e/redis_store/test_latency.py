# SPDX-License-Identifier: MIT
"""A healthy server that is far away: the end of our own wait is no outage, and the calls of a batch avoid each other."""
import contextlib

import pytest
from support import each, shells
from support.proc import SLOW, wait_until
from support.servers import Proxy

WAITS = ["1ms", "50ms", *(f"0.{hundredths}" for hundredths in range(60, 80, 3))]


@pytest.fixture(params=[1, 3], ids=["redis", "redlock"])
def far(request, make_klock, make_redis):
    """klock with servers that are 80 ms away; `.clients` reach them at once."""
    with contextlib.ExitStack() as ends:
        servers = [make_redis() for _ in range(request.param)]
        proxies = [ends.enter_context(Proxy(server, 0.08)) for server in servers]
        scheme = "redis" if request.param == 1 else "redlock"
        klock = make_klock(f"{scheme}://" + ",".join(f"127.0.0.1:{proxy.port}" for proxy in proxies))
        klock.clients, klock.proxies = [server.client() for server in servers], proxies
        assert klock.run("run", "first", "true").status == 0, "the servers know the scripts now"
        yield klock


def take_for_another_program(klock, name):
    for client in klock.clients:
        client.set(f"klock:{name}", "other", px=600_000)


@pytest.mark.parametrize("words", [
    "run -w {wait} {name} echo ran", "run -w {wait} --if-unavailable run {name} echo ran",
    "run -w {wait} --if-unavailable local --also a{name} {name} echo ran", "wait -w {wait} {name}",
    "acquire -w {wait} --if-unavailable run {name} >/dev/null"])
def test_a_wait_that_runs_out_is_busy(far, words):
    waiters = []
    for number, wait in enumerate(WAITS):
        take_for_another_program(far, f"n{number}")
        waiters.append(shells.start(far, "klock " + words.format(wait=wait, name=f"n{number}"), "dash"))
    assert [(waiter.wait(), waiter.out) for waiter in waiters] == [(75, "")] * len(WAITS), [w.err for w in waiters]


def test_a_short_wait_gets_a_free_lock(far):
    done = far.run("run", "-w", "1ms", "n", "echo", "ran")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


def test_many_locks_are_renewed_while_the_others_are_taken(make_klock, redis):
    with Proxy(redis, 0.04 * SLOW) as proxy:
        others = [word for number in range(30) for word in ("--also", f"n{number}")]
        done = make_klock(proxy.url).run("run", "--ttl", str(2 * SLOW), *others, "n", "echo", "ran", timeout=30)
    assert (done.status, done.out) == (0, "ran\n") and "given back" not in make_klock(redis.url).run("log").out


def test_only_the_store_timeout_leads_to_a_fallback(make_klock, redis, client):
    client.set("klock:n", "other")
    assert make_klock(redis.url).run("run", "-n", "n", "true").status == 75
    with Proxy(redis, 1.2) as proxy:
        done = make_klock(proxy.url).run("run", "-w", "100ms", "--store-timeout", "20s", "--if-unavailable", "run", "n",
                                         "echo", "ran")
    assert (done.status, done.out) == (75, "")


def test_a_lock_granted_to_the_last_attempt_is_not_left_behind(make_klock, redis, client):
    client.set("klock:n", "other")
    assert make_klock(redis.url).run("run", "-n", "n", "true").status == 75, "the server knows the script now"
    with Proxy(redis, 0.3) as proxy:
        klock = make_klock(proxy.url)
        waiter = klock.start("run", "-w", "1ms", "--ttl", "10m", "--store-timeout", "30s", "n", "echo", "ran")
        wait_until(lambda: client.exists("{klock:n}:queue") or waiter.status is not None, what="queued")
        client.delete("klock:n")
        assert (waiter.wait(), waiter.out) in ((0, "ran\n"), (75, ""))
        assert not client.exists("klock:n")


def test_eight_calls_of_a_batch_lose_few_races_for_its_items(make_klock, redis):
    with Proxy(redis, 0.05) as proxy:
        klock = make_klock(proxy.url)
        calls = [each.start(klock, range(40), each.ECHO) for _ in range(8)]
        assert [(call.wait(60), call.err) for call in calls] == [(0, "")] * 8
    assert sorted(int(line) for call in calls for line in call.out.split()) == list(range(40))
    scripts = sum(one["calls"] for name, one in redis.client().info("commandstats").items() if name.startswith("cmdstat_eval"))
    # An item takes two scripts, and a call about four. Calls that all try the first item lose about seven races for each.
    assert scripts <= (2 + 3) * 40 + 4 * 8
