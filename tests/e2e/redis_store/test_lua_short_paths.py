# SPDX-License-Identifier: MIT
"""The short paths of the Redis scripts are taken, and do what the long ones do. Only a long one runs TYPE."""
import contextlib
import hashlib
import re
import socket
import subprocess

import pytest
from support import each, shells
from support.proc import SLOW, wait_until
from support.servers import Proxy, commands, encoded

STATS, EVENTS = "{klock:}:stats:n", "{klock:}:events"


@pytest.fixture
def klock(on_redis, client):
    """After a first run, which makes the log and the statistics."""
    assert on_redis.run("run", "n", "true").status == 0
    client.config_resetstat()
    return on_redis


def calls(client, command):
    return client.info("commandstats").get(f"cmdstat_{command}", {}).get("calls", 0)


FAST_PATH = b"repeat -- fast path\n"
CLOCK = b"redis.call('TIME')"
# The type, the contents and the expiry (ms from now) of each key.
EVERY_KEY = """
local reads = {string = {'GET'}, hash = {'HGETALL'}, zset = {'ZRANGE', 0, -1, 'WITHSCORES'}, stream = {'XRANGE', '-', '+'}}
local found = {}
for i, key in ipairs(redis.call('KEYS', '*')) do
  local kind = redis.call('TYPE', key).ok
  found[i] = {key, kind, redis.call(reads[kind][1], key, unpack(reads[kind], 2)), redis.call('PTTL', key)}
end
return found"""


class Recorder(Proxy):
    """`scripts` has the text, and the words after it, of each call of a script that has a short path."""

    def __init__(self, server):
        self.scripts, self.channels, self._texts = [], set(), {}
        super().__init__(server)

    def _pump(self, source, target):
        with contextlib.suppress(OSError):
            for name, *words in commands(source):
                if name == b"SUBSCRIBE":
                    self.channels.update(words)
                if name == b"EVAL" and FAST_PATH in words[0]:
                    self._texts[hashlib.sha1(words[0]).hexdigest().encode()] = words[0]
                    self.scripts.append(words)
                if name == b"EVALSHA" and words[0] in self._texts:
                    self.scripts.append([self._texts[words[0]], *words[1:]])
                target.sendall(encoded([name, *words]))
            target.shutdown(socket.SHUT_WR)


def contents(kind, value):
    """Leaves out the order of a hash's fields, and the ids of a stream, which come from the server's own clock."""
    if kind == "hash":
        return dict(zip(value[::2], value[1::2]))
    return [fields for _, fields in value] if kind == "stream" else value


class Replay:
    """Runs the recorded scripts on an empty server, with a clock that goes on by 7 ms for each. So two replays differ only in
    their expiries, and by no more than the replays take."""

    def __init__(self, server, recorded, with_short_paths):
        client = server.client()
        listener = client.pubsub()
        for channel in "end", *recorded.channels:
            listener.subscribe(channel)
            assert listener.get_message(timeout=10 * SLOW)["type"] == "subscribe"
        steps = client.pipeline().time()  # In a transaction no grant runs out between two steps.
        for number, (text, *words) in enumerate(recorded.scripts):
            assert text.count(CLOCK) == 1
            text = text.replace(CLOCK, b"{1800000000, %d}" % (number * 7001))
            if not with_short_paths:
                text = text.replace(FAST_PATH, b"repeat do break end\n")
            steps.info("commandstats").eval(text, *words).info("commandstats").eval(EVERY_KEY, 0)
        begin, *answers, end, _ = steps.time().publish("end", "").execute()
        self.took_ms = (end[0] - begin[0]) * 1000 + (end[1] - begin[1]) / 1000
        self.replies = answers[1::4]
        self.were_short = [old.get("cmdstat_type") == new.get("cmdstat_type") for old, new in zip(answers[::4], answers[2::4])]
        self.values = [{key: contents(kind, value) for key, kind, value, _ in keys} for keys in answers[3::4]]
        self.expiries = [{key: left for key, _, _, left in keys} for keys in answers[3::4]]
        self.messages = []
        while (message := listener.get_message(timeout=10 * SLOW))["channel"] != "end":
            self.messages.append(message)


@pytest.fixture
def compare_paths(redis, make_redis, make_klock):
    """A context with a klock. At its end the klock's requests are replayed with and without the short paths, and
    at least `short_calls` of them must take a short path."""

    @contextlib.contextmanager
    def compare(short_calls):
        with Recorder(redis) as recorded:
            klock = make_klock(recorded.url)
            assert klock.run("run", "n", "true").status == 0
            first = len(recorded.scripts)
            yield klock
        short, long = (Replay(make_redis(), recorded, with_short_paths) for with_short_paths in (True, False))
        assert sum(short.were_short[first:]) >= short_calls and not any(long.were_short)
        assert short.messages == long.messages
        for step, was_short in enumerate(short.were_short):
            if was_short:  # The reply 'busy' of a long path has an expiry.
                assert short.replies[step] == long.replies[step], step
            assert short.values[step] == long.values[step], step
            assert short.expiries[step] == pytest.approx(long.expiries[step], abs=short.took_ms + long.took_ms + 2), step

    return compare


def test_runs_store_the_same_values_on_both_paths(compare_paths):
    with compare_paths(short_calls=6) as klock:
        assert klock.run("run", "--ttl", "77s", "--expect", "1h", "n", "true").status == 0
        assert klock.run("run", "-n", "-m", "why", "n", "false").status == 1
        assert klock.run("run", "--on-gone", "lost", "n", "true").status == 0


def test_marked_runs_and_items_store_the_same_values_on_both_paths(compare_paths):
    with compare_paths(short_calls=8) as klock:
        assert [klock.run("run", "--once", "k", "n", "echo").out for _ in range(2)] == ["\n", ""]
        # Items that end together share one call, which a failed item would make a long one.
        assert [each.run(klock, items, "test", "b", "!=").status for items in ("a", "b", "cde")] == [0, 123, 0]


def test_a_script_s_hold_and_a_detached_hold_store_the_same_values_on_both_paths(compare_paths):
    with compare_paths(short_calls=3) as klock:
        assert shells.run(klock, 'eval "$(klock acquire n)"').status == 0
        wait_until(lambda: klock.is_free("n"), what="the keeper has released")
        assert klock.run("acquire", "--for", "1h", "n").status == 0


def test_a_hand_over_stores_and_publishes_the_same_on_both_paths(compare_paths):
    # Six calls are short, unless a waiter is too slow for its grant.
    with compare_paths(short_calls=3) as klock:
        holder = klock.hold("n", "--ttl", "1h", command="cat", stdin=subprocess.PIPE)
        waiters = klock.queue("n", 2, options=["--ttl", "1h"])
        holder.popen.stdin.close()
        assert [run.wait() for run in (holder, *waiters)] == [0, 0, 0]


def test_a_run_takes_the_short_paths_and_is_counted(klock, client):
    assert klock.run("run", "--ttl", "77s", "n", "true").status == 0
    assert calls(client, "type") == 0
    counts = client.hgetall(STATS)
    assert [counts[name] for name in ("acquired", "released", "w0", "ttl")] == ["2", "2", "2", "77000"]
    assert sum(int(count) for name, count in counts.items() if re.fullmatch(r"h\d+", name)) == 2
    assert not client.exists("klock:n", "{klock:n}:holders", "{klock:}:index")


def test_holds_of_both_paths_are_listed_and_expire(klock, client):
    klock.hold("n")
    assert calls(client, "type") == 0
    klock.hold("m")
    assert klock.run("list", "--names").out == "m\nn\n" and all(client.pttl(key) > 0 for key in client.keys())


def test_a_hand_over(redis, client, make_redis, make_klock):
    with Recorder(redis) as recorded:
        klock = make_klock(recorded.url)
        assert klock.run("run", "n", "true").status == 0
        holder = klock.hold("n", "--ttl", "1h", command="cat", stdin=subprocess.PIPE)
        waiter = klock.start("run", "--ttl", "1h", "n", "true")
        wait_until(lambda: client.exists("{klock:n}:queue"), what="it waits")
        first = len(recorded.scripts)
        holder.popen.stdin.close()
        assert holder.wait() == waiter.wait() == 0
    # The calls are release, claim and release. The replay has no renewals, and its waiter is never too slow for the grant.
    assert Replay(make_redis(), recorded, with_short_paths=True).were_short[first:] == [True] * 3
    assert not client.exists("klock:n", "{klock:n}:queue", "{klock:n}:waiters")


def test_a_renewal_extends_the_entry_in_the_index(klock, client):
    klock.hold("n", "--ttl", str(2 * SLOW))
    first = client.zscore("{klock:}:index", "klock:n")
    wait_until(lambda: client.zscore("{klock:}:index", "klock:n") > first, what="renewed")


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
