# SPDX-License-Identifier: MIT
"""The rate of `klock each` against that of xargs: far from the store, with files, with --max-args, and for items that are done."""
import contextlib
import statistics
from typing import NamedTuple

from each_items import MAKEFILE, list_file, median_ratio, seconds, urls_of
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
    former_items: int = 500  # 0: the former klock lacks the option


CASES = (Case("true"), Case("true, 2 ms away", 0.002, former_items=100), Case("true, 20 ms away", 0.02, former_items=20),
         Case("a small file", command=("sh", "-c", 'echo "$1" >"$0/${1#*/}"', "{directory}")),
         Case("--max-args 100", options=("--max-args", "100"), items=20_000, former_items=0))


def rate(bench: Bench, case: Case, items: int, *tool: str) -> float:
    directory = bench.directory / next(NAMES)
    directory.mkdir()
    count = items // (10 if bench.quick else 1)
    return count / seconds(bench, count, *tool, *(word.replace("{directory}", str(directory)) for word in case.command))


def rows_of(bench: Bench, case: Case, urls: dict[str, str]) -> list[list[str | float]]:
    binaries = {who: path for who, path in bench.binaries.items() if who == KLOCK or case.former_items}
    rates: dict[tuple[str, str], list[float]] = {}
    floor = []
    for _ in range(3):
        floor.append(rate(bench, case, 2000, "xargs", "-n1"))
        for who, klock in binaries.items():
            for store, url in urls.items():
                rates.setdefault((who, store), []).append(rate(bench, case, case.items if who == KLOCK else case.former_items,
                                                               klock, "each", "-q", "--url", url, *case.options, next(NAMES)))
    return [[case.label + f", {FORMER}" * (who == FORMER), statistics.median(floor),
             *(median_ratio(rates[who, store], floor) if store in urls else "-" for store in STORES)] for who in binaries]


def done_against_make(bench: Bench, report: Report, urls: dict[str, str]) -> None:
    count, rows = 1000 if bench.quick else 100_000, []
    (bench.directory / "Makefile").write_text(MAKEFILE, encoding="ascii")
    (bench.directory / "stamps/in").mkdir(parents=True)
    for item in list_file(bench, count).read_text(encoding="ascii").split():
        (bench.directory / "stamps" / item).touch()
    make = statistics.median(seconds(bench, count, "make", "-rs", f"LIST={list_file(bench, count)}", "STAMPS=stamps") for _ in range(5))
    for store, url in urls.items():
        words = ["each", "-q", "--url", url, next(NAMES)]
        seconds(bench, count, bench.klock, *words, "--max-args", "1000", "true")
        for who, klock in sorted(bench.binaries.items(), key=lambda binary: binary[0] == KLOCK):  # The last one clears the marks.
            later, dry = (statistics.median(seconds(bench, count, klock, *words, *more) for _ in range(5)) for more in (["true"], ["--dry-run"]))
            cleared = seconds(bench, count, klock, *words, "--clear") if who == KLOCK else None
            rows.append([f"{who}, {store}", later * 1e3, make / later, dry * 1e3, cleared * 1e3 if cleared else "-"])
    report.add("rates-done", f"{count:,} items that are done", ["store", "ms", "x make", "--dry-run, ms", "--clear, ms"], rows)


def rates(bench: Bench, report: Report) -> None:
    with postgres_server(bench, max_connections=100) as database, contextlib.ExitStack() as stack:
        network, near = Network(stack), urls_of(bench, database)
        far = {store: near[store].replace(f":{port}", f":{network.distant(port)}")
               for store, port in (("Redis", bench.server.port), ("PostgreSQL", database.port))}
        rows = []
        for case in CASES:
            network.round_trip = case.round_trip
            rows += rows_of(bench, case, far if case.round_trip else near)
        report.add("rates", "items a second, one command at a time, against xargs -n1", ["items", "xargs, items/s", *STORES], rows)
        done_against_make(bench, report, near)
