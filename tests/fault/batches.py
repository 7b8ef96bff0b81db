# SPDX-License-Identifier: MIT
"""Calls of `klock each` as contenders: their lists, their processes as prey, and the laws of items."""
import copy
import json
import signal
import subprocess
import threading
import time

import faults
from newest import forgot, is_disturbed, was_stopped_by_a_fault
from tolerances import MSEC, stalled

WEIGHTS = {"drain": 30, **{kind: weight for kind, weight in faults.WEIGHTS.items() if "waiter" not in kind}}
# In ms; a drain is waited for after that time.
LENGTHS = {"drain": (3500, 4000), "far": (2000, 6000), "narrow": (2000, 6000), "slow_flush": (1500, 6000)}
KILLED = -9
DRAINED_WITHIN = 2000 * MSEC
LONGEST_AHEAD = 1000 * MSEC


def inbox():
    """Ten items come in each second, and each stays for three seconds."""
    newest = int(time.monotonic() * 10)
    return [str(number) for number in range(newest - 30, newest)]


class Prey(faults.Prey):
    """A call with its own guard, or with the guard of one item. Either way `command` is that of an item."""

    def __init__(self, run, snapshot, guard):
        super().__init__(run, snapshot)
        self._look = type(snapshot)
        guards = [one.pid for one in snapshot.children(run.pid) if one.comm == "lock-guard"]
        commands = [command for pid in guards for command in snapshot.children(pid)[:1] if command.comm != "lock-guard"]
        own = [command for command in commands if command.ppid == guard]
        self.guard, self.is_item, self.holds = guard, bool(own), bool(commands)
        self.command, self.group = next(((command.pid, command.pgrp) for command in own or commands), (None, None))

    def strike(self, kind):
        if kind not in ("freeze_host", "kill_host"):
            return super().strike(kind)
        faults.send(signal.SIGSTOP, self.klock)
        guards = [one.pid for one in self._look().children(self.klock)]
        faults.send(signal.SIGSTOP, *guards)
        frozen = self._look()
        groups = [command.pgrp for guard in guards for command in frozen.children(guard) if command.pgrp == command.pid]

        def send(number):
            faults.send(number, *guards)
            for group in groups:
                faults.send_group(number, group)
            faults.send(number, self.klock)
        send(signal.SIGKILL if kind == "kill_host" else signal.SIGSTOP)
        return None if kind == "kill_host" else lambda: send(signal.SIGCONT)

    def suits(self, kind):
        """The processes of a call guard each other, so a second fault might leave nobody to stop a command."""
        return not self.run.hit - {"drain"} and super().suits(kind)


def drain(run, klock, note):
    """Drains the call `run` in a thread, and returns what waits for that. `klock`: the words that call klock on its host."""
    def ask(*words):
        return subprocess.run([*klock, *words, "--store-timeout", "1", run.step.name], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False)

    def drain_call():
        for lock in json.loads(ask("status", "--json").stdout or "[]"):
            for call in (holder["id"] for holder in lock["holders"] if holder["pid"] == run.pid):
                if ask("each", "--drain", "--id", call, "-n").returncode == 75:
                    note("drained", run.who)
                done = ask("each", "--drain", "--id", call, "-w", "3")
                if (done.returncode, done.stderr) == (0, ""):
                    note("left", run.who)

    thread = threading.Thread(target=drain_call)
    thread.start()
    return thread.join


def as_prey(run, snapshot):
    return [Prey(run, snapshot, one.pid) for one in snapshot.children(run.pid) if one.comm == "lock-guard"]


def runs_of_items(journal):
    """{name: its runs, oldest first}. Each has the facts of its call, and the times of its command."""
    found = {}
    for command in sorted((hold for hold in journal.holds.values() if hold.begin is not None), key=lambda hold: hold.begin):
        run = copy.copy(journal.holds[command.who.split("/")[0]])
        run.name, run.fence, run.begin, run.last, run.end = command.name, command.fence, command.begin, command.last, command.end
        found.setdefault(run.name, []).append(run)
    return found


def turns(runs):
    """The runs of one item, with all attempts of a call as one: the item keeps its lock between them."""
    found = {}
    for run in runs:
        turn = found.setdefault((run.who, run.fence), copy.copy(run))
        turn.last, turn.end = run.last, run.end
    return list(found.values())


def was_frozen(journal, run):
    """A whole host may be frozen between the start of a command and its first record."""
    return any(fault.kind == "freeze_host" and fault.target == run.who and fault.begin < run.begin for fault in journal.faults.values())


def was_taken_before_late_mark(journal, run, own, ns):
    """A call that has lost its lease writes the mark later, when another call may have taken the lock ahead already."""
    was_busy = any(hold.who.startswith(run.who + "/") and hold.begin and hold.begin < ns for hold in journal.holds.values())
    return (was_busy and run.begin < ns + LONGEST_AHEAD + stalled(journal, ns, run.begin) and
            all(was_stopped_by_a_fault(journal, earlier) for earlier in own if earlier.end and earlier.end < ns))


def may_lack_mark(journal, run, ns):
    """Whether a fault excuses that the item of `run`, which has succeeded, has neither its lock nor its mark at `ns`. A fault
    does so only if it has met the item's lease, or the lease of its call that was running by then. A slow flush never does."""
    turn = copy.copy(run)
    turn.start, turn.exit = max(run.start, run.begin - LONGEST_AHEAD - run.ttl), min(run.exit, ns)
    return (run.limit and run.status != 0) or was_stopped_by_a_fault(journal, turn) or forgot(journal, run.start, ns)


def violations_of_drain(journal, run):
    """A drain is no excuse in violations(), so the running items of a drained call must get their marks."""
    if run.drained and run.begin > run.drained + DRAINED_WITHIN + stalled(journal, run.drained, run.begin):
        if not is_disturbed(journal, run, run.begin):
            yield "drain", run.begin, f"{run} began long after its call was drained", (run.who,)
    if run.left and run.last > run.left and not forgot(journal, run.start, run.left):
        yield "drain", run.last, f"{run} lived longer than the wait of --drain", (run.who,)


def violations(journal, runs):
    """(law, when, text, whos). `runs` is the result of runs_of_items()."""
    complete = [(call.exit, name) for call in journal.holds.values() if call.status == 0 for name in call.list]
    for ns, name in complete + journal.marked:
        own = runs.get(name, [])
        if not any(run.end and run.end < ns for run in own):
            yield "truth", ns, f"{name} counts as done, and has not succeeded", tuple(run.who for run in own)
        for run in own:
            if run.begin > ns and not (forgot(journal, own[0].start, run.begin) or was_frozen(journal, run) or
                                       was_taken_before_late_mark(journal, run, own, ns)):
                yield "repeated", run.begin, f"{run} began after its mark", (run.who,)
    for own in runs.values():
        for a, b in zip(own, own[1:]):
            if a.end and not may_lack_mark(journal, a, b.begin) and not (b.fence < a.fence and is_disturbed(journal, b, b.begin)):
                yield "repeated", b.begin, f"{b} began after the undisturbed success of {a}", (a.who, b.who)
        for index, run in enumerate(own):
            attempts = [earlier for earlier in own[:index] if earlier.who == run.who]
            if len(attempts) > run.retries or any(earlier.end or earlier.fence != run.fence for earlier in attempts):
                yield "repeated", run.begin, f"{run} ran again in one call, and is no retry", (run.who,)
            yield from violations_of_drain(journal, run)
            if run.status != KILLED and run.last > run.exit:
                yield "orphan", run.last, f"{run} lived longer than its call", (run.who,)
