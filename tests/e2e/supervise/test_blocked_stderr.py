# SPDX-License-Identifier: MIT
"""klock has a message for a standard error that is a full pipe, and still has to stop the work."""
import fcntl
import os
import subprocess

import pytest
from support import shells
from support.flock import in_store
from support.proc import SLOW, alive, holds_for, memory_of, wait_until


@pytest.fixture
def start_with_message(on_redis, client):
    """Returns the job and its worker once a reclaim has given klock something to say, and the pipe."""
    reader, writer = os.pipe()
    os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))

    def start(subcommand):
        job = on_redis.start(subcommand, "--ttl", "6s", "--on-gone", "reclaim", "n", "sh", "-c", "sleep 1000 & echo $!; cat",
                             stdin=subprocess.PIPE, stderr=open(writer, "wb"))
        worker = int(wait_until(lambda: job.out, 10, "the worker runs"))
        client.flushall()
        wait_until(lambda: "reclaimed" in on_redis.run("log").out, what="the hold is reclaimed", pause=0.1)
        return job, worker, pipe

    with open(reader, "rb") as pipe:
        yield start


def test_a_run_obeys_a_forced_release_and_tells_all_later(on_redis, start_with_message):
    job, worker, pipe = start_with_message("run")
    on_redis.start("force-release", "--yes", "n")
    wait_until(lambda: not alive(worker), what="the worker is stopped")
    messages = pipe.read().lstrip(b"\0").decode().splitlines()
    assert job.wait() == 79 and len(messages) == 2 and "forced the release" in messages[1]


@pytest.mark.deep
def test_the_guard_stops_the_worker_of_a_klock_that_hangs_before_it_starts_a_keeper(redis, start_with_message):
    job, worker, _ = start_with_message("flock")
    job.popen.stdin.close()
    wait_until(lambda: b"pipe_write" in memory_of(job.pid, "wchan"), what="klock hangs")
    redis.kill()
    wait_until(lambda: not alive(worker), 10, "the worker is stopped")


@pytest.mark.deep
def test_the_lease_of_a_descriptor_is_renewed_while_the_line_of_verbose_blocks(on_redis):
    reader, writer = os.pipe()
    os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
    script = shells.start(on_redis, f"exec 9>f; klock flock --ttl {1.5 * SLOW} --verbose 9; echo status $?", stdout=open(writer, "wb"))
    wait_until(lambda: in_store(on_redis), what="the lock is held")
    assert holds_for(lambda: script.status is None, 2 * SLOW) and in_store(on_redis)
    with open(reader, "rb") as pipe:
        assert pipe.read().endswith(b" seconds\nstatus 0\n")
    assert (shells.finish(script), script.err) == (0, "")
