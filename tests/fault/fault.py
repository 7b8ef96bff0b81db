# SPDX-License-Identifier: MIT
"""The fault test: contenders on real servers, a fault every few hundred milliseconds, and a checker that believes nothing
but the commands' own journal.

    fault.py --store local|users|direct|plain|mixed|sentinel|cluster|redlock|distant|postgres|pgbouncer|standby
             [--contenders runs|scripts|hurried|pools|newest|batches] [--seed N] [--holds N] [--limit SECONDS] [--klock PATH]
             [--finds LAW] [--without FAULT...] [--keep]

One line and status 0: that many commands came to their end and no law was violated. Else the violations, the seed and a
timeline, and status 1. --finds: the other way round, for a klock with a fault of its own. --keep leaves the journal. The
programs are those of build/dev if not named; a static klock gets no steps of the wall clock, and no slow flush.

The contenders call `klock run`, or are scripts with `klock acquire` and a step, or are hurried: they wait briefly, and half of
them would run without the lock. That is for the store `distant`, whose server has latency and no faults. `pools` use
--one-of, and `newest` use --latest and --replace, which a Redlock refuses. `batches` call `klock each`, are drained too, and get
slow and narrow links, and slow flushes.

On the store `plain` no host may run scripts in Redis, and on `mixed` half of the hosts may."""
import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import uuid

HERE = os.path.dirname(os.path.abspath(__file__))
BUILD = os.path.join(HERE, "../../build/dev")
sys.path[:0] = [os.path.join(HERE, "../e2e"), os.path.join(HERE, "../support")]

# pylint: disable=wrong-import-position
import batches  # noqa: E402
import disks  # noqa: E402
import faults  # noqa: E402
import plan  # noqa: E402
import scripts  # noqa: E402
from checker import Violation, check  # noqa: E402
from clocks import Clocks, can_step  # noqa: E402
from contenders import Contenders  # noqa: E402
from databases import Database, Mirrored, Pooled  # noqa: E402
from journal import Reader, Writer, now  # noqa: E402
from majority import Redlock  # noqa: E402
from replicated import Cluster, Sentinel  # noqa: E402
from row import freeze_a_row  # noqa: E402
from storm import Storm  # noqa: E402
from stores import Direct, Distant, Local, Mixed, Plain  # noqa: E402
from support.proc import leave_terminal, marked, wait_until  # noqa: E402
from support.runner import Klock  # noqa: E402
from users import Users  # noqa: E402

STORES = {"local": Local, "users": Users, "direct": Direct, "plain": Plain, "mixed": Mixed, "sentinel": Sentinel,
          "cluster": Cluster, "redlock": Redlock, "distant": Distant, "postgres": Database, "pgbouncer": Pooled, "standby": Mirrored}
# Their steps, and the weights of the faults that befall their processes.
CONTENDERS = {"runs": (plan.steps, faults.WEIGHTS), "scripts": (plan.script_steps, scripts.WEIGHTS),
              "hurried": (plan.hurried_steps, faults.WEIGHTS), "pools": (plan.pool_steps, faults.WEIGHTS),
              "newest": (plan.newest_steps, faults.WEIGHTS), "batches": (plan.batch_steps, batches.WEIGHTS)}
PATIENCE = 20  # seconds, for klocks to end by themselves
LONGEST_SLEEP = 12  # seconds from the look of a waiter far back until its next look is overdue


class Test:
    def __init__(self, options, directory):
        self._options, self._directory = options, directory
        self.path = os.path.join(directory, "journal")
        self._writer = Writer(self.path)
        self._writer.note("clock", time.time_ns() - now())
        self._reader = Reader(self.path)
        self._store = STORES[options.store](directory)
        self._writer.note("latency", self._store.latency_ms)
        if self._store.awake_waiters:
            self._writer.note("awake", self._store.awake_waiters)
        os.mkdir(os.path.join(directory, "klock"))
        # Copies, where a second user can get at them.
        os.mkdir(programs := os.path.join(directory, "bin"))
        klock, job, clock = (shutil.copy(path, os.path.join(programs, name)) for path, name in
                             ((options.klock, "klock"), (options.job, scripts.JOB), (options.clock, "clock.so")))
        for path in klock, job, clock:
            os.chmod(path, 0o755)
        self._klock = Klock(klock, os.path.join(directory, "klock"), uuid.uuid4().hex)
        self._klock.env.update(self._store.environment(0))
        self._pulses = [subprocess.Popen([job, "pulse", self.path, str(cpu)]) for cpu in sorted(os.sched_getaffinity(0))]
        clocks = Clocks(directory, clock) if can_step(klock) else None

        self._disks = disks.Disks(directory) if clocks and options.contenders == "batches" else None

        def environment_of(host):
            return {name: value for part in (self._store, clocks, self._disks) if part for name, value in part.environment(host).items()}
        steps, weights = CONTENDERS[options.contenders]
        if options.contenders == "batches":
            weights = {**weights, **self._store.links, **({"slow_flush": 20} if self._disks else {})}
        self._contenders = Contenders(lambda number: steps(options.seed, number, self._store.modes_of(number % plan.HOSTS)),
                                      klock, job, self.path, self._writer, self._klock.env, environment_of, directory, self._store)
        self.storm = Storm(options.seed, self._store, clocks, self._disks, self._contenders, self._writer, self._klock_of, weights,
                           options.without)
        self.begun = time.monotonic()
        self.seconds = 0.0

    def _klock_of(self, host):
        """The words that call klock as an administrator on that host."""
        env = {**self._klock.env, **self._store.administrator_environment(host)}
        return [*self._store.as_user(host), "env", *(f"{name}={value}" for name, value in env.items()), self._klock.path]

    def _has_found(self, journal):
        return any(violation.law == self._options.finds for violation in check(journal, self._store.in_order).violations)

    def _flush_slowly(self):
        """A stall of the machine may excuse what --finds looks for."""
        for count in range(5 if self._options.finds else 1):
            disks.flush_slowly_on_a_narrow_link(count, self._contenders, self._store, self._disks, self._writer, self._reader)
            if self._has_found(self._reader.read()):
                break

    def run(self):
        """The journal, and the violations."""
        if self._options.contenders == "runs" and self._store.in_order and "freeze_waiters" not in self._options.without:
            freeze_a_row(self._contenders, self._klock, self._writer, self._reader)
        if self._disks and self._store.links:
            self._flush_slowly()
        wanted = self._options.holds + (self._reader.read().ended if self._disks else 0)
        self._contenders.start()
        self.storm.start()
        end = self.begun + self._options.limit
        journal, look_at = self._reader.read(), 0.0
        enough = float("inf") if self._options.finds else wanted
        while journal.ended < enough and time.monotonic() < end and not self.storm.error:
            time.sleep(0.2)
            journal = self._reader.read()
            if self._options.finds and time.monotonic() >= look_at:
                look_at = time.monotonic() + 2
                if self._has_found(journal):
                    break
        self.seconds = time.monotonic() - self.begun
        self.storm.stop()
        killed = self._contenders.stop(PATIENCE)
        found = [] if self._options.finds else self._left(killed)
        journal = self._reader.read()
        verdict = check(journal, self._store.in_order)
        if self.storm.error:
            found.append(self._violation("test", f"a fault could not be brought about: {self.storm.error!r}"))
        if journal.ended < wanted and not self._options.finds:
            found.append(self._violation("progress", f"only {journal.ended} holds in {self.seconds:.0f} s"))
        return journal, verdict._replace(violations=verdict.violations + found)

    @staticmethod
    def _violation(law, text, *whos):
        return Violation(law, now(), text, whos)

    def _left(self, killed):
        """Law 5: nobody, and nothing in the store."""
        found = [self._violation("stuck", f"did not even end on SIGTERM: {who}", who.split(":")[0]) for who in killed]
        try:
            wait_until(lambda: not marked(self._klock.mark), timeout=10, what="no process is left")
        except AssertionError as error:
            found.append(self._violation("orphan", f"{error}: {marked(self._klock.mark)}"))
        left = self._clear_store()
        # A majority does not wait for a stray vote to run out. The entry of that vote goes with the next hold after it.
        if self._options.store == "redlock" and left and all(violation.law == "left" for violation in left):
            left = self._clear_store()
        return found + left

    def _clear_store(self):
        """Who takes each name once more clears away who has died."""
        found = []
        items = {name for hold in self._reader.read().holds.values() if hold.name != disks.NAME for name in hold.list}
        for host in {self._store.user(host): host for host in range(plan.HOSTS)}.values():
            for name in plan.ITEMS if self._options.contenders == "pools" else [*plan.NAMES, *sorted(items)]:
                done = self._klock.start_program(*self._klock_of(host), "run", "--wait", "10", name, "--", "true")
                if done.wait(20) != 0:
                    found.append(self._violation("stuck", f"{name} can't be taken: {done.status} {done.err}"))
        if listed := self._listed():
            found.append(self._violation("left", f"klock list shows {listed}"))
        left = self._store.leftovers()
        if left:
            found.append(self._violation("left", f"in the store: {left}"))
        return found

    def _listed(self):
        """A sleeping waiter that could not leave the queue, or whose leaving a crash has undone, is listed until its next look
        is overdue. It keeps nobody out meanwhile."""
        end = time.monotonic() + (LONGEST_SLEEP if self._store.awake_waiters else 0)
        while True:
            locks = json.loads(self._klock.run("list", "--json").out.strip() or "[]")
            if not locks or any(lock["holders"] for lock in locks) or time.monotonic() >= end:
                return locks
            time.sleep(0.2)

    def end(self):
        for pulse in self._pulses:
            pulse.kill()
            pulse.wait()
        faults.send(signal.SIGKILL, *(process.pid for process in marked(self._klock.mark)))
        self._store.end()


def summary(options, test, journal, verdict):
    kinds = ", ".join(f"{kind} {count}" for kind, count in sorted(test.storm.kinds.items()))
    excused = ", ".join(f"{reason} {count}" for reason, count in sorted(verdict.excused.items())) or "none"
    return (f"fault.{options.store}, {options.contenders}, seed {options.seed}: {journal.begun} holds, {journal.ended} to their end, in "
            f"{test.seconds:.0f} s; {sum(test.storm.kinds.values())} faults ({kinds}); excused: {excused}; "
            f"{len(verdict.violations)} violations")


def explain(journal, violation):
    holds = [journal.holds[who] for who in violation.whos if who in journal.holds]
    begin = min([hold.begin or violation.ns for hold in holds] + [violation.ns]) - 2_000_000_000
    lines = journal.timeline(begin, violation.ns + 1_000_000_000, {hold.who for hold in holds})
    return f"{violation.law}: {violation.text}\n{lines}"


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--store", choices=STORES, required=True)
    parser.add_argument("--contenders", choices=CONTENDERS, default="runs")
    parser.add_argument("--klock", default=f"{BUILD}/klock")
    parser.add_argument("--job", default=f"{BUILD}/tests/fault/klock_fault_job")
    parser.add_argument("--clock", default=f"{BUILD}/tests/fault/klock_fault_clock.so")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--holds", type=int, default=300)
    parser.add_argument("--limit", type=float, default=3600)
    parser.add_argument("--finds", choices=["exclusion", "fence", "order", "idle", "orphan", "truth", "outage", "item",
                                            "stale", "dropped", "lingers", "repeated"])
    parser.add_argument("--without", nargs="+", default=[])
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    # Nothing frozen may stay behind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    leave_terminal()
    os.umask(0o022)  # for a second user
    directory = tempfile.mkdtemp(prefix="klock-fault-")
    test = None
    try:
        test = Test(options, directory)
        journal, verdict = test.run()
    finally:
        if test:
            test.end()
        if not options.keep:
            shutil.rmtree(directory, ignore_errors=True)
    print(summary(options, test, journal, verdict))
    if options.keep:
        print(f"the journal: {test.path}")
    if options.finds:
        hits = [violation for violation in verdict.violations if violation.law == options.finds]
        print(explain(journal, hits[0]) if hits else f"no violation of '{options.finds}' was found")
        return 0 if hits else 1
    for violation in verdict.violations[:5]:
        print(explain(journal, violation))
    if verdict.violations:
        print(f"again: fault.py --store {options.store} --contenders {options.contenders} --seed {options.seed} "
              f"--holds {options.holds}")
    return 1 if verdict.violations else 0


if __name__ == "__main__":
    sys.exit(main())
