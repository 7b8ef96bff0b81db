# SPDX-License-Identifier: MIT
"""What holds a file through `klock flock` does not outlive the lease."""
import os
import pathlib
import signal
import subprocess
import sys

import pytest
from support import shells
from support.flock import await_free, file_is_free, in_store, name_of, script_up
from support.mounts import need_mount_namespace
from support.proc import SLOW, alive, holds_for, wait_until

# The script, and its status once it has been stopped.
FORMS = {
    "command": ("klock flock {} f sh -c 'setsid sleep 1000 & echo up; sleep 1000'", 79),
    "descriptor": ("exec 9>f; klock flock {} 9; (trap '' TERM; echo up; sleep 1000); true", 143),
    "left behind": ("klock flock {} f sh -c 'setsid sleep 1000 &'; echo up", 0),
    "--fd": ("exec 9>f; klock flock {} --fd 9 sh -c 'echo up; sleep 1000'; exit", 79),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("how", [[], ["--now"]])
def test_forced(store, form, how):
    text, status = FORMS[form]
    script = script_up(store, text.format("--kill-after 100ms"))
    assert store.run("force-release", "--yes", "--reason", "stuck", *how, "./f").status == 0
    assert script.wait() == status
    await_free(store)
    assert "reason: stuck" in script.err


@pytest.mark.parametrize("form", FORMS)
def test_the_server_hangs(on_redis, redis, form):
    text, status = FORMS[form]
    script = script_up(on_redis, text.format(f"--ttl {SLOW}"))
    redis.freeze()
    wait_until(lambda: file_is_free(on_redis), what="all that had the file is dead")
    assert script.wait() == status and "lease" in script.err


@pytest.mark.parametrize("end", ["sleep 1000", "exit"])
def test_a_stop_reaches_a_daemon_that_has_the_file_at_a_high_descriptor(on_redis, end):
    daemon = "setsid -f bash -c 'ulimit -n 2000; exec 1500>&9 9>&-; echo up; exec sleep 1000'"
    script = shells.start(on_redis, f"exec 9>f; klock flock 9; {daemon}; {end}")
    wait_until(lambda: "up" in script.out, what="the daemon is up")
    assert holds_for(lambda: in_store(on_redis), 0.3)
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and file_is_free(on_redis)


# The main thread ends, and /proc shows the process as a zombie without descriptors.
ONLY_A_THREAD = "import ctypes, threading, time; threading.Thread(target=time.sleep, args=[1000]).start(); ctypes.CDLL(None).pthread_exit(None)"


def test_a_stop_reaches_a_process_whose_main_thread_has_ended(on_redis):
    script_up(on_redis, f"""exec 9>f; klock flock 9; setsid {sys.executable} -c '{ONLY_A_THREAD}' &
        until grep -q '^State:.Z' /proc/$!/status; do sleep 0.02; done; echo up""")
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and file_is_free(on_redis)


@pytest.mark.parametrize("change", ["flock -s 3", "flock -u 3; flock 3"])
def test_the_hold_follows_a_lock_that_the_command_has_changed(on_redis, change):
    script = script_up(on_redis, f"klock flock f sh -c '{change}; exec 7<&0; cat <&7 &'; echo up")
    assert holds_for(lambda: in_store(on_redis), 0.7)
    shells.finish(script)
    await_free(on_redis)


def test_a_step_in_a_session_of_its_own_is_stopped_below_its_wrapper(store):
    script = script_up(store, "exec 9>f; klock flock 9; setsid -f -w sh -c 'sleep 1000 & echo up $!; wait' 9>&-; true")
    assert store.run("force-release", "--yes", "./f").status == 0
    assert not alive(int(script.out.split()[1])) and script.wait() == 143


@pytest.mark.deep
def test_a_script_is_stopped_if_its_klock_is_killed_during_an_outage(on_redis, redis):
    script = script_up(on_redis, f"exec 9>f; klock flock --ttl {2 * SLOW} --fd 9 sh -c 'echo up; sleep 1000' & echo $! >pid; wait; read -r line")
    path = pathlib.Path(on_redis.directory, "pid")
    pid = int(wait_until(lambda: path.exists() and path.read_text(), what="the pid is written"))
    redis.freeze()
    os.kill(pid, signal.SIGKILL)
    assert script.wait() == 143 and "lease" in script.err


def test_a_daemon_without_a_standard_error_does_not_swallow_the_reason(store):
    script = script_up(store, "klock flock f sh -c 'sleep 1000 >/dev/null 2>&1 &'; echo up; read -r line")
    assert store.run("force-release", "--yes", "--reason", "stuck", "./f").status == 0
    wait_until(lambda: "reason: stuck" in script.err, what="the line's standard error has the reason")


def test_a_waiter_whose_descriptor_was_unlocked_does_not_report_success(on_redis):
    holder = on_redis.hold(name_of(on_redis))
    script = script_up(on_redis, "exec 9>f; klock flock 9 & echo up; read -r line; klock flock -u 9; echo unlocked; wait $!")
    wait_until(lambda: on_redis.waiters(name_of(on_redis)), what="it waits for the store")
    script.popen.stdin.close()
    wait_until(lambda: "unlocked" in script.out, what="the descriptor is unlocked")
    holder.send(signal.SIGTERM)
    assert script.wait() == 71 and "was unlocked" in script.err
    await_free(on_redis)


def test_a_script_may_tidy_up_when_systemd_stops_its_service(store):
    script = script_up(store, "exec 9>f; klock flock -k 0.1 9; trap 'echo tidies; read -r line; exit 3' TERM; echo up; while :; do sleep 0.02; done")
    os.symlink("/bin/sh", f"{store.directory}/systemd")
    store.start_program("./systemd", "-c", f"kill {shells.keeper(store)} {script.pid}; read x", stdin=subprocess.PIPE)
    wait_until(lambda: "tidies" in script.out, what="the trap runs")
    assert holds_for(lambda: script.status is None and in_store(store), 0.5)
    assert (shells.finish(script), script.err) == (3, "")
    await_free(store)


@pytest.mark.deep
def test_the_guard_of_a_frozen_klock_stops_a_daemon_that_has_the_file(on_redis):
    line = script_up(on_redis, f"exec klock flock --ttl {2 * SLOW} f sh -c 'setsid sleep 1000 & echo up $!; wait'")
    line.send(signal.SIGSTOP)
    wait_until(lambda: not alive(int(line.out.split()[1])), what="the daemon is dead")
    line.send(signal.SIGCONT)
    assert line.wait() == 79


@pytest.mark.deep
def test_a_keeper_that_has_joined_a_short_lease_lets_the_work_run(on_redis):
    line = script_up(on_redis, f"exec klock flock --ttl {2 * SLOW} f sh -c 'klock flock --ttl 10m 3 && echo up && read -r line; exit 3'")
    assert holds_for(lambda: line.status is None, 2.2 * SLOW)
    assert (shells.finish(line), line.err) == (3, "")


@pytest.mark.deep
def test_the_keeper_renews_and_notices_a_loss(on_redis, client):
    script = script_up(on_redis, f"exec 9>f; klock flock --ttl {2 * SLOW} 9; echo up; read -r line")
    key = "klock:" + name_of(on_redis)
    assert holds_for(lambda: client.exists(key), 2.1 * SLOW)
    client.set(key, "somebody else")
    assert script.wait() == 143 and "lost" in script.err and client.get(key) == "somebody else"


def test_term_to_the_keeper_stops_the_script_first(store):
    script = script_up(store, "exec 9>f; klock flock 9; trap 'klock list --names; exit 3' TERM; echo up; read -r line")
    store.start_program("sh", "-c", f"kill {shells.keeper(store)}").wait()
    assert script.wait() == 3 and name_of(store) in script.out
    await_free(store)


def test_a_child_without_the_descriptor_is_stopped_before_the_release(store, signal_log):
    script = shells.start(store, f"exec 9>f; klock flock --ttl 3m -k 1m 9; {' '.join(signal_log.command)} 9>&-; true")
    signal_log.wait_ready()
    forced = store.start("force-release", "--yes", "./f")
    signal_log.wait_for(signal.SIGTERM)
    assert script.wait() == 143 and holds_for(lambda: in_store(store), 0.2)
    signal_log.end()
    assert forced.wait() == 0


def test_a_killed_klock_keeps_the_file_until_the_command_is_dead(store, signal_log):
    holder = store.start("flock", "-o", "--ttl", "3m", "--kill-after", "1m", "f", *signal_log.command)
    signal_log.wait_ready()
    holder.send(signal.SIGKILL)
    signal_log.wait_for(signal.SIGTERM)
    assert not file_is_free(store) and in_store(store)
    signal_log.end()
    await_free(store)


def test_the_server_is_down(on_redis, redis):
    redis.kill()
    done = shells.run(on_redis, """klock flock -E 0 f echo no; echo $?; exec 9>f; klock flock -w 0.1 9; echo $?; flock -n f echo free
        klock flock --if-unavailable fail 9; echo $?; flock -n f true || echo locked; flock -u 9
        klock flock --if-unavailable run 9 && ! flock -n f true""")
    assert (done.status, done.out.split()) == (0, ["69", "69", "free", "69", "locked"])


def test_a_loss_that_only_the_release_finds_is_told(on_redis, client):
    script = script_up(on_redis, "exec 9>f; klock flock --ttl 2m --on-gone lost 9; echo up; read -r line; klock flock -u 9")
    assert client.delete(f"klock:{name_of(on_redis)}") == 1
    shells.finish(script)
    assert "lost" in script.err


# The command dies of the signal, and leaves a child that reads its input to the end.
SURVIVOR = "exec 7<&0; (trap '' TERM HUP; echo up; cat <&7; echo tidied) & wait"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
@pytest.mark.deep
def test_a_child_that_outlasts_a_signal_finishes_under_the_lock(store, number):
    line = script_up(store, f'exec klock flock --ttl {3 * SLOW} f sh -c "{SURVIVOR}"')
    line.send(number)
    assert line.wait() == 128 + number and in_store(store) and not file_is_free(store)
    line.popen.stdin.close()
    await_free(store)
    assert (line.out, line.err) == ("up\ntidied\n", "")


def test_with_kill_after_such_a_child_is_killed(store):
    line = script_up(store, f'exec klock flock -k 100ms f sh -c "{SURVIVOR}"')
    line.send(signal.SIGTERM)
    assert line.wait() == 143
    await_free(store)
    assert line.out == "up\n"


def test_a_short_wait_stays_short_beside_a_keeper_that_cannot_release(on_redis, redis):
    script = script_up(on_redis, "exec 9>f; klock flock --ttl 2m 9; echo up; read -r line")
    redis.freeze()
    shells.finish(script)
    done = on_redis.run("flock", "--store-timeout", "1m", "-w", "0.2", "f", "true")
    redis.thaw()
    assert done.status == 69 and done.seconds < 1.5 + 0.7 * SLOW


def test_a_line_does_not_wait_out_its_lease_for_the_release(on_redis, redis):
    line = script_up(on_redis, f"exec klock flock -o --ttl 10m --store-timeout {SLOW} f sh -c 'echo up; cat; exit 3'")
    redis.freeze()
    line.popen.stdin.close()
    assert line.wait() == 3 and "could not be confirmed" in line.err and file_is_free(on_redis)
    assert wait_until(lambda: shells.keepers(on_redis), what="a process tries on")
    redis.thaw()
    await_free(on_redis)


def test_the_worker_that_the_command_of_a_frozen_klock_leaves_gets_a_keeper(on_redis):
    line = script_up(on_redis, "exec klock flock f sh -c 'sleep 1000 & echo up $!; read x; :'")
    line.send(signal.SIGSTOP)
    assert shells.finish(line) == 0 and shells.keeper(on_redis)
    os.kill(int(line.out.split()[1]), signal.SIGKILL)
    await_free(on_redis)


def test_an_orphan_with_the_file_gets_its_signal_while_the_script_tidies_up(on_redis):
    orphan = """setsid -f sh -c 'trap "touch told; exit" TERM; echo up; while :; do sleep 0.05; done'"""
    script = script_up(on_redis, f"exec 9>f; klock flock 9; trap : TERM; {orphan}; until [ -e told ]; do sleep 0.05; done; :")
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and script.wait() == 0


@pytest.mark.parametrize("end", ["exit", "exec 9>&-; sleep 1000"])
def test_the_end_of_a_reader_is_noticed_after_many_closes_by_others(on_redis, end):
    script_up(on_redis, f"exec 9>f; klock flock -s 9; for i in $(seq 20); do flock -s f true; done; echo up; {end}")
    wait_until(lambda: not in_store(on_redis), what="released")


def test_a_reader_leaves_the_list_of_locks_to_another_keeper_until_the_file_is_free(on_local):
    need_mount_namespace()
    with open(f"{on_local.directory}/job", "w") as file:
        file.write("exec 8>f 9>f; flock -s 8; klock flock -s 9; exec 9>&-; echo up; read -r x; exec 8>&-; until [ -e go ]; do sleep 0.05; done")
    other_keeper = ("import os, socket, subprocess; turn = socket.socket(socket.AF_UNIX); "
                    "turn.bind(chr(0) + 'klock-lock-list/' + str(os.geteuid())); subprocess.run(['sh', 'job'])")
    script = script_up(on_local, f'unshare --net {sys.executable} -c "{other_keeper}"')
    assert holds_for(lambda: shells.keepers(on_local), 1)
    script.popen.stdin.close()
    wait_until(lambda: not shells.keepers(on_local), what="the hold has ended")
    on_local.let("go")
    assert (script.wait(), script.err) == (0, "")


@pytest.mark.heavy  # on a busy host the search for the orphan may be put off
def test_an_orphan_with_the_file_is_stopped_although_the_trap_unlocks_at_once(on_redis):
    script = script_up(on_redis, "exec 9>f; klock flock 9; trap 'flock -u 9; exit' TERM; setsid -f sh -c 'echo up $$; exec sleep 1000'; sleep 1000")
    orphan = int(script.out.split()[1])
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and not alive(orphan)


def held_back_before_its_keeper(klock, how):
    """strace holds klock back where it prepares the keeper, after the guard has reported the end of the script."""
    job = klock.start_program("strace", "-D", "-o", "calls", "-e", "trace=socketpair", "-e", f"inject=socketpair:{how}:when=3",
                              klock.path, "flock", "--ttl", "1h", "f", "sh", "-c", "sleep 1000 >&- 2>&- & echo $!; kill -9 $$")
    calls = pathlib.Path(klock.directory, "calls")
    wait_until(lambda: calls.exists() and calls.read_text().count("socketpair(") >= 3, 10, "klock is held back")
    return job


def test_a_step_gets_its_keeper_if_klock_is_frozen_just_after_its_script(on_redis):
    job = held_back_before_its_keeper(on_redis, "signal=STOP")
    assert job.wait() == 128 + signal.SIGKILL and shells.keepers(on_redis)
    os.kill(int(job.out), signal.SIGKILL)
    await_free(on_redis)


@pytest.mark.deep
def test_a_step_is_stopped_if_klock_is_killed_just_after_its_script(on_redis):
    job = held_back_before_its_keeper(on_redis, "delay_enter=3s")
    job.send(signal.SIGKILL)
    await_free(on_redis)
    assert not alive(int(job.out))


def test_the_caller_of_fd_hears_of_a_loss_since_the_last_renewal(on_redis, redis):
    work = f"sleep 1000 & echo $!; redis-cli -p {redis.port} flushall >/dev/null"
    script = shells.run(on_redis, f"exec 9>f; klock flock --ttl 1h --on-gone lost --fd 9 sh -c '{work}'; echo $?; flock -n f echo free")
    child, *rest = script.out.split()
    assert rest == ["79", "free"] and "the lease was lost" in script.err and not alive(int(child))


@pytest.mark.parametrize("target", ["--fd 9", "f"])
@pytest.mark.parametrize("has_rival, status", [(True, 79), (False, 0)])
def test_a_command_that_leaves_its_file_locked_learns_of_a_late_loss(on_redis, client, target, has_rival, status):
    job = script_up(on_redis, f"exec 9>f; exec klock flock --ttl 1h --on-gone reclaim {target} sh -c "
                              "'until [ -e go ]; do sleep 0.02; done & echo up; read -r x; :'")
    job.send(signal.SIGSTOP)  # or klock's first look at its hold might reclaim it before the rival
    client.flushall()
    assert not has_rival or on_redis.run("run", name_of(on_redis), "true").status == 0
    job.send(signal.SIGCONT)
    ended = shells.finish(job)
    on_redis.let("go")
    assert (ended, "was lost" in job.err) == (status, has_rival)
