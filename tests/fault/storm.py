# SPDX-License-Identifier: MIT
"""Brings the faults of the plan about, one after another, and undoes them."""
import heapq
import queue
import threading
import time
from collections import Counter

import batches
import faults
import plan
import scripts
from clocks import STEPS
from contenders import Snapshot
from support.proc import wait_until


def as_prey(runs):
    snapshot = Snapshot()
    if runs and runs[0].step.parallel:
        return [prey for run in runs for prey in batches.as_prey(run, snapshot)]
    return [(scripts.Prey if run.step.script else faults.Prey)(run, snapshot) for run in runs]


class Storm(threading.Thread):
    def __init__(self, seed, store, clocks, disks, contenders, writer, klock_of, weights, without):
        """`klock_of(host)`: the words that call klock as an administrator there.
        `weights`: of the faults that befall the contenders' processes. `without`: kinds of faults that are left out."""
        super().__init__(daemon=True)
        self._clocks, self._disks = clocks, disks
        weights = {**({"step_clock": 4} if clocks else {}), **weights, **store.weights}
        self._plan = plan.faults(seed, {kind: weight for kind, weight in weights.items() if kind not in without},
                                 {**faults.LENGTHS, **batches.LENGTHS, **store.lengths})
        self._store, self._contenders, self._writer, self._klock_of = store, contenders, writer, klock_of
        self._over, self._undo, self._count = threading.Event(), [], 0
        self._cut = set()  # hosts
        # Of its own for the faults of the store, as a server takes its time. A server dies with the thread that has started
        # it (setpriv --pdeathsig), so this one never ends.
        self._befalling, self._orders = threading.Event(), queue.SimpleQueue()
        threading.Thread(target=self._befall_all, daemon=True).start()
        self.kinds, self.error = Counter(), None

    def run(self):
        try:
            for fault in self._plan:
                if not self._rest(time.monotonic() + fault.gap_ms / 1000):
                    break
                if fault.kind == "step_clock":
                    self._step_clock(fault)
                elif fault.kind == "slow_flush":
                    self._slow_flush(fault)
                elif fault.kind == "fade":
                    self._fade()
                elif fault.kind in (*self._store.on_hosts, *self._store.links):
                    self._cut_off(fault)
                elif fault.kind in self._store.weights:
                    self._befall(fault)
                else:
                    self._strike(fault)
        except Exception as error:  # pylint: disable=broad-except
            self.error = error
        self._undo_all()

    def _undo_all(self):
        """Also after an error, or the clean-up would have to get through the faults."""
        self._over.set()
        while self._undo:
            self._note_error(self._undo_next)
        self._note_error(lambda: wait_until(lambda: not self._befalling.is_set(), timeout=180, what="the store is as it was"))

    def _note_error(self, step):
        try:
            step()
        except Exception as error:  # pylint: disable=broad-except
            self.error = self.error or error

    def _rest(self, until):
        """Undoes what is due meanwhile; False: it is over."""
        while True:
            due = min(until, self._undo[0][0]) if self._undo else until
            if self._over.wait(max(due - time.monotonic(), 0)):
                return False
            if due == until:
                return True
            self._undo_next()

    def _undo_next(self):
        _, number, undo = heapq.heappop(self._undo)
        then = undo()  # a fault may have a second part
        if then:
            self._undo_later(*then, number)
        else:
            self._writer.note("over", number)

    def _note(self, kind, target):
        self._count += 1
        self.kinds[kind] += 1
        self._writer.note("fault", self._count, kind, target)
        return self._count

    def _strike(self, fault):
        prey = [one for one in as_prey(self._contenders.runs()) if one.suits(fault.kind)]
        if not prey:
            return
        chosen = prey[int(fault.target ** 2 * len(prey))]  # rather the first: whose turn it is, for instance
        for one in faults.with_others(fault.kind, chosen, prey):
            self._strike_one(fault, one)

    def _strike_one(self, fault, chosen):
        number = self._note(fault.kind, chosen.run.who)
        chosen.run.hit.add(fault.kind)
        if fault.kind == "drain":
            undo = batches.drain(chosen.run, self._klock_of(chosen.run.host), self._writer.note)
        else:
            undo = faults.strike(fault.kind, chosen, lambda host: [*self._klock_of(host), "force-release", "--yes"])
        self._writer.note("struck", number)
        if undo:
            self._undo_later(fault.length_ms, undo, number)
        else:
            self._writer.note("over", number)

    def _undo_later(self, msec, undo, number):
        heapq.heappush(self._undo, (time.monotonic() + msec / 1000, number, undo))

    def _cut_off(self, fault):
        """A host; one fault at a time for each."""
        host = int(fault.target * plan.HOSTS)
        if host in self._cut:
            return
        self._cut.add(host)
        number = self._note(fault.kind, f"host{host}")
        undo = getattr(self._store, "begin_" + fault.kind)(host)
        self._undo_later(fault.length_ms, lambda: self._join(host, undo), number)

    def _step_clock(self, fault):
        host, way = divmod(int(fault.target * plan.HOSTS * len(STEPS)), len(STEPS))
        number = self._note("step_clock", f"host{host}")
        self._undo_later(fault.length_ms, self._clocks.begin_step(host, STEPS[way]), number)

    def _slow_flush(self, fault):
        host = int(fault.target * plan.HOSTS)
        if not self._disks.is_slow(host):
            number = self._note(fault.kind, f"host{host}")
            self._undo_later(fault.length_ms, self._disks.begin_slow_flush(host), number)

    def _join(self, host, undo):
        undo()
        self._cut.discard(host)

    def _fade(self):
        """The host of a waiter that will hold for long becomes slow, and falls silent for longer than the lease as soon as
        the command runs: the last that was confirmed was confirmed late."""
        run = next((one.run for one in as_prey(self._contenders.runs()) if one.waits and
                    one.run.step.hold_ms > 1.5 * one.run.step.ttl_ms and one.run.host not in self._cut), None)
        if not run:
            return
        self._cut.add(run.host)
        run.hit.add("fade")
        number = self._note("fade", f"host{run.host}")
        slow = self._store.begin_delay(run.host, run.step.ttl_ms * 4 // 10)
        limit = time.monotonic() + 8

        def look():
            if run.popen.poll() is not None or time.monotonic() > limit:
                return 0, lambda: self._join(run.host, slow)
            if not any(one.holds for one in as_prey([run])):
                return 50, look
            dark = self._store.begin_blackhole(run.host)
            return 1.5 * run.step.ttl_ms, lambda: self._join(run.host, dark)
        self._undo_later(50, look, number)

    def _befall(self, fault):
        """One at a time."""
        if self._befalling.is_set():
            return
        self._befalling.set()
        self._orders.put((self._note(fault.kind, "server"), fault))

    def _befall_all(self):
        while True:
            number, fault = self._orders.get()
            try:
                undo = getattr(self._store, "begin_" + fault.kind)()
                self._writer.note("struck", number)
                self._over.wait(fault.length_ms / 1000)
                undo()
                self._writer.note("over", number)
            except Exception as error:  # pylint: disable=broad-except
                self.error = error
            self._befalling.clear()

    def stop(self):
        self._over.set()
        self.join()
