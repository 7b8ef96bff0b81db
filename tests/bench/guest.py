# SPDX-License-Identifier: MIT
"""What klock costs an application's PostgreSQL: logins, connections, and rows of pg_stat_statements."""
import fcntl
import statistics
import time

from postgres import Postgres
from setups import logins

SETTINGS = {"max_connections": 100, "log_connections": "on", "shared_preload_libraries": "pg_stat_statements"}
KEPT = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'klock' AND now() - backend_start > '1s'"
WAITERS = ["run n:0 true", "run --one-of 0-7 n true", "run --latest n:0 true", "wait n:0", "flock held true",
           "flock -s elsewhere true", "flock 1"]


def start(bench, url, line):
    subcommand, *words = line.split()
    # Each process opens the file by itself, so that `flock 1` is like the line of a script.
    with open(bench.directory / "paused", "ab") as output:
        return bench.start(bench.klock, subcommand, "--url", url, "--store-timeout", "60", *words, stdout=output)


def idle_waiters(bench, server, line, count):
    """The connections that they keep, and their logins in a second."""
    waiters = []
    for _ in range(count):
        waiters.append(start(bench, server.url, line))
        time.sleep(0.05)
    time.sleep(3 if bench.quick or count == 1 else 20)
    begun, before, kept = time.monotonic(), logins(server), []
    for _ in range(3 if bench.quick else 10):
        time.sleep(1)
        kept.append(int(server.psql(KEPT)))
    rate = (logins(server) - before) / (time.monotonic() - begun)
    for waiter in waiters:
        waiter.terminate()
        waiter.wait()
    return statistics.median(kept), rate


def seconds(bench, url, line, count):
    begun = time.monotonic()
    assert [job.wait() for job in [start(bench, url, line) for _ in range(count)]] == [0] * count
    return time.monotonic() - begun


def guest(bench, report):
    with Postgres(SETTINGS) as server, open(bench.directory / "held", "wb") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        server.psql("CREATE EXTENSION pg_stat_statements")
        for item in range(8):
            start(bench, server.url, f"acquire -q --for 1h n:{item}").wait()
        seconds(bench, server.url, f"acquire -q --for 1h flock:{bench.directory.resolve()}/elsewhere", 1)
        seconds(bench, server.url, "pause -q --for 1h ./paused", 1)
        rows = []
        for line, count in [(WAITERS[1], 1), *((line, 100) for line in WAITERS)]:
            kept, rate = idle_waiters(bench, server, line, count)
            rows += [[f"{count} x {line}: connections kept", kept], [f"{count} x {line}: logins a second", rate]]
        for name, url in ("PostgreSQL", server.url), ("Redis", bench.server.url):
            times = [seconds(bench, url, "run --one-of 0-3 pool sleep 0.5", 24) for _ in range(3)]
            rows.append([f"24 jobs of 0.5 s on four items, {name}: s", statistics.median(times)])
        for line in "list", "log", "stats", "run --once k --min-hold 1s once true":
            seconds(bench, server.url, line, 10)
        server.psql("INSERT INTO klock.entries SELECT lock || '-' || n, id, prefix, version, 1, data FROM klock.entries, "
                    "generate_series(1, 100000) n WHERE lock = 'klock:n:7' AND data LIKE '%maintenance%'")
        rows.append(["list beside 100,000 ended holds: s", seconds(bench, server.url, "list", 1)])
        rows.append(["rows in pg_stat_statements", int(server.psql("SELECT count(*) FROM pg_stat_statements WHERE userid = 'app'::regrole"))])
    report.add("guest", "klock in a PostgreSQL with 100 connections", ["what", "figure"], rows)
