# SPDX-License-Identifier: MIT
"""Root and nobody on the default local store: see stores.py. It takes root to run this. The whole test moves into a mount
namespace of its own, where the directories of that store are empty and go with it."""
import ctypes
import os
import subprocess

from stores import Store
from support.runner import NOBODY, give_away, lock_files

CLONE_NEWNS = 0x20000
PRIVATE = ("/run/lock/klock", f"/run/lock/klock-{NOBODY}")


def leave_the_system_alone():
    """For this thread and all that it starts from now on."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "no mount namespace to be had; run this as root")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    # All of /var/lib, as /var/lib/klock may not be there to mount on.
    for path, mode in ("/run/lock", "1777"), ("/var/lib", "755"):
        subprocess.run(["mount", "--no-mtab", "-t", "tmpfs", "-o", f"mode={mode}", "tmpfs", path], check=True)
    os.mkdir("/var/lib/klock")


class Users(Store):
    """Every other "host" is nobody."""
    has_leases = False

    def __init__(self, directory):
        leave_the_system_alone()
        self._home = os.path.join(directory, "nobody")
        os.mkdir(self._home)
        give_away(self._home)
        os.chmod(directory, 0o755)
        give_away(os.path.join(directory, "journal"))

    def url(self, host):
        return "local:"

    def user(self, host):
        return NOBODY if host % 2 else None

    def environment(self, host):
        own = {"HOME": self._home, "XDG_CONFIG_HOME": self._home} if self.user(host) else {}
        return {**super().environment(host), "XDG_RUNTIME_DIR": f"/run/user/{self.user(host) or 0}", **own}

    def leftovers(self):
        return [name for directory in PRIVATE for name in lock_files(directory) if name.endswith(".lock")]
