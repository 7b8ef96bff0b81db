# SPDX-License-Identifier: MIT
"""How the time and the memory of `klock each` grow with its list. Needs GNU time (Debian: time)."""
import os
import time

from each_items import list_file, seconds, start, urls_of
from report import Report
from setups import postgres_server
from tools import FORMER, KLOCK, Bench

STEPS = {"--dry-run, pending": ["--dry-run"], "first call": ["-P4", "true"], "later call": ["true"],
         "--dry-run, done": ["--dry-run"], "--clear": ["--clear"]}


def seconds_and_mib(bench, items, *argv):
    """The memory is that of the largest process."""
    list_file(bench, items)
    begun = time.monotonic()
    call = start(bench, items, "time", "-f", "%M", "-o", "peak", *argv)
    assert call.wait() == 0, argv
    return time.monotonic() - begun, int((bench.directory / "peak").read_text(encoding="ascii")) / 1024


def long_lists(bench, report):
    """Without the flush."""
    few = 1000 if bench.quick else 10_000
    (bench.directory / "long").mkdir()
    lists = {"ids": [str(number) for number in range(10 * few)], "files": [f"long/{number:06}.csv" for number in range(10 * few)]}
    for name in lists["files"]:
        (bench.directory / name).touch()
    os.sync()
    rows = []
    with postgres_server(bench, max_connections=100) as database:
        for store, url in urls_of(bench, database).items():
            for kind, items in lists.items():
                for place, tool in enumerate(tool for tool in (KLOCK, FORMER) if tool in bench.binaries):
                    call = [bench.binaries[tool], "each", "-q", "--url", url, f"{kind}{place}"]
                    call += ["--no-sync"] if "--no-sync" in bench.output(call[0], "each", "--help") else []
                    short, long = ([seconds_and_mib(bench, items[:count], *call, *words) for words in STEPS.values()] for count in (few, 10 * few))
                    rows += [[f"{store}, {kind}, {tool}: {step}", one[0] * 1e3, ten[0] * 1e3, one[1], ten[1]] for step, one, ten in zip(STEPS, short, long)]
    report.add("lists", f"lists of {few:,} items, and of ten times as many", ["step", "ms", "ms, ten times", "MiB", "MiB, ten times"], rows)


def memory(bench: Bench, report: Report) -> None:
    """With the flush, for which finished items keep their locks."""
    items, rows = [str(number) for number in range(10_000 if bench.quick else 100_000)], []
    with postgres_server(bench, max_connections=100) as database:
        for store, url in urls_of(bench, database).items():
            for place, (tool, klock) in enumerate(bench.binaries.items()):
                peaks = [seconds_and_mib(bench, items, klock, "each", "-q", "--url", url, f"memory{place}{size}{workers}", size, workers, "true")[1]
                         for size, workers in (("-n100", "-P1"), ("-n1000", "-P4"))]
                rows.append([f"{store}, {tool}", *peaks])
    report.add("memory", f"the peak for {len(items):,} items with --max-args, in MiB", ["store", "-n100", "-n1000 -P4"], rows)


def files(bench, report):
    """What the digests cost. The files are in the page cache, and the command reads none of them."""
    rows = []
    with postgres_server(bench, max_connections=100) as database:
        for count, kib in (1000 if bench.quick else 10_000, 10), (20 if bench.quick else 200, 4096):
            items = [f"{kib}-{number:06}.csv" for number in range(count)]
            for name in items:
                (bench.directory / name).write_bytes(os.urandom(kib * 1024))
            os.sync()
            for store, url in urls_of(bench, database).items():
                for place, tool in enumerate(tool for tool in (KLOCK, FORMER) if tool in bench.binaries):
                    call = [bench.binaries[tool], "each", "-q", "--url", url, f"files{kib}-{place}", "true"]
                    passes = [seconds(bench, items, *call) for _ in range(2)]
                    for name in items:
                        os.utime(bench.directory / name)
                    passes.append(seconds(bench, items, *call))
                    rows.append([f"{store}, {count:,} files of {kib} KiB, {tool}", *(one * 1e3 for one in passes)])
    report.add("files", "passes over a list of files", ["list", "first, ms", "later, ms", "after touch, ms"], rows)
