# SPDX-License-Identifier: MIT
"""The end of one hold of a script must not end another hold too early."""
import signal
import sys

import pytest
from support import shells
from support.flock import name_of
from support.proc import wait_until


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_the_second_release_of_a_worker_leaves_the_slot_of_another_worker(on_local, shell):
    take = 'eval "$(klock acquire --slots 2 n)"'
    text = f"{take}; {take}; (trap 'klock release -q n' EXIT; klock release n) & wait; klock status n | grep -c held.by; klock release n"
    done = shells.run(on_local, text, shell, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    assert (done.status, done.out) == (0, "1\n")


@pytest.mark.parametrize("trap", ["exit 1", "exit 0", "klock release n; exit 1"])
@pytest.mark.parametrize("take_other", ['eval "$(klock acquire flock:$PWD/f)"', "exec 9>f; klock flock 9"])
def test_a_stop_for_one_lock_keeps_the_other_until_the_step_has_ended(on_redis, take_other, trap):
    step = """sh -c 'trap "sleep 0.5; exit" TERM; echo $$; while :; do sleep 0.02; done'"""
    script = shells.start(on_redis, f"""eval "$(klock acquire n)"; {take_other}; trap '{trap}' TERM; {step} & read -r x""", "dash")
    waiter = on_redis.next_holder_sees(int(wait_until(lambda: script.out, 10, "the step runs")))
    assert on_redis.run("force-release", "--yes", name_of(on_redis)).status == 0
    assert (waiter.wait(), waiter.out) == (0, "") and script.wait() == int(trap[-1])
    assert "without the lock" not in script.err and "still runs" not in script.err


def test_a_script_is_no_orphan_of_its_own_if_its_parent_adopts_orphans(on_local):
    """systemd and the init of a container are such parents."""
    reaper = "import ctypes, subprocess, sys; ctypes.CDLL(None).prctl(36, 1); subprocess.run(sys.argv[1:])"
    text = 'eval "$(klock acquire n)"; tail -f /dev/null & klock release n; echo released; read -r x; kill $!'
    script = shells.start(on_local, f"{sys.executable} -c '{reaper}' bash -c '{text}'")
    wait_until(lambda: script.out and not shells.keepers(on_local), 10, "the keeper has ended")
    assert (shells.finish(script), script.err) == (0, "")
