# SPDX-License-Identifier: MIT
"""On a terminal klock behaves as if the command had been started without it."""
import os
import signal
import time

import pexpect
import pytest
from support.proc import (SLOW, alive, children, close_terminal, command_of, group, guard_of, holds_for, marked, process,
                          wait_until)


@pytest.fixture
def terminal():
    """terminal(klock, program, *words) starts a program on a terminal of its own."""
    opened = []

    def start(klock, program, *words):
        opened.append(pexpect.spawn(program, list(words), env={**klock.env, "TERM": "dumb"}, cwd=klock.directory,
                                    timeout=10 * SLOW, encoding="utf-8", echo=False))
        return opened[-1]

    yield start
    for tty in opened:
        close_terminal(tty)


@pytest.fixture
def shell(terminal):
    """shell(klock) is an interactive bash, ready for a line."""

    def start(klock):
        tty = terminal(klock, "bash", "--norc", "--noprofile", "--noediting", "-i")
        tty.sendline("PS1='ready''> '; stty -echo; cd .")
        tty.expect_exact("ready> ")
        return tty

    return start


def klock_under(pid):
    return wait_until(lambda: [p.pid for p in children(pid) if p.comm.startswith("klock")], what="klock runs")[0]


def held(store, name):
    wait_until(lambda: store.state(name)["state"] == "held", what=f"{name} held")


def sleeps(store):
    wait_until(lambda: [p for p in marked(store.mark) if p.comm == "sleep"], what="the command runs")


def test_ctrl_c_arrives_exactly_once_and_is_no_stop(store, terminal, signal_log):  # C15
    tty = terminal(store, store.path, "run", "--ttl", f"{SLOW}s", "n", "--", *signal_log.command)
    command = signal_log.wait_ready()
    tty.sendintr()
    signal_log.wait_for(signal.SIGINT)
    os.kill(tty.pid, signal.SIGUSR1)  # klock handles it after whatever it does about the SIGINT
    signal_log.wait_for(signal.SIGUSR1)
    assert holds_for(lambda: alive(command), 0.5 * SLOW), "a stop kills it after a third of the lease"
    assert signal_log.count(signal.SIGINT) == 1
    assert signal_log.count(signal.SIGTERM) == 0 and not store.is_free("n")
    signal_log.end()
    tty.expect(pexpect.EOF)
    tty.close()
    assert tty.exitstatus == 0


@pytest.mark.deep
def test_ctrl_c_arrives_once_when_klock_is_slower_than_its_command(on_local, terminal, signal_log):
    slowly = ["-D", "-o", "/dev/null", "-e", "inject=rt_sigpending:delay_enter=1s"]
    tty = terminal(on_local, "strace", *slowly, on_local.path, "run", "n", "--", *signal_log.command)
    signal_log.wait_ready()
    tty.sendintr()
    signal_log.wait_for(signal.SIGINT)
    os.kill(tty.pid, signal.SIGUSR1)
    signal_log.wait_for(signal.SIGUSR1)
    assert signal_log.count(signal.SIGINT) == 1


def test_ctrl_c_ends_a_command_and_klock_dies_of_it(store, terminal):
    tty = terminal(store, store.path, "run", "n", "--", "sleep", "1000")
    held(store, "n")
    wait_until(lambda: command_of(tty.pid))
    tty.sendintr()
    tty.expect(pexpect.EOF)
    tty.close()
    assert tty.signalstatus == signal.SIGINT and store.is_free("n")


def test_signal_by_kill_reaches_a_foreground_command_once(store, terminal, signal_log):
    tty = terminal(store, store.path, "run", "n", "--", *signal_log.command)
    signal_log.wait_ready()
    os.kill(tty.pid, signal.SIGTERM)
    signal_log.wait_for(signal.SIGTERM)
    os.kill(tty.pid, signal.SIGUSR1)
    signal_log.wait_for(signal.SIGUSR1)
    assert signal_log.count(signal.SIGTERM) == 1
    signal_log.end()
    tty.expect(pexpect.EOF)


def test_script_reads_the_terminal_through_klock(store, terminal):  # C14
    script = f"{store.path} run n -- cat; echo after $?"
    tty = terminal(store, "sh", "-c", script)
    held(store, "n")
    tty.sendline("hello")
    tty.expect_exact("hello")
    tty.sendeof()
    tty.expect_exact("after 0")


def test_stop_spares_the_calling_script(store, terminal):  # the script is in the command's group
    tty = terminal(store, "sh", "-c", f"{store.path} run n -- sleep 1000; echo status $?")
    sleeps(store)
    assert process(klock_under(tty.pid)).pgrp == tty.pid, "klock stays in its caller's group"  # C17
    assert store.run("force-release", "--yes", "--reason", "test", "n").status == 0
    tty.expect_exact("status 79")


@pytest.mark.parametrize("how", ["forced", "klock killed", "signal", "max-hold"])
def test_command_with_a_group_of_its_own_is_stopped_too(store, terminal, how):
    """setsid and interactive shells leave the group that they were started in."""
    limit = ["--max-hold", f"{SLOW}s"] if how == "max-hold" else []
    tty = terminal(store, "sh", "-c", " ".join([store.path, "run", "--ttl", "3s", *limit, "n", "--",
                                                "setsid", "sh", "-c", "'sleep 1001 & sleep 1002'"]) + "; echo status $?")
    klock = klock_under(tty.pid)

    def sleepers():
        return [p for p in marked(store.mark) if p.comm == "sleep"]

    wait_until(lambda: len(sleepers()) == 2)
    if how == "forced":
        assert store.run("force-release", "--yes", "n").status == 0
        assert not sleepers()
    elif how == "klock killed":
        os.kill(klock, signal.SIGKILL)
    elif how == "signal":
        os.kill(klock, signal.SIGTERM)
    wait_until(lambda: store.is_free("n"))
    assert not sleepers()
    tty.expect_exact({"forced": "status 79", "klock killed": "status 137", "signal": "status 143",
                      "max-hold": "status 124"}[how])


def test_stop_ends_orphans_in_the_callers_group_too(store, terminal):
    inner = "sh -c '(sh -c \"sleep 1001 & sleep 1002\" &) ; sleep 1003'"
    tty = terminal(store, "sh", "-c", f"{store.path} run n -- {inner}; echo status $?")
    held(store, "n")
    wait_until(lambda: len([p for p in group(tty.pid) if p.comm == "sleep"]) == 3)
    assert store.run("force-release", "--yes", "n").status == 0
    assert not [p for p in marked(store.mark) if p.comm == "sleep"]
    tty.expect_exact("status 79")


def test_ctrl_z_suspends_both_and_fg_resumes_them(store, shell):  # C14
    tty = shell(store)
    tty.sendline(f"{store.path} run n -- sh -c 'echo started; exec sleep 1000'")  # a shell in vfork(2) cannot stop
    tty.expect_exact("started")
    klock = klock_under(tty.pid)
    command = command_of(klock)
    tty.send("\x1a")
    tty.expect_exact("ready> ")
    wait_until(lambda: process(klock).state == "T" and process(command).state == "T", what="both stopped")
    assert process(guard_of(klock)).state != "T", "the guard does not sleep"
    assert not store.is_free("n")
    tty.sendline("fg")
    wait_until(lambda: process(klock).state == "S" and process(command).state == "S", what="both go on")
    tty.sendintr()
    tty.expect_exact("ready> ")
    tty.sendline("echo status $?")
    tty.expect_exact("status 130")


def test_ctrl_z_reaches_a_command_that_was_brought_to_the_front(store, shell):
    tty = shell(store)
    tty.sendline(f"{store.path} run n -- sleep 1000 &")
    sleeps(store)
    klock = klock_under(tty.pid)
    both = klock, command_of(klock)
    for _ in range(2):
        tty.sendline("fg")
        wait_until(lambda: os.tcgetpgrp(tty.child_fd) in both and all(process(one).state == "S" for one in both), what="in front")
        tty.send("\x1a")
        tty.expect_exact("Stopped")
        wait_until(lambda: all(process(one).state == "T" for one in both), what="both stopped")
    tty.sendline("kill %1")
    wait_until(lambda: store.is_free("n"), what="the job has ended")


def test_background_command_reads_the_terminal_once_in_front(store, shell):
    tty = shell(store)
    tty.sendline(f"{store.path} run n -- cat &")
    tty.expect_exact("ready> ")
    held(store, "n")
    klock = klock_under(tty.pid)
    wait_until(lambda: process(klock).state == "T", what="the job is stopped, as a reader in the background is")
    tty.sendline("fg")
    tty.expect_exact("run n -- cat")
    wait_until(lambda: process(klock).state == "S" and process(command_of(klock)).state == "S", what="both go on")
    tty.sendline("hello")
    tty.expect_exact("hello")
    tty.sendeof()
    tty.expect_exact("ready> ")
    tty.sendline("echo status $?")
    tty.expect_exact("status 0")


def test_ctrl_c_reaches_a_command_that_was_brought_to_the_front(store, shell):
    tty = shell(store)
    tty.sendline(f"{store.path} run n -- sh -c 'sleep 1000; echo no' &")
    tty.expect_exact("ready> ")
    sleeps(store)
    tty.sendline("fg")
    wait_until(lambda: os.tcgetpgrp(tty.child_fd) != tty.pid, what="bash has handed the terminal over")
    tty.sendintr()
    tty.expect_exact("ready> ")
    wait_until(lambda: store.is_free("n"))


def test_waiting_line_appears_after_half_a_second(store, terminal):
    holder = store.hold("n", "-m", "the reason")
    before = time.monotonic()
    tty = terminal(store, store.path, "run", "n", "--", "echo", "mine")
    tty.expect_exact(f"pid {holder.pid}")
    assert 0.4 < time.monotonic() - before < 1 + SLOW
    holder.send(signal.SIGTERM)
    tty.expect_exact("mine")
    tty.expect(pexpect.EOF)
    tty.close()
    assert tty.exitstatus == 0


def test_short_wait_shows_nothing(store, terminal):
    def shown_in_a_short_wait():
        holder = store.hold("n", command="sleep 0.2")
        before = time.monotonic()
        tty = terminal(store, store.path, "run", "n", "--", "echo", "mine")
        tty.expect_exact("mine")
        was_short = time.monotonic() - before < 0.5  # not always, on a busy machine
        shown = tty.before + "mine" + tty.read()
        assert holder.wait() == 0
        return was_short and shown

    assert wait_until(shown_in_a_short_wait, timeout=30) == "mine\r\n"


def test_a_shell_that_was_started_in_the_background_does_not_wait_for_itself(on_local, terminal):
    tty = terminal(on_local, "env", "--ignore-signal=INT,QUIT", "bash", "--norc", "--noprofile", "--noediting", "-i")
    tty.sendline(f'{on_local.path} acquire n; eval "$({on_local.path} acquire n)"; echo status $?')
    tty.expect_exact("status 75")


def test_ctrl_c_while_waiting(store, terminal):
    store.hold("n")
    tty = terminal(store, store.path, "run", "n", "--", "true")
    wait_until(lambda: store.waiters("n") == 1)
    tty.sendintr()
    tty.expect(pexpect.EOF)
    tty.close()
    assert tty.signalstatus == signal.SIGINT and store.waiters("n") == 0


def test_terminal_that_goes_away_ends_the_command_and_frees_the_lock(store, terminal):
    tty = terminal(store, store.path, "run", "n", "--", "sleep", "1000")
    sleeps(store)
    tty.ptyproc.fileobj.close()  # the hang-up; klock, the leader of the session, gets the HUP and nobody else does
    wait_until(lambda: store.is_free("n"), what="the lock is free")
    wait_until(lambda: not [p for p in marked(store.mark) if p.comm == "sleep"])


def test_a_hang_up_ends_a_step_in_another_group_before_the_release(on_local, shell):
    tty = shell(on_local)
    tty.sendline(f"{on_local.path} run -k 0.2 n bash -c 'timeout 1000 sleep 1000; :'")
    sleeps(on_local)
    (waiter,) = on_local.queue("n", 1, "sh", "-c", f"grep -ls '^Name:.sleep' {' '.join(f'/proc/{p.pid}/status' for p in marked(on_local.mark))}"
                               " | xargs -r grep -s '^State:.[^ZX]'; true")
    tty.ptyproc.fileobj.close()
    assert (waiter.wait(), waiter.out) == (0, "")


def test_a_step_tidies_up_after_ctrl_c_before_the_release(on_local, shell):
    with open(f"{on_local.directory}/step", "w", encoding="ascii") as step:
        step.write("trap 'sleep 0.5; touch tidy; exit' INT; sleep 1000\n")
    tty = shell(on_local)
    tty.sendline(f"{on_local.path} run n xargs -a /dev/null sh step")
    sleeps(on_local)
    (waiter,) = on_local.queue("n", 1, "test", "-e", "tidy")
    tty.sendintr()
    assert waiter.wait() == 0
