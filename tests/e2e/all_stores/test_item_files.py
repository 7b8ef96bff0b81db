# SPDX-License-Identifier: MIT
"""A file is done only if this file was done."""
import os
import pathlib

from support import each, every_kind
from support.each import await_output, states
from support.every_kind import on
from support.records import story

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def write(klock, name, text, seconds=1):
    path = pathlib.Path(klock.directory, name)
    path.write_text(text)
    os.utime(path, (seconds, seconds))


def loads(klock, items, *words):
    done = each.run(klock, items, *words, "cat")
    return done.status, done.out


@three_kinds
def test_another_file_under_a_done_name_fails_until_it_is_cleared_or_only_the_name_counts(anywhere):
    write(anywhere, "a", "monday")
    assert loads(anywhere, "a") == (0, "monday")
    write(anywhere, "a", "monday", 2)
    assert loads(anywhere, "a") == (0, "")
    write(anywhere, "a", "tuesday")
    done = each.run(anywhere, "a", "cat")
    assert (done.status, done.out) == (123, "") and all(way in done.err for way in ("--changed", "--clear", "--once done"))
    assert states(anywhere, "a") == ["pending"]
    assert loads(anywhere, "") == (0, "") and story(anywhere)[0] == "failed", "the old mark does not end the failure"
    assert loads(anywhere, "a", "--once", "done") == (0, "") and story(anywhere)[0] == "ok"
    assert each.run(anywhere, "a", "--clear").status == 0 and loads(anywhere, "a") == (0, "tuesday")


@three_kinds
def test_the_mark_notes_the_file_as_the_command_has_left_it(anywhere):
    for name in "ab":
        write(anywhere, name, "1")
    assert each.run(anywhere, "abc", "-c", "case {} in b) rm b;; *) echo more >>{}; esac").status == 0
    write(anywhere, "c", "was no file before its command")
    assert loads(anywhere, "abc") == (0, "")
    pathlib.Path(anywhere.directory, "a").unlink()
    write(anywhere, "b", "1")
    assert states(anywhere, "abc") == ["done", "pending", "done"] and loads(anywhere, "b") == (123, "")


@three_kinds
def test_a_file_that_another_call_is_moving_is_no_other_file(anywhere):
    write(anywhere, "a", "1")
    first = await_output(each.start(anywhere, "a", "-c", "echo started; until test -e go; do sleep 0.02; done; mv a moved"), ["started"])
    second = await_output(each.start(anywhere, "ab", "echo"), "b")
    anywhere.let("go")
    assert (first.wait(), second.wait(), second.out) == (0, 0, "b\n")


@three_kinds
def test_a_restored_version_is_loaded_again_even_if_the_wrong_one_has_failed(anywhere):
    for command, status in ("true", 0), ("false", 123):
        write(anywhere, "a", "good")
        assert loads(anywhere, "a", "--changed") == (0, "good")
        write(anywhere, "a", "wrong")
        assert each.run(anywhere, "a", "--changed", command).status == status
    write(anywhere, "a", "good")
    assert [loads(anywhere, "a", "--changed") for _ in range(2)] == [(0, "good"), (0, "")]


@three_kinds
def test_calls_that_race_for_new_versions_load_each_once(anywhere):
    names = [f"f{number}" for number in range(20)]
    for seconds in 1, 2:
        for name in names:
            write(anywhere, name, name + "\n", seconds)
        calls = [each.start(anywhere, names, "--changed", "--no-sync", "-P2", "echo") for _ in range(3)]
        assert [call.wait(60) for call in calls] == [0] * 3 and sorted("".join(call.out for call in calls).split()) == sorted(names)


@three_kinds
def test_adding_changed_loads_only_the_files_that_have_changed_since(anywhere):
    for name in "ab":
        write(anywhere, name, name)
    assert loads(anywhere, "ab") == (0, "ab")
    write(anywhere, "b", "B", 2)
    assert loads(anywhere, "ab", "--changed") == (0, "B") and loads(anywhere, "ab") == (0, "")


@three_kinds
def test_a_mark_of_an_earlier_release_keeps_its_meaning_until_the_item_is_started(anywhere):
    for name, lock, key in ("a", "./a", "done@1@1.000000000"), ("b", "./b", "done"), ("c", "c", "done"):
        write(anywhere, name, name)
        assert anywhere.run("run", "--once", key, f"n:{lock}", "true").status == 0
    assert states(anywhere, "abc") == ["pending", "done", "done"] and states(anywhere, "abc", "--changed") == ["done", "pending", "pending"]
    write(anywhere, "a", "wrong")
    assert each.run(anywhere, "abc", "--changed", "false").status == 123
    write(anywhere, "a", "a")
    assert states(anywhere, "abc") == states(anywhere, "abc", "--changed") == ["pending"] * 3
    write(anywhere, "d", "d")
    assert anywhere.run("run", "--once", "done@1@1.000000000", "n:d", "true").status == 0
    assert each.run(anywhere, "d", "false").status == 123 and states(anywhere, "d", "--changed") == ["pending"]


@three_kinds
def test_a_list_of_which_no_file_exists_is_refused_unless_one_has_a_mark_or_runs(anywhere):
    quiet = ["--changed", "-n", "-E", "0"]
    assert loads(anywhere, "", *quiet) == (0, "") and loads(anywhere, "ab", *quiet) == (66, "") and story(anywhere)[::2] == ["failed", "exit 66"]
    assert "no listed file exists" in anywhere.run("jobs", "--failed").out
    write(anywhere, "a", "1")
    mover = await_output(each.start(anywhere, "a", "--changed", "-c", "rm a; echo moved; until test -e go; do sleep 0.02; done"), ["moved"])
    assert loads(anywhere, "ab", *quiet) == (0, "")
    anywhere.let("go")
    assert mover.wait() == 0 and loads(anywhere, "ab", "--changed") == (75, "") and loads(anywhere, "a", "--changed") == (0, "")
