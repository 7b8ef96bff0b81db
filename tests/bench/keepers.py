# SPDX-License-Identifier: MIT
"""What the keeper of a script costs, and how many files klock opens."""
import re
import subprocess
import time

from processes import cpu_ms
from support.proc import marked, wait_until

SCRIPTS = {"idle": "sleep 1000", "50 sleeping children": "for i in $(seq 50); do sleep 1000 & done; wait",
           "5 steps a second": "while sleep 0.2; do :; done"}


def opened_files(bench, *argv):
    """By klock's own processes, failed attempts included."""
    trace = bench.directory / "trace"
    subprocess.run(["strace", "-f", "-Y", "-e", "trace=open,openat", "-o", trace, *argv], env=bench.env, check=True)
    return len(re.findall(r"^\d+<(?:klock|lock-guard)[^>]*> +open", trace.read_text(), re.M))


def keeper(bench, report):
    seconds = 3 if bench.quick else 20
    acquire = f'lock=$({bench.klock} acquire bench-$$) && eval "$lock" || exit; '
    marks = {name: f"MARK={bench.directory}/{name}" for name in SCRIPTS}
    scripts = [bench.start("env", marks[name], "bash", "-c", f"{acquire}{text}; :", stderr=subprocess.DEVNULL)
               for name, text in SCRIPTS.items()]
    keepers = {name: wait_until(lambda m=mark: [p.pid for p in marked(m) if p.comm == "klock-keeper"]) for name, mark in marks.items()}
    time.sleep(2)  # A new keeper looks more often.
    before = {name: cpu_ms(pids) for name, pids in keepers.items()}
    time.sleep(seconds)
    rows = [[name, (cpu_ms(pids) - before[name]) * 60 / seconds] for name, pids in keepers.items()]
    for script in scripts:
        script.terminate()
    report.add("keeper", f"scripts on the default store, for {seconds} s", ["script", "CPU ms/min"], rows)
    report.add("files", "on the default store", ["what", "files opened"],
               [["run", opened_files(bench, bench.klock, "run", "bench-files", "true")],
                ["acquire, 1 s", opened_files(bench, "bash", "-c", acquire + "sleep 1; :")]])
