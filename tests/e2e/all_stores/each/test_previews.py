# SPDX-License-Identifier: MIT
"""`klock each NAME echo` prints what is not done, and stores nothing."""
import json
import pathlib
import time

import pytest
from support import dumps, each, every_kind, shells
from support.each import await_output, states
from support.records import jobs, story

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = every_kind.on("local", "redis", "postgres")


def printed(klock, items, *words):
    done = each.run(klock, items, *words)
    assert (done.status, done.err) == (0, "")
    return "".join(done.out.split())


@three_kinds
def test_echo_prints_the_items_that_are_not_done_each_time(anywhere):
    assert [printed(anywhere, "ab", "echo", word) for word in "12"] == ["1a1b", "2a2b"]
    assert states(anywhere, "ab") == states(anywhere, "ab", "echo") == ["pending"] * 2
    assert printed(anywhere, "ad", "-c", "echo {}") == "ad" and printed(anywhere, "c", each.ECHO) == "c"
    assert [printed(anywhere, "abcd", command) for command in ("echo", "printf", "echo")] == ["b", "b", ""]
    assert printed(anywhere, "ab", "--once", "tuesday", "echo") == "ab"


@three_kinds
def test_echo_leaves_no_mark_job_witness_or_event(anywhere):
    assert printed(anywhere, "ab", "--expect", "1ms", "echo") == "ab" and each.run(anywhere, b"\0", "echo").status == 65
    assert [json.loads(line)["type"] for line in dumps.dump(anywhere).splitlines()] == ["dump", "end"]
    assert jobs(anywhere) == {} and anywhere.run("log").out == ""


@three_kinds
def test_echo_ends_no_failure(anywhere):
    assert each.run(anywhere, "ab", "test", "a", "=").status == 123
    before = jobs(anywhere)["n"]["runs"]
    assert printed(anywhere, "abc", "echo") == "bc"
    assert story(anywhere)[0] == "failed" and jobs(anywhere)["n"]["runs"] == before
    assert [failure["item"] for failure in anywhere.state("n")["batch"]["failures"]] == ["b"]


@three_kinds
def test_echo_waits_for_no_lock_and_no_pause(anywhere):
    real = await_output(each.start(anywhere, "a", "-c", each.GATED), "a")
    assert printed(anywhere, "ab", "echo") == "ab"
    anywhere.let("a")
    assert real.wait() == 0
    anywhere.hold("n")
    assert anywhere.run("pause", "n", "--for", "1h").status == 0 and printed(anywhere, "ab", "echo") == "b"


@three_kinds
def test_echo_leaves_the_marks_of_other_versions_alone(anywhere):
    path = pathlib.Path(anywhere.directory, "a")
    path.write_text("1", encoding="ascii")
    assert printed(anywhere, "a", "--changed", "cat") == "1" and printed(anywhere, "a", "--changed", "echo") == ""
    path.write_text("22", encoding="ascii")
    assert [printed(anywhere, "a", "--changed", "echo") for _ in range(2)] == ["a", "a"]
    assert each.run(anywhere, "a", "cat").status == 123
    assert printed(anywhere, "a", "--changed", "cat") == "22"


@three_kinds
def test_a_stored_mark_of_echo_counts_for_nothing_but_passes_through_a_dump(anywhere):
    old = {"type": "mark", "name": "n:a", "key": "done", "preview": True, "until_ms": int(time.time() + 3600) * 1000}
    dumps.restore(anywhere, "".join(json.dumps(line) + "\n" for line in ({"type": "dump", "version": 1}, old, {"type": "end", "count": 1})))
    assert [(mark["name"], mark["key"], mark["preview"]) for mark in dumps.entries(dumps.dump(anywhere), "mark")] == [("n:a", "done", True)]
    assert [printed(anywhere, "a", command) for command in ("echo", "printf")] == ["a", "a"]


@pytest.mark.every_case
@pytest.mark.parametrize("items, options, status", [
    (["replaced", "new"], [], 123), (["a,b", "c", "d,e"], ["--colsep", ",", "--", "COMMAND", "{2}"], 123),
    (["a", "b,c"], ["--max-failures", "1", "--colsep", ",", "--", "COMMAND", "{2}"], 123), (["new", "."], ["--changed"], 123),
    (["new", "gone"], ["--changed"], 75), (["gone"], ["--changed"], 66), (["a"], ["--output", "no/file"], 73),
    (list("abcde"), ["-n2"], 0), ([str(number) * 100_000 for number in range(10)] + ["a"], ["-n1000"], 0)], ids=range(9))
def test_echo_starts_the_commands_that_the_real_line_starts(on_local, items, options, status):
    assert shells.run(on_local, "touch new replaced; echo replaced | klock each n true; echo more >replaced").status == 0
    words = options if "COMMAND" in options else [*options, "COMMAND"]
    preview, real = (each.run(on_local, items, *(command if word == "COMMAND" else word for word in words)) for command in ("echo", each.ECHO))
    assert (preview.status, real.status, preview.out) == (status, status, real.out)
    assert preview.err.splitlines()[:1] == real.err.splitlines()[:1]


def test_echo_gets_no_more_arguments_than_the_kernel_takes(on_local):
    items = [f"{number:05}" * 20_000 for number in range(70)]
    done = each.run(on_local, items, "-n1000", "echo")
    assert (done.status, done.out.split()) == (0, items) and done.out.count("\n") > 1


def test_echo_keeps_to_the_options_for_its_output_and_its_pace(on_local):
    done = shells.run(on_local, "seq 2 | klock each --output all n echo; seq 2 | klock each --output-dir logs n echo; cat all logs/2.log")
    assert (done.status, done.out) == (0, "1\n2\n2\n")
    assert each.run(on_local, "abc", "--delay", "200ms", "echo").seconds >= 0.4


def test_echo_ends_when_its_reader_has_gone(on_local):
    done = shells.run(on_local, "seq 20000 | { klock each n echo; echo $? >status; } | head -n 1; cat status")
    assert done.out == "1\n123\n" and done.err.count("has failed") == 1
