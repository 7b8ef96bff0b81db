# SPDX-License-Identifier: MIT
"""The keeper writes to the shell's standard error wherever the shell could, and only there."""
import socket

import pytest
from support import shells
from support.proc import SLOW, wait_until


@pytest.fixture(params=["pidfd_getfd works", "pidfd_getfd is refused"])
def force(request, on_local, deny):
    """force(redirection, stderr): a shell takes a lock, and loses it by force."""
    through = [deny("pidfd_getfd")] if "refused" in request.param else []

    def run(redirection, **options):
        script = f'exec {redirection}; eval "$(klock acquire n)"; echo up; while :; do sleep 0.05; done'
        shell = on_local.start_program(*through, "sh", "-c", script, env=shells.environment(on_local), **options)
        wait_until(lambda: "up" in shell.out, what="held")
        assert on_local.run("force-release", "--yes", "n").status == 0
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
