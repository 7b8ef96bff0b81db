# SPDX-License-Identifier: MIT
"""A failed item keeps its job failed until it is dealt with, and --drain gives 0 only after the calls' end."""
import json
import pathlib
import signal

import pytest
from support import each, every_kind
from support.each import GATED, await_output
from support.every_kind import on
from support.proc import SLOW, holds_for, wait_until
from support.records import jobs, story
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def failures(klock):
    """The listed items, and the number of all failures."""
    batch = klock.state("n")["batch"] or {"failures": [], "failed": 0}
    assert (jobs(klock)["n"]["state"] == "failed") >= (batch["failed"] > 0)
    return sorted(failure["item"] for failure in batch["failures"]), batch["failed"]


def check(klock):
    return klock.run("jobs", "--check", "--failed", "n")


@three_kinds
def test_an_empty_a_shorter_and_another_list_end_only_their_own_failures(anywhere):
    assert each.run(anywhere, "abc", "--expect", "1d", "false").status == 123
    for items, command, status, left in ("", "true", 0, "abc"), ("b", "true", 0, "ac"), ("d", "false", 123, "acd"), ("e", "true", 0, "acd"):
        assert each.run(anywhere, items, command).status == status and failures(anywhere) == (list(left), len(left))
    assert story(anywhere)[::5] == ["failed", "exit 0"] and "3 items have failed" in check(anywhere).out
    assert "klock_job_failed{" in (metrics := anywhere.run("jobs", "--prometheus").out) and 'name="n"} 0\n# HELP klock_job_paused' not in metrics
    assert each.run(anywhere, ["./a", "c", "d"], "true").status == 0 and anywhere.state("n")["batch"] is None and check(anywhere).status == 0


@three_kinds
def test_a_newer_mark_under_another_key_ends_a_failure_but_an_older_one_does_not(anywhere):
    assert each.run(anywhere, "a", "--once", "sunday", "true").status == 0
    assert each.run(anywhere, "ab", "--once", "monday", "false").status == 123
    assert each.run(anywhere, "a", "--once", "sunday", "true").status == 0 and failures(anywhere) == (["a", "b"], 2)
    assert each.run(anywhere, "a", "--once", "tuesday", "true").status == 0 and failures(anywhere) == (["b"], 1)
    assert anywhere.run("run", "--once", "tuesday", "n:b", "true").status == 0
    assert each.run(anywhere, "b", "--once", "tuesday", "false").status == 0 and failures(anywhere) == ([], 0)


@on("redis", "postgres")
def test_the_clocks_of_the_hosts_neither_hide_nor_keep_a_failure(anywhere, wrong_clock):
    anywhere.let("a")
    assert each.run(anywhere, "a", "true", env=wrong_clock(60)).status == 0
    pathlib.Path(anywhere.directory, "a").write_text("another file")
    assert each.run(anywhere, "ab", "false").status == 123
    assert anywhere.run("run", "--once", "done", "n:b", "true", env=wrong_clock(-60)).status == 0
    assert each.run(anywhere, "", "true").status == 0 and failures(anywhere) == (["a"], 1)


@three_kinds
def test_the_offered_command_dismisses_the_failures_and_keeps_the_job(anywhere):
    assert each.run(anywhere, "a", "--expect", "1d", "false").status == 123 and check(anywhere).status == 1
    (offered,) = {anywhere.run(*words).out.partition("to dismiss them: klock ")[2].splitlines()[0] for words in (["status", "n"], ["jobs", "--failed"])}
    assert anywhere.run(*offered.split()).status == 0 and failures(anywhere) == ([], 0) and check(anywhere).status == 0
    assert story(anywhere) == ["new", "exit 123"] and jobs(anywhere)["n"]["expect_ms"] == 86_400_000
    assert each.run(anywhere, "a", "false").status == 123 and check(anywhere).status == 1
    assert anywhere.run("jobs", "--forget", "--failed", "other").status == 1


@three_kinds
def test_failures_beyond_a_hundred_stay_as_a_number_until_a_list_of_that_size_succeeds(anywhere):
    items = [str(number) for number in range(103)]
    assert each.run(anywhere, items, "false").status == 123 and failures(anywhere) == (sorted(items[3:]), 103)
    assert each.run(anywhere, items[3:], "--no-sync", "true").status == 0 and failures(anywhere) == ([], 3)
    assert "3 failed" in anywhere.run("jobs", "--failed").out
    assert each.run(anywhere, items, "true").status == 0 and failures(anywhere) == ([], 0)


@on("local", "redis", "postgres", "cluster", "sentinel")
def test_calls_that_end_together_keep_each_others_failures(anywhere):
    calls = [await_output(each.start(anywhere, item, "-c", "echo {}; until test -e go; do sleep 0.01; done; false"), item) for item in "abcdef"]
    anywhere.let("go")
    assert [call.wait(30) for call in calls] == [123] * 6
    assert each.run(anywhere, "", "true").status == 0 and failures(anywhere) == (list("abcdef"), 6)


@pytest.mark.deep
@three_kinds
def test_the_failures_of_a_killed_call_stay(anywhere):
    call = await_output(each.start(anywhere, "ab", "-c", "test $1 = b || exit; " + GATED), "b")
    wait_until(lambda: (anywhere.state("n")["batch"] or {}).get("failed"), timeout=20, what="the first report")
    call.send(signal.SIGKILL)
    wait_until(lambda: anywhere.is_free("n"), timeout=20, what="the guard has released")
    assert each.run(anywhere, "", "true").status == 0 and failures(anywhere) == (["a"], 1)


@three_kinds
def test_a_drain_waits_for_no_reader(anywhere):
    reader = anywhere.hold("n", "-s", "--expect", "1d")
    assert each.drain(anywhere).status == 1
    call = await_output(each.start(anywhere, "ab", "-c", GATED), "a")
    waiting = anywhere.start("each", "--drain", "n")
    assert holds_for(lambda: waiting.status is None, 1)
    anywhere.let("a")
    assert (waiting.wait(), call.wait()) == (0, 75)
    let_go(reader)


@pytest.mark.deep
@on("redis", "postgres")
def test_a_drain_waits_for_a_forgotten_hold_and_repeats_its_request(anywhere, kind, sites):
    server = sites(kind)

    def requests():
        return server.client().keys("*drain*") if kind == "redis" else server.psql("SELECT key FROM klock.marks WHERE key LIKE '%drain%'").strip()

    call = await_output(each.start(anywhere, "ab", "--ttl", f"{6 * SLOW:g}s", "-c", GATED), "a")
    waiting = anywhere.start("each", "--drain", "n")
    wait_until(requests, what="the request")
    if kind == "redis":
        server.client().flushall()
    else:
        server.psql("TRUNCATE klock.locks, klock.entries, klock.marks, klock.events")
    wait_until(requests, timeout=20, what="the repeated request")
    assert holds_for(lambda: waiting.status is None, 1)
    anywhere.let("a")
    assert (waiting.wait(20), call.wait(), call.out) == (0, 75, "a\n")


@pytest.mark.deep
def test_a_drain_outlasts_the_removal_of_the_lock_files(on_local, local_directory):
    call = await_output(each.start(on_local, "ab", "-c", GATED), "a")
    waiting = on_local.start("each", "--drain", "n")
    wait_until(lambda: list(local_directory.glob("*drain*")), what="the request")
    call.send(signal.SIGSTOP)
    for path in [*local_directory.glob("*drain*"), *local_directory.glob("*n.lock")]:
        path.unlink()
    assert holds_for(lambda: waiting.status is None, 2)
    call.send(signal.SIGCONT)
    wait_until(lambda: list(local_directory.glob("*drain*")), what="the repeated request")
    on_local.let("a")
    assert (waiting.wait(20), call.wait(), call.out) == (0, 75, "a\n")


@three_kinds
def test_no_more_items_count_as_failed_than_are_not_done(anywhere):
    assert [each.run(anywhere, range(150), "--no-sync", *words).status for words in (["false"], ["test", "{}", "!=", "7"])] == [123] * 2
    batch = json.loads(anywhere.run("jobs", "--json", "n").out)[0]["batch"]
    assert (batch["done"], batch["failed"]) == (149, 1)
