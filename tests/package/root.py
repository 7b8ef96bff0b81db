# SPDX-License-Identifier: MIT
"""A root to install and run things in. Needs root, and no process in it outlives the one that made it.

What runs in it has namespaces of its own for processes and mounts: when run() ends the kernel has ended and unmounted all of it.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

BUILD = pathlib.Path(__file__).parents[2] / "build"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Within: processes, devices; then the command, as a child: the first process gets no signals, and logs elsewhere. The root is a
# mount, as a root is, so that another one can be entered from it.
ENTER = """
mount --bind "$0" "$0" || exit 71
mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && mount --make-rslave "$0/dev" || exit 71
chroot ${AS_UID:+--userspec="$AS_UID:$AS_UID"} "$0" "$@" || exit $?
"""


def need_root():
    if os.geteuid() != 0:
        sys.exit("a root can be made and entered by root alone: run this as root")


class Root:
    """A subclass has fill(). A root with `kept_at` stays in that directory, and is filled only if that is empty."""

    def __init__(self, kept_at=None):
        self.kept_at = kept_at

    def __enter__(self):
        need_root()
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))  # not without cleaning up
        BUILD.mkdir(exist_ok=True)
        self.path = pathlib.Path(self.kept_at or tempfile.mkdtemp(prefix="root-", dir=BUILD)).resolve()
        self.path.mkdir(exist_ok=True)
        self.processes = []
        if not any(self.path.iterdir()):
            self.path.chmod(0o755)
            self.fill()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.wait()
        if not self.kept_at:
            shutil.rmtree(self.path)

    def file(self, name):
        return self.path / name.lstrip("/")

    def start(self, *command, user=None, uid=None, **options):
        """A process in it; ending it ends all that it started. `uid` is for a root without that user, or without setpriv."""
        if user:
            command = ("setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *command)
        namespaces = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        environment = {"PATH": PATH, "LC_ALL": "C.UTF-8", "HOME": f"/home/{user}" if user else "/root", "DEBIAN_FRONTEND": "noninteractive"}
        if uid:
            environment["AS_UID"] = f"+{uid}"
        command = [*namespaces, "sh", "-c", ENTER, self.path, *command]
        process = subprocess.Popen(command, env=environment, **{"stdin": subprocess.DEVNULL, **options})
        self.processes.append(process)
        return process

    def run(self, *command, user=None, uid=None, status=0, timeout=120):
        """What the command printed, having ended with this status."""
        pipe = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        process = self.start(*command, user=user, uid=uid, **pipe)
        said, _ = process.communicate(timeout=timeout)
        if process.returncode != status:
            raise AssertionError(f"{' '.join(command)}: status {process.returncode}, not {status}\n{said}")
        return said
