# SPDX-License-Identifier: MIT
"""usage: hardening.py BUILD-DIRECTORY | --self-test

klock has full RELRO, a stack that cannot be executed, the stack protector and fortified calls."""

import pathlib
import re
import subprocess
import sys
import tempfile


def readelf(option, *files):
    return subprocess.run(["readelf", "--wide", option, *files], check=True, capture_output=True, text=True).stdout


def has_full_relro(program):
    """Every table of addresses that calls go through lies in what is made read-only. A static program has no flag for it."""
    segment = re.search(r"GNU_RELRO +\S+ (\S+) \S+ \S+ (\S+)", readelf("--program-headers", program))
    tables = re.findall(r" \.got\S* +PROGBITS +(\S+) \S+ (\S+)", readelf("--sections", program))
    if not segment or not tables:
        return False
    start, size = (int(number, 16) for number in segment.groups())
    return all(start <= int(address, 16) <= start + size - int(length, 16) for address, length in tables)


def missing(program, objects):
    """`objects`: our own code, as in a static program the libraries would pass for it."""
    called = readelf("--symbols", *objects)
    found = {"full RELRO": has_full_relro(program),
             "stack without execution": re.search(r"GNU_STACK .* RW ", readelf("--program-headers", program)),
             "stack protector": "UND __stack_chk_fail" in called,
             "_FORTIFY_SOURCE": re.search(r"UND __\w+_chk$", called, re.MULTILINE)}
    return [name for name, there in found.items() if not there]


def self_test():
    hardened = ["-O1", "-static", "-fstack-protector-strong", "-D_FORTIFY_SOURCE=2", "-Wl,-z,relro,-z,now,-z,noexecstack"]
    faults = {"-g0": [], "-Wl,-z,lazy": ["full RELRO"], "-Wl,-z,norelro": ["full RELRO"],
              "-Wl,-z,execstack": ["stack without execution"], "-fno-stack-protector": ["stack protector"],
              "-U_FORTIFY_SOURCE": ["_FORTIFY_SOURCE"]}
    with tempfile.TemporaryDirectory() as directory:
        source, code, program = (pathlib.Path(directory, name) for name in ("a.c", "a.o", "a"))
        source.write_text('#include <stdio.h>\nint main(int n, char** v) { char s[9]; return sprintf(s, "%d%s", n, *v); }')
        for option, expected in faults.items():
            subprocess.run(["cc", *hardened, option, "-c", "-o", code, source], check=True)
            subprocess.run(["cc", *hardened, option, "-o", program, code], check=True)
            assert missing(program, [code]) == expected, option
    return 0


def main():
    if sys.argv[1] == "--self-test":
        return self_test()
    build = pathlib.Path(sys.argv[1])
    lacks = missing(build / "klock", list(build.glob("src/libklock_*.a")))
    return f"{build}/klock lacks: {', '.join(lacks)}" if lacks else 0


if __name__ == "__main__":
    sys.exit(main())
