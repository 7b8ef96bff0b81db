# SPDX-License-Identifier: MIT
"""Stand-ins for Alpine and Fedora, whose packages Debian's mirrors do not have. They have no library and no file of Debian's
layout; the release workflow tries the real ones (in_container.py)."""

import pathlib
import shutil

from packages import said_by
from root import Root


class BusyboxRoot(Root):
    def fill(self):
        for name in "bin dev etc proc root run tmp usr/bin usr/local var/lib".split():
            self.file(name).mkdir(parents=True)
        shutil.copy("/bin/busybox", self.file("bin"))
        said_by("chroot", self.path, "/bin/busybox", "--install", "-s", "/bin")


class LikeAlpine(BusyboxRoot):
    bundle = "/etc/ssl/cert.pem"

    def install(self, packages):
        said_by("musl-gcc", "-Wall", "-static", "-o", self.file("usr/bin/getent"), pathlib.Path(__file__).with_name("musl_getent.c"))
        said_by("tar", "-xzf", packages["TGZ"], "-C", self.file("usr/local"), "--strip-components", "1")


class LikeFedora(BusyboxRoot):
    """Without getent, as the smallest images are."""
    bundle = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"

    def install(self, packages):
        needed = said_by("rpm", "-qp", "--requires", packages["RPM"]).splitlines()
        assert [name for name in needed if not name.startswith("rpmlib(")] == ["/bin/sh"], needed
        said_by("rpm", "--root", self.path, "--dbpath", "/var/lib/rpm", "--nodeps", "--install", packages["RPM"])
