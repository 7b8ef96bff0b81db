# SPDX-License-Identifier: MIT
"""A mark means that the work is done, status 0 means that the mark is stored, and a mark lasts while its key is in use."""
import json
import os
import pathlib
import re
import shutil
import signal

import pytest
from support import each, every_kind, shells
from support.every_kind import on
from support.mounts import after_mounts
from support.proc import SLOW, guard_of, holds_for, memory_of, process, wait_until
from support.records import story

sites, anywhere = every_kind.sites, every_kind.anywhere
ONCE = ("--once", "k")
DAY_MS = 86_400_000
UNTIL_GO = "until [ -e go ]; do sleep 0.02; done"
everywhere = on("local", "redis", "postgres", "plain", "sentinel", "cluster")
deep = pytest.mark.deep
servers = pytest.mark.parametrize("name, away", [("redis", "kill"), ("postgres", "crash")])


def mark(klock, name="n", key="k"):
    found = json.loads(klock.run("once", "show", "--json", name, key).out)
    return found if found["completed"] else None


def follow_advice(klock, message):
    done = shells.run(klock, re.search("set the mark with: (.*)", message)[1])
    assert (done.status, done.err) == (0, "")


# ---- Before the work

def test_no_work_starts_on_a_full_disk(make_klock):
    klock = make_klock("local:" + (full := "/mnt"))
    klock.through = after_mounts(f"mount -t tmpfs -o size=64k none {full} && ! cat /dev/zero >{full}/filler 2>/dev/null")
    done = klock.run("run", *ONCE, "n", "echo", "ran")
    assert (done.status, done.out) == (71, "") and "cannot write a mark into" in done.err


def test_no_work_starts_without_a_home(host):
    done = host.nobody.run("run", *ONCE, "n", "echo", "ran", env={"HOME": "/nonexistent"})
    assert (done.status, done.out) == (77, "") and host.nobody.is_free("n")


# ---- Signals

@everywhere
@pytest.mark.parametrize("number, status", [(signal.SIGTERM, 0), (signal.SIGHUP, 0), (signal.SIGINT, 0), (signal.SIGTERM, 3)])
def test_a_job_that_traps_an_ending_signal_gets_no_mark_until_one_follows_the_message(anywhere, number, status):
    job = anywhere.hold("n", *ONCE, command=f"trap 'exit {status}' TERM HUP INT; {UNTIL_GO}")
    job.send(number)
    assert (job.wait(), mark(anywhere), story(anywhere)[0]) == (128 + number, None, "failed")
    follow_advice(anywhere, job.err)
    assert mark(anywhere)


@on("local")
def test_a_signal_that_ends_nothing_or_a_run_without_once_keeps_status_0(anywhere):
    for options, number in (ONCE, signal.SIGUSR1), ((), signal.SIGTERM):
        job = anywhere.hold("n", *options, command=f"trap 'exit 0' TERM USR1; {UNTIL_GO}")
        job.send(number)
        assert job.wait() == 0 and "klock:" not in job.err
    assert mark(anywhere)


@everywhere
def test_a_signal_after_the_end_of_the_command_withholds_no_mark(anywhere):
    job = anywhere.hold("n", *ONCE, command=UNTIL_GO)
    command = job.command
    job.send(signal.SIGSTOP)
    anywhere.let("go")
    wait_until(lambda: process(command) is None, what="the guard has seen the command end")
    job.send(signal.SIGTERM)
    job.send(signal.SIGCONT)
    assert (job.wait(), job.err) == (0, "") and mark(anywhere)


# ---- An outage at the end

def end_in_outage(request, make_klock, name, away, start):
    server = request.getfixturevalue(name)
    klock = make_klock(server.url)
    job = start(klock)
    getattr(server, away)()
    klock.let("go")
    return server, klock, job


def start_run(klock):
    return klock.hold("n", *ONCE, "--ttl", f"{2 * SLOW}s", command=UNTIL_GO)


def start_call(klock):
    return each.await_output(each.start(klock, ["it's", "b"], "--ttl", f"{2 * SLOW}s", "-c", f"echo up; {UNTIL_GO}"), ["up"])


@deep
@servers
@pytest.mark.parametrize("start, status, marked", [(start_run, 0, ("n", "k")), (start_call, 79, ("n:it%27s", "done"))])
def test_a_success_outlasts_an_outage_beyond_its_lease(request, make_klock, name, away, start, status, marked):
    server, klock, job = end_in_outage(request, make_klock, name, away, start)
    wait_until(lambda: "waiting for the store" in job.err, timeout=30, what="the lease is over")
    assert holds_for(lambda: job.status is None, 8)
    server.start()
    assert job.wait(20) == status and mark(klock, *marked), job.err


@deep
@servers
@pytest.mark.parametrize("start, marked", [(start_run, ("n", "k")), (start_call, ("n:it%27s", "done"))])
def test_a_mark_that_stays_missing_gives_74_and_the_message_sets_it(request, make_klock, name, away, start, marked):
    server, klock, job = end_in_outage(request, make_klock, name, away, start)
    wait_until(lambda: "waiting for the store" in job.err, timeout=30, what="the lease is over")
    wait_until(lambda: job.send(signal.SIGTERM) or job.status is not None, timeout=30, pause=0.5, what="it gives up")
    assert job.status == 74 and "the command has succeeded" in job.err
    server.start()
    assert not mark(klock, *marked)
    follow_advice(klock, job.err)
    assert mark(klock, *marked)


@deep
@servers
def test_after_a_signal_klock_tries_until_the_lease_ends(request, make_klock, name, away):
    server, klock, job = end_in_outage(request, make_klock, name, away, lambda klock: klock.hold("n", *ONCE, command=UNTIL_GO))
    guard = guard_of(job.pid)
    # Until then, the guard would pass the signal on, which costs the mark.
    wait_until(lambda: not memory_of(guard, f"task/{guard}/children"), what="the guard has reaped the command")
    job.send(signal.SIGTERM)
    assert holds_for(lambda: job.status is None, 7), job.err
    server.start()
    assert job.wait(20) == 0 and mark(klock), job.err


def test_a_mark_that_the_store_refuses_gives_74(host):
    done = host.nobody.run("run", *ONCE, "n", "-c", "chmod 500 ~/.local/state/klock/once")
    assert done.status == 74 and "the command has succeeded" in done.err and host.nobody.is_free("n")


# ---- Pipelines

@on("local", "redis", "postgres")
@pytest.mark.parametrize("shell", ["/bin/sh", "/bin/bash"])
def test_a_failed_pipeline_gets_no_mark(anywhere, shell):
    anywhere.env["SHELL"] = shell
    assert anywhere.run("run", *ONCE, "n", "-c", "(exit 3) | cat").status == 3 and not mark(anywhere)
    assert each.run(anywhere, "ab", "-c", "test $KLOCK_ITEM = b | cat").status == 123
    assert each.states(anywhere, "ab") == ["pending", "done"]


@pytest.mark.every_case
@pytest.mark.parametrize("words", [["n", "-c", "false | cat"], [*ONCE, "n", "-c", "set +o pipefail; false | cat"],
                                   [*ONCE, "n", "sh", "-c", "false | cat"], [*ONCE, "--unless", "false | cat", "n", "false"]])
def test_other_pipelines_stay_as_they_are(on_local, words):
    assert on_local.run("run", *words, env={"SHELL": "/bin/dash"}).status == 0


def test_a_pipeline_means_the_same_as_in_dash(on_local):
    text = r"echo 'a\tb' {1,2} $0 $# | cat"
    assert [on_local.run("run", *once, "n", "-c", text, env={"SHELL": "/bin/dash"}).out for once in ((), ONCE)] == ["a\tb {1,2} /bin/dash 0\n"] * 2


def test_a_string_that_turns_pipefail_off_for_the_bar_of_a_pattern_runs_under_dash(on_local):
    assert on_local.run("run", *ONCE, "n", "-c", "set +o pipefail; case a in a|b) echo y; esac", env={"SHELL": "/bin/dash"}).out == "y\n"


def test_status_141_names_pipefail(on_local):
    for done, status in (on_local.run("run", *ONCE, "n", "-c", "yes | head -n 1"), 141), (each.run(on_local, "a", "-c", "yes | head -n 1"), 123):
        assert done.status == status and "141" in done.err and "set +o pipefail" in done.err


def test_without_pipefail_and_without_bash_the_line_is_refused(on_local, tmp_path):
    shell = tmp_path / "sh"
    shell.write_text('#!/bin/sh\ncase "$*" in *pipefail*) exit 2; esac; exec /bin/sh "$@"\n')
    shell.chmod(0o755)
    on_local.env.update(SHELL=str(shell), PATH=str(tmp_path))
    for done in on_local.run("run", *ONCE, "n", "-c", "echo ran; : | :"), each.run(on_local, "a", "-c", "echo ran; : | :"):
        assert (done.status, done.out, done.err.count("has no pipefail")) == (64, "", 1)
    os.symlink(shutil.which("bash"), tmp_path / "bash")
    assert on_local.run("run", *ONCE, "n", "-c", "(exit 3) | :").status == 3


# ---- How long a mark lasts

@pytest.fixture
def leave(kind, anywhere, sites, local_directory):
    """leave(ms) lets all marks end after that time, as if days had passed."""

    def change(left):
        if kind == "postgres":
            sites(kind).psql(f"UPDATE klock.marks SET expires_us = extract(epoch FROM now()) * 1e6 + {left * 1000}")
        elif kind == "local":
            for path in pathlib.Path(local_directory).glob("*.once"):
                stored = json.loads(path.read_text())
                path.write_text(json.dumps({**stored, "until_ms": stored["since_ms"] + left}))
        else:
            client = sites("redis").client()
            for key in client.keys("*:once:*"):
                client.pexpire(key, left)

    return change


def days_left(klock, *name):
    return round(mark(klock, *name)["expires_in_ms"] / DAY_MS, 1)


@on("local", "redis", "postgres", "plain")
def test_a_run_extends_a_mark_that_has_less_than_34_days(anywhere, leave):
    assert anywhere.run("run", *ONCE, "-m", 'the "first"', "n", "true").status == 0
    before = mark(anywhere)
    for left, after in (34.5, 34.5), (33.5, 35), (0.1, 35):
        leave(int(left * DAY_MS))
        anywhere.run("run", "--dry-run", *ONCE, "n", "true")
        assert days_left(anywhere) == left
        done = anywhere.run("run", *ONCE, "n", "echo", "ran")
        assert (done.status, done.out, done.err, days_left(anywhere)) == (0, "", "", after)
    assert {**mark(anywhere), "expires_in_ms": 0} == {**before, "expires_in_ms": 0}


@on("local", "redis", "postgres")
@pytest.mark.parametrize("key, days", [("k", 35), ("done", 3653)])
def test_a_call_extends_the_marks_of_its_list_and_brings_back_none(anywhere, leave, key, days):
    assert each.run(anywhere, "abc", "--once", key, "true").status == 0
    assert days_left(anywhere, "n:a", key) == days
    leave(DAY_MS)
    each.run(anywhere, "c", "--once", key, "--clear")
    assert each.run(anywhere, "ac", "--once", key, "false").status == 123
    assert (days_left(anywhere, "n:a", key), days_left(anywhere, "n:b", key), mark(anywhere, "n:c", key)) == (days, 1, None)


@on("local", "redis", "postgres")
@pytest.mark.parametrize("first, later", [(("--once-ttl", "30d"), ()), ((), ("--once-ttl", "30d"))])
def test_an_explicit_time_is_kept(anywhere, leave, first, later):
    def start_both(*options):
        assert (anywhere.run("run", *ONCE, *options, "m", "true").status, each.run(anywhere, "a", *ONCE, *options, "true").status) == (0, 0)

    start_both(*first)
    leave(DAY_MS)
    start_both(*later)
    assert (days_left(anywhere, "m", "k"), days_left(anywhere, "n:a", "k")) == (1, 1)
