# SPDX-License-Identifier: MIT
"""The checker finds each law violated once, and lets a good journal pass."""
import re

from checker import check
from journal import Journal

MODES = {"x": "exclusive", "s": "shared", "p": "slots"}


def hold(who, mode, start, begin, last, fence, end=True, status=42, left=None):
    """Times in ms. Its klock ends just after it, or at `left`."""
    job = f"n {MODES[mode]} {fence} 1"
    lines = [f"start {start}000000 {who} n {MODES[mode]} 1000 333", f"begin {begin}000000 {who} {job}",
             f"{'end' if end else 'alive'} {last}000000 {who} {job}"]
    return lines + ([f"exit {left or last + 1}000000 {who} {status}"] if status is not None else [])


def fault(number, kind, target, begin, end=None, struck=None):
    return ([f"fault {begin}000000 {number} {kind} {target}"] + ([f"over {end}000000 {number}"] if end else []) +
            ([f"struck {struck}000000 {number}"] if struck else []))


def found(*parts):
    journal = Journal()
    for part in parts:
        journal.feed(part)
    return [violation.law for violation in check(journal).violations]


def test_a_good_journal_passes():
    assert found(hold("c0.0", "x", 0, 10, 20, 5), hold("c1.0", "s", 5, 30, 60, 6), hold("c2.0", "s", 6, 31, 50, 7),
                 hold("c3.0", "p", 7, 32, 50, 8), hold("c4.0", "p", 8, 33, 50, 9), hold("c5.0", "x", 9, 70, 80, 10)) == []


def test_two_at_once():
    assert found(hold("c0.0", "x", 0, 10, 30, 5), hold("c1.0", "x", 0, 20, 40, 6)) == ["exclusion"]
    assert found(hold("c0.0", "s", 0, 10, 30, 5), hold("c1.0", "x", 0, 20, 40, 6)) == ["exclusion"]
    assert found(hold("c0.0", "x", 0, 10, 30, 5), hold("c1.0", "p", 0, 20, 40, 6)) == ["exclusion"]


def test_one_that_was_killed_lived_until_its_last_sign_of_life():
    first = hold("c0.0", "x", 0, 10, 30, 5, end=False, status=137)
    assert found(first, hold("c1.0", "x", 0, 29, 40, 6)) == ["exclusion"]
    assert found(first, hold("c1.0", "x", 0, 31, 40, 6)) == []


def test_one_slot_too_many():
    three = [hold(f"c{i}.0", "p", 0, 10 + i, 30, 5 + i) for i in range(3)]
    assert found(*three) == ["exclusion"] and found(*three[:2]) == []


def test_the_fence():
    assert found(hold("c0.0", "x", 0, 10, 20, 6), hold("c1.0", "x", 0, 30, 40, 5)) == ["fence"]
    assert found(hold("c0.0", "x", 0, 10, 20, 6), hold("c1.0", "x", 0, 30, 40, 6)) == ["fence"]
    assert found(hold("c0.0", "s", 0, 10, 20, 6), hold("c1.0", "x", 0, 30, 40, 5)) == ["fence"]
    assert found(hold("c0.0", "s", 0, 10, 20, 6), hold("c1.0", "s", 0, 30, 40, 5)) == [], "granted together"


def test_a_loss_excuses_the_fence_of_who_began_late():
    holds = hold("c0.0", "x", 0, 20, 25, 6), hold("c1.0", "x", 0, 30, 40, 5)
    assert found(*holds, fault(1, "wipe", "server", 12, 14)) == [], "c1.0 acquired before it"
    assert found(*holds, fault(1, "wipe", "server", 26, 27)) == ["fence"], "c0.0 had the lock before it"


def test_a_clock_that_stepped_excuses_no_fence():
    step = fault(1, "step_clock", "host0", 25)
    holds = hold("c0.0", "x", 0, 10, 20, 6), hold("c1.0", "x", 0, 30, 40, 5)
    assert found(*holds, step) == ["fence"]


def test_the_order_of_service():
    late = hold("c0.0", "x", 0, 700, 720, 9)
    assert found(hold("c1.0", "x", 400, 600, 650, 5), late) == ["order"]
    assert found(hold("c1.0", "x", 100, 600, 650, 5), late) == [], "who knows who was first"
    assert found(hold("c1.0", "x", 400, 600, 650, 5), late, fault(1, "freeze_waiter", "c0.0", 10, 400)) == []
    assert found(hold("c1.0", "x", 400, 600, 650, 5), late, fault(1, "freeze_waiter", "c7.0", 10, 400)) == ["order"]
    assert found(hold("c1.0", "x", 400, 600, 650, 5), late, fault(1, "cut", "host0", 10, 11)) == []
    assert found(hold("c1.0", "x", 400, 600, 650, 5), late, fault(1, "cut", "host2", 10, 11)) == ["order"]


def test_lost_data_excuses_no_more_than_the_lease():
    wipe = fault(1, "wipe", "server", 20, 28, 25)
    younger = hold("c1.0", "x", 0, 30, 2000, 6)
    assert found(hold("c0.0", "x", 0, 10, 900, 5), younger, wipe) == []
    assert found(hold("c0.0", "x", 0, 10, 1100, 5), younger, wipe) == ["exclusion"]
    late = hold("c0.0", "x", 0, 700, 900, 690_000), hold("c1.0", "x", 0, 800, 2000, 790_000)
    assert found(*late, wipe) == ["exclusion"], "it came after"
    slow = hold("c0.0", "x", 0, 700, 900, 10_000), hold("c1.0", "x", 0, 600, 800, 590_000)
    assert found(*slow, wipe) == [], "acquired before, and begun late"
    frozen = fault(1, "freeze_master", "server", 20, 200, 21)
    assert found(hold("c0.0", "x", 0, 26, 1150, 5), younger, frozen) == [], "the old one goes on"
    assert found(hold("c0.0", "x", 0, 10, 900, 5), younger, fault(1, "restart", "server", 20, 25)) == ["exclusion"]
    assert found(hold("c0.0", "x", 0, 10, 900, 6), hold("c1.0", "x", 0, 950, 990, 5), wipe) == ["fence"]


def test_a_frozen_host_excuses_until_it_is_thawed():
    frozen = fault(1, "freeze_host", "c0.0", 20, 3000)
    younger = hold("c1.0", "x", 0, 2000, 2900, 6)
    assert found(hold("c0.0", "x", 0, 10, 3100, 5), younger, frozen) == []
    assert found(hold("c0.0", "x", 0, 10, 4100, 5), younger, frozen) == ["exclusion"]
    assert found(hold("c0.0", "x", 0, 10, 3100, 5), younger, fault(1, "freeze_klock", "c0.0", 20, 3000)) == ["exclusion"]


def test_a_stall_excuses_what_it_is_long():
    younger = hold("c1.0", "x", 0, 1000, 1200, 6)
    assert found(hold("c0.0", "x", 0, 10, 1050, 5), younger, ["stall 1060000000 60000000"]) == []
    assert found(hold("c0.0", "x", 0, 10, 1080, 5), younger, ["stall 1060000000 60000000"]) == ["exclusion"]


def test_orphans():
    assert found(hold("c0.0", "x", 0, 10, 30, 5, left=25)) == ["orphan"]
    killed = hold("c0.0", "x", 0, 10, 5000, 5, end=False, status=137, left=25)
    assert found(killed, fault(1, "kill_klock", "c0.0", 25, 26)) == ["orphan"]
    assert found(killed, fault(1, "kill_klock", "c0.0", 4000, 4001)) == []


def test_the_status_of_a_command_that_did_not_end():
    assert found(hold("c0.0", "x", 0, 10, 30, 5, end=False)) == ["truth"]
    assert found(hold("c0.0", "x", 0, 10, 30, 5, end=False, status=79)) == []


def behind_two_frozen(begin, frozen_at=50):
    """The lock is free from 100 ms on."""
    parts = [hold("c0.0", "x", 0, 10, 100, 5), hold("c3.0", "x", 30, begin, begin + 10, 6)]
    for i in 1, 2:
        parts += [hold(f"c{i}.0", "x", 20, 9000 + 20 * i, 9010 + 20 * i, 6 + i),
                  fault(i, "freeze_waiters", f"c{i}.0", frozen_at, 9000, struck=frozen_at + 1)]
    return parts


def test_a_lock_lies_free_for_a_second_for_each_frozen_waiter():
    assert found(*behind_two_frozen(3000)) == []
    assert found(*behind_two_frozen(3200)) == ["idle"]
    assert found(hold("c0.0", "x", 0, 10, 100, 5), hold("c1.0", "x", 20, 1200, 1210, 6)) == ["idle"]


def test_what_excuses_a_lock_that_seems_to_lie_free():
    assert found(*behind_two_frozen(4000), ["stall 2000000000 300000000"]) == []
    assert found(*behind_two_frozen(4000), fault(3, "lose_answers", "host0", 90, 200)) == []
    assert found(*behind_two_frozen(4000, frozen_at=101)) == []  # one of them may have it


def test_no_fault_of_postgresql_excuses_an_overlap():
    holds = hold("c0.0", "x", 0, 10, 900, 5), hold("c1.0", "x", 0, 100, 120, 6)
    for kind in "crash_server", "terminate_sessions", "promote_standby", "promote_stale_standby":
        assert found(*holds, fault(1, kind, "server", 20, 25, 21)) == ["exclusion"]


def passed_behind(ahead, at):
    """So many are served until about 1000 ms. The waiter behind them is passed `at` that time."""
    first = [hold(f"c{i}.0", "x", 0, 10 + 990 * bool(i) + 10 * i, 995 + 10 * bool(i) + 10 * i, 5 + i) for i in range(ahead + 1)]
    return [*first, hold("c20.0", "x", 500, at + 20, at + 30, 31), hold("c21.0", "x", 900, at, at + 10, 30)]


def test_only_a_waiter_that_is_far_back_may_be_passed_in_its_sleep():
    awake = ["awake 0 8"]
    assert found(*passed_behind(8, 1200), awake) == []
    assert found(*passed_behind(8, 1200)) == ["order"], "a store whose waiters never sleep"
    assert found(*passed_behind(7, 1200), awake) == ["order"]
    assert found(*passed_behind(8, 3000), awake) == ["idle", "order"], "its sleep is over"


def test_waiters_for_a_pool_are_ahead_in_the_queue_of_an_item_that_they_do_not_get():
    def named(name, lines):
        return [line.replace(" n ", f" {name} ") for line in lines]

    def behind_waiters_of(pool):
        holder, *ahead, sleeper, passer = passed_behind(8, 1200)
        lines = ["awake 0 8", *named("n:1", holder + sleeper + passer), *named(f"{pool}:0", hold("c30.0", "x", 0, 10, 995, 4))]
        for number, (start, *rest) in enumerate(ahead, 1):
            lines += [*named(pool, [start]), f"items 0 c{number}.0 2", *named(f"{pool}:0", rest)]
        return lines
    assert found(behind_waiters_of("n")) == []
    assert found(behind_waiters_of("other")) == ["order"]


def test_users_share_the_lock_but_neither_fences_nor_queue():
    other = ["user 0 c1.0 65534"]
    assert found(hold("c0.0", "x", 0, 10, 30, 5), hold("c1.0", "x", 0, 20, 40, 6), other) == ["exclusion"]
    overtaken = hold("c0.0", "x", 0, 600, 610, 5), hold("c1.0", "x", 400, 500, 510, 6)
    assert found(*overtaken) == ["order", "fence"] and found(*overtaken, other) == []


def test_a_healthy_server_is_never_unreachable():
    distant = ["latency 0 80"]
    gave_up = ["start 0 c0.0 n exclusive 1000 333", "exit 900000000 c0.0 69"]
    holder, unlocked = hold("c1.0", "x", 0, 10, 1000, 5), hold("c0.0", "x", 0, 900, 950, 0)
    for hurried in gave_up, unlocked:
        assert found(distant, holder, hurried) == ["outage"]
        assert found(distant, holder, hurried, fault(1, "freeze_waiter", "c0.0", 20, 800)) == []
        assert found(distant, holder, hurried, fault(1, "freeze_waiter", "c2.0", 20, 800)) == ["outage"]
        assert found(distant, holder, hurried, ["stall 800000000 600000000"]) == []
        assert found(distant, holder, hurried, ["stall 800000000 100000000"]) == ["outage"]


def test_a_step_may_outlive_its_shell_but_not_its_hold():
    forced = hold("c0.0", "x", 0, 10, 300, 5, end=False, status=143, left=20) + ["script 0 c0.0 bash pipeline False"]
    assert found(forced, hold("c1.0", "x", 0, 310, 320, 6)) == []
    assert found(forced, hold("c1.0", "x", 0, 30, 40, 6), fault(1, "force", "c0.0", 15, 25)) == ["exclusion"]


def of_pool(who, items, item, start, begin, last, fence):
    first, *rest = hold(who, "x", start, begin, last, fence)
    return [first, f"items {start}000000 {who} {items}", *(line.replace(" n ", f" n:{item} ") for line in rest)]


def test_one_item_twice():
    assert found(of_pool("c0.0", 2, 0, 0, 10, 30, 5), of_pool("c1.0", 2, 1, 0, 20, 40, 6)) == []
    assert found(of_pool("c0.0", 2, 0, 0, 10, 30, 5), of_pool("c1.0", 2, 0, 0, 20, 40, 6)) == ["exclusion"]
    assert found(of_pool("c0.0", 2, 2, 0, 10, 30, 5)) == ["item"]


def test_an_item_lies_idle_while_somebody_waits_for_the_pool():
    def waits_until(msec):
        return found(of_pool("c0.0", 2, 0, 0, 10, msec, 5), of_pool("c1.0", 2, 1, 0, 10, 20, 6),
                     of_pool("c2.0", 2, 0, 15, msec + 5, msec + 10, 7), of_pool("c3.0", 2, 1, 9000, 9010, 9020, 8))
    assert waits_until(900) == [] and waits_until(3000) == ["idle"]


def given(option, lines):
    return [*lines, f"newest 0 {lines[0].split()[2]} {option}"]


def superseded(who, start, left):
    return given("latest", [f"start {start}000000 {who} n exclusive 1000 333", f"exit {left}000000 {who} 43"])


def test_a_frozen_waiter_runs_after_a_newer_one():
    frozen, newer = fault(1, "freeze_waiter", "c0.0", 500, 3000), given("latest", hold("c1.0", "x", 1000, 2000, 2010, 5))
    older = given("latest", hold("c0.0", "x", 0, 3010, 3020, 6))
    assert found(frozen, newer, superseded("c0.0", 0, 3010)) == []
    assert found(frozen, newer, older) == ["stale"]
    assert found(frozen, newer, older, fault(2, "wipe", "server", 2500, 2600, 2500)) == []
    assert found(fault(1, "freeze_waiter", "c0.0", 5, 3000), newer, older) == []  # it may have arrived only afterwards


def test_the_newest_is_dropped():
    assert found(superseded("c0.0", 0, 1200), superseded("c1.0", 1000, 1500)) == ["dropped"]
    assert found(superseded("c0.0", 0, 700), hold("c1.0", "x", 500, 510, 520, 5)) == ["dropped"]


def test_an_older_waiter_lingers():
    holder, newer = hold("c2.0", "x", 0, 1, 5000, 4), given("latest", hold("c1.0", "x", 1000, 5010, 5020, 5))
    assert found(holder, newer, superseded("c0.0", 10, 2500)) == []
    assert found(holder, newer, superseded("c0.0", 10, 4000)) == ["lingers"]


def test_who_may_be_replaced():
    def stopped(older, newer, at=1500, status=79):
        return found(given(older, hold("c0.0", "x", 0, 10, at, 5, status=status)),
                     given(newer, hold("c1.0", "x", 1000, at + 10, at + 20, 6)))
    assert stopped("replace", "replace") == []
    assert stopped("latest", "replace") == stopped("replace", "latest") == ["dropped"]
    assert stopped("replace", "replace", 6000, 42) == ["lingers"] and stopped("latest", "replace", 6000, 42) == []


def call(who, left, status, *runs):
    """A call of `klock each` for the item a. Each run is (begin, last, whether it succeeds)."""
    lines = [f"start 0 {who} n exclusive 1000 333", f"list 0 {who} a", f"exit {left}000000 {who} {status}"]
    for begin, last, succeeds in runs:
        job = f"{who}/{begin} n:a exclusive {begin} 1"
        lines += [f"begin {begin}000000 {job}", f"{'end' if succeeds else 'alive'} {last}000000 {job}"]
    return lines


def test_an_item_may_be_repeated_after_a_failure_or_a_death_before_its_mark():
    assert found(call("c0.0", 21, 123, (10, 20, False)), call("c1.0", 41, 0, (30, 40, True)), call("c2.0", 42, 0)) == []
    assert found(call("c0.0", 21, -9, (10, 20, True)), fault(1, "kill_host", "c0.0", 20), call("c1.0", 41, 0, (30, 40, True))) == []


def test_an_item_that_runs_twice_at_once_or_outlives_its_call_is_found():
    assert found(call("c0.0", 50, 123, (10, 35, False)), call("c1.0", 41, 0, (30, 40, True))) == ["exclusion"]
    assert found(call("c0.0", 15, 79, (10, 20, False))) == ["orphan"]


def test_an_item_that_starts_after_its_mark_or_again_in_one_call_is_found():
    again = call("c1.0", 41, 0, (30, 40, True))
    assert found(call("c0.0", 50, 75, (10, 20, True)), again) == ["repeated"]
    assert found(call("c0.0", 21, -9, (10, 20, True)), fault(1, "kill_host", "c0.0", 20), ["marked 25000000 n a"], again) == ["repeated"]
    assert found(call("c0.0", 50, 0, (10, 20, False), (30, 40, True))) == ["repeated"]


def test_a_finished_item_that_is_repeated_is_found_unless_a_fault_has_met_its_lease():
    def repeated(*faults):
        return found(call("c0.0", 20_000, 0, (9000, 9010, True)), call("c1.0", 12_011, 0, (12_000, 12_010, True)), *faults)

    assert repeated(fault(1, "narrow", "host0", 9500, 11_000)) == []
    assert repeated(fault(1, "slow_flush", "host0", 1, 19_000), fault(2, "steady_narrow", "host0", 1, 21_000)) == ["repeated"]
    assert repeated(fault(1, "narrow", "host0", 100, 2000)) == ["repeated"]
    assert repeated(fault(1, "narrow", "host0", 13_000, 15_000)) == ["repeated"]
    assert repeated(fault(1, "narrow", "host2", 9500, 11_000)) == ["repeated"]


def test_a_retry_needs_the_option_an_earlier_failure_and_the_same_hold():
    def retried(*runs):
        lines = call("c0.0", 90, 123, *runs)
        return [*(re.sub(r"exclusive \d+ 1$", "exclusive 5 1", line) for line in lines), "retries 0 c0.0 1"]

    twice = (10, 20, False), (50, 60, False)
    assert found(retried(*twice)) == []
    assert found(retried(*twice, (70, 80, False))) == ["repeated"]
    assert "repeated" in found(retried((10, 20, True), (50, 60, False)))
    assert found(call("c0.0", 90, 123, *twice), ["retries 0 c0.0 1"]) == ["repeated"]
    assert found(retried(*twice), call("c1.0", 41, 123, (30, 40, False))) == ["exclusion"]


def test_only_an_item_that_was_taken_ahead_may_start_just_after_the_late_mark_of_a_disturbed_call():
    late = call("c0.0", 26, 79, (10, 20, True)), ["marked 25000000 n a"]
    busy = ["begin 22000000 c1.0/22 n:b exclusive 22 1", "end 29000000 c1.0/22 n:b exclusive 22 1"]
    frozen = fault(1, "freeze_klock", "c0.0", 20)
    assert found(*late, frozen, call("c1.0", 41, 0, (30, 40, True)), busy) == []
    assert found(*late, frozen, call("c1.0", 1200, 0, (1100, 1110, True)), busy) == ["repeated"]
    assert "repeated" in found(*late, call("c1.0", 41, 0, (30, 40, True)), busy)


def test_status_0_without_the_success_of_an_item_is_found():
    assert found(call("c0.0", 21, 0, (10, 20, False))) == ["truth"]
    assert found(call("c0.0", 15, 0), call("c1.0", 21, 0, (10, 20, True))) == ["truth"]


def test_a_drained_call_may_finish_its_item_but_neither_start_late_nor_outlast_the_wait():
    drained = [*fault(1, "drain", "c0.0", 5), "drained 8000000 c0.0"]
    assert found(call("c0.0", 5001, 75, (1900, 5000, True)), drained, ["left 5001000000 c0.0"]) == []
    assert found(call("c0.0", 5001, 75, (2100, 5000, True)), drained) == ["drain"]
    assert found(call("c0.0", 5001, 75, (10, 5000, True)), drained, ["left 4000000000 c0.0"]) == ["drain"]
    assert found(call("c0.0", 21, 75, (10, 20, True)), drained, call("c1.0", 41, 0, (30, 40, True))) == ["repeated"]
