# SPDX-License-Identifier: MIT
"""--latest and --replace on every kind of store with a queue, and their races."""
import fcntl
import json
import os
import signal
import time

import pytest
from support import every_kind
from support.counted import results
from support.every_kind import on
from support.proc import SLOW, alive, holds_for, process, wait_until
from support.servers import PausingProxy

sites, anywhere = every_kind.sites, every_kind.anywhere
WITH_A_QUEUE = ("local", "redis", "sentinel", "cluster", "postgres")
with_a_queue, also_by_default = on(*WITH_A_QUEUE), on(*WITH_A_QUEUE, "default")
UNTIL_GO = "until test -e go; do sleep 0.02; done"


def start(klock, *options, command="echo ran"):
    return klock.start("run", *options, "n", "-c", command)


def queued(klock, *options, **more):
    run = start(klock, *options, **more)
    wait_until(lambda: run.pid in [waiter["pid"] for waiter in klock.state("n")["waiters"]], timeout=10, what="it waits")
    return run


def freeze(run):
    run.send(signal.SIGSTOP)
    wait_until(lambda: process(run.pid).state == "T", what="it is frozen")


def end_of(run):
    return run.wait(20), run.out, run.err


def events(klock, run):
    """Those of one run: (event, reason)."""
    log = map(json.loads, klock.admin.run("log", "--json", "n").out.splitlines())
    return [(event["event"], event.get("reason", "")) for event in log if event.get("pid") == run.pid]


def go(klock):
    """Makes the file where klock runs, which for the default store is in another mount namespace."""
    assert klock.start_program("touch", "go").wait() == 0


def finish(klock, holder):
    go(klock)
    assert holder.wait() == 0


RAN, LEFT = (0, "ran\n", ""), (0, "", "")


@with_a_queue
def test_only_the_newest_waiter_stays_and_the_others_keep_their_places(anywhere):
    holder = anywhere.hold("n", "--latest", command=UNTIL_GO)
    older = queued(anywhere, "--latest", "--skip-exit-code", "9")
    plain = queued(anywhere, command="echo plain >>order")
    newest = queued(anywhere, "--latest", command="cat order")
    arrived = time.monotonic()
    assert end_of(older) == (9, "", "") and older.ended - arrived < 2 * SLOW
    assert [waiter["pid"] for waiter in anywhere.state("n")["waiters"]] == [plain.pid, newest.pid]
    finish(anywhere, holder)
    assert end_of(plain) == LEFT and end_of(newest) == (0, "plain\n", "")
    (waiting, _), (end, reason) = events(anywhere, older)
    assert (waiting, end) == ("waiting", "gave_up") and reason.startswith("superseded by ") and f"pid {newest.pid} " in reason
    assert results(anywhere.admin) == {"n": (3, 0)}


@pytest.mark.deep
@with_a_queue
@pytest.mark.parametrize("option", ["--latest", "--replace"])
def test_exactly_one_remains_however_many_race(anywhere, option):
    holder = anywhere.hold("n", command=UNTIL_GO)
    racers = [start(anywhere, option) for _ in range(12)]
    wait_until(lambda: sum(racer.status is not None for racer in racers) >= 11, timeout=20, what="all but one have left")
    finish(anywhere, holder)
    assert sorted(map(end_of, racers)) == [LEFT] * 11 + [RAN]
    assert all(events(anywhere, racer)[-1][1].startswith("superseded by ") for racer in racers if not racer.out)


@pytest.mark.deep
@also_by_default
def test_a_frozen_waiter_does_not_run_after_a_newer_one_has_passed_it(anywhere):
    holder = anywhere.hold("n", command=UNTIL_GO)
    older = queued(anywhere, "--latest")
    freeze(older)
    newer = queued(anywhere, "--latest")
    finish(anywhere, holder)
    assert end_of(newer) == RAN
    older.send(signal.SIGCONT)
    assert end_of(older) == LEFT
    assert f"pid {newer.pid} " in events(anywhere, older)[-1][1] and anywhere.is_free("n")


@pytest.mark.deep
@with_a_queue
def test_the_lock_falls_free_before_the_older_waiter_has_noticed_the_newer(anywhere):
    """The older one gets the lock between two of its polls, or else it has left already."""
    for _ in range(3):
        holder = anywhere.hold("n")
        older, newer = queued(anywhere, "--latest"), queued(anywhere, "--latest")
        holder.send(signal.SIGTERM)
        assert (end_of(older), end_of(newer)) == (LEFT, RAN)


@pytest.mark.deep
@with_a_queue
def test_a_frozen_newest_waiter_is_not_dropped(anywhere):
    holder = anywhere.hold("n", command=UNTIL_GO)
    older = queued(anywhere, "--latest")
    newest = queued(anywhere, "--latest")
    freeze(newest)
    plain = queued(anywhere)
    finish(anywhere, holder)
    assert (end_of(older), end_of(plain)) == (LEFT, RAN)
    newest.send(signal.SIGCONT)
    assert end_of(newest) == RAN


@with_a_queue
def test_a_killed_newest_waiter_brings_no_older_one_back_and_stops_no_later_one(anywhere):
    holder = anywhere.hold("n", command=UNTIL_GO)
    older = queued(anywhere, "--latest")
    freeze(older)
    queued(anywhere, "--latest").send(signal.SIGKILL)
    finish(anywhere, holder)
    older.send(signal.SIGCONT)
    assert end_of(older) == LEFT
    assert end_of(start(anywhere, "--latest")) == RAN


@also_by_default
def test_replace_stops_a_holder_that_gave_it_too(anywhere):
    old = anywhere.hold("n", "--replace", "--min-hold", "1h", command="trap 'sleep 0.1; echo tidy >done; exit' TERM; sleep 1000 & wait")
    new = start(anywhere, "--replace", command="cat done")
    assert end_of(new) == (0, "tidy\n", "")
    assert old.wait() == 79 and "n: replaced by " in old.err and f"pid {new.pid} " in old.err
    end, reason = events(anywhere, old)[-1]
    assert end == "forced" and reason.startswith("replaced by ") and f"pid {new.pid} " in reason
    assert results(anywhere.admin) == {"n": (1, 0)}


@with_a_queue
@pytest.mark.parametrize("held, wanted", [([], "--replace"), (["--latest"], "--replace"), (["--replace"], "--latest")])
def test_any_other_holder_is_waited_for(anywhere, held, wanted):
    holder = anywhere.hold("n", *held, command=UNTIL_GO)
    older, waiter = queued(anywhere, wanted), queued(anywhere, wanted)
    assert end_of(older) == LEFT
    finish(anywhere, holder)
    assert end_of(waiter) == RAN


@with_a_queue
@pytest.mark.parametrize("reason", ["replaced by ann@db1 pid 1 (job), id 0123456789ab", "replaced by the new importer",
                                    "replaced by ann@db1 pid 1 (job), id 0123456789ab, as agreed"])
def test_a_reason_does_not_make_a_forced_release_a_replacement(anywhere, reason):
    holder = anywhere.hold("n", "--replace")
    assert anywhere.admin.run("force-release", "--yes", "--reason", reason, "n").status == 0
    assert holder.wait() == 79 and f"forced the release, reason: {reason}" in holder.err
    assert results(anywhere.admin) == {"n": (0, 1)}


@with_a_queue
def test_of_racing_replacements_one_runs_to_its_end(anywhere):
    racers = [anywhere.hold("n", "--replace", command=UNTIL_GO)] + [start(anywhere, "--replace", command=f"{UNTIL_GO}; echo ran")
                                                                    for _ in range(6)]
    wait_until(lambda: sum(racer.status is not None for racer in racers) >= 6, timeout=30, what="all but one have ended")
    (last,) = [racer for racer in racers if racer.status is None]
    go(anywhere)
    assert end_of(last) == RAN and {racer.status for racer in racers} <= {0, 79}
    assert results(anywhere.admin) == {"n": (1, 0)}


@pytest.mark.deep
@with_a_queue
def test_a_frozen_replacement_does_not_stop_a_newer_holder(anywhere):
    holder = anywhere.hold("n")
    older = queued(anywhere, "--replace")
    freeze(older)
    newer = queued(anywhere, "--replace", command=f"echo ran; {UNTIL_GO}")
    holder.send(signal.SIGTERM)
    wait_until(lambda: newer.out, timeout=10, what="the newer one runs")
    older.send(signal.SIGCONT)
    assert end_of(older) == LEFT
    go(anywhere)
    assert end_of(newer) == RAN


def test_a_short_run_that_ends_before_it_hears_of_its_replacement_is_no_failure(store):
    old = store.hold("n", "--replace", command=UNTIL_GO)
    freeze(old)
    new = queued(store, "--replace")
    wait_until(lambda: store.state("n")["holders"][0].get("stop_requested"), what="it is asked to stop")
    command = old.command
    go(store)
    wait_until(lambda: not alive(command), what="its command has ended")
    old.send(signal.SIGCONT)
    assert old.wait() == 79 and end_of(new) == RAN
    assert results(store) == {"n": (1, 0)}


@pytest.mark.parametrize("clean", ["", "env -u KLOCK_HELD -u KLOCK_TOKEN -u KLOCK_FENCE"], ids=["with its tokens", "without"])
def test_a_nested_run_supersedes_nobody(store, clean):
    outer = store.hold("n", "--replace", command=f"{UNTIL_GO}; {clean} {store.path} run --replace n echo inner")
    waiter = queued(store, "--latest")
    go(store)
    assert end_of(outer) == (0, "up\ninner\n", "") and end_of(waiter) == RAN


def test_a_waiter_for_another_lock_of_its_run_is_superseded_too(store, tmp_path):
    holder = store.hold("a", command=UNTIL_GO)
    older = start(store, "--latest", "--also", "a", "--once", "v1", "--outcome-file", str(tmp_path / "o"))
    wait_until(lambda: store.waiters("a"), what="it waits")
    newer = start(store, "--latest", "--also", "a", "--once", "v2")
    assert end_of(older) == LEFT
    outcome = json.loads((tmp_path / "o").read_text())
    assert (outcome["outcome"], outcome["acquired"]) == ("superseded", False) and f"pid {newer.pid} " in outcome["reason"]
    finish(store, holder)
    assert end_of(newer) == RAN


@pytest.mark.parametrize("ahead", [3600, -3600])
def test_the_order_does_not_depend_on_the_clocks(on_redis, wrong_clock, ahead):
    holder = on_redis.hold("n", command=UNTIL_GO)
    runs = []
    for env in ({}, wrong_clock(ahead), {}):
        runs.append(on_redis.start("run", "--latest", "n", "echo", "ran", env=env))
        wait_until(lambda: runs[-1].pid in [waiter["pid"] for waiter in on_redis.state("n")["waiters"]], what="it waits")
    finish(on_redis, holder)
    assert list(map(end_of, runs)) == [LEFT, LEFT, RAN]


def test_the_newest_survives_a_store_that_goes_back_to_an_older_record(on_redis, client):
    key = "{klock:n}:newest"
    holder = on_redis.hold("n", command=UNTIL_GO)
    older = queued(on_redis, "--latest")
    snapshot = client.dump(key)
    newest = queued(on_redis, "--latest")
    assert end_of(older) == LEFT
    (record,) = client.zrange(key, 0, -1)
    client.restore(key, 0, snapshot, replace=True)
    wait_until(lambda: client.zrange(key, 0, -1) == [record], what="the record is restored")
    assert 0 < client.ttl(key) <= 30 * 86400 and holds_for(lambda: newest.status is None, 0.1)
    finish(on_redis, holder)
    assert end_of(newest) == RAN


@pytest.mark.parametrize("rival", ["waits", "holds"])
def test_the_queue_decides_between_runs_that_start_at_the_same_moment(on_redis, redis, client, rival):
    """The slow run records itself first, but joins the queue last. A record from the future makes their numbers close."""
    client.zadd("{klock:n}:newest", {f"{time.time_ns() // 1000 + 10**9:018} somebody": 0})
    holder = on_redis.hold("n", command=UNTIL_GO) if rival == "waits" else None
    with PausingProxy(redis) as proxy:
        slow = on_redis.start("run", "--url", proxy.url, "--store-timeout", "1m", "--latest", "n", "echo", "ran")
        wait_until(proxy.holds.is_set, what="it is about to join")
        quick = queued(on_redis, "--latest") if holder else on_redis.hold("n", "--latest", command=UNTIL_GO)
        proxy.go_on.set()
        if holder:
            assert end_of(quick) == LEFT
        wait_until(lambda: f"pid {slow.pid} " in client.zrange("{klock:n}:newest", -1, -1)[0], what="it is the newest again")
        finish(on_redis, holder or quick)
        assert end_of(slow) == RAN


@pytest.mark.parametrize("request_", [b"EVAL", b"newest"])
def test_a_run_that_is_delayed_on_its_way_to_the_queue_stays_the_older(on_redis, redis, request_):
    with PausingProxy(redis, request_) as proxy:
        slow = on_redis.start("run", "--url", proxy.url, "--store-timeout", "1m", "--replace", "n", "echo", "ran")
        wait_until(proxy.holds.is_set, what="it is about to join")
        assert holds_for(lambda: slow.status is None, 0.2)
        newer = on_redis.hold("n", "--replace", command=UNTIL_GO)
        proxy.go_on.set()
        assert end_of(slow) == LEFT
        finish(on_redis, newer)


def check_that_the_successor_stays(klock, client, holder, frozen):
    holder.send(signal.SIGTERM)
    newer = klock.hold("n", "--replace", command=UNTIL_GO)
    client.delete("{klock:n}:newest")
    frozen.send(signal.SIGCONT)
    wait_until(lambda: client.exists("{klock:n}:newest"), what="the older has recorded itself")
    assert holds_for(lambda: newer.status is None, 1.5)
    finish(klock, newer)


@pytest.mark.deep
def test_a_frozen_waiter_does_not_stop_its_successor_when_the_record_is_lost(on_redis, client):
    holder = on_redis.hold("n")
    older = queued(on_redis, "--replace")
    freeze(older)
    check_that_the_successor_stays(on_redis, client, holder, older)


@pytest.mark.deep
def test_a_waiter_that_reads_its_answer_late_does_not_stop_its_successor(on_redis, redis, client):
    holder = on_redis.hold("n")
    with PausingProxy(redis) as proxy:
        older = start(on_redis, "--url", proxy.url, "--store-timeout", "1m", "--replace")
        wait_until(proxy.holds.is_set, what="it is about to join")
        freeze(older)
        proxy.go_on.set()
        wait_until(lambda: on_redis.waiters("n") == 1, what="it waits")
        check_that_the_successor_stays(on_redis, client, holder, older)
        assert older.wait() == 0  # It needs the proxy for its release.


@pytest.mark.deep
def test_a_waiter_whose_look_at_the_holder_is_delayed_does_not_stop_its_successor(on_redis, redis, client):
    holder = on_redis.hold("n")
    with PausingProxy(redis, b"PTTL", passing=1) as proxy:
        older = start(on_redis, "--url", proxy.url, "--store-timeout", "1m", "--replace")
        wait_until(proxy.holds.is_set, what="it looks for a holder to replace")
        holder.send(signal.SIGTERM)
        newer = on_redis.hold("n", "--replace", command=UNTIL_GO)
        client.delete("{klock:n}:newest")
        assert holds_for(lambda: newer.status is None, 0.3)
        proxy.go_on.set()
        wait_until(lambda: client.exists("{klock:n}:newest"), what="the older has recorded itself")
        assert holds_for(lambda: newer.status is None, 1.5)
        finish(on_redis, newer)
        assert older.wait() == 0


def test_a_damaged_record_is_an_error_and_no_newer_run(on_redis, client):
    client.zadd("{klock:n}:newest", {"nonsense": 0})
    done = on_redis.run("run", "--latest", "n", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "the record of the newest request is damaged" in done.err


def test_a_run_that_is_frozen_while_it_writes_the_record_blocks_nobody(on_local, local_directory):
    holder = on_local.hold("n", command=UNTIL_GO)
    older = queued(on_local, "--latest")
    with open(local_directory / "klock:n.last", "r+b") as record:
        fcntl.lockf(record, fcntl.LOCK_EX, 1, 64 * 512)  # the byte that guards the first cell
        newer = queued(on_local, "--latest")
        assert end_of(older) == LEFT
    finish(on_local, holder)
    assert end_of(newer) == RAN


def test_a_user_who_may_not_inspect_the_holder_is_told_and_waits(on_redis, redis, client):
    client.execute_command("ACL", "SETUSER", "few", "on", ">secret", "~*", "allchannels", "+@all", "-strlen")
    holder = on_redis.hold("n", "--replace", command=UNTIL_GO)
    waiter = on_redis.start("run", "other", "--", on_redis.path, "run", "--replace", "n", "echo", "ran",
                            env={"KLOCK_URL": redis.url.replace("//", "//few:secret@")})
    wait_until(lambda: "n: cannot stop the holder" in waiter.err, what="it is told")
    finish(on_redis, holder)
    assert (waiter.wait(), waiter.out, waiter.err.count("\n")) == (0, "ran\n", 1)


@on("plain")
def test_latest_works_without_scripts(anywhere):
    holder = anywhere.hold("n", command=UNTIL_GO)
    racers = [start(anywhere, "-q", "--latest") for _ in range(3)]
    wait_until(lambda: sum(racer.status is not None for racer in racers) >= 2, timeout=20, what="all but one have left")
    finish(anywhere, holder)
    assert sorted(map(end_of, racers)) == [LEFT, LEFT, RAN]


@pytest.mark.parametrize("option", ["--latest", "--replace"])
@pytest.mark.parametrize("words, message", [
    (["-s"], "needs an exclusive lock"), (["--slots", "2"], "needs an exclusive lock"), (["-n"], "the newest run must wait"),
    (["--max-waiters", "1"], "would refuse the newest"),
    (["--url", "redlock://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"], "does not go with a Redlock")])
def test_what_is_refused(on_local, option, words, message):
    status, out, err = end_of(start(on_local, option, *words))
    assert (status, out) == (64, "") and message in err and option in err


@on("local", "redis", "postgres")
def test_a_run_whose_work_is_done_supersedes_nobody(anywhere):
    assert end_of(start(anywhere, "--once", "v1")) == RAN
    holder = anywhere.hold("n", command=UNTIL_GO)
    newest = queued(anywhere, "--latest", "--once", "v2")
    assert end_of(start(anywhere, "--latest", "--once", "v1")) == LEFT
    finish(anywhere, holder)
    assert end_of(newest) == RAN


@on("local", "redis", "postgres")
def test_a_holder_that_is_replaced_is_not_overdue(anywhere):
    holder = anywhere.hold("n", "--replace")
    assert end_of(start(anywhere, "--replace", "--overdue", "1ms")) == RAN and holder.wait() == 79


def test_runs_that_have_waited_for_the_store_count_from_their_start(on_redis, redis):
    redis.kill()
    runs = []
    for _ in range(2):
        runs.append(start(on_redis, "--latest", "--if-unavailable", "wait"))
        wait_until(lambda: "waiting for it" in runs[-1].err, what="it waits for the store")
    older, newer = runs
    freeze(older)
    assert holds_for(lambda: newer.status is None, 0.1), "the outage lasts"
    redis.start()
    assert end_of(newer)[:2] == (0, "ran\n")
    older.send(signal.SIGCONT)
    assert end_of(older)[:2] == (0, "")


@pytest.mark.deep
def test_a_waiter_that_is_cut_off_does_not_go_on_without_the_store(on_redis, redis):
    on_redis.hold("n", "--ttl", "1h")
    waiter = queued(on_redis, "--latest", "--if-unavailable", "run", "-w", f"{2 * SLOW}s")
    redis.kill()
    status, out, err = end_of(waiter)
    assert (status, out) == (69, "") and "newer run" in err
    redis.start()


def test_the_records_of_unused_names_do_not_fill_the_directory(on_local, local_directory):
    on_local.run("run", "--latest", "unused", "true")
    on_local.hold("held", "--latest")
    for record in local_directory.glob("*.last"):
        os.utime(record, (time.time() - 7200,) * 2)
    on_local.run("run", "--latest", "new", "true")
    assert sorted(record.name for record in local_directory.glob("*.last")) == ["klock:held.last", "klock:new.last"]
