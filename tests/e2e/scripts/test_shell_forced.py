# SPDX-License-Identifier: MIT
"""What a shell is told when its lock is taken from it, and that no shell can prevent that."""
import pathlib
import re
import signal

import pexpect
import pytest
from support import shells
from support.proc import SLOW, alive, close_terminal, wait_until


def test_the_message_and_the_log_of_the_script_both_stay_whole(store):
    script = shells.start(store, """exec 3>&1 >log 2>&1; echo start; trap 'echo cleaning up; exit 3' TERM
        eval "$(klock acquire n)" || exit; echo up >&3; while :; do read -t 0.05 line; done""")
    wait_until(lambda: "up" in script.out, what="held")
    assert store.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 3
    first, message, last = pathlib.Path(store.directory, "log").read_text().splitlines()
    assert (first, last) == ("start", "cleaning up") and re.match(r"klock: n: \S+ forced the release", message)


@pytest.mark.parametrize("shell, how", [("bash --norc", []), ("bash --norc", ["--now"]), ("dash", []), ("zsh -f", []),
                                        ("mksh", []), ("ksh93", [])])
def test_an_interactive_shell_is_hung_up(on_local, shell, how):
    tty = pexpect.spawn(shell, env={**on_local.env, **shells.environment(on_local), "TERM": "dumb"}, timeout=10 * SLOW)
    try:
        tty.sendline('eval "$(klock acquire n)" && echo up$((1+1))')
        tty.expect("up2")
        assert on_local.run("force-release", "--yes", *how, "n").status == 0
        tty.expect("forced the release.*SIGHUP")
        wait_until(lambda: not alive(tty.pid), what="the shell has ended")
        assert on_local.is_free("n")
    finally:
        close_terminal(tty)


@pytest.mark.parametrize("trap", ["''", pytest.param("true", marks=pytest.mark.deep)])
@pytest.mark.deep
def test_a_shell_that_goes_on_is_killed(on_local, trap):
    script = shells.start(on_local, f'trap {trap} TERM HUP; eval "$(klock acquire --ttl 900ms n)" || exit; echo up;'
                                    " while :; do sleep 0.05; done")
    wait_until(lambda: "up" in script.out, what="held")
    assert on_local.run("force-release", "--yes", "n", timeout=40).status == 0
    assert script.died_of == signal.SIGKILL and "SIGKILL" in script.err and on_local.is_free("n")
