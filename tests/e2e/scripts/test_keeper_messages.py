# SPDX-License-Identifier: MIT
"""The keeper writes to the shell's standard error wherever the shell could, and otherwise to the system log."""
import os
import re
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest
from support import shells
from support.flock import script_up
from support.mounts import after_mounts, need_mount_namespace
from support.proc import SLOW, guard_of, wait_until


@pytest.fixture(params=['eval "$(klock acquire n)"', "exec 9>n; klock flock 9"], ids=["acquire", "flock"])
def force(request, on_local):
    """force(redirection, stderr): a shell takes a lock, and loses it by force."""

    def run(redirection, **options):
        script = f'exec {redirection}; {request.param}; echo up; while :; do sleep 0.05; done'
        shell = on_local.start_program("sh", "-c", script, env=shells.environment(on_local), **options)
        wait_until(lambda: "up" in shell.out, what="held")
        assert on_local.run("force-release", "--yes", "n" if "acquire" in request.param else "./n").status == 0
        assert shell.wait() == 143
        wait_until(lambda: not on_local.leftovers(), what="the keeper has ended")

    return run


def await_pipe_in_keeper(klock):
    listing = ["ls", "-l", f"/proc/{shells.keeper(klock)}/fd"]
    wait_until(lambda: re.search("l-wx.*pipe:", subprocess.run(listing, capture_output=True, text=True).stdout),
               what="the keeper has the pipe")


def test_a_socket_gets_the_message(force):
    ours, theirs = socket.socketpair()
    with ours:
        force("", stderr=theirs)
        ours.settimeout(10 * SLOW)
        assert b"forced the release" in ours.recv(4096)


def test_a_socket_that_the_shell_moves_during_the_search_gets_the_message(on_local):
    """strace freezes the keeper halfway through the shell's descriptors, and the shell then undoes its redirection."""
    freeze = "ASAN_OPTIONS=detect_leaks=0 strace -Df -o calls -P /proc/$$/fd/3 -e inject=/^readlink:signal=STOP:when=1"
    calls = Path(on_local.directory, "calls")
    calls.touch()
    ours, theirs = socket.socketpair()
    with ours:
        text = f"exec 3<&0; {freeze} klock acquire --pid $$ n >/dev/null; read -r x 2>/dev/null; echo moved; read -r x"
        script = shells.start(on_local, text, stderr=theirs)
        wait_until(lambda: "stopped by SIGSTOP" in calls.read_text(), what="the keeper is frozen")
        os.write(script.popen.stdin.fileno(), b"\n")
        wait_until(lambda: "moved" in script.out, what="the socket is moved")
        os.kill(shells.keeper(on_local), signal.SIGCONT)
        assert on_local.run("force-release", "--yes", "n").status == 0
        ours.settimeout(10 * SLOW)
        assert b"forced the release" in ours.recv(4096)


@pytest.mark.parametrize("step", ["head -n 1; true", "exec head -n 1"])
@pytest.mark.parametrize("line", ['eval "$(klock acquire --ttl 2m --on-gone lost n)"', "exec 9>n; klock flock --ttl 2m --on-gone lost 9"])
def test_the_reader_of_a_pipe_hears_of_a_loss_that_only_the_release_finds(on_redis, client, line, step):
    script = shells.start(on_redis, f"({line}; echo up; {step}) 2>&1 | cat; echo closed")
    wait_until(lambda: "up" in script.out, what="held")
    await_pipe_in_keeper(on_redis)
    client.flushdb()
    assert shells.finish(script) == 0
    assert re.search("lost.*\nclosed\n$", script.out), script.out


def test_a_logger_that_has_the_file_does_not_wait_for_the_keeper(on_redis):
    script = script_up(on_redis, "exec 9>n; exec 2> >(cat >log); klock flock 9; echo up; read -r x; true")
    await_pipe_in_keeper(on_redis)
    assert shells.finish(script) == 0
    wait_until(lambda: not on_redis.leftovers(), what="the logger and the keeper have ended")


def test_the_reader_of_a_socket_does_not_wait_for_a_script_that_has_closed_it(on_redis):
    ours, theirs = socket.socketpair()
    with ours:
        script = shells.start(on_redis, "exec 9>n; klock flock 9; exec 2>&-; echo up; read -r x; true", stderr=theirs)
        theirs.close()
        ours.settimeout(10 * SLOW)
        assert ours.recv(4096) == b""
    assert shells.finish(script) == 0


def test_a_file_that_is_open_for_reading_stays_as_it_is(force, tmp_path):
    file = tmp_path / "file"
    file.write_text("precious\n")
    force(f"2<{file}")
    assert file.read_text() == "precious\n"


def test_a_keeper_that_was_frozen_beyond_its_lease_and_its_script_reports_the_loss(on_redis):
    script = shells.hold(on_redis, f"--ttl {SLOW} n")
    keeper = shells.keeper(on_redis)
    os.kill(wait_until(lambda: guard_of(keeper), what="the guard"), signal.SIGSTOP)
    os.kill(keeper, signal.SIGSTOP)
    wait_until(lambda: on_redis.is_free("n"), what="the lease has ended")
    assert shells.finish(script) == 0
    os.kill(keeper, signal.SIGCONT)
    wait_until(lambda: "klock: n: the lease" in script.err, what="the loss is reported")


def test_a_run_inside_a_hold_that_runs_out_is_told_to_renew_that_hold(on_redis):
    script = shells.run(on_redis, 'eval "$(klock acquire --for 3s n)"; klock run n sleep 1000')
    assert script.status == 79 and "extend the outer hold" in script.err


KILLED = 'eval "$(klock acquire n)"; sleep 1000 2>/dev/null & echo up; wait'


def test_a_message_that_nobody_would_read_goes_to_the_system_log(on_local):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log, tempfile.TemporaryDirectory() as dev:
        log.bind(f"{dev}/log")
        log.settimeout(10 * SLOW)
        on_local.through = after_mounts(f"touch {dev}/null && mount --bind /dev/null {dev}/null && mount --rbind {dev} /dev")
        script_up(on_local, 'exec 2>/dev/null; eval "$(klock acquire n)"; echo up; read -r x')
        on_local.through = []
        assert on_local.run("force-release", "--yes", "n").status == 0
        assert re.match(b"klock: n: .* forced the release", log.recv(4096))


def test_a_file_without_a_name_gets_the_last_message(on_local):
    with tempfile.TemporaryFile() as mail:
        script = shells.start(on_local, KILLED, stderr=os.fdopen(os.dup(mail.fileno()), "wb"))
        wait_until(lambda: script.out, 10, "the step runs")
        script.send(signal.SIGKILL)
        wait_until(lambda: b"its steps are stopped" in os.pread(mail.fileno(), 4096, 0), what="the message")


def test_a_survivor_is_named_although_the_stop_has_ended_the_reader_of_the_errors(on_local):
    daemon = "setsid -f sh -c 'echo $$; exec sleep 1000' 2>/dev/null"
    script = shells.start(on_local, f'eval "$(klock acquire n)"; exec 2> >(cat >log); {daemon}; echo up; sleep 1000; :')
    wait_until(lambda: len(script.out.split()) == 2, what="the daemon has left")
    assert on_local.run("force-release", "--yes", "n").status == 0
    os.kill(int(script.out.replace("up", "")), signal.SIGKILL)
    wait_until(lambda: "goes on without the lock" in script.err, what="the warning")


def test_a_message_does_not_go_into_the_log_of_a_step(on_local):
    script = shells.start(on_local, 'eval "$(klock acquire n)"; sleep 1000 >log 2>&1 & echo up; wait')
    wait_until(lambda: script.out, what="the step runs")
    shells.await_keeper_check(on_local)
    script.send(signal.SIGKILL)
    wait_until(lambda: "its steps are stopped" in script.err, what="the message")
    assert os.path.getsize(f"{on_local.directory}/log") == 0


@pytest.mark.parametrize("redirection, trap", [(">", ":"), (">>", "seq 1000")])
def test_the_reason_for_a_stop_stands_once_in_a_log_that_was_opened_later(on_local, redirection, trap):
    script = shells.start(on_local, f"""eval "$(klock acquire n)"; trap '{trap}; exit 1' TERM
                                        exec 3>&1 {redirection}log 2>&1; echo up >&3; while :; do read -t 0.05 x; done""")
    wait_until(lambda: script.out, what="held")
    assert (on_local.run("force-release", "--yes", "n").status, script.wait()) == (0, 1)
    wait_until(lambda: not shells.keepers(on_local), what="the keeper has ended")
    with open(f"{on_local.directory}/log") as log:
        assert log.read().count("forced the release") == 1


def test_the_last_message_arrives_although_its_thread_is_slow(on_local):
    script = shells.start(on_local, """ASAN_OPTIONS=detect_leaks=0 strace -f -o /dev/null -e trace=dup2,dup3 -e inject=dup2,dup3:delay_enter=600ms:when=1 \\
        bash -c 'eval "$(klock acquire n)"; echo up; read -r x; :'""")
    wait_until(lambda: script.out, 20, "held")
    os.kill(shells.keeper(on_local), signal.SIGTERM)
    wait_until(lambda: not shells.keepers(on_local), 10, "the keeper has ended")
    assert shells.finish(script) == 128 + signal.SIGTERM and "the keeper was sent TERM" in script.err


def test_a_loss_is_told_through_a_pipe_with_the_proc_of_another_pid_namespace(on_redis, client):
    need_mount_namespace()
    job = f"klock flock --ttl {3 * SLOW} --on-gone lost f setsid -f sleep 1000; echo up; read -r x"
    script = script_up(on_redis, f"unshare --pid --fork sh -c '{job}' 2>&1 | cat")
    client.flushall()
    wait_until(lambda: "the lease was lost" in script.out, what="the message")
    assert shells.finish(script) == 0
