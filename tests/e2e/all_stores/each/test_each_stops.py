# SPDX-License-Identifier: MIT
"""`klock each` under signals, stops, deaths and outages, and on a terminal."""
import contextlib
import os
import signal

import pytest
from support import each, every_kind, shells
from support.each import GATED, STUBBORN, await_output, idle_guards, only_command, states
from support.every_kind import on
from support.proc import close_terminal, descendants, holds_for, wait_until
from support.records import pause, story
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE, let_go
from support.screens import ScreenTerminal
from support.servers import PausingProxy

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
# A shell would report the signal that ends its sleep.
GRACEFUL = "exec 2>/dev/null; for s in TERM INT HUP USR2; do trap \"echo $s; exit 0\" $s; done; " + GATED


def is_idle(klock):
    return klock.run("list", "--names").out == ""


@three_kinds
@pytest.mark.parametrize("name", ["TERM", "INT", "HUP"])
def test_an_ending_signal_reaches_the_items_which_get_no_mark_despite_status_0(anywhere, name):
    call = await_output(each.start(anywhere, "abc", "-P2", "-c", GRACEFUL), "ab")
    call.send(signal.Signals["SIG" + name])
    assert call.wait() == 128 + signal.Signals["SIG" + name] and call.out.split()[2:] == [name] * 2
    assert states(anywhere, "abc") == ["pending"] * 3 and is_idle(anywhere) and story(anywhere)[0] == "failed"


def test_an_item_that_got_the_signal_itself_and_ended_before_klock_heard_of_it_gets_no_mark(on_local):
    call = await_output(each.start(on_local, "a", "-c", GRACEFUL), "a")
    command = each.only_command(call)
    call.send(signal.SIGSTOP)
    for pid in call.pid, command.pid:
        os.kill(pid, signal.SIGTERM)
    wait_until(lambda: not os.path.exists(f"/proc/{command.pid}"), what="the guard has seen the command's end")
    call.send(signal.SIGCONT)
    assert (call.wait(), call.out, states(on_local, "a")) == (143, "a\nTERM\n", ["pending"])


def test_another_signal_reaches_the_item_and_the_batch_goes_on(on_local):
    call = await_output(each.start(on_local, "a.", "-c", GRACEFUL), "a")
    call.send(signal.SIGUSR2)
    assert (call.wait(), call.out.split()) == (0, ["a", "USR2", "."])


@three_kinds
def test_the_stop_signal_of_the_items_ends_the_call_and_leaves_no_mark_despite_status_0(anywhere):
    call = await_output(each.start(anywhere, "abc", "-P2", "--signal", "USR2", "-c", GRACEFUL), "ab")
    call.send(signal.SIGUSR2)
    assert (call.wait(), call.out.split()[2:]) == (128 + signal.SIGUSR2, ["USR2"] * 2) and call.err.count("interrupted by SIGUSR2") == 2
    assert states(anywhere, "abc") == ["pending"] * 3 and is_idle(anywhere) and story(anywhere)[0] == "failed"


def test_the_stop_signal_that_klock_gets_is_only_passed_on_and_no_kill_follows(on_local):
    call = await_output(each.start(on_local, "ab", "--signal", "USR2", "-k", "0.05", "-c", "trap 'echo USR2' USR2; " + GATED), "a")
    call.send(signal.SIGUSR2)
    await_output(call, ["a", "USR2"])
    assert holds_for(lambda: call.status is None, 0.3)
    on_local.let("a")
    assert (call.wait(), call.out.split()) == (128 + signal.SIGUSR2, ["a", "USR2"]) and states(on_local, "ab") == ["pending"] * 2


@pytest.mark.parametrize("name", ["WINCH", "CONT", "URG"])
def test_a_stop_signal_that_ends_no_process_leaves_the_batch_alone(on_local, name):
    call = await_output(each.start(on_local, "a.", "--signal", name, "-c", f"trap 'exit 0' {name}; " + GATED), "a")
    call.send(signal.Signals["SIG" + name])
    assert call.wait() == 0 and states(on_local, "a.") == ["done"] * 2


def test_the_stop_signal_does_not_end_a_run(on_local):
    run = await_output(on_local.start("run", "--once", "k", "--signal", "USR2", "n", "-c", "KLOCK_ITEM=a; " + GRACEFUL), "a")
    run.send(signal.SIGUSR2)
    assert (run.wait(), run.err) == (0, "") and on_local.run("once", "show", "n", "k").status == 0


@three_kinds
def test_a_forced_release_of_the_name_stops_the_items_with_their_own_signal(anywhere):
    call = await_output(each.start(anywhere, "abc", "-P2", "--signal", "USR2", "-c", GRACEFUL), "ab")
    assert anywhere.run("force-release", "--yes", "n").status == 0 and is_idle(anywhere)
    assert (call.wait(), call.out.split()[2:]) == (79, ["USR2"] * 2) and states(anywhere, "abc") == ["pending"] * 3


@three_kinds
def test_a_forced_release_of_an_item_fails_that_item_alone(anywhere):
    call = await_output(each.start(anywhere, "a.", "-c", GRACEFUL), "a")
    assert anywhere.run("force-release", "--yes", "n:a").status == 0
    assert call.wait() == 123 and call.err.count("\n") == 1 and states(anywhere, "a.") == ["pending", "done"]


def test_max_hold_limits_each_item_and_not_the_call(on_local):
    done = each.run(on_local, "abc", "--max-hold", "0.1", "-k", "0.1", "-c", STUBBORN)
    assert done.status == 123 and done.err.count("\n") == done.err.count("--max-hold") == 3


def test_with_tree_an_item_lasts_until_its_daemon_has_ended(on_local):
    call = await_output(each.start(on_local, "a.", "--tree", "-c", f"setsid -f sh -c '{GATED}'"), "a")
    assert holds_for(lambda: states(on_local, "a.") == ["running", "pending"], 0.2)
    on_local.let("a")
    assert call.wait() == 0


@three_kinds
@pytest.mark.parametrize("victim, status", [("klock", 137), ("guard", 71), ("item's guard", 123)])
def test_after_the_death_of_a_process_the_name_is_held_until_the_item_has_stopped(anywhere, victim, status):
    call = await_output(each.start(anywhere, "a", "-k", "0.3", "-c", STUBBORN), "a")
    command = only_command(call)
    following = anywhere.next_holder_sees(command.pid)
    os.kill({"klock": call.pid, "guard": idle_guards(call)[0], "item's guard": command.ppid}[victim], signal.SIGKILL)
    assert (call.wait(), following.wait(), following.out) == (status, 0, "") and states(anywhere, "a") != ["done"]


@pytest.mark.deep
@three_kinds
def test_the_item_of_a_dead_host_is_taken_over(anywhere):
    dead = await_output(each.start(anywhere, "ab", *SHORT_LEASE, "-c", GATED), "a")
    call = await_output(each.start(anywhere, "ab", each.ECHO), "b")
    pids = [dead.pid, *(one.pid for one in descendants(dead.pid))]
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids if number == signal.SIGSTOP else reversed(pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
    assert (call.wait(20), call.out, call.err) == (0, "b\na\n", "")


@pytest.mark.deep
@on("redis", "postgres")
def test_the_items_of_a_frozen_call_stop_before_the_name_passes_on(anywhere):
    call = await_output(each.start(anywhere, "ab", *SHORT_LEASE, "-c", STUBBORN), "a")
    following = anywhere.next_holder_sees(only_command(call).pid)
    call.send(signal.SIGSTOP)
    assert (following.wait(), following.out) == (0, "")
    call.send(signal.SIGCONT)
    assert (call.wait(), call.out) == (79, "a\n")


def test_a_signal_during_the_release_of_an_item_does_not_cost_its_mark(on_postgres, postgres):
    with PausingProxy(postgres, b"marked AS") as proxy:
        call = each.start(on_postgres, "ab", "--max-failures", "1", each.ECHO, env={"KLOCK_URL": postgres.url.replace(f":{postgres.port}", f":{proxy.port}")})
        wait_until(proxy.holds.is_set, what="the release is on its way")
        call.send(signal.SIGTERM)
        assert holds_for(lambda: call.status is None, 0.5)
        proxy.go_on.set()
        assert (call.wait(), call.out, call.err) == (143, "a\n", "") and states(on_postgres, "ab") == ["done", "pending"]


def test_a_mark_that_cannot_be_written_ends_the_call(on_local, local_directory):
    """With --max-failures an item waits for the mark before it, so that its start does not race with the flush."""
    done = each.run(on_local, "abc", "--max-failures", "9", "-c", f"echo $1; mkdir -p {local_directory}/klock:n:a%0Adone.once")
    assert (done.status, done.out) == (74, "a\n") and "not confirmed" in done.err


@pytest.mark.every_case
@pytest.mark.parametrize("how", ["fail", "local", "run"])
def test_without_the_store_no_item_runs(on_redis, redis, how):
    redis.kill()
    done = each.run(on_redis, "a", "--if-unavailable", how, each.ECHO)
    assert (done.status, done.out) == (69, "") and each.run(on_redis, "a", "--dry-run").status == 69


@pytest.mark.deep
@pytest.mark.parametrize("how", ["fail", "wait"])
def test_a_call_goes_on_after_an_outage_between_items(make_klock, redis, how):
    with PausingProxy(redis, b"{klock:n:b}:fence") as proxy:
        call = each.start(make_klock(proxy.url), "abc", "--if-unavailable", how, "--store-timeout", "1", each.ECHO)
        wait_until(proxy.holds.is_set, what="the request is held back")
        assert holds_for(lambda: call.out == "a\n", 3)
        proxy.go_on.set()
        assert (call.wait(30), call.out) == (0, "a\nb\nc\n")


def test_a_redis_user_who_may_only_lock_shares_items_and_obeys_a_pause(on_redis, redis, make_klock):
    redis.client().execute_command("ACL", "SETUSER", "u", "on", "nopass", *KEYS, *rights("lock"))
    user = make_klock(redis.url.replace("//", "//u@"))
    holders = [on_redis.hold("n:a"), on_redis.hold("n:b")]
    call = await_output(each.start(user, "abc", each.ECHO), "c")
    let_go(holders[0])
    await_output(call, "ca")
    pause(on_redis)
    assert call.wait() == 75 and call.err.count("\n") == 1


@three_kinds
def test_a_call_gathers_no_descriptors_or_threads(anywhere):
    for item in range(100):
        anywhere.let(str(item))
    call = await_output(each.start(anywhere, [*range(100), "last"], "-c", GATED), [*map(str, range(100)), "last"])
    wait_until(lambda: len(os.listdir(f"/proc/{call.pid}/fd")) < 35, what="the locks of the other items are closed")
    assert len(os.listdir(f"/proc/{call.pid}/task")) < 10


def test_a_terminal_shows_the_progress_and_ctrl_c_leaves_no_mark(on_local):
    line = "klock each n true; echo status $?; exec klock each n --output /dev/tty -c \"$0\" <<<$'.\\na\\nb'"
    terminal = ScreenTerminal(on_local, "bash", "-c", line, GRACEFUL, env=shells.environment(on_local))

    def shows(text):
        terminal.read()
        return any(row.startswith(text) for row in terminal.screen.display)

    try:
        wait_until(lambda: shows("klock: n: 1 done, 1 running, 0 failed, 1 left, about ") and shows("a "), what="the progress")
        assert shows("status 64")
        terminal.tty.sendintr()
        wait_until(lambda: shows("klock: n: 1 done now, 0 done before or by others, 1 failed, 1 left") and not terminal.tty.isalive(), what="the end")
        assert terminal.tty.signalstatus == signal.SIGINT and terminal.raw.count(b"INT\r\n") == 1
    finally:
        close_terminal(terminal.tty)
    assert states(on_local, ".ab") == ["done", "pending", "pending"]
