# SPDX-License-Identifier: MIT
"""A frozen waiter who could not get in anyway does not keep out those who could. One who runs does."""
import signal

import pytest
from support.proc import SLOW, holds_for, wait_until
from support.runner import let_go
from support.waiters import LEASE, MODES, Row, freeze

pytestmark = pytest.mark.deep


def reader_gets_in(klock):
    return klock.run("run", "--shared", "-n", "n", "--", "true").status == 0


@pytest.mark.parametrize("held, letters, comes", [("s", "X", "s"), ("s", "XX", "p"), ("p", "P", "s")])
def test_each_frozen_writer_delays_a_newcomer_by_a_second(store, held, letters, comes):
    holder = store.hold("n", *MODES[held], *LEASE)
    row = Row(store, letters)
    late = store.start("run", *MODES[comes], *LEASE, "n", "--", "true")
    assert late.wait(1 + len(letters) / SLOW) == 0
    assert reader_gets_in(store)  # and only once
    let_go(holder)
    row.thaw()


def test_a_waiter_behind_a_frozen_writer_gets_a_freed_slot(store):
    store.hold("n", "--shared", *LEASE)
    slot = store.hold("n", *MODES["p"], *LEASE)
    row = Row(store, "Xp")
    let_go(slot)
    assert row.await_running() == row.running


def test_a_reader_passes_a_frozen_klock_acquire(store):
    store.hold("n", "--shared", *LEASE)
    writer = store.start("acquire", *LEASE, "n")
    wait_until(lambda: store.waiters("n") == 1, timeout=10, what="it is queued")
    freeze(writer)
    wait_until(lambda: reader_gets_in(store), timeout=3, what="a reader passes", pause=0.1)
    writer.send(signal.SIGKILL)  # thawed he might get the lock, for as long as pytest lives


def test_a_thawed_writer_keeps_its_place_in_the_queue(store):
    holder = store.hold("n", "--shared", *LEASE)
    row = Row(store, "X")
    wait_until(lambda: reader_gets_in(store), timeout=3, what="a reader passes", pause=0.1)
    row.waiters[0].send(signal.SIGCONT)
    wait_until(lambda: not reader_gets_in(store), what="he keeps readers out again")
    late = store.start("run", "--shared", *LEASE, "n", "--", "test", "-s", "served")
    wait_until(lambda: store.waiters("n") == 2, timeout=10, what="it is queued")
    let_go(holder)
    assert late.wait() == 0


def test_a_running_writer_behind_a_frozen_one_is_not_passed(store):
    store.hold("n", "--shared", *LEASE)
    row = Row(store, "Xxs")
    assert holds_for(lambda: not reader_gets_in(store) and not row.served(), 3)


def test_a_waiter_for_a_slot_is_not_taken_for_frozen(store):
    store.hold("n", *MODES["p"], *LEASE)
    row = Row(store, "ps")
    assert holds_for(lambda: not row.served(), 2)


def test_waiters_stop_probing_a_writer_that_runs(on_redis, client):
    def are_quiet():
        entries = client.hgetall("{klock:n}:waiters")  # each look changes one
        return len(entries) == 2 and holds_for(lambda: client.hgetall("{klock:n}:waiters") == entries, 4)

    on_redis.hold("n", "--shared", *LEASE)
    Row(on_redis, "xs")
    wait_until(are_quiet, timeout=10, what="both sleep")
