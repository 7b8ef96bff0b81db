# SPDX-License-Identifier: MIT
"""The keeper writes to the shell's standard error wherever the shell could, and only there."""
import pathlib
import socket
import subprocess

import pytest
from support import shells
from support.proc import SLOW, wait_until


@pytest.fixture(params=["pidfd_getfd works", "pidfd_getfd is refused"])
def force(request, on_local, tmp_path):
    """force(redirection, stderr): a shell takes a lock, and loses it by force."""
    through = []
    if "refused" in request.param:
        through = [tmp_path / "no_getfd"]
        subprocess.run(["cc", "-Wall", "-DCALL=SYS_pidfd_getfd", "-o", *through, pathlib.Path(__file__).parent / "support/deny.c"],
                       check=True)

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
