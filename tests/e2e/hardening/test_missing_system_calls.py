# SPDX-License-Identifier: MIT
"""Kernels that lack a system call (ENOSYS), and containers that deny it (EPERM). For threads see test_no_threads.py."""
import json
import os
import platform
import signal
import subprocess

import pytest
from support import shells
from support.flock import await_free, in_store, script_up
from support.proc import SLOW, alive, holds_for, process, wait_until

ERRORS = ["ENOSYS", "EPERM"]
OFD = ("F_OFD_GETLK", "F_OFD_SETLKW")


@pytest.fixture(params=ERRORS)
def without_pidfd(request, store, deny):
    store.through = [deny(call, request.param) for call in ("pidfd_open", "pidfd_send_signal", "pidfd_getfd")]
    return store


@pytest.mark.parametrize("call, error", [("clone3", "ENOSYS"), *((call, error) for error in ERRORS for call in (
    "close_range", "faccessat2", "pidfd_open", "pidfd_send_signal", "pidfd_getfd", "statx", "inotify_init1"))])
def test_all_works_without(store, deny, call, error):
    store.through = [deny(call, error)]
    shell = shells.hold(store, "n")
    waiter = store.start("run", "--outcome-file", "outcome", "n", "--", "sh", "-c", "find /proc/$$/fd -mindepth 1 -printf '%f '; :")
    wait_until(lambda: store.waiters("n"), what="it waits")
    assert store.run("force-release", "-y", "n").status == 0
    assert shell.wait() == 143 and "forced the release" in shell.err
    assert (waiter.wait(), waiter.out.split(), waiter.err) == (0, ["0", "1", "2"], "")
    assert store.run("flock", "-n", "file", "true").status == 0
    assert "DANGER" not in store.run("doctor").out


@pytest.mark.parametrize("error", ERRORS)
def test_a_command_that_may_not_run_is_still_noticed(on_local, deny, error):
    on_local.through = [deny("faccessat2", error)]
    on_local.let("plain")
    done = on_local.run("run", "n", "./plain")
    assert done.status == 126 and "nothing was acquired" in done.err


def test_the_hold_ends_with_its_shell_and_not_before(without_pidfd):
    klock = without_pidfd
    shell = shells.hold(klock, "n")
    assert holds_for(lambda: not klock.is_free("n"), 0.5)
    os.kill(shell.pid, 9)  # not waited for: a zombie has ended too
    wait_until(lambda: klock.is_free("n"), what="released")


def test_a_waiter_leaves_when_its_shell_has_ended(without_pidfd):
    klock = without_pidfd
    klock.hold("n")
    shell = shells.start(klock, 'eval "$(klock acquire n)"; :')
    wait_until(lambda: klock.waiters("n"), what="it waits")
    shell.popen.kill()
    wait_until(lambda: not klock.waiters("n"), what="it has left")


def test_a_process_that_is_gone_gets_no_lock(without_pidfd):
    with subprocess.Popen(["true"]) as gone:
        gone.wait()
    assert not alive(gone.pid)
    done = without_pidfd.run("acquire", "--pid", str(gone.pid), "n")
    assert done.status == 64 and "there is no process" in done.err


@pytest.mark.parametrize("error, status", [("EINVAL", 71), ("EPERM", 77)])
def test_the_local_store_says_that_it_needs_ofd_locks(on_local, on_redis, deny, error, status):
    on_local.through = on_redis.through = [deny("fcntl", error, OFD)]
    done = on_local.run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (status, "") and "OFD locks (Linux 3.15)" in done.err and done.err.count("\n") == 1
    assert "OFD locks" in json.dumps(json.loads(on_local.run("doctor", "--json").out))
    assert on_redis.run("run", "n", "echo", "ran").out == "ran\n"


@pytest.mark.parametrize("options", [[], ["-n"], ["--slots", "2"]])
@pytest.mark.parametrize("error, status", [("ENOSYS", 71), ("EPERM", 77)])
def test_the_default_store_says_that_it_needs_flock(host, deny, error, status, options):
    host.root.through.append(deny("flock", error))
    done = host.root.run("run", *options, "n", "echo", "ran")
    assert (done.status, done.out) == (status, "") and "flock(2)" in done.err
    doctor = host.root.run("doctor")
    assert doctor.status == 2 and "flock(2)" in doctor.out


@pytest.mark.parametrize("error", ERRORS)
def test_a_token_needs_getrandom(on_local, deny, error):
    on_local.through = [deny("getrandom", error)]
    assert on_local.run("run", "n", "true").status == 71
    doctor = on_local.run("doctor")
    assert doctor.status == 2 and "getrandom" in doctor.out


@pytest.mark.parametrize("call", ["poll", "waitid", "getpid", "getppid", "getpgid", "kill", "timerfd_settime"])
@pytest.mark.parametrize("line", ["{} run n sleep 1000", 'lock=$({} acquire --pid $$ n) && eval "$lock" && sleep 1000',
                                  "exec 9>f; {} flock 9 && sleep 1000"], ids=["run", "acquire", "flock"])
def test_a_call_that_is_needed_for_waiting_ends_in_a_message(on_redis, deny, call, line):
    if call == "poll" and platform.machine() != "x86_64":
        call = "ppoll"
    done = shells.run(on_redis, line.format(deny(call) + " klock") + "; exit")
    assert done.status == 71 and "klock: " in done.err, done.err
    wait_until(lambda: not on_redis.leftovers(), what="nothing spins")


@pytest.mark.parametrize("call", ["prctl", "getdents64"])
def test_a_step_that_outlasts_term_is_awaited_without(on_redis, deny, call):
    script = script_up(on_redis, f"""exec {deny(call)} klock run -k 0.2 n sh -c '(trap "" TERM; exec sh -c "echo up \\$\\$; exec sleep 1000"); :'""")
    waiter = on_redis.next_holder_sees(int(script.out.split()[1]))
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_flock_keeps_the_hold_for_an_orphan_that_it_may_not_adopt(on_redis, deny):
    script = script_up(on_redis, f"{deny('prctl')} klock flock f sh -c 'cat <&7 &' 7<&0; echo up; read -r line")
    assert holds_for(lambda: in_store(on_redis), 0.5)
    shells.finish(script)
    await_free(on_redis)
    done = shells.run(on_redis, f"{deny('prctl')} klock flock f echo ran; klock list --names")
    assert (done.out, done.err) == ("ran\n", "")


def test_a_keeper_says_that_it_needs_memfd_create(store, deny):
    store.through = [deny("memfd_create", "ENOSYS")]
    script = shells.run(store, 'eval "$(klock acquire n)" || exit; echo ran')
    assert (script.status, script.out) == (71, "") and "memfd_create" in script.err
    assert "memfd_create" in store.run("doctor").out
    assert store.run("run", "-n", "n", "echo", "ran").out == "ran\n"


def test_a_local_flock_line_does_without_its_keeper(on_local, deny):
    on_local.through = [deny("memfd_create", "ENOSYS")]
    script = shells.run(on_local, "exec 9>f; klock flock 9 || exit; flock -n f true; echo $?")
    assert (script.status, script.out, script.err) == (0, "1\n", "")


def test_a_stop_finds_a_subgroup_without_listing_directories(on_local, deny):
    on_local.through = [deny("getdents64")]
    run = on_local.start("run", "--max-hold", f"{SLOW:g}", "n", "sh", "-c", "timeout 1000 sh -c 'echo $$; exec sleep 1000'; :")
    step = int(wait_until(lambda: run.out, what="the step runs"))
    run.wait()
    wait_until(lambda: not alive(step), what="the step is stopped")


def test_a_poll_that_lacks_memory_is_repeated_after_a_pause(on_local):
    traced = on_local.start_program("strace", "-f", "-o", "calls", "-e", "poll,ppoll,clock_nanosleep", "-e",
                                    "inject=poll,ppoll:error=ENOMEM:when=2..4", on_local.path, "run", "n", "sleep", "0.3")
    assert (traced.wait(), traced.err) == (0, "")
    with open(f"{on_local.directory}/calls", encoding="ascii") as calls:
        assert "tv_nsec=10000000}" in calls.read()


def test_a_link_that_cannot_be_read_does_not_become_another_lock(on_redis, deny):
    assert shells.run(on_redis, "mkdir -p d/e; ln -s d/e link").status == 0
    on_redis.through = [deny("readlinkat" if platform.machine() == "aarch64" else "readlink", "EPERM")]
    for path in "link/f", "link/../f":
        done = on_redis.run("flock", path, "echo", "ran")
        assert (done.status, done.out, "real path" in done.err) == (71, "", True)
    assert on_redis.run("flock", "d/f", "printenv", "KLOCK_NAME").out.endswith("/d/f\n")
    assert on_redis.run("flock", "--url", "local:", "link/f", "echo", "ran").out == "ran\n"


def test_a_waiter_whose_directory_is_removed_runs_without_readlink(on_redis, deny):
    first = script_up(on_redis, "mkdir d; flock d/f sh -c 'echo up; cat; rm -r d'")
    on_redis.through = [deny("readlinkat" if platform.machine() == "aarch64" else "readlink", "EPERM")]
    second = on_redis.start("flock", "d/f", "echo", "ran")
    on_redis.through = []
    wait_until(lambda: on_redis.waiters("d/f") == 1, what="it waits")
    shells.finish(first)
    assert (second.wait(), second.out, second.err) == (0, "ran\n", "")


@pytest.mark.parametrize("error", ["EPERM", "EMFILE"])
def test_a_keeper_that_cannot_accept_keeps_its_hold_and_rests(on_redis, deny, error):
    on_redis.through = [deny("accept4", error)]
    script = script_up(on_redis, "exec 9>f; klock flock 9; klock status ./f >/dev/null; echo up; cat")
    keeper = shells.keeper(on_redis)
    wait_until(lambda: holds_for(lambda: process(keeper).state == "S", 0.1), what="the keeper sleeps")
    assert in_store(on_redis) and shells.finish(script) == 0
    await_free(on_redis)
