# SPDX-License-Identifier: MIT
"""Those who remove lock files: cleaners, and people."""
import os
import subprocess
import time

import pytest
from support.proc import wait_until
from support.runner import lock_files

MONTH = 30 * 86400


@pytest.fixture
def path(local_directory):
    return local_directory / "klock:n.lock"


def test_systemd_tmpfiles_leaves_a_held_file(on_local, local_directory, path):
    on_local.hold("n")
    (local_directory / "litter").touch()
    subprocess.run(["systemd-tmpfiles", "--clean", "-"], input=f"d {local_directory} - - - 0", text=True, check=True)
    assert lock_files(local_directory) == [path.name] and not on_local.is_free("n")


def test_a_holder_keeps_its_file_fresh(on_local, path):
    on_local.hold("n")
    for _ in range(2):
        os.utime(path, (time.time() - MONTH,) * 2)
        wait_until(lambda: min(path.stat().st_atime, path.stat().st_mtime) > time.time())


@pytest.mark.parametrize("words", [("acquire", "--for", "720h", "n"), ("run", "--slots", "1", "--min-hold", "720h", "n", "true")])
def test_without_a_process_the_file_is_dated_to_the_end(on_local, path, words):
    end = time.time() + MONTH
    assert on_local.run(*words).status == 0 and not on_local.is_free("n")
    assert min(path.stat().st_atime, path.stat().st_mtime) >= end


def test_the_file_of_a_cooldown_goes_with_the_next_list(on_local, path):
    assert on_local.run("run", "--min-hold", "300ms", "n", "true").status == 0
    wait_until(lambda: on_local.run("list").status == 0 and not path.exists())
