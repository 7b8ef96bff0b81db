# SPDX-License-Identifier: MIT
"""An outage stops all jobs of a host at once, and each of them has to be dead before its lease ends."""
import os
import select
import time

import pytest
from support import shells
from support.proc import guard_of, wait_until

pytestmark = pytest.mark.heavy

WORK = """sh -c 'trap "" TERM; echo $JOB $$; sleep 1000; :'"""
FORMS = {
    "tree": f"klock run --ttl 6 --tree $JOB timeout 1000 {WORK}",
    "command": f"klock flock --ttl 6 $JOB {WORK}",
    "descriptor": f"exec 9>$JOB; klock flock --ttl 6 9; {WORK}; :",
    "acquire": f'eval "$(klock acquire --ttl 6 $JOB)"; {WORK}; :',
}


def times_of_death(processes):
    """Waits for the pidfds that are the keys of `processes`, and returns a time for each of its values."""
    times = {}
    while processes:
        ready = select.select(list(processes), [], [], 60)[0]
        assert ready
        for fd in ready:
            times[processes.pop(fd)] = time.time()
            os.close(fd)
    return times


@pytest.mark.parametrize("form", FORMS)
def test_no_job_outlives_its_lease(on_redis, redis, client, form):
    count = 150 if form in ("tree", "command") else 100  # a keeper costs more than a guard
    text = f'for i in $(seq {count}); do JOB=n$i sh -c "$FORM" & sleep 0.01; done; wait'
    jobs = on_redis.start_program("sh", "-c", text, env={**shells.environment(on_redis), "FORM": FORMS[form], "KLOCK_PREFIX": "p:"})
    wait_until(lambda: jobs.out.count("\n") == count, 60, "all jobs run")
    before = f"p:flock:{os.path.realpath(on_redis.directory)}/" if "flock" in FORMS[form] else "p:"
    keys = {os.pidfd_open(int(pid)): before + name for name, pid in map(str.split, jobs.out.splitlines())}
    last_request = client.pipeline()
    for key in keys.values():
        last_request.execute_command("PEXPIRETIME", key)
    ends_ms = dict(zip(keys.values(), last_request.client_pause(600_000).execute()))
    late = {key: death - ends_ms[key] / 1000 for key, death in times_of_death(keys).items()}
    redis.kill()
    assert max(late.values()) < 0
    wait_until(lambda: not on_redis.leftovers(), 30, "all keepers have ended")


@pytest.mark.parametrize("options", [[], ["--tree"]])
def test_a_job_that_starves_its_guard_does_not_outlive_its_lease(on_redis, redis, client, options):
    work = """exec perl -e '$SIG{TERM} = IGNORE; for (1..300) { fork or do { alarm 40; sleep 8; 1 while 1 } } sleep'"""
    processor = str(min(os.sched_getaffinity(0)))
    job = on_redis.start_program("taskset", "-c", processor, on_redis.path, "run", "--ttl", "15", *options,
                                 "n", "-c", "echo $$; " + work)
    command = os.pidfd_open(int(wait_until(lambda: job.out, what="the job runs")))
    end_ms = client.pipeline().execute_command("PEXPIRETIME", "klock:n").client_pause(600_000).execute()[0]
    death = times_of_death({command: "n"})["n"]
    redis.kill()
    assert job.wait(30) == 79 and death < end_ms / 1000


@pytest.mark.parametrize("options", [[], ["--tree"]])
def test_a_guard_that_is_held_up_after_its_first_search_kills_in_time(on_redis, redis, client, options):
    """The search for processes that refuse signals is the second one, and calls kill(2) for each process."""
    work = 'trap "" TERM; for i in $(seq 60); do sleep 1000 & done; echo $$; wait'
    job = on_redis.start_program(on_redis.path, "run", "--ttl", "9", *options, "n", "-c", work)
    command = os.pidfd_open(int(wait_until(lambda: job.out, what="the job runs")))
    tracer = on_redis.start_program("strace", "-o", "/dev/null", "-e", "inject=kill:delay_exit=100ms",
                                    "-p", str(guard_of(job.pid)))
    wait_until(lambda: "attached" in tracer.err, what="the guard is slow")
    end_ms = client.pipeline().execute_command("PEXPIRETIME", "klock:n").client_pause(600_000).execute()[0]
    death = times_of_death({command: "n"})["n"]
    tracer.popen.kill()
    redis.kill()
    assert job.wait(30) == 79 and death < end_ms / 1000


@pytest.mark.parametrize("take", ["exec klock run --ttl 3 --tree n", "exec klock flock --ttl 3 f", "exec 9>f; klock flock --ttl 3 9;"])
def test_the_last_step_of_a_large_job_does_not_outlive_its_lease(on_redis, redis, client, take):
    work = f'trap "" TERM; for i in $(seq 1500); do sleep 1000 & done; timeout 1000 {WORK}; :'
    job = on_redis.start_program("sh", "-c", f'{take} sh -c "$WORK"', env={**shells.environment(on_redis), "WORK": work})
    step = os.pidfd_open(int(wait_until(lambda: job.out, 60, "the job runs")))
    key = f"klock:flock:{os.path.realpath(on_redis.directory)}/f" if "flock" in take else "klock:n"
    end_ms = client.pipeline().execute_command("PEXPIRETIME", key).client_pause(600_000).execute()[0]
    death = times_of_death({step: "n"})["n"]
    redis.kill()
    wait_until(lambda: not on_redis.leftovers(), 30, "all processes have ended")
    assert death - end_ms / 1000 < 0
