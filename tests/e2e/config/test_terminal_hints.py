# SPDX-License-Identifier: MIT
"""What a newcomer types at a terminal works, or the message says what to type instead."""
import os
import re

import pexpect
import pytest
from support.proc import SLOW, close_terminal, wait_until


@pytest.fixture
def prompt(make_klock):  # make_klock: the shells must end before it looks for what is left over
    """prompt(klock) is an interactive bash. Its enter(line) returns what is shown until the next prompt."""
    opened = []

    def start(klock):
        env = {**klock.env, "TERM": "dumb", "PS1": "ready> ", "PATH": os.path.dirname(klock.path) + ":" + klock.env["PATH"]}
        tty = pexpect.spawn("bash", ["--norc", "--noprofile", "--noediting", "-i"], env=env, cwd=klock.directory,
                            timeout=10 * SLOW, encoding="utf-8", echo=False)
        opened.append(tty)

        def enter(line):
            tty.sendline(line)
            tty.expect_exact("ready> ")
            return tty.before

        tty.enter = enter
        tty.expect_exact("ready> ")
        return tty

    yield start
    for tty in opened:
        close_terminal(tty)


def test_every_all_clear_names_the_store(store, prompt):
    where = f"({store.state('n')['store']})"
    assert store.run("status", "n").out == f"n: free {where}\n"
    assert store.run("once", "show", "n", "k").out == f"k: not completed {where}\n"
    assert where in store.run("force-release", "--yes", "n").err
    tty = prompt(store)
    for words in ("list", "list x", "status", "log", "stats", "once clear n k"):
        assert re.fullmatch(rf"klock: .*no .* {re.escape(where)}\r\n", tty.enter(f"klock {words}"))
        assert tty.enter(f"klock {words} | cat; klock -q {words}") == ""
    assert tty.enter("klock list --names; klock list --json") == "[]\r\n"


@pytest.mark.parametrize("options, until", [("", "this shell ends"), ("--for 2h --key 'a;b'", r"[-\d]+ [:\d]+, for 2h00m")])
def test_acquire_without_eval_says_how_to_release(store, prompt, options, until):
    tty = prompt(store)
    shown = tty.enter(f"env -u KLOCK_URL klock acquire --url {store.url} {options} n")
    assert re.search(f"klock: n: held until {until}", shown) and not store.is_free("n")
    assert tty.enter(re.search("to release it: (.*)\r", shown)[1]) == "" and store.is_free("n")
    assert tty.enter('eval "$(klock acquire n)"; klock release n') == ""


def test_a_person_is_told_that_a_full_log_has_dropped_events(on_redis, client, prompt):
    on_redis.run("run", "other", "true")
    (_, event), *_ = client.xrange("{klock:}:events")
    tty = prompt(on_redis)
    assert "dropped" not in tty.enter("klock log")
    with client.pipeline() as many:
        for _ in range(10_000):
            many.xadd("{klock:}:events", event)
        many.execute()
    on_redis.run("run", "n", "true")
    log = "log --store-timeout 1m n"  # a full log takes long to read beside other tests
    shown = tty.enter(f"klock {log}")
    assert "may have dropped older events" in shown and "acquired" in shown and on_redis.run(*log.split()).err == ""


def test_a_shell_is_not_advised_to_force_its_own_hold(on_local, prompt):
    tty = prompt(on_local)
    tty.enter("klock acquire n")
    shown = tty.enter("klock release n")
    assert "this shell" in shown and "force-release" not in shown
    tty.enter(re.search(r"kill \d+", shown)[0])
    wait_until(lambda: on_local.is_free("n"))


def test_somebody_elses_hold_needs_force_release(store):
    holder = store.hold("n")
    wrong = ("--token", "0" * 32)
    for status, *words in ((64, "release"), (64, "renew"), (64, "check"), (1, "release", *wrong), (1, "renew", *wrong)):
        done = store.run(*words, "n")
        assert done.status == status and f"pid {holder.pid}" in done.err and "klock force-release n" in done.err
        assert "klock acquire" not in done.err


@pytest.mark.parametrize("options, most, then", [("", 40, "the command is killed"), ("--on-lost warn", 60, "the lock is lost")])
def test_ctrl_z_says_how_soon_to_continue(on_redis, prompt, options, most, then):
    tty = prompt(on_redis)
    tty.sendline(f"klock run --ttl 60m --kill-after 20m {options} n -- sh -c 'echo started; until [ -e go ]; do :; done'")
    tty.expect_exact("started")
    tty.send("\x1a")
    tty.expect(rf"continue within (\d+)m\d+s \(fg\), or {then}")
    assert most - 5 < int(tty.match[1]) < most
    tty.expect_exact("ready> ")
    assert "Stopped" in tty.before
    on_redis.let("go")
    assert tty.enter("fg >/dev/null; echo $?") == "0\r\n"


def test_a_background_job_that_reads_the_terminal_says_so_too(on_redis, prompt):
    tty = prompt(on_redis)
    tty.sendline("set -b; klock run --ttl 60m n cat &")
    tty.expect_exact("continue within")
    tty.expect_exact("Stopped")


@pytest.mark.parametrize("words, step", [(("run", "n", "true"), "released"), (("run", "n", "-c", "kill $$"), "released"),
                                         (("acquire", "--for", "1m", "n"), "acquired"), (("list",), "no locks")])
def test_verbose_lists_the_settings_first(on_local, words, step):
    before, after = on_local.run("-v", *words).err.split("klock: url ")
    assert before == "" and step in after


def test_only_yes_confirms_a_forced_release(on_local, prompt):
    on_local.hold("n")
    tty = prompt(on_local)
    for answer, status in (("yak", 1), ("you must be joking, no", 1), (" Yes ", 0)):
        tty.sendline("klock force-release n")
        tty.expect_exact("[y/N]")
        tty.enter(answer)
        assert tty.enter("echo $?") == f"{status}\r\n"


def test_a_mark_that_cannot_be_written_is_no_failed_release(on_local):
    done = on_local.start_program("strace", "-o", "/dev/null", "-e", "inject=/^rename:error=ENOSPC",
                                  on_local.path, "run", "--once", "k", "n", "true")
    assert done.wait() == 74 and "its mark may be missing" in done.err and "confirmed" not in done.err
    assert "released" in on_local.run("log").out and on_local.run("once", "show", "n", "k").status == 1
