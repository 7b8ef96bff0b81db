# SPDX-License-Identifier: MIT
"""`klock each` beside GNU parallel, with xargs as the floor."""
import statistics
import subprocess
import time

from setups import postgres_server
from support.proc import descendants, memory_of

SHELLS = ("bash", "dash")  # GNU parallel starts its caller's shell for each item
SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'klock'"


def has_gnu_parallel():
    """moreutils has another program of that name."""
    return "GNU" in subprocess.getoutput("parallel --version")


def start(bench, count, *argv):
    items = bench.directory / f"items{count}"
    if not items.exists():
        items.write_text("".join(f"in/orders-{number:06}.csv\n" for number in range(count)), encoding="ascii")
    with open(items, "rb") as lines:
        bench.started.append(subprocess.Popen(argv, stdin=lines, stdout=subprocess.DEVNULL,
                                              env={**bench.env, "PARALLEL_SHELL": "/bin/sh"}, cwd=bench.directory))
    return bench.started[-1]


def seconds(bench, count, *argv, calls=1):
    begun = time.monotonic()
    assert [call.wait() for call in [start(bench, count, *argv) for _ in range(calls)]] == [0] * calls, argv
    return time.monotonic() - begun


def highest(calls, figure):
    found = 0
    while any(call.poll() is None for call in calls):
        found = max(found, figure())
        time.sleep(0.02)
    return found


def peak_mib(call):
    """The sum of the peak resident sizes of its processes, in which shared pages count several times."""
    def peaks():
        statuses = (memory_of(pid, "status") for pid in [call.pid, *(one.pid for one in descendants(call.pid))])
        return sum(int(status.partition(b"VmHWM:")[2].split()[0]) for status in statuses if b"VmHWM:" in status)

    return highest([call], peaks) / 1024


def median_ratio(these, those):
    return statistics.median(this / that for this, that in zip(these, those))


def new_items(bench, report, calls):
    count, times = 100 if bench.quick else 1000, {}
    for number in range(5):
        tools = {**{store: [*call, f"new{number}"] for store, call in calls.items()},
                 **{f"parallel, {shell}": ["env", f"PARALLEL_SHELL=/bin/{shell}", "parallel", "-j1", "--joblog", "new.log"]
                    for shell in SHELLS}, "xargs": ["xargs", "-n1"]}
        for tool, argv in tools.items():
            times.setdefault(tool, []).append(seconds(bench, count, *argv, "true"))
    rows = [[tool, count / statistics.median(own), *(median_ratio(times[f"parallel, {shell}"], own) for shell in SHELLS)]
            for tool, own in times.items()]
    report.add("each-new", f"{count:,} items of true, one at a time", ["tool", "items/s", *(f"x {shell}" for shell in SHELLS)], rows)


def done_items(bench, report, calls):
    count, rows = 1000 if bench.quick else 10_000, []
    resume = ["parallel", "--resume", "--joblog", "done.log", "true"]
    seconds(bench, count, *resume)
    for store, call in calls.items():
        argv = [*call, "-P4", "done", "true"]
        rate = 10 * count / seconds(bench, 10 * count, *argv)
        theirs, few, many = zip(*([seconds(bench, count, *resume), seconds(bench, count, *argv), seconds(bench, 10 * count, *argv)]
                                  for _ in range(5)))
        rows.append([store, rate, statistics.median(few) * 1e3, median_ratio(theirs, few), median_ratio(many, few),
                     peak_mib(start(bench, 10 * count, *argv))])
    report.add("each-done", f"{count:,} items that are done, and ten times as many",
               ["store", "new items/s with -P 4", "ms", "x parallel", "x time for ten times", "MiB"], rows)


def changed_and_cleared_items(bench, report, calls, database):
    count, rows = 1000 if bench.quick else 10_000, []
    (bench.directory / "in").mkdir()
    for number in range(count):
        (bench.directory / f"in/orders-{number:06}.csv").touch()
    for store, call in calls.items():
        plain, changed = [*call, "files", "true"], [*call, "--changed", "files", "true"]
        first_pass = seconds(bench, count, *plain)
        seconds(bench, count, *call, "-P4", "--changed", "files", "true")
        without, with_changed = zip(*([seconds(bench, count, *plain), seconds(bench, count, *changed)] for _ in range(11)))
        before = database.log().count("connection authorized")
        cleared = seconds(bench, count, *call, "--clear", "files")
        logins = database.log().count("connection authorized") - before
        rows.append([store, median_ratio(with_changed, without), cleared * 1e3, 100 * cleared / first_pass, logins])
    report.add("each-changed", f"{count:,} items that are done: with --changed; and --clear",
               ["store", "x without --changed", "--clear, ms", "% of the first pass", "logins to PostgreSQL"], rows)


def shared_items(bench, report, calls, database):
    count, work = 16 if bench.quick else 160, ["-P2", "-c", "sleep 0.5"]
    rows = [[store, seconds(bench, count, *call, "shared", *work, calls=4)] for store, call in calls.items()]
    report.add("each-shared", f"four calls with -P 2 on {count} items of 0.5 s", ["store", "s"], rows)
    started = [start(bench, count, *calls["PostgreSQL"], "counted", *work) for _ in range(4)]
    report.add("each-connections", "the same", ["store", "connections"],
               [["PostgreSQL", highest(started, lambda: int(database.psql(SESSIONS)))]])


def each(bench, report):
    with postgres_server(bench, max_connections=100, log_connections=1) as database:
        urls = {"local": f"local:{bench.directory}/items", "Redis": bench.server.url, "PostgreSQL": database.url}
        calls = {store: [bench.klock, "each", "-q", "--url", url] for store, url in urls.items()}
        new_items(bench, report, calls)
        shared_items(bench, report, calls, database)
        done_items(bench, report, calls)
        changed_and_cleared_items(bench, report, calls, database)
