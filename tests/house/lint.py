# SPDX-License-Identifier: MIT
"""shellcheck on the scripts, and pyflakes on Python."""

import subprocess
import sys

import surfaces


def written_in(suffix, *interpreters):
    """Files of the tree (not of build/) that have the suffix, or whose first line names one of the interpreters."""
    tops = [top for top in sorted(surfaces.ROOT.iterdir()) if top.name not in ("build", ".git")]
    files = [path for top in tops for path in (top, *sorted(top.rglob("*"))) if path.is_file()]
    return [path for path in files if path.suffix == suffix or path.read_bytes().split(b"\n")[0].endswith(interpreters)]


def main():
    scripts, python = written_in(".bash", b"bash", b"bin/sh"), written_in(".py", b"python3")
    assert surfaces.ROOT / "tests/run" in scripts and surfaces.ROOT / "tests/package/clean_root" in python
    checks = [["shellcheck", "--shell=bash", "--external-sources", f"--source-path={surfaces.ROOT}", path] for path in scripts]
    checks += [[sys.executable, "-m", "pyflakes", *python]]
    failed = False
    for check in checks:
        ran = subprocess.run(check, capture_output=True, text=True, timeout=300)
        if ran.returncode != 0:
            failed = True
            print(ran.stdout + ran.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
