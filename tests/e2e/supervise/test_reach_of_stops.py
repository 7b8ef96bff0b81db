# SPDX-License-Identifier: MIT
"""A stop reaches steps that are hard to find, and spares the processes of other jobs."""
import os
import signal
import subprocess
import sys

import pytest
from support import shells
from support.flock import file_is_free, in_store, name_of, script_up
from support.jobs import ACQUIRE, DETACHED, FORMS, STEP, expire_timeout, start, start_job
from support.proc import KERNEL, SLOW, alive, guard_of, holds_for, is_frozen, wait_until

# Each generation forks the next one and ends at once, so that no reading of /proc finds a living one.
RELAY = """
import os, signal, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
end = time.time() + 60
while os.fork() == 0 and time.time() < end:
    pass
os._exit(0)
"""


@pytest.mark.deep
def test_the_setsid_of_busybox_keeps_the_lock(on_local):
    job = on_local.start("run", "n", "busybox", "setsid", "sh", "-c", "echo $$; exec sleep 1000", start_new_session=True)
    step = int(wait_until(lambda: job.out, what="the job runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


def test_a_step_below_timeout_is_stopped_although_klock_may_not_adopt_orphans(on_local, deny):
    text = "timeout 1000 sh -c 'trap \"\" TERM; echo $$; exec sleep 1000'; :"
    job = on_local.start_program(deny("prctl"), on_local.path, "run", "-k", "0.2", "n", "-c", text)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


def test_a_step_that_tidies_up_after_timeout_keeps_the_lock(store):
    step = "sh -c 'trap \"echo tidy\" TERM; echo $$; until [ -e go ]; do sleep 0.02; done'"
    job = store.start("run", "n", "timeout", "1000", "sh", "-c", f"{step}; :")
    waiter = store.next_holder_sees(int(wait_until(lambda: job.out, 10, "the step runs")))
    expire_timeout(store, job)
    wait_until(lambda: "tidy" in job.out, what="the time has run out")
    assert holds_for(lambda: waiter.status is None, 0.3)
    store.let("go")
    assert (job.wait(), waiter.wait(), waiter.out) == (124, 0, "")


def test_a_waiter_without_its_guard_says_that_the_command_has_not_run(on_local):
    holder = on_local.hold("n")
    waiter, = on_local.queue("n", 1, "echo", "ran")
    guard = wait_until(lambda: guard_of(waiter.pid), what="the guard")
    os.kill(guard, signal.SIGKILL)
    wait_until(lambda: not alive(guard), what="the guard is dead")
    holder.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (71, "") and "the command was not started" in waiter.err and on_local.is_free("n")


def test_a_stop_reaches_the_command_of_script(on_local):
    job = on_local.start("run", "-k", "0.2", "n", "script", "-qc", "trap '' HUP TERM; echo $$; exec sleep 1000", "/dev/null")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


def test_a_script_that_an_outer_run_stops_tidies_up_under_its_lock(on_local):
    text = f"{ACQUIRE} trap 'echo tidy; until [ -e go ]; do sleep 0.02; done; exit 3' TERM; echo up; sleep 1000"
    job = on_local.start("run", "--tree", "outer", "bash", "-c", text, env=shells.environment(on_local))
    wait_until(lambda: job.out, 10, "the script runs")
    job.await_rest()
    job.send(signal.SIGTERM)
    wait_until(lambda: "tidy" in job.out, what="the trap runs")
    assert holds_for(lambda: not on_local.is_free("n"), 0.3)
    on_local.let("go")
    assert job.wait() == 3 and on_local.is_free("n")


def test_a_stop_reaches_the_daemon_of_a_command_with_the_caller_s_descriptor(on_redis):
    job = shells.start(on_redis, 'exec 9>f 3>&1; klock flock --fd 9 sh -c "$JOB"; echo $?', env={"JOB": DETACHED})
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_redis.run("force-release", "--yes", "./f").status == 0 and not alive(step)
    assert job.wait() == 0 and job.out.split()[1:] == ["79"]


def test_a_timeout_inside_a_timeout_ends_before_the_release(on_local):
    job = on_local.start("run", "-k", "0.2", "n", "timeout", "1000", "sh", "-c", f"exec 3>&1; timeout 1000 {STEP}; :")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    expire_timeout(on_local, job)
    assert job.wait() == 124 and not alive(step)


@pytest.mark.parametrize("through", ["timeout 100", "sh -c '\"$@\"; :' -", "perl -e 'system @ARGV'"])
def test_a_trap_may_release_through_another_program(on_redis, through):
    job, step = start(on_redis, "acquire", f"tidy() {{ {through} klock release n; read x; }}; trap tidy EXIT; {STEP}")
    waiter = on_redis.next_holder_sees(step)
    shells.await_look(on_redis, job)
    job.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")
    shells.finish(job)


@pytest.mark.parametrize("options, inner", [(["--foreground"], ""), ([], "timeout 1000")])
def test_a_step_that_timeout_has_not_signalled_gets_term_first(on_local, options, inner):
    step = "sh -c 'trap \"echo tidy; exit\" TERM; echo up; while :; do sleep 0.02; done'"
    job = on_local.start("run", "n", "timeout", *options, "1000", "sh", "-c", f"{inner} {step}; :")
    wait_until(lambda: job.out, 10, "the step runs")
    expire_timeout(on_local, job)
    assert job.wait() == 124 and "tidy" in job.out


def test_a_trap_of_a_script_in_the_background_stops_its_step_under_nohup(on_redis):
    job, step = start(on_redis, "acquire", f"trap '' INT QUIT; trap 'klock release n' EXIT; nohup {STEP}")
    waiter = on_redis.next_holder_sees(step)
    shells.await_look(on_redis, job)
    job.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")


def test_the_step_of_an_inner_run_in_another_session_dies_before_the_outer_lease_ends(on_redis, redis):
    inner = ["klock", "run", "--url", f"local:{on_redis.directory}/inner", "-k", "1000", "m"]
    step = "setsid -w sh -c 'trap \"\" TERM; echo $$; exec sleep 1000'; :"
    job = on_redis.start("run", "--ttl", f"{SLOW}s", "n", "--", *inner, "sh", "-c", step, env=shells.environment(on_redis))
    pid = int(wait_until(lambda: job.out, 10, "the step runs"))
    redis.freeze()
    wait_until(lambda: not alive(pid), 3, "the step is killed")
    redis.thaw()
    assert job.wait() == 79


@pytest.mark.parametrize("trap", [":", "trap 'klock release n' EXIT", "trap 'exit 79' TERM"])
def test_a_step_that_the_keeper_has_not_seen_yet_is_stopped_with_its_script(on_redis, trap):
    step = "( read -r x; ( timeout 1000 sh -c 'echo $$; kill -TERM -$0; exec sleep 1000' $$; : ); : )"
    job = on_redis.start_program("setsid", "-w", "bash", "-c", f"{ACQUIRE}{trap}; echo up; {step}; :",
                                 env=shells.environment(on_redis), stdin=subprocess.PIPE)
    wait_until(lambda: job.out, 10, "the script is up")
    shells.await_look(on_redis, job)
    job.popen.stdin.close()
    pid = int(wait_until(lambda: job.out.split()[1:], 10, "the step runs")[0])
    assert on_redis.run("run", "-w", "30", "n", "true").status == 0
    if KERNEL >= (6, 15):
        assert not alive(pid)
    elif alive(pid):  # the keeper has not learnt how the subshell has ended
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("options, through", [([], ""), ([], "timeout 1000"), (["--tree"], "setsid")])
@pytest.mark.deep
def test_a_worker_that_keeps_forking_its_successor_is_killed(on_local, options, through):
    text = f'exec 9>f; flock 9; {through} "$0" -S -c "$1"; echo up; exec sleep 1000'
    job = on_local.start("run", "-k", "200ms", *options, "n", "sh", "-c", text, sys.executable, RELAY)
    wait_until(lambda: "up" in job.out, 10, "the worker runs")
    assert on_local.run("force-release", "--yes", "n").status == 0 and job.wait() == 79
    assert file_is_free(on_local)


@pytest.mark.parametrize("text", ["(timeout 1000 sleep 1000 &); echo up; sleep 1000",
                                  "trap 'set -m; sleep 1000 & exit' TERM; echo up; while sleep 0.05; do :; done"],
                         ids=["before the stop", "during the stop"])
def test_an_orphan_in_a_process_group_of_its_own_is_stopped(on_local, text):
    job = on_local.start("run", "-k", f"{0.5 * SLOW}s", "n", "bash", "-c", "exec 9>f; flock 9; " + text)
    wait_until(lambda: job.out, 10, "the job runs")
    assert on_local.run("force-release", "--yes", "n").status == 0 and job.wait() == 79
    assert file_is_free(on_local) and "goes on" not in job.err


@pytest.mark.parametrize("text", [f"({STEP} &) | cat", f"out=$({STEP} &)", f"(env -u KLOCK_TOKEN -u KLOCK_HELD {STEP} &) | cat"])
def test_an_orphan_whose_output_the_script_waits_for_is_a_step(on_local, text):
    job, step = start(on_local, "acquire", text)
    shells.await_look(on_local, job)  # Any orphan that is as young as the stop would count.
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert not alive(step) and job.wait() != 0


def test_a_subshell_that_has_acquired_for_the_script_is_stopped(on_local):
    job = shells.start(on_local, "{ sleep 0.1; klock acquire --pid $$ n >/dev/null; sleep 0.1; echo $BASHPID; read -r x; } | cat; :", "bash")
    subshell = int(wait_until(lambda: job.out, 10, "the subshell has the lock"))
    assert on_local.run("force-release", "--yes", "n").status == 0 and not alive(subshell)


def test_the_step_that_a_suspended_script_has_in_another_session_is_stopped(on_local):
    job, step = start(on_local, "run", f"setsid -w {STEP}")
    os.kill(job.command, signal.SIGSTOP)
    wait_until(lambda: is_frozen(job.command), what="the script is suspended")
    assert on_local.run("force-release", "--yes", "n").status == 0 and not alive(step)


@pytest.mark.deep
def test_the_daemon_of_an_inner_tree_does_not_outlive_the_outer_lease(on_redis, client):
    job = on_redis.start("run", "--ttl", f"{2 * SLOW}", "--on-gone", "lost", "n",
                         on_redis.path, "run", "--ttl", "1h", "-k", "10m", "--tree", "other",
                         "-c", f"exec 3>&1; trap '' TERM; {DETACHED}")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    client.delete("klock:n")
    assert job.wait() == 79 and not alive(step)


@pytest.mark.deep
def test_a_stop_reaches_a_step_that_changes_its_group_as_the_job_ends(on_local):
    """This is a race, which a single job meets in about one stop of ten."""
    text = "trap 'timeout 1000 sleep 1000 & echo $!; exit' TERM; sleep 1000 & echo up; wait"
    for _ in range(12):
        jobs = [on_local.start("run", "-k", "0.1", f"n{number}", "bash", "-c", text) for number in range(4)]
        wait_until(lambda: all(job.out for job in jobs), what="the traps are set")
        for job in jobs:
            job.send(signal.SIGTERM)
        for job in jobs:
            job.wait()
            assert not any(alive(int(step)) for step in job.out.split()[1:])


@pytest.mark.deep
def test_a_step_that_keeps_starting_its_successor_loses_the_file(on_redis):
    with open(f"{on_redis.directory}/hop", "w") as file:
        file.write("trap '' TERM; sleep 0.005; [ $1 -gt 0 ] && sh hop $(($1 - 1)) &\n")
    job = script_up(on_redis, "exec 9>f; klock flock -k 200ms 9; sh hop 5000; echo up; read -r x")
    assert on_redis.run("force-release", "--yes", name_of(on_redis)).status == 0
    assert file_is_free(on_redis) and "hides" not in job.err


@pytest.mark.deep
def test_the_keeper_of_a_script_stops_a_step_that_keeps_forking(on_local):
    chain = "$SIG{TERM} = IGNORE; $| = 1; print qq(up); for (1 .. 20000) { select undef, undef, undef, 0.002; exit if fork }"
    job = script_up(on_local, f"{ACQUIRE} exec 9>f; flock 9; perl -e '{chain}' | cat")
    assert on_local.run("force-release", "--yes", "n", timeout=30).status == 0
    assert file_is_free(on_local) and job.wait() == 143


@pytest.mark.parametrize("form", FORMS)
def test_a_step_that_has_the_name_of_a_keeper_is_stopped(on_redis, form):
    os.symlink("/bin/sleep", f"{on_redis.directory}/klock-keeper")
    job, step = start_job(on_redis, form, "sh -c 'echo $$; exec ./klock-keeper 1000'; :")
    job.await_rest()
    assert on_redis.run("force-release", "--yes", *in_store(on_redis)).status == 0
    assert not alive(step) and job.wait() != 0


def test_a_stop_spares_the_subshell_of_another_run_of_the_script(on_local):
    text = """eval "$(klock acquire $NAME)"; trap 'echo told; read -r x; exit 1' TERM
              [ $NAME = n ] || ( (echo $BASHPID; until [ -e go ]; do sleep 0.05; done) & ); echo up; cat"""
    stopped = script_up(on_local, text, env={"NAME": "n"})
    stopped.await_rest()
    forced = on_local.start("force-release", "--yes", "n")
    wait_until(lambda: "told" in stopped.out, what="the stop has begun")
    other = script_up(on_local, text, env={"NAME": "other"})
    subshell = int(wait_until(lambda: other.out.replace("up", "").strip(), what="the subshell runs"))
    assert (shells.finish(stopped), forced.wait(), alive(subshell)) == (1, 0, True)
    on_local.let("go")
    assert shells.finish(other) == 0
