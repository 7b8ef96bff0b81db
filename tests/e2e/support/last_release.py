# SPDX-License-Identifier: MIT
"""The last release of klock, built from its commit and kept below build/released. Run this file to build it in advance."""
import pathlib
import subprocess

TOP = pathlib.Path(__file__).resolve().parents[3]
COMMIT = "4824e2b449c290a645a3fad028cfdba9572b5717"  # 0.7.0; a server gives out a commit only for its whole id

# Only the compiler's time counts, so it does not optimise.
OPTIONS = ["-GNinja", "-DCMAKE_BUILD_TYPE=None", "-DCMAKE_CXX_FLAGS=-O0"]


def git(*words, check=True):
    return subprocess.run(["git", *words], cwd=TOP, check=check, stdout=subprocess.PIPE)


def released_klock():
    """The path of its program."""
    tree = TOP / "build/released" / COMMIT
    program = tree / "build/klock"
    if not program.exists():
        if git("rev-parse", "--quiet", "--verify", COMMIT + "^{commit}", check=False).returncode != 0:
            git("fetch", "--depth=1", "origin", COMMIT)
        tree.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x"], input=git("archive", COMMIT).stdout, cwd=tree, check=True)
        subprocess.run(["cmake", "-B", "build", *OPTIONS], cwd=tree, check=True)
        subprocess.run(["cmake", "--build", "build", "--target", "klock"], cwd=tree, check=True)
    return str(program)


if __name__ == "__main__":
    released_klock()
