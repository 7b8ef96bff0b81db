# SPDX-License-Identifier: MIT
"""For the tests of `klock flock`. Their lock file is "f" in the directory of a Klock."""
import json
import os

from . import shells
from .proc import wait_until


def name_of(klock, file="f"):
    """In the store. Whoever holds this name without the file is as good as another host."""
    return "flock:" + os.path.realpath(os.path.join(klock.directory, file))


def in_store(klock):
    return klock.run("list", "--names").out.split()


def in_queue(klock):
    """How many wait in the store, and not for the file."""
    return sum(len(lock["waiters"]) for lock in json.loads(klock.run("list", "--json").out))


def file_is_free(klock, *options):
    return klock.start_program("flock", "-n", *options, "f", "true").wait() == 0


def script_up(klock, text, shell="bash", **options):
    """Starts a script, and returns it once it has printed "up"."""
    script = shells.start(klock, text, shell, **options)
    wait_until(lambda: "up" in script.out or script.status is not None, timeout=10, what="the script is up")
    assert "up" in script.out, script.err
    return script


def await_free(klock):
    wait_until(lambda: not in_store(klock) and file_is_free(klock), what="store and file are free")
