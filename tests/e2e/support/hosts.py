# SPDX-License-Identifier: MIT
"""A host of the test's own as far as the default store goes: a mount namespace with an empty /run/lock. Needs root."""
import copy
import os
import pathlib
import shutil
import subprocess

from .runner import NOBODY

DAEMON = 1


def become(uid):
    """The words in front of a command that is to run as that user."""
    return ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"]


class Host:
    """`root`, `nobody` and `daemon` are Klocks of these users. Their commands start in `work`, with klock in PATH."""

    def __init__(self, klock_path, make_klock):
        mounts = "mount -t tmpfs none /run/lock && mount -t tmpfs -o mode=755 none /var/lib && echo ready && exec cat"
        self._keeper = subprocess.Popen(["unshare", "--mount", "sh", "-c", mounts], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)
        assert self._keeper.stdout.readline() == b"ready\n"
        self.common = self.path("/run/lock/klock.all")
        self.work = self.path("/var/lib/work")
        self.work.mkdir()
        self.work.chmod(0o1777)
        shutil.copy(klock_path, self.work / "klock")
        (self.work / "klock").chmod(0o755)
        self.root, self.nobody, self.daemon = (self._move_in(make_klock(), uid) for uid in (0, NOBODY, DAEMON))

    def _move_in(self, klock, uid):
        klock.path = "/var/lib/work/klock"
        klock.through = ["nsenter", f"--target={self._keeper.pid}", "--mount", "--root", f"--wd={self.work}", *become(uid)]
        klock.env = {name: value for name, value in klock.env.items() if not name.startswith("XDG_")}
        klock.env.update(PATH="/var/lib/work:/usr/sbin:/usr/bin:/sbin:/bin", HOME=f"/var/lib/work/home{uid}")
        return klock

    def path(self, inside):
        return pathlib.Path(f"/proc/{self._keeper.pid}/root{inside}")

    def entries(self):
        return sorted(os.listdir(self.common))

    def end(self):
        self._keeper.communicate()


def other_node(host):
    """The user nobody with the same home, but with a /run/lock of its own."""
    node = copy.copy(host.nobody)
    node.through = [*host.root.through, "unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /run/lock && exec "$@"', "sh",
                    *become(NOBODY)]
    return node
