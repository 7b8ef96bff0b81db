# SPDX-License-Identifier: MIT
"""The laws of --latest and --replace. The journal does not show when a run arrived at the store, only the times between which
it must have. So a law counts as violated only if it is for every order of arrival that these times allow."""
from idle import RECOVERY
from plan import SUPERSEDED
from tolerances import LOSES_DATA, MSEC, PROMPT, disturbs_store, is_starved, queued, stalled

FORCED = 79
LEAVES_WITHIN = 2000 * MSEC


def is_disturbed(journal, hold, end):
    """Whether a fault befell it or its way to the store, from its start until `end`. A drain harms nothing."""
    return any((fault.target == hold.who and fault.begin <= end and fault.kind != "drain") or
               (disturbs_store(fault, hold.who) and fault.meets(hold.start - RECOVERY // 5, end))
               for fault in journal.faults.values())


def arrived_by(journal, hold):
    """The latest time of its arrival. The request of one that has ended may still be on its way."""
    usual = hold.start + queued(journal)
    usual += 5 * stalled(journal, hold.start, usual + PROMPT)
    if is_disturbed(journal, hold, usual):
        return hold.begin or hold.exit + RECOVERY
    return min(usual, hold.begin or hold.exit)


def forgot(journal, begin, end):
    return any(fault.kind in LOSES_DATA and fault.meets(begin, end) for fault in journal.faults.values())


def is_late(journal, hold, since, allowed, until):
    return until - since > allowed + 5 * stalled(journal, since, until) and not is_disturbed(journal, hold, until)


def after_a_newer_one(journal, a, b, b_arrived):
    """What `a` does wrong, given that `b` arrived later."""
    if a.begin and b.begin and a.begin > b.begin and a.fence > b.fence and not forgot(journal, a.start, a.begin):
        yield "stale", a.begin, f"{a} ran after {b}, which is newer"
    if is_disturbed(journal, b, b_arrived) or not (b.begin or b.status == SUPERSEDED):
        return
    if is_late(journal, a, b_arrived, LEAVES_WITHIN, a.begin or a.exit):
        yield "lingers", b_arrived, f"{a} still waited long after {b} had come"
    if (a.begin and b.begin and a.newest == b.newest == "replace" and not is_disturbed(journal, b, a.last) and
            is_late(journal, a, max(b_arrived, a.begin), LEAVES_WITHIN + a.kill_after + PROMPT, a.last)):
        yield "lingers", b_arrived, f"{a} still ran long after {b} had come to replace it"


def was_stopped_by_a_fault(journal, hold):
    """A forced release may hit the holder after the one that it was meant for."""
    return (is_disturbed(journal, hold, hold.exit) or is_starved(journal, hold.start, hold.exit, 100 * MSEC) or
            any(fault.kind == "force" and fault.meets(hold.start, hold.exit) for fault in journal.faults.values()))


def violations(journal, holds):
    """(law, when, text, whos), of the holds of one lock and one user."""
    rivals = [hold for hold in holds if hold.newest]
    arrived = {hold.who: arrived_by(journal, hold) for hold in rivals}
    for a in holds if rivals else ():
        # A store that has lost its record may learn it again from an older run whose clock is ahead.
        maybe_newer = [b for b in rivals if a.newest and b is not a and b.start < a.exit and
                       (arrived[b.who] > a.start or (b.exit > a.start and forgot(journal, b.start, a.exit)))]
        if a.status == SUPERSEDED and not maybe_newer:
            yield "dropped", a.exit, f"{a} was superseded, and nobody is newer", (a.who,)
        replaced = a.newest == "replace" and any(b.newest == "replace" for b in maybe_newer)
        if a.status == FORCED and not replaced and not was_stopped_by_a_fault(journal, a):
            yield "dropped", a.exit, f"{a} was stopped, and nobody may replace it", (a.who,)
        for b in rivals if a.newest else ():
            if arrived[a.who] < b.start < a.exit:
                for law, ns, text in after_a_newer_one(journal, a, b, arrived[b.who]):
                    yield law, ns, text, (a.who, b.who)
