# SPDX-License-Identifier: MIT
"""The script that locks itself, taken from klock-cookbook(7). It starts itself once, whatever happens to the store."""
import pytest
from support import shells
from support.cookbook import Kitchen, blocks
from support.proc import wait_until


def recipe():
    (script,) = blocks("A script that locks itself")
    return script


def prepare(klock, tmp_path, work="", first="#!/bin/sh", options="-n"):
    """The script logs each of its starts, and ends a recursion."""
    kitchen = Kitchen(klock, tmp_path / "kitchen")
    count = f'echo start >>{kitchen.log}; [ "$(grep -c start {kitchen.log})" -lt 9 ] || exit 99'
    kitchen.program("job", recipe().replace("#!/bin/sh", f"{first}\nset -eu; {count}").replace("run -n", f"run {options}"))
    kitchen.logs("do-work", work)
    return kitchen


@pytest.mark.parametrize("shell", shells.POSIX)
def test_arguments_input_and_status_pass_through(on_local, tmp_path, shell):
    kitchen = prepare(on_local, tmp_path, 'klock check job && printf "<%s>" "$@" && cat; exit 3', f"#!/usr/bin/env {shell}")
    done = kitchen.shell("echo input | job -n -- '' 'a b' --help")
    assert (done.status, done.out, done.err) == (3, "<-n><--><><a b><--help>input\n", "")
    assert not kitchen.left_out("A script that locks itself")


def test_it_excludes_and_can_be_forced(store, tmp_path):
    kitchen = prepare(store, tmp_path, "exec sleep 1000")
    first = kitchen.start("job")
    wait_until(lambda: "do-work" in kitchen.logged(), what="the work has begun")
    assert (kitchen.run("job").status, shells.keepers(store)) == (75, [])
    assert (store.run("force-release", "--yes", "job").status, first.wait()) == (0, 79)
    assert kitchen.logged() == ["start", "start", "do-work", "start"]


@pytest.mark.parametrize("choice, status, log", [("run", 0, "start start do-work"), ("fail", 69, "start")])
def test_an_outage(make_klock, tmp_path, choice, status, log):
    (tmp_path / "klock.toml").write_text(f'if-unavailable = "{choice}"\nstore-timeout = 0.2\n')
    kitchen = prepare(make_klock(f"unix://{tmp_path}/none"), tmp_path)
    assert (kitchen.run("job", KLOCK_CONFIG=f"{tmp_path}/klock.toml").status, kitchen.logged()) == (status, log.split())


@pytest.mark.parametrize("first, options, line", [
    ("#!/bin/bash\nunset KLOCK_HELD KLOCK_TOKEN KLOCK_FENCE KLOCK_NAME", "-n", "job"), ("#!/bin/sh", "--one-of a,b", "job"),
    ("#!/bin/sh", "--key k", "job"), ("#!/bin/sh", "-n", "klock run job -- job"), ("#!/bin/sh", "-n", "sh ../kitchen/job")])
def test_it_starts_itself_only_once(on_local, tmp_path, first, options, line):
    kitchen = prepare(on_local, tmp_path, first=first, options=options)
    done = kitchen.shell(line)
    assert (done.status, done.err, kitchen.logged()) == (0, "", ["start", "start", "do-work"])
