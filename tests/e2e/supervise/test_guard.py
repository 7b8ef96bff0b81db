# SPDX-License-Identifier: MIT
"""The command never outlives its lease, whoever is killed, frozen or gone."""
import contextlib
import os
import resource
import signal
import subprocess
import sys
import time

import pytest
from support.proc import SLOW, alive, children, group, guard_of, holds_for, marked, memory_of, process, wait_until, wipe_out

FAMILY = "sleep 1001 & sleep 1002"
STUBBORN = "trap '' TERM; (trap '' TERM; while :; do sleep 1; done) & while :; do sleep 1; done"


def expect_no_one_outlives_the_key(client, key, pgid, timeout):
    """Looks until the key is gone or the group is dead; the group must be the first."""

    def over():
        gone = not client.exists(key)
        living = group(pgid)
        assert not (gone and living), f"the key is gone and {living} lives"
        return not living

    wait_until(over, timeout, what="the group is dead")


def test_killed_klock_takes_the_command_with_it_and_the_next_waiter_starts(every_store, sections):  # C8, R23, R63
    holder = every_store.hold("n", command=FAMILY)
    pgid = holder.command
    waiter = every_store.queue("n", 1, *sections.command("next"))[0]
    holder.send(signal.SIGKILL)
    while group(pgid):
        assert sections.begun() == [] or not group(pgid), "two commands at once"
    dead = time.monotonic()
    wait_until(sections.begun, what="the next waiter starts")
    assert time.monotonic() - dead < 1 * SLOW
    assert waiter.wait() == 0
    assert holder.wait() == 137


def test_killed_klock_with_a_command_that_ignores_term(every_store):
    holder = every_store.hold("n", "--ttl", "3s", "-k", "300ms", command=STUBBORN)
    pgid = holder.command
    holder.send(signal.SIGKILL)
    before = time.monotonic()
    while group(pgid):
        assert not every_store.is_free("n") or not group(pgid), "released while the command lives"
    assert time.monotonic() - before < 0.5 + SLOW
    wait_until(lambda: every_store.is_free("n"), what="released by the guard")


def test_killed_waiter_leaves_nothing(store):
    holder = store.hold("n")
    waiter = store.queue("n", 1)[0]
    waiter.send(signal.SIGKILL)
    waiter.wait()
    wait_until(lambda: len(marked(store.mark)) == 1 + len(children(holder.pid)) + 1, what="its guard is gone")
    wait_until(lambda: store.waiters("n") == 0, what="its place is gone")


def test_frozen_klock_loses_its_command_before_the_key_can_expire(on_redis, client):  # R9, C36
    holder = on_redis.hold("n", "--ttl", "3s", command=FAMILY)
    pgid = holder.command
    os.kill(holder.pid, signal.SIGSTOP)
    expect_no_one_outlives_the_key(client, "klock:n", pgid, timeout=5)
    assert on_redis.run("run", "-w", "5", "n", "--", "true").status == 0, "the next one gets it"
    os.kill(holder.pid, signal.SIGCONT)
    assert holder.wait() == 79 and "lost" in holder.err and "suspended" in holder.err


@pytest.mark.deep
def test_frozen_klock_with_a_stubborn_command(on_redis, client):
    holder = on_redis.hold("n", "--ttl", "3s", command=STUBBORN)
    os.kill(holder.pid, signal.SIGSTOP)
    expect_no_one_outlives_the_key(client, "klock:n", holder.command, timeout=5)
    os.kill(holder.pid, signal.SIGCONT)
    assert holder.wait() == 79


def test_frozen_klock_keeps_a_local_lock(on_local):
    holder = on_local.hold("n", "--ttl", "600ms", "-k", "0.1")
    command = holder.command
    os.kill(holder.pid, signal.SIGSTOP)
    assert holds_for(lambda: alive(command), 1.0)
    assert on_local.run("run", "-n", "n", "--", "true").status == 75
    os.kill(holder.pid, signal.SIGCONT)
    holder.send(signal.SIGTERM)
    assert holder.wait() == 143


def test_killed_guard_takes_the_command_with_it(store):
    holder = store.hold("n", command=FAMILY)
    pgid = holder.command
    os.kill(guard_of(holder.pid), signal.SIGKILL)
    status = holder.wait()
    assert not group(pgid) and store.is_free("n")
    assert status not in (0, 1, None) and holder.err.startswith("klock: n: ")


def test_killed_guard_takes_a_step_under_timeout_with_it_but_no_daemon(store):
    holder = store.hold("n", command="setsid sleep 1003 </dev/null >/dev/null 2>&1 & timeout 1000 sleep 1004; :")

    def in_own_groups():
        steps = [step.pid for step in children(holder.command) if step.pid == os.getpgid(step.pid)]
        return len(steps) == 2 and steps

    found = wait_until(in_own_groups, what="both steps have left the group")
    (daemon,), (step,) = ([pid for pid in found if (os.getsid(pid) == pid) == leads] for leads in (True, False))
    os.kill(guard_of(holder.pid), signal.SIGKILL)
    assert holder.wait() == 71 and not group(step) and alive(daemon)
    os.kill(daemon, signal.SIGKILL)


def test_killed_guard_with_tree_and_no_free_descriptor(on_local):
    holder = on_local.hold("n", "--tree", command="exec sleep 1000")
    guard = guard_of(holder.pid)
    resource.prlimit(holder.pid, resource.RLIMIT_NOFILE, (5, 5))
    os.kill(guard, signal.SIGKILL)
    assert holder.wait() == 71 and on_local.is_free("n")


def test_killed_guard_with_a_stubborn_command(store):
    holder = store.hold("n", "--ttl", "3s", "-k", "300ms", command=STUBBORN)
    pgid = holder.command
    os.kill(guard_of(holder.pid), signal.SIGKILL)
    while group(pgid):
        assert not store.is_free("n") or not group(pgid), "released while the command lives"
    assert holder.wait() != 0
    wait_until(lambda: store.is_free("n"))


def test_both_killed_ends_the_command_itself(store):
    holder = store.hold("n", "--ttl", "2s")
    command = holder.command
    wipe_out(holder)
    wait_until(lambda: not alive(command), what="the command is dead")
    wait_until(lambda: store.is_free("n"), timeout=3, what="the lease ended")


def test_silent_server_means_death_before_the_key_can_expire(on_redis, redis, client):  # R3, C29, C1
    holder = on_redis.hold("n", "--ttl", "3s", command=FAMILY)
    pgid = holder.command
    expires = time.monotonic() + client.pttl("klock:n") / 1000
    redis.freeze()
    while group(pgid):
        assert time.monotonic() < expires, "the command lives though its key may have expired"
        time.sleep(0.002)
    assert holder.wait() == 79
    assert holder.err.startswith("klock: n: ") and redis.url in holder.err
    redis.thaw()


@pytest.mark.deep
def test_silent_server_and_a_stubborn_command(on_redis, redis, client):
    holder = on_redis.hold("n", "--ttl", "3s", command=STUBBORN)
    pgid = holder.command
    expires = time.monotonic() + client.pttl("klock:n") / 1000
    redis.freeze()
    while group(pgid):
        assert time.monotonic() < expires, "the command lives though its key may have expired"
        time.sleep(0.002)
    assert holder.wait() == 79
    redis.thaw()


@pytest.mark.deep
def test_server_that_is_back_in_time_disturbs_nothing(on_redis, redis, signal_log, client):  # R1
    ttl = 3 * SLOW
    holder = on_redis.start("run", "--ttl", f"{ttl}s", "n", "--", *signal_log.command)
    signal_log.wait_ready()
    for _ in range(2):
        wait_until(lambda: client.pttl("klock:n") > 900 * ttl, what="renewed just now")
        wait_until(lambda: client.pttl("klock:n") < 850 * ttl, what="and klock has surely read the answer")
        redis.freeze()
        time.sleep(0.27 * ttl)  # over a renewal, well short of the stop 2/3 of the lease after the last one
        redis.thaw()
    wait_until(lambda: client.pttl("klock:n") > 900 * ttl, what="renewed again")
    signal_log.end()
    assert holder.wait() == 0
    assert signal_log.count(signal.SIGTERM) == 0


def test_death_of_the_parent_shell_is_nothing_to_run(store):
    shell = store.start_program("sh", "-c", f"{store.path} run n -- sleep 1000 & echo $!; wait")
    klock = int(wait_until(lambda: shell.out.strip()))
    wait_until(lambda: not store.is_free("n"))
    shell.send(signal.SIGKILL)
    shell.wait()
    assert holds_for(lambda: alive(klock) and not store.is_free("n"), 0.3)
    os.kill(klock, signal.SIGTERM)
    wait_until(lambda: store.is_free("n"))


def test_guard_is_not_called_klock_and_not_in_its_group(store):  # killall klock, kill %1 must leave it alone
    holder = store.hold("n")
    guard = guard_of(holder.pid)
    assert guard and os.getpgid(guard) not in (os.getpgid(holder.pid), os.getpgid(holder.command))


def test_killing_every_klock_by_name_leaves_no_orphan(store):
    holder = store.hold("n", command=FAMILY)
    pgid = holder.command
    for one in marked(store.mark):
        if one.comm.startswith("klock"):
            os.kill(one.pid, signal.SIGKILL)
    wait_until(lambda: not group(pgid), what="the group is dead")
    wait_until(lambda: store.is_free("n"), what="released")
    holder.wait()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_ended_again_and_again_at_any_moment(store, sections, number):
    """The signal hits start-up, waiting, holding and release in turn; nobody overlaps and nothing is left."""
    for step in range(40):
        running = store.start("run", "--ttl", "1s", "n", "--", *sections.command(f"s{step}", 5))
        end = time.monotonic() + step * 0.0005 * SLOW
        while time.monotonic() < end:
            pass
        if running.status is None:
            running.send(number)
        running.wait()
    wait_until(lambda: store.is_free("n"), timeout=4, what="free again")
    sections.check()


@pytest.mark.deep
def test_frozen_guard_hides_the_end_of_the_command_for_a_while_only(every_store):
    holder = every_store.start("run", "--ttl", "3s", "n", "--", "sh", "-c", "echo up; read -r line; exit 3", stdin=subprocess.PIPE)
    wait_until(lambda: "up" in holder.out)
    os.kill(guard_of(holder.pid), signal.SIGSTOP)
    holder.popen.stdin.close()
    assert holder.wait(20) == 3
    assert every_store.is_free("n")


@pytest.mark.deep
def test_a_guard_that_is_frozen_again_is_resumed_again(store):
    guard = guard_of(store.hold("n", "--ttl", "1h").pid)
    for _ in range(2):
        os.kill(guard, signal.SIGSTOP)
        wait_until(lambda: process(guard).state == "T", what="frozen")
        wait_until(lambda: process(guard).state != "T", timeout=10, what="resumed")


@pytest.mark.parametrize("step", ["sleep 1000", "timeout 1000 sleep 1000"])
def test_the_guard_survives_a_kill_by_the_name_of_the_job(on_local, step):
    job = f"job-{on_local.mark}"
    with open(f"{on_local.directory}/{job}", "w", encoding="ascii") as script:
        script.write(f"{step}; true\n")
    run = on_local.start("run", "-k", "0.2", "n", "sh", job)
    (sleep,) = wait_until(lambda: [p.pid for p in on_local.leftovers() if p.comm == "sleep"], what="the step runs")
    waiter = on_local.next_holder_sees(sleep)
    named = [p.pid for p in on_local.leftovers() if job.encode() in memory_of(p.pid, "cmdline")]
    assert sorted(named) == sorted([run.pid, run.command])
    for pid in named:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    assert (waiter.wait(), waiter.out) == (0, "")


@pytest.mark.parametrize("first", ["klock", "guard"])
def test_the_kernel_ends_the_steps_when_both_are_killed(store, first):
    holder = store.start("run", "--ttl", "1h", "-k", "10m", "n", "-c", "sh -c 'trap \"\" TERM; echo $$; exec sleep 1000'; :")
    step = int(wait_until(lambda: holder.out, what="the step runs"))
    pids = {"klock": holder.pid, "guard": guard_of(holder.pid)}
    os.kill(pids.pop(first), signal.SIGKILL)
    assert holds_for(lambda: alive(step), 0.2), "the survivor leaves the step its time"
    os.kill(*pids.values(), signal.SIGKILL)
    wait_until(lambda: not alive(step), what="the step is dead")


def test_a_hold_is_not_stale_while_its_guard_stops_a_job_without_the_environment(on_redis):
    job = on_redis.start("run", "--ttl", "5m", "-k", "1m", "n", "env", "-i", "sh", "-c",
                         "trap 'echo told' TERM; echo up; until [ -e go ]; do sleep 0.05; done")
    wait_until(lambda: job.out, what="the job runs")
    job.popen.kill()
    job.popen.wait()
    wait_until(lambda: "told" in job.out, what="the guard stops the job")
    done = on_redis.run("force-release", "--stale", "--yes", "n")
    assert done.status == 1 and "not proven dead" in done.err
    on_redis.let("go")
    wait_until(lambda: on_redis.is_free("n"), what="the guard has released")


def test_a_frozen_guard_wakes_when_klock_dies_below_a_reaper(on_redis):
    """The kernel wakes the guard by itself only if the guard's new parent is in another session."""
    reaper = "import ctypes, subprocess, sys; ctypes.CDLL(None).prctl(36, 1, 0, 0, 0); subprocess.run(sys.argv[1:]); input()"
    caller = on_redis.start_program(sys.executable, "-c", reaper, on_redis.path, "run", "n", "-c", "echo $$ $PPID; exec sleep 1000",
                                    stdin=subprocess.PIPE)
    command, guard = map(int, wait_until(lambda: caller.out, what="the command runs").split())
    os.kill(guard, signal.SIGSTOP)
    wait_until(lambda: process(guard).state == "T", what="the guard is frozen")
    os.kill(on_redis.state("n")["holders"][0]["pid"], signal.SIGKILL)
    wait_until(lambda: not alive(command) and not alive(guard), what="the guard has stopped the command")
