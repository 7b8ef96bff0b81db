# SPDX-License-Identifier: MIT
"""A mark does not skip the work of another command, and a line is refused if its next start would lose its results."""
import json
import signal

import pytest
from support import dumps, every_kind
from support.proc import children, wait_until
from support.records import jobs, story

sites, anywhere = every_kind.sites, every_kind.anywhere
pytestmark = every_kind.on("local", "redis", "postgres")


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
                                           (["dump", "true", "db1"], ["dump", "true", "db2"]),
                                           (["dump:db1", "true", "a", "b"], ["dump:db2", "/bin/true", "a", "b"]),
                                           (["dump:db1", "true"], ["dump:db2", "/bin/true"]),
                                           (["dump:db1", "-c", "echo ran"], ["dump:db2", "-c", "echo ran"]),
                                           (["dump", "true"], [None, "true"]),
                                           (["db", "true"], [None, "echo", "ran"]),
                                           ([None, "true"], ["vacuum", "echo", "ran"])], ids=range(8))
def test_the_mark_of_the_same_job_or_command_or_of_no_job_skips_the_work(anywhere, first, second):
    assert once(anywhere, *first).status == 0
    anywhere.env["SHELL"] = "/bin/bash"
    done = once(anywhere, *second)
    assert (done.status, done.out, done.err) == (0, "", "")


def test_the_mark_of_another_job_with_other_arguments_is_refused_also_after_a_dump(anywhere):
    def statuses():
        return [once(anywhere, "vacuum", "true", *words).status for words in (["a"], ["a b"], ["ab"], ["a", "b", ""], [], ["a", "b"])]

    assert once(anywhere, "dump", "true", "a", "b").status == 0 and statuses() == [78] * 5 + [0]
    saved = dumps.dump(anywhere)
    assert anywhere.run("once", "clear", "db", "today").status == 0
    dumps.restore(anywhere, saved)
    assert statuses() == [78] * 5 + [0]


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
    assert status == 64 and all(part in message for part in (f"{lasting}/results", ">>")) and jobs(anywhere) == {}
    assert ("string of -c" in message) == ("--once" in line), "in a batch, that would keep only the last item's output"
    assert [status_with(">>") for _ in range(2)] == [(0, "")] * 2 and (lasting / "results").read_text() == "a"
