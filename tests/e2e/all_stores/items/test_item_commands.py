# SPDX-License-Identifier: MIT
"""The command that `klock each` makes of its line and an item: it does what the line says, or is refused."""
import contextlib
import json
import os
import pathlib
import random
import subprocess

import pytest
from support import each, every_kind
from support.every_kind import on
from support.records import jobs, story
from support.screens import ScreenTerminal

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
NASTY = ["plain.csv", "two  words *", "it's \"so\"", "$(touch hacked);`touch hacked`\\", "-n"]


@three_kinds
def test_the_placeholders_and_the_options_of_xargs_and_parallel_work(anywhere):
    assert each.run(anywhere, ["in/a b.tar.gz"], "-r", "-j2", "printf", "%s|", "{.}", "{/}", "{//}", "{/.}").out == "in/a b.tar|a b.tar.gz|in|a b.tar|"
    assert each.run(anywhere, "x", "-I", "%", each.ECHO, "%-%", "{}", "{#}").out == "x-x {} {#}\n"
    assert each.run(anywhere, "y", "-c", each.ECHO).out == "\n"


@three_kinds
def test_a_shell_gets_the_item_as_text(anywhere):
    lines = [["-c", 'printf "%s\\n" {}'], ["-c", 'printf "%s\\n" "$1" | cat'], ["timeout", "9", "bash", "-ec", 'printf "%s\\n" "$(printf %s "{}")"']]
    for number, words in enumerate(lines):
        done = each.run(anywhere, NASTY, *words, name=f"n{number}")
        assert (done.status, done.out.splitlines(), done.err) == (0, NASTY, "")
    assert not pathlib.Path(anywhere.directory, "hacked").exists()


@three_kinds
def test_an_item_that_cannot_be_quoted_fails_without_starting(anywhere):
    done = each.run(anywhere, ["a b", "c"], "-c", "echo started; eval echo {}")
    assert (done.status, done.out) == (123, "started\nc\n") and "'a b' has failed: a shell could run" in done.err
    assert each.states(anywhere, ["a b", "c"]) == ["pending", "done"]


def test_an_item_that_is_the_string_runs_with_pipefail(on_local):
    done = each.run(on_local, ["echo a | cat", "false | cat"], "-c", "{}")
    assert (done.status, done.out) == (123, "a\n")


@three_kinds
def test_a_line_that_would_do_something_else_is_refused_before_any_work(anywhere):
    for name, *words in (["touch", "{}"], ["1", "-n", "touch"], ["n", "touch", "{}{#}"], ["n", "touch", "{1}"], ["n", "touch", ":::", "b"],
                         ["n", "-I", "", "touch"], ["n", "-c", "touch {}; find . -exec true {} +"]):
        done = each.run(anywhere, "a", *words, name=name)
        assert done.status == 64, words
    assert "-I" in done.err and not jobs(anywhere) and not pathlib.Path(anywhere.directory, "a").exists()
    assert each.run(anywhere, ["true"], "--", "{}").status == 0


@three_kinds
def test_a_verbose_dry_run_prints_commands_that_can_be_pasted(anywhere):
    assert each.run(anywhere, ["done"], "true").status == 0
    items = [*NASTY, "tab\tand\x1b[2J"]
    for words in ["printf", "%s\\n"], ["-c", 'printf "%s\\n" {}'], ["-c", 'printf "%s\\n" "$KLOCK_ITEM"']:
        first, *lines = each.run(anywhere, ["done", *items], "--dry-run", "-v", *words).out.splitlines()
        commands = [line.split("\t")[2] for line in lines]
        pasted = subprocess.run(["bash", "-c", "\n".join(commands)], capture_output=True, text=True, check=True, cwd=anywhere.directory)
        assert (first, pasted.stdout.splitlines()) == ("done\tdone", items) and "\x1b" not in "".join(lines)
    assert json.loads(each.run(anywhere, "a", "--dry-run", "--json", "-v", "echo").out)[0]["command"] == "echo a"


@three_kinds
def test_an_item_of_100_kib_is_done_once_and_a_longer_one_fails_the_job(anywhere):
    item = "x" * 102_400
    assert [each.run(anywhere, [item, "a" + item[1:]], "-c", 'test {} = "$1" && echo ${#1}').out for _ in range(2)] == ["102400\n" * 2, ""]
    assert each.run(anywhere, [item + "x"], "--dry-run").status == 65 and story(anywhere) == ["ok", "exit 0", "exit 0"]
    assert each.run(anywhere, [item + "x"], "--expect", "1d", "true").status == 65 and story(anywhere)[::3] == ["failed", "exit 65"]
    assert "longer than 100 KiB" in anywhere.run("jobs", "--check", "--failed", "n").out


@pytest.mark.parametrize("source, limit_kib, cause", [("cat /dev/zero", 400_000, "NUL byte"), ("yes | tr -d '\\n'", 400_000, "longer than 100 KiB"),
                                                      ("yes", 400_000, "does not fit"), ("yes", 2_000_000, "larger than 1 GiB")])
def test_an_endless_list_is_refused(on_local, source, limit_kib, cause):
    limit = f"ulimit -v {limit_kib};"
    if any(name.endswith("SAN_OPTIONS") for name in on_local.env):  # A sanitizer reserves far more.
        limit, cause = "", cause.replace("does not fit", "larger than 1 GiB")
    done = on_local.start_program("sh", "-c", f"{limit} {source} | {on_local.path} each n true")
    assert done.wait(60) == 65 and cause in done.err


def test_a_list_whose_items_do_not_fit_into_the_memory_gives_65(on_local):
    done = on_local.start_program("sh", "-c", f"seq 5000000 >list; ulimit -v 200000; {on_local.path} each n true <list")
    assert done.wait(60) == 65 and "does not fit" in done.err


@pytest.mark.deep
def test_a_call_on_a_terminal_says_that_it_is_still_reading_its_list(on_local):
    line = f"{{ echo a; until test -e go; do sleep 0.1; done; }} | {on_local.path} each n echo item"
    with contextlib.closing(ScreenTerminal(on_local, "sh", "-c", line)) as terminal:
        terminal.wait_for("still reading the list", timeout=20)
        assert "item a" not in terminal.text()
        on_local.let("go")
        assert terminal.wait_end() == 0 and "item a" in terminal.text()


PIECES = [b"'", b'"', b"\\", b"$(touch hacked)", b"`touch hacked`", b"; touch hacked; ", b"\ntouch hacked\n", b"\n", b"*", b"[a-z]", b"-", b" ", b"\t", b"~", b"#", b")",
          b"}", b"$HOME", b"${HOME}", b"{a,b}", b"{}", b"!", b"|", b"\\\n", b"\nEND\n", b"\xff", b"\xc3", b"\xe2\x82", b"\x81", b"\x88", b"\x01", b"\x7f", b"a", b"."]
# A word, and what its command gets; X stands for the item.
SURE = [("{}", "X"), ("'{}'", "X"), ('"{}"', "X"), ("a{}b", "aXb"), ("'a \"{}\" b'", 'a "X" b'), ("\"it's {}\"", "it's X"), ('"\\"{}\\\\"', '"X\\'),
        ('"a\\{}"', "a\\X"), ("\\'{}\\\"", "'X\""), ('"$empty{}"', "X"), ("${empty}{}#", "X#"), ("'$'{}", "$X"), ('"${empty:-")"}{}"', ")X"), ("a\\\n{}", "aX"),
        ('"$((1 << 1)){}"', "2X"), ('"`echo a`{}"', "aX")]
UNSURE = [('"`printf %s {}`"', "X"), ('"${empty:-{}}"', "X"), ('"$(cat <<END\n{}\nEND\n)"', "X"), ('"$(eval printf %s {})"', "X"),
          ("\"$(sh -c 'printf %s {}')\"", "X"), ('"$(case a in a) printf %s {};; esac)"', "X")]
STATEMENTS = ["CMD", ": '\"'; CMD", "# it's {}\nCMD", ": <<'END'\nit's\nEND\nCMD", "(CMD)", "{ CMD; }", "if true; then CMD; fi", "case a in a) CMD;; esac",
              "f() { CMD; }; f", "CMD | cat", "true && CMD 2>&1", "CMD # \""]


def random_word(chance, depth=0):
    """Returns the word, what it gives, and whether klock must know its quoting."""
    (word, value), is_sure = (chance.choice(SURE), True) if chance.random() < 0.9 else (chance.choice(UNSURE), False)
    if depth < 2 and chance.random() < 0.4:
        inner, more, is_inner_sure = random_word(chance, depth + 1)
        return f'{word}"$(printf %s. {inner})"', f"{value}{more}.", is_sure and is_inner_sure
    return word, value, is_sure


@pytest.mark.every_case
@pytest.mark.parametrize("shell", ["dash", "bash", pytest.param("zsh", marks=pytest.mark.deep), pytest.param("ksh", marks=pytest.mark.deep)])
def test_random_items_in_random_strings_arrive_whole_or_fail_without_starting(on_local, shell):
    for seed in range(int(os.environ.get("KLOCK_QUOTING_ROUNDS", "25"))):
        chance = random.Random(seed)
        word, value, is_sure = random_word(chance)
        script = "printf S; " + chance.choice(STATEMENTS).replace("CMD", f"printf '%s\\0' {word}")
        items = list(dict.fromkeys([b"a-1.csv", *(b"".join(chance.choices(PIECES, k=chance.randint(1, 6))) for _ in range(7))]))
        words = ["-c", script] if seed % 2 else [shell, "-c", script]
        with open(pathlib.Path(on_local.directory, "got"), "w+b") as got:
            done = subprocess.run([on_local.path, "each", "-0", "--no-sync", f"n{seed}", *words], input=b"\0".join(items), stdout=got, stderr=subprocess.PIPE, check=False,
                                  cwd=on_local.directory, env={**on_local.env, "SHELL": f"/bin/{shell}", "LC_ALL": chance.choice(["C", "C.UTF-8"])})
            got.seek(0)
            if done.returncode == 64:
                assert not is_sure and "$empty{}" in script and got.read() == b"", (seed, script, done.stderr)
                continue
            started = [item for item in items if is_sure or not item.strip(b"a-1.csv")]
            assert got.read() == b"".join(b"S" + value.encode().replace(b"X", item) + b"\0" for item in started), (seed, script, done.stderr)
        assert done.stderr.count(b"a shell could run") == len(items) - len(started), (seed, script)
    assert not pathlib.Path(on_local.directory, "hacked").exists()
