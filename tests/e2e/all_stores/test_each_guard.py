# SPDX-License-Identifier: MIT
"""A worker of `klock each` keeps its guard from item to item. A later item has all the protection of the first."""
import contextlib
import json
import os
import signal

import pytest
from support import each, every_kind
from support.each import GATED, STUBBORN, await_output, states, worker_of
from support.every_kind import on
from support.proc import alive, children, guard_of, status_field, wait_until
from support.runner import SHORT_LEASE

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def guards(klock, items, *words):
    """For each item, the number of its guard in the order of their appearance."""
    pids = each.run(klock, items, *words, "-c", 'echo $PPID; eval "$KLOCK_ITEM"').out.split()
    return [list(dict.fromkeys(pids)).index(pid) for pid in pids]


@three_kinds
def test_one_guard_serves_items_that_succeed_or_fail(anywhere):
    assert guards(anywhere, ["true", "exit 3", "exit 0"]) == [0, 0, 0]


def test_an_item_that_was_stopped_or_has_left_a_process_is_the_last_of_its_guard(on_local):
    daemon = "setsid -f sh -c 'until test -e end; do sleep 0.02; done; touch lived' >/dev/null"
    assert guards(on_local, ["true", daemon, "exit 0", "exec sleep 1000", ":"], "--max-hold", "1") == [0, 0, 1, 1, 2]
    on_local.let("end")
    wait_until(lambda: os.path.exists(f"{on_local.directory}/lived"), what="the stop of a later item has spared the daemon")


def test_max_hold_counts_anew_for_each_item(on_local):
    assert each.run(on_local, range(12), "--max-hold", "1", "-c", "sleep 0.1").status == 0


def test_each_item_gets_its_own_program_and_words_however_long_they_are(on_local):
    assert each.run(on_local, ["echo", "basename", "dirname"], "--", "{}", "a/b").out == "a/b\nb\na\n"
    items = ["a", "b" * 4000, "c", "d"]
    assert each.run(on_local, items, "--once", "long", "echo", "{}" * 9).out.split() == [item * 9 for item in items]


@three_kinds
def test_if_the_worker_dies_the_guard_stops_a_later_item_and_releases_that_lock(anywhere):
    call = await_output(each.start(anywhere, [".", "..", "a"], "--ttl", "1h", "--record-command", "full", "-k", "0.3",
                                   "sh", "-c", STUBBORN, "{}"), [".", "..", "a"])
    worker = worker_of(anywhere, "a")
    (command,) = children(guard_of(worker))
    os.kill(worker, signal.SIGKILL)
    assert call.wait() == 123 and not alive(command.pid) and states(anywhere, [".", "..", "a"]) == ["done", "done", "pending"]
    events = [json.loads(line) for line in anywhere.run("log", "--json", "n:*").out.splitlines()]
    assert [event["name"] for event in events] == ["n:."] * 2 + ["n:.."] * 2 + ["n:a"] * 2
    assert events[-1]["id"] == events[-2]["id"] and "klock was killed" in events[-1]["reason"]


@pytest.mark.deep
@on("redis", "postgres")
def test_if_the_worker_is_frozen_a_later_item_is_stopped_before_its_lock_passes_on(anywhere):
    call = await_output(each.start(anywhere, ".a", *SHORT_LEASE, "-c", STUBBORN), ".a")
    worker = worker_of(anywhere, "a")
    (command,) = children(guard_of(worker))
    os.kill(worker, signal.SIGSTOP)
    following = anywhere.run("run", "n:a", "-c", f"grep -qs '^State:.[^ZX]' /proc/{command.pid}/status && echo overlap; true")
    os.kill(worker, signal.SIGCONT)
    assert (following.status, following.out, call.wait()) == (0, "", 123)


def idle_worker(klock):
    """(call, worker, guard) after the item a. The dispatcher is frozen, so that the worker gets no further item."""
    call = await_output(each.start(klock, "ab", "-c", GATED), "a")
    worker = worker_of(klock, "a")
    guard = guard_of(worker)
    os.kill(call.command, signal.SIGSTOP)
    for item in "ab":
        klock.let(item)
    wait_until(lambda: states(klock, "a") == ["done"] and klock.is_free("n:a"), what="the first item is done")
    return call, worker, guard


@three_kinds
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM])
def test_a_signal_to_the_guard_between_two_items_costs_no_item(anywhere, number):
    call, _, guard = idle_worker(anywhere)
    with contextlib.suppress(ProcessLookupError):  # an idle worker ends its guard after a second
        os.kill(guard, number)
    wait_until(lambda: not alive(guard) or (number != signal.SIGKILL and not int(status_field(guard, "ShdPnd") or "0", 16) and
                                            status_field(guard, "State")[:1] in "ST"), what="the guard has got the signal")
    os.kill(call.command, signal.SIGCONT)
    assert (call.wait(), call.out, call.err) == (0, "a\nb\n", "")


@three_kinds
def test_if_the_worker_dies_between_two_items_its_guard_ends_and_releases_nothing(anywhere):
    call, worker, guard = idle_worker(anywhere)
    os.kill(worker, signal.SIGKILL)
    wait_until(lambda: not alive(guard), what="the end of the guard")
    os.kill(call.command, signal.SIGCONT)
    call.wait()
    assert "killed" not in anywhere.run("log", "n:*").out and states(anywhere, "a") == ["done"]
