# SPDX-License-Identifier: MIT
"""klock names a process that outlives the lock of an interrupted job, whatever has kept the stop from reaching it."""
import os
import pathlib
import signal
import subprocess
import sys

import pytest
from support import shells
from support.flock import file_is_free
from support.proc import KERNEL, SLOW, alive, guard_of, holds_for, is_frozen, wait_until

ACQUIRE = 'lock=$(klock acquire n) && eval "$lock" || exit; '
STEP = "sh -c 'echo $$ >&3; exec sleep 1000'"
POLLED = f"{STEP} & while kill -0 $!; do sleep 0.05; done"
DETACHED = f"setsid -f {STEP} >/dev/null 2>&1; sleep 1000"


def start(klock, subcommand, text, shell="bash"):
    """Returns the job, and the pid of its STEP once that has become sleep."""
    text = f"exec 3>&1; {text}; :"
    job = shells.start(klock, ACQUIRE + text, shell) if subcommand == "acquire" else klock.start(subcommand, "n", shell, "-c", text)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    wait_until(lambda: any(p.pid == step and p.comm == "sleep" for p in klock.leftovers()), what="the step sleeps")
    job.await_rest()
    return job, step


def expire_timeout(klock, job):
    """timeout(1) exits with 143 if its alarm comes before it has returned from its fork."""
    wait_until(lambda: any(p.pid == job.command and p.state == "S" for p in klock.leftovers()), what="timeout waits")
    os.kill(job.command, signal.SIGALRM)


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


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_the_step_of_a_command_whose_trap_hides_the_signal_is_named(on_local, shell):
    job, step = start(on_local, "run", f"trap 'exit 1' TERM; {STEP} & wait", shell)
    os.kill(job.command, signal.SIGTERM)
    assert_named(on_local, job, step)
    assert job.wait() == 1


@pytest.mark.parametrize("shell, text", [("dash", POLLED), ("bash", f"{STEP} & read x")])
def test_the_step_of_a_script_whose_trap_hides_the_signal_is_named(on_local, shell, text):
    job, step = start(on_local, "acquire", f"trap 'exit 1' TERM; {text}", shell)
    job.send(signal.SIGTERM)
    assert_named(on_local, job, step)


def test_a_step_that_outlives_the_release_in_a_trap_is_named(store):
    job, step = start(store, "acquire", f"trap 'klock release n' EXIT; {STEP} & read x")
    job.send(signal.SIGTERM)
    assert_named(store, job, step)


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
@pytest.mark.parametrize("trap, through, status", [("-", "", 0), (":", "", 0), (":", "nohup", 1), (":", "setsid", 1)])
def test_a_service_is_left_in_silence(on_local, subcommand, trap, through, status):
    text = f"trap {trap} TERM; {through} {STEP} & until [ -e go ]; do sleep 0.02; done; exit {status}"
    job, service = start(on_local, subcommand, text)
    on_local.let("go")
    wait_until(lambda: not shells.keepers(on_local), what="no keeper is left")
    assert (job.wait(), job.err) == (status, "") and alive(service)
    os.kill(service, signal.SIGKILL)


def test_a_run_that_has_joined_the_hold_is_not_named(on_local):
    job, step = start(on_local, "run", f"setsid -f {on_local.path} run n {STEP}; sleep 1000")
    job.send(signal.SIGTERM)
    assert (job.wait(), job.err) == (143, "") and not on_local.is_free("n")
    os.kill(step, signal.SIGKILL)


def test_the_setsid_of_busybox_keeps_the_lock(on_local):
    job = on_local.start("run", "n", "busybox", "setsid", "sh", "-c", "echo $$; exec sleep 1000", start_new_session=True)
    step = int(wait_until(lambda: job.out, what="the job runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


@pytest.mark.parametrize("options, warns", [([], True), (["-f"], False), (["-c", "-f"], False), (["--fork"], False)])
def test_only_a_fork_that_setsid_was_not_asked_for_gets_a_warning(on_local, options, warns):
    job = on_local.run("run", "n", "env", "setsid", *options, "sleep", "0.5", start_new_session=True)
    assert ("setsid has put the job" in job.err) == warns


@pytest.mark.parametrize("end", ["forced", "TERM", "KILL"])
def test_klock_flock_names_a_process_that_lacks_the_file(on_redis, end):
    detach = "import subprocess, sys; print(subprocess.Popen(sys.argv[1:], start_new_session=True).pid)"
    job, step = start(on_redis, "flock", f"{sys.executable} -c '{detach}' sleep 1000; sleep 1000")
    if end == "forced":
        assert on_redis.run("force-release", "--yes", "./n").status == 0
    else:
        job.send(getattr(signal, f"SIG{end}"))
    assert_named(on_redis, job, step)


def test_a_step_below_timeout_is_stopped_although_klock_may_not_adopt_orphans(on_local, deny):
    text = "timeout 1000 sh -c 'trap \"\" TERM; echo $$; exec sleep 1000'; :"
    job = on_local.start_program(deny("prctl"), on_local.path, "run", "-k", "0.2", "n", "-c", text)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


@pytest.mark.parametrize("text", [f"while read x; do :; done < <(exec {STEP})", f"trap '' INT QUIT; read x <&0 & {STEP}"])
def test_a_step_is_named_if_the_kernel_has_forgotten_how_the_script_ended(on_local, deny, text):
    """Without the ioctl of Linux 6.15, the status is lost once the script is reaped."""
    job = on_local.start_program(deny("ioctl"), "bash", "-c", f"{ACQUIRE} exec 3>&1; {text}; :",
                                 env=shells.environment(on_local), stdin=subprocess.PIPE)
    step, keeper = int(wait_until(lambda: job.out, 10, "the step runs")), shells.keeper(on_local)
    assert holds_for(lambda: alive(step), 1 + 0.2 * SLOW), "the keeper looks once a second"
    os.kill(keeper, signal.SIGSTOP)
    job.popen.stdin.close()
    job.send(signal.SIGKILL)
    job.wait()
    wait_until(lambda: all(p.comm != "bash" for p in on_local.leftovers()), what="the background job has ended")
    os.kill(keeper, signal.SIGCONT)
    assert_named(on_local, job, step)


def test_a_step_that_tidies_up_after_timeout_keeps_the_lock(store):
    step = "sh -c 'trap \"echo tidy\" TERM; echo $$; until [ -e go ]; do sleep 0.02; done'"
    job = store.start("run", "n", "timeout", "1000", "sh", "-c", f"{step}; :")
    waiter = store.next_holder_sees(int(wait_until(lambda: job.out, 10, "the step runs")))
    expire_timeout(store, job)
    wait_until(lambda: "tidy" in job.out, what="the time has run out")
    assert holds_for(lambda: waiter.status is None, 0.3)
    store.let("go")
    assert (job.wait(), waiter.wait(), waiter.out) == (124, 0, "")


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
@pytest.mark.parametrize("status", [1, 124])
def test_the_worker_of_a_failed_job_is_named(on_local, subcommand, status):
    job, step = start(on_local, subcommand, f"({STEP} &); until [ -e go ]; do sleep 0.02; done; exit {status}")
    on_local.let("go")
    assert_named(on_local, job, step)


def test_the_keeper_of_a_file_names_the_daemon_that_it_spares(on_redis):
    job = shells.start(on_redis, f"exec 9>f 3>&1; klock flock 9; setsid {STEP} 9>&- & read x")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_redis.run("force-release", "--yes", "./f").status == 0
    assert_named(on_redis, job, step)


def test_klock_flock_warns_of_a_fork_that_flock_would_not_cause(on_local):
    job = on_local.run("flock", "f", "nice", "setsid", "sleep", "0.5", start_new_session=True)
    assert "setsid has put the job" in job.err


def test_a_waiter_without_its_guard_says_that_the_command_has_not_run(on_local):
    holder = on_local.hold("n")
    waiter, = on_local.queue("n", 1, "echo", "ran")
    guard = wait_until(lambda: guard_of(waiter.pid), what="the guard")
    os.kill(guard, signal.SIGKILL)
    wait_until(lambda: not alive(guard), what="the guard is dead")
    holder.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (71, "") and "the command was not started" in waiter.err and on_local.is_free("n")


def test_klock_flock_names_the_step_of_a_killed_program_that_lacks_the_file(on_redis):
    program = "import subprocess; step = subprocess.Popen([\"sleep\", \"1000\"]); print(step.pid, flush=True); step.wait()"
    job, step = start(on_redis, "flock", f"exec {sys.executable} -c '{program}'")
    os.kill(job.command, signal.SIGKILL)
    assert_named(on_redis, job, step)


def test_a_stop_reaches_the_command_of_script(on_local):
    job = on_local.start("run", "-k", "0.2", "n", "script", "-qc", "trap '' HUP TERM; echo $$; exec sleep 1000", "/dev/null")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert job.wait() == 79 and not alive(step)


def test_an_orphan_without_the_variables_of_a_failed_script_is_named(on_local):
    job, step = start(on_local, "acquire", f"(env -u KLOCK_TOKEN -u KLOCK_HELD {STEP} &); until [ -e go ]; do sleep 0.02; done; exit 1")
    on_local.let("go")
    assert_named(on_local, job, step)


@pytest.mark.parametrize("end, text", [("forced", f"({STEP} 9>&- &); read x"), ("killed", f"{STEP} 9>&-"),
                                       ("killed", f"trap 'rm f' EXIT; {STEP}")])
def test_the_keeper_of_a_file_names_an_orphaned_step(on_redis, end, text):
    job = shells.start(on_redis, f"exec 9>f 3>&1; klock flock 9; {text}; :", "bash")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    job.await_rest()
    if end == "forced":
        assert f"process {step} " in on_redis.run("force-release", "--yes", "./f").err
    else:
        job.send(signal.SIGTERM)
    assert_named(on_redis, job, step)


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


def test_the_orphan_of_another_hold_is_not_named(on_local):
    job, _ = start(on_local, "acquire", STEP)
    other = shells.run(on_local, 'eval "$(klock acquire other)"; sleep 1000 & echo $!')
    assert "goes on" not in on_local.run("force-release", "--yes", "n").err + job.err
    os.kill(int(other.out), signal.SIGKILL)


@pytest.mark.parametrize("through", ["timeout 100", "sh -c '\"$@\"; :' -", "perl -e 'system @ARGV'"])
def test_a_trap_may_release_through_another_program(on_redis, through):
    job, step = start(on_redis, "acquire", f"tidy() {{ {through} klock release n; read x; }}; trap tidy EXIT; {STEP}")
    waiter = on_redis.next_holder_sees(step)
    assert holds_for(lambda: alive(step), 1 + 0.2 * SLOW), "the keeper looks once a second"
    job.send(signal.SIGTERM)
    assert (waiter.wait(), waiter.out) == (0, "")
    shells.finish(job)


@pytest.mark.parametrize("subcommand", ["run", "acquire"])
@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_the_worker_of_a_trap_that_exits_with_0_is_named(on_local, subcommand, shell):
    job, sleeper = start(on_local, subcommand, f"trap 'exit 0' TERM; ({STEP}; :) & while sleep 0.05; do :; done", shell)
    os.kill(job.command if subcommand == "run" else job.pid, signal.SIGTERM)
    wait_until(lambda: f"({shell}) goes on without the lock" in job.err, 10, "the worker is named")
    assert job.wait() == 0
    os.kill(sleeper, signal.SIGKILL)


@pytest.mark.parametrize("streams, is_step", [("", True), ("stderr=subprocess.DEVNULL", False)])
def test_a_program_s_child_in_another_session_is_a_step_if_it_shares_the_output(on_local, streams, is_step):
    program = f"import subprocess, sys; subprocess.run(sys.argv[1:], start_new_session=True, timeout=999, close_fds=False, {streams})"
    job, step = start(on_local, "run", f"{sys.executable} -c '{program}' {STEP}")
    assert on_local.run("force-release", "--yes", "n").status == 0 and alive(step) != is_step
    if not is_step:
        assert_named(on_local, job, step)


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
    assert holds_for(lambda: alive(step), 1 + 0.2 * SLOW), "the keeper looks once a second"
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
    assert holds_for(lambda: job.status is None, 0.4 * SLOW), "the keeper sees the subshell, and then looks rarely"
    job.popen.stdin.close()
    pid = int(wait_until(lambda: job.out.split()[1:], 10, "the step runs")[0])
    assert on_redis.run("run", "-w", "30", "n", "true").status == 0
    if KERNEL >= (6, 15):
        assert not alive(pid)
    elif alive(pid):  # the keeper has not learnt how the subshell has ended
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("through", ["timeout 1000", "flock g"])
def test_the_step_of_a_killed_script_with_a_descriptor_is_named(on_redis, through):
    job = shells.start(on_redis, f"exec 3>&1 9>f; klock flock 9; {through} {STEP} 9>&-; :")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    job.send(signal.SIGTERM)
    wait_until(lambda: "goes on without the lock" in job.err, 10, "the step is named")
    os.kill(step, signal.SIGKILL)


@pytest.mark.parametrize("text, is_named", [("{} 9>&-", True), ("sleep 1000 9>&- & {} 9>&-", True),
                                            ("{} 9>&- & cat", False), ("cat <&0 & pid=$!; {} 9>&- & wait $pid", False)])
def test_that_step_is_named_even_if_the_script_s_status_is_unknown(on_redis, deny, text, is_named):
    """Without pidfds, as on an older kernel, the status is gone once the script's caller has it."""
    on_redis.through = [deny("pidfd_open", "ENOSYS")]
    script = f"exec 3>&1 9>f; echo $$ >script; klock flock 9; {text.format(STEP)}; :"
    job = shells.start(on_redis, 'bash -c "$SCRIPT"; echo over', env={"SCRIPT": script}, preexec_fn=shells.in_the_foreground)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    on_redis.through = []
    job.await_rest()
    assert not on_redis.is_free("./f")  # this makes the keeper look
    (keeper,) = shells.keepers(on_redis)
    os.kill(keeper, signal.SIGSTOP)
    if is_named:
        os.kill(int(pathlib.Path(on_redis.directory, "script").read_text()), signal.SIGKILL)
    assert shells.finish(job) == 0
    os.kill(keeper, signal.SIGCONT)
    wait_until(lambda: not shells.keepers(on_redis), what="the hold has ended")
    assert (f"{step} (sleep)" in job.err, "klock:" in job.err) == (is_named, is_named)
    for process in on_redis.leftovers():
        os.kill(process.pid, signal.SIGKILL)


# Each generation forks the next one and ends at once, so that no reading of /proc finds a living one.
RELAY = """
import os, signal, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
end = time.time() + 60
while os.fork() == 0 and time.time() < end:
    pass
os._exit(0)
"""


@pytest.mark.parametrize("options, through", [([], ""), ([], "timeout 1000"), (["--tree"], "setsid")])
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
    assert holds_for(lambda: alive(step), 0.2), "any orphan that is as young as the stop counts"
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert not alive(step) and job.wait() != 0


def test_a_subshell_that_has_acquired_for_the_script_is_stopped(on_local):
    job = shells.start(on_local, "{ sleep 0.1; klock acquire --pid $$ n >/dev/null; sleep 0.1; echo $BASHPID; read -r x; } | cat; :", "bash")
    subshell = int(wait_until(lambda: job.out, 10, "the subshell has the lock"))
    assert on_local.run("force-release", "--yes", "n").status == 0 and not alive(subshell)


def test_the_manuals_line_as_a_whole_script_gets_a_warning(on_local):
    for rest, warns in ("", True), (": work || exit", False):
        job = shells.start(on_local, f"echo '{ACQUIRE}{rest}' >lock.sh; sh lock.sh")
        assert (job.wait(), "the hold ends at once" in job.err) == (0, warns)


def test_a_script_whose_trap_releases_but_does_not_exit_is_named(store):
    job, _ = start(store, "acquire", f"trap 'klock release n' TERM; {STEP}; read -r x")
    assert store.run("force-release", "--yes", "n").status == 0
    wait_until(lambda: "the script has survived the stop" in job.err, 10, "the script is named")
    assert shells.finish(job) == 0


def test_a_step_under_nohup_that_an_interrupted_script_was_reading_is_named(on_local):
    job, step = start(on_local, "acquire", f"trap 'exit 1' TERM; while read -r x; do :; done < <(exec nohup {STEP})")
    assert holds_for(lambda: alive(step), 0.3 * SLOW), "the keeper sees the step"
    job.send(signal.SIGTERM)
    assert_named(on_local, job, step)


def test_the_step_that_a_suspended_script_has_in_another_session_is_stopped(on_local):
    job, step = start(on_local, "run", f"setsid -w {STEP}")
    os.kill(job.command, signal.SIGSTOP)
    wait_until(lambda: is_frozen(job.command), what="the script is suspended")
    assert on_local.run("force-release", "--yes", "n").status == 0 and not alive(step)


@pytest.mark.parametrize("subcommand, then", [("run", "sleep 1000"), ("acquire", "sleep 1000"), ("acquire", "read -r x")])
def test_the_log_names_the_survivor_of_an_interrupted_job(store, subcommand, then):
    job, step = start(store, subcommand, f"setsid -f {STEP} >/dev/null 2>&1; {then}")
    job.send(signal.SIGTERM)
    assert_named(store, job, step)
    wait_until(lambda: f"process {step} (sleep) goes on" in store.run("log").out, what="the log names the step")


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


def test_the_daemon_of_an_inner_tree_does_not_outlive_the_outer_lease(on_redis, client):
    job = on_redis.start("run", "--ttl", f"{2 * SLOW}", "n", on_redis.path, "run", "--ttl", "1h", "-k", "10m", "--tree", "other",
                         "-c", f"exec 3>&1; trap '' TERM; {DETACHED}")
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    client.delete("klock:n")
    assert job.wait() == 79 and not alive(step)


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
