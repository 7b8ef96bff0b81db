# SPDX-License-Identifier: MIT
"""The figures that are ratios, measured in turns with a former binary, and their table."""
import copy
import os
import shutil
import statistics
from collections.abc import Iterator
from typing import NamedTuple, TypeVar

import readers
import setups
from costs import Walls
from processes import cpu_to_success
from queues import Queue
from report import Report
from server_time import server_times
from tools import FORMER, KLOCK, Bench, Tool
from turns import compete

TRUE = shutil.which("true")
Key = TypeVar("Key")


class Ratio(NamedTuple):
    """A row of the table: what the ratio is taken against, and the unit of the figure itself."""
    base: str = "flock"
    unit: str = "ms"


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
    "short commands a second, `local:/DIR`": Ratio(unit="a second"),
    "short commands a second, Redis": Ratio(unit="a second"),
    "the Redis server's time for a run": Ratio("lean", "µs"),
    "processor time for the start of 500 local readers": Ratio("50 readers"),
    "processor time for `force-release` of 500 local readers": Ratio("50 readers"),
}


class Figure(NamedTuple):
    """One row of the table, as one run has measured it. `row` is a key of RATIOS, and `who` is KLOCK or FORMER."""
    row: str
    who: str
    ratio: float
    value: float


def median_ratio(values: list[float], bases: list[float]) -> float:
    return statistics.median(value / base for value, base in zip(values, bases))


class Run:
    """One measurement of all rows."""

    def __init__(self, bench: Bench) -> None:
        self.bench, self.klocks = bench, bench.binaries
        self.flock = {("flock", KLOCK): bench.tools["flock"]}

    def count(self, full: int) -> int:
        return max(1, full // 10) if self.bench.quick else full

    def tool(self, who: str, url: str, *options: str) -> Tool:
        # The default store is the whole host's, so the names must not be anybody else's.
        return lambda name: [self.klocks[who], "run", "--url", url, *options, f"bench-{os.getpid()}-{who[0]}-{name}", "--"]

    def tools(self, urls: dict[str, str]) -> dict[tuple[str, str], Tool]:
        """{(store, who): tool}"""
        return {(store, who): self.tool(who, url) for store, url in urls.items() for who in self.klocks}

    def gaps(self, tools: dict[tuple[str, str], Tool], waiters: int, queues: int) -> dict[tuple[str, str], float]:
        """The median hand-over of each tool."""
        gaps: dict[tuple[str, str], list[float]] = {key: [] for key in tools}
        for _ in range(self.count(queues)):
            for key, tool in tools.items():
                gaps[key] += Queue(self.bench, "handover", waiters, tool=tool).release()[0]
        return {key: statistics.median(values) for key, values in gaps.items()}

    def processor_times(self, prefixes: dict[Key, list[str]], rounds: int) -> dict[Key, list[float]]:
        """In ms, for each round: what each prefix takes to run `true`, with its children."""
        times = [[cpu_to_success(self.bench.start(*words, TRUE)) for words in prefixes.values()] for _ in range(self.count(rounds))]
        return dict(zip(prefixes, map(list, zip(*times))))

    def runs_and_handovers(self, tls_url: str) -> Iterator[Figure]:
        urls = {"default store": "local:", "Redis": self.bench.server.url, "Redis with TLS": tls_url}
        by_name = {"Redis by host name": f"redis://{host}:{self.bench.server.port}"} if (host := setups.name_of_loopback()) else {}
        peers = {(name, KLOCK): self.bench.tools[name] for name in ("etcdctl", "redis-cli", "redis-py") if name in self.bench.tools}
        commands = {key: [*tool("run"), TRUE] for key, tool in (self.flock | peers | self.tools(urls | by_name)).items()}
        walls = Walls(self.bench, commands, self.count(30), 10, slow=[("Redis with TLS", FORMER), *peers])
        for key in commands:
            yield Figure(f"a run, {key[0]}", key[1], walls.ratio(key, ("flock", KLOCK)), walls.median(key))
        etcd = {key: tool for key, tool in peers.items() if key[0] == "etcdctl"}  # The other peers poll.
        gaps = self.gaps(self.flock | etcd | self.tools(urls | by_name | {"`local:/DIR`": self.bench.urls["klock local"]}), 1, 15)
        for (store, who), gap in gaps.items():
            yield Figure(f"hand-over, {store}", who, gap / gaps["flock", KLOCK], gap)

    def processor(self) -> Iterator[Figure]:
        klocks = self.tools({"default store": "local:", "Redis": self.bench.server.url})
        cpu = self.processor_times({key: tool("cpu") for key, tool in (self.flock | klocks).items()}, 300)
        for store, who in klocks:
            times = cpu[store, who]
            yield Figure(f"processor time for a run, {store}", who, median_ratio(times, cpu["flock", KLOCK]), statistics.median(times))

    def tls(self, url: str, port: int, ca: str) -> Iterator[Figure]:
        commands = {"floor": [setups.tls_floor(self.bench), str(port), ca]}
        for who in self.klocks:
            commands |= {(who, "one"): self.tool(who, url, "--tls-ca", ca)("tls"), (who, "all"): self.tool(who, url)("tls")}
        cpu = self.processor_times(commands, 80)
        for who in self.klocks:
            for row, times, base in (("one authority", cpu[who, "one"], cpu["floor"]),
                                     ("the system's authorities", cpu[who, "all"], cpu[who, "one"])):
                yield Figure(f"processor time over TLS, {row}", who, median_ratio(times, base), statistics.median(times))

    def sections(self) -> Iterator[Figure]:
        tools = self.flock | self.tools({"`local:/DIR`": self.bench.urls["klock local"], "Redis": self.bench.server.url})
        rounds = [[compete(self.bench, tool, 0.8).rate for tool in tools.values()] for _ in range(self.count(4))]
        flock, *others = map(list, zip(*rounds))
        for (store, who), rates in zip(list(tools)[1:], others):
            yield Figure(f"short commands a second, {store}", who, median_ratio(rates, flock), statistics.median(rates))

    def server(self) -> Iterator[Figure]:
        spent = server_times(self.bench, {who: self.tool(who, self.bench.server.url) for who in self.klocks}, self.count(20), 20)
        for who in self.klocks:
            yield Figure("the Redis server's time for a run", who, median_ratio(spent[who], spent["lean"]), statistics.median(spent[who]))

    def readers(self) -> Iterator[Figure]:
        few, bench = self.count(50), copy.copy(self.bench)
        for who, klock in self.klocks.items():
            bench.klock = klock
            *less, more = (readers.with_processes(bench, bench.urls["klock local"], "readers", count) for count in (few, few, few, 10 * few))
            for row, some, many in zip(("the start", "`force-release`"), zip(*less), more):
                yield Figure(f"processor time for {row} of 500 local readers", who, many / statistics.median(some), many)

    def postgres(self) -> Iterator[Figure]:
        with setups.postgres_server(self.bench) as server:
            url = server.url
            self.bench.output(*self.tool(KLOCK, url)("run"), TRUE)  # creates the schema
            klocks = self.tools({"PostgreSQL": url})
            commands = {who: [*tool("run"), TRUE] for (_, who), tool in klocks.items()}
            commands["floor"] = [setups.postgres_floor(self.bench, "postgres_floor"), url, TRUE]
            walls = Walls(self.bench, commands, self.count(30), 3)
            for _, who in klocks:
                yield Figure("a run, PostgreSQL", who, walls.ratio(who, "floor"), walls.median(who))
            if "etcdctl" not in self.bench.tools:
                return
            floor = setups.postgres_floor(self.bench, "postgres_queue_floor")
            tools = {**klocks, ("PostgreSQL's floor", KLOCK): lambda name: [floor, url], ("etcdctl", KLOCK): self.bench.tools["etcdctl"]}
            for row, waiters, queues in (("1 waiter", 1, 12), ("8 waiters", 8, 3)):
                gaps = self.gaps(tools, waiters, queues)
                etcd = gaps.pop(("etcdctl", KLOCK))
                for (store, who), gap in gaps.items():
                    yield Figure(f"hand-over, {store}, {row}", who, gap / etcd, gap)

    def measure(self) -> list[Figure]:
        with setups.tls_server(self.bench) as (server, ca):
            figures = [*self.runs_and_handovers(server.tls_url), *self.tls(server.tls_url, server.tls_port, ca)]
        return [*figures, *self.processor(), *self.sections(), *self.server(), *self.readers(), *self.postgres()]


def add_table(report: Report, figures: list[Figure], runs: int) -> None:
    """Each cell is the median of the runs."""
    def cells(row: str, who: str) -> list[float | str]:
        found = [(figure.value, figure.ratio) for figure in figures if (figure.row, figure.who) == (row, who)]
        return [statistics.median(part) for part in zip(*found)] or ["-", "-"]

    report.add("ratios", f"the median of {runs} run{'s' * (runs > 1)}",
               ["what", "unit", "figure", "ratio", "against", f"{FORMER}: figure", f"{FORMER}: ratio"],
               [[row, ratio.unit, *cells(row, KLOCK), ratio.base, *cells(row, FORMER)] for row, ratio in RATIOS.items()])
