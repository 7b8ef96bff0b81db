# SPDX-License-Identifier: MIT
"""The rights that the manual names for a user of Redis, and a scene that needs them."""
import pathlib
import re
import subprocess

from . import shells
from .proc import wait_until

MANUAL = pathlib.Path(__file__).parents[3] / "man" / "klock-redis.7.md"
KEYS = ["~klock:*", "~{klock:*", "&{klock:*"]


def rights(*names):
    """Those of the blocks of these names in the manual."""
    blocks = dict(re.findall(r"^```text rights:(\w+)\n((?:\+.*\n)+)```", MANUAL.read_text(), re.M))
    return [right for name in names for right in blocks[name].split()]


def take_part(klock, is_waiting=lambda waiter: True):
    """All that people who share locks do, on the right way and on others."""
    holder = klock.hold("n", "--min-hold", "10ms", command="read x; true", stdin=subprocess.PIPE)
    waiters = [klock.start("run", "-w", "20", *mode, "n", "--", "true") for mode in (["-x"], ["-s"], ["-s"], ["--slots", "2"])]
    wait_until(lambda: klock.run("run", "-n", "--max-waiters", "9", "n", "--", "true").status == 75)
    wait_until(lambda: all(map(is_waiting, waiters)), what="all wait")
    holder.popen.stdin.close()
    assert holder.wait() == 0, holder.err
    assert [waiter.wait(30) for waiter in waiters] == [0] * 4
    assert klock.run("run", "--once", "k", "--also", "m", "n", "--", klock.path, "run", "n", "--", "true").status == 0
    assert shells.finish(shells.start(klock, 'eval "$(klock acquire n)" && klock check n && klock renew n && '
                                             'klock release n')) == 0
    return holder, waiters
