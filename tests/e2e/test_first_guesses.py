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
