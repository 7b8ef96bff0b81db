# SPDX-License-Identifier: MIT
"""A clean Debian root. It is made once, from the sources that this machine's apt has, and then unpacked for each use."""

import pathlib
import re
import subprocess
import sys
import tempfile

from root import BUILD, Root

SUITE = "bookworm"
# For tmpfiles.d and to verify units; and where somebody may become another user.
PACKAGES = "systemd,util-linux,passwd"
SOURCES = "$(ORIGIN) $(RELEASE) $(COMPONENT) $(CREATED_BY) $(REPO_URI)"
# How this machine gets to its mirror, and whether that may be an old one.
APT_OPTIONS = re.compile(r"Acquire::(https?::Proxy\S*|Check-\S+) .*")


def lines_of(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=300).stdout.splitlines()


def apt_sources():
    """In the form of sources.list."""

    def look():
        for line in lines_of("apt-get", "indextargets", "--format", SOURCES):
            words = line.split()
            if words[:1] == ["Debian"] and words[1].startswith(SUITE) and words[2:4] == ["main", "Packages"]:
                yield f"deb {words[4]} {words[1]} main"

    found = sorted(set(look()))
    if not found:  # whose they are is known once their lists are there
        subprocess.run(["apt-get", "-q", "update"], check=True, stdout=subprocess.DEVNULL, timeout=300)
        found = sorted(set(look()))
    if not found:
        sys.exit(f"apt knows no source of Debian {SUITE}")
    return "\n".join(found) + "\n"


def tarball():
    """The root as it is at first."""
    kept = BUILD / f"debian-root-{SUITE}.tar"
    if kept.exists():
        return kept
    with tempfile.TemporaryDirectory(dir=BUILD) as directory:
        made, sources = pathlib.Path(directory) / "root.tar", pathlib.Path(directory) / "sources.list"
        sources.write_text(apt_sources())
        options = [f"--aptopt={line}" for line in lines_of("apt-config", "dump") if APT_OPTIONS.match(line)]
        command = ["mmdebstrap", "--quiet", "--variant=minbase", f"--include={PACKAGES}", *options, SUITE, made, sources]
        subprocess.run(command, check=True, stdin=subprocess.DEVNULL, timeout=900)
        made.rename(kept)
    return kept


class DebianRoot(Root):
    def fill(self):
        subprocess.run(["tar", "-xf", tarball(), "-C", self.path, "--exclude=./dev/*"], check=True, timeout=300)
