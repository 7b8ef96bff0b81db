# SPDX-License-Identifier: MIT
"""The contenders: threads that call `klock run`, or a script, again and again, and what of it runs right now."""
import os
import subprocess
import tempfile
import threading
import time

import batches
import scripts
from plan import CONTENDERS, HOSTS, NAMES
from support.proc import descendants, memory_of, processes, status_field


class Run:
    """One `klock run`, or one script. `hit`: the kinds of faults that it has had. `mark`: unique on this machine."""

    def __init__(self, who, step, popen, mark):
        self.who, self.step, self.popen, self.mark = who, step, popen, mark
        self.started, self.hit = time.monotonic(), set()

    @property
    def host(self):
        return int(self.who[1:].split(".")[0]) % HOSTS

    @property
    def pid(self):
        return self.popen.pid


class Snapshot:
    """The processes of a moment."""

    def __init__(self):
        self._all, self._children = processes(), {}
        for process in self._all:
            self._children.setdefault(process.ppid, []).append(process)

    def session(self, leader):
        return [p for p in self._all if p.session == leader]

    def named(self, comm):
        return [p for p in self._all if p.comm == comm]

    def children(self, pid):
        return self._children.get(pid, [])

    def guard(self, run):
        return next((p.pid for p in self._children.get(run.pid, []) if p.comm == "lock-guard"), None)

    def command(self, run):
        """Its process, once it is itself; or what it has left behind, which is the guard's child then."""
        guard = self.guard(run)
        found = self._children.get(guard, []) if guard else []
        return next((p for p in found if p.comm != "lock-guard"), None)


class Contenders:
    def __init__(self, steps, klock, job, journal, writer, environment, environment_of, directory, store):
        """`steps`: those of the contender of that number. `environment_of`: what the host of that number has besides."""
        self._steps, self._klock, self._job, self._journal, self._writer = steps, klock, job, journal, writer
        self._store = store
        self._environment, self._environment_of, self._directory = environment, environment_of, directory
        # As the --kill-after of Step.words(), which `acquire` takes from the configuration alone.
        self._short_grace = os.path.join(directory, "short-grace.toml")
        with open(self._short_grace, "w", encoding="ascii") as file:
            file.write('kill-after = "333ms"\n')
        self._lock, self._runs, self._stop = threading.Lock(), {}, threading.Event()
        self._threads = [threading.Thread(target=self._contend, args=(number,), daemon=True) for number in range(CONTENDERS)]

    def start(self):
        for thread in self._threads:
            thread.start()

    def runs(self):
        """The crowded lock's first, and in each lock who came first."""
        with self._lock:
            return sorted(self._runs.values(), key=lambda run: (list(NAMES).index(run.step.name.split(":")[0]), run.started))

    def run_of(self, number):
        with self._lock:
            return self._runs.get(number)

    def _contend(self, number):
        for count, step in enumerate(self._steps(number)):
            if self._stop.wait(step.pause_ms / 1000):
                return
            self.run(number, count, step)

    def _argv(self, who, step):
        klock, of_hold = [self._klock, *step.words(self._store.has_leases)], [self._journal, who, step.name, step.mode]
        job = [self._job, "item" if step.parallel else "hold", *of_hold, str(step.hold_ms), step.kind]
        if step.script:
            return scripts.argv(step.script, klock, job, [self._job, "linger", *of_hold, str(scripts.TRAP_MS)])
        return [*klock, "--", *job]

    def run(self, number, count, step, items=None):
        """One step of that contender, to its end. `items` take the place of the usual list of a batch."""
        who, host = f"c{number}.{count}", number % HOSTS
        mark = f"{os.getpid()}.{who}"
        env = {**self._environment, **self._environment_of(host), scripts.MARK: mark}
        if step.script and not self._store.has_leases:
            env["KLOCK_CONFIG"] = self._short_grace
        argv = self._argv(who, step)
        if step.limit:
            argv = ["prlimit", step.limit, *argv]
        self._writer.note("start", who, step.name, step.mode, step.ttl_ms, step.kill_after_ms)
        if step.script:
            self._writer.note("script", who, *step.script)
        for option in ("items", "newest", "limit", "retries"):
            if getattr(step, option):
                self._writer.note(option, who, getattr(step, option))
        if self._store.user(host):
            self._writer.note("user", who, self._store.user(host))
            argv = [*self._store.as_user(host), *argv]
        items = (items or batches.inbox()) if step.parallel else []
        if items:
            self._writer.note("list", who, *items)
        with open(os.path.join(self._directory, "errors"), "ab") as errors, tempfile.TemporaryFile("w+") as lines:
            lines.write("\n".join(items))
            lines.seek(0)
            # Away from a terminal, so that the command has a group of its own.
            popen = subprocess.Popen(argv, env=env, stdin=lines if items else subprocess.DEVNULL, stdout=errors, stderr=errors,
                                     start_new_session=True)
        with self._lock:
            self._runs[number] = Run(who, step, popen, mark)
        popen.wait()
        with self._lock:
            del self._runs[number]
        self._writer.note("exit", who, popen.returncode)
        if items and popen.returncode != 0:
            self._note_marks(step.name, items, env)
        if popen.returncode not in (0, 42, 75):
            time.sleep(0.02)  # it failed at once, and so will the next one

    def _note_marks(self, name, items, env):
        lines = subprocess.run([self._klock, "each", "--dry-run", "--store-timeout", "1", name], input="\n".join(items), env=env,
                               capture_output=True, text=True, check=False).stdout.splitlines()
        self._writer.note("marked", name, *(line.split()[1] for line in lines if line.startswith("done")))

    def stop(self, patience):
        """None of them begins anew. Those that still run after `patience` (s) are asked to end, and then killed; returns
        who had to be, and where its processes were."""
        self._stop.set()
        end = time.monotonic() + patience
        for ask in (subprocess.Popen.terminate, subprocess.Popen.kill):
            while self.runs() and time.monotonic() < end:
                time.sleep(0.02)
            left = self.runs()
            stuck = [f"{run.who}: {state(run)}" for run in left]
            for run in left:
                ask(run.popen)
            end = time.monotonic() + patience
        for thread in self._threads:
            thread.join()
        return stuck


def state(run):
    """Of its processes: name, state and where they wait."""
    found = []
    for pid in [run.pid, *(p.pid for p in descendants(run.pid))]:
        status = [status_field(pid, name) for name in ("Name", "State", "SigPnd")]
        found.append(" ".join([str(pid), *status, memory_of(pid, "wchan").decode(), memory_of(pid, "syscall").decode()[:40]]))
    return "; ".join(found)
