# SPDX-License-Identifier: MIT
"""--one-of on every kind of store: which item a run gets, and its races."""
import glob
import json
import os
import signal

import pytest
from support import every_kind
from support.counted import results
from support.every_kind import on
from support.proc import holds_for, status_field, wait_until
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
WITH_A_QUEUE = ("local", "redis", "sentinel", "cluster", "postgres")
with_a_queue, everywhere = on(*WITH_A_QUEUE), on(*WITH_A_QUEUE, "redlock")
also_in_rare_setups = on(*WITH_A_QUEUE, "redlock", "default", "plain")
HOLD = "echo $KLOCK_ITEM; exec sleep 1000"


def start(klock, items, *options, **more):
    """A run that prints its item and keeps it."""
    return klock.start("run", "--one-of", items, *options, "gpu", "-c", HOLD, **more)


def item_of(run):
    wait_until(lambda: run.out.endswith("\n") or run.status is not None, timeout=20, what="it has an item")
    assert run.status is None, run.err
    return run.out.strip()


def queued(klock, items, item="0"):
    before = klock.waiters(f"gpu:{item}")
    run = start(klock, items)
    wait_until(lambda: klock.waiters(f"gpu:{item}") > before, timeout=10, what="it waits")
    return run


def events(klock, *words):
    return [json.loads(line) for line in klock.admin.run("log", "--json", *words).out.splitlines()]


def reserve(klock, items):
    """Takes the items for an hour, without a process."""
    done = klock.start_program("sh", "-ec", 'for i; do "$0" acquire --for 1h gpu:$i >/dev/null; done', klock.path, *map(str, items))
    assert done.wait(120) == 0, done.err


@everywhere
def test_it_takes_the_first_free_item_in_the_order_of_the_list(anywhere):
    anywhere.hold("gpu:b")
    done = anywhere.run("run", "--one-of", "b,08-10,a", "gpu", "-c", "echo $KLOCK_ITEM $KLOCK_NAME")
    assert (done.status, done.out, done.err) == (0, "08 gpu:08\n", "")
    assert [event["event"] for event in events(anywhere, "gpu:b")] == ["acquired"]


@also_in_rare_setups
def test_simultaneous_runs_that_do_not_wait_all_get_an_item(anywhere):
    runs = [start(anywhere, "0-7", "-n") for _ in range(8)]
    assert sorted(map(item_of, runs)) == list("01234567")
    late = anywhere.run("run", "-n", "--one-of", "0-7", "gpu", "true")
    assert late.status == 75 and "gpu: busy: all 8 items are taken" in late.err
    assert anywhere.run("run", "-w", "200ms", "-E", "9", "--one-of", "0-7", "gpu", "true").status == 9


@everywhere
@pytest.mark.parametrize("freed", [1, 5], ids=["in its queue", "polled"])
def test_a_waiter_takes_whichever_is_freed_first_and_leaves_the_other_queues(anywhere, freed):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(6)]
    waiter = start(anywhere, "0-5")
    wait_until(lambda: "waiting" in [event["event"] for event in events(anywhere)], timeout=10, what="it waits")
    let_go(holders[freed])
    assert item_of(waiter) == str(freed)
    assert [anywhere.waiters(f"gpu:{item}") for item in range(6)] == [0] * 6


@with_a_queue
def test_waiters_for_the_pool_and_for_one_item_are_served_in_order(anywhere):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(2)]
    first, second = queued(anywhere, "0-1", "1"), queued(anywhere, "0-1", "1")
    plain = anywhere.start("run", "gpu:1", "-c", "echo plain")
    wait_until(lambda: anywhere.waiters("gpu:1") == 3, what="the plain one waits")
    let_go(holders[1])
    assert item_of(first) == "1"
    let_go(first)
    assert item_of(second) == "1" and plain.out == ""
    let_go(second)
    assert plain.wait() == 0


@pytest.mark.deep
@with_a_queue
def test_a_waiter_passes_on_what_it_was_granted_elsewhere(anywhere):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(3)]
    waiters = [queued(anywhere, "0-2", "2") for _ in range(3)]
    waiters[0].send(signal.SIGSTOP)
    for holder in holders:
        holder.send(signal.SIGTERM)
    assert [holder.wait() for holder in holders] == [143] * 3
    waiters[0].send(signal.SIGCONT)
    assert sorted(map(item_of, waiters)) == ["0", "1", "2"]


@pytest.mark.deep
@with_a_queue
@pytest.mark.parametrize("fate", [signal.SIGSTOP, signal.SIGKILL], ids=["frozen", "killed"])
def test_no_item_stays_idle_behind_a_waiter_that_is_away(anywhere, fate):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(2)]
    away, behind = queued(anywhere, "0-1", "1"), queued(anywhere, "0-1", "1")
    away.send(fate)
    let_go(holders[1])
    assert item_of(behind) == "1"


@pytest.mark.deep
@with_a_queue
def test_plain_waiters_of_one_item_do_not_starve_a_waiter_for_a_large_pool(anywhere):
    """The item passes from one plain run to the next and is never free. They come after the waiter has chosen its queues."""
    reserve(anywhere, range(7))
    holder = anywhere.hold("gpu:7")
    waiter = queued(anywhere, "0-7")
    loops = [anywhere.start_program("sh", "-c", 'until test -e stop; do "$0" run gpu:7 sleep 0.1; done', anywhere.path)
             for _ in range(3)]
    wait_until(lambda: anywhere.waiters("gpu:7") >= 3, timeout=10, what="the plain ones wait")
    let_go(holder)
    assert item_of(waiter) == "7"
    anywhere.let("stop")
    let_go(waiter)
    assert [loop.wait() for loop in loops] == [0] * 3


@pytest.mark.deep
@pytest.mark.parametrize("kind, last", [("local", 255), ("redis", 255), ("cluster", 47), ("redlock", 47), ("postgres", 47)])
def test_a_waiter_for_a_large_pool_has_few_descriptors_and_threads(anywhere, last):
    reserve(anywhere, range(last))
    holder = anywhere.hold(f"gpu:{last}")
    waiter = start(anywhere, f"0-{last}")
    wait_until(lambda: "waiting" in [event["event"] for event in events(anywhere, "gpu:0")], timeout=10, what="it waits")
    assert holds_for(lambda: len(os.listdir(f"/proc/{waiter.pid}/fd")) < 40 and int(status_field(waiter.pid, "Threads")) < 12, 0.5)
    let_go(holder)
    assert item_of(waiter) == str(last)


@pytest.mark.deep
@also_in_rare_setups
def test_a_crowd_never_gets_one_item_twice(anywhere, kind):
    script = 'for i in 1 2 3 4; do "$0" run --one-of 0-4 gpu -c \'mkdir in.$KLOCK_ITEM && sleep 0.03 && rmdir in.$KLOCK_ITEM\'; done'
    crowd = [anywhere.start_program("sh", "-ec", script, anywhere.path) for _ in range(8)]
    assert [one.wait(60) for one in crowd] == [0] * 8, [one.err for one in crowd]
    # A Redlock shows the figures of one server, and a release waits only for two of the three.
    fewest = 22 if kind == "redlock" else 32
    assert results(anywhere.admin) in [{"gpu": (count, 0)} for count in range(fewest, 33)]


@everywhere
def test_the_guard_releases_the_item_of_a_killed_run(anywhere):
    anywhere.hold("gpu:0")
    run = start(anywhere, "0-1", "--ttl", "5m")
    assert item_of(run) == "1"
    run.send(signal.SIGKILL)
    wait_until(lambda: anywhere.is_free("gpu:1"), timeout=10, what="the item is free")


@everywhere
def test_a_nested_run_joins_the_item_of_its_caller(anywhere):
    holder = anywhere.hold("gpu:0")
    inner = f"until test -e go; do sleep 0.02; done; {anywhere.path} run --one-of 0-2 gpu -c 'echo $KLOCK_ITEM'"
    outer = anywhere.start("run", "--one-of", "0-2", "gpu", "-c", f"echo $KLOCK_ITEM; {inner}")
    assert item_of(outer) == "1"
    let_go(holder)
    anywhere.let("go")
    assert (outer.wait(), outer.out, outer.err) == (0, "1\n1\n", "")


@everywhere
def test_a_shell_takes_items_until_it_has_them_all(anywhere):
    take = 'lock=$("$0" acquire --one-of a,b db) && eval "$lock" || exit; echo $KLOCK_ITEM $KLOCK_NAME'
    shell = anywhere.start_program("sh", "-c", f'{take}; {take}; "$0" release db:a; {take}; {take}', anywhere.path)
    assert (shell.wait(40), shell.out) == (75, "a db:a\nb db:b\na db:a\n")
    assert "holds every item already" in shell.err


def test_a_keeper_has_no_descriptor_that_could_keep_another_item_locked(on_local):
    holders = [on_local.hold(f"gpu:{item}") for item in range(2)]
    script = f'lock=$("$0" acquire --one-of 0-1 gpu) && eval "$lock" || exit; {HOLD}'
    shell = on_local.start_program("sh", "-c", script, on_local.path)
    wait_until(lambda: on_local.waiters("gpu:1"), what="it waits")
    let_go(holders[0])
    assert item_of(shell) == "0"
    (keeper,) = [one for one in on_local.leftovers() if one.comm == "klock-keeper"]
    files = {os.path.basename(os.path.realpath(fd)) for fd in glob.glob(f"/proc/{keeper.pid}/fd/*")}
    assert "klock:gpu:0.lock" in files and "klock:gpu:1.lock" not in files


def test_a_newcomer_does_not_read_the_record_of_every_waiter(on_local):
    def reads_after(more_waiters):
        for _ in range(more_waiters):
            queued(on_local, "0-1", "1")
        traced = on_local.start_program("strace", "-e", "trace=pread64", on_local.path, "run", "-n", "--one-of", "0-1",
                                        "gpu", "true", env={"ASAN_OPTIONS": "detect_leaks=0"})
        assert traced.wait() == 75
        return traced.err.count("pread64(")

    for item in range(2):
        on_local.hold(f"gpu:{item}")
    among_few = reads_after(1)
    assert reads_after(10) < among_few + 10


@on("local")
def test_a_newcomer_joins_the_queue_of_a_free_item_only_once(anywhere):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(2)]
    frozen = queued(anywhere, "0-1", "1")
    frozen.send(signal.SIGSTOP)
    wait_until(lambda: status_field(frozen.pid, "State").startswith("T"), what="it is stopped")
    let_go(holders[1])
    assert item_of(start(anywhere, "0-1")) == "1"
    assert "gave_up" not in [event["event"] for event in events(anywhere, "gpu:1")]


def test_the_outcome_names_the_item(on_local, tmp_path):
    assert on_local.run("run", "--one-of", "a,b", "--outcome-file", str(tmp_path / "o"), "gpu", "true").status == 0
    assert json.loads((tmp_path / "o").read_text())["name"] == "gpu:a"


def test_slots_let_several_runs_share_each_item(store):
    assert [item_of(start(store, "0-4", "--slots", "2")) for _ in range(3)] == ["0", "0", "1"]


def test_a_pool_is_overdue_only_if_all_its_items_are(store):
    store.hold("gpu:0")
    assert store.run("acquire", "--for", "1h", "gpu:1").status == 0
    assert store.run("run", "-w", "300ms", "--overdue", "1ms", "--one-of", "0-1", "gpu", "true").status == 75
    store.hold("gpu:2")
    done = store.run("run", "--overdue", "200ms", "--one-of", "0,2", "gpu", "true")
    assert done.status == 76 and "gpu:2: overdue" in done.err


def test_a_nested_run_finds_the_store_of_its_caller(on_local, redis):
    done = on_local.run("run", "--url", redis.url, "--one-of", "0-1", "gpu", "--",
                        on_local.path, "run", "-v", "--one-of", "0-1", "gpu", "true")
    assert done.status == 0 and "gpu:0: joins the hold of an ancestor (redis:" in done.err


def test_a_user_who_may_not_inspect_locks_gets_an_item(on_redis, redis, client):
    client.execute_command("ACL", "SETUSER", "few", "on", ">secret", "~*", "allchannels", "+@all", "-strlen")
    holders = [on_redis.hold(f"gpu:{item}") for item in range(5)]
    waiter = start(on_redis, "0-4", env={"KLOCK_URL": redis.url.replace("//", "//few:secret@")})
    wait_until(lambda: on_redis.waiters("gpu:0"), what="it waits")
    let_go(holders[4])
    assert item_of(waiter) == "4"


@pytest.mark.parametrize("words, message", [
    ([""], "the list is empty"), (["a,,b"], "has an empty item"), (["a, b"], "no spaces"), (["3-0"], "ends before it begins"),
    (["gpu0-3"], "would be one item"), (["gpu0-gpu3"], "would be one item"), (["0;1"], "a semicolon"), (['"0-3"'], "quotes"),
    (["0\N{EN DASH}3"], "a long dash"), (["0\N{NON-BREAKING HYPHEN}3,5"], "a long dash"),
    (["{0..3}"], "write a range as 0-3"), (["gpu{0..3}"], "write a range as 0-3"),
    (["gpu0..gpu3"], "write a range as 0-3"), (["0,1,...,3"], "write a range as 0-3"),
    (["0..3"], "write a range as 0-3"), (["0-256"], "at most 256 items"), (["0-4294967295"], "at most 256 items"),
    (["0-99999999999"], "too large"), (["0-3,2"], "has the item '2' twice"), (["x" * 200], "longer than 200 bytes"),
    (["a", "--one-of", "b"], "in one list"), (["a", "--once", "k"], "its own mark"), (["a", "--also", "b"], "fixed order"),
    (["a", "--key", "k"], "a key of its own"), (["a", "--max-waiters", "1"], "no common queue"),
    (["a", "--latest"], "no common queue"), (["a", "--replace"], "no common queue")])
def test_what_is_refused(on_local, words, message):
    done = on_local.run("run", "--one-of", *words, "gpu", "echo", "ran")
    assert (done.status, done.out) == (64, "") and message in done.err


@on("local", "redis", "postgres")
def test_runs_that_race_for_an_item_and_wait_do_not_time_out(anywhere):
    runs = [anywhere.start("run", "--one-of", "0-2", "gpu", "true") for _ in range(12)]
    assert [run.wait(30) for run in runs] == [0] * 12
    kinds = [event["event"] for event in events(anywhere)]
    assert (kinds.count("acquired"), kinds.count("timed_out")) == (12, 0)


@on("local", "redis", "postgres")
def test_a_nested_run_joins_the_item_that_its_shell_took_last(anywhere):
    step = 'eval "$("$0" acquire --one-of 0-3 gpu)" && "$0" run --one-of 0-3 gpu -c "$1"'
    script = anywhere.start_program("sh", "-c", f"{step} && {step}", anywhere.path, "echo $KLOCK_ITEM")
    assert (script.wait(), script.out, script.err) == (0, "0\n1\n", "")


@on("local", "redis", "postgres")
def test_an_item_that_the_caller_has_taken_out_of_service_is_not_joined(anywhere):
    other = start(anywhere, "1")
    assert item_of(other) == "1"
    script = anywhere.start_program("sh", "-c", 'eval "$("$0" acquire --for 1h gpu:0)" && "$0" run --one-of 0-1 gpu -c "$1"',
                                    anywhere.path, "echo $KLOCK_ITEM")
    wait_until(lambda: anywhere.waiters("gpu:1") == 1, timeout=10, what="it waits")
    assert holds_for(lambda: script.status is None, 0.3)
    let_go(other)
    assert (script.wait(), script.out, script.err) == (0, "1\n", "")


@pytest.mark.deep
@on("local", "redis", "postgres")
def test_a_frozen_waiter_does_not_keep_an_item_of_a_large_pool_from_its_waiters(anywhere):
    holders = [anywhere.hold(f"gpu:{item}") for item in range(5)]
    run = queued(anywhere, "0-4")
    (frozen,) = anywhere.queue("gpu:4", 1)
    frozen.send(signal.SIGSTOP)
    let_go(holders[4])
    assert item_of(run) == "4"
    frozen.send(signal.SIGKILL)


@pytest.mark.deep
@on("local", "redis")
def test_a_crowd_spreads_over_the_queues_of_all_items(anywhere):
    for item in range(8):
        anywhere.hold(f"gpu:{item}")
        anywhere.queue(f"gpu:{item}", 1)
    for _ in range(10):
        start(anywhere, "0-7")

    def places(items):
        return sum(anywhere.waiters(f"gpu:{item}") - 1 for item in items)

    wait_until(lambda: places(range(8)) == 40, timeout=20, what="each run is in four queues")
    assert places(range(4, 8)) > 0
