# SPDX-License-Identifier: MIT
"""`klock each` takes locks ahead, writes marks behind, and keeps the log for what has gone wrong."""
import json
import os
import pathlib
import re
import signal
import time

import pytest
from support import each, every_kind
from support.each import GATED, await_output, states
from support.every_kind import on
from support.proc import wait_until
from support.records import pause

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
MANY = [*map(str, range(100)), "long", *map(str, range(100, 200))]
ONE_IS_LONG = 'test "$1" != long || { ' + GATED + "; }"


def held_items(klock):
    return [name for name in klock.run("list", "--names").out.split() if name != "n"]


@on("local", "redis", "postgres", "sentinel", "cluster")
def test_a_long_item_keeps_no_other_from_a_second_call(anywhere):
    first = await_output(each.start(anywhere, MANY, "-c", ONE_IS_LONG), ["long"])
    second = each.start(anywhere, MANY, each.ECHO)
    await_output(second, MANY[101:])
    anywhere.let("long")
    assert [(call.wait(), call.err) for call in (first, second)] == [(0, "")] * 2 and first.out == "long\n"


@three_kinds
def test_a_list_that_several_threads_read_has_each_item_in_its_place(anywhere):
    items = [str(number) for number in range(9001)]
    done = items[::97] + items[-1:]
    assert each.run(anywhere, done, "--max-args", "100", "true").status == 0
    assert states(anywhere, items) == ["done" if item in done else "pending" for item in items]
    assert each.run(anywhere, items, "--max-failures", "1", "-c", "echo $1; test $1 -lt 2").out == "1\n2\n"
    assert each.run(anywhere, items, "--clear").out == f"cleared {len(done) + 1} of 9001 items\n"


def test_the_threads_for_a_long_list_have_ended_before_its_first_command(on_local):
    def threads_during_first_item(count):
        call = await_output(each.start(on_local, range(count), "--no-sync", "-c", GATED, name=f"of{count}"), ["0"])
        return len(os.listdir(f"/proc/{call.pid}/task"))

    assert threads_during_first_item(9001) <= threads_during_first_item(2) + 1


@three_kinds
def test_items_that_were_given_back_start_in_their_order(anywhere):
    call = await_output(each.start(anywhere, MANY, "-c", 'echo $1; until test "$1" != long -o -e long; do sleep 0.02; done'), MANY[:101])
    wait_until(lambda: held_items(anywhere) == ["n:long"], what="the others are given back")
    anywhere.let("long")
    assert (call.wait(), call.out.split()) == (0, MANY) and anywhere.run("log", "n:*").out == ""


@three_kinds
def test_an_item_that_is_given_back_keeps_the_mark_of_its_earlier_version(anywhere):
    files = [pathlib.Path(anywhere.directory, item) for item in MANY]
    for file in files:
        file.write_text("1")
    assert each.run(anywhere, MANY, "--changed", "true").status == 0
    for file in files:
        file.write_text("22")
    call = await_output(each.start(anywhere, MANY, "--changed", "-c", 'test "$1" != long || { echo long; exec sleep 1000; }'), ["long"])
    call.send(signal.SIGTERM)
    assert call.wait() == 143
    marked = [anywhere.run("once", "show", f"n:{item}", "done").status == 0 for item in MANY[100:104]]
    assert marked == [False, True, True, True] and set(states(anywhere, MANY[100:], "--changed")) == {"pending"}


@three_kinds
@pytest.mark.parametrize("how", ["--max-failures", "signal", "pause", "drain"])
def test_items_that_were_taken_ahead_do_not_start_after_the_end_of_a_call(anywhere, how):
    line = ONE_IS_LONG + '; case $1 in long) exit 3;; 1??) echo "$1 has started"; esac'
    call = await_output(each.start(anywhere, MANY, *([how, "1"] if how == "--max-failures" else []), "-c", line), ["long"])
    if how == "signal":
        call.send(signal.SIGTERM)
    elif how == "pause":
        pause(anywhere)
    elif how == "drain":
        assert each.drain(anywhere, "-w", "0.01").status == 75
    if how in ("pause", "drain"):
        wait_until(lambda: held_items(anywhere) == ["n:long"], what="the others are given back")
    anywhere.let("long")
    assert (call.wait(), call.out, held_items(anywhere)) == (143 if how == "signal" else 123, "long\n", [])
    assert states(anywhere, MANY) == ["done"] * 100 + ["pending"] * 101


@three_kinds
def test_items_that_were_taken_ahead_leave_no_trace_in_the_log_if_klock_is_killed(anywhere):
    call = await_output(each.start(anywhere, MANY, "-c", ONE_IS_LONG), ["long"])
    time.sleep(0.6)  # Their holds have been checked by then, and are not given back yet.
    call.send(signal.SIGKILL)
    wait_until(lambda: anywhere.run("list", "--names").out == "", what="all locks are released")
    wait_until(lambda: "klock was killed" in anywhere.run("log", "n").out, what="the guard has logged the end")
    assert {json.loads(line)["name"] for line in anywhere.run("log", "--json", "n:*").out.splitlines()} == {"n:long"}


@on("local", "redis", "postgres", "cluster")
def test_the_log_has_only_the_failed_item_but_the_audit_file_and_the_statistics_have_all(anywhere):
    done = each.run(anywhere, "abc", "--audit-file", "audit", "--group", "g", "test", "b", "!=")
    events = [json.loads(line) for line in anywhere.run("log", "--json", "n:*").out.splitlines()]
    assert done.status == 123 and [(one["name"], one["event"]) for one in events] == [("n:b", "acquired"), ("n:b", "released")]
    audited = [json.loads(line) for line in pathlib.Path(anywhere.directory, "audit").read_text().splitlines()]
    assert sorted(one["name"] for one in audited if one["event"] == "released") == ["n", "n:a", "n:b", "n:c"]
    assert re.search(r'^klock_events_total{.*group="g".*"acquired"} 4$', anywhere.run("stats", "--prometheus").out, re.M)


@three_kinds
def test_status_calls_no_item_running_that_is_only_taken(anywhere):
    each.start(anywhere, range(3000), "--no-sync", "sleep", "0.01", "0e{}")

    def shows_several_items_and_none_as_running():
        shown = anywhere.run("status", "n").out
        return re.search(r"\b([2-9]|\d\d+) taken in the last", shown) and "running" not in shown

    wait_until(shows_several_items_and_none_as_running, timeout=20, what="status shows items that are only taken")
