# SPDX-License-Identifier: MIT
"""Whom `klock flock` excludes, and for how long."""
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import sys

import pytest
from support import shells
from support.flock import await_free, file_is_free, in_store, name_of, script_up
from support.proc import SLOW, alive, holds_for, wait_until

# Each holds f until its standard input ends.
FORMS = {
    "command": "klock flock f sh -c 'echo up; cat'",
    "close": "klock flock -o f -c 'echo up; cat'",
    "left behind": "klock flock f sh -c 'cat <&7 &' 7<&0; echo up",
    "subshell": "( klock flock -n 9 || exit; echo up; cat ) 9>f",
    "exec": "exec 9>f; klock flock -n 9 || exit; echo up; cat",
    "child of the shell": "exec 9>f 7<&0; klock flock 9; cat <&7 & exec 9>&-; echo up",
    "--fd": "exec 9>f; klock flock --fd 9 true; echo up; cat",
    "locked before": "exec 9>f; flock 9; klock flock 9; klock flock -n 9 && echo up; cat",
}


@pytest.mark.parametrize("form", FORMS)
def test_the_store_is_held_as_long_as_the_file(store, form):
    script = script_up(store, FORMS[form])
    assert not file_is_free(store) and holds_for(lambda: in_store(store) == [name_of(store)], 0.1)
    (holder,) = store.state("./f")["holders"]
    assert holder["id"] and alive(holder["pid"])
    assert shells.finish(script) == 0 and script.err == ""
    await_free(store)
    wait_until(lambda: [line.split()[2] for line in store.run("log", "./f").out.splitlines()] == ["acquired", "released"],
               what="the log has both events")


@pytest.mark.parametrize("form", ["left behind", "subshell", "--fd"])
def test_on_another_host_that_is_a_container(on_redis, form):
    container = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]
    if subprocess.run([*container, "true"], check=False).returncode != 0:
        pytest.skip("needs root, and namespaces")
    script = script_up(on_redis, f'exec {" ".join(container)} bash -c "$TEXT"',
                       env={"TEXT": f"mount -t tmpfs none .; cd $PWD; trap exit TERM; ( {FORMS[form]} ); sleep 1000"})
    assert file_is_free(on_redis) and holds_for(lambda: on_redis.run("flock", "-n", "f", "true").status == 1, 0.7)
    script.popen.stdin.close()
    assert on_redis.run("flock", "f", "true").status == 0
    script.send(signal.SIGKILL)


@pytest.mark.parametrize("end", ["exec 9>&-", "flock -u 9", "klock flock -u 9", "env -u KLOCK_URL klock flock -u 9"])
def test_the_shell_lets_go_and_goes_on(store, end):
    script = script_up(store, f"exec 9>f; klock flock 9 && {end} && echo up; read -r line")
    assert "klock" not in end or not in_store(store)
    await_free(store)
    shells.finish(script)


@pytest.mark.parametrize("shell", ["bash", "dash", "zsh"])
def test_a_loop_is_not_blocked_by_its_previous_iteration(on_redis, shell):
    done = shells.run(on_redis, """turn() { klock flock -n $1 9 && echo had; }
        for i in 1 2 3 4 5; do ( turn -s ) 9>f; turn -x 9>f; rm f; klock flock -n f echo had; done""", shell, timeout=30)
    assert (done.out, done.err) == ("had\n" * 15, "")


def test_the_probe_of_a_slow_keeper_does_not_make_the_file_busy(on_redis):
    script = script_up(on_redis, """( klock flock -s 9; echo up; cat ) 9>f
        until grep -q "FLOCK.*WRITE.*:$(stat -c %i f) " /proc/locks || grep -qs LOCK_UN calls; do :; done
        klock flock -n f echo had""")
    tracer = on_redis.start_program("strace", "-o", "calls", "-e", "flock", "-e", "inject=flock:delay_exit=100ms:when=1",
                                    "-p", str(shells.keeper(on_redis)))
    wait_until(lambda: "attached" in tracer.err, what="the keeper is slow")
    assert (shells.finish(script), script.out, script.err) == (0, "up\nhad\n", "")


def test_several_at_once_on_one_descriptor(on_redis):
    done = shells.run(on_redis, """for round in 1 2 3 4 5; do
        ( for i in 1 2 3 4; do klock flock -n 9 && echo had & done; wait ) 9>f; done""", timeout=30)
    assert (done.out, done.err) == ("had\n" * 20, "")


def test_a_second_store_for_one_descriptor(on_redis):
    done = shells.run(on_redis, "exec 9>f; klock flock --prefix other: 9; klock flock 9; klock list --names './f*'; true")
    assert done.out.split() == [name_of(on_redis)]


@pytest.mark.deep
@pytest.mark.parametrize("mode", ["-x", "-s"])
def test_a_descriptor_that_was_sent_to_another_process_keeps_the_hold(on_redis, mode):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        send = "import socket, sys; socket.send_fds(socket.socket(fileno=0), [b'x'], [3])"
        done = on_redis.start_program("klock", "flock", mode, "f", sys.executable, "-c", send, stdin=theirs,
                                      env={"PATH": os.path.dirname(on_redis.path)})
        assert (done.wait(), done.err) == (0, "")
        assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 0.3), "while it is on its way"
        (received,) = socket.recv_fds(ours, 1, 1)[1]
    assert os.readlink(f"/proc/self/fd/{received}").endswith("/f")
    assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 0.6)
    os.close(received)
    await_free(on_redis)


@pytest.mark.deep
def test_the_callers_descriptor_keeps_the_hold_of_a_killed_klock(on_redis):
    script = script_up(on_redis, f"""exec 9>f
        klock flock --ttl {2 * SLOW} --fd 9 sh -c 'kill -9 $(ps -o ppid= -p $PPID); exec sleep 1000'; echo up; cat""")
    assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 2.25 * SLOW) and not file_is_free(on_redis)
    shells.finish(script)
    await_free(on_redis)


def test_a_keeper_keeps_no_pipe_open(store):
    assert shells.run(store, 'exec 9>f; echo "<$(klock flock 9 2>&1)>"').out == "<>\n"


def test_a_daemon_without_the_file_keeps_nothing(store):
    script = script_up(store, "klock flock f sh -c 'cat <&7 3<&- &' 7<&0; klock flock -o f sh -c 'cat <&7 &' 7<&0; echo up")
    assert not in_store(store) and file_is_free(store)
    shells.finish(script)


def test_busy_on_another_host(on_redis):
    other = on_redis.hold(name_of(on_redis), "-s")
    done = shells.run(on_redis, """klock flock -n f echo no; echo $?; klock flock -w .05 -E 7 f echo no; echo $?
        exec 9>f; klock flock -n 9; echo $?; timeout .2 klock flock 9; echo $?; flock -n f echo free
        klock flock -sn f echo shared""")
    assert (done.out.split(), done.err) == (["1", "7", "1", "124", "free", "shared"], "")
    waiter = on_redis.start("flock", "f", "true")
    wait_until(lambda: on_redis.waiters("./f") == 1, what="it waits")
    other.send(signal.SIGTERM)
    assert waiter.wait() == 0


def test_a_file_that_was_removed_meanwhile(store):
    first = script_up(store, "flock f sh -c 'echo up; cat; rm f'")
    waiter = store.start("flock", "f", "flock", "-n", "-E", "42", "f", "true")
    wait_until(lambda: store.waiters("./f") == 1, what="it waits for the file")
    shells.finish(first)
    assert waiter.wait() == 42


def test_with_the_local_store_only_the_file_excludes(on_local):
    on_local.hold(name_of(on_local))
    done = shells.run(on_local, "klock flock f echo a; klock flock 9 9>f && klock flock --url local:/proc/none f echo b")
    assert (done.out, done.err) == ("a\nb\n", "")


@pytest.mark.parametrize("path", ["a b", "a\n{}%\udcff", "é", "/".join(["long" * 50] * 8)])
def test_any_path(store, path):
    os.makedirs(os.path.join(store.directory, path))
    os.symlink(path, os.path.join(store.directory, "f"))
    script = script_up(store, FORMS["command"])
    (listed,) = in_store(store)
    assert store.state("./" + path)["name"] == listed and not store.is_free(listed)
    assert store.run("flock", "-n", path + "2", "true").status == 0
    shells.finish(script)


@pytest.mark.parametrize("line", ["klock flock f klock flock f true", "flock -o f klock flock f true",
                                  "exec 9>f; klock flock 9; klock flock -E 0 f true; exit"])
def test_waiting_for_ones_own_hold_is_refused(store, line):
    done = shells.run(store, line)
    assert done.status == 1 and "holds it already" in done.err


@pytest.mark.parametrize("line", [
    "klock flock -o f sh -c 'setsid -f klock flock f echo ran; sleep 0.3'",
    "klock flock f python3 -c \"import subprocess as s, time; s.Popen('klock flock f echo ran'.split()); time.sleep(0.3)\"",
    "exec 9>f; klock flock 9; (sleep 0.3; flock -u 9) & klock flock f echo ran; exit",
    "exec 9>f; klock flock 9; ( (sleep 0.3; flock -u 9) & ); klock flock f echo ran; exit"])
def test_a_wait_that_can_end_is_not_refused(store, line):
    done = shells.run(store, line)
    wait_until(lambda: done.out == "ran\n" or done.err, what="the line has its turn")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


@pytest.mark.deep
def test_a_detached_line_is_not_refused_while_its_caller_releases(on_redis, redis):
    """By then klock has adopted the line, and sleeps with the line as its only child."""
    script = script_up(on_redis, "klock flock -o --store-timeout 30 f sh -c 'setsid -f klock flock f echo ran; echo up; cat'")
    redis.freeze()
    script.popen.stdin.close()
    is_silent = holds_for(lambda: script.err == "", 1.2)
    redis.thaw()
    wait_until(lambda: "ran" in script.out or script.err, what="the line has its turn")
    assert (is_silent, script.wait(), script.err) == (True, 0, "")


def test_a_detached_line_is_not_refused_during_a_slow_hand_over(on_local, preload):
    """The guard has adopted the helper, and stays until klock has dealt with the end of the command."""
    job = on_local.start("flock", "f", "sh", "-c", ": >pause; sh -c 'klock flock f echo ran; :' 3>&- & exit 1",
                         env={**shells.environment(on_local), **preload("e2e/support/slow_report.c")})
    wait_until(lambda: os.path.exists(f"{on_local.directory}/pause"), what="the command runs")
    is_waiting = holds_for(lambda: (job.out, job.err, job.status) == ("", "", None), 1)
    os.remove(f"{on_local.directory}/pause")
    assert is_waiting, job.err
    assert (job.wait(), wait_until(lambda: job.out, what="the line has its turn")) == (1, "ran\n")


@pytest.mark.parametrize("shell", ["bash", "dash", "zsh", "mksh"])
def test_a_wait_is_refused_once_it_cannot_end_any_more(on_local, shell):
    done = shells.run(on_local, "exec 9>f; klock flock 9 9>&9; sleep 0.2 & klock flock f true & wait $!; exit", shell)
    assert done.status == 1 and "holds it already" in done.err


@pytest.mark.parametrize("call", ["bash -c \"$HELPER\"", "bash -c \"$HELPER\" & wait $!", "klock flock -s f echo in"])
def test_a_reader_within_a_reader_passes_a_writer_of_another_host(on_redis, call):
    script = script_up(on_redis, f"exec 9>f; klock flock -s 9; echo up; read -r line; {call}; exit",
                       env={"HELPER": "exec 9>f; klock flock -s 9 && echo in"})
    (writer,) = on_redis.queue(name_of(on_redis), 1)
    assert (shells.finish(script), script.out, script.err) == (0, "up\nin\n", "") and writer.wait() == 0


@pytest.mark.parametrize("options", ["-s", "-so"])
def test_a_reader_with_a_cleared_environment_passes_a_writer_too(on_redis, options):
    inner = """env -i PATH="$PATH" KLOCK_URL="$KLOCK_URL" sh -c 'echo up; read -r line; klock flock -s -w 20 f echo in'"""
    script = script_up(on_redis, f"klock flock {options} f {inner}")
    (writer,) = on_redis.queue(name_of(on_redis), 1)
    assert (shells.finish(script), script.out, script.err) == (0, "up\nin\n", "") and writer.wait() == 0


@pytest.mark.parametrize("pipeline", [
    "klock flock -s f seq 99999 | consume", "klock flock -s f seq 99999 | cat | consume", "consume < <(klock flock -so f seq 99999)",
    "(klock flock -s 9; seq 99999) 9>f | consume", "later | klock flock -s f sh -c 'echo up; cat'"])
def test_a_reader_in_the_pipeline_of_a_reader_passes_a_writer(on_redis, pipeline):
    script = script_up(on_redis, "exec 7<&0; later() { read -r line <&7; klock flock -s -w 4 f echo in; }; "
                                 f"consume() {{ read -r first; echo up; later; cat >/dev/null; }}; {pipeline}")
    (writer,) = on_redis.queue(name_of(on_redis), 1)
    assert (shells.finish(script), script.out, script.err) == (0, "up\nin\n", "") and writer.wait() == 0


@pytest.mark.parametrize("server", ["on_redis", "on_postgres"])
def test_a_reader_within_a_reader_does_not_pass_a_writer_that_holds(request, server):
    klock = request.getfixturevalue(server)
    klock.hold(name_of(klock))
    done = shells.run(klock, "exec 9>f; flock -s 9; klock flock -s -n f echo in; exit")
    assert (done.status, done.out, done.err) == (1, "", "")


def test_a_helper_with_a_cleared_environment_locks_its_commands_descriptor_again(on_redis):
    done = shells.run(on_redis, 'klock flock f env -u KLOCK_TOKEN -u KLOCK_HELD klock flock -n 3; exit')
    assert (done.status, done.err) == (0, "")
    await_free(on_redis)


def test_a_script_that_locks_through_another_klock_keeps_the_hold_of_a_replaced_file(on_redis):
    script = script_up(on_redis, "exec 9>f; klock run gate klock flock 9; rm f; echo up; read -r line")
    assert on_redis.run("flock", "-n", "f", "true").status == 1
    shells.finish(script)
    await_free(on_redis)


def test_a_reader_in_another_pipeline_does_not_pass_a_writer(on_redis):
    script = script_up(on_redis, "klock flock -s f sh -c 'echo up; until test -e go; do sleep 0.02; done' | cat & "
                                 "read -r line; true | klock flock -s -n f echo in | cat; touch go; wait")
    (writer,) = on_redis.queue(name_of(on_redis), 1)
    assert (shells.finish(script), script.out, script.err) == (0, "up\n", "") and writer.wait() == 0


@pytest.mark.parametrize("end", ["rm f", "mv f g", "rm f; : >f"])
def test_the_hold_of_a_removed_file_ends_with_its_taker(on_redis, end):
    script = script_up(on_redis, f"exec 9>f; klock flock 9; sleep 1000 & {end}; echo up $!; read -r line")
    assert holds_for(lambda: in_store(on_redis), 0.6)
    shells.finish(script)
    assert on_redis.run("flock", "-n", "f", "true").status == 0 and not in_store(on_redis)
    os.kill(int(script.out.split()[1]), signal.SIGTERM)


def test_a_script_that_ends_in_a_lock_of_its_new_file(store):
    done = shells.run(store, "exec 9>f; klock flock 9; rm f; exec klock flock -w 5 f echo in")
    assert (done.out, done.err) == ("in\n", "")


def test_a_name_and_a_file_are_two_locks(store):
    done = shells.run(store, "klock run $PWD/f -- klock flock -n $PWD/f klock status $PWD/f")
    assert done.status == 0 and done.out.count("held by") == 2


@pytest.mark.parametrize("line", ["exec flock f sh -c 'echo up; cat'", "exec 9>f; flock 9; echo up; read -r line"])
def test_a_lock_of_plain_flock_is_shown_but_cannot_be_forced(store, line):
    script = script_up(store, line)
    assert [holder["pid"] for holder in store.state("f")["holders"]] == [script.pid]
    forced = store.run("force-release", "--yes", "--now", "./f")
    assert forced.status == 1 and "cannot end" in forced.err and f"kill {script.pid}" in forced.err
    assert store.run("wait", "-w", "100ms", "./f").status == 75
    shells.finish(script)
    assert store.run("wait", "./f").status == 0


def test_users_exclude_each_other(host):
    script = script_up(host.nobody, "umask 022; " + FORMS["exec"])
    assert host.root.run("flock", "-n", "f", "true").status == host.daemon.run("flock", "-n", "f", "true").status == 1
    assert [holder["user"] for holder in host.daemon.state("./f")["holders"]] == ["nobody"]
    assert host.root.run("force-release", "--yes", "./f").status == 0 and script.wait() == 143


def test_a_script_that_locks_in_a_subshell_keeps_the_hold_of_a_removed_file(on_redis):
    script = script_up(on_redis, "exec 9>f; err=$(klock flock -n 9 2>&1; true); rm f; echo up; cat")
    assert holds_for(lambda: in_store(on_redis) == [name_of(on_redis)], 1)
    shells.finish(script)
    await_free(on_redis)


def test_the_command_gets_the_variables_of_its_file_within_another_hold_too(store):
    with open(f"{store.directory}/show", "w", encoding="ascii") as show:
        show.write('echo "$KLOCK_NAME $KLOCK_MODE $KLOCK_FENCE $KLOCK_TOKEN"; klock check "$1"')
    done = shells.run(store, f"""klock flock f sh show {name_of(store)} &&
        klock run -s ledger -c 'sh show ledger && klock flock f sh show ledger && klock flock f sh show {name_of(store)}'""")
    alone, outer, *inner = done.out.splitlines()
    assert (done.status, done.err) == (0, "") and alone.startswith(f"{name_of(store)} exclusive ")
    assert outer.startswith("ledger shared ") and [line.split()[:2] for line in inner] == [alone.split()[:2]] * 2


@pytest.mark.parametrize("name", ["USR1", "HUP", "TERM"])
def test_a_caller_that_may_unlock_on_a_signal_is_waited_for(store, name):
    script = shells.start(store, f"exec 9>f; klock flock 9; trap 'exec 9>&-' {name}; klock flock f echo ran 9>&- & echo up; wait; wait")
    wait_until(lambda: "up" in script.out and store.waiters("./f") == 1, what="it waits")
    assert holds_for(lambda: script.status is None, 0.5)
    script.send(signal.Signals["SIG" + name])
    assert (script.wait(), script.out, script.err) == (0, "up\nran\n", "")


def test_a_keeper_that_has_run_out_of_descriptors_keeps_the_hold(on_redis):
    script = script_up(on_redis, "exec 9>f; klock flock 9; echo up; read -r line")
    keeper = shells.keeper(on_redis)
    limits = resource.prlimit(keeper, resource.RLIMIT_NOFILE)
    resource.prlimit(keeper, resource.RLIMIT_NOFILE, (6, limits[1]))
    assert holds_for(lambda: in_store(on_redis), 1.2)
    resource.prlimit(keeper, resource.RLIMIT_NOFILE, limits)
    shells.finish(script)
    await_free(on_redis)


def test_a_waiter_whose_directory_is_removed_runs(store):
    first = script_up(store, "mkdir d; klock flock d/f sh -c 'echo up; cat; rm -r d'")
    second = store.start("flock", "d/f", "echo", "ran")
    wait_until(lambda: store.waiters("d/f") == 1, what="it waits")
    shells.finish(first)
    assert (second.wait(), second.out, second.err) == (0, "ran\n", "")


def test_a_script_locks_the_new_file_after_a_rotation(store):
    done = shells.run(store, "exec 9>>f; klock flock 9; mv f f.1; klock flock f echo in; echo $?")
    assert (done.out, done.err) == ("in\n0\n", "")


@pytest.mark.parametrize("line", ["flock f true", "flock 9", "run n true", "acquire n"])
@pytest.mark.parametrize("kilobytes", [128, 1_000_000_000])
def test_an_odd_limit_for_the_stack(store, line, kilobytes):
    done = shells.run(store, f"exec 9>g; (ulimit -s {kilobytes}; klock {line} && klock list && klock log); echo $? >&2")
    assert done.err == "0\n"


def test_a_command_inherits_a_low_limit_for_the_stack_and_its_status_is_kept(store):
    done = shells.run(store, "(ulimit -S -s 128; klock flock f sh -c 'ulimit -s; exit 3'); echo $?")
    assert (done.out, done.err) == ("128\n3\n", "")


def test_a_descriptor_keeps_its_name_if_the_file_is_renamed_during_the_wait(on_redis):
    # In a container, /proc/locks shows a lock and its waiters only while the process lives that has taken it.
    first = script_up(on_redis, "flock f sh -c 'echo up; read x; mv f rotated'")
    second = shells.start(on_redis, "exec 9>f; klock flock 9; klock list --names")
    inode = os.stat(f"{on_redis.directory}/f").st_ino
    wait_until(lambda: re.search(rf"-> FLOCK .*:{inode} ", pathlib.Path("/proc/locks").read_text()), what="it waits")
    shells.finish(first)
    assert (second.wait(), second.out) == (0, name_of(on_redis) + "\n")


@pytest.mark.deep
def test_status_does_not_read_the_descriptors_of_each_reader_for_each_other_reader(on_local):
    readers = [on_local.start("flock", "-s", "f", "sh", "-c", "echo up; exec sleep 1000") for _ in range(20)]
    wait_until(lambda: all(reader.out for reader in readers), 20, "all readers hold")
    traced = on_local.start_program("strace", "-e", "trace=openat", on_local.path, "status", "--json", "./f")
    traced.wait(60)
    assert all(str(reader.pid) in traced.out for reader in readers)
    assert 0 < max(traced.err.count(f'"/proc/{reader.pid}/fd/"') for reader in readers) < len(readers) / 2


def test_a_removed_file_keeps_its_name_beside_a_file_that_is_named_like_its_link(on_redis):
    script = script_up(on_redis, "touch 'f (deleted)'; exec 9>f; rm f; klock flock 9; echo up; read -r line; :")
    assert in_store(on_redis) == [name_of(on_redis)] and shells.finish(script) == 0


def test_the_name_of_a_file_may_have_a_symbolic_link_for_status_and_wait(on_redis, tmp_path):
    (tmp_path / "link").symlink_to(name_of(on_redis).removeprefix("flock:").removesuffix("/f"))
    on_redis.hold(name_of(on_redis))
    name = f"flock:{tmp_path}/link/f"
    assert "held" in on_redis.run("status", name).out and on_redis.run("wait", "-w", "0", name).status != 0


def test_status_names_a_holder_with_a_high_descriptor(on_local):
    script = script_up(on_local, "ulimit -n 2000; exec 1500>f; flock 1500; echo up; read -r line; :")
    assert f"pid {script.pid} (bash)" in on_local.run("status", "./f").out
    assert shells.finish(script) == 0 and on_local.is_free("./f")
