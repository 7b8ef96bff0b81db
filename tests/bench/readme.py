# SPDX-License-Identifier: MIT
"""The table in tests/bench/README.md, and the headline figures that the main README takes from them."""
import datetime
import os
import pathlib
import platform
import re
import subprocess
from typing import NamedTuple

from report import text as number

BEGIN, END = "<!-- what follows is printed by tests/bench/bench.py --readme -->", "<!-- until here -->"
PAGE = pathlib.Path(__file__).resolve().with_name("README.md")
MAIN_PAGE = PAGE.parents[2] / "README.md"
MEASURES = ("idle", "recovery", "latency", "keeper", "guest", "jobs", "each", "calls", "marks")
HEAD = ("what", "figure")


class Ratio(NamedTuple):
    """A row that ratios.py measures: what the ratio is taken against, and the unit of the figure itself."""
    base: str = "flock"
    unit: str = " ms"


RATIOS = {
    "a run, flock": Ratio(),
    "a run, default store": Ratio(),
    "a run, Redis": Ratio(),
    "a run, Redis with TLS": Ratio(),
    "a run, Redis by host name": Ratio(),
    "a run, PostgreSQL": Ratio("floor"),
    "a run, etcdctl": Ratio(),
    "a run, redis-cli": Ratio(),
    "a run, redis-py": Ratio(),
    "processor time for a run, default store": Ratio(),
    "processor time for a run, Redis": Ratio(),
    "processor time over TLS, one authority": Ratio("floor"),
    "processor time over TLS, the system's authorities": Ratio("one authority"),
    "hand-over, flock": Ratio(),
    "hand-over, default store": Ratio(),
    "hand-over, `local:/DIR`": Ratio(),
    "hand-over, Redis": Ratio(),
    "hand-over, Redis with TLS": Ratio(),
    "hand-over, Redis by host name": Ratio(),
    "hand-over, etcdctl": Ratio(),
    "hand-over, PostgreSQL, 1 waiter": Ratio("etcdctl"),
    "hand-over, PostgreSQL, 8 waiters": Ratio("etcdctl"),
    "hand-over, PostgreSQL's floor, 1 waiter": Ratio("etcdctl"),
    "hand-over, PostgreSQL's floor, 8 waiters": Ratio("etcdctl"),
    "short commands a second, `local:/DIR`": Ratio(unit=""),
    "short commands a second, Redis": Ratio(unit=""),
    "the Redis server's time for a run": Ratio("lean", " µs"),
    "processor time for the start of 500 local readers": Ratio("50 readers"),
    "processor time for `force-release` of 500 local readers": Ratio("50 readers"),
}


class Figure(NamedTuple):
    """A row from another measure: a column of the rows whose first cell matches `who`, in the measure's order."""
    measure: str
    who: str
    column: str
    unit: str = ""

    def cell(self, results: dict) -> str:
        rows = [row for row in results[self.measure]["rows"] if re.search(self.who, next(iter(row.values())))]
        return "; ".join(number(row[self.column]) for row in rows) + self.unit if rows else "-"


STORES, OTHERS = "^(local|Redis|PostgreSQL)", "parallel|make|rush|xargs"
FIGURES = {
    "memory on Redis: a holder with its guard; a waiter": Figure("idle", "klock redis", "PSS MiB", " MiB"),
    "processor time in an idle minute on Redis: a holder; a waiter": Figure("idle", "klock redis", "CPU ms/min", " ms"),
    "the same for etcdctl": Figure("idle", "etcdctl", "CPU ms/min", " ms"),
    "two commands overlap after klock is killed, Redis": Figure("recovery", "klock redis$", "both ran (worst)"),
    "two commands overlap after etcdctl is killed": Figure("recovery", "etcdctl", "both ran (worst)"),
    "delay by 5 frozen waiters, Redis": Figure("recovery-frozen", "klock redis", "median ms", " ms"),
    "round trips before the command: one Redis; Sentinels; Cluster; Redlock": Figure("latency", "", "round trips before"),
    "round trips after the command, likewise": Figure("latency", "", "round trips after"),
    "round trips of `status` on Redis with TLS and a password: one free name; five": Figure("latency-status", "", "round trips"),
    "processor time of a keeper in a minute: idle; 50 children; 5 steps a second": Figure("keeper", "", "CPU ms/min", " ms"),
    "files opened: `run`; `acquire` in a script of 1 s": Figure("files", "", "files opened"),
    "PostgreSQL: logins a second of an idle waiter with `--one-of 0-7`": Figure("guest", "^1 x .*logins", "figure"),
    "PostgreSQL: connections of 100 waiters: `run`; `--one-of`; `--latest`; `wait`": Figure("guest", "^100 x (run|wait).*kept", "figure"),
    "the same for `flock`, which waits for: its file; another host; a pause": Figure("guest", "^100 x flock.*kept", "figure"),
    "24 jobs of 0.5 s on a pool of four: PostgreSQL; Redis": Figure("guest", "^24 jobs", "figure", " s"),
    "PostgreSQL: rows in `pg_stat_statements`": Figure("guest", "^rows in", "figure"),
    "`klock jobs` with 1,000 jobs: Redis; local; PostgreSQL": Figure("jobs", "", "ratio", " x 100 jobs"),
    "the same with a run that has died": Figure("jobs", "", "a dead run, ms more", " ms more"),
    "`each`, 1,000 items of `true`, a second: local; Redis; PostgreSQL": Figure("each-new-1", STORES, "items/s"),
    "the same for: parallel from bash; from dash; make; rush; xargs": Figure("each-new-1", OTHERS, "items/s"),
    "`each`, that rate against `parallel --joblog` from bash": Figure("each-new-1", STORES, "x parallel, bash", " x"),
    "the same from dash": Figure("each-new-1", STORES, "x parallel, dash", " x"),
    "`each`, that rate against `make`": Figure("each-new-1", STORES, "x make", " x"),
    "`each`, that rate against `rush --continue`": Figure("each-new-1", STORES, "x rush", " x"),
    "`each -P 4`, the rate against `make -j4`": Figure("each-new-4", STORES, "x make", " x"),
    "`each -P 4`, the rate against `rush -j 4 --continue`": Figure("each-new-4", STORES, "x rush", " x"),
    "`each`, 10,000 items that are done": Figure("each-done", STORES, "ms", " ms"),
    "that rate against `parallel --resume`": Figure("each-done", STORES, "x parallel, dash", " x"),
    "that rate against `make`": Figure("each-done", STORES, "x make", " x"),
    "that rate against `rush --continue`": Figure("each-done", STORES, "x rush", " x"),
    "`each`, 100,000 items that are done": Figure("each-done", STORES, "x time for ten times", " x the time of 10,000"),
    "memory for those": Figure("each-done", STORES, "MiB", " MiB"),
    "`each --changed`, 10,000 items that are done": Figure("each-changed", "", "x without --changed", " x the time without"),
    "`each --clear`, 10,000 items": Figure("each-changed", "", "% of the first pass", " % of the time of their first pass"),
    "PostgreSQL: logins for that": Figure("each-changed", "SQL", "logins to PostgreSQL"),
    "`each -P 2` on 160 items of 0.5 s, one call": Figure("calls-near", "^klock", "calls: 1", " s"),
    "the same, four calls": Figure("calls-near", "^klock", "calls: 4", " s"),
    "the same, twenty calls": Figure("calls-near", "^klock", "calls: 20", " s"),
    "PostgreSQL: most connections of those four calls": Figure("calls-connections", "", "connections"),
    "the time to go of four such calls on 800 items, the worst error": Figure("calls-to-go", "", "worst error, %", " %"),
    "200 items of `true` on a Redis 100 ms away, one call": Figure("calls-distant", "^klock", "1 call, s", " s"),
    "the rate of four calls there": Figure("calls-distant", "^klock", "4 calls, x", " x one call"),
    "the rate of twenty calls there": Figure("calls-distant", "^klock", "20 calls, x", " x one call"),
    "lost races for an item, eight calls on a Redis 50 ms away": Figure("calls-distant", "^klock", "lost races an item"),
    "PostgreSQL: twenty calls with `-P 4` on 160 items of 10 to 30 s, the ideal time": Figure("calls-crowded", "^klock", "% of that is ideal", " % of the real time"),
    "PostgreSQL: logins for each of those items": Figure("calls-crowded", "^klock", "logins an item"),
    "a crowded PostgreSQL: logins a second of a call with a running item and a free slot": Figure("calls-idle", "^klock", "a call"),
    "the same for `wait`": Figure("calls-idle", "^klock", "klock wait"),
    "`run --once` beside 100,000 expired local marks, the slowest of 100": Figure("marks", "^klock", "slowest ms", " ms"),
}


def markdown(head, rows):
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def version(*command):
    """What a program says of itself, as far as it is a number; None if it is not here."""
    try:
        said = subprocess.run(command, capture_output=True, text=True, timeout=10)
    except OSError:
        return None
    found = re.search(r"\d+(\.\d+)+", said.stdout + said.stderr)
    return f"{command[0]} {found[0]}" if found else None


def conditions():
    """When, and on what."""
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        model = re.search(r"^model name\s*: *(.*)$", file.read(), re.M)
    programs = (version("redis-server", "--version"), version("etcd", "--version"), version("flock", "--version"))
    return (f"{datetime.date.today()}, {os.cpu_count()} x {model[1].strip() if model else platform.machine()}, "
            f"Linux {platform.release().split('-')[0]}, servers on loopback; {', '.join(filter(None, programs))}. "
            "Read the ratios; times are medians.")


def text(results: dict) -> str:
    rows = [list(row.values())[:len(HEAD)] for row in results["ratios"]["rows"]]
    rows += [[name, figure.cell(results)] for name, figure in FIGURES.items()]
    return "\n\n".join((BEGIN, conditions(), markdown(HEAD, rows), END))


def headline(page: str) -> str:
    """The figures of the main README, from a page that has the table."""
    def times(what: str) -> list[str]:
        cells = (re.search(rf"^\| {what}, {setup}(?:, 1 waiter)? \| [^|]*, ([^|]*) \|", page, re.M)
                 for setup in ("flock", "default store", "Redis", "Redis by host name", "Redis with TLS", "PostgreSQL", "etcdctl"))
        return [cell[1] if cell else "-" for cell in cells]

    return markdown(("servers on loopback", "flock", "this host", "Redis", "Redis by host name", "Redis with TLS", "PostgreSQL", "etcdctl"),
                    [["lock, run `true`, release", *times("a run")],
                     ["from the end of one job to the start of the next", *times("hand-over")]])


def put_into(path: pathlib.Path, printed: str) -> None:
    """Replaces the part of the page that begins with the same line as `printed`."""
    old, begin = path.read_text(encoding="utf-8"), printed.partition("\n")[0]
    part = re.compile(f"{re.escape(begin)}.*?{re.escape(END)}", re.S)
    assert len(part.findall(old)) == 1, f"{path} has no place for it, between {begin} and {END}"
    new = part.sub(lambda _: printed, old)
    path.write_text(new, encoding="utf-8")
    if path.resolve() == PAGE:
        MAIN_PAGE.write_text(MAIN_PAGE.read_text(encoding="utf-8").replace(headline(old), headline(new)), encoding="utf-8")
