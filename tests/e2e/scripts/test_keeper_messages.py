# SPDX-License-Identifier: MIT
"""The keeper writes to the shell's standard error wherever the shell could, and only there."""
import os
import signal
import socket

import pytest
from support import shells
from support.proc import SLOW, guard_of, wait_until


@pytest.fixture(params=['eval "$(klock acquire n)"', "exec 9>n; klock flock 9"], ids=["acquire", "flock"])
def force(request, on_local):
    """force(redirection, stderr): a shell takes a lock, and loses it by force."""

    def run(redirection, **options):
        script = f'exec {redirection}; {request.param}; echo up; while :; do sleep 0.05; done'
        shell = on_local.start_program("sh", "-c", script, env=shells.environment(on_local), **options)
        wait_until(lambda: "up" in shell.out, what="held")
        assert on_local.run("force-release", "--yes", "n" if "acquire" in request.param else "./n").status == 0
        assert shell.wait() == 143
        wait_until(lambda: not on_local.leftovers(), what="the keeper has ended")

    return run


def test_a_socket_gets_the_message(force):
    ours, theirs = socket.socketpair()
    with ours:
        force("", stderr=theirs)
        ours.settimeout(10 * SLOW)
        assert b"forced the release" in ours.recv(4096)


def test_a_file_that_is_open_for_reading_stays_as_it_is(force, tmp_path):
    file = tmp_path / "file"
    file.write_text("precious\n")
    force(f"2<{file}")
    assert file.read_text() == "precious\n"


def test_a_keeper_that_was_frozen_beyond_its_lease_and_its_script_reports_the_loss(on_redis):
    script = shells.hold(on_redis, f"--ttl {SLOW} n")
    keeper = shells.keeper(on_redis)
    os.kill(wait_until(lambda: guard_of(keeper), what="the guard"), signal.SIGSTOP)
    os.kill(keeper, signal.SIGSTOP)
    wait_until(lambda: on_redis.is_free("n"), what="the lease has ended")
    assert shells.finish(script) == 0
    os.kill(keeper, signal.SIGCONT)
    wait_until(lambda: "klock: n: the lease" in script.err, what="the loss is reported")


def test_a_run_inside_a_hold_that_runs_out_is_told_to_renew_that_hold(on_redis):
    script = shells.run(on_redis, 'eval "$(klock acquire --for 3s n)"; klock run n sleep 1000')
    assert script.status == 79 and "extend the outer hold" in script.err
