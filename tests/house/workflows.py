# SPDX-License-Identifier: MIT
"""actionlint on the workflows, and the files that their steps run are there."""

import re
import subprocess
import sys

import surfaces


def main():
    workflows = sorted((surfaces.ROOT / ".github/workflows").glob("*.yml"))
    named = {path for workflow in workflows
             for path in re.findall(r"run: (?:\S+ )?((?:packaging|tests|\.ci)/\S+)", workflow.read_text())}
    assert {".ci/run", "packaging/make-packages", "packaging/quickstart", "tests/run"} <= named, named
    assert all((surfaces.ROOT / path).exists() for path in named), named
    return subprocess.run([sys.argv[1], *workflows], cwd=surfaces.ROOT, timeout=120).returncode


if __name__ == "__main__":
    sys.exit(main())
