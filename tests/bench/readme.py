# SPDX-License-Identifier: MIT
"""The tables in tests/bench/README.md, and the headline figures that the main README takes from them."""
import datetime
import os
import pathlib
import platform
import re
import subprocess
from typing import NamedTuple

from report import text as number

BEGIN, END = "<!-- what follows is printed by tests/bench/bench.py --readme -->", "<!-- until here -->"
AIMS_BEGIN = "<!-- what follows is printed by tests/bench/bench.py --aims --readme -->"
PAGE = pathlib.Path(__file__).resolve().with_name("README.md")
MAIN_PAGE = PAGE.parents[2] / "README.md"
MEASURES = ("server", "wrap", "latency", "handover", "contend", "idle", "recovery", "growth")
PEERS = ("etcdctl", "redis-cli", "redis-py")
HEAD = ("what", "Redis", "local", "best other tool on a server", "flock(1)")
COUNTS = ("1", "10", "100", "1,000")
GROWTH_HEAD = ("N locks, or N waiters", *COUNTS)
AIMS_HEAD = ("what", "aim", "klock", "former binary")


class Aim(NamedTuple):
    """A row of the table of aims: the ratio to reach, what the ratio is taken against, and the unit of the figure itself."""
    limit: str = "-"
    base: str = "flock"
    unit: str = " ms"


AIMS = {
    "a run, flock": Aim(),
    "a run, default store": Aim("at most 1.1"),
    "a run, Redis": Aim("at most 1.2"),
    "a run, Redis with TLS": Aim(),
    "a run, Redis by host name": Aim(),
    "a run, PostgreSQL": Aim("at most 1.25", "floor"),
    "processor time over TLS, one authority": Aim("at most 1.15", "floor"),
    "processor time over TLS, the system's authorities": Aim("at most 1.3", "one authority"),
    "hand-over, flock": Aim(),
    "hand-over, default store": Aim(),
    "hand-over, `local:/DIR`": Aim("at most 1.1"),
    "hand-over, Redis": Aim("at most 1.35"),
    "hand-over, Redis with TLS": Aim(),
    "hand-over, PostgreSQL, 1 waiter": Aim("below 1", "etcdctl"),
    "hand-over, PostgreSQL, 8 waiters": Aim("below 1", "etcdctl"),
    "hand-over, PostgreSQL's floor, 1 waiter": Aim(base="etcdctl"),
    "hand-over, PostgreSQL's floor, 8 waiters": Aim(base="etcdctl"),
    "short commands a second, `local:/DIR`": Aim("at least 0.85", unit=""),
    "short commands a second, Redis": Aim("at least 0.7", unit=""),
    "the Redis server's time for a run": Aim("at most 2.1", "lean", " µs"),
    "processor time for the start of 500 local readers": Aim("at most 12", "50 readers"),
    "processor time for `force-release` of 500 local readers": Aim("at most 12", "50 readers"),
}


class Figure:
    """A row of the table with the peers: a column of a measure. `who` are the words after the tool's name, for several figures of a
    kind; `base`: the column that has the ratio, named "/flock" or after whatever else is the yardstick."""

    def __init__(self, name, measure, column, unit="", base=None, who=("",), best=min, **where):
        self.name, self.measure, self.column, self.unit, self.base = name, measure, column, unit, base
        self.who, self.best, self.where = who, best, where

    def row(self, results):
        totals = {peer: sum(leading(row[self.column]) for row in self._rows(results, peer)) for peer in PEERS
                  if self._rows(results, peer)}
        best = self.best((peer for peer, total in totals.items() if total < float("inf")), key=totals.get, default=None)
        neighbour = f"{best}: {self._cell(results, best)}" if best else "-"
        return [self.name, self._cell(results, "klock redis"), self._cell(results, "klock local"), neighbour,
                self._cell(results, "flock", ratio=False)]

    def _rows(self, results, tool):
        """One for each of `who`, or none."""
        found = [row for who in self.who for row in results[self.measure]["rows"]
                 if (tool + who) == next(iter(row.values())) and self.where.items() <= row.items()]
        return found if len(found) == len(self.who) else []

    def _cell(self, results, tool, ratio=True):
        rows = self._rows(results, tool)
        if not rows or "-" in [row[self.column] for row in rows]:
            return "-"
        values = "; ".join(number(row[self.column]) for row in rows) + self.unit
        return f"{number(rows[0][self.base])} x {self.base[1:]}, {values}" if self.base and ratio else values


def leading(value):
    """The number that a cell begins with; what has none is worse than all."""
    found = re.match(r"[\d.,]+", str(value))
    return float(found[0].replace(",", "")) if found else float("inf")


def of_holder_and_waiter(name, column, unit=""):
    return Figure(name, "idle", column, unit, who=(" holder", " waiter"))


FIGURES = (
    Figure("`klock run x -- true`", "wrap", "median ms", " ms", "/flock"),
    *(Figure(f"from the end of one command to the start of the next, {waiters}", "handover", "median ms", " ms", "/flock",
             waiters=waiters.split()[0]) for waiters in ("1 waiter", "20 waiters", "100 waiters")),
    Figure("... waiters served out of order, with 20", "handover", "overtaken", waiters="20"),
    Figure("short commands per second, with 8 processes competing for one lock", "contend", "sections/s", "", "/flock", best=max),
    Figure("the server's time for a lock and its release", "server", "µs", " µs", "/lean"),
    Figure("commands of an idle waiter to the server in 15 s, a lease", "idle", "commands in 15 s", who=(" waiter",)),
    of_holder_and_waiter("memory (PSS) of a holder, klock with its guard; of a waiter", "PSS MiB", " MiB"),
    of_holder_and_waiter("CPU of an idle holder; of a waiter, a minute", "CPU ms/min", " ms"),
    Figure("the locking tool is killed: both commands run at once for", "recovery", "both ran (worst)"),
    Figure("... the next one starts after the old one's end within", "recovery", "next after the old one's end ms", " ms"),
    Figure("the holder's host is gone, lease 4 s: the next one starts within", "recovery", "next after the kill ms", " ms",
           who=(" host",)),
    Figure("9 waiters killed: the tenth starts after the holder's end within", "recovery-waiters", "median ms", " ms", "/flock"),
    Figure("5 waiters frozen: the sixth starts after the holder's end within", "recovery-frozen", "median ms", " ms"),
)


class Growth:
    """A row of the table of growth."""

    def __init__(self, name, measure, tool, column, unit="", base=None):
        self.name, self.measure, self.tool, self.column, self.unit, self.base = name, measure, tool, column, unit, base

    def row(self, results):
        found = {tuple(row.values())[1]: row for row in results[self.measure]["rows"] if next(iter(row.values())) == self.tool}
        return [self.name, *(self._cell(found[count]) if count in found else "-" for count in COUNTS)]

    def _cell(self, row):
        value = number(row[self.column]) + self.unit
        return f"{number(row[self.base])} x flock, {value}" if self.base else value


def growing():
    for store in ("Redis", "local"):
        tool = f"klock {store.lower()}"
        yield Growth(f"{store}: `klock run x -- true` while N locks are held", "growth-locks", tool, "run ms", " ms", "/flock")
        yield Growth(f"{store}: `klock status x` then", "growth-locks", tool, "status ms", " ms")
        yield Growth(f"{store}: `klock list` then", "growth-locks", tool, "list ms", " ms")
        if store == "Redis":
            yield Growth("Redis: commands of each holder to the server in 15 s", "growth-locks", tool, "of each in 15 s")
        yield Growth(f"{store}: from one command to the next with N waiters", "growth-waiters", tool, "median ms", " ms",
                     "/flock")
        yield Growth(f"{store}: memory (PSS) of a waiter", "growth-waiters", tool, "PSS MiB", " MiB")
        if store == "Redis":
            yield Growth("Redis: commands of each waiter to the server in 15 s", "growth-waiters", tool, "commands in 15 s")
        yield Growth(f"{store}: CPU of a waiter, a minute", "growth-waiters", tool, "CPU ms/min", " ms")


GROWTH = tuple(growing())


class Table:
    """A further table, with a row for each of `names` from one measure. `cells`: {heading: how to print it from a row}."""

    def __init__(self, caption: str, measure: str, what: str, names: tuple[str, ...], cells: dict[str, str]) -> None:
        self.caption, self.measure, self.names, self.cells = caption, measure, names, cells
        self.head = (what, *cells)

    def rows(self, results: dict) -> list[list[str]]:
        found = {next(iter(row.values())): {column: number(value) for column, value in row.items()}
                 for row in results[self.measure]["rows"]}
        return [[name, *(cell.format_map(found[name]) if name in found else "-" for cell in self.cells.values())]
                for name in self.names]


TABLES = (
    Table("What klock adds to a command when the servers are far away:", "latency", "store",
          ("one server", "3 Sentinels", "Cluster of 3", "Redlock of 3"),
          {"2 ms away": "{ms at 2 ms} ms", "30 ms away": "{ms at 30 ms} ms", "round trips before the command": "{round trips before}",
           "round trips after it": "{round trips after}"}),
)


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


def text(results):
    figures = markdown(HEAD, [figure.row(results) for figure in FIGURES])
    further = (part for table in TABLES for part in (table.caption, markdown(table.head, table.rows(results))))
    return "\n\n".join((BEGIN, conditions(), figures, "As the work grows:",
                        markdown(GROWTH_HEAD, [row.row(results) for row in GROWTH]), *further, END))


def aims_text(results: dict) -> str:
    table = markdown(AIMS_HEAD, [list(row.values()) for row in results["aims"]["rows"]])
    return "\n\n".join((AIMS_BEGIN, f"{conditions()} Each cell is {results['aims']['title']}.", table, END))


def headline(page: str) -> str:
    """The figures of the main README, from a page that has the table of aims."""
    def times(what: str) -> list[str]:
        cells = (re.search(rf"^\| {what}, {setup} \|[^|]*\| [^|]*, ([^|]*) \|", page, re.M)
                 for setup in ("default store", "Redis", "Redis with TLS", "flock"))
        return [cell[1] if cell else "-" for cell in cells]

    return markdown(("", "klock, this host", "klock, Redis on loopback", "klock, Redis with TLS", "flock"),
                    [["lock, run `true`, release", *times("a run")],
                     ["from the end of one job to the start of the one that waited", *times("hand-over")]])


def put_into(path: pathlib.Path, printed: str) -> None:
    """Replaces the part of the page that begins with the same line as `printed`."""
    old, begin = path.read_text(encoding="utf-8"), printed.partition("\n")[0]
    part = re.compile(f"{re.escape(begin)}.*?{re.escape(END)}", re.S)
    assert len(part.findall(old)) == 1, f"{path} has no place for it, between {begin} and {END}"
    new = part.sub(lambda _: printed, old)
    path.write_text(new, encoding="utf-8")
    if path.resolve() == PAGE:
        MAIN_PAGE.write_text(MAIN_PAGE.read_text(encoding="utf-8").replace(headline(old), headline(new)), encoding="utf-8")
