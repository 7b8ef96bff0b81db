# SPDX-License-Identifier: MIT
"""How the time of `klock jobs` grows with the number of jobs, and with a run that has died."""
import os
import signal
import statistics
import time

from postgres import Postgres
from support.proc import command_of, guard_of, wait_until


def median_ms(bench, url):
    times = []
    for _ in range(11):
        begin = time.monotonic()
        bench.output(bench.klock, "jobs", "--url", url, "--prefix", "jobs:")
        times.append((time.monotonic() - begin) * 1e3)
    return statistics.median(times)


def let_a_run_die(bench, url):
    store = ("--url", url, "--prefix", "jobs:")
    run = bench.start(bench.klock, "run", *store, "--ttl", "2s", "job:0", "sleep", "1000")
    wait_until(lambda: "running" in bench.output(bench.klock, "jobs", *store) and command_of(run.pid), what="it runs")
    run.send_signal(signal.SIGSTOP)
    os.kill(guard_of(run.pid), signal.SIGKILL)
    run.kill()
    wait_until(lambda: "expired" in bench.output(bench.klock, "jobs", *store), what="its lease has ended")


def jobs(bench, report):
    few = 3 if bench.quick else 100
    rows = []
    with Postgres() as database:
        for tool, url in {"Redis": bench.server.url, "local": bench.urls["klock local"], "PostgreSQL": database.url}.items():
            times = []
            for numbers in range(few), range(few, 10 * few):
                for number in [*numbers] * 2:
                    bench.output(bench.klock, "run", "--url", url, "--prefix", "jobs:", f"job:{number}", "true")
                times.append(median_ms(bench, url))
            let_a_run_die(bench, url)
            rows.append([tool, *times, times[1] / times[0], median_ms(bench, url) - times[1]])
    report.add("jobs", "jobs with two runs each, median of 11", ["store", f"{few} jobs, ms", f"{10 * few} jobs, ms", "ratio",
                                                                 "a dead run, ms more"], rows)
