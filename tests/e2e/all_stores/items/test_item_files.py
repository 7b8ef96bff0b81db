# SPDX-License-Identifier: MIT
"""A file is done only if this file was done."""
import os
import pathlib
import re
import signal

import pytest
from support import each, every_kind
from support.each import await_output, states
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.records import story

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
MOST_COMPARED = 4 << 20
WAIT = "echo {}; until test -e go; do sleep 0.02; done"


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


def start_slow_look(klock, preload):
    """The look at the item's file lasts until the file "looked" exists; see support/odd_disk.c."""
    write(klock, "slow", "monday")
    call = each.start(klock, ["slow"], each.ECHO, env={**preload("e2e/support/odd_disk.c"), "ODD_FILES": klock.directory})
    wait_until(pathlib.Path(klock.directory, "looking").exists, what="klock looks at the file")
    return call


@pytest.mark.deep
def test_an_item_whose_file_hangs_starts_after_five_seconds(on_local, preload):
    call = start_slow_look(on_local, preload)
    assert (call.wait(30), call.out) == (0, "slow\n") and call.seconds >= 5


@pytest.mark.deep
def test_a_suspension_during_the_look_at_a_file_does_not_cost_the_mark_its_note(on_local, preload):
    call = start_slow_look(on_local, preload)
    call.send(signal.SIGSTOP)
    assert holds_for(lambda: call.out == "", 6)
    call.send(signal.SIGCONT)
    assert holds_for(lambda: call.out == "", 0.5)
    on_local.let("looked")
    assert (call.wait(), call.out) == (0, "slow\n")
    write(on_local, "slow", "tuesday")
    assert states(on_local, ["slow"]) == ["pending"]


@three_kinds
def test_the_mark_notes_the_file_as_the_command_has_left_it(anywhere):
    for name in "ab":
        write(anywhere, name, "1")
    assert each.run(anywhere, "abc", "-c", "case {} in b) rm b;; *) echo rewritten >{}; esac").status == 0
    write(anywhere, "c", "was no file before its command")
    assert loads(anywhere, "abc") == (0, "")
    pathlib.Path(anywhere.directory, "a").unlink()
    write(anywhere, "b", "1")
    assert states(anywhere, "abc") == ["done", "pending", "done"] and loads(anywhere, "b") == (123, "")


@three_kinds
def test_a_file_of_the_same_size_is_done_only_with_the_same_content(anywhere):
    write(anywhere, "a", "100.00")
    write(anywhere, "b", "")
    assert loads(anywhere, "ab") == (0, "100.00")
    write(anywhere, "b", "", 2)
    write(anywhere, "a", "900.00", 2)
    assert states(anywhere, "ab") == ["pending", "done"] and loads(anywhere, "ab") == (123, "")
    assert loads(anywhere, "ab", "--once", "done") == (0, "")
    write(anywhere, "a", "100.00", 3)
    assert loads(anywhere, "ab") == (0, "")


@three_kinds
def test_only_a_file_above_4_mib_needs_its_time(anywhere):
    for seconds, status in (1, 0), (1, 0), (2, 123):
        write(anywhere, "a", "x" * MOST_COMPARED, seconds)
        write(anywhere, "b", "x" * (MOST_COMPARED + 1), seconds)
        done = each.run(anywhere, "ab", "true")
        assert done.status == status, done.err
    assert "rsync -t" in done.err and states(anywhere, "ab") == ["done", "pending"]
    write(anywhere, "a", "x" * (MOST_COMPARED - 1) + "y", 3)
    assert states(anywhere, "a") == ["pending"]


@three_kinds
def test_a_large_copy_with_whole_seconds_is_done_unless_it_differs_or_versions_count(anywhere):
    write(anywhere, "a", "x" * (MOST_COMPARED + 1), 1.5)
    assert each.run(anywhere, "a", "true").status == 0
    write(anywhere, "a", "x" * (MOST_COMPARED + 1), 1)
    assert loads(anywhere, "a") == (0, "") and states(anywhere, "a", "--changed") == ["pending"]
    for text in "y" + "x" * MOST_COMPARED, "x" * (MOST_COMPARED + 2):
        write(anywhere, "a", text, 1)
        assert loads(anywhere, "a") == (123, "")


def test_an_unreadable_file_needs_its_time(host):
    path = host.work / "a"
    path.write_text("1")
    for name, modes in ("never-read", (0o600, 0o644)), ("read-once", (0o644, 0o600)):
        path.chmod(modes[0])
        os.utime(path, (1, 1))
        assert each.run(host.nobody, "a", "true", name=name).status == 0
        path.chmod(modes[1])
        assert each.run(host.nobody, "a", "false", name=name).status == 0
        os.utime(path, (2, 2))
        done = each.run(host.nobody, "a", "true", name=name)
        assert done.status == 123 and "cannot compare" in done.err


@three_kinds
def test_a_file_is_read_only_when_its_content_matters_and_keeps_its_time_of_access(anywhere):
    def reads(*words):
        traced = anywhere.start_program("sh", "-c", 'echo data | strace -f -e trace=open,openat "$@" true', "sh", anywhere.path, "each", *words)
        assert traced.wait(60) == 0, traced.err
        return len(re.findall('"data", O_RDONLY', traced.err))

    write(anywhere, "data", "1")
    assert [reads("n"), reads("n"), reads("--changed", "m"), reads("--once", "done", "o")] == [1, 0, 0, 0]
    write(anywhere, "data", "1", 2)
    assert reads("n") == 1 and os.stat(f"{anywhere.directory}/data").st_atime == 2


@three_kinds
@pytest.mark.parametrize("before", ["half\n", "", "x" * MOST_COMPARED + "\n"], ids=["small", "empty", "large"])
def test_a_file_that_grows_during_its_command_is_neither_done_nor_started_again(anywhere, before):
    write(anywhere, "a", before)
    write(anywhere, "b", "")
    call = each.start(anywhere, "ab", "-c", WAIT)
    await_output(call, "a")
    with open(f"{anywhere.directory}/a", "a", encoding="ascii") as upload:
        upload.write("rest\n")
    anywhere.let("go")
    assert call.wait(60) == 123 and "'a' has failed: the file has grown" in call.err
    assert states(anywhere, "ab") == ["pending", "done"] and "grown" in anywhere.run("log", "n:a").out
    assert loads(anywhere, "b") == (0, "") and story(anywhere)[0] == "failed", "its own mark does not end the failure"
    assert [failure["item"] for failure in anywhere.state("n")["batch"]["failures"]] == ["a"]
    again = each.run(anywhere, "ab", "cat")
    assert (again.status, again.out, again.err) == (123, "", call.err)
    assert each.run(anywhere, "a", "--clear").status == 0 and loads(anywhere, "a") == (0, before + "rest\n")
    assert story(anywhere)[0] == "ok"


@pytest.mark.every_case
@pytest.mark.parametrize("before, added, status", [("a", r"\n", 0), ("", r" \t\r\n", 0), ("x" * MOST_COMPARED + "x", r"\n", 0),
                                                   ("a", r"\nb\n", 123), ("a", r"\0", 123), ("a", r"%40000s.", 123)], ids=range(6))
def test_a_file_that_grows_only_by_white_space_is_done(on_local, before, added, status):
    write(on_local, "a", before)
    assert each.run(on_local, "a", "-c", f"printf '{added}' >>a").status == status and loads(on_local, "a") == (status, "")
    write(on_local, "a", before + "the rest of an upload")
    assert loads(on_local, "a") == (123, "")


@three_kinds
def test_a_command_that_appends_to_its_item_needs_once_done(anywhere):
    for name in "ab":
        write(anywhere, name, "1")
    append = ["--max-args", "2", "-c", 'echo "$@"; echo more >>a']
    assert each.run(anywhere, "ab", *append).status == 123 and states(anywhere, "ab") == ["pending", "done"]
    for out in "a b\n", "":
        done = each.run(anywhere, "ab", "--once", "done", *append, name="m")
        assert (done.status, done.out) == (0, out)


@three_kinds
@pytest.mark.parametrize("command", ["echo 22 >a", "echo 2 >a", "echo 2 >a; touch -d @1 a", "sed -i '$a2' a", "rm a; printf '1\\n2\\n' >a"])
def test_a_file_that_its_command_rewrites_is_compared_with_what_the_command_left(anywhere, command):
    write(anywhere, "a", "1\n")
    assert each.run(anywhere, "a", "-c", f"sleep 0.02; {command}").status == 0
    left = pathlib.Path(anywhere.directory, "a").read_text(encoding="ascii")
    for text, state in (left, "done"), (left.replace("2", "3"), "pending"), ("1\n", "pending"):
        write(anywhere, "a", text, 2)
        assert states(anywhere, "a") == [state]


@three_kinds
def test_the_guard_of_a_killed_klock_notes_the_content_and_the_growth(anywhere):
    for name in "ab":
        write(anywhere, name, name + "\n")
    call = await_output(each.start(anywhere, "ab", "-P2", "-c", WAIT + "; test {} = a || echo more >>b; echo end"), "ab")
    call.send(signal.SIGSTOP)
    anywhere.let("go")
    wait_until(lambda: len(each.idle_guards(call)) == 3, what="the commands have ended")
    call.send(signal.SIGKILL)
    wait_until(lambda: not anywhere.leftovers(), timeout=30, what="the guards have ended")
    write(anywhere, "a", "a\n", 2)
    assert states(anywhere, "ab") == ["done", "pending"] and loads(anywhere, "b") == (123, "")


def marks_in_store(klock, kind, sites):
    prefix = klock.env.get("KLOCK_PREFIX")
    if kind == "redis":
        return len(sites(kind).client().keys(f"{{{prefix}n:*}}:once:*"))
    if kind == "postgres":
        return int(sites(kind).psql(f"SELECT count(*) FROM klock.marks WHERE lock LIKE '{prefix}n:%'"))
    return len(list(pathlib.Path(klock.url.removeprefix("local:")).glob("*.once")))


@three_kinds
def test_with_changed_a_done_item_has_one_mark_and_a_cleared_one_none(anywhere, kind, sites):
    for seconds, command, status in (1, "true", 0), (2, "false", 123), (3, "true", 0):
        for name in "abc":
            write(anywhere, name, name, seconds)
        assert each.run(anywhere, "abc", "--changed", command).status == status
        assert marks_in_store(anywhere, kind, sites) == 3
    write(anywhere, "c", "c", 4)
    assert each.run(anywhere, "abc", "--changed", "false").status == 123
    assert each.run(anywhere, "abc", "--changed", "--clear").out == "cleared 2 of 3 items\n"
    assert marks_in_store(anywhere, kind, sites) == 0


@three_kinds
def test_a_file_that_another_call_is_moving_is_no_other_file(anywhere):
    write(anywhere, "a", "1")
    first = await_output(each.start(anywhere, "a", "-c", "echo started; until test -e go; do sleep 0.02; done; mv a moved"), ["started"])
    second = await_output(each.start(anywhere, "ab", each.ECHO), "b")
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
        calls = [each.start(anywhere, names, "--changed", "--no-sync", "-P2", each.ECHO) for _ in range(3)]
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
