# SPDX-License-Identifier: MIT
"""The work of tests/make-sample. pytest runs it, because its fixtures start the servers."""
import contextlib
import json
import os
import pathlib
import socket
import time

import pytest
from support import dumps, snapshots, stored_facts

SETTINGS = ['prefix = "app:"', 'ttl = "2m"', 'store-timeout = "7s"', 'wait = "10m"', "conflict-exit-code = 9", "max-waiters = 20",
            'overdue = "6h"', 'signal = "INT"', 'kill-after = "20s"', "tree = true", 'on-lost = "warn"', 'on-gone = "reclaim"',
            'if-unavailable = "wait"', 'once-ttl = "7d"', "skip-exit-code = 3", 'max-hold = "8h"', 'message = "see the runbook"',
            'record-command = "full"', 'group = "batch"']


def save(name, text):
    path = pathlib.Path(__file__).with_name("samples") / os.environ["KLOCK_SAMPLE"] / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(text + "\n")


@pytest.mark.parametrize("kind", snapshots.KINDS)
def test_save_store(request, kind):
    assert socket.gethostname() == stored_facts.HOST, "use tests/make-sample"
    store = snapshots.open_store(request, kind, {})
    # As on a real host, root's first run makes the directory of all users.
    if (*store.other_users, store.klock)[0].run("run", "first", "true").status == 78:
        pytest.skip("this klock lacks the store")
    facts = {}
    for name, fact in stored_facts.FACTS.items():
        with contextlib.suppress(stored_facts.Lacking):
            facts[name] = fact.make(store)
    if kind == "redis" and "Witness" in facts:
        save("redis.jsonl", dumps.dump(store.klock, "--record-output").strip())
    save(f"{kind}.json", json.dumps({"facts": facts, "entries": store.dump(), "time": int(time.time()) + 1,
                                     "boot_ns": time.clock_gettime_ns(time.CLOCK_BOOTTIME), "boot_id": snapshots.boot_id()}, indent=1))


def test_save_configuration(on_local, tmp_path):
    def is_accepted(line):
        (tmp_path / "klock.toml").write_text(line)
        return on_local.run("list", "--config", str(tmp_path / "klock.toml")).status != 78

    save("klock.toml", "\n".join(filter(is_accepted, SETTINGS)))
