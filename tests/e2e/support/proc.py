# SPDX-License-Identifier: MIT
"""Looks at processes through /proc, and waits for things with a deadline."""
import contextlib
import fcntl
import os
import re
import signal
import termios
import time
from typing import NamedTuple

SLOW = float(os.environ.get("KLOCK_TEST_SLOW", "1"))
KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))


def wait_until(condition, timeout=5.0, what="the condition", pause=0.005):
    """Polls until `condition()` is true and returns its value; fails after `timeout` seconds (times SLOW)."""
    begun = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - begun
        assert waited < timeout * SLOW, f"{what}: not within {timeout * SLOW:g} s"
        # The longer it takes the rarer the looks, as other tests want the processors too.
        time.sleep(max(pause, min(waited / 10, 0.05)))


def holds_for(condition, seconds):
    """True if `condition()` is true at every look during `seconds`."""
    end = time.monotonic() + seconds
    while (begun := time.monotonic()) < end:
        if not condition():
            return False
        # A look that starts klock would otherwise keep a processor busy.
        time.sleep(min(max(0.005, 4 * (time.monotonic() - begun)), 0.05))
    return True


class Process(NamedTuple):
    pid: int
    comm: str
    state: str
    ppid: int
    pgrp: int
    session: int


def process(pid):
    text = memory_of(pid, "stat").decode(errors="replace")
    if not text:
        return None
    head, tail = text.split("(", 1)[1].rsplit(")", 1)
    state, ppid, pgrp, session = tail.split(None, 4)[:4]
    return Process(int(pid), head, state, int(ppid), int(pgrp), int(session))


def _living(pids):
    return [p for p in map(process, pids) if p and p.state not in "ZX"]


def _all_pids():
    """Without the kernel's threads, which are most of the processes of a small machine."""
    of_kernel = memory_of(2, "task/2/children").decode().split() if memory_of(2, "comm") == b"kthreadd\n" else ()
    return sorted(filter(str.isdigit, set(os.listdir("/proc")).difference(of_kernel)), key=int)


def processes():
    return _living(_all_pids())


def alive(pid):
    p = process(pid)
    return p is not None and p.state not in "ZX"


def _threads(pid):
    try:
        return os.listdir(f"/proc/{pid}/task")
    except OSError:
        return []


def is_frozen(pid):
    """Whether no thread of the process can run."""
    return all(thread.state in "Tt" for thread in _living(_threads(pid)))


def children(pid):
    lists = (memory_of(pid, f"task/{thread}/children") for thread in _threads(pid))
    return _living(sorted(int(child) for listed in lists for child in listed.split()))


def descendants(pid):
    found, todo = [], [pid]
    while todo:
        mine = children(todo.pop())
        found += mine
        todo += [p.pid for p in mine]
    return found


def group(pgid):
    return [p for p in processes() if p.pgrp == pgid]


def guard_of(klock_pid):
    """The guard process of a klock, or None."""
    return next((p.pid for p in children(klock_pid) if p.comm == "lock-guard"), None)


def command_of(klock_pid):
    """The command's process, or None."""
    guard = guard_of(klock_pid)
    return next((p.pid for p in children(guard) if p.comm != "lock-guard"), None) if guard else None


def marked(mark):
    """Live processes that were started with `mark` in their environment, and those that descend from them."""
    return _living(pid for pid in _all_pids() if mark.encode() in memory_of(pid, "environ"))


def wipe_out(running):
    """Ends a run as a host ends that loses power: neither klock nor its guard says goodbye."""
    guard, command = guard_of(running.pid), command_of(running.pid)
    # Not the guard first: the kernel lets what is stopped go on when its parent has died.
    os.kill(running.pid, signal.SIGSTOP)
    os.kill(guard, signal.SIGKILL)
    os.kill(running.pid, signal.SIGKILL)
    running.wait()
    wait_until(lambda: not alive(guard) and not alive(command), what="the command has died with its guard")


def leave_terminal():
    """klock behaves differently in the foreground of a terminal, so what we start must not inherit the user's. Ctrl-C still
    reaches us. The leader of a session would hang the terminal up."""
    if os.getsid(0) != os.getpid():
        with contextlib.suppress(OSError), open("/dev/tty", "rb", buffering=0) as terminal:
            fcntl.ioctl(terminal, termios.TIOCNOTTY)


def close_terminal(tty):
    """Ends the program on it, however long the system takes for that: pexpect's own way gives up after a tenth of a
    second."""
    if tty.ptyproc.fileobj.closed:
        return
    if tty.isalive():
        tty.kill(signal.SIGKILL)
        wait_until(lambda: not tty.isalive(), timeout=20, what="the program has ended")
    tty.close()


def memory_of(pid, name):
    """A raw file of /proc/PID, empty when the process is gone."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read()
    except OSError:
        return b""


def status_field(pid, name):
    for line in memory_of(pid, "status").decode().splitlines():
        if line.startswith(name + ":"):
            return line.split(":", 1)[1].strip()
    return ""
