# SPDX-License-Identifier: MIT
"""A job that has the store's lock and wants the file again, beside a line that has the file and wants the store's lock."""
import signal

import pytest
from support import shells
from support.flock import await_free, in_queue, script_up
from support.proc import wait_until

PAUSE = "echo up; until [ -e go ]; do sleep 0.02; done"
WORK = "echo again; cat"
JOBS = {"unlock": f"klock flock f sh -c 'klock flock -u 3; {PAUSE}; klock flock 3; {WORK}'",
        "plain": f"klock flock f sh -c 'flock -u 3; {PAUSE}; flock 3; {WORK}'",
        "replace": f"exec 9>>f; klock flock 9; sed -i s/a/b/ f; {PAUSE}; klock flock -s f sh -c '{WORK}'; :"}


def start_both(klock, job, line):
    first = script_up(klock, JOBS[job])
    second = shells.start(klock, line)
    wait_until(lambda: in_queue(klock) == 1, what="the line has the file")
    klock.let("go")
    wait_until(lambda: "again" in first.out, what="the job has the file again")
    return first, second


@pytest.mark.parametrize("line", ["klock flock -w 1000 f echo ran", "exec 8>>f; klock flock 8 && echo ran"])
@pytest.mark.parametrize("job", JOBS)
def test_the_job_comes_first(on_redis, job, line):
    first, second = start_both(on_redis, job, line)
    assert second.out == "" and (shells.finish(first), first.err) == (0, "")
    assert (second.wait(), second.out, second.err) == (0, "ran\n", "")
    await_free(on_redis)


def test_a_signal_ends_the_second_wait(on_redis):
    first, second = start_both(on_redis, "plain", "exec klock flock f true")
    second.send(signal.SIGTERM)
    assert second.wait() == 143 and shells.finish(first) == 0
