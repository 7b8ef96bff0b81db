# SPDX-License-Identifier: MIT
"""A reader of the log or the statistics sees each hold that has ended, once, without anybody taking the lock again."""
import json
import signal

import pytest
from support import every_kind
from support.counted import ends, groups, results
from support.every_kind import on
from support.independent import Independent
from support.proc import SLOW, wait_until, wipe_out
from support.sentinels import Sentinels

pytestmark = pytest.mark.deep

sites, anywhere = every_kind.sites, every_kind.anywhere
TTL = ("--ttl", str(1 * SLOW))


def die(klock, name="n", *options):
    """A run whose host loses power. Returns when its lease has ended."""
    holder = klock.hold(name, *TTL, *options)
    wait_until(lambda: f"pid {holder.pid} " in klock.run("log", name).out, what="its start is logged")
    wipe_out(holder)
    wait_until(lambda: klock.is_free(name), what="the lease has ended")
    # The statistics of a Redlock are those of one server, where the lease may end later than on the majority.
    for server in klock.url.removeprefix("redlock://").split(",") if (klock.url or "").startswith("redlock://") else ():
        wait_until(lambda: klock.is_free(name, "--url", f"redis://{server}"), what="it has ended on each server")


def await_expiry(klock, name="n"):
    wait_until(lambda: ends(klock, name) == ["expired"], timeout=10, what="the end is shown")


def counted(klock, group="n"):
    found = groups(klock)[group]
    return found["expired"], found["failed"]


@on()
def test_seen_at_once_and_only_once(anywhere):
    follower = anywhere.start("log", "--follow", "--json")
    die(anywhere, "n", "-m", "x" * 600)
    await_expiry(anywhere)
    assert counted(anywhere) == (1, 1) and groups(anywhere)["n"]["last_failure"]
    assert json.loads(anywhere.run("log", "--json").out.splitlines()[1])["message"] == "x" * 600
    wait_until(lambda: "expired" in follower.out, what="the follower shows it")
    assert anywhere.run("run", "n", "true").status == 0
    assert ends(anywhere) == ["expired", "released"] and counted(anywhere) == (1, 1)
    wait_until(lambda: "released" in follower.out, what="the follower goes on")
    assert follower.out.count("expired") == 1


@on("local", "redis", "cluster")
def test_the_failure_is_that_of_the_holders_group(anywhere):
    die(anywhere, "n", "--group", "g", "-s")
    assert anywhere.run("run", "n", "true").status == 0
    assert ends(anywhere) == ["expired", "released"]
    assert counted(anywhere, "g") == (1, 1) and counted(anywhere) == (0, 0)


@on("local", "redis", "plain", "cluster", "redlock")
def test_holds_that_go_on_are_not_expired(anywhere):
    anywhere.hold("n", *TTL)
    die(anywhere, "m")
    await_expiry(anywhere, "m")
    assert ends(anywhere) == [] and counted(anywhere) == (0, 0)


def test_a_hold_without_a_process_has_no_result(store):
    store.run("acquire", "--for", "200ms", "n")
    await_expiry(store)
    assert counted(store) == (1, 0)


@pytest.mark.parametrize("hours", [0, 30])
def test_jobs_that_an_outage_has_stopped(on_redis, redis, wrong_clock, hours):
    holders = [on_redis.hold(f"n:{number}", *TTL, *mode) for number, mode in enumerate([(), ("-s",), ("--slots", "2")])]
    redis.client().save()
    redis.kill()
    assert [holder.wait() for holder in holders] == [79] * 3
    redis.env.update(wrong_clock(hours * 3600))
    redis.start()
    assert hours == 0 or not redis.client().keys("*:holders")
    wait_until(lambda: ends(on_redis, "*") == ["expired"] * 3, what="the ends are shown")
    assert counted(on_redis) == (3, 3)
    for number in range(3):
        on_redis.run("run", f"n:{number}", "true")
        assert ends(on_redis, "*").count("expired") == 3 and counted(on_redis) == (3, 3)
    assert not [field for field in redis.client().hkeys("{klock:}:stats:n") if field.startswith("open ")]


def test_a_job_that_a_failover_has_stopped(make_klock, tmp_path):
    site = Sentinels(tmp_path)
    try:
        klock, master = make_klock(site.url), site.master()
        holder = klock.hold("n", *TTL)
        site.await_replicas(master)
        holder.send(signal.SIGSTOP)  # so that it does not find the next master in time
        master.kill()
        site.await_failover(master)
        await_expiry(klock)
        holder.send(signal.SIGCONT)
        assert holder.wait() == 79 and len(ends(klock)) == 1 and results(klock) == {"n": (0, 1)}
    finally:
        site.end()


def test_a_reader_without_the_right_to_write_and_a_replica(on_redis, redis, client, make_redis, make_klock):
    die(on_redis)
    client.config_set("repl-diskless-sync-delay", 0)
    replica = make_redis("--replicaof", "127.0.0.1", str(redis.port))
    wait_until(lambda: replica.client().exists("{klock:}:stats:n"), timeout=20, what="the replica has the data")
    client.execute_command("ACL", "SETUSER", "look", "on", ">pw", "~*", "+@read", "+time")
    for url in (redis.url.replace("//", "//look:pw@"), replica.url):
        await_expiry(make_klock(url))
        assert counted(make_klock(url)) == (1, 1)
    client.execute_command("ACL", "SETUSER", "look", "resetkeys", "~{klock:}:events")
    assert ends(make_klock(redis.url.replace("//", "//look:pw@"))) == []


def test_a_redlock_server_that_has_missed_the_release(make_klock, tmp_path):
    site = Independent(tmp_path, 3)
    try:
        klock, late = make_klock(site.url), site.servers[0]
        # The time that a server has for an answer follows from the lease, and both remaining servers have to answer.
        holder = klock.hold("n", "--ttl", f"{5 * SLOW}s", command="until test -e go; do sleep 0.02; done")
        wait_until(lambda: late.client().exists("{klock:}:stats:n"), what="all have it")
        late.client().save()
        late.kill()
        klock.let("go")
        assert holder.wait() == 0
        late.start()
        await_expiry(make_klock(late.url))
        assert ends(klock) == ["released"] and results(klock) == {"n": (1, 0)}
    finally:
        site.end()


def test_a_local_reader_who_may_not_write(on_local, local_directory, as_nobody):
    die(on_local)
    for name in ("events.log", "statistics"):
        (local_directory / name).chmod(0o444)
    for _ in range(2):
        log, stats = as_nobody(on_local, "log"), as_nobody(on_local, "stats")
        assert (log.wait(), stats.wait()) == (0, 0) and log.out.count("expired") == 1 and "1 failed" in stats.out
    assert "expired" not in (local_directory / "events.log").read_text()


def test_local_readers_at_once_log_it_once(on_local, local_directory):
    die(on_local)
    assert [reader.wait() for reader in [on_local.start("stats") for _ in range(5)]] == [0] * 5
    assert (local_directory / "events.log").read_text().count("expired") == 1 and counted(on_local) == (1, 1)


def test_a_local_hold_outlasts_the_rotations_of_the_log(on_local, local_directory):
    holder = on_local.hold("n")
    wait_until(lambda: "acquired" in on_local.run("log").out, what="its start is logged")
    for _ in range(3):
        with open(local_directory / "events.log", "a", encoding="ascii") as log:
            log.write(("x" * 1023 + "\n") * 2048)
        on_local.run("run", "m", "true")
    assert on_local.run("log", "n").out == ""
    wipe_out(holder)
    assert counted(on_local) == (1, 1) and ends(on_local) == ["expired"]
