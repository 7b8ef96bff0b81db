# SPDX-License-Identifier: MIT
"""A server that starts from an older snapshot has forgotten the hold of a running job, and may remember earlier ones."""
import json
import signal
import subprocess

import pytest
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import SLOW, wait_until

RECLAIM = ("--on-gone", "reclaim")
SHORT = ("--ttl", str(3 * SLOW))
SLOTS = ("--slots", "2")
WAYS = pytest.mark.parametrize("way", ["scripts", "plain", "redlock"])


class Site:
    """Servers that are saved and crash together. `klock` is under test; `other` may do everything."""

    def __init__(self, way, make_redis, make_klock):
        self.servers = [make_redis(*WITHOUT_SCRIPTS) for _ in range(3 if way == "redlock" else 1)]
        url = self.servers[0].url
        if way == "redlock":
            url = "redlock://" + ",".join(f"127.0.0.1:{server.port}" for server in self.servers)
        self.other = make_klock(url)
        self.klock = make_klock(without_scripts(self.servers[0]) if way == "plain" else url)

    def save(self):
        for server in self.servers:
            server.client().save()

    def crash(self):
        for server in self.servers:
            server.kill()
        for server in self.servers:
            server.start()

    def holders(self):
        return [holder["pid"] for holder in self.other.state("n")["holders"]]

    def save_during_an_earlier_hold(self, *options):
        earlier = job(self.other, "--ttl", "1h", *options)
        self.save()
        assert finish(earlier) == 0
        return earlier


@pytest.fixture
def way():
    return "scripts"


@pytest.fixture
def site(way, make_redis, make_klock):
    return Site(way, make_redis, make_klock)


def job(klock, *options):
    return klock.hold("n", *options, command="cat", stdin=subprocess.PIPE)


def finish(running):
    running.popen.stdin.close()
    return running.wait()


def survives(site, *options):
    holder = job(site.klock, *RECLAIM, *SHORT, *options)
    site.crash()
    wait_until(lambda: "has been restored" in holder.err or holder.status is not None, timeout=10, what="a renewal")
    assert holder.status is None and holder.pid in site.holders(), holder.err
    assert site.other.run("run", "-n", "n", "true").status == 75
    assert finish(holder) == 0


@WAYS
def test_a_lock_that_was_used_before_the_snapshot(site):
    site.other.run("run", "n", "true")
    site.save()
    survives(site)
    assert site.other.is_free("n")


@WAYS
def test_the_record_of_a_finished_job_gives_way(site):
    site.save_during_an_earlier_hold()
    survives(site)
    assert site.other.is_free("n")


@pytest.mark.parametrize("way", ["scripts", "plain"])
@pytest.mark.parametrize("earlier", ["readers", "cooldown", "grant"])
def test_what_else_a_snapshot_brings_back(site, earlier):
    client = site.servers[0].client()
    if earlier == "readers":
        site.save_during_an_earlier_hold("-s")
    elif earlier == "cooldown":
        site.other.run("run", "--min-hold", "1h", "n", "true")
    else:
        client.set("klock:n", "a" * 32, px=3600000)
        client.hset("{klock:n}:waiters", "a" * 32, "9999999999999 1 15000 0 exclusive {}")
    if earlier != "readers":
        site.save()
        client.delete("klock:n")
    survives(site)
    assert site.other.is_free("n")


@pytest.mark.parametrize("earlier, mode", [((), ("-s",)), (("-s",), ("-s",)), (("--slots", "1"), ("--slots", "1"))])
def test_readers_and_slots(site, earlier, mode):
    site.save_during_an_earlier_hold(*earlier)
    survives(site, *mode)


@pytest.mark.parametrize("mode", [("-s",), SLOTS])
def test_several_whose_leases_had_ended_in_the_snapshot(site, mode):
    holders = [job(site.klock, *RECLAIM, "--ttl", str(6 * SLOW), *mode) for _ in range(2)]
    holders[1].send(signal.SIGSTOP)  # the one with the smaller fence comes first
    site.servers[0].client().delete("klock:n", "{klock:n}:readers", "{klock:n}:slots")
    site.save()
    site.crash()
    wait_until(lambda: site.holders() or holders[0].status is not None, timeout=10, what="a renewal")
    holders[1].send(signal.SIGCONT)
    wait_until(lambda: len(site.holders()) == 2, timeout=10, what="both are back")
    assert [finish(holder) for holder in holders] == [0, 0]


@pytest.mark.parametrize("way, mode", [("scripts", ()), ("scripts", ("-s",)), ("scripts", SLOTS), ("plain", ()), ("redlock", ())])
@pytest.mark.parametrize("stays", [False, True], ids=["came and went", "still holds"])
def test_a_later_holder_ends_the_hold(site, mode, stays):
    site.other.run("run", "n", "true")
    site.save()
    holder = job(site.klock, *RECLAIM, "--ttl", str(6 * SLOW), *mode)
    holder.send(signal.SIGSTOP)
    site.crash()
    later = job(site.other)
    assert stays or finish(later) == 0
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79 and ("holds it now" in holder.err) == stays
    assert site.holders() == ([later.pid] if stays else [])


def test_a_later_holder_of_the_only_slot_ends_the_hold(site):
    site.save()
    holder = job(site.klock, *RECLAIM, "--ttl", str(6 * SLOW), "--slots", "1")
    holder.send(signal.SIGSTOP)
    site.crash()
    assert finish(job(site.other, "--slots", "1")) == 0
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79


@WAYS
def test_a_finished_job_is_not_named_as_the_holder(site):
    earlier = site.save_during_an_earlier_hold()
    holder = job(site.klock, "--on-gone", "lost", *SHORT)
    holder.send(signal.SIGSTOP)  # so that it sees no server before all are back
    site.crash()
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79
    assert "record is gone" in holder.err and f"pid {earlier.pid}" not in holder.err


@WAYS
def test_the_release_is_the_first_to_find_out(site, way):
    once = () if way == "redlock" else ("--once", "k")
    # No connection breaks, so nothing prompts a renewal.
    reload = "; ".join(f"redis-cli -p {server.port} eval \"$0\" 0" for server in site.servers)
    forget = ("redis.call('FLUSHALL') redis.call('SET', 'klock:n', string.rep('a', 32), 'PX', 3600000) "
              "redis.call('HSET', '{klock:n}:holders', string.rep('a', 32), '1 1000 exclusive 0 0 {}') "
              "redis.call('SET', '{klock:n}:fence', 1000)")
    done = site.klock.run("run", *RECLAIM, "--ttl", "1h", "--min-hold", "1h", *once, "n", "--", "sh", "-c", reload, forget)
    assert done.status == 0, done.err
    state = site.other.state("n")
    assert state["state"] == "cooldown" and site.holders() == [done.pid]
    assert not once or site.other.run("once", "show", "n", "k").status == 0


def test_the_log_has_one_end_for_each(site):
    earlier = site.save_during_an_earlier_hold()
    survives(site)
    events = [json.loads(line) for line in site.other.run("log", "--json").out.splitlines()]
    assert [(event["event"], event["pid"] == earlier.pid) for event in events if event["event"] != "timed_out"] == \
        [("acquired", True), ("released", True), ("reclaimed", False), ("released", False)]


def test_the_value_of_another_client_is_left_alone(site):
    site.servers[0].client().set("klock:n", "theirs")
    site.save()
    site.servers[0].client().delete("klock:n")
    holder = job(site.klock, *RECLAIM, *SHORT)
    site.crash()
    assert holder.wait() == 79 and site.servers[0].client().get("klock:n") == "theirs"


def test_a_waiter_leaves_the_holder_time_to_reclaim_after_a_crash(on_redis, redis):
    options = ("--ttl", "2m", "--on-gone", "reclaim")
    holder = on_redis.hold("n", *options)
    (waiter,) = on_redis.queue("n", 1, "echo", "ran", options=options)
    holder.send(signal.SIGSTOP)
    redis.restart()
    client = redis.client()
    wait_until(lambda: "cmdstat_hgetall" in client.info("commandstats"), what="the waiter has looked")
    holder.send(signal.SIGCONT)
    wait_until(lambda: "has been restored" in holder.err, what="the holder has its lock again")
    wait_until(lambda: on_redis.waiters("n") == 1, what="the waiter is in the queue again")
    holder.send(signal.SIGTERM)
    assert (holder.wait(), waiter.wait(), waiter.out) == (143, 0, "ran\n")
