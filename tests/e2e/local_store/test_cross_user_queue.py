# SPDX-License-Identifier: MIT
"""A waiter that runs keeps its place behind frozen waiters, also if another user has the lock during its turn."""
import signal

import pytest
from support.proc import holds_for
from support.runner import let_go
from support.waiters import Row, freeze

TURN = 0.7  # seconds


def line_up(host, letters):
    """Nobody's waiters, at the moment when the lock has become free."""
    host.nobody.directory = str(host.work)  # where the row writes down who is served
    (host.work / "served").touch()
    (host.work / "served").chmod(0o666)
    holder = host.nobody.hold("n")
    row = Row(host.nobody, letters)
    let_go(holder)
    return row


def interrupt_the_turns(host, row):
    """Root takes the free lock, and keeps it until the turns of the whole row would be over."""
    other = host.root.hold("n")
    served = row.served()
    assert holds_for(lambda: row.served() == served, len(row.waiters) * TURN)
    let_go(other)


@pytest.mark.parametrize("options", [["-n"], []])
def test_a_newcomer_does_not_pass_a_running_waiter(host, options):
    row = line_up(host, "XXXx")
    assert host.nobody.run("run", "-n", "n", "--", "true").status == 75  # this starts the turns
    interrupt_the_turns(host, row)
    late = host.nobody.run("run", *options, "n", "--", "grep", "-x", "3", "served")
    assert late.status in ((0, 75) if options else (0,))
    assert row.await_running() == row.running
    row.thaw()


def test_a_waiter_that_missed_the_other_user_does_not_pass_a_running_waiter(host):
    row = line_up(host, "XXXxx")
    assert holds_for(lambda: not row.served(), TURN)  # both count the turns by now
    freeze(row.waiters[4])
    interrupt_the_turns(host, row)
    row.waiters[4].send(signal.SIGCONT)
    assert row.await_running() == row.running
    row.thaw()
