# SPDX-License-Identifier: MIT
"""What a shell is told when its lock is taken from it, and that no shell can prevent that."""
import pathlib

from support import shells
from support.proc import wait_until


def test_the_message_and_the_log_of_the_script_both_stay_whole(store):
    script = shells.start(store, """exec 3>&1 >log 2>&1; echo start; trap 'echo cleaning up; exit 3' TERM
        eval "$(klock acquire n)" || exit; echo up >&3; while :; do sleep 0.05; done""")
    wait_until(lambda: "up" in script.out, what="held")
    assert store.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 3
    first, message, last = pathlib.Path(store.directory, "log").read_text().splitlines()
    assert (first, last) == ("start", "cleaning up") and message.startswith("klock: n: the lock was released by force")
