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


def test_the_hold_lasts_while_the_worker_of_an_ended_launcher_lives(on_redis):
    launcher = script_up(on_redis, "exec 9>f; sh -c 'klock flock 9; rm f; echo up; until [ -e go ]; do sleep 0.05; done' & cat")
    assert shells.finish(launcher) == 0
    assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 1.5)
    on_redis.let("go")
    wait_until(lambda: not in_store(on_redis), what="released")


@pytest.mark.parametrize("first", ["job.pid.tmp", "tmp.Xa3f"])
def test_a_rename_to_the_name_of_a_lock_file_gets_a_warning(on_redis, first):
    renames = {7: ("out.tmp", "out"), 8: ("old.lock", "old.lock.1"), 9: (first, "job.pid")}
    script = script_up(on_redis, "".join(f"exec {fd}>{old}; klock flock {fd}; mv {old} {new}; " for fd, (old, new) in renames.items()) + "echo up; cat")
    wait_until(lambda: "job.pid, which other hosts can still lock" in script.err, what="the keeper has warned")
    assert holds_for(lambda: script.err.count("warning") == 1, 0.6) and shells.finish(script) == 0
    wait_until(lambda: not in_store(on_redis), what="released")


HELPER = "sh -c 'klock flock 9; :'"
PYTHON = "import os, subprocess, sys; f = open('f', 'w'); subprocess.run('klock flock 0; :', shell=True, stdin=f); " \
         "os.unlink('f'); print('up', flush=True); sys.stdin.read()"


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


def test_a_path_that_is_a_link_on_this_host_only_gets_a_warning(on_redis):
    path = os.path.realpath(on_redis.directory) + "/data/f"
    other_host = on_redis.hold("flock:" + path)
    assert "/disk/f, which is another lock" in shells.run(on_redis, f"mkdir disk; ln -s disk data; klock flock {path} true").err
    other_host.send(signal.SIGTERM)
    other_host.wait()
    assert on_redis.run("flock", path, "true").err == ""


def test_a_line_that_joins_with_another_file_in_a_container_of_the_same_name_warns(on_redis):
    need_mount_namespace()
    container = "unshare --pid --fork --mount-proc sh -c 'mount -t tmpfs none d; klock flock -n d/f true; exit $?'"
    done = shells.run(on_redis, f"mkdir d; klock flock -o d/f {container}")
    assert done.status == 0 and "runs beside that holder" in done.err


@pytest.mark.parametrize("line", ["cd data && klock flock f true", "cd data && klock flock ./f true",
                                  "cd data && exec 9>f && klock flock 9", "sh data/job"])
def test_a_link_in_the_working_directory_or_the_script_s_path_gets_that_warning_too(on_redis, line):
    assert shells.run(on_redis, "mkdir disk; ln -s disk data; echo 'exec 9>data/f; klock flock 9' >disk/job").status == 0
    assert shells.run(on_redis, line).err == ""
    on_redis.hold(f"flock:{os.path.realpath(on_redis.directory)}/data/f")
    done = shells.run(on_redis, line)
    assert done.status == 0 and "is locked where it is no link" in done.err
