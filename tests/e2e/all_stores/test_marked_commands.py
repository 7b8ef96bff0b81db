# SPDX-License-Identifier: MIT
"""A mark does not skip the work of another command, and a line is refused if its next start would lose its results."""
import json
import pathlib
import signal

import pytest
from support import each, every_kind
from support.each import await_output, states
from support.proc import children, wait_until
from support.records import jobs, story

sites, anywhere = every_kind.sites, every_kind.anywhere
pytestmark = every_kind.on("local", "redis", "postgres")


def printed(klock, items, *words):
    done = each.run(klock, items, *words)
    assert (done.status, done.err) == (0, "")
    return "".join(done.out.split())


def test_the_marks_of_echo_count_only_for_echo(anywhere):
    assert [printed(anywhere, items, "echo") for items in ("ab", "abc")] == ["ab", "c"]
    assert states(anywhere, "abc") == states(anywhere, "abc", "true") == ["pending"] * 3
    assert states(anywhere, "abc", "echo") == ["done"] * 3
    assert printed(anywhere, "ad", "-c", "echo {}") == "ad"
    assert printed(anywhere, "abcd", "echo") == "", "the real marks count for echo"
    assert printed(anywhere, "abcd", "printf") == "bc"
    assert printed(anywhere, "e", "echo") == "e" and printed(anywhere, "abcde", "--clear") == "cleared5of5items"
    assert printed(anywhere, "abcde", "echo") == "abcde"


def test_echo_leaves_the_marks_of_other_versions_alone(anywhere):
    path = pathlib.Path(anywhere.directory, "a")
    path.write_text("1", encoding="ascii")
    assert printed(anywhere, "a", "--changed", "cat") == "1"
    path.write_text("22", encoding="ascii")
    assert each.run(anywhere, "a", "echo").status == 123, "as the real line would"
    assert [printed(anywhere, "a", "--changed", "echo") for _ in range(2)] == ["a", ""]
    assert each.run(anywhere, "a", "cat").status == 123
    assert printed(anywhere, "a", "--changed", "cat") == "22"


def test_echo_has_no_result_and_ends_no_failure(anywhere):
    assert printed(anywhere, "ab", "--expect", "1ms", "echo") == "ab" and story(anywhere) == ["new"]
    assert each.run(anywhere, b"\0", "echo").status == 65 and story(anywhere) == ["new"]
    assert each.run(anywhere, "ab", "test", "a", "=").status == 123
    before = jobs(anywhere)["n"]["runs"]
    assert printed(anywhere, "abc", "echo") == "c"
    assert story(anywhere)[0] == "failed" and jobs(anywhere)["n"]["runs"] == before
    assert [failure["item"] for failure in anywhere.state("n")["batch"]["failures"]] == ["b"]


def test_echo_skips_an_item_that_the_real_line_finishes_meanwhile(anywhere):
    real = await_output(each.start(anywhere, "a", "-c", each.GATED), "a")
    preview = await_output(each.start(anywhere, "ab", "echo"), "b")
    anywhere.let("a")
    assert (real.wait(), preview.wait(), preview.out) == (0, 0, "b\n")


def once(klock, job, *command):
    return klock.run("run", *(["--job", job] if job else []), "--once", "today", "db", *command)


def test_the_mark_of_another_job_with_another_command_is_refused(anywhere):
    assert once(anywhere, "dump", "true").status == 0
    for job, *command in ("vacuum", "echo", "ran"), ("vacuum", "-c", "true"), (None, "echo", "ran"):
        done = once(anywhere, job, *command)
        assert (done.status, done.out) == (78, "") and "job dump" in done.err and "a key of its own" in done.err
    assert story(anywhere, "vacuum") == ["failed", "exit 78", "exit 78"] and story(anywhere, "dump") == ["ok", "exit 0"]
    forecast = once(anywhere, "vacuum", "--dry-run", "--json", "echo")
    assert (forecast.status, json.loads(forecast.out)["result"]) == (78, "fail")


@pytest.mark.every_case
@pytest.mark.parametrize("first, second", [(["dump", "true"], ["dump", "echo", "ran"]),
                                           (["dump:db1", "true"], ["dump:db2", "/bin/true", "--other"]),
                                           (["dump:db1", "-c", "echo ran"], ["dump:db2", "-c", "echo ran"]),
                                           (["dump", "true"], [None, "true"]),
                                           (["db", "true"], [None, "echo", "ran"]),
                                           ([None, "true"], ["vacuum", "echo", "ran"])], ids=range(6))
def test_the_mark_of_the_same_job_or_command_or_of_no_job_skips_the_work(anywhere, first, second):
    assert once(anywhere, *first).status == 0
    anywhere.env["SHELL"] = "/bin/bash"
    done = once(anywhere, *second)
    assert (done.status, done.out, done.err) == (0, "", "")


def test_a_waiter_refuses_the_mark_that_the_guard_of_another_job_sets(anywhere):
    dump = anywhere.hold("db", "--job", "dump", "--once", "today", command="until test -e go; do sleep 0.02; done")
    (vacuum,) = anywhere.queue("db", 1, "echo", "ran", options=["--job", "vacuum", "--once", "today"])
    dump.send(signal.SIGSTOP)
    anywhere.let("go")
    wait_until(lambda: not any(children(guard.pid) for guard in children(dump.pid)), what="the command has ended")
    dump.send(signal.SIGKILL)
    assert (vacuum.wait(40), vacuum.out) == (78, "")


@pytest.mark.every_case
@pytest.mark.parametrize("line", ['echo a | "$0" each n printf', '"$0" run --once k n printf a'], ids=["each", "run"])
def test_a_line_that_would_empty_its_results_is_refused_before_any_work(anywhere, lasting, line):
    def status_with(redirection):
        done = anywhere.start_program("sh", "-c", f'{line} {redirection}"$1"', anywhere.path, lasting / "results")
        return done.wait(60), done.err

    status, message = status_with(">")
    assert status == 64 and all(part in message for part in (f"{lasting}/results", ">>", "-c")) and jobs(anywhere) == {}
    assert [status_with(">>") for _ in range(2)] == [(0, "")] * 2 and (lasting / "results").read_text() == "a"
