# SPDX-License-Identifier: MIT
"""The end of one hold of a script must not end another hold too early."""
import signal

import pytest
from support import shells


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_the_second_release_of_a_worker_leaves_the_slot_of_another_worker(on_local, shell):
    take = 'eval "$(klock acquire --slots 2 n)"'
    text = f"{take}; {take}; (trap 'klock release -q n' EXIT; klock release n) & wait; klock status n | grep -c held.by; klock release n"
    done = shells.run(on_local, text, shell, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    assert (done.status, done.out) == (0, "1\n")
