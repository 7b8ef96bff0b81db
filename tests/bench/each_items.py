# SPDX-License-Identifier: MIT
"""`klock each` beside GNU parallel, make and rush, with xargs as the floor."""
import statistics
import subprocess
import time

from setups import logins, postgres_server
from support.proc import descendants, memory_of
from tools import FORMER, KLOCK

SHELLS = ("bash", "dash")  # GNU parallel starts its caller's shell for each item
PEERS = (*(f"parallel, {shell}" for shell in SHELLS), "make", "rush")
MAKEFILE = "all: $(addprefix $(STAMPS)/,$(file <$(LIST)))\n$(STAMPS)/%:\n\ttrue $* && touch $@\n"


def has_gnu_parallel():
    """moreutils has another program of that name."""
    return "GNU" in subprocess.getoutput("parallel --version")


def list_file(bench, items):
    """`items`: the lines of a list, or how many names of files it has."""
    path = bench.directory / (f"items{items}" if isinstance(items, int) else f"list{hash(tuple(items))}")
    if not path.exists():
        lines = (f"in/orders-{number:06}.csv" for number in range(items)) if isinstance(items, int) else items
        path.write_text("".join(f"{line}\n" for line in lines), encoding="ascii")
    return path


def start(bench, items, *argv):
    with open(list_file(bench, items), "rb") as lines:
        # rush names each item that it skips.
        bench.started.append(subprocess.Popen(argv, stdin=lines, stdout=subprocess.DEVNULL, env=bench.env, cwd=bench.directory,
                                              stderr=subprocess.DEVNULL if argv[0] == "rush" else None))
    return bench.started[-1]


def seconds(bench, items, *argv, calls=1):
    list_file(bench, items)  # Writing the list must not count.
    begun = time.monotonic()
    assert [call.wait() for call in [start(bench, items, *argv) for _ in range(calls)]] == [0] * calls, argv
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


def peers(bench, batch, count, width):
    """{tool: line} of the other tools that resume a list. Each line runs `true` for the items that it has not done yet."""
    (bench.directory / batch / "in").mkdir(parents=True)
    lines = {f"parallel, {shell}": ["env", f"PARALLEL_SHELL=/bin/{shell}", "parallel", f"-j{width}", "--resume", "--joblog",
                                    f"{batch}/{shell}.log", "true"] for shell in SHELLS}
    lines["make"] = ["make", "-rs", f"-j{width}", f"LIST={list_file(bench, count)}", f"STAMPS={batch}"]
    # Debian's rush is another program.
    if "shenwei356" in subprocess.getoutput("rush --help"):
        lines["rush"] = ["rush", "-j", str(width), "--continue", "--succ-cmd-file", f"{batch}/rush.log", "true {}"]
    return lines


def ratios_to_peers(times, tool):
    return [median_ratio(times[peer], times[tool]) if peer in times else "-" for peer in PEERS]


def new_items(bench, report, calls, width):
    count, times = 100 if bench.quick else 1000, {}
    for number in range(5):
        batch = f"new{width}-{number}"
        tools = {**{store: [*call, f"-P{width}", f"{batch}-{place}", "true"] for place, (store, call) in enumerate(calls.items())},
                 **peers(bench, batch, count, width), "xargs": ["xargs", "-n1", f"-P{width}", "true"]}
        for tool, argv in tools.items():
            times.setdefault(tool, []).append(seconds(bench, count, *argv))
    report.add(f"each-new-{width}", f"{count:,} items of true, {width} at a time", ["tool", "items/s", *(f"x {peer}" for peer in PEERS)],
               [[tool, count / statistics.median(own), *ratios_to_peers(times, tool)] for tool, own in times.items()])


def done_items(bench, report, calls):
    count, rows = 1000 if bench.quick else 10_000, []
    theirs = peers(bench, "done", count, 4)
    for argv in theirs.values():
        seconds(bench, count, *argv)
    for store, call in calls.items():
        argv, times = [*call, "-P4", "done", "true"], {}
        seconds(bench, 10 * count, *argv)
        for _ in range(5):
            for tool, line in {**theirs, "few": argv, "many": argv}.items():
                times.setdefault(tool, []).append(seconds(bench, 10 * count if tool == "many" else count, *line))
        rows.append([store, statistics.median(times["few"]) * 1e3, *ratios_to_peers(times, "few"),
                     median_ratio(times["many"], times["few"]), peak_mib(start(bench, 10 * count, *argv))])
    report.add("each-done", f"{count:,} items that are done, and ten times as many",
               ["store", "ms", *(f"x {peer}" for peer in PEERS), "x time for ten times", "MiB"], rows)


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
        before = logins(database)
        cleared = seconds(bench, count, *call, "--clear", "files")
        rows.append([store, median_ratio(with_changed, without), cleared * 1e3, 100 * cleared / first_pass, logins(database) - before])
    report.add("each-changed", f"{count:,} items that are done: with --changed; and --clear",
               ["store", "x without --changed", "--clear, ms", "% of the first pass", "logins to PostgreSQL"], rows)


def urls_of(bench, database):
    return {"local": f"local:{bench.directory}/items", "Redis": bench.server.url, "PostgreSQL": database.url}


def each(bench, report):
    (bench.directory / "Makefile").write_text(MAKEFILE, encoding="ascii")
    with postgres_server(bench, max_connections=100, log_connections=1) as database:
        calls = {store: [bench.binaries[KLOCK], "each", "-q", "--url", url] for store, url in urls_of(bench, database).items()}
        former = {f"{FORMER}, {store}": [bench.binaries[FORMER], *call[1:]] for store, call in calls.items() if FORMER in bench.binaries}
        new_items(bench, report, calls | former, 4)
        done_items(bench, report, calls | former)
        changed_and_cleared_items(bench, report, calls, database)
