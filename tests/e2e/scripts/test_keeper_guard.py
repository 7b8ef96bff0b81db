# SPDX-License-Identifier: MIT
"""A script does not outlive its lock when its keeper is killed or frozen."""
import ctypes
import json
import os
import resource
import signal
import socket

import pytest
from support import shells
from support.proc import SLOW, alive, guard_of, holds_for, memory_of, process, wait_until

TAKES = {"acquire": 'lock=$(klock acquire {} n) && eval "$lock"', "flock": "exec 9>f; klock flock {} 9"}
DEAF_STEP = "sh -c 'trap \"\" TERM; echo $$; exec sleep 1000'; echo next"


def is_held(klock):
    """Asks only the store, whereas `status` would also see the file's own lock."""
    return bool(json.loads(klock.run("list", "--json").out))


def start(klock, how, options, text="echo up; read x; echo over", **more):
    """Returns the script, its keeper and the keeper's guard."""
    script = shells.start(klock, f"{TAKES[how].format(options)} || exit; {text}", **more)
    wait_until(lambda: script.out, 10, "the script holds")
    keeper = shells.keeper(klock)
    return script, keeper, wait_until(lambda: guard_of(keeper), what="the guard")


@pytest.mark.parametrize("where, how", [("local", "acquire"), ("redis", "acquire"), ("redis", "flock"), ("postgres", "acquire")])
def test_the_step_is_dead_before_the_lock_of_a_killed_keeper_passes_on(request, where, how):
    klock = request.getfixturevalue(f"on_{where}")
    script, keeper, guard = start(klock, how, f"--ttl {3 * SLOW}", DEAF_STEP)
    assert is_held(klock)
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: not is_held(klock), 20, "the store has freed the lock")
    assert not alive(int(script.out)) and script.wait() == 143
    assert "the keeper has died" in script.err and "next" not in script.out
    wait_until(lambda: not alive(guard), what="the guard has ended")


@pytest.mark.parametrize("how, release", [("acquire", "klock release n"), ("flock", "exec 9>&-")])
def test_a_script_that_releases_within_its_last_lease_goes_on(on_redis, how, release):
    script, keeper, guard = start(on_redis, how, "--ttl 1m", f"echo up; until [ -e go ]; do sleep 0.02; done; {release}; read x; :")
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: "the keeper has died" in script.err, what="the death is reported")
    on_redis.let("go")
    wait_until(lambda: not alive(guard), what="the guard has ended")
    assert shells.finish(script) == 0


def test_on_lost_warn_only_reports_the_death(store):
    script, keeper, guard = start(store, "acquire", "--on-lost warn")
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: not alive(guard), what="the guard has ended")
    assert shells.finish(script) == 0 and "--on-lost warn" in script.err


def test_the_report_reaches_a_socket_such_as_the_journal(on_local):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        _, keeper, _ = start(on_local, "acquire", "", stderr=theirs)
        os.kill(keeper, signal.SIGKILL)
        ours.settimeout(5 * SLOW)
        assert b"the keeper has died" in ours.recv(1000)


@pytest.mark.parametrize("how", TAKES)
def test_the_reader_of_a_socket_gets_its_end_when_the_script_has_closed_it(store, how):
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            script = shells.start(store, TAKES[how].format("") + "; exec 2>/dev/null; cat; :", stderr=theirs)
        ours.settimeout(5 * SLOW)
        assert ours.recv(1000) == b"" and script.status is None
    assert shells.finish(script) == 0


@pytest.mark.parametrize("how", TAKES)
@pytest.mark.deep
def test_a_frozen_keeper_runs_again_in_time(on_redis, how):
    script, keeper, _ = start(on_redis, how, f"--ttl {6 * SLOW}")
    os.kill(keeper, signal.SIGSTOP)
    wait_until(lambda: process(keeper).state == "T", what="it is frozen")
    wait_until(lambda: process(keeper).state != "T", what="it runs again")
    assert is_held(on_redis) and (shells.finish(script), script.err) == (0, "")


def test_the_guard_escapes_pkill_and_ends_with_the_hold(store):
    script, _, guard = start(store, "acquire", "")
    wait_until(lambda: b"klock" not in memory_of(guard, "cmdline"), what="it has its own command line")
    assert shells.finish(script) == 0
    wait_until(lambda: store.is_free("n"), what="released")
    assert not os.path.exists(f"/proc/{guard}") and script.err == ""


def test_a_hold_survives_its_guard(store):
    script, _, guard = start(store, "acquire", "")
    os.kill(guard, signal.SIGKILL)
    wait_until(lambda: script.err, what="the death is reported")
    assert holds_for(lambda: not store.is_free("n"), 0.3) and shells.finish(script) == 0
    assert "guard has died" in script.err and script.err.count("\n") == 1
    wait_until(lambda: store.is_free("n"), what="released")


def test_the_guard_knows_of_a_failed_release_that_the_keeper_has_noticed(on_redis, client):
    text = "echo up; until [ -e go ]; do sleep 0.02; done; klock release n; echo $?; read x; :"
    script, keeper, guard = start(on_redis, "acquire", f"--ttl {6 * SLOW}", text)
    client.config_set("requirepass", "secret")
    on_redis.let("go")
    wait_until(lambda: "77" in script.out, what="the release has failed")
    before = client.info("stats")["total_error_replies"]
    for kind in ("normal", "pubsub"):
        client.client_kill_filter(_type=kind)
    wait_until(lambda: client.info("stats")["total_error_replies"] > before + 4, what="renewals fail")
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: not alive(guard), 10, "the guard has ended")
    assert shells.finish(script) == 0 and "the keeper has died" not in script.err


def test_the_guard_spares_a_service_whose_lock_file_is_removed(on_redis):
    script, keeper, guard = start(on_redis, "flock", "--ttl 1m", "sleep 1000 & echo $!; read x; rm f")
    os.kill(keeper, signal.SIGKILL)
    assert shells.finish(script) == 0
    wait_until(lambda: not alive(guard), what="the guard has ended")
    assert alive(int(script.out))
    os.kill(int(script.out), signal.SIGKILL)


def test_the_guard_finds_the_step_of_a_script_that_has_died_before_its_keeper(on_local):
    script, keeper, _ = start(on_local, "acquire", "", "nohup sh -c 'echo $$; exec sleep 1000'; :")
    script.send(signal.SIGKILL)
    assert holds_for(lambda: is_held(on_local), 0.2)
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: not alive(int(script.out)), what="the step is stopped")


@pytest.mark.deep
def test_a_frozen_guard_wakes_when_its_keeper_dies(on_redis):
    script, keeper, guard = start(on_redis, "acquire", f"--ttl {2 * SLOW}")
    os.kill(guard, signal.SIGSTOP)
    wait_until(lambda: process(guard).state == "T", what="the guard is frozen")
    os.kill(keeper, signal.SIGKILL)
    assert script.wait() == 143


@pytest.mark.deep
def test_the_guard_replaces_a_keeper_that_a_debugger_holds(on_redis):
    script, keeper, _ = start(on_redis, "acquire", f"--ttl {2 + SLOW}")
    wait_until(lambda: len(os.listdir(f"/proc/{keeper}/task")) == 2, what="the renewing thread")
    threads = sorted(map(int, os.listdir(f"/proc/{keeper}/task")), key=lambda thread: thread == keeper)
    ptrace_attach, all_threads = 16, 0x40000000
    assert all(ctypes.CDLL(None).ptrace(ptrace_attach, thread, None, None) == 0 for thread in threads)
    try:
        wait_until(lambda: not is_held(on_redis), 20, "the lease has ended")
        assert script.status == 143
    finally:
        os.kill(keeper, signal.SIGKILL)
        for thread in threads:
            while os.WIFSTOPPED(os.waitpid(thread, all_threads)[1]):
                pass


def test_term_to_both_the_keeper_and_its_script_stops_the_step(on_local):
    """As from pkill -f with a word that is in the names of the script and of the lock."""
    script, keeper, _ = start(on_local, "acquire", "", "sh -c 'echo $$; exec sleep 1000'; :")
    waiter = on_local.next_holder_sees(int(script.out))
    os.kill(keeper, signal.SIGTERM)
    wait_until(lambda: not alive(keeper) or b"ShdPnd:\t0000000000000000" in memory_of(keeper, "status"), what="the signal has arrived")
    script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_a_stop_without_descriptors_is_not_called_clean(on_redis):
    script, keeper, _ = start(on_redis, "acquire", "")
    assert holds_for(lambda: alive(keeper), 0.3 * SLOW), "the keeper opens what it needs"
    limit = len(os.listdir(f"/proc/{keeper}/fd")) + 1
    resource.prlimit(keeper, resource.RLIMIT_NOFILE, (limit, limit))
    assert "its work may still run" in on_redis.run("force-release", "--yes", "n", timeout=20).err
    assert script.wait() == 143


def test_a_script_gets_no_hold_whose_lease_has_ended_during_a_stall(on_redis):
    stall = f"strace -o /dev/null -e trace=socketpair -e inject=socketpair:delay_enter={int(1e6 * SLOW)}"
    script = shells.run(on_redis, f"{stall} klock acquire --ttl {SLOW} n >/dev/null; echo $?")
    assert script.out == "71\n" and "the lease ended before the keeper could start" in script.err


@pytest.mark.deep
def test_a_trap_gets_little_time_after_a_pause_beyond_the_lease(on_redis):
    script, keeper, guard = start(on_redis, "acquire", f"--ttl {SLOW}", "trap 'echo trapped; sleep 12; echo late' TERM; echo up; sleep 1000")
    for pid in guard, keeper:
        os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: not is_held(on_redis), what="the lease has ended")
    os.kill(keeper, signal.SIGCONT)
    assert script.wait(20) == 137 and "late" not in script.out


def kill_both(keeper, guard):
    os.kill(guard, signal.SIGKILL)
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: not alive(keeper) and not alive(guard), what="both have ended")


def test_a_script_and_its_step_die_with_the_keeper_and_its_guard(store):
    script, keeper, guard = start(store, "acquire", "", DEAF_STEP, start_new_session=True)
    kill_both(keeper, guard)
    assert script.wait() == 137
    wait_until(lambda: not alive(int(script.out)), what="the step has ended")


def test_the_caller_of_a_script_survives_the_keeper_and_its_guard(on_local):
    inner = TAKES["acquire"].format("") + "; echo up; read x"
    caller = shells.start(on_local, f"sh -c '{inner}'; echo $?", start_new_session=True)
    wait_until(lambda: caller.out, 10, "the script holds")
    keeper = shells.keeper(on_local)
    kill_both(keeper, wait_until(lambda: guard_of(keeper), what="the guard"))
    assert (caller.wait(), caller.out) == (0, "up\n137\n")


def test_on_lost_warn_survives_the_keeper_and_its_guard(on_local):
    script, keeper, guard = start(on_local, "acquire", "--on-lost warn")
    kill_both(keeper, guard)
    assert shells.finish(script) == 0


@pytest.mark.parametrize("sender", ["guard", "user"])
@pytest.mark.deep
def test_a_trap_releases_only_after_the_guard_has_stopped_the_step(on_redis, sender):
    text = "trap 'klock release n' EXIT; " + DEAF_STEP
    script, keeper, guard = start(on_redis, "acquire", f"--ttl {3 * SLOW}", text, shell="bash")
    waiter = on_redis.next_holder_sees(int(script.out))
    os.kill(keeper, signal.SIGKILL)
    if sender == "user":
        wait_until(lambda: "the keeper has died" in script.err, what="the guard has seen the step")
        script.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out, script.wait()) == (0, "", 143)
    wait_until(lambda: not alive(guard), what="the guard has ended")


def test_the_caller_of_fd_hears_of_a_lease_that_has_ended_during_a_stall(on_redis):
    stall = f"strace -o /dev/null -e trace=socketpair -e inject=socketpair:delay_enter={int(1e6 * SLOW)}:when=3"
    script = shells.run(on_redis, f"exec 9>f; {stall} klock flock --on-lost warn --ttl {SLOW} --fd 9 true; echo $?")
    assert script.out == "79\n" and "before the keeper had started" in script.err


def test_the_caller_of_fd_hears_of_a_keeper_that_cannot_start(on_redis):
    fail = "strace -o /dev/null -e trace=socketpair -e inject=socketpair:error=EMFILE:when=3"
    script = shells.run(on_redis, f"exec 9>f; {fail} klock flock --fd 9 true; echo $?; klock flock -n f echo free")
    assert script.out == "79\nfree\n" and "its keeper could not start" in script.err


@pytest.mark.deep
def test_a_keeper_that_has_joined_a_hold_has_a_guard(on_redis):
    work = f"exec 9>f; klock flock --ttl {2 * SLOW} 9; sleep 1000 & echo $!"
    name = f"flock:{os.path.realpath(on_redis.directory)}/f"
    step = int(shells.run(on_redis, f"klock run --ttl {2 * SLOW} {name} -c '{work}'").out)
    os.kill(shells.keeper(on_redis), signal.SIGKILL)
    wait_until(lambda: not is_held(on_redis), 20, "the lease has ended")
    assert not alive(step)


def test_a_hold_is_not_stale_while_its_guard_has_work_to_stop(on_redis):
    script, keeper, guard = start(on_redis, "flock", "--ttl 1m", "sleep 1000 & echo $!")
    script.wait()
    os.kill(keeper, signal.SIGKILL)
    wait_until(lambda: "the keeper has died" in script.err, what="the guard has taken over")
    on_redis.run("force-release", "--yes", "--stale", "./f")
    was_held = is_held(on_redis)
    os.kill(int(script.out), signal.SIGKILL)
    wait_until(lambda: not alive(guard), what="the guard has ended")
    assert was_held


@pytest.mark.parametrize("close, status", [("", 79), ("3>&-", 0)])
def test_without_a_keeper_only_a_process_that_has_the_file_is_stopped(on_redis, close, status):
    fail = "strace -o /dev/null -e trace=socketpair -e inject=socketpair:error=EMFILE:when=3"
    script = shells.run(on_redis, f"{fail} klock flock f sh -c 'exec {close}; sleep 1000 & echo $!'")
    assert (script.status, alive(int(script.out)), is_held(on_redis)) == (status, status == 0, False)
    if status == 0:
        os.kill(int(script.out), signal.SIGKILL)


def test_klock_wakes_a_keeper_that_is_frozen_before_it_has_a_guard(on_redis):
    freeze = "strace -Df -o /dev/null -e trace=inotify_init1 -e inject=inotify_init1:signal=STOP"
    script = shells.run(on_redis, f"{freeze} klock flock f sh -c 'sleep 1000 & echo $!'")
    assert script.status == 0 and is_held(on_redis)
    os.kill(int(script.out), signal.SIGKILL)
    wait_until(lambda: not on_redis.leftovers(), what="the keeper has ended")


def test_a_step_keeps_the_lock_although_the_keeper_has_last_seen_it_before_its_nohup(on_local):
    script, keeper, _ = start(on_local, "acquire", "", "sh -c 'echo $$; read x; exec nohup sleep 1000'; :")
    step = int(script.out)
    assert holds_for(lambda: alive(step), 0.3 * SLOW), "the keeper sees the step"
    os.kill(keeper, signal.SIGSTOP)
    script.popen.stdin.close()
    wait_until(lambda: process(step).comm == "sleep", what="the step is under nohup")
    script.send(signal.SIGKILL)
    wait_until(lambda: not alive(script.pid), what="the script is dead")
    os.kill(keeper, signal.SIGCONT)
    assert holds_for(lambda: is_held(on_local) and alive(step), 0.3)
    os.kill(step, signal.SIGKILL)
