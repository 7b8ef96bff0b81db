#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""usage: hot_sections.py KLOCK SCRIPT

Writes a linker script with what a short run touches in a static klock, as valgrind sees it. The linker's map must lie
beside the program. The result is packaging/hot_sections.ld, which is made anew for each release."""
import bisect
import ctypes
import os
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/e2e"))
from support.certificates import Authority  # noqa: E402
from support.servers import RedisServer  # noqa: E402

CLONE_NEWNS = 0x20000
LONGEST_NAME = 64  # the rest of a mangled name is mostly the types of its parameters
# Our output sections, where they go, and what they take.
KINDS = {".text": "AFTER .fini", ".rodata": "BEFORE .rodata", ".data": "AFTER .data", ".bss": "BEFORE .bss"}
# What libc chooses for processors and kernels that valgrind does not emulate, such as its search of the vDSO.
UNSEEN = ("mem*-evex*", "strlen-evex", "strncmp-evex", "clone3", "dl-object", "dl-lookup*", "dl-setup_hash")
# The linker merges strings and constants, so the map cannot tell which of them were touched.
MERGED = ("libklock_*", "libc", "libstdc++", "libhiredis", "libmd")
ALWAYS = {(".text", f"*libc.a:{name}.o(.text*)") for name in UNSEEN} | {
    (".rodata", f"*{name}.a:*(.rodata*.str* .rodata.cst*)") for name in MERGED}
LARGEST_VARIABLE = 16 * 1024  # a larger one would only push its neighbours apart
# On a busy machine a run under valgrind takes longer than the default lease.
LONG_LIMITS = ("--ttl", "1h", "--store-timeout", "10m")
HEAD = """/* SPDX-License-Identifier: MIT
 * Written by tests/bench/hot_sections.py. It puts what a short run touches side by side, which saves page faults.
 * A line that no longer matches anything does no harm. */
"""


def input_sections(klock):
    """[(start, end, section, file)] from the linker's map."""
    text = klock.with_suffix(".map").read_text().split("Linker script and memory map")[1]
    rows = re.findall(r"^ (\.\S+)\s+0x(\w+) +0x(\w+) (\S+)$", text, re.M)
    return sorted((int(at, 16), int(at, 16) + int(size, 16), name, file) for name, at, size, file in rows if int(size, 16))


def hide_state_of_root():
    """Keeps our runs out of root's log, whose place no variable changes. A container may not allow this."""
    if os.geteuid() == 0 and ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0:
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=700,X-mount.mkdir=0700", "tmpfs", "/var/lib/klock"], check=True)


def traces(klock, url, directory):
    """The addresses that klock and its guard touch in a run that finds the lock free, and in one that waits."""
    run = [klock, "run", *LONG_LIMITS, "--url", url, f"hot-{directory.name}"]
    env = {"PATH": "/usr/bin:/bin", "HOME": str(directory)}

    def trace(*options):
        # The command must last until the guard waits for it, as it does without valgrind.
        with subprocess.Popen(["valgrind", "--tool=lackey", "--trace-mem=yes", f"--log-file={directory}/trace.%p", *run,
                               *options, "sleep", "0.3"], env=env) as traced:
            assert traced.wait() == 0
        own, guards = set(), set()
        for path in directory.glob("trace.*"):
            (own if path.suffix == f".{traced.pid}" else guards).update(re.findall(r" ([0-9a-f]{8}),", path.read_text()))
            path.unlink()
        return own, guards

    subprocess.run([*run, "true"], env=env, check=True)  # loads the scripts
    free, guard = trace()
    with subprocess.Popen([*run, "sh", "-c", "echo; sleep 4"], env=env, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        return free, guard, trace("-w", "1h")[0]


def code_of_tls(klock: pathlib.Path, directory: pathlib.Path) -> set[str]:
    """The addresses of the code that a run over TLS executes. A trace of its data too would take half a gigabyte."""
    authority = Authority(directory / "tls")
    authority.sign("server")
    server = RedisServer(authority.directory, tls=authority.options())
    try:
        trace = subprocess.run(["valgrind", "--tool=lackey", "--trace-superblocks=yes", klock, "run", *LONG_LIMITS, "--url",
                                server.tls_url, "--tls-ca", authority.ca, "hot", "true"], env={"PATH": "/usr/bin:/bin"},
                               check=True, capture_output=True, text=True).stderr
    finally:
        server.kill()
    return {line[3:] for line in set(trace.splitlines()) if line.startswith("SB ")}


def patterns(sections, addresses):
    """{(section, pattern)} of the sections that have one of the addresses. The map is wrong about merged strings."""
    addresses = sorted(int(address, 16) for address in addresses)
    return {(name, pattern(name, file)) for start, end, name, file in sections
            if bisect.bisect_left(addresses, start) < bisect.bisect_left(addresses, end) and not re.search(r"\.rel\.ro|\.str\d", name)
            and not (name.startswith(".bss") and end - start > LARGEST_VARIABLE)}


def pattern(name, file):
    if "._Z" in name:
        stem = re.match(r".*?\._Z[^.]*", name)[0][:LONGEST_NAME]  # each compiler numbers the parts of a function in its own way
        return f"*({name})" if stem == name else f"*({stem}*)"
    member = re.fullmatch(r".*/(.*\.a)\((.*)\)", file)
    return f"*{member[1]}:{member[2]}({name})" if member else f"*/{pathlib.Path(file).name}({name})"


def main(klock, script):
    sections = input_sections(klock)
    hide_state_of_root()
    with tempfile.TemporaryDirectory() as scratch:
        directory = pathlib.Path(scratch)
        server = RedisServer(directory)
        try:
            local, local_guard, local_waiter = (patterns(sections, seen) for seen in traces(klock, "local:", directory))
            redis, redis_guard, redis_waiter = (patterns(sections, seen) for seen in traces(klock, server.url, directory))
        finally:
            server.kill()
        tls = patterns(sections, code_of_tls(klock, directory))
    # Each process finds what it needs in one stretch.
    guard = local_guard | redis_guard
    groups = [local - redis - guard, guard, ALWAYS, local & redis, redis, local_waiter & redis_waiter, redis_waiter, local_waiter,
              tls]
    text = HEAD
    for kind, place in KINDS.items():
        lines = dict.fromkeys(line for group in groups for name, line in sorted(group) if name.startswith(kind))
        text += f"SECTIONS {{ .hot{kind} : {{\n" + "\n".join(lines) + f"\n}} }} INSERT {place};\n"
    script.write_text(text)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*(pathlib.Path(path).resolve() for path in sys.argv[1:]))
