# SPDX-License-Identifier: MIT
"""What root's view of the default store costs, as the users of a host grow in number. Needs root."""
import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Sequence

from report import Report
from tools import Bench

FIRST_UID = 20000
JOBS, ITEMS = 5, 200
KLOCK = "/var/lib/klock-bench"


def run(*words: str, uid: int = 0, lines: str = "") -> None:
    subprocess.run([KLOCK, *words], env={"PATH": os.environ["PATH"], "SUDO_USER": "admin"} if uid == 0 else {"PATH": os.environ["PATH"]},
                   user=uid, group=uid, cwd="/", input=lines, text=True, stdout=subprocess.DEVNULL, check=False)


def median_ms(*words: str) -> float:
    times = []
    for _ in range(11):
        begin = time.monotonic()
        run(*words)
        times.append((time.monotonic() - begin) * 1e3)
    return statistics.median(times)


def item_ms(batch: str) -> float:
    begin = time.monotonic()
    run("each", "--no-sync", batch, "true", lines="".join(f"{number}\n" for number in range(ITEMS)))
    return (time.monotonic() - begin) * 1e3 / ITEMS


def print_rows(klock: str, counts: Sequence[int]) -> None:
    """Runs in a mount namespace of its own."""
    for place in "/run/lock", "/var/lib":
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755" if place == "/var/lib" else "mode=1777", "none", place], check=True)
    shutil.copy(klock, KLOCK)
    run("run", "own", "true")
    for known, count in zip([0, *counts], counts):
        for uid in range(FIRST_UID + known, FIRST_UID + count):
            for job in [*range(JOBS)] * 2:
                run("run", "--expect", "1h", f"job:{uid}:{job}", "true", uid=uid)
        print(count, median_ms("jobs"), median_ms("jobs", "--check", "--failed", "*"), median_ms("status", f"job:{FIRST_UID}:0"),
              item_ms(f"batch{count}"))


def many_users(bench: Bench, report: Report) -> None:
    if os.geteuid() != 0:
        print("the measure users needs root", file=sys.stderr)
        return
    counts = [0, 2, 5] if bench.quick else [0, 10, 200]
    code = f"import sys; sys.path[:0] = {sys.path!r}; import many_users; many_users.print_rows({bench.klock!r}, {counts!r})"
    lines = bench.output("unshare", "--mount", sys.executable, "-c", code).splitlines()
    report.add("users", f"root's commands beside other users with {JOBS} jobs each, median of 11",
               ["users", "jobs, ms", "jobs --check, ms", "status NAME, ms", "an item under sudo, ms"],
               [[line.split()[0], *map(float, line.split()[1:])] for line in lines])
