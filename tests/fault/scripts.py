# SPDX-License-Identifier: MIT
"""Contenders that are shell scripts: each takes its lock with `klock acquire` and runs the job as a step. The hold lasts as
long as the shell, so a script whose shell alone is killed has no promise, and that fault is not among those here."""
import shlex
import signal

from faults import send
from support.proc import guard_of, memory_of, processes, wait_until
from support.shells import FISH, POSIX

JOB = "klock_fault_job"
MARK = "KLOCK_FAULT_WHO"  # in the environment: the keeper is neither a child of the shell nor in its session
TRAP_MS = 30

WEIGHTS = {"force": 30, "kill_command": 2, "freeze_command": 3, "freeze_host": 2, "kill_host": 2, "freeze_waiter": 4,
           "kill_waiter": 2}

STEPS = {"foreground": "{job}", "pipeline": "{job} | cat", "subshell": "({job}; exit $?)", "background": "{job} & wait $!",
         "timeout": "timeout 600 {job}"}
STEPS_IN_FISH = {**STEPS, "subshell": "set output ({job})", "background": "{job} &; wait"}


def argv(script, acquire, job, clean_up):
    """The shell with its text. `acquire`, `job` and `clean_up`, the command of the trap, are lists of words. The last line
    keeps the shell from replacing itself with the step."""
    job, clean_up = shlex.join(job), shlex.join(clean_up)
    if script.shell == "fish":
        lines = [f"set lock ({shlex.join(acquire)} --shell fish); or exit", r"printf '%s\n' $lock | source; or exit",
                 f"function clean_up --on-signal TERM; {clean_up}; exit 143; end" if script.trap else "",
                 STEPS_IN_FISH[script.form].format(job=job), "exit $status"]
        return [*FISH, "-c", "\n".join(lines)]
    lines = [f'lock=$({shlex.join(acquire)}) && eval "$lock" || exit',
             f"trap {shlex.quote(clean_up + '; exit 143')} TERM" if script.trap else "",
             STEPS[script.form].format(job=job), "exit $?"]
    return [*POSIX[script.shell], "-c", "\n".join(lines)]


class Prey:
    """One script with its processes, at the moment of the fault: see faults.Prey."""

    def __init__(self, run, snapshot):
        self.run = run
        session = snapshot.session(run.pid)
        self._jobs = [p.pid for p in session if p.comm == JOB]
        self._acquire = next((p.pid for p in session if p.comm == "klock"), None)
        mark = f"{MARK}={run.mark}\0".encode()
        self._keeper = next((p.pid for p in snapshot.named("klock-keeper") if mark in memory_of(p.pid, "environ")), None)
        self._guard = guard_of(self._keeper) if self._keeper else None
        self.waits, self.holds = bool(self._acquire), bool(self._jobs and self._guard)

    def suits(self, kind):
        run = self.run
        if run.popen.poll() is not None or run.hit & {"fade", "freeze_host"}:
            return False
        # These shells go on with the script when a command is stopped.
        if kind in ("freeze_waiter", "freeze_command") and run.step.script.shell in ("fish", "zsh"):
            return False
        if kind in ("freeze_waiter", "kill_waiter"):
            return self.waits and not run.hit
        # The job's child would outlive the script, which ends by itself then.
        return self.holds and not (kind == "kill_command" and run.step.kind == "family")

    def strike(self, kind):
        return getattr(self, "_" + kind)()

    def _session(self):
        """The shell first."""
        return sorted((p.pid for p in processes() if p.session == self.run.pid), key=lambda pid: pid != self.run.pid)

    @staticmethod
    def _freeze(*pids):
        send(signal.SIGSTOP, *pids)
        return lambda: send(signal.SIGCONT, *reversed(pids))

    def _kill_waiter(self):
        send(signal.SIGKILL, self._acquire)

    def _freeze_waiter(self):
        return self._freeze(self._acquire)

    def _kill_command(self):
        send(signal.SIGKILL, *self._jobs)

    def _freeze_command(self):
        return self._freeze(*self._jobs)

    def _freeze_host(self):
        return self._freeze(self._guard, self._keeper, *self._session())

    def _kill_host(self):
        """The keeper last, as the local store frees the lock with it."""
        def kill_all():
            left = self._session()
            send(signal.SIGKILL, *left)
            return not left

        send(signal.SIGSTOP, self._guard, self._keeper)
        wait_until(kill_all, timeout=20, what="the script is dead")
        send(signal.SIGKILL, self._guard, self._keeper)
