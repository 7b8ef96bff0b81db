# SPDX-License-Identifier: MIT
"""`klock each --colsep`."""
import pathlib
import random
import subprocess

import pytest
from support import each, every_kind
from support.each import states
from support.every_kind import on
from support.records import jobs

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
SHOW = ("printf", "<%s>")
ODD = "it's *\t\t $(touch hacked) \t\"x\""


@three_kinds
def test_each_column_reaches_the_command_as_text_in_every_form_of_a_line(anywhere):
    lines = [SHOW, [*SHOW, "{1}", "{2}", "{3}", "{4}"], ["-c", 'printf "<%s>" {1} {2} "{3}" \'{4}\''], ["-c", 'printf "<%s>" "$@"'],
             ["sh", "-c", 'printf "<%s>" {1} {2} {3} {4}'], ["sh", "-c", 'printf "<%s>" "$@"', "sh"]]
    for number, words in enumerate(lines):
        done = each.run(anywhere, [ODD], "--colsep", r"\t", *words, name=f"n{number}")
        assert (done.status, done.out, done.err) == (0, "<it's *><><$(touch hacked)><\"x\">", ""), words
    assert not pathlib.Path(anywhere.directory, "hacked").exists()


@three_kinds
def test_the_item_is_the_whole_line(anywhere):
    done = each.run(anywhere, ["a,1", "a,2"], "--colsep", ",", "-c", 'echo {1} "$KLOCK_ITEM"')
    assert done.out == "a a,1\na a,2\n" and states(anywhere, ["a,1", "a,2", "a"]) == ["done", "done", "pending"]


@three_kinds
def test_an_empty_first_column_stays_and_makes_an_item_of_its_own(anywhere):
    assert each.run(anywhere, b"\xef\xbb\xbfa\t\r\n\ta\r\n\t\ta\r\n", "--colsep", r"\t", *SHOW).out == "<a><><><a><><><a>"


@three_kinds
def test_an_item_that_lacks_a_column_or_a_closing_quote_fails_without_starting(anywhere):
    items = ["a", 'b,"c,d', "e,"]
    done = each.run(anywhere, items, "--colsep", ",", "--retries", "2", *SHOW, "{2}")
    assert (done.status, done.out, states(anywhere, items)) == (123, "<>", ["pending", "pending", "done"])
    assert "needs column 2, but the item has only 1" in done.err and "column 2 begins with a double quote" in done.err


@pytest.mark.every_case
@pytest.mark.parametrize("rows, options, out, failed", [
    (b'0,a\n1,"Main St\nSpringfield, IL",z\n2,"b"\n', [], "<0><a><2><b>", 2),
    (b'\xef\xbb\xbf"a\r\nb\r\n\r\n""c""\r\n","d\r\ne"\r\nf', [], "<f>", 5),
    (b'"a\nb",1\n"a\nc",2\nd\n', [], "<d>", 3),
    (b'1,"open\n2,b\n3,"c"\n4,5" disk\n', [], '<2><b><3><c><4><5" disk>', 1),
    (b'1,"open\n2,"Main St\nSpringfield"\n3\n', [], "<3>", 3),
    (b'1,"a\nb"\x002,c"\x00', ["-0"], '<1><a\nb><2><c">', 0),
    (b'1|"a\nb"|2\n', ["--colsep", "|"], '<1><"a><b"><2>', 0)], ids=range(7))
def test_no_line_of_a_row_with_a_line_break_runs_as_a_row_of_its_own(on_local, rows, options, out, failed):
    done = each.run(on_local, rows, "--colsep", ",", *options, *SHOW)
    assert (done.status, done.out, done.err.count("keep each row on one line")) == (123 if failed else 0, out, failed)


@three_kinds
def test_a_line_that_does_not_go_with_columns_is_refused_before_any_work(anywhere):
    for words in ([",", "-n2"], [",", "-I%"], [",", "--changed"], [",", "touch", "{}"], [",", "touch", "{1}", "{/}"], [",", "touch", "{-1}"],
                  [""], [", "], [r"\s"], ["[,;]"], [" +"]):
        assert each.run(anywhere, ["a,b"], "--colsep", *words, "touch").status == 64, words
    assert not jobs(anywhere)


@three_kinds
def test_a_row_is_refused_if_a_column_would_be_taken_for_the_password_of_a_url(anywhere):
    done = each.run(anywhere, ["a;b", "https://h:80;ann@x.org"], "--colsep", ";", *SHOW)
    assert (done.status, done.out) == (65, "") and "convert the list to tabs" in done.err and "ann" not in done.err
    for row in "https://h;ann@x.org", "https://h:80/a;ann@x.org", "https://u:secret@h/a;b", "https://h/a?password=x;b", "ann@x.org;https://h:80":
        assert each.run(anywhere, [row], "--colsep", ";", *SHOW).out == "<{}><{}>".format(*row.split(";"))
    for row in "https://h:80\tann@x.org", "https://h:80\tbob@x.org":
        assert each.run(anywhere, [row], "--colsep", r"\t", *SHOW).out == "<{}><{}>".format(*row.split("\t"))


def test_a_function_of_bash_fails_with_the_string_that_passes_its_columns(on_local):
    env = {"BASH_FUNC_load%%": '() { printf "<%s>" "$@"; }', "SHELL": "/bin/bash"}
    done = each.run(on_local, ["a,b"], "--colsep", ",", "load", env=env)
    assert done.status != 0 and "use -c 'load \"$@\"'" in done.err
    assert each.run(on_local, ["a,b"], "--colsep", ",", "-c", 'load "$@"', env=env).out == "<a><b>"


@pytest.mark.every_case
@pytest.mark.parametrize("typed, separator", [(r"\|", "|"), ("|", "|"), ("\t", "\t"), (" ", " "), (r"\\", "\\"), ("\u00a6", "\u00a6")])
def test_the_separator_is_one_character_with_or_without_a_backslash(on_local, typed, separator):
    assert each.run(on_local, [f"a{separator}{separator}b"], "--colsep", typed, *SHOW).out == "<a><><b>"


def test_a_verbose_dry_run_prints_a_command_that_does_the_same(on_local):
    (line,) = each.run(on_local, ["a b,c"], "--colsep", ",", "--dry-run", "-v", "-c", 'printf "<%s>" {2} "$1"').out.splitlines()
    assert subprocess.run(["sh", "-c", line.split("\t")[2]], capture_output=True, text=True, check=True).stdout == "<c><a b>"


@pytest.mark.deep
@pytest.mark.parametrize("typed, separator", [(",", ","), (r"\t", "\t"), (r"\|", "|"), (" ", " ")])
@pytest.mark.parametrize("placeholders", [[], ["{3}", "x{1}{2}"], ["{1.}", "{2/}", "{3//}", "{1/.}"]])
def test_random_lists_give_the_arguments_that_gnu_parallel_gives(on_local, typed, separator, placeholders):
    chance = random.Random(f"{typed} {placeholders}")
    parts = [part for part in ["a", "b.c", "d/", " ", "\t", ",", "|", "*", "$x", "'", 'e"', "\\", "\u00e4", "{1}", ";", "-"] if part != separator]
    items = [separator.join(["".join(chance.choices(parts, k=chance.randrange(4))) for _ in range(chance.randint(3, 5))] + [str(number)])
             for number in range(150)]
    items = [item for item in items if not item.startswith(" ")]
    words = ["--colsep", typed, "printf", r"<%s>\n", *placeholders]
    theirs = subprocess.run(["parallel", "--will-cite", "-qk", *words], input="\n".join(items) + "\n", env=on_local.env, capture_output=True,
                            text=True, check=True)
    assert each.run(on_local, items, *words).out.splitlines() == theirs.stdout.splitlines()
