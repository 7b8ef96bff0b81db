# SPDX-License-Identifier: MIT
"""The short paths of the Redis scripts are taken, and do what the long ones do. Only a long one runs TYPE."""
import re
import subprocess

import pytest
from support.proc import SLOW, wait_until

STATS, EVENTS = "{klock:}:stats:n", "{klock:}:events"


@pytest.fixture
def klock(on_redis, client):
    """After a first run, which makes the log and the statistics."""
    assert on_redis.run("run", "n", "true").status == 0
    client.config_resetstat()
    return on_redis


def calls(client, command):
    return client.info("commandstats").get(f"cmdstat_{command}", {}).get("calls", 0)


def shape(value):
    return re.sub(r"[0-9a-f]{12,}|\d+", "N", str(value))


def test_the_same_events_and_counts(klock, client):
    assert klock.run("run", "--ttl", "77s", "n", "true").status == 0
    assert calls(client, "type") == 0
    events = [shape(fields) for _, fields in client.xrange(EVENTS)]
    assert events[:2] == events[2:]
    counts = client.hgetall(STATS)
    assert [counts[name] for name in ("acquired", "released", "w0", "ttl")] == ["2", "2", "2", "77000"]
    assert sum(int(count) for name, count in counts.items() if re.fullmatch(r"h\d+", name)) == 2
    assert not client.exists("klock:n", "{klock:n}:holders", "{klock:}:index")


def test_the_same_records(klock, client):
    klock.hold("n")
    assert calls(client, "type") == 0
    klock.hold("m")
    assert shape(client.hgetall("{klock:n}:holders")) == shape(client.hgetall("{klock:m}:holders")).replace('"m"', '"n"')
    assert klock.run("list", "--names").out == "m\nn\n" and all(client.pttl(key) > 0 for key in client.keys())


def test_a_hand_over(klock, client):
    holder = klock.hold("n", "--ttl", "1h", command="cat", stdin=subprocess.PIPE)
    waiter = klock.start("run", "--ttl", "1h", "n", "true")
    wait_until(lambda: client.exists("{klock:n}:queue"), what="it waits")
    client.config_resetstat()
    holder.popen.stdin.close()
    assert holder.wait() == waiter.wait() == 0
    # More scripts than release, claim and release: the waiter was too slow for its grant.
    assert calls(client, "type") == 0 or calls(client, "evalsha") > 3
    assert not client.exists("klock:n", "{klock:n}:queue", "{klock:n}:waiters")


def test_a_renewal(klock, client):
    klock.hold("n", "--ttl", str(2 * SLOW))
    first = client.zscore("{klock:}:index", "klock:n")
    wait_until(lambda: client.zscore("{klock:}:index", "klock:n") > first, what="renewed")
    assert calls(client, "type") == 0 or client.hexists(STATS, "renewed_late")


@pytest.mark.parametrize("key", [STATS, EVENTS, "{klock:}:groups"])
def test_a_deleted_key_comes_back_with_an_expiry(klock, client, key):
    client.delete(key)
    assert klock.run("run", "n", "true").status == 0 and client.pttl(key) > 0


def test_an_old_expiry_is_renewed(klock, client):
    for key in (STATS, EVENTS):
        client.expire(key, 86400)
    assert klock.run("run", "n", "true").status == 0 and min(client.ttl(STATS), client.ttl(EVENTS)) > 86400


@pytest.mark.parametrize("missing", "get set del type pexpire hget hset hdel zrem zrange".split())
def test_a_missing_right_still_shows_first(klock, client, missing):
    client.execute_command("ACL", "SETUSER", "default", "-" + missing)
    done = klock.run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (77, "")


def test_a_writable_replica_gives_no_lock(klock, client, make_redis):
    client.config_set("replica-read-only", "no")
    client.replicaof("127.0.0.1", make_redis("--requirepass", "so that nothing is copied").port)
    assert klock.run("run", "-n", "n", "true").status == 69 and client.exists(STATS)


def test_a_fence_ahead_of_the_clock_grows(klock, client):
    client.set("{klock:n}:fence", 8 * 10**15)
    assert int(klock.run("run", "n", "printenv", "KLOCK_FENCE").out) == 8 * 10**15 + 1
