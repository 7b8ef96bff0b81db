# SPDX-License-Identifier: MIT
"""Law 5: "who is gone, frozen or cut off delays nobody for longer than a second". Finds the times at which a lock lay free for
longer than that explains, while somebody waited for it who was well."""
from plan import QUEUED_ITEMS, SUPERSEDED
from tolerances import MSEC, NETWORK_FAULTS, PROMPT, STORE_FAULTS, stalled

TURN = 1000 * MSEC
# After a fault of the store or the network: until requests have timed out and all have found the server again.
RECOVERY = 5000 * MSEC
POLL = 1000 * MSEC  # the longest pause of a waiter for a large pool
FREEZES = ("freeze_waiter", "freeze_waiters")
ORDERLY = (0, 42, SUPERSEDED, 75)  # statuses of a klock or a script that has left nothing behind


def only_waited(fault, victim, holds):
    """Whether it is sure that he was not frozen between getting the lock and starting his command: another one had it."""
    return fault.kind in FREEZES and any(
        hold.mode == "exclusive" and hold is not victim and hold.user == victim.user and hold.begin is not None and
        hold.begin <= fault.begin and fault.struck <= hold.last for hold in holds)


def maybe_taken(journal, name, holds, faults):
    """(begin, end) of all times at which somebody may have had the lock, if only by a lease that he has left behind."""
    lease = max(hold.ttl for hold in holds)
    its_own = [hold for hold in holds if hold.name == name]
    for hold in holds:
        if hold.begin is not None and hold.name == name:
            yield hold.begin, hold.last
        if hold.status not in ORDERLY:
            yield hold.begin or hold.exit, hold.exit + lease
    for fault in faults:
        if not only_waited(fault, journal.holds[fault.target], its_own):
            yield fault.begin, fault.end + lease
    for fault in journal.faults.values():
        if fault.kind in STORE_FAULTS or fault.kind in NETWORK_FAULTS:
            yield fault.begin, fault.end + lease + RECOVERY


def gaps(times):
    last = 0
    for begin, end in sorted(times):
        if begin > last:
            yield last, begin
        last = max(last, end)


def waits_in_vain(journal, name):
    """(who waited, from when, until when, how many were frozen), once for each time that it lay free for too long."""
    holds = [hold for hold in journal.holds.values() if hold.name == name or name in hold.items]
    whos = {hold.who for hold in holds}
    faults = [fault for fault in journal.faults.values() if fault.target in whos]
    hit = {fault.target for fault in faults}
    for free, taken in gaps(maybe_taken(journal, name, holds, faults)):
        if taken - free <= PROMPT:
            continue
        frozen = sum(fault.meets(free, taken) for fault in faults)
        for hold in holds:
            allowed = frozen * TURN + PROMPT + (POLL if len(hold.items) > QUEUED_ITEMS else 0)
            begin, end = max(free, hold.start), min(taken, hold.begin or hold.exit)
            # A machine that keeps the pulse waiting keeps klock waiting several times: at each step of a hand-over.
            if hold.who not in hit and end - begin > allowed and end - begin > allowed + 5 * stalled(journal, begin, end):
                yield hold, begin, end, frozen
                break
