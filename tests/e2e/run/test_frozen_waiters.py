# SPDX-License-Identifier: MIT
"""A frozen waiter costs those behind it a second at most, however many there are, and gets its turn when it runs again."""
import time

import pytest
from support.proc import SLOW, holds_for, wait_until, wipe_out
from support.runner import let_go
from support.waiters import LEASE, Row, freeze

pytestmark = pytest.mark.deep


@pytest.mark.parametrize("letters", ["XXXXxx", "xPPpSx"])
def test_those_who_run_are_served_in_their_order(store, letters):
    holder = store.hold("n", *LEASE)
    row = Row(store, letters)
    let_go(holder)
    assert row.await_running() == row.running
    row.thaw()
    assert store.is_free("n")


def test_readers_pass_frozen_writers_together(store):
    holder = store.hold("n", "--shared", *LEASE)
    row = Row(store, "XXsss", then="until [ -e end ]; do sleep 0.05; done")
    let_go(holder)
    assert sorted(row.await_running()) == row.running
    store.let("end")
    row.thaw()


def test_a_writer_who_cannot_get_in_is_not_taken_for_frozen(store):
    assert store.run("run", "--shared", "--min-hold", "10m", "n", "--", "true").status == 0
    row = Row(store, "xs")
    assert holds_for(lambda: not row.served(), 2.5)


def test_the_holder_dies(store):
    holder = store.hold("n", *LEASE)
    heir = store.start("run", "--ttl", f"{SLOW + 1:g}s", "n", "--", "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: store.waiters("n") == 1, timeout=10, what="it is queued")
    others = []
    for _ in range(3):
        others.append(store.start("run", *LEASE, "n", "--", "true"))
        wait_until(lambda: store.waiters("n") == 1 + len(others), timeout=10, what="it is queued")
    for waiter in others[:2]:
        freeze(waiter)
    let_go(holder)
    wait_until(lambda: "up" in heir.out, what="the first waiter has it")
    wipe_out(heir)
    assert others[2].wait(6) == 0


def test_newcomers_who_do_not_wait_get_past_them(store):
    holder = store.hold("n", *LEASE)
    row = Row(store, "XX")
    before = time.monotonic()
    let_go(holder)
    wait_until(lambda: store.run("run", "-n", "n", "--", "true").status == 0, timeout=4, what="one gets it", pause=0.1)
    assert time.monotonic() - before > 1  # they had their turns
    assert store.run("run", "-n", "n", "--", "true").status == 0
    row.thaw()


def test_frozen_ones_at_the_end_of_a_long_queue(store):
    holder = store.hold("n", *LEASE)
    row = Row(store, "x" * 36 + "XXx")
    let_go(holder)
    assert row.waiters[35].wait(30) == 0
    assert row.waiters[-1].wait(1 + 2 / SLOW) == 0
    row.thaw()


def test_a_waiter_far_back_between_frozen_ones_keeps_its_turn(on_local):
    """It sleeps until the ninth waiter before it leaves, or the one just before it. Both are frozen."""
    holder = on_local.hold("n")
    row = Row(on_local, "x" * 72 + "X" + "x" * 7 + "Xxx")
    let_go(holder)
    assert row.await_running() == row.running
    row.thaw()


def test_another_program_releases(on_redis, client):
    client.set("klock:n", "theirs")
    row = Row(on_redis, "Xx")
    client.delete("klock:n")
    assert row.await_running(1) == row.running
    row.thaw()


def test_a_local_waiter_is_listed_while_it_checks_a_reservation(on_local):
    assert on_local.run("acquire", "--for", "2h", "n").status == 0
    waiter = on_local.start_program("strace", "-e", "fcntl,inotify_init1", "-e", "inject=fcntl:delay_exit=30ms",
                                    on_local.path, "run", "n", "true")
    wait_until(lambda: on_local.waiters("n"), what="it has a ticket")
    counts = set()
    wait_until(lambda: counts.add(on_local.waiters("n")) or "inotify_init1" in waiter.err, what="it has seen the reservation")
    assert counts == {1}
    assert on_local.run("force-release", "--yes", "n").status == 0 and waiter.wait() == 0
