# SPDX-License-Identifier: MIT
"""Before the storm: a row of frozen waiters, and one behind them that runs. In the storm leases are so short, and so much is
excused, that it would seldom show if he had to wait for the end of a lease."""
import signal
import threading

import faults
from contenders import Snapshot
from plan import CONTENDERS, HOSTS, Step
from support.proc import process, wait_until

NAME = "row"
FROZEN = 4
WAITER = Step(NAME, "exclusive", ttl_ms=30_000, hold_ms=2, kind="plain", tree=False, wait=None, limit=None, pause_ms=0)
HOLDER = WAITER._replace(hold_ms=600_000, kind="polite")
PATIENCE = 40  # seconds


def freeze_a_row(contenders, klock, writer, reader):
    """All are of the first host, as `klock` is. Returns when all have ended; the checker judges."""
    threads = []

    def start(step, is_there):
        number = CONTENDERS + HOSTS * len(threads)
        threads.append(threading.Thread(target=contenders.run, args=(number, 0, step), daemon=True))
        threads[-1].start()
        run = wait_until(lambda: contenders.run_of(number), timeout=PATIENCE, what="it is started")
        wait_until(lambda: is_there(run), timeout=PATIENCE, what="it has its place")
        return run

    holder = start(HOLDER, lambda run: reader.read().holds[run.who].begin)
    waiters = [start(WAITER, lambda _: klock.waiters(NAME) == len(threads) - 1) for _ in range(FROZEN + 1)]
    for run in waiters[:FROZEN]:
        writer.note("fault", run.who, "freeze_waiters", run.who)
        faults.send(signal.SIGSTOP, run.pid)
        wait_until(lambda pid=run.pid: process(pid).state == "T", timeout=PATIENCE, what="it is stopped")
        writer.note("struck", run.who)
    faults.send(signal.SIGTERM, Snapshot().command(holder).pid)
    threads[-1].join(PATIENCE)
    for run in waiters[:FROZEN]:
        faults.send(signal.SIGCONT, run.pid)
        writer.note("over", run.who)
    wait_until(lambda: not any(thread.is_alive() for thread in threads), timeout=PATIENCE, what="the thawed are served")
