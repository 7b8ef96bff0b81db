# SPDX-License-Identifier: MIT
"""The disks of the hosts, whose flushes are slow (disk.c): a fault that excuses nothing."""
import pathlib
import threading

from plan import CONTENDERS, Step
from support.proc import holds_for, wait_until

NAME = "bulk"
ITEMS = 800
BYTES_A_SECOND = 125_000
CALL = Step(NAME, "exclusive", ttl_ms=3000, hold_ms=1, kind="plain", tree=False, wait=None, limit=None, pause_ms=0, parallel=4)
PATIENCE = 120  # seconds


class Disks:
    def __init__(self, directory):
        self._directory = directory

    def _path(self, host):
        return pathlib.Path(self._directory, f"slow-disk{host}")

    def environment(self, host):
        """The library is that of the clocks."""
        return {"KLOCK_FAULT_DISK": str(self._path(host))}

    def is_slow(self, host):
        return self._path(host).exists()

    def begin_slow_flush(self, host):
        self._path(host).touch()
        return self._path(host).unlink


def flush_slowly_on_a_narrow_link(count, contenders, store, disks, writer, reader):
    """Before the storm, whose lists are short, and whose narrow links excuse much, as they begin at any time. A host has more
    items than it can renew over a link that keeps its rate. Its flush lasts for three leases, and then until a second host has
    run out of items. Returns when both have ended; the checker judges. `count` numbers the calls of this function."""
    items = [f"{count}-{number}" for number in range(ITEMS)]

    def start(host):
        thread = threading.Thread(target=contenders.run, args=(CONTENDERS + host, count, CALL, items), daemon=True)
        thread.start()
        return thread

    def have_all_begun():
        return len({hold.name for hold in reader.read().holds.values() if hold.name.startswith(f"{NAME}:{count}-")}) == ITEMS

    undo = {"steady_narrow": store.begin_narrow(0, BYTES_A_SECOND), "slow_flush": disks.begin_slow_flush(0)}
    for kind in undo:
        writer.note("fault", f"{kind}{count}", kind, "host0")
    calls = [start(0)]
    assert holds_for(calls[0].is_alive, 3 * CALL.ttl_ms / 1000), "the first call has not waited for its flush"
    calls.append(start(1))
    wait_until(have_all_begun, timeout=PATIENCE, what="all items have begun", pause=0.1)
    for kind in "slow_flush", "steady_narrow":
        undo[kind]()
        writer.note("over", f"{kind}{count}")
        wait_until(lambda: not any(call.is_alive() for call in calls), timeout=PATIENCE, what="both calls have ended")
