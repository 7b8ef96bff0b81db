# SPDX-License-Identifier: MIT
"""A slot of `klock each` keeps its guard from item to item. A later item has all the protection of the first."""
import json
import os
import signal

import pytest
from support import each, every_kind, shells
from support.each import GATED, STUBBORN, await_output, idle_guards, only_command, states
from support.every_kind import on
from support.proc import alive, children, is_frozen, status_field, wait_until
from support.runner import SHORT_LEASE, let_go
from support.servers import PausingProxy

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
    assert each.run(on_local, [each.ECHO, "basename", "dirname"], "--", "{}", "a/b").out == "a/b\nb\na\n"
    items = ["a", "b" * 4000, "c", "d"]
    assert each.run(on_local, items, "--once", "long", each.ECHO, "{}" * 9).out.split() == [item * 9 for item in items]


@three_kinds
def test_if_klock_dies_the_guards_stop_a_later_item_store_the_marks_and_release(anywhere):
    call = await_output(each.start(anywhere, [".", "..", "a"], "--ttl", "1h", "--record-command", "full", "-k", "0.3",
                                   "sh", "-c", STUBBORN, "{}"), [".", "..", "a"])
    command = only_command(call)
    call.send(signal.SIGKILL)
    wait_until(lambda: anywhere.run("list", "--names").out == "", what="all locks are released")
    assert not alive(command.pid) and states(anywhere, [".", "..", "a"]) == ["done", "done", "pending"]
    events = [json.loads(line) for line in anywhere.run("log", "--json", "n:*").out.splitlines()]
    assert [(event["name"], event["event"]) for event in events] == [("n:a", "acquired"), ("n:a", "released")]
    assert events[0]["id"] == events[1]["id"] and "klock was killed" in events[1]["reason"]


@pytest.mark.every_case
@pytest.mark.parametrize("kind, release", [("redis", b"exit 0"), ("postgres", b"marked AS")])
def test_if_klock_dies_before_it_hears_of_a_release_no_loss_is_logged(request, kind, release):
    klock, server = request.getfixturevalue(f"on_{kind}"), request.getfixturevalue(kind)
    with PausingProxy(server, release) as proxy:
        call = each.start(klock, "a", "true", env={"KLOCK_URL": server.url.replace(f":{server.port}", f":{proxy.port}")})
        wait_until(proxy.holds.is_set, what="the release is on its way")
        call.send(signal.SIGSTOP)
        wait_until(lambda: is_frozen(call.pid), what="klock is frozen")
        proxy.go_on.set()
        wait_until(lambda: states(klock, "a") == ["done"], what="the release has arrived")
        call.send(signal.SIGKILL)
        wait_until(lambda: klock.run("list", "--names").out == "", what="all locks are released")
    assert klock.run("log", "n:*").out == ""


@pytest.mark.deep
@on("redis", "postgres")
def test_if_klock_is_frozen_a_later_item_is_stopped_before_its_lock_passes_on(anywhere):
    call = await_output(each.start(anywhere, ".a", *SHORT_LEASE, "-c", STUBBORN), ".a")
    command = only_command(call)
    call.send(signal.SIGSTOP)
    following = anywhere.run("run", "n:a", "-c", f"grep -qs '^State:.[^ZX]' /proc/{command.pid}/status && echo overlap; true")
    call.send(signal.SIGCONT)
    assert (following.status, following.out, call.wait()) == (0, "", 79) and states(anywhere, ".a") == ["done", "pending"]


@three_kinds
def test_an_item_that_succeeds_while_klock_is_frozen_gets_its_mark_when_klock_is_killed(anywhere):
    call = await_output(each.start(anywhere, "ab", "-c", GATED), "a")
    command = only_command(call)
    call.send(signal.SIGSTOP)
    anywhere.let("a")
    wait_until(lambda: command.ppid in idle_guards(call), what="the command has ended")
    call.send(signal.SIGKILL)
    wait_until(lambda: anywhere.run("list", "--names").out == "", what="all locks are released")
    assert states(anywhere, "ab") == ["done", "pending"] and not alive(command.ppid)


@three_kinds
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM])
def test_a_signal_to_the_guard_between_two_items_costs_no_item(anywhere, number):
    holder = anywhere.hold("n:b")
    call = await_output(each.start(anywhere, "ab", each.ECHO), "a")
    wait_until(lambda: states(anywhere, "a") == ["done"], what="the first item is done")
    guard = idle_guards(call)[1]
    os.kill(guard, number)
    wait_until(lambda: not alive(guard) or (number != signal.SIGKILL and not int(status_field(guard, "ShdPnd") or "0", 16) >> number - 1 & 1 and
                                            status_field(guard, "State")[:1] in "ST"), what="the guard has got the signal")
    let_go(holder)
    assert (call.wait(), call.out, call.err) == (0, "a\nb\n", "")


def test_the_processes_that_items_leave_behind_are_reaped(on_local):
    line = 'case $1 in last) ' + GATED + ';; *) sleep 0.01 & esac'
    call = await_output(each.start(on_local, [*range(20), "last"], "-P2", "-c", line), ["last"])
    wait_until(lambda: all(one.comm == "lock-guard" and one.state != "Z" for one in children(call.pid)), what="only guards are left")


def test_commands_and_their_output_keep_the_umask_while_klock_creates_lock_files(on_local):
    done = shells.run(on_local, "umask 077; seq 300 | klock each -P8 --output-dir out n -c 'umask; sleep 0.01 &'; cat out/* | uniq; stat -c %a out/* | uniq")
    assert (done.out.split(), done.err) == (["0077", "600"], "")
