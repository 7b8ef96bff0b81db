# SPDX-License-Identifier: MIT
"""A chroot without /proc, and a service that sees only a part of it. Needs root."""
import signal

import pytest
from support import shells
from support.mounts import after_mounts
from support.proc import holds_for, wait_until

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
