# SPDX-License-Identifier: MIT
"""The tables in tests/bench/README.md, and the headline figures that the main README takes from them.

On the page, each table stands between the comments `<!-- NAME -->` and `<!-- until here -->`."""
import datetime
import os
import pathlib
import platform
import re
import subprocess
from typing import NamedTuple

from report import text as number

END = "<!-- until here -->"
PAGE = pathlib.Path(__file__).resolve().with_name("README.md")
MAIN_PAGE = PAGE.parents[2] / "README.md"
MEASURES = ("idle", "latency", "rates", "calls")  # beside the ratios


def markdown(head, rows, figures_right=False):
    lines = [head, ["---", *["---:" if figures_right else "---"] * (len(head) - 1)], *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


class Table(NamedTuple):
    """A part of a measure's table. `columns` and `rows` map the page's labels to those of the measure."""
    measure: str
    subject: str
    columns: dict[str, str]
    rows: dict[str, str]

    def head(self) -> list[str]:
        return [self.subject, *self.columns]

    def text(self, results: dict) -> str:
        """A row that was not measured, as for a tool that is not installed, gets dashes."""
        measured = {next(iter(row.values())): row for row in results[self.measure]["rows"]}
        return markdown(self.head(), [[label, *(number(measured.get(row, {}).get(column, "-")) for column in self.columns.values())]
                                      for label, row in self.rows.items()], figures_right=True)


# The main README's column, the page's row, and the name in ratios.py.
LOCKS = (("flock", "flock", "flock"),
         ("this host", "**klock, local store**", "default store"),
         ("Redis", "**klock, Redis**", "Redis"),
         ("Redis by host name", "**klock, Redis by host name**", "Redis by host name"),
         ("Redis with TLS", "**klock, Redis with TLS**", "Redis with TLS"),
         ("PostgreSQL", "**klock, PostgreSQL**", "PostgreSQL"),
         ("etcdctl", "`etcdctl lock`", "etcdctl"))
# The main README's column, and the row of the page's table "items".
BATCHES = {"xargs": "xargs", "GNU parallel": "GNU parallel `--joblog`, started from dash", "this host": "**klock, local store**",
           "Redis": "**klock, Redis**", "PostgreSQL": "**klock, PostgreSQL**"}
STORES = {"local store": "local", "Redis": "Redis", "PostgreSQL": "PostgreSQL"}
KLOCK_ON = {label: f"klock, {name}" for label, name in STORES.items()}

TABLES = {
    "run": Table("ratios", "tool", {"ms": "figure"}, {
        **{label: f"a run, {name}" for _, label, name in LOCKS},
        "a script around `redis-cli`": "a run, redis-cli",
        "the Lock of redis-py": "a run, redis-py"}),
    "hand-over": Table("ratios", "tool", {"ms": "figure"}, {
        label: f"hand-over, {name}" + ", 1 waiter" * (name == "PostgreSQL") for _, label, name in LOCKS}),
    "items": Table("rates-true", "tool", {"items a second": "items/s", "rate against xargs": "x xargs"}, {
        "xargs": "xargs",
        "**klock, local store**": "klock, local",
        "**klock, Redis**": "klock, Redis",
        "**klock, PostgreSQL**": "klock, PostgreSQL",
        "rush `--continue`": "rush",
        "make": "make",
        "GNU parallel `--joblog`, started from dash": "parallel, dash",
        "GNU parallel `--joblog`, started from bash": "parallel, bash"}),
    "rates": Table("rates", "items", STORES, {
        "a shell that writes a small file": "a small file",
        "`true`, with `--max-args 100`": "--max-args 100"}),
    "distant-rates": Table("rates", "round trip", {"Redis": "Redis", "PostgreSQL": "PostgreSQL"}, {
        "2 ms": "true, 2 ms away",
        "20 ms": "true, 20 ms away"}),
    "done": Table("rates-done", "store", {"a later pass, ms": "ms", "rate against make": "x make",
                                          "`--dry-run`, ms": "--dry-run, ms", "`--clear`, ms": "--clear, ms",
                                          "its time against `find -delete`": "x find -delete"}, KLOCK_ON),
    "costs": Table("rates-costs", "batch", {"bytes to and from Redis for an item": "bytes an item",
                                            "rate beside a slow disk, against `--no-sync`": "x --no-sync"}, {"klock": "klock"}),
    "calls": Table("calls-near", "store", {"1 invocation, s": "calls: 1", "4 invocations, s": "calls: 4",
                                           "20 invocations, s": "calls: 20"}, KLOCK_ON),
    "distance": Table("latency", "Redis", {"round trips before the command": "round trips before", "round trips after": "round trips after",
                                           "ms in all, 30 ms away": "ms at 30 ms"}, {
        "one server": "one server",
        "three Sentinels": "3 Sentinels",
        "a Cluster of three": "Cluster of 3",
        "a Redlock of three": "Redlock of 3"}),
    "idle": Table("idle", "process", {"memory, MiB": "PSS MiB", "processor time, ms a minute": "CPU ms/min"}, {
        "flock, holding": "flock holder",
        "**klock, local store, holding**": "klock local holder",
        "**klock, local store, waiting**": "klock local waiter",
        "**klock, Redis, holding**": "klock redis holder",
        "**klock, Redis, waiting**": "klock redis waiter",
        "`etcdctl lock`, holding": "etcdctl holder",
        "`etcdctl lock`, waiting": "etcdctl waiter"}),
}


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
    return (f"Measured on {datetime.date.today()}: {os.cpu_count()} x {model[1].strip() if model else platform.machine()}, "
            f"Linux {platform.release().split('-')[0]}, servers on loopback; {', '.join(filter(None, programs))}.")


def parts(results: dict) -> dict[str, str]:
    """All that the page gets from a run of the benchmark, by name."""
    return {**{name: table.text(results) for name, table in TABLES.items()}, "conditions": conditions()}


def place_of(name: str) -> re.Pattern[str]:
    return re.compile(f"(?<=<!-- {name} -->\n\n).*?(?=\n\n{END})", re.S)


def cells_on(page: str, name: str) -> list[list[str]]:
    """The head and the rows of a table on the page; empty if the table is missing."""
    found = place_of(name).search(page)
    return [line.strip("| ").split(" | ") for line in (found[0] if found else "").splitlines() if not line.startswith("| ---")]


def headline(page: str) -> str:
    """The figures of the main README, from a page that has the tables."""
    def times(name: str) -> list[str]:
        figures = dict(cells_on(page, name))
        return [f"{figures[label]} ms" for _, label, _ in LOCKS]

    rates = {tool: rate for tool, rate, *_ in cells_on(page, "items")}
    locks = markdown(("servers on loopback", *(column for column, _, _ in LOCKS)),
                     [["lock, run `true`, release", *times("run")],
                      ["from the end of one job to the start of the next", *times("hand-over")]])
    batches = markdown(("a batch of `true`", *BATCHES), [["items a second", *(rates[row] for row in BATCHES.values())]])
    return f"{locks}\n\n{batches}"


def put_into(path: pathlib.Path, printed: dict[str, str]) -> None:
    """Replaces the parts of the page by those of parts()."""
    old = new = path.read_text(encoding="utf-8")
    for name, text in printed.items():
        new, places = place_of(name).subn(lambda _, text=text: text, new)
        assert places == 1, f"{path} needs one place between <!-- {name} --> and {END}"
    path.write_text(new, encoding="utf-8")
    if path.resolve() == PAGE:
        MAIN_PAGE.write_text(MAIN_PAGE.read_text(encoding="utf-8").replace(headline(old), headline(new)), encoding="utf-8")
