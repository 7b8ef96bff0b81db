# SPDX-License-Identifier: MIT
"""Mount namespaces, in which a test changes what klock sees of the system. Needs root."""
import subprocess

import pytest


def need_mount_namespace():
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
        pytest.skip("needs root, and a mount namespace")


def after_mounts(script):
    """The words in front of a program that is to run in a mount namespace of its own, after this shell script."""
    need_mount_namespace()
    return ["unshare", "--mount", "sh", "-c", f'{script} && exec "$@"', "sh"]
