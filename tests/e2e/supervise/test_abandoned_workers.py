# SPDX-License-Identifier: MIT
"""klock names, and logs, a worker that its job has left behind without any stop by klock."""
import os
import signal
import sys

import pytest
from support import shells
from support.flock import file_is_free, in_store, name_of, script_up
from support.mounts import need_mount_namespace
from support.proc import SLOW, alive, descendants, holds_for, process, wait_until
from test_survivors import ACQUIRE, DETACHED, STEP, assert_named, start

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


WORKER = "sh -c 'echo $$ >&3; exec tail -f /dev/null'"


def end_named(job, worker):
    try:
        wait_until(lambda: f"process {worker} (" in job.err, 10, "the worker is named")
    finally:
        os.kill(worker, signal.SIGKILL)


@pytest.mark.parametrize("start", ["klock run n", ACQUIRE + "exec", "trap '' INT QUIT; klock run n"])
def test_the_child_of_a_failed_program_is_named_although_it_has_its_own_session(on_local, start):
    program = "import subprocess as s; print(s.Popen(['sleep', '1000'], start_new_session=True).pid, flush=True); input()"
    job = shells.start(on_local, f'{start} {sys.executable} -c "{program}"')
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    assert holds_for(lambda: alive(worker), 0.6 * SLOW + 0.5), "a keeper sees the worker"
    job.popen.stdin.close()
    end_named(job, worker)


def test_a_step_is_named_if_a_harmless_signal_has_ended_the_wait_for_it(on_local):
    job = on_local.start("run", "n", "bash", "-c", f"exec 3>&1; trap : USR1; timeout 1000 {WORKER} & wait; :")
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    job.await_rest()
    job.send(signal.SIGUSR1)
    end_named(job, worker)


@pytest.mark.parametrize("text", [f"mkfifo p; (read -r x <p; exec {WORKER}) & {ACQUIRE} echo >p; wait",
                                  f"mkfifo p; {{ : <p; {ACQUIRE} echo; read -r x; }} | {{ : >p; read -r x; exec {WORKER}; }}",
                                  f"mkfifo p; (read -r x <p; sleep 0.05; {WORKER}; :) & sleep 0.1; {ACQUIRE} echo >p; read -r x",
                                  "exec perl -e '$| = 1; $worker = fork or sleep 1000; `sleep 0.1`; $lock = `klock acquire n`; print $worker; <>'"],
                         ids=["fifo", "pipeline", "child of a worker", "pool"])
def test_a_worker_from_before_the_hold_is_named_if_the_script_has_fed_it(on_local, text):
    job = shells.start(on_local, "exec 3>&1; " + text)
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    job.await_rest()
    forced = on_local.run("force-release", "--yes", "n")
    end_named(job, worker)
    assert f"process {worker} (" in forced.out + forced.err


def test_the_wait_for_a_slow_acquire_is_no_wait_for_an_earlier_job(on_local):
    slow_exit = "ASAN_OPTIONS=detect_leaks=0 strace -D -o /dev/null -e trace=exit_group -e inject=exit_group:delay_enter=1s"
    job = script_up(on_local, f"tail -f /dev/null & {slow_exit} klock acquire n >text; echo up $!; read -r x")
    assert on_local.run("force-release", "--yes", "n").status == 0
    wait_until(lambda: not shells.keepers(on_local), what="the keeper has ended")
    os.kill(int(job.out.split()[1]), signal.SIGKILL)
    assert "without the lock" not in job.err


def test_the_log_names_the_step_of_a_killed_script_with_a_descriptor(on_redis):
    job = shells.start(on_redis, f"exec 3>&1 9>f; klock flock 9; {WORKER} 9>&-; :")
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    job.send(signal.SIGKILL)
    end_named(job, worker)
    wait_until(lambda: f"process {worker} (" in on_redis.run("log").out, what="the log has the worker")


def test_a_step_that_keeps_starting_its_successor_loses_the_file(on_redis):
    with open(f"{on_redis.directory}/hop", "w") as file:
        file.write("trap '' TERM; sleep 0.005; [ $1 -gt 0 ] && sh hop $(($1 - 1)) &\n")
    job = script_up(on_redis, "exec 9>f; klock flock -k 200ms 9; sh hop 5000; echo up; read -r x")
    assert on_redis.run("force-release", "--yes", name_of(on_redis)).status == 0
    assert file_is_free(on_redis) and "hides" not in job.err


FORMS = ["exec 3>&1; klock run n bash job", "exec 3>&1; " + ACQUIRE + ". ./job", "exec 3>&1 9>f; klock flock 9; . ./job"]


def start_job(klock, form, text):
    with open(f"{klock.directory}/job", "w") as file:
        file.write(text)
    job = shells.start(klock, form)
    return job, int(wait_until(lambda: job.out, 10, "the worker runs"))


@pytest.mark.parametrize("form", [*FORMS, "ulimit -x 100; " + FORMS[1]], ids=["run", "acquire", "flock", "without a tag"])
def test_the_worker_of_a_step_that_has_failed_in_its_own_session_is_named(on_redis, form):
    end_named(*start_job(on_redis, form, "setsid -w sh -c 'sleep 1000 & echo $! >&3; exit 1' >log 2>&1 9>&- || exit"))


@pytest.mark.parametrize("form", FORMS)
def test_a_service_that_starts_just_after_the_end_of_the_job_is_not_named(on_redis, form):
    job, service = start_job(on_redis, form, f"exec 4> >(exec >log 2>&1 9>&-; read -r x; exec setsid {WORKER}); exit 1")
    wait_until(lambda: not shells.keepers(on_redis), what="no keeper is left")
    status = job.wait()
    os.kill(service, signal.SIGKILL)
    assert (status, job.err) == (1, "")


def test_the_tail_of_a_pipeline_is_awaited_briefly_and_then_named(on_local):
    short = on_local.run("run", "n", "bash", "-c", "echo | tee >(cat; sleep 0.3; echo done >&2)")
    assert (short.status, short.err) == (0, "done\n")
    end_named(*start_job(on_local, FORMS[0], f"echo | tee >(exec {WORKER}) >/dev/null"))


def test_a_logger_that_a_service_still_writes_to_is_not_named(on_local):
    job, service = start_job(on_local, FORMS[0], f"exec > >(cat) 2>&1; nohup {WORKER} &")
    status = job.wait()
    os.kill(service, signal.SIGKILL)
    assert (status, job.err) == (0, "")


def test_the_keeper_of_a_script_stops_a_step_that_keeps_forking(on_local):
    chain = "$SIG{TERM} = IGNORE; $| = 1; print qq(up); for (1 .. 20000) { select undef, undef, undef, 0.002; exit if fork }"
    job = script_up(on_local, f"{ACQUIRE} exec 9>f; flock 9; perl -e '{chain}' | cat")
    assert on_local.run("force-release", "--yes", "n", timeout=30).status == 0
    assert file_is_free(on_local) and job.wait() == 143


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


def test_the_death_of_a_script_with_a_descriptor_is_no_proof_for_force_release(on_redis):
    job = script_up(on_redis, "exec 9>f; klock flock --ttl 6s 9; echo up; read -r x")
    os.kill(shells.keeper(on_redis), signal.SIGKILL)
    shells.finish(job)
    assert "its work may still run" in on_redis.run("force-release", "--yes", name_of(on_redis)).err


def test_a_step_is_named_after_a_key_that_the_script_survives(on_local):
    text = f"exec 3>&1; ulimit -c 0; trap 'exit 0' QUIT; setsid {WORKER} >/dev/null 2>&1 & while :; do sleep 0.05; done"
    job, worker = start_job(on_local, "script -qec 'exec klock run n bash job 2>&4' /dev/null 4>&2", text)
    os.write(job.popen.stdin.fileno(), b"\x1c")
    end_named(job, worker)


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


@pytest.mark.parametrize("step", [f"while read -r x; do :; done < <(exec {WORKER} 4>&1 >/dev/null)", f"{WORKER} & while kill -0 $!; do sleep 0.05; done"], ids=["read", "polled"])
def test_the_step_is_named_if_a_trap_for_term_beside_one_for_exit_ends_the_script_with_0(on_local, step):
    job, worker = start_job(on_local, "exec bash job 3>&1", f"trap 'klock release n' EXIT; trap 'exit 0' TERM; {ACQUIRE} {step}")
    job.await_rest()
    job.send(signal.SIGTERM)
    end_named(job, worker)


@pytest.mark.parametrize("form", FORMS)
def test_a_daemon_that_keeps_starting_its_successor_is_named(on_redis, form):
    with open(f"{on_redis.directory}/hop", "w") as file:
        file.write("sleep 0.15; [ -e go ] || sh hop &\n")
    job, _ = start_job(on_redis, form, "setsid -f sh hop 9>&-; sleep 0.3; echo 0; read -r x")
    forced = on_redis.run("force-release", "--yes", "n" if "flock" not in form else name_of(on_redis))
    on_redis.let("go")
    assert "on without the lock" in forced.err and "on without the lock" in job.err


def test_the_tail_of_a_pipeline_keeps_the_lock_of_a_script_briefly_and_is_then_named(on_local):
    short = shells.run(on_local, ACQUIRE + "echo | tee >(cat; sleep 0.3; touch finished); :")
    assert (on_local.run("run", "n", "test", "-e", "finished").status, short.err) == (0, "")
    end_named(*start_job(on_local, FORMS[1], f"echo | tee >(exec {WORKER}) >/dev/null"))


@pytest.mark.parametrize("pipeline", ["echo | tee >(TAIL)", "{ echo; } > >(TAIL)"])
def test_a_release_waits_for_the_tail_of_a_pipeline(on_local, pipeline):
    text = pipeline.replace("TAIL", "cat; touch read; sleep 0.5; touch finished")
    script = shells.run(on_local, ACQUIRE + text + "; until test -e read; do sleep 0.02; done; klock release n && test -e finished")
    assert (script.status, script.err) == (0, "")


def end_after_check(klock, text):
    """Runs a script whose last step is a cat(1) that reads the script's input."""
    script = shells.start(klock, text)
    wait_until(lambda: any(p.comm == "cat" for p in descendants(script.pid)), what="the last step runs")
    script.await_rest()
    shells.await_keeper_check(klock)
    shells.finish(script)
    return script


def test_the_reader_of_a_scripts_own_output_keeps_the_lock_briefly(on_local):
    script = end_after_check(on_local, ACQUIRE + "exec > >(tail; sleep 0.3; touch finished); echo; cat; :")
    assert (on_local.run("run", "n", "test", "-e", "finished").status, script.err) == (0, "")


@pytest.mark.parametrize("loggers", ["> >(tee log) 2>&1", "> >(tee log) 2> >(tee errors)"])
@pytest.mark.parametrize("has_worker", [False, True])
def test_the_logger_of_a_failed_script_is_not_named_and_hides_no_worker(on_local, loggers, has_worker):
    worker = "sleep 1000 >/dev/null 2>&1 & echo $! >pid;" if has_worker else ""
    with open(f"{on_local.directory}/job", "w") as file:
        file.write(f"{ACQUIRE} exec {loggers}; {worker} cat; exit 1")
    job = end_after_check(on_local, "bash job 2>&1 | tee out; kill $(cat pid)")
    assert ("(sleep) goes on" in job.out, job.out.count("\n")) == (has_worker, int(has_worker))


@pytest.mark.parametrize("traps, is_named", [("EXIT TERM", True), ("EXIT", False)])
def test_run_reads_a_trap_for_term_beside_one_for_exit_from_the_text(on_local, traps, is_named):
    job, worker = start_job(on_local, "exec klock run n bash job 3>&1", f"trap true {traps}; {WORKER} >log 2>&1 & read -r x; true")
    assert holds_for(lambda: job.status is None, SLOW)
    status = shells.finish(job)
    os.kill(worker, signal.SIGKILL)
    assert (status, f"process {worker} (" in job.err) == (0, is_named)


def test_a_silent_step_in_another_session_is_named_after_an_interrupt(on_local):
    step = "setsid -w sh -c 'sleep 1000 & echo $! >&3' >/dev/null 2>&1"
    end_named(*start_job(on_local, "exec klock run n sh job 3>&1", f"{step}; exit 130"))


@pytest.mark.parametrize("form", FORMS[:2], ids=["run", "acquire"])
@pytest.mark.parametrize("text", [f"echo a | while read -r file; do {WORKER} & done; wait",
                                  f"mkfifo p; {{ cat; exec {WORKER}; }} <p & echo -n >p",
                                  f"{WORKER} >log &"], ids=["loop", "fifo", "errors only"])
def test_the_worker_that_a_successful_job_has_not_waited_for_is_named(on_local, form, text):
    job, worker = start_job(on_local, form, text)
    end_named(job, worker)
    assert job.wait() == 0


@pytest.mark.parametrize("form", FORMS[:2], ids=["run", "acquire"])
@pytest.mark.parametrize("text", [f"{WORKER} >log 2>&1 &", f"nohup {WORKER} &", f"setsid {WORKER} &", "sleep 1000 & echo $!"])
def test_the_service_of_a_successful_job_is_not_named(on_local, form, text):
    job, service = start_job(on_local, form, text)
    status = job.wait()
    wait_until(lambda: not shells.keepers(on_local), what="no keeper is left")
    os.kill(service, signal.SIGKILL)
    assert (status, job.err) == (0, "")


@pytest.mark.parametrize("text", ["LOOP; klock release n; read -r x", "trap 'klock release n' EXIT; LOOP"])
def test_such_a_worker_is_named_after_a_release_too(on_local, text):
    job, worker = start_job(on_local, FORMS[1], text.replace("LOOP", f"echo a | while read -r file; do {WORKER} & done; wait"))
    end_named(job, worker)
    shells.finish(job)


@pytest.mark.parametrize("line", ["klock run n dash -c '(unset KLOCK_TOKEN KLOCK_HELD; klock run n touch ran; :) & WAIT'",
                                  "klock run n bash -c '(unset KLOCK_TOKEN KLOCK_HELD; klock run n touch ran; :) & WAIT'",
                                  ACQUIRE + "(klock wait -v n 2>log; touch ran) & until [ -s log ]; do sleep 0.02; done",
                                  "klock flock -o f bash -c '(klock flock f touch ran; :) & sleep 0.3'"])
def test_a_follow_up_in_a_background_subshell_waits_and_is_not_named(on_local, line):
    job = shells.run(on_local, line.replace("WAIT", "until klock status n | grep -q waiting; do sleep 0.02; done"))
    wait_until(lambda: os.path.exists(f"{on_local.directory}/ran") and not on_local.leftovers(), what="the follow-up has run")
    assert (job.status, job.err) == (0, "")


@pytest.mark.parametrize("inner", ["klock run --slots 4 other", "klock flock g"])
def test_a_worker_under_another_lock_is_named_after_a_success(on_local, inner):
    job, worker = start_job(on_local, FORMS[1], f"{inner} {WORKER} & read -r x; true")
    assert shells.finish(job) == 0
    end_named(job, worker)


@pytest.mark.parametrize("line, first", [("klock run n bash job", ""), ("klock run n ./job", "#!/bin/bash"),
                                         ('klock run n bash -ec "$(cat job)"', ""), ("bash job", ACQUIRE)])
@pytest.mark.parametrize("text, is_named", [("exec >>log 2>&1; WORK &", True), ("exec > >(tee log >/dev/null) 2>&1; WORK &", True),
                                            ("echo a | while read -r f; do WORK >$f 2>&1 & done; wait", True),
                                            ("exec >>log 2>&1; WORK >own 2>&1 &", False), ("exec >>log 2>&1; nohup WORK &", False)])
def test_a_worker_with_a_log_is_known_by_the_text_of_the_script(on_local, line, first, text, is_named):
    with open(f"{on_local.directory}/work", "w") as file:
        file.write("echo $$ >&3; exec tail -f /dev/null")
    job, worker = start_job(on_local, f"chmod +x job; exec {line} 3>&1", first + "\n" + text.replace("WORK", "sh work"))
    status = job.wait()
    wait_until(lambda: not shells.keepers(on_local), 10, "no keeper is left")
    os.kill(worker, signal.SIGKILL)
    assert (status, f"process {worker} (" in job.err + on_local.run("log").out) == (0, is_named)


@pytest.mark.parametrize("options", ["-o pipefail", "-euo pipefail", "--norc", "+H -O extglob"])
def test_a_script_is_found_behind_the_options_of_its_shell(on_local, options):
    end_named(*start_job(on_local, f"klock run n bash {options} job", "exec 3>&1; exec >>log 2>&1\ntail -f /dev/null &\necho $! >&3"))


def test_a_young_step_does_not_hide_an_older_worker(on_local):
    text = f"""{ACQUIRE} trap 'klock release n; exit 143' TERM; setsid -f sh -c 'echo $$; exec sleep 1000'; read -r x
               sleep 1000 & echo $!; kill $$"""
    job = shells.start(on_local, text)
    wait_until(lambda: job.out, what="the worker runs")
    shells.await_keeper_check(on_local)
    assert shells.finish(job) == 143
    wait_until(lambda: not shells.keepers(on_local), 10, "the keeper has ended")
    survivors = [pid for pid in job.out.split() if alive(pid)]
    for pid in survivors:
        os.kill(int(pid), signal.SIGKILL)
    assert survivors and all(f"{pid} (" in job.err for pid in survivors)


POLLED = "tail -f /dev/null >log 2>&1 & echo $! >&3; while :; do sleep 0.1; done"


@pytest.mark.parametrize("name, trap", [("INT", "exit 0"), ("HUP", "exit 0"), ("TERM", "exit 0"),
                                        ("TERM", "klock release n; sleep 1.5; exit 1")])
def test_the_worker_of_a_script_that_ends_in_a_trap_is_named_through_a_pipe(on_local, name, trap):
    job = shells.start(on_local, f"exec 3>&1 2> >(exec cat >&2); {ACQUIRE} trap '{trap}' {name}; {POLLED}", preexec_fn=shells.in_the_foreground)
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    wait_until(lambda: process(worker).comm == "tail", what="the worker has its log")
    shells.await_keeper_check(on_local)
    job.send(signal.Signals["SIG" + name])
    end_named(job, worker)


@pytest.mark.parametrize("form", FORMS[:2], ids=["run", "acquire"])
def test_a_worker_whose_errors_nobody_reads_any_more_is_named(on_local, form):
    program = "import subprocess as s; print(s.Popen(['perl', '-e', 'sleep'], stdout=s.PIPE, stderr=s.PIPE).pid)"
    end_named(*start_job(on_local, form, f'{sys.executable} -c "{program}"; :'))


def test_the_worker_of_a_program_that_succeeds_after_term_is_named_through_a_pipe(on_local):
    program = "$| = 1; $SIG{TERM} = sub { exit }; $worker = fork or exec q(exec tail -f /dev/null >log 2>&1); print $worker; sleep"
    job = shells.start(on_local, f"exec 2> >(exec cat >&2); {ACQUIRE} exec perl -e '{program}'")
    worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
    job.await_rest()
    shells.await_keeper_check(on_local)
    job.send(signal.SIGTERM)
    end_named(job, worker)


@pytest.mark.parametrize("trap", ["'exit 130' INT", "'echo reload' HUP", "'exit 0' EXIT"])
def test_a_trap_that_cannot_explain_the_success_names_no_service(on_local, trap):
    job = script_up(on_local, f"{ACQUIRE} trap {trap}\ntail -f /dev/null >log 2>&1 & echo up $!; read -r x; :")
    shells.await_keeper_check(on_local)
    assert shells.finish(job) == 0
    wait_until(lambda: not shells.keepers(on_local), what="the keeper has ended")
    os.kill(int(job.out.split()[1]), signal.SIGKILL)
    assert job.err == ""
