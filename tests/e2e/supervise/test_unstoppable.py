# SPDX-License-Identifier: MIT
"""Commands that run as another user, so that klock cannot stop them. support/become.c stands in for sudo."""
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
from support.mounts import after_mounts
from support.proc import SLOW, alive, descendants, guard_of, holds_for, wait_until
from support.runner import NOBODY, give_away

pytestmark = [pytest.mark.deep, pytest.mark.skipif(os.geteuid() != 0, reason="only root can be two users")]

OTHER_USER = 65533
TTL = ["--ttl", f"{2 * SLOW:g}s"]
REMEDY = "sudo klock run"


@pytest.fixture(scope="module")
def compiled(tmp_path_factory):
    program = tmp_path_factory.mktemp("become") / "become"
    subprocess.run(["cc", "-Wall", "-o", program, pathlib.Path(__file__).parents[1] / "support/become.c"], check=True)
    return program


@pytest.fixture
def become(compiled, tmp_path):
    program = shutil.copy(compiled, tmp_path)
    os.chown(program, OTHER_USER, OTHER_USER)
    os.chmod(program, 0o4755)
    yield program
    os.unlink(program)


@pytest.fixture
def start(as_nobody, local_directory):
    """start(klock, *words): a run of somebody who is not root, once its job is there; `.job` is that one's pid."""
    give_away(local_directory)

    def run(klock, *words):
        os.chmod(klock.directory, 0o755)
        running = as_nobody(klock, "run", *words)
        running.job = int(wait_until(lambda: running.out, 10, "the job runs"))
        return running

    return run


def await_text(run, text):
    wait_until(lambda: text in run.err, 15, text)


def await_renewals(client):
    """Two, as one may have been under way."""
    for _ in range(2):
        left = [client.pttl("klock:n")]

        def is_renewed(left=left):
            left.append(client.pttl("klock:n"))
            assert left[-1] > 0, "the lock is kept"
            return left[-1] > left[-2]

        wait_until(is_renewed, 10)


def finish(klock, run):
    assert alive(run.job)
    klock.let("go")
    status = run.wait()
    assert "was stopped" not in run.err and "is stopped in" not in run.err
    return status


def test_the_lock_is_kept_for_a_step_of_another_user_without_proc(on_local, as_nobody, local_directory, become, tmp_path):
    give_away(local_directory)
    os.chmod(on_local.directory, 0o755)
    as_nobody(on_local, "--version").wait()  # makes the copy of klock that nobody may run
    on_local.through = [*after_mounts("mount -t tmpfs none /proc"), "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    run = on_local.start_program(str(tmp_path / "klock-binary"), "run", "-k", "50ms", "n", "sh", "-c", f"{become} itself; :")
    on_local.through = []
    run.job = int(wait_until(lambda: run.out, 10, "the job runs"))
    assert as_nobody(on_local, "force-release", "-y", "-w", "1", "n").wait() == 75
    assert as_nobody(on_local, "run", "-n", "n", "true").wait() == 75 and alive(run.job)
    on_local.let("go")
    assert run.wait() == 79


@pytest.mark.parametrize("shell", [False, True])
def test_a_set_user_id_program_is_told_before_it_runs(on_local, start, become, shell):
    run = start(on_local, "n", *(["-c", f"{become} itself"] if shell else [become, "itself"]))
    assert f"{become} is set-user-ID" in run.err and REMEDY in run.err
    assert finish(on_local, run) == 0 and len(run.err.splitlines()) == 1


def test_a_line_for_flock_without_a_lease_gets_no_warning(on_local, as_nobody, local_directory, become):
    give_away(local_directory)
    on_local.let("go")
    os.chmod(on_local.directory, 0o755)
    line = as_nobody(on_local, "flock", "f", become, "itself")
    assert (line.wait(), line.err) == (0, "")


@pytest.mark.parametrize("script", ["env {} itself", "sleep 0.2; {} relay; true"])
def test_a_child_of_another_user_is_told_when_it_is_seen(on_local, start, become, script):
    run = start(on_local, "n", "-c", script.format(become))
    await_text(run, REMEDY)
    assert f"process {run.job} (become)" in run.err
    assert finish(on_local, run) == 0 and len(run.err.splitlines()) == 1


@pytest.mark.parametrize("case", ["no CAP_KILL", "root", "no new privileges", "own program", "script"])
def test_only_a_bit_that_matters_is_told(on_local, become, case):
    os.chmod(on_local.directory, 0o755)
    on_local.let("go")
    if case == "own program":
        os.chown(become, 0, 0)
    if case == "script":
        pathlib.Path(become).write_text("#!/bin/sh\n")
    os.chmod(become, 0o4755)
    limits = [] if case == "root" else ["--bounding-set=-kill", "--inh-caps=-kill"]
    limits += ["--no-new-privs"] if case == "no new privileges" else []
    run = on_local.start_program("setpriv", *limits, on_local.path, "run", "n", become, "itself")
    assert run.wait() == 0
    assert "CAP_KILL" in run.err if case == "no CAP_KILL" else run.err == ""


@pytest.mark.parametrize("how", ["itself", "stubborn"])
def test_a_lost_lease_is_told_as_it_is(on_redis, redis, start, become, how):
    run = start(on_redis, *TTL, "n", "env", become, how)
    redis.kill()
    await_text(run, "the lock is lost, and the command still runs")
    assert f"process {run.job} (become) was refused" in run.err and run.status is None
    assert finish(on_redis, run) == 79 and "could not be stopped" in run.err


@pytest.mark.parametrize("how", ["itself", "stubborn", "careless"])
@pytest.mark.parametrize("cause, status", [("force", 79), ("klock killed", 137), ("guard killed", 71), ("TERM", None)])
def test_the_lock_is_kept_while_the_job_lives(on_local, as_nobody, start, become, how, cause, status):
    run = start(on_local, "-k", "50ms", "n", become, how)
    if cause == "force":
        assert as_nobody(on_local, "force-release", "-y", "-w", "0", "n").wait() == 75
    else:
        os.kill(guard_of(run.pid) if cause == "guard killed" else run.pid, signal.SIGKILL if status else signal.SIGTERM)
    await_text(run, "cannot stop the command: ")
    assert as_nobody(on_local, "run", "-n", "n", "true").wait() == 75
    assert finish(on_local, run) == (status or {"itself": 0, "stubborn": 137, "careless": 143}[how])
    assert as_nobody(on_local, "run", "n", "true").wait() == 0


@pytest.mark.parametrize("cause, status", [("force", 79), ("max-hold", 124), ("klock killed", 137), ("guard killed", 71)])
def test_the_lease_is_renewed_while_the_job_lives(on_redis, client, start, become, cause, status):
    limit = f"{1.5 * SLOW:g}s" if cause == "max-hold" else "0"
    run = start(on_redis, *TTL, "-k", "50ms", "--max-hold", limit, "n", become, "stubborn")
    if cause == "force":
        assert on_redis.run("force-release", "-y", "-w", "0", "n").status == 75
    elif cause != "max-hold":
        os.kill(guard_of(run.pid) if cause == "guard killed" else run.pid, signal.SIGKILL)
    await_text(run, "cannot stop the command: ")
    await_renewals(client)
    assert on_redis.run("force-release", "-y", "--stale", "n").status == 1
    assert finish(on_redis, run) == status
    wait_until(lambda: ("forced" if cause == "force" else "released") in on_redis.run("log").out, 10)


def test_a_script_keeps_the_lock_while_a_step_of_another_user_lives(store, as_nobody, local_directory, become, tmp_path):
    give_away(local_directory)
    os.chmod(store.directory, 0o755)
    as_nobody(store, "--version").wait()  # makes the copy of klock that nobody may run
    text = f'lock=$({tmp_path}/klock-binary acquire {" ".join(TTL)} n) && eval "$lock" || exit; {become} itself; echo next'
    script = store.start_program("sh", "-c", text, user=NOBODY, group=NOBODY, extra_groups=[])
    step = int(wait_until(lambda: script.out, 10, "the step runs"))
    forced = as_nobody(store, "force-release", "-y", "-w", "1s", "--reason", "stuck", "n")
    assert forced.wait() == 75 and "may still run" in forced.err and "has ended" not in forced.err
    assert script.wait() == 143 and alive(step) and as_nobody(store, "run", "-n", "n", "true").wait() == 75
    log = as_nobody(store, "log")
    assert log.wait() == 0 and re.search("stop_requested.*reason: stuck", log.out)
    await_text(script, f"process {step} (become) was refused")
    store.let("go")
    assert as_nobody(store, "run", "n", "true").wait() == 0


def test_a_captured_step_of_another_user_keeps_the_lock_of_a_script_that_exits_on_hup(on_local, as_nobody, local_directory, become, tmp_path):
    give_away(local_directory)
    os.chmod(on_local.directory, 0o755)
    as_nobody(on_local, "--version").wait()
    text = f'lock=$({tmp_path}/klock-binary acquire n) && eval "$lock" || exit; out=$(exec {become} itself)'
    script = on_local.start_program("zsh", "-fc", text, user=NOBODY, group=NOBODY, extra_groups=[])
    step = wait_until(lambda: next((one.pid for one in descendants(script.pid) if one.comm == "become"), None), 10, "the step runs")
    assert holds_for(lambda: alive(step), 1 + 0.2 * SLOW), "the keeper looks once a second"
    script.send(signal.SIGHUP)
    await_text(script, f"process {step} (become) was refused")
    assert as_nobody(on_local, "run", "-n", "n", "true").wait() == 75
    on_local.let("go")
    assert as_nobody(on_local, "run", "n", "true").wait() == 0


def test_a_signal_that_cannot_be_passed_on_is_told(on_local, start, become):
    run = start(on_local, "n", become, "itself")
    run.send(signal.SIGUSR1)
    await_text(run, f"sudo kill -USR1 {run.job}")
    assert finish(on_local, run) == 0


def test_a_stop_that_is_passed_on_is_a_stop(on_local, as_nobody, start, become):
    run = start(on_local, "--ttl", "3m", "-k", "1m", "n", become, "relay")
    assert as_nobody(on_local, "force-release", "-y", "n").wait() == 0
    assert run.wait() == 79 and not alive(run.job)
    assert "was stopped" in run.err and "was refused" not in run.err


def test_a_daemon_is_not_waited_for(on_local, start, become):
    run = start(on_local, "n", "-c", f"{become} daemon; echo left >&2; exec sleep 1000")
    await_text(run, "left\n")
    run.send(signal.SIGTERM)
    assert run.wait() == 143 and alive(run.job)
    on_local.let("go")
