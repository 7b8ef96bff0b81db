# SPDX-License-Identifier: MIT
"""How the time of `klock jobs` grows with the number of jobs."""
import statistics
import time

from postgres import Postgres


def median_ms(bench, url):
    times = []
    for _ in range(11):
        begin = time.monotonic()
        bench.output(bench.klock, "jobs", "--url", url, "--prefix", "jobs:")
        times.append((time.monotonic() - begin) * 1e3)
    return statistics.median(times)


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
            rows.append([tool, *times, times[1] / times[0]])
    report.add("jobs", "jobs with two runs each, median of 11", ["store", f"{few} jobs, ms", f"{10 * few} jobs, ms", "ratio"], rows)
