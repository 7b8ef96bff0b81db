# SPDX-License-Identifier: MIT
"""Who comes next, and when: a queue that is let go, and processes that come again and again."""
import statistics
import subprocess
import time
from typing import NamedTuple

from queues import Queue, new_log, quantile, read_log, section
from tools import MAIN, Bench, Tool

WORKERS = 8


def handover(bench, report):
    rounds = {1: 6, 20: 1} if bench.quick else {1: 30, 20: 4, 100: 2}
    rounds_of_peers = {1: 2} if bench.quick else {1: 10, 20: 2}
    keys = [(name, count) for count in rounds for name in MAIN + (bench.peers.names if count in rounds_of_peers else [])]
    gaps = {key: [] for key in keys}
    overtaken = dict.fromkeys(keys, 0)
    for number in range(max(rounds.values())):
        for name, count in keys:
            if number < (rounds if name in MAIN else rounds_of_peers)[count]:
                some, late = Queue(bench, name, count).release()
                gaps[name, count] += some
                overtaken[name, count] += late
    median = {key: statistics.median(values) for key, values in gaps.items()}
    rows = [[name, str(count), median[name, count], quantile(gaps[name, count], 0.99),
             median[name, count] / median["flock", count], f"{overtaken[name, count]} of {len(gaps[name, count])}"]
            for name, count in keys]
    report.add("handover", "end of one command to the start of the next",
               ["tool", "waiters", "median ms", "p99 ms", "/flock", "overtaken"], rows)


class Contest(NamedTuple):
    rate: float  # sections a second
    done: list[int]  # by each process
    overlaps: int


def compete(bench: Bench, tool: Tool, seconds: float) -> Contest:
    """WORKERS processes call the tool again and again, for one lock."""
    log, begin = new_log(bench, "contend"), time.monotonic()
    loops = [bench.start(bench.helpers, "loop", str(seconds), *tool("contend"), *section(bench, log, str(worker), 200),
                         stdout=subprocess.PIPE, text=True) for worker in range(WORKERS)]
    done = [int(loop.communicate(timeout=60)[0] or 0) for loop in loops]
    assert all(loop.returncode == 0 for loop in loops), loops[0].args
    rate, entries = sum(done) / (time.monotonic() - begin), read_log(log)
    return Contest(rate, done, sum(a[0] == "begin" and b[0] == "begin" for a, b in zip(entries, entries[1:])))


def contend(bench, report):
    rounds, seconds = (2, 1.0) if bench.quick else (6, 1.5)
    rounds_of_peers, seconds_of_peers = (1, 1.2) if bench.quick else (2, 2.5)
    names = MAIN + bench.peers.names
    rates, spread = {name: [] for name in names}, {name: [] for name in names}
    overlaps = dict.fromkeys(names, 0)
    for number in range(rounds):
        for name in names if number < rounds_of_peers else MAIN:
            contest = compete(bench, bench.tools[name], seconds if name in MAIN else seconds_of_peers)
            rates[name].append(contest.rate)
            spread[name] += contest.done
            overlaps[name] += contest.overlaps
    ratio = lambda name: statistics.median(a / b for a, b in zip(rates[name], rates["flock"]))
    rows = [[name, statistics.median(rates[name]), ratio(name), str(overlaps[name]), f"{min(spread[name])}-{max(spread[name])}"]
            for name in names]
    report.add("contend", f"{WORKERS} processes again and again, 200 us inside",
               ["tool", "sections/s", "/flock", "overlaps", "per process"], rows)
