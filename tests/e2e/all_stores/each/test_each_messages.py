# SPDX-License-Identifier: MIT
"""What a call of `klock each` says: on a terminal, in the record of its job, and as advice."""
import contextlib
import os
import pathlib
import signal

import pytest
from support import each, every_kind, shells
from support.each import GATED, await_output
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.records import jobs, pause
from support.screens import ScreenTerminal

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def terminal(klock, line, **env):
    return contextlib.closing(ScreenTerminal(klock, "bash", "-c", line, size=(24, 300), env={**shells.environment(klock), **env}))


def shown(klock, line, **env):
    """The lines that stay on a terminal."""
    with terminal(klock, line, **env) as screen:
        screen.wait_end(40)
        return [text for text in screen.lines() if text]


def stored(klock):
    return jobs(klock)["n"]["runs"][0]["output"].splitlines()


@three_kinds
def test_on_a_terminal_a_call_ends_with_its_counts(anywhere):
    assert each.run(anywhere, [1, 2], "true").status == 0
    anywhere.hold("n:10")
    assert shown(anywhere, "seq 10 | klock each -n n test {} -gt 5")[-1] == "klock: n: 4 done now, 2 done before or by others, 3 failed, 1 left"
    assert shown(anywhere, "seq 2 | klock each n false") == ["klock: n: 0 done now, 2 done before or by others, 0 failed, 0 left"]
    assert shown(anywhere, "klock each n false </dev/null") == ["klock: n: the list is empty"]
    assert shown(anywhere, "seq 3 | klock each -q n true") == []


def test_a_call_that_has_not_read_its_marks_gives_no_counts(on_local, local_directory):
    assert each.run(on_local, "a", "true").status == 0
    (local_directory / "klock:n:b%0Adone.once").mkdir()
    assert ["cannot read the mark" in line for line in shown(on_local, "echo b | klock each n true")] == [True]
    pause(on_local)
    assert ["paused" in line for line in shown(on_local, "echo a | klock each n true")] == [True]


@pytest.mark.every_case
@pytest.mark.parametrize("options, term", [("", "xterm"), ("--output log", "dumb")])
def test_ordinary_progress_comes_before_the_command_and_erases_nothing(on_local, options, term):
    ask = "printf 'Password: ' >/dev/tty; read -r answer </dev/tty; test $answer = yes"
    with terminal(on_local, f'echo a | klock each {options} n -c "$ASK"', ASK=ask, TERM=term) as screen:
        screen.wait_for("^klock: n: 0 done, 1 running, 0 failed, 0 left\nPassword:$")
        screen.send("no\n")
        assert screen.wait_end() == 123 and b"\x1b" not in screen.raw and b"\r" not in screen.raw.replace(b"\r\n", b"")


@pytest.mark.deep
def test_ordinary_progress_shows_a_change_after_five_seconds_and_then_stays_silent(on_local):
    with terminal(on_local, "printf '%s\\n' . .. a | klock each n -c \"$WORK\" >/dev/null", WORK=GATED) as screen:
        screen.wait_for("2 done, 1 running")
        assert holds_for(lambda: screen.text().count("klock: ") == 2, 6)


def test_with_output_the_progress_is_redrawn_for_a_change_and_gives_way_to_the_counts(on_local):
    with terminal(on_local, "printf '%s\\n' a b | klock each --output log n -c \"$WORK\"", WORK=GATED) as screen:
        screen.wait_for("0 done, 1 running, 0 failed, 1 left")
        drawn = screen.raw
        assert holds_for(lambda: screen.read() or screen.raw == drawn, 0.7)
        on_local.let("a")
        screen.wait_for(r"\Aklock: n: 1 done, 1 running, 0 failed, 0 left, about ")
        on_local.let("b")
        assert screen.wait_end() == 0 and screen.text().strip() == "klock: n: 2 done now, 0 done before or by others, 0 failed, 0 left"


@three_kinds
def test_the_check_of_a_late_batch_ends_with_the_counts_and_the_last_failure(anywhere):
    assert each.run(anywhere, range(30), "-q", "--expect", "1ms", "test", "{}", "-lt", "4").status == 123
    last = "klock: n: 4 done now, 0 done before or by others, 26 failed, 0 left; the last to fail was '29': exit 1"
    assert stored(anywhere)[-1] == last and anywhere.run("jobs", "--check").out.endswith(last + "\n")


@pytest.mark.every_case
@pytest.mark.parametrize("words, cause", [
    (["--", "load -ps3cret {}"], "cannot run the command: No such file or directory"), (["./s3cret-plain"], "cannot run the command: Permission denied"),
    (["./s3cret-foreign"], "the command could not be started: No such file or directory"), (["./s3cret-crlf"], "exit 127"),
    (["-c", "echo s3cret; kill -KILL $$"], "signal KILL"), (["--max-hold", "0.1", "-c", "sleep 1000 # s3cret"], "(--max-hold)")])
def test_a_stored_cause_has_no_word_of_the_command_or_its_output(on_local, words, cause):
    for name, text, mode in ("plain", "", 0o644), ("foreign", "#!/s3cret\n", 0o755), ("crlf", "#!/usr/bin/env sh\r\n", 0o755):
        path = pathlib.Path(on_local.directory, f"s3cret-{name}")
        path.write_text(text)
        path.chmod(mode)
    assert each.run(on_local, "a", "--output", "log", *words).status == 123
    assert stored(on_local)[-1].endswith(cause) and "s3cret" not in "".join(stored(on_local))


def test_the_counts_are_stored_however_long_the_failed_item_is(on_local):
    assert each.run(on_local, b"\x01" * 4096, "false").status == 123
    assert stored(on_local)[-1].startswith("klock: n: 0 done now, ") and stored(on_local)[-1].endswith("...': exit 1")


def test_the_failures_are_stored_even_if_the_guard_is_killed(on_local):
    call = await_output(each.start(on_local, "Xa", "-c", 'test "$KLOCK_ITEM" != X || exit 3; ' + GATED), "a")
    wait_until(lambda: on_local.state("n:a")["holders"], what="the item runs")
    os.kill(each.idle_guards(call)[0], signal.SIGKILL)
    assert call.wait() == 71 and "'X' has failed: exit 3" in stored(on_local)[0] and "2 failed, 0 left" in stored(on_local)[-1]


@pytest.mark.every_case
@pytest.mark.parametrize("words", [["ingest {}"], ["./bin/ingest {}"], ["FILE={}", "ingest"], ["cd", "{}"], ["-c", "ingest", "{}"]])
def test_the_advice_for_a_shell_command_repeats_neither_the_command_nor_the_item(on_local, words):
    advice = each.run(on_local, ["a.csv"], *words).err.rpartition(f"({on_local.url}); ")[2]
    assert "-c" in advice and ("in single quotes" if "-c" in words else "as in -c 'load {} >{}.log'") in advice
    assert not any(word in advice for word in ("a.csv", "ingest", "cd"))


def test_clear_without_a_list_is_advised_to_use_a_pipe_but_no_command(on_local):
    (line,) = shown(on_local, "klock each --clear n")
    assert "use a pipe" in line and "COMMAND" not in line


def test_the_advice_for_an_item_that_is_the_program_says_so_and_offers_no_line_with_that_item(on_local):
    on_local.let("first.sh")
    refused = each.run(on_local, ["first.sh"], "{}")
    assert refused.status == 64 and "'n' was taken as the batch's name, so each item would run as a program" in refused.err
    assert "put -- before" in refused.err and "first.sh" not in refused.err
    assert "write ./ before its name" in each.run(on_local, ["first.sh"], "--", "{}").err


@pytest.mark.parametrize("fault, status", [("chmod 500 disk/klock/once", 77), ("chmod 500 disk/klock; mv disk/klock/once disk", 77),
                                           ("head -c 1M /dev/zero >disk/ballast; true", 71)])
def test_without_a_place_for_marks_no_item_starts_but_a_finished_batch_succeeds(host, fault, status):
    def call(items):
        done = each.run(host.nobody, items, each.ECHO, env={"XDG_STATE_HOME": "/var/lib/work/disk"})
        return done.status, done.out

    def administer(script):
        assert host.root.start_program("sh", "-c", "cd /var/lib/work; " + script).wait() == 0

    administer("mkdir disk && mount -t tmpfs -o size=256k none disk")
    assert call("a") == (0, "a\n") and not list(host.work.rglob(".mark-*"))
    administer(fault)
    assert call("ab") == (status, "") and call([] if "mv" in fault else "a") == (0, "")


def test_on_a_terminal_as_in_a_script_a_line_gets_its_item_or_is_refused_and_never_a_warning(on_local):
    line = "echo a | klock each {} n -c 'echo {{}}'"
    assert shown(on_local, line.format("--dry-run")) == ["pending a"]
    assert shown(on_local, line.format("-q --once q")) == ["a"]
    assert shown(on_local, line.format("--once pipe") + " 2>&1 | cat") == ["a"]
    assert [text for text in shown(on_local, line.format("")) if " done" not in text] == ["a"]
    for refused, cause in ("klock each n echo ::: a b", "no items after :::"), ("klock each -n 1 true <<<a", "-n takes no value"):
        for redirection in "", " 2>&1 | cat":
            message, status = shown(on_local, f"set -o pipefail; {refused}{redirection}; echo $?")
            assert cause in message and status == "64"
    assert shown(on_local, "echo a | klock each --nonblock 1 true")[-1] == "klock: 1: 1 done now, 0 done before or by others, 0 failed, 0 left"
