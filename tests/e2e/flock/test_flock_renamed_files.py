# SPDX-License-Identifier: MIT
"""The hold in the store of a file that is renamed or replaced while a script works under its lock."""
import os
import signal

import pytest
from support import shells
from support.flock import await_free, in_store, name_of, script_up
from support.mounts import need_mount_namespace
from support.proc import holds_for, wait_until


@pytest.mark.parametrize("first, second", [("-x", "-s"), ("-s", "-x")])
def test_a_change_of_mode_keeps_the_name(on_redis, first, second):
    script = script_up(on_redis, f"exec 9>f; klock flock {first} 9; mv f f.1; klock flock {second} 9; echo up; cat")
    assert in_store(on_redis) == [name_of(on_redis)]
    assert (shells.finish(script), script.err) == (0, "")
    wait_until(lambda: not in_store(on_redis), what="released")


@pytest.mark.deep
def test_the_hold_lasts_while_the_worker_of_an_ended_launcher_lives(on_redis):
    launcher = script_up(on_redis, "exec 9>f; sh -c 'klock flock 9; rm f; echo up; until [ -e go ]; do sleep 0.05; done' & cat")
    assert shells.finish(launcher) == 0
    assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 1.5)
    on_redis.let("go")
    wait_until(lambda: not in_store(on_redis), what="released")


HELPER = "sh -c 'klock flock 9; :'"
PYTHON = "import os, subprocess, sys; f = open('f', 'w'); subprocess.run('klock flock 0; :', shell=True, stdin=f); " \
         "os.unlink('f'); print('up', flush=True); sys.stdin.read()"


@pytest.mark.deep
@pytest.mark.parametrize("text", [f'/usr/bin/python3 -c "{PYTHON}"; :',
                                  f"exec 9>f 7<&0; ({HELPER}; rm f; cat <&7; :) & until [ ! -e f ]; do sleep 0.02; done; echo up"],
                         ids=["other descriptor", "subshell"])
def test_the_hold_of_a_removed_file_lasts_while_any_caller_of_the_helper_lives(on_redis, text):
    script = script_up(on_redis, text)
    assert holds_for(lambda: in_store(on_redis), 1.2)
    shells.finish(script)
    await_free(on_redis)


@pytest.mark.parametrize("move, warns", [("mv app old", True), ("mv app/f app/f.1", False), ("rm -r app", False)])
def test_a_worker_is_told_if_a_move_of_the_directory_ends_its_hold(on_redis, move, warns):
    job = shells.run(on_redis, f"mkdir app; klock flock app/f sh -c 'sleep 1000 & echo $!'; {move}")
    wait_until(lambda: not shells.keepers(on_redis), what="the hold has ended")
    os.kill(int(job.out), signal.SIGKILL)
    assert ("/old/f, so other hosts can take the lock now" in job.err, bool(job.err)) == (warns, warns)


def test_a_line_joins_with_another_file_in_a_container(on_redis):
    need_mount_namespace()
    container = "unshare --pid --fork --mount-proc sh -c 'mount -t tmpfs none d; klock flock -n d/f true; exit $?'"
    done = shells.run(on_redis, f"mkdir d; klock flock -o d/f {container}")
    assert (done.status, done.err) == (0, "")
