# SPDX-License-Identifier: MIT
"""Several calls of `klock each` on one batch: how much faster they are than one call, and what they cost the store."""
import contextlib
import heapq
import itertools
import json
import random
import statistics
import subprocess
import time

from each_items import highest, median_ratio, seconds, start, urls_of
from latency import Network
from postgres import Postgres
from report import Report
from setups import logins, postgres_server
from support.proc import wait_until
from tools import FORMER, KLOCK, Bench

CALLS = (1, 4, 20)
SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'klock'"
NAMES = (f"batch{number}" for number in itertools.count())


def call(klock: str, url: str) -> list[str]:
    """The start of a line for a new batch."""
    return [klock, "each", "-q", "--url", url, next(NAMES)]


def lone_call(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    rows = []
    for store, url in urls.items():
        times: dict[str, list[float]] = {who: [] for who in bench.binaries}
        for number in range(4 if bench.quick else 40):
            for who in sorted(times, reverse=number % 2 == 1):
                times[who].append(seconds(bench, 100, *call(bench.binaries[who], url), "true"))
        rows.append([store, statistics.median(times[KLOCK]) * 10, median_ratio(times[KLOCK], times[FORMER])])
    report.add("calls-lone", "one call with 100 items of true", ["store", "ms for an item", f"x {FORMER}"], rows)


def near_calls(bench: Bench, report: Report, urls: dict[str, str], database: Postgres) -> None:
    count, work = 16 if bench.quick else 160, ["-P2", "-c", "sleep 0.5"]
    rows = [[f"{who}, {store}", *(seconds(bench, count, *call(klock, url), *work, calls=calls) for calls in CALLS)]
            for who, klock in bench.binaries.items() for store, url in urls.items()]
    report.add("calls-near", f"seconds for {count} items of 0.5 s, with -P 2", ["store", *(f"calls: {calls}" for calls in CALLS)], rows)
    line = [*call(bench.klock, database.url), *work]
    started = [start(bench, count, *line) for _ in range(4)]
    report.add("calls-connections", "four such calls", ["store", "connections"],
               [["PostgreSQL", highest(started, lambda: int(database.psql(SESSIONS)))]])


def time_to_go(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    """The last tenth is left out, because there a second is more than a quarter of the truth."""
    count, rows = 160 if bench.quick else 800, []
    for store, url in urls.items():
        line, begun, told = call(bench.klock, url), time.monotonic(), []
        started = [start(bench, count, *line, "-P2", "-c", "sleep 0.5") for _ in range(4)]
        while any(one.poll() is None for one in started):
            status = subprocess.run([bench.klock, "status", "--json", "--url", url, line[-1]], capture_output=True, env=bench.env, check=False)
            batch = json.loads(status.stdout)[0]["batch"]
            told.append((time.monotonic() - begun, (batch and batch["remaining_ms"] or 0) / 1000))
            time.sleep(0.2)
        whole = time.monotonic() - begun
        ratios = [remaining / (whole - at) for at, remaining in told if whole / 3 <= at <= whole * 0.9]
        rows.append([store, min(ratios), max(ratios), 100 * max(abs(ratio - 1) for ratio in ratios)])
    report.add("calls-to-go", f"the time to go of four calls with -P 2 on {count} items of 0.5 s, against the truth",
               ["store", "least, x", "most, x", "worst error, %"], rows)


def distant_calls(bench: Bench, report: Report) -> None:
    """One call does only a tenth of the items, as its rate is even."""
    count, rows = 100 if bench.quick else 1000, []
    with contextlib.ExitStack() as stack:
        network = Network(stack)
        network.round_trip, url = 0.1, f"redis://127.0.0.1:{network.distant(bench.server.port)}"
        for who, klock in bench.binaries.items():
            one, many = (items / seconds(bench, items, *call(klock, url), "-c", "exec sleep 0.2", calls=calls)
                         for items, calls in ((count // 10, 1), (count, 20)))
            rows.append([who, one, many / one])
    report.add("calls-distant", f"{count:,} items of 0.2 s, on a Redis 100 ms away", ["binary", "1 call, items/s", "20 calls, x"], rows)


def ideal_time(durations: list[float], slots: int) -> float:
    """Each item starts in the list's order, as soon as a slot is free."""
    ends = [0.0] * slots
    for duration in durations:
        heapq.heapreplace(ends, ends[0] + duration)
    return max(ends)


def crowded_calls(bench: Bench, report: Report, database: Postgres) -> None:
    chance, rows = random.Random(1), []
    durations = [round(chance.uniform(10, 30) / (10 if bench.quick else 1), 2) for _ in range(160)]
    items = [f"{number} {duration}" for number, duration in enumerate(durations)]
    for who, klock in bench.binaries.items():
        before = logins(database)
        real = seconds(bench, items, *call(klock, database.url), "-P4", "--ttl", "2m", "-c", "exec sleep ${KLOCK_ITEM#* }", calls=20)
        rows.append([who, real, 100 * ideal_time(durations, 20 * 4) / real, (logins(database) - before) / len(items)])
    report.add("calls-crowded", "20 calls with -P 4 and --ttl 2m on PostgreSQL, 160 items of 10 to 30 s",
               ["binary", "s", "% of that is ideal", "logins an item"], rows)


def idle_calls(bench: Bench, report: Report, database: Postgres) -> None:
    """A call's figure includes its renewals. The waiters then join the calls, and their figure is the increase."""
    def login_rate() -> float:
        time.sleep(2 if bench.quick else 15)
        begun, before = time.monotonic(), logins(database)
        time.sleep(2 if bench.quick else 20)
        return (logins(database) - before) / (time.monotonic() - begun) / 20

    rows = []
    for who, klock in bench.binaries.items():
        line, started = call(klock, database.url), []
        for count in range(1, 21):
            sign = bench.directory / f"{line[-1]}-{count}"
            started.append(start(bench, count, *line, "-P2", "--ttl", "10m", "-c", f"touch {sign}; exec sleep 1000"))
            wait_until(sign.exists, what="the call runs its item")
        calls = login_rate()
        started += [bench.start(klock, "wait", "--url", database.url, line[-1]) for _ in range(20)]
        rows.append([who, calls, login_rate() - calls])
        for process in reversed(started):
            process.terminate()
            process.wait()
    report.add("calls-idle", "logins a second to PostgreSQL, among 20 calls that each have a running item and a free slot",
               ["binary", "a call", "klock wait"], rows)


def several_calls(bench: Bench, report: Report) -> None:
    with postgres_server(bench, max_connections=100, log_connections=1) as database:
        urls = urls_of(bench, database)
        if FORMER in bench.binaries:
            lone_call(bench, report, urls)
        near_calls(bench, report, urls, database)
        time_to_go(bench, report, urls)
        distant_calls(bench, report)
        crowded_calls(bench, report, database)
        idle_calls(bench, report, database)
