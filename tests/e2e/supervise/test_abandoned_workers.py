# SPDX-License-Identifier: MIT
"""klock names, and logs, a worker that its job has left behind without any stop by klock."""
import os
import signal
import sys

import pytest
from support import shells
from support.proc import SLOW, alive, holds_for, wait_until
from test_survivors import DETACHED, STEP, assert_named, start

FAIL = "until [ -e go ]; do sleep 0.02; done; exit 1"


def start_with_descriptor(klock, text):
    job = shells.start(klock, f"exec 9>f 3>&1; klock flock 9; {text} {FAIL}")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    wait_until(lambda: any(p.pid == step and p.comm == "sleep" for p in klock.leftovers()), what="the step sleeps")
    klock.let("go")
    return job, step


@pytest.mark.parametrize("text", [f"{STEP} 9>&- &", f"trap 'rm f' EXIT; {STEP} &"])
def test_the_worker_of_a_failed_script_with_a_descriptor_is_named(on_redis, text):
    assert_named(on_redis, *start_with_descriptor(on_redis, text))


@pytest.mark.parametrize("through", ["nohup", "setsid"])
def test_the_service_of_such_a_script_is_not(on_redis, through):
    job, service = start_with_descriptor(on_redis, f"{through} {STEP} 9>&- &")
    wait_until(lambda: not shells.keepers(on_redis), what="no keeper is left")
    os.kill(service, signal.SIGKILL)
    assert (job.wait(), job.err) == (1, "")


def test_the_worker_of_a_command_that_has_removed_its_file_is_named(on_redis):
    job = on_redis.run("flock", "f", "sh", "-c", "sleep 1000 & echo $!; rm f; exit 1")
    os.kill(int(job.out), signal.SIGKILL)
    assert f"process {int(job.out)} (" in job.err


def test_the_worker_of_a_job_that_ignores_hang_ups_is_named(on_redis):
    job, step = start(on_redis, "run", f"trap '' HUP; {STEP} & {FAIL}")
    on_redis.let("go")
    assert_named(on_redis, job, step)


@pytest.mark.parametrize("text, is_killed", [(f"{STEP} & {FAIL}", False), (DETACHED, True)])
def test_the_log_names_the_worker_of_a_failed_job_and_of_a_killed_klock(on_redis, text, is_killed):
    job, step = start(on_redis, "run", text)
    on_redis.let("go")
    if is_killed:
        job.send(signal.SIGKILL)
    assert_named(on_redis, job, step)
    assert f"process {step} (sleep) goes on" in on_redis.run("log").out


@pytest.mark.deep
def test_the_child_of_a_python_program_whose_handler_exits_with_0_is_named(on_local):
    program = "import signal, subprocess; signal.signal(15, lambda *_: exit(0)); child = subprocess.Popen(['tail', '-f', '/dev/null'])"
    job = on_local.start("run", "n", sys.executable, "-c", f"{program}; print(child.pid, flush=True); child.wait()")
    child = int(wait_until(lambda: job.out, 5, "the child runs"))
    assert holds_for(lambda: alive(child), 10 + 0.2 * SLOW), "the guard looks for the handler"
    os.kill(job.command, signal.SIGTERM)
    assert job.wait() == 0
    os.kill(child, signal.SIGKILL)
    assert f"process {child} (tail) goes on without the lock" in job.err


@pytest.mark.parametrize("lock, unlock, has_outage", [
    ("exec 9>n; klock flock 9", "klock flock -u 9", False),
    ('eval "$(klock acquire --ttl 3 n)"', "klock release --store-timeout 6 n", True)])
def test_the_worker_of_a_failed_script_whose_trap_unlocks(on_redis, redis, lock, unlock, has_outage):
    script = shells.start(on_redis, f"{lock}; trap '{unlock}' EXIT; sleep 1000 & echo $!; read go; exit 1", "dash")
    worker = int(wait_until(lambda: script.out, what="the worker runs"))
    if has_outage:
        redis.freeze()
    script.popen.stdin.close()
    wait_until(lambda: f"process {worker} (sleep) goes on" in script.err, 15, "the worker is named")
    os.kill(worker, signal.SIGKILL)


@pytest.mark.parametrize("session", [False, True])
def test_any_child_without_the_file_of_a_killed_command_is_named(on_redis, session):
    program = f"import subprocess; subprocess.run(['nohup', 'sh', '-c', 'echo $$; exec sleep 1000'], start_new_session={session})"
    job = on_redis.start("flock", "f", sys.executable, "-c", program)
    child = int(wait_until(lambda: job.out, what="the child runs"))
    os.kill(job.command, signal.SIGKILL)
    assert job.wait() == 137
    os.kill(child, signal.SIGKILL)
    assert f"process {child} (" in job.err


@pytest.mark.parametrize("form", ["klock run n -c '{}'", 'eval "$(klock acquire n)"; {}', "exec 9>f; klock flock 9; {}"])
def test_a_step_in_another_session_is_named_after_a_timeout(on_redis, form):
    step = f'timeout {0.3 * SLOW} setsid -fw sh -c "echo \\$\\$; exec sleep 1000" 9>&-; exit $?'
    job = shells.run(on_redis, form.format(step))
    wait_until(lambda: f"process {int(job.out)} (sleep) goes on" in job.err, what="the step is named")
    os.kill(int(job.out), signal.SIGKILL)
    assert job.status == 124
