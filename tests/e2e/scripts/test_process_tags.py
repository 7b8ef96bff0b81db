# SPDX-License-Identifier: MIT
"""A keeper knows a script's worker by its tag, even if nothing else connects the two."""
import os
import pathlib
import resource
import signal

import pytest
from support import shells
from support.proc import SLOW, wait_until

TAKES = {"acquire": 'lock=$(klock acquire {} n) && eval "$lock"', "flock": "exec 9>n; klock flock {} 9"}
RELEASES = {"acquire": "klock release n", "flock": "klock flock -u 9"}
WORKER = "setsid -f env -i -C / sh -c 'echo $$; exec sleep 100' 9>&-"


@pytest.mark.parametrize("how", TAKES)
@pytest.mark.parametrize("end", ["forced", "keeper killed"])
def test_a_detached_worker_without_klocks_environment_is_named(on_redis, how, end):
    """The first worker is from before the hold, and the second also runs under an inner hold."""
    script = shells.start(on_redis, f"{WORKER}; read -r x; {TAKES[how].format(f'--ttl {2 * SLOW}')}; "
                                    f'inner=$(klock acquire inner); {WORKER}; eval "$inner"; klock release inner; read -r x; :')
    try:
        wait_until(lambda: script.out, what="the first worker")
        os.write(script.popen.stdin.fileno(), b"\n")
        (worker,) = wait_until(lambda: script.out.split()[1:], 10, "the second worker")
        wait_until(lambda: pathlib.Path(f"/proc/{worker}/comm").read_text() == "sleep\n", what="the worker sleeps")
        wait_until(lambda: len(shells.keepers(on_redis)) == 1, what="the inner hold has ended")
        if end == "forced":
            assert on_redis.run("force-release", "--yes", on_redis.run("list", "--names").out.strip()).status == 0
        else:
            os.kill(shells.keeper(on_redis), signal.SIGKILL)
        wait_until(lambda: f"process {worker} (sleep) goes on without the lock" in script.err, 10, "the worker is named")
    finally:
        for pid in script.out.split():
            os.kill(int(pid), signal.SIGKILL)


@pytest.mark.parametrize("how", TAKES)
def test_a_detached_worker_under_another_lock_is_named(on_redis, how):
    script = shells.start(on_redis, f"{TAKES[how].format('')}; klock list --names; "
                                    "setsid -f klock run cpu -c 'echo $$; exec sleep 100' 9>&-; echo >&2; read -r x; :")
    wait_until(lambda: script.out.count("\n") == 2 and script.err, 10, "the worker")
    name, worker = script.out.split()
    try:
        assert on_redis.run("force-release", "--yes", name).status == 0
        wait_until(lambda: f"process {worker} (" in script.err, 10, "the worker is named")
    finally:
        os.kill(int(worker), signal.SIGKILL)


@pytest.mark.parametrize("how", TAKES)
def test_the_tag_ends_with_the_hold(store, how):
    script = shells.start(store, f"{TAKES[how].format('')}; {RELEASES[how]}; echo released; read -r x; :")
    wait_until(lambda: script.out and not shells.keepers(store), 10, "the keeper has ended")
    limit_on_locks = 10  # Python has no name for RLIMIT_LOCKS
    assert resource.prlimit(script.pid, limit_on_locks) == resource.getrlimit(limit_on_locks)
    assert shells.finish(script) == 0


def test_a_real_limit_is_left_alone(on_local):
    assert shells.run(on_local, f"ulimit -S -x 77; {TAKES['acquire'].format('')}; ulimit -x").out == "77\n"
