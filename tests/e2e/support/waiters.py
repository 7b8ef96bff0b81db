# SPDX-License-Identifier: MIT
"""Queues in which some waiters are frozen."""
import signal

from .proc import SLOW, process, wait_until

LEASE = ("--ttl", "120s")  # no look that a waiter makes anyway comes to the rescue
MODES = {"x": (), "s": ("--shared",), "p": ("--slots", "1")}


def freeze(waiter):
    wait_until(lambda: process(waiter.pid).state == "S", what="it has written its record, and sleeps")
    waiter.send(signal.SIGSTOP)
    wait_until(lambda: process(waiter.pid).state == "T", what="it is stopped")


class Row:
    """Waiters for the lock n, a letter of MODES for each; capitals are frozen. Each writes down its number, and does `then`."""

    def __init__(self, klock, letters, then="true"):
        self._path = f"{klock.directory}/served"
        klock.let("served")
        self.waiters = []
        for number, letter in enumerate(letters):
            self.waiters.append(klock.start("run", *LEASE, *MODES[letter.lower()], "n", "--", "sh", "-c",
                                            f"echo {number} >>served; {then}"))
            wait_until(lambda: klock.waiters("n") == len(self.waiters), timeout=10, what="it is queued")
        self.frozen = [number for number, letter in enumerate(letters) if letter.isupper()]
        self.running = [number for number, letter in enumerate(letters) if letter.islower()]
        for number in self.frozen:
            freeze(self.waiters[number])

    def served(self):
        with open(self._path, encoding="ascii") as file:
            return [int(line) for line in file]

    def await_running(self, seconds=0):
        """A second for each frozen one, and `seconds`; only what the machine may add is stretched."""
        limit = len(self.frozen) + seconds + (1 + len(self.running) / 5) * SLOW
        wait_until(lambda: len(self.served()) == len(self.running), timeout=limit / SLOW, what="those who run are served")
        return self.served()

    def thaw(self):
        for number in self.frozen:
            self.waiters[number].send(signal.SIGCONT)
        assert [waiter.wait() for waiter in self.waiters] == [0] * len(self.waiters)
        assert sorted(self.served()) == list(range(len(self.waiters)))
