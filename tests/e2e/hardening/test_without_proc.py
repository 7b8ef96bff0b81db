# SPDX-License-Identifier: MIT
"""A chroot without /proc, and a service that sees only a part of it. Needs root."""
import signal
import sys

import pytest
from support import shells
from support.mounts import after_mounts
from support.proc import KERNEL, holds_for, wait_until

NONE, ONLY_PROCESSES = "-t tmpfs", "-t proc -o subset=pid"


@pytest.fixture
def with_proc(make_klock, on_local):
    """with_proc(options of mount) is a klock with the store of `on_local`."""

    def make(options):
        klock = make_klock(on_local.url)
        klock.through = after_mounts(f"mount {options} none /proc")
        return klock

    return make


@pytest.mark.parametrize("options", [NONE, ONLY_PROCESSES])
def test_holds_without_a_process_count_in_both_directions(with_proc, on_local, options):
    blind = with_proc(options)
    for name, one, other in ("a", on_local, blind), ("b", blind, on_local):
        assert one.run("acquire", "--for", "1h", name).status == 0
        assert other.state(name)["state"] == "held" and other.run("run", "-n", name, "true").status == 75


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_a_shell_holds(with_proc, on_local, shell):
    script = shells.hold(with_proc(NONE), "n", shell)
    assert on_local.run("run", "-n", "n", "true").status == 75
    assert shells.finish(script) == 0 and on_local.run("run", "n", "true").status == 0


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_a_shell_holds_without_dev_too(on_local, shell):
    on_local.through = after_mounts("mount -t tmpfs none /proc && mount -t tmpfs -o ro none /dev")
    script = shells.run(on_local, 'eval "$(klock acquire n)" || exit; klock check n && echo held', shell)
    assert (script.status, script.out, script.err) == (0, "held\n", "")


@pytest.mark.parametrize("wrapped", ["timeout 20 klock acquire n", "klock acquire n | cat"])
def test_a_shell_does_not_go_on_when_the_hold_has_ended_with_a_wrapper(with_proc, wrapped):
    script = shells.run(with_proc(NONE), f'eval "$({wrapped})" || exit; echo ran')
    assert (script.status, script.out) == (64, "") and "--pid $$" in script.err


def test_a_stop_that_cannot_see_the_steps_says_so(with_proc, on_local):
    script = shells.hold(with_proc(NONE), "n")
    forced = on_local.run("force-release", "--yes", "n")
    assert script.wait() == 143 and "may still run" in forced.err and "has ended" not in forced.err
    assert "may still run" in script.err


def test_the_death_of_the_shell_does_not_prove_that_unseen_steps_have_ended(with_proc, on_local):
    script = shells.start(with_proc(NONE), """sh -c 'eval "$(klock acquire n)"; echo up; cat <&7; exit' 7<&0; echo reaped""")
    wait_until(lambda: "up" in script.out, what="it holds")
    forced = on_local.run("force-release", "--yes", "n")
    assert "may still run" in forced.err and "has ended" not in forced.err
    shells.finish(script)


if KERNEL >= (6, 15):  # an older kernel tells the status of the shell only through /proc
    def test_a_killed_script_s_keeper_says_that_a_step_may_still_run(with_proc):
        script = shells.start(with_proc(NONE), """sh -c 'eval "$(klock acquire n)"; cat <&7 & kill $$' 7<&0; read -r line""")
        wait_until(lambda: "may still run" in script.err, what="the message")
        shells.finish(script)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_run_says_that_its_stop_has_missed_a_step(with_proc, number):
    blind = with_proc(NONE)
    holder = blind.start("run", "n", "sh", "-c", "timeout 1000 sh -c 'echo up; until [ -e go ]; do sleep 0.02; done'; :")
    wait_until(lambda: "up" in holder.out, what="the step runs")
    holder.send(number)
    assert holder.wait() == 128 + number
    wait_until(lambda: "has missed a process" in holder.err, what="it is told")
    blind.let("go")


def test_the_keeper_leaves_a_pipe_that_only_captures_the_messages_of_acquire(with_proc):
    script = shells.run(with_proc(NONE), 'said=$(klock acquire --pid $$ n 2>&1 >token); . ./token; klock check n && echo held')
    assert (script.status, script.out) == (0, "held\n")


def test_a_file_that_stays_locked_without_a_keeper_is_told(with_proc, redis):
    blind = with_proc(NONE)
    blind.env["KLOCK_URL"] = redis.url
    left = blind.run("flock", "f", "sh", "-c", "until test -e go; do sleep 0.05; done &")
    assert left.status == 0 and "other hosts can take the lock" in left.err
    closed = blind.run("flock", "g", "sh", "-c", "exec 3<&-; until test -e go; do sleep 0.05; done &")
    blind.let("go")
    assert (closed.status, closed.err) == (0, "")


def test_the_doctor_warns(with_proc, on_local):
    assert "mount /proc" in with_proc(NONE).run("doctor").out and "/proc" not in on_local.run("doctor").out


def test_a_command_that_has_waited_inherits_its_descriptors(with_proc, on_local):
    holder = on_local.hold("n")
    script = shells.start(with_proc(NONE), "exec 7>&1; klock run n sh -c 'echo ran >&7'; exit")
    wait_until(lambda: on_local.waiters("n") == 1, what="it waits")
    assert holds_for(lambda: script.status is None, 0.3)
    holder.send(signal.SIGTERM)
    assert (script.wait(), script.out) == (0, "ran\n")


@pytest.mark.parametrize("part", ["/proc", "/proc/$(cut -d' ' -f4 /proc/$PPID/stat)/fdinfo"], ids=["all", "descriptors"])
def test_a_file_that_stays_locked_after_proc_has_gone_is_told(on_redis, part):
    on_redis.through = after_mounts("true")
    left = on_redis.run("flock", "f", "sh", "-c", f"mount {NONE} none {part}; until test -e go; do sleep 0.05; done &")
    on_redis.let("go")
    assert left.status == 0 and "other hosts can take the lock" in left.err


# Landlock, with the right to read files everywhere but in /proc. Its three calls have the same numbers on all machines.
DENY_PROC = """
import ctypes, os, struct, sys
call, read_file = ctypes.CDLL(None).syscall, 4
rules = call(444, struct.pack("=Q", read_file), ctypes.c_size_t(8), 0)
for name in set(os.listdir("/")) - {"proc"}:
    call(445, rules, 1, struct.pack("=Qi", read_file, os.open("/" + name, os.O_PATH | os.O_NOFOLLOW)), 0)
if call(446, rules, 0) != 0:
    sys.exit("no Landlock")
os.execv(sys.argv[1], sys.argv[1:])
"""


def test_a_stop_ends_although_the_files_of_proc_are_denied(on_redis):
    run = on_redis.start_program(sys.executable, "-c", DENY_PROC, on_redis.path, "run", "--max-hold", "0.3", "n", "-c", "sleep 1000; :")
    status = run.wait()
    if "no Landlock" in run.err:
        pytest.skip("needs Landlock, as root")
    assert status == 124 and on_redis.is_free("n")
