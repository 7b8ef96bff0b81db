# SPDX-License-Identifier: MIT
"""Jobs with a step that prints its pid, for the tests of who is stopped and who is named."""
import os
import signal

from . import shells
from .proc import process, wait_until

ACQUIRE = 'lock=$(klock acquire n) && eval "$lock" || exit; '
STEP = "sh -c 'echo $$ >&3; exec sleep 1000'"
WORKER = "sh -c 'echo $$ >&3; exec tail -f /dev/null'"
DETACHED = f"setsid -f {STEP} >/dev/null 2>&1; sleep 1000"
FORMS = ["exec 3>&1; klock run n bash job", "exec 3>&1; " + ACQUIRE + ". ./job", "exec 3>&1 9>f; klock flock 9; . ./job"]


def start(klock, subcommand, text, shell="bash"):
    """Returns the job, and the pid of its STEP once that has become sleep."""
    text = f"exec 3>&1; {text}; :"
    job = shells.start(klock, ACQUIRE + text, shell) if subcommand == "acquire" else klock.start(subcommand, "n", shell, "-c", text)
    step = int(wait_until(lambda: job.out, 10, "the step runs"))
    wait_until(lambda: any(p.pid == step and p.comm == "sleep" for p in klock.leftovers()), what="the step sleeps")
    wait_until(lambda: process(job.pid).state == "S", what="the job sleeps")
    job.await_rest()
    return job, step


def expire_timeout(klock, job):
    """timeout(1) exits with 143 if its alarm comes before it has returned from its fork."""
    wait_until(lambda: any(p.pid == job.command and p.state == "S" for p in klock.leftovers()), what="timeout waits")
    os.kill(job.command, signal.SIGALRM)


def start_job(klock, form, text):
    with open(f"{klock.directory}/job", "w") as file:
        file.write(text)
    job = shells.start(klock, form)
    return job, int(wait_until(lambda: job.out, 10, "the worker runs"))
