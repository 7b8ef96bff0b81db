# SPDX-License-Identifier: MIT
"""What `status`, `jobs` and `watch` show of a batch, without its list."""
import contextlib
import datetime
import json
import re
import signal
import socket
import time

import pytest
from support import each, every_kind, shells
from support.each import await_output
from support.every_kind import on
from support.proc import wait_until, wipe_out
from support.records import jobs, pause, story
from support.reports import WORK, await_counts, batch, below_row, counts, failed_items, result
from support.runner import SHORT_LEASE
from support.screens import ScreenTerminal

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
DISMISSAL = "a failure stays until its item is done; to dismiss them: klock jobs --forget --failed n"


def metrics(klock):
    lines = klock.run("jobs", "--prometheus").out.splitlines()
    return {line.partition("{")[0]: float(line.rpartition(" ")[2]) for line in lines if not line.startswith("#")}


def check_running_batch(klock):
    call = await_output(each.start(klock, ["a", "bad one", "b", "slow/../x y", "c"], *WORK), ["slow/../x", "y"])
    await_counts(klock, 2, 5, 1)
    (failure,) = batch(klock)["failures"]
    failed_at = datetime.datetime.fromisoformat(failure.pop("time")).timestamp()
    assert failure == {"item": "bad one", "lock": "n:bad%20one", "host": socket.gethostname(), "cause": "exit 3", "output": None}
    assert abs(failed_at - time.time()) < 60 and batch(klock)["remaining_ms"] > 0
    assert re.fullmatch(r"n: held, shared .*\n  2 of 5 done, 1 failed, about \w+ to go\n  running on \S+ for \w+: slow/../x y\n"
                        rf"  failed on \S+ at [-: \d]+: bad one: exit 3\n  {DISMISSAL}\n  held by .*\n    id .*; has done 2 items\n",
                        klock.run("status", "n").out)
    assert result(klock) == "2/5" and jobs(klock)["n"]["batch"]["failed"] == 1 and story(klock) == ["running"]
    line, last = below_row(klock)
    assert (line.split(": ", 1)[1], last) == ("bad one: exit 3", DISMISSAL)
    assert "bad one: exit 3" in klock.run("jobs", "--check", "--failed").out
    assert klock.run("jobs", "--failed", "--names").out == "n\n"
    assert metrics(klock).items() >= {"klock_batch_items": 5, "klock_batch_items_done": 2, "klock_batch_items_failed": 1,
                                      "klock_job_failed": 1}.items()
    assert re.search(r"^n +shared .* 2/5 +1 +\w+ +\[####\.{6}\]$", klock.run("watch", "--once", env={"COLUMNS": "200"}).out, re.M)
    assert not any("batch" in lock for words in (["list"], ["status"]) for lock in json.loads(klock.run(*words, "--json").out))
    call.send(signal.SIGTERM)
    assert call.wait() == 143 and counts(klock) == (2, 5, 2) and failed_items(klock) == ["slow/../x y", "bad one"]
    assert batch(klock)["remaining_ms"] is None and "klock_batch_items" not in metrics(klock)
    assert klock.run("jobs", "--forget", "n").status == 0 and batch(klock) is None


@on("local", "redis", "postgres", "default", "sentinel", "cluster")
def test_a_running_batch_shows_its_counts_and_its_running_and_failed_items_everywhere(anywhere):
    check_running_batch(anywhere)


def test_a_running_batch_shows_the_same_behind_pgbouncer(on_pgbouncer):
    check_running_batch(on_pgbouncer)


@three_kinds
def test_a_failed_call_names_its_failed_items_until_they_are_done_though_an_empty_list_succeeds(anywhere):
    items = [f"bad{number}" for number in range(21)]
    assert each.run(anywhere, ["a", *items], *WORK).status == 123
    assert counts(anywhere) == (1, 22, 21) and failed_items(anywhere) == items[::-1] and below_row(anywhere)[21:] == [DISMISSAL]
    shown = anywhere.run("status", "n")
    assert shown.status == 1 and re.findall(r"bad\d+|and \d+ more", shown.out) == [*items[:-6:-1], "and 16 more"]
    assert anywhere.run("run", "--once", "done", "n:bad20", "true").status == 0
    assert failed_items(anywhere) == items[-2::-1] and batch(anywhere)["failed"] == 20
    assert each.run(anywhere, [], "true").status == 0
    assert failed_items(anywhere) == items[-2::-1] and jobs(anywhere)["n"]["state"] == "failed"
    assert each.run(anywhere, items, "true").status == 0
    assert batch(anywhere) is None and jobs(anywhere)["n"]["batch"] is None and "bad" not in anywhere.run("status", "n").out


@three_kinds
def test_a_call_that_a_pause_has_ended_shows_its_left_items_and_keeps_the_earlier_failures(anywhere):
    assert each.run(anywhere, "z", "true").status == 0 and each.run(anywhere, ["bad"], *WORK).status == 123
    anywhere.hold("n:busy")
    call = each.start(anywhere, ["a", "busy"], "-E", "0", each.ECHO)
    await_output(call, "a")
    pause(anywhere)
    assert call.wait() == 0 and result(anywhere) == "1 left" and story(anywhere) == ["paused", "exit 0", "exit 123"]
    assert counts(anywhere) == (1, 2, 1) and ", 1 left after " in anywhere.run("status", "n").out
    assert each.run(anywhere, "bcd", "true").status == 75 and counts(anywhere) == (1, 2, 1), "a refused call stores nothing"


@three_kinds
def test_an_item_that_has_failed_here_and_is_done_elsewhere_is_done_but_the_call_fails(anywhere):
    call = await_output(each.start(anywhere, ["bad", "slow"], *WORK), ["slow"])
    assert each.run(anywhere, ["bad"], "true").status == 0
    anywhere.let("slow")
    assert call.wait() == 123 and counts(anywhere) == (2, 2, 0)
    assert below_row(anywhere) == ["its failed items have been done since"]
    assert "1 done now, 1 done before or by others, 0 failed, 0 left" in jobs(anywhere)["n"]["runs"][0]["output"]


def test_beyond_a_hundred_failures_the_oldest_are_only_counted(on_local):
    assert each.run(on_local, range(130), "false").status == 123
    assert counts(on_local) == (0, 130, 130) and failed_items(on_local) == [str(number) for number in range(129, 29, -1)]
    assert below_row(on_local)[100:] == ["and 30 more failed", DISMISSAL]


@three_kinds
def test_long_and_hostile_items_are_shown_escaped_and_found_by_their_locks(anywhere):
    items = [b"\x1b[2J'\"\\ \n\xff %41 \xc3\xa4", b"x" * 4096]
    assert each.run(anywhere, b"\0".join(items), "-0", "--once", "Mä\"rz", "false").status == 123
    planned = json.loads(each.run(anywhere, b"\0".join(items), "-0", "--dry-run", "--json").out)
    long, hostile = batch(anywhere)["failures"]
    assert (hostile["item"], hostile["lock"], long["lock"]) == (planned[0]["item"], planned[0]["name"], planned[1]["name"])
    assert re.fullmatch(r"x+\.\.\.", long["item"])
    for words in ["status", "n"], ["jobs", "--failed"]:
        assert ": \\x1B[2J'\"\\ \\x0A\\xFF %41 ä: exit 1\n" in anywhere.run(*words).out
    assert anywhere.run("run", "--once", "Mä\"rz", long["lock"], "true").status == 0 and counts(anywhere) == (0, 2, 1)


def test_the_failure_of_a_version_ends_with_the_mark_of_that_version(on_local, tmp_path):
    (file := tmp_path / "a.csv").touch()
    assert each.run(on_local, [file, tmp_path], "--changed", "false").status == 123 and counts(on_local) == (0, 2, 2)
    item, _ = json.loads(each.run(on_local, [file, tmp_path], "--changed", "--dry-run", "--json").out)
    assert on_local.run("run", "--once", item["once"], item["name"], "true").status == 0
    assert failed_items(on_local) == [str(tmp_path)]


def test_a_report_has_no_word_of_a_command_that_cannot_be_started(on_local):
    assert each.run(on_local, "a", "--", "./secret-{}").status == 123
    assert failed_items(on_local) == ["a"] and "secret" not in on_local.run("jobs", "--json").out


@pytest.mark.deep
@three_kinds
def test_a_call_that_only_waits_for_its_item_counts_the_marks_of_others_in_any_order(anywhere):
    items = ["slow", *range(2500)]
    await_output(each.start(anywhere, items, *WORK), ["slow"])
    await_counts(anywhere, 0, 2501, 0)
    assert batch(anywhere)["remaining_ms"] is None
    assert each.run(anywhere, [*range(30), *range(1500, 1520)], "-P2", "true").status == 0
    await_counts(anywhere, 50, 2501, 0)
    assert "; has done 0 items\n" in anywhere.run("status", "n").out


@pytest.mark.deep
@three_kinds
def test_of_two_lists_that_with_more_work_counts_and_of_a_dead_call_only_the_failures_stay(anywhere):
    await_output(each.start(anywhere, ["a", "slow1"], *WORK), ["slow1"])
    other = await_output(each.start(anywhere, ["bad", "slow2", "slow3", "b"], *SHORT_LEASE, *WORK), ["slow2"])
    await_counts(anywhere, 0, 4, 1)
    # A call keeps its failures just after it has stored its report, so only the next report shows that it has done so.
    anywhere.let("slow2")
    await_counts(anywhere, 1, 4, 1)
    wipe_out(other)
    await_counts(anywhere, 1, 2, 1)
    assert failed_items(anywhere) == ["bad"] and below_row(anywhere)[1:] == [DISMISSAL]


@pytest.mark.deep
def test_a_call_whose_guard_is_killed_still_stores_its_failures(on_local):
    call = await_output(each.start(on_local, ["bad", "slow"], *WORK), ["slow"])
    assert shells.run(on_local, f"kill -9 {each.idle_guards(call)[0]}").status == 0
    assert call.wait() == 71 and sorted(failed_items(on_local)) == ["bad", "slow"]


@pytest.mark.deep
def test_a_terminal_gets_a_bar_and_only_the_five_oldest_running_items(on_local):
    items = [f"slow{number}" for number in range(7)]
    for item in items:
        on_local.hold(f"n:{item}")
    each.start(on_local, [*"abcdefg", *items], "true")
    await_counts(on_local, 7, 14, 0)
    with contextlib.closing(ScreenTerminal(on_local, on_local.path, "status", "n", size=(24, 200))) as screen:
        assert screen.wait_end() == 0 and "  [##########..........] 7 of 14 done, 0 failed" in screen.text()
        assert re.findall(r"slow\d|and \d more", screen.text()) == [*items[:5], "and 2 more"]
    with contextlib.closing(ScreenTerminal(on_local, on_local.path, "watch")) as screen:
        screen.wait_for(" 7/14 ")


@pytest.mark.deep
def test_the_time_to_go_ends_after_a_minute_without_a_mark_though_the_call_is_frozen(on_local):
    begun = time.monotonic()
    # In our process group, the frozen call would get SIGHUP if the shell that has started the tests ends.
    call = await_output(each.start(on_local, [*"abc", "slow", "d"], *WORK, start_new_session=True), ["slow"])
    await_counts(on_local, 3, 5, 0)
    call.send(signal.SIGSTOP)
    assert batch(on_local)["remaining_ms"] is not None
    wait_until(lambda: batch(on_local)["remaining_ms"] is None, timeout=70, what="the time has lapsed", pause=1)
    assert time.monotonic() - begun >= 60 and counts(on_local) == (3, 5, 0)
