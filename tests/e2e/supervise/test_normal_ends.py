# SPDX-License-Identifier: MIT
"""After a job has ended by itself, klock stops and names nothing. Only the tail of a pipeline keeps the lock for a moment."""
import os
import signal

import pytest
from support import shells
from support.jobs import ACQUIRE, FORMS, WORKER, expire_timeout, start_job
from support.proc import alive, descendants, wait_until


@pytest.mark.parametrize("form", [*FORMS, "exec 3>&1; klock flock -o f bash job"])
@pytest.mark.parametrize("text, status", [
    ("exec >>log 2>&1\n# stop & start\n{} >own 2>&1 &", 0), ("trap 'exit 1' INT TERM; {} &", 0), ("{} & exit 1", 1),
    ("echo a | while read -r file; do {} & done; wait", 0), ("echo | tee >(exec {}) >/dev/null", 0)])
def test_what_a_job_leaves_behind_goes_on_in_silence(on_redis, form, text, status):
    job, worker = start_job(on_redis, form, text.format(WORKER + " 9>&-"))
    assert job.wait() == status
    wait_until(lambda: not shells.keepers(on_redis), what="no keeper is left")
    assert alive(worker) and job.err == "" and "goes on" not in on_redis.run("log").out
    os.kill(worker, signal.SIGKILL)


@pytest.mark.parametrize("line", ["run n", "flock -o f"])
def test_the_daemon_of_a_job_whose_timeout_expires_is_not_named(on_local, line):
    job = on_local.start(*line.split(), "timeout", "1000", "sh", "-c", f"setsid -f {WORKER} 3>&1; exec sleep 1000")
    daemon = int(wait_until(lambda: job.out, 10, "the daemon runs"))
    job.await_rest()
    expire_timeout(on_local, job)
    assert (job.wait(), job.err, alive(daemon)) == (124, "", True)
    os.kill(daemon, signal.SIGKILL)


def test_a_release_leaves_the_rest_of_a_stream_to_the_script(on_local):
    script = shells.start(on_local, ACQUIRE + """exec 3< <(read x; echo header; until [ -e go ]; do sleep 0.02; done; seq 5); echo up
                                                 read -u 3 header; klock release n; : >go; cat <&3""")
    wait_until(lambda: script.out, what="the stream has begun")
    shells.await_look(on_local, script)
    assert (shells.finish(script), script.out.split(), script.err) == (0, ["up", *"12345"], "")


@pytest.mark.every_case
@pytest.mark.parametrize("form", FORMS[:2], ids=["run", "acquire"])
def test_the_tail_of_a_pipeline_keeps_the_lock_briefly(on_local, form):
    job, _ = start_job(on_local, form, "echo 0 | tee >(cat >read; sleep 0.3; touch finished); until test -s read; do sleep 0.02; done")
    assert (on_local.run("run", "n", "test", "-e", "finished").status, job.wait(), job.err) == (0, 0, "")


@pytest.mark.parametrize("pipeline", ["echo | tee >(TAIL)", "{ echo; } > >(TAIL)"])
def test_a_release_waits_for_the_tail_of_a_pipeline(on_local, pipeline):
    text = pipeline.replace("TAIL", "cat; touch read; sleep 0.5; touch finished")
    script = shells.run(on_local, ACQUIRE + text + "; until test -e read; do sleep 0.02; done; klock release n && test -e finished")
    assert (script.status, script.err) == (0, "")


def end_after_check(klock, text):
    """Runs a script whose last step is a cat(1) that reads the script's input."""
    script = shells.start(klock, text)
    wait_until(lambda: any(p.comm == "cat" for p in descendants(script.pid)), what="the last step runs")
    shells.await_look(klock, script)
    shells.finish(script)
    return script


def test_the_reader_of_a_scripts_own_output_keeps_the_lock_briefly(on_local):
    script = end_after_check(on_local, ACQUIRE + "exec > >(tail; sleep 0.3; touch finished); echo; cat; :")
    assert (on_local.run("run", "n", "test", "-e", "finished").status, script.err) == (0, "")


@pytest.mark.parametrize("line", ["klock run n dash -c '(unset KLOCK_TOKEN KLOCK_HELD; klock run n touch ran; :) & WAIT'",
                                  "klock run n bash -c '(unset KLOCK_TOKEN KLOCK_HELD; klock run n touch ran; :) & WAIT'",
                                  ACQUIRE + "(klock wait -v n 2>log; touch ran) & until [ -s log ]; do sleep 0.02; done",
                                  "klock flock -o f bash -c '(klock flock f touch ran; :) & sleep 0.3'"])
def test_a_follow_up_in_a_background_subshell_waits_and_is_not_named(on_local, line):
    job = shells.run(on_local, line.replace("WAIT", "until klock status n | grep -q waiting; do sleep 0.02; done"))
    wait_until(lambda: os.path.exists(f"{on_local.directory}/ran") and not on_local.leftovers(), what="the follow-up has run")
    assert (job.status, job.err) == (0, "")
