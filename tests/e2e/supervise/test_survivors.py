# SPDX-License-Identifier: MIT
"""After a stop, klock names the processes of the job that the stop has not reached."""
import os
import signal
import sys

import pytest
from support import shells
from support.flock import name_of, script_up
from support.jobs import ACQUIRE, DETACHED, FORMS, STEP, WORKER, start, start_job
from support.mounts import need_mount_namespace
from support.proc import alive, guard_of, wait_until

FAIL = "until [ -e go ]; do sleep 0.02; done; exit 1"


def assert_named(klock, job, step):
    # The job is not reaped yet, as before Linux 6.15 only a zombie tells its status to the keeper.
    wait_until(lambda: f"process {step} (sleep) goes on without the lock" in job.err, 10, "the step is named")
    wait_until(lambda: klock.is_free("n"), what="released")
    assert alive(step) and job.err.count("goes on") == 1
    os.kill(step, signal.SIGKILL)


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
@pytest.mark.parametrize("end", ["forced", "TERM", "KILL"])
def test_a_process_in_another_session_is_named_after_a_stop(store, subcommand, end):
    job, step = start(store, subcommand, DETACHED)
    if end == "forced":
        forced = store.run("force-release", "--yes", "n")
        assert forced.status == 0 and f"process {step} (sleep) goes on" in forced.err
    else:
        job.send(getattr(signal, f"SIG{end}"))
    assert_named(store, job, step)


def test_it_is_named_below_plain_flock(on_local):
    job, step = start(on_local, "run", f"setsid -f flock f {STEP} >/dev/null 2>&1; sleep 1000")
    job.send(signal.SIGTERM)
    assert_named(on_local, job, step)


def test_it_is_named_after_the_death_of_the_guard(on_local):
    job, step = start(on_local, "run", DETACHED)
    os.kill(guard_of(job.pid), signal.SIGKILL)
    assert_named(on_local, job, step)


def test_a_run_that_has_joined_the_hold_is_not_named(on_local):
    job, step = start(on_local, "run", f"setsid -f {on_local.path} run n {STEP}; sleep 1000")
    job.send(signal.SIGTERM)
    assert (job.wait(), job.err) == (143, "") and not on_local.is_free("n")
    os.kill(step, signal.SIGKILL)


@pytest.mark.parametrize("end", ["forced", "TERM", "KILL"])
def test_klock_flock_names_a_process_that_lacks_the_file(on_redis, end):
    detach = "import subprocess, sys; print(subprocess.Popen(sys.argv[1:], start_new_session=True).pid)"
    job, step = start(on_redis, "flock", f"{sys.executable} -c '{detach}' sleep 1000; sleep 1000")
    if end == "forced":
        assert on_redis.run("force-release", "--yes", "./n").status == 0
    else:
        job.send(getattr(signal, f"SIG{end}"))
    assert_named(on_redis, job, step)


def test_the_keeper_of_a_file_names_the_daemon_that_it_spares(on_redis):
    job = shells.start(on_redis, f"exec 9>f 3>&1; klock flock 9; setsid {STEP} 9>&- & read x")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_redis.run("force-release", "--yes", "./f").status == 0
    assert_named(on_redis, job, step)


def test_the_keeper_of_a_file_names_an_orphaned_step(on_redis):
    job = shells.start(on_redis, f"exec 9>f 3>&1; klock flock 9; ({STEP} 9>&- &); read x; :", "bash")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    job.await_rest()
    assert f"process {step} " in on_redis.run("force-release", "--yes", "./f").err
    assert_named(on_redis, job, step)


def test_the_orphan_of_another_hold_is_not_named(on_local):
    job, _ = start(on_local, "acquire", STEP)
    other = shells.run(on_local, 'eval "$(klock acquire other)"; sleep 1000 & echo $!')
    assert "goes on" not in on_local.run("force-release", "--yes", "n").err + job.err
    os.kill(int(other.out), signal.SIGKILL)


@pytest.mark.parametrize("streams, is_step", [("", True), ("stderr=subprocess.DEVNULL", False)])
def test_a_program_s_child_in_another_session_is_a_step_if_it_shares_the_output(on_local, streams, is_step):
    program = f"import subprocess, sys; subprocess.run(sys.argv[1:], start_new_session=True, timeout=999, close_fds=False, {streams})"
    job, step = start(on_local, "run", f"{sys.executable} -c '{program}' {STEP}")
    assert on_local.run("force-release", "--yes", "n").status == 0 and alive(step) != is_step
    if not is_step:
        assert_named(on_local, job, step)


def test_a_script_whose_trap_releases_but_does_not_exit_is_named(store):
    job, _ = start(store, "acquire", f"trap 'klock release n' TERM; {STEP}; read -r x")
    assert store.run("force-release", "--yes", "n").status == 0
    wait_until(lambda: "the script has survived the stop" in job.err, 10, "the script is named")
    assert shells.finish(job) == 0


@pytest.mark.parametrize("subcommand, number", [("run", signal.SIGTERM), ("acquire", signal.SIGTERM), ("run", signal.SIGKILL)])
def test_the_log_names_the_survivor_of_an_interrupted_job(on_redis, subcommand, number):
    job, step = start(on_redis, subcommand, DETACHED)
    job.send(number)
    assert_named(on_redis, job, step)
    wait_until(lambda: f"process {step} (sleep) goes on" in on_redis.run("log").out, what="the log names the step")


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
def test_a_survivor_under_another_lock_is_named(on_local, subcommand):
    job, step = start(on_local, subcommand, f"setsid -f {on_local.path} run other {STEP} >/dev/null 2>&1; sleep 1000")
    job.send(signal.SIGTERM)
    assert_named(on_local, job, step)


def test_force_release_names_the_survivor_of_a_joined_run(store):
    job = shells.start(store, 'eval "$(klock acquire --for 1h n)"; exec 3>&1; klock run n -c "$JOB"', env={"JOB": DETACHED})
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert f"process {step} (" in store.run("force-release", "--yes", "n").err
    os.kill(step, signal.SIGKILL)


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
def test_several_survivors_are_named_or_counted(on_local, subcommand):
    text = "for i in 1 2 3 4 5 6; do setsid -f sh -c 'echo $$; exec sleep 1000'; done; sleep 1000; :"
    job = on_local.start("run", "n", "-c", text) if subcommand == "run" else shells.start(on_local, f"{ACQUIRE} {text}")
    wait_until(lambda: job.out.count("\n") == 6, what="the daemons run")
    steps = [int(pid) for pid in job.out.split()]
    wait_until(lambda: all(p.comm != "setsid" for p in on_local.leftovers()), what="the daemons have left")
    said = on_local.run("force-release", "--yes", "n").err
    for step in steps:
        os.kill(step, signal.SIGKILL)
    assert sum(f"process {step} (" in said for step in steps) == 4 and "and 2 more" in said


def end_named(job, worker):
    try:
        wait_until(lambda: f"process {worker} (" in job.err, 10, "the worker is named")
    finally:
        os.kill(worker, signal.SIGKILL)


def test_the_rest_of_the_pipeline_of_a_stopped_command_with_a_descriptor_is_named(on_redis):
    job, worker = start_job(on_redis, ". ./job", f"exec 3>&1 9>f; klock flock --fd 9 sh -c 'echo; exec sleep 1000' | {{ read -r x; exec {WORKER}; }}")
    assert on_redis.run("force-release", "--yes", name_of(on_redis)).status == 0
    end_named(job, worker)


def test_force_release_names_the_host_of_a_joined_runs_survivor(on_redis):
    need_mount_namespace()
    joined = "unshare --uts sh -c 'hostname other; exec setsid -f klock run n sh job'"
    job, worker = start_job(on_redis, f"exec 3>&1; klock run n sh -c \"{joined}; until [ -e go ]; do sleep 0.02; done\"", DETACHED)
    on_redis.let("go")
    assert job.wait() == 0
    forced = on_redis.run("force-release", "--yes", "n")
    end_named(job, worker)
    assert "check that process on other" in forced.err


@pytest.mark.deep
def test_the_death_of_a_script_with_a_descriptor_is_no_proof_for_force_release(on_redis):
    job = script_up(on_redis, "exec 9>f; klock flock --ttl 6s 9; echo up; read -r x")
    os.kill(shells.keeper(on_redis), signal.SIGKILL)
    shells.finish(job)
    assert "its work may still run" in on_redis.run("force-release", "--yes", name_of(on_redis)).err


@pytest.mark.parametrize("server", ["on_redis", "on_postgres"])
def test_force_release_tells_of_a_joined_run_that_does_not_answer(request, server):
    klock = request.getfixturevalue(server)
    outer = klock.start("run", "--ttl", "1h", "-k", "10m", "n", "-c", f"trap 'echo told' TERM; echo $KLOCK_HELD; {FAIL}")
    token = wait_until(lambda: outer.out, what="the job runs").strip()
    joined = klock.start("run", "--ttl", "1h", "n", "-c", "echo up; exec sleep 1000", env={"KLOCK_HELD": token})
    wait_until(lambda: joined.out, what="the run has joined")
    joined.send(signal.SIGSTOP)
    forced = klock.start("force-release", "--yes", "n")
    wait_until(lambda: "told" in outer.out, what="the stop has begun")
    # The lease of the joined run ends.
    if server == "on_redis":
        client = request.getfixturevalue("client")
        (key,) = client.keys("*joined")
        client.zadd(key, dict.fromkeys(client.zrange(key, 0, -1), 0))
    else:
        request.getfixturevalue("postgres").psql("""UPDATE klock.entries SET expires_us = 0 WHERE data LIKE '%"joined"%'""")
    klock.let("go")
    assert forced.wait() == 0 and "a run that had joined it has not answered" in forced.err
    joined.send(signal.SIGTERM)
    joined.send(signal.SIGCONT)
    joined.wait()


@pytest.mark.parametrize("form", FORMS)
def test_a_daemon_that_keeps_starting_its_successor_is_named(on_redis, form):
    with open(f"{on_redis.directory}/hop", "w") as file:
        file.write("sleep 0.15; [ -e go ] || sh hop &\n")
    job, _ = start_job(on_redis, form, "setsid -f sh hop 9>&-; sleep 0.3; echo 0; read -r x")
    forced = on_redis.run("force-release", "--yes", "n" if "flock" not in form else name_of(on_redis))
    on_redis.let("go")
    assert "on without the lock" in forced.err and "on without the lock" in job.err
