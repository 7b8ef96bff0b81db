# SPDX-License-Identifier: MIT
"""Every subcommand in a service with SystemCallFilter=@system-service."""
import os
import re
import signal
import sys

import pytest
from support import shells, system_service
from support.flock import script_up
from support.proc import SLOW, wait_until

LINES = """klock run n true; klock run --once k --also m --tree --outcome-file outcome --audit-file audit n true
klock once show n k; klock once clear n k; klock flock f true; klock flock f sh -c 'sleep 0.1 &'
exec 9>f; klock flock 9; klock status ./f; klock flock -u 9
lock=$(klock acquire n); eval "$lock"; klock renew n; klock check n; klock status n; klock list; klock watch --once
klock release n; klock wait n; klock acquire --for 1h n; klock force-release --yes n
klock jobs; klock pause n --for 1h; klock resume n; klock jobs --forget n
seq 3 | klock each -P 2 n true; seq 4 | klock each --dry-run n; seq 4 | klock each --clear n; echo /bin/sh | klock each --changed n true
klock dump | klock restore --prefix copy:
klock log; klock stats; klock stats --prometheus; klock doctor || test $? = 1; klock completion bash"""


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    return system_service.build(tmp_path_factory.mktemp("filter") / "service")


def test_the_filter_kills(on_local, service):
    getfd = on_local.start_program(service, sys.executable, "-c", "import ctypes; ctypes.CDLL(None).syscall(438, -1, 0, 0)")
    assert getfd.wait() == 128 + signal.SIGSYS


def test_every_subcommand(store, service):
    listed = set(re.findall(r"^  ([a-z-]+)  ", store.run("--help").out, re.M))
    assert len(listed) > 10 and listed - {"help"} <= set(re.findall(r"klock ([a-z-]+)", LINES))
    store.through = [service]
    done = shells.run(store, "set -e\n" + LINES, timeout=30)
    assert done.status == 0, done.err


@pytest.mark.parametrize("take", ['eval "$(klock acquire --ttl {0} flock:$PWD/f)"', "exec 9>f; klock flock --ttl {0} 9"])
def test_a_keeper_lives_through_its_messages(on_redis, redis, service, take):
    on_redis.through = [service]
    script = script_up(on_redis, take.format(5 * SLOW) + "; echo up; sleep 1000; true")
    redis.freeze()
    wait_until(lambda: "can't be renewed just now" in script.err, 10, "the first message")
    redis.thaw()
    wait_until(lambda: "renewed again" in script.err, 10, "the second message")
    assert on_redis.run("force-release", "--yes", "./f").status == 0
    assert script.wait() == 143 and "forced the release" in script.err


def test_files_of_other_users_with_and_without_the_right_to_chown(on_local, local_directory, service, deny):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    local_directory.chmod(0o755)
    os.chown(local_directory, 65534, 65534)
    for name, profile, owner in ("allowed", service, 65534), ("fatal", deny("fchown", "KILL"), 0):
        on_local.through = [profile]
        done = on_local.run("run", "--outcome-file", "outcome", "--min-hold", "1m", name, "true")
        assert (done.status, done.err, (local_directory / f"klock:{name}.lock").stat().st_uid) == (0, "", owner)
