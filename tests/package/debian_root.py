# SPDX-License-Identifier: MIT
"""A clean Debian root. It is made once, from the sources that this machine's apt has, and then unpacked for each use."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from root import BUILD, Root

SUITES = {"12": "bookworm", "13": "trixie"}
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
# For tmpfiles.d and to verify units; and where somebody may become another user.
PACKAGES = "systemd,util-linux,passwd"
SOURCES = "$(ORIGIN) $(CODENAME) $(COMPONENT) $(CREATED_BY) $(REPO_URI)"
# How this machine gets to its mirror, and whether that may be an old one.
APT_OPTIONS = re.compile(r"Acquire::(https?::Proxy\S*|Check-\S+) .*")

# How this machine reaches others, and whose certificates it trusts besides Debian's list.
NETWORK = ["/etc/resolv.conf", "/etc/hosts", "/usr/local/share/ca-certificates"]


def lines_of(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=300).stdout.splitlines()


def apt_sources(suite):
    """In the form of sources.list: this machine's mirrors of Debian, with `suite` in place of its own."""

    def look():
        for line in lines_of("apt-get", "indextargets", "--format", SOURCES):
            words = line.split()
            if words[:1] == ["Debian"] and words[2:4] == ["main", "Packages"]:
                yield f"deb [signed-by={KEYRING}] {words[4]} {re.sub('^[a-z]+', suite, words[1])} main"

    found = sorted(set(look()))
    if not found:  # whose they are is known once their lists are there
        subprocess.run(["apt-get", "-q", "update"], check=True, stdout=subprocess.DEVNULL, timeout=300)
        found = sorted(set(look()))
    if not found:
        sys.exit("apt knows no source of Debian")
    return "\n".join(found) + "\n"


def tarball(suite):
    """The root as it is at first."""
    kept = BUILD / f"debian-root-{suite}.tar"
    if kept.exists():
        return kept
    with tempfile.TemporaryDirectory(dir=BUILD) as directory:
        made, sources = pathlib.Path(directory) / "root.tar", pathlib.Path(directory) / "sources.list"
        sources.write_text(apt_sources(suite))
        options = [f"--aptopt={line}" for line in lines_of("apt-config", "dump") if APT_OPTIONS.match(line)]
        command = ["mmdebstrap", "--quiet", "--variant=minbase", f"--include={PACKAGES}", *options, suite, made, sources]
        subprocess.run(command, check=True, stdin=subprocess.DEVNULL, timeout=900)
        made.rename(kept)
    return kept


class DebianRoot(Root):
    def __init__(self, version="12", kept_at=None):
        super().__init__(kept_at)
        self.suite = SUITES[version]

    def fill(self):
        subprocess.run(["tar", "-xf", tarball(self.suite), "-C", self.path, "--exclude=./dev/*"], check=True, timeout=300)

    def share_network(self):
        for name in NETWORK:
            if os.path.isdir(name):
                shutil.copytree(name, self.file(name), dirs_exist_ok=True)
            else:
                shutil.copy(name, self.file(name))

    def enabled_services(self):
        """What systemd or SysV init would start at boot."""
        units = self.run("systemctl", "--root=/", "list-unit-files", "--state=enabled", "--no-legend").splitlines()
        return {line.split()[0] for line in units} | {link.name for link in self.file("/etc").glob("rc?.d/S*")}
