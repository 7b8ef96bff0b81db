# SPDX-License-Identifier: MIT
"""usage: tidy.py BUILD-DIRECTORY | --self-test

clang-tidy on the C++ of src/ and tests/. It spends most of its time in headers, so it gets the files in the batches in
which they are compiled; copied into one file, not included, as some checks pass over what is included."""

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

import surfaces


def batches(build):
    """[(files, the compiler's options)]: each of our files once."""
    left = {path for directory in ("src", "tests") for path in (surfaces.ROOT / directory).rglob("*.cpp")}
    found = []
    for entry in json.loads((build / "compile_commands.json").read_text()):
        included = re.findall(r'#include "(.*\.cpp)"', pathlib.Path(entry["file"]).read_text())
        files = sorted(left & {pathlib.Path(name).resolve() for name in included or [entry["file"]]})
        left -= set(files)
        if files:
            words = shlex.split(entry["command"].replace("-isystem ", "-isystem"))
            found.append((files, [word for word in words if word.startswith(("-I", "-isystem", "-D", "-std"))]))
    # The fuzz tests belong to another build.
    of_tests = next(options for files, options in found if surfaces.ROOT / "tests/unit" in files[0].parents)
    return found + [([path], of_tests) for path in sorted(left)]


def findings(files, options):
    """What clang-tidy says, with the places as they are in `files`; "" if all is well."""
    lines = [(f"{path}:{number}", line) for path in files for number, line in enumerate(path.read_bytes().split(b"\n"), 1)]
    with tempfile.NamedTemporaryFile(suffix=".cpp") as batch:
        batch.write(b"\n".join(line for _, line in lines))
        batch.flush()
        command = ["clang-tidy", "--quiet", f"--config-file={surfaces.ROOT}/.clang-tidy", batch.name, "--", *options,
                   f"-iquote{files[0].parent}"]
        ran = subprocess.run(command, capture_output=True, text=True)
    if ran.returncode == 0:
        return ""
    said = f"{ran.stdout}{ran.stderr}status {ran.returncode}\n"
    return re.sub(re.escape(batch.name) + r":(\d+)", lambda place: lines[int(place[1]) - 1][0], said)


def self_test():
    with tempfile.TemporaryDirectory() as directory:
        good, bad = pathlib.Path(directory, "good.cpp"), pathlib.Path(directory, "bad.cpp")
        good.write_text("namespace room {\nint count;\n}\n")
        bad.write_text("\nusing room::count;\n")
        assert findings([good], []) == ""
        assert f"{bad}:2:13: error: using decl 'count' is unused" in findings([good, bad], [])
    return 0


def main():
    if sys.argv[1] == "--self-test":
        return self_test()
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        said = "".join(pool.map(lambda batch: findings(*batch), batches(pathlib.Path(sys.argv[1]))))
    print(said, end="")
    return 1 if said else 0


if __name__ == "__main__":
    sys.exit(main())
