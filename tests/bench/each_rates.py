# SPDX-License-Identifier: MIT
"""The rate of `klock each` against that of xargs: beside its peers, far from the store, with files, with --max-args, beside a slow
disk, and for items that are done. Needs GNU parallel and strace."""
import contextlib
import os
import statistics
from typing import NamedTuple

from each_items import MAKEFILE, list_file, median_ratio, peers, seconds, urls_of
from latency import Network
from report import Report
from setups import postgres_server
from several_calls import NAMES
from tools import FORMER, KLOCK, Bench

STORES = ("local", "Redis", "PostgreSQL")


class Case(NamedTuple):
    label: str
    round_trip: float = 0.0
    options: tuple[str, ...] = ()
    command: tuple[str, ...] = ("true",)
    items: int = 5000


CASES = (Case("true, 2 ms away", 0.002), Case("true, 20 ms away", 0.02),
         Case("a small file", command=("sh", "-c", 'echo "$1" >"$0/${1#*/}"', "{directory}")),
         Case("--max-args 100", options=("--max-args", "100"), items=20_000))


def rate(bench: Bench, case: Case, items: int, *tool: str) -> float:
    directory = bench.directory / next(NAMES)
    directory.mkdir()
    count = items // (10 if bench.quick else 1)
    return count / seconds(bench, count, *tool, *(word.replace("{directory}", str(directory)) for word in case.command))


def rows_of(bench: Bench, case: Case, urls: dict[str, str]) -> list[list[str | float]]:
    rates: dict[tuple[str, str], list[float]] = {}
    floor = []
    for _ in range(3):
        floor.append(rate(bench, case, 2000, "xargs", "-n1"))
        for who, klock in bench.binaries.items():
            for store, url in urls.items():
                rates.setdefault((who, store), []).append(
                    rate(bench, case, case.items, klock, "each", "-q", "--url", url, *case.options, next(NAMES)))
    return [[case.label + f", {FORMER}" * (who == FORMER), statistics.median(floor),
             *(median_ratio(rates[who, store], floor) if store in urls else "-" for store in STORES)] for who in bench.binaries]


def beside_peers(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    many, few = (500, 100) if bench.quick else (5000, 1000)
    found: dict[str, list[float]] = {}
    for _ in range(5):
        lines = {"xargs": (many, ["xargs", "-n1", "true"])}
        lines |= {f"{who}, {store}": (many, [klock, "each", "-q", "--url", url, next(NAMES), "true"])
                  for who, klock in bench.binaries.items() for store, url in urls.items()}
        lines |= {peer: (few, line) for peer, line in peers(bench, next(NAMES), few, 1).items()}
        for tool, (count, line) in lines.items():
            found.setdefault(tool, []).append(count / seconds(bench, count, *line))
    report.add("rates-true", "items of true, one at a time", ["tool", "items/s", "x xargs"],
               [[tool, statistics.median(own), median_ratio(own, found["xargs"])] for tool, own in found.items()])


def further_costs(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    """strace makes each flush last as long as 100 items."""
    def bytes_so_far() -> int:
        figures = bench.server.client().info("stats")
        return figures["total_net_input_bytes"] + figures["total_net_output_bytes"]

    count, flush_us = (60, 1_000_000) if bench.quick else (600, 10_000_000)
    slow = ["strace", "-f", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=syncfs", "-P", str(bench.directory),
            "-e", f"inject=syncfs:delay_enter={flush_us}"]
    unflushed, flushed = (seconds(bench, count, *slow, bench.klock, "each", "-q", "--url", urls["local"], *options, next(NAMES),
                                  "sh", "-c", "sleep 0.1") for options in (["--no-sync"], []))
    rows = []
    for who, klock in bench.binaries.items():
        before = bytes_so_far()
        seconds(bench, 5000, klock, "each", "-q", "--url", urls["Redis"], next(NAMES), "true")
        rows.append([who, (bytes_so_far() - before) / 5000, unflushed / flushed if who == KLOCK else "-"])
    report.add("rates-costs", "traffic, and a slow disk", ["binary", "bytes an item", "x --no-sync"], rows)


def done_against_make(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    count, rows = 1000 if bench.quick else 100_000, []
    (bench.directory / "stamps/in").mkdir(parents=True)
    for item in list_file(bench, count).read_text(encoding="ascii").split():
        (bench.directory / "stamps" / item).write_text("\n", encoding="ascii")  # Like a mark, it has a block to free.
    os.sync()
    make = statistics.median(seconds(bench, count, "make", "-rs", f"LIST={list_file(bench, count)}", "STAMPS=stamps") for _ in range(5))
    removed = seconds(bench, count, "find", "stamps", "-type", "f", "-delete")
    for store, url in urls.items():
        words = ["each", "-q", "--url", url, next(NAMES)]
        seconds(bench, count, bench.klock, *words, "--max-args", "1000", "true")
        for who, klock in sorted(bench.binaries.items(), key=lambda binary: binary[0] == KLOCK):  # The last one clears the marks.
            later, dry = (statistics.median(seconds(bench, count, klock, *words, *more) for _ in range(5)) for more in (["true"], ["--dry-run"]))
            cleared = seconds(bench, count, klock, *words, "--clear") if who == KLOCK else None
            rows.append([f"{who}, {store}", later * 1e3, make / later, dry * 1e3, *((cleared * 1e3, cleared / removed) if cleared else "--")])
    report.add("rates-done", f"{count:,} items that are done",
               ["store", "ms", "x make", "--dry-run, ms", "--clear, ms", "x find -delete"], rows)


def rates(bench: Bench, report: Report) -> None:
    with postgres_server(bench, max_connections=100) as database, contextlib.ExitStack() as stack:
        network, near = Network(stack), urls_of(bench, database)
        far = {store: near[store].replace(f":{port}", f":{network.distant(port)}")
               for store, port in (("Redis", bench.server.port), ("PostgreSQL", database.port))}
        (bench.directory / "Makefile").write_text(MAKEFILE, encoding="ascii")
        beside_peers(bench, report, near)
        rows = []
        for case in CASES:
            network.round_trip = case.round_trip
            rows += rows_of(bench, case, far if case.round_trip else near)
        report.add("rates", "items a second, one command at a time, against xargs -n1", ["items", "xargs, items/s", *STORES], rows)
        further_costs(bench, report, near)
        done_against_make(bench, report, near)
