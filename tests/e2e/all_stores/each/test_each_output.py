# SPDX-License-Identifier: MIT
"""`klock each --output-dir`: a file for each item, and the last lines of a failed item in the store."""
import contextlib
import os
import pathlib

import pytest
from support import each, every_kind, shells
from support.each import GATED, states
from support.every_kind import on
from support.records import story
from support.reports import batch, below_row
from support.screens import ScreenTerminal

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def files(klock, directory="logs"):
    return {path.name: path.read_bytes() for path in pathlib.Path(klock.directory, directory).iterdir()}


def outputs(klock):
    return {failure["item"]: failure["output"] for failure in batch(klock)["failures"]}


@three_kinds
def test_each_item_gets_a_file_and_a_failure_names_it_and_shows_its_last_lines(anywhere):
    work = ["-P2", "--record-output", "--output-dir", "new/logs/",
            "-c", 'echo "$KLOCK_ITEM"; test "$KLOCK_ITEM" = a || { echo no such customer >&2; exit 3; }']
    done = each.run(anywhere, ["a", "in/b c.csv"], *work)
    assert (done.status, done.out, done.err.count("\n")) == (123, "", 1) and " new/logs/in%2Fb%20c.csv.log\n" in done.err.replace("'", "")
    assert files(anywhere, "new/logs") == {"a.log": b"a\n", "in%2Fb%20c.csv.log": b"in/b c.csv\nno such customer\n"}
    assert outputs(anywhere) == {"in/b c.csv": "in/b c.csv\nno such customer"}
    shown = below_row(anywhere)[:3]
    assert shown[0].endswith("in/b c.csv: exit 3") and shown[1:] == ["in/b c.csv", "no such customer"]
    assert "\n".join(shown) in "\n".join(map(str.strip, anywhere.run("status", "n").out.splitlines()))


def test_a_further_attempt_appends_and_never_gets_the_line_of_an_earlier_attempt(on_local):
    assert each.run(on_local, "a", "--record-output", "--output-dir", "logs", "-c", "echo first; exit 1").status == 123
    assert each.run(on_local, "a", "--record-output", "--output-dir", "logs", "false").status == 123 and outputs(on_local) == {"a": None}
    assert each.run(on_local, "a", "--output-dir", "logs", each.ECHO).status == 0 and files(on_local) == {"a.log": b"first\na\n"}


@pytest.mark.every_case
@pytest.mark.parametrize("text, lines", [
    (r"one\r\ntwo\r\n\r\nthree\r\nfour\r\n\r\n \n", "two\nthree\nfour"), (r"10%%\r100%%\r", "100%"), ("no end", "no end"), (r"a\0b\n", "ab"),
    (r"\033[2J\377", "\x1b[2J\ufffd"), ("\u00e4" * 300, "\u00e4" * 98 + "...")])
def test_the_stored_lines_are_the_last_three_with_text_and_have_at_most_200_bytes(on_local, text, lines):
    assert each.run(on_local, "a", "--record-output", "--output-dir", "logs", "-c", f"printf '{text}'; exit 1").status == 123
    assert outputs(on_local) == {"a": lines} and "\x1b" not in on_local.run("status", "n").out + on_local.run("jobs", "--failed").out


def test_no_item_shares_a_file_or_leads_out_of_the_directory(on_local):
    items = ["..", ".", "../x", "/dev/stdout", "a/b", "a%2Fb", "-n", "/" * 4000, "/" * 4001, "x" * 200, "x" * 201]
    assert each.run(on_local, items, "--output-dir", "logs", "printf", "%s").status == 0
    assert sorted(files(on_local).values()) == sorted(item.encode() for item in items)


@three_kinds
def test_only_an_item_whose_lock_is_taken_gets_a_file(anywhere):
    assert each.run(anywhere, "a", "true").status == 0
    anywhere.hold("n:b")
    assert each.run(anywhere, "abc", "-n", "--output-dir", "logs", "true").status == 75 and list(files(anywhere)) == ["c.log"]


@three_kinds
def test_an_item_whose_file_cannot_be_opened_fails_without_starting_and_the_others_go_on(anywhere):
    pathlib.Path(anywhere.directory, "logs/a.log").mkdir(parents=True)
    os.mkfifo(f"{anywhere.directory}/logs/b.log")
    done = each.run(anywhere, "abc", "--record-output", "--output-dir", "logs", "touch")
    assert done.status == 123 and "cannot open logs/a.log" in done.err and outputs(anywhere) == {"a": None, "b": None}
    assert states(anywhere, "abc") == ["pending", "pending", "done"] and {"a", "b", "c"} & set(os.listdir(anywhere.directory)) == {"c"}


@pytest.mark.every_case
@pytest.mark.parametrize("directory", ["file", "file/logs"])
def test_a_directory_that_cannot_be_created_fails_the_call(on_local, directory):
    on_local.let("file")
    done = each.run(on_local, "a", "--output-dir", directory, each.ECHO)
    assert (done.status, done.out) == (73, "") and "Not a directory" in done.err and story(on_local) == ["failed", "exit 73"]


def test_wrong_usage_and_a_dry_run_create_nothing(on_local):
    assert each.run(on_local, "a", "--output-dir", "logs", "--output", "log", "true").status == 64
    assert each.run(on_local, "a", "--output-dir=", "true").status == 64
    assert each.run(on_local, "a", "--output-dir", "logs", "--dry-run", "true").status == 0
    assert not {"log", "logs"} & set(os.listdir(on_local.directory))


def test_the_progress_is_redrawn_in_place(on_local):
    line = "printf '%s\\n' a b | klock each --output-dir logs n -c \"$0\""
    with contextlib.closing(ScreenTerminal(on_local, "bash", "-c", line, GATED, env=shells.environment(on_local))) as screen:
        screen.wait_for("0 done, 1 running, 0 failed, 1 left")
        on_local.let("a")
        screen.wait_for(r"\Aklock: n: 1 done, 1 running")
        on_local.let("b")
        assert screen.wait_end() == 0


@three_kinds
@pytest.mark.parametrize("words, status, started", [(["-c", "echo $1 >>ran; echo $1"], 123, 1), (["-c", "echo $1 >>ran"], 0, 5),
                                                    (["--output", "log", "-c", "echo $1 >>ran; test $1 != 1"], 123, 5)])
def test_without_a_reader_of_its_output_the_first_failure_ends_the_call(anywhere, words, status, started):
    reader, writer = os.pipe()
    os.close(reader)
    call = each.run(anywhere, range(5), *words, stdout=open(writer, "wb"))
    assert (call.status, len(pathlib.Path(anywhere.directory, "ran").read_text().split())) == (status, started)
    assert ("4 items are left: the standard output has no reader" in call.err) == (started == 1)
