#!/usr/bin/python3
# SPDX-License-Identifier: MIT
"""Measures klock beside flock(1), its neighbours and hand-written floors; see README.md."""
import argparse
import contextlib
import json
import os
import pathlib
import resource
import sys
import tempfile
from collections.abc import Iterator

HERE = pathlib.Path(__file__).parent
sys.path[:0] = [str(HERE.parent / "e2e"), str(HERE.parent / "support")]
import costs  # noqa: E402
import each_items  # noqa: E402
import each_rates  # noqa: E402
import expired_marks  # noqa: E402
import growth  # noqa: E402
import guest  # noqa: E402
import job_records  # noqa: E402
import keepers  # noqa: E402
import latency  # noqa: E402
import long_lists  # noqa: E402
import many_users  # noqa: E402
import moves  # noqa: E402
import ratios  # noqa: E402
import readers  # noqa: E402
import readme  # noqa: E402
import recovery  # noqa: E402
import report  # noqa: E402
import server_time  # noqa: E402
import several_calls  # noqa: E402
import standing  # noqa: E402
import stores  # noqa: E402
import turns  # noqa: E402
from tools import Bench  # noqa: E402

MEASURES = {"server": server_time.server, "wrap": costs.wrap, "modes": costs.modes, "shell": costs.shell,
            "latency": latency.latency, "keeper": keepers.keeper,
            "handover": turns.handover, "contend": turns.contend, "idle": standing.idle, "recovery": recovery.recovery,
            "growth": growth.growth, "crowd": growth.crowd, "readers": readers.readers,
            "list": stores.list_, "history": stores.history, "jobs": job_records.jobs, "guest": guest.guest,
            "each": each_items.each, "rates": each_rates.rates, "calls": several_calls.several_calls,
            "marks": expired_marks.expired_marks, "lists": long_lists.long_lists, "files": long_lists.files,
            "memory": long_lists.memory, "users": many_users.many_users, "moves": moves.moves}


def parse():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measures", nargs="*", choices=[*MEASURES, []], help="default: all")
    parser.add_argument("--quick", action="store_true", help="a tenth of the samples")
    parser.add_argument("--no-peers", action="store_true", help="without etcdctl, redis-cli and redis-py")
    parser.add_argument("--json", metavar="FILE", help="write the figures there too")
    parser.add_argument("--readme", metavar="FILE", nargs="?", const="-",
                        help="measure the tables of tests/bench/README.md, and print them, or put them into FILE")
    parser.add_argument("--ratios", action="store_true", help="measure only the runs, hand-overs and other ratios")
    parser.add_argument("--runs", metavar="N", type=int, default=1, help="for the ratios: take the median of N runs")
    parser.add_argument("--beside", metavar="OLD_BINARY", help="for the ratios, each, rates, calls, marks, lists, files and memory: measure that klock too")
    parser.add_argument("--klock", default=os.environ.get("KLOCK", HERE / "../../build/release/klock"))
    options = parser.parse_args()
    options.klock = os.path.abspath(options.klock)
    if (options.readme and (options.no_peers or options.ratios)) or (options.measures and (options.readme or options.ratios)):
        parser.error("--readme and --ratios choose what is measured")
    if options.runs != 1 and not (options.ratios or options.readme):
        parser.error("--runs needs --ratios or --readme")
    if options.beside and not {"each", "rates", "calls", "marks", "lists", "files"}.issuperset(options.measures):
        parser.error("--beside goes only with the ratios, each, rates, calls, marks, lists and files")
    if not options.ratios and {"each", "rates"} & set(options.measures or MEASURES) and not each_items.has_gnu_parallel():
        parser.error("the measures each and rates need GNU parallel (Debian: parallel)")
    if not os.access(options.klock, os.X_OK):
        parser.error(f"no klock at {options.klock}: build the preset release, or use --klock")
    return options


@contextlib.contextmanager
def new_bench(options: argparse.Namespace) -> Iterator[Bench]:
    with tempfile.TemporaryDirectory(prefix="klock-bench-") as directory:
        bench = Bench(options.klock, options.quick, directory, with_peers=not options.no_peers, former=options.beside)
        try:
            yield bench
        finally:
            bench.end()


def measure_ratios(options: argparse.Namespace, figures: report.Report) -> None:
    found = []
    for _ in range(options.runs):
        with new_bench(options) as bench:
            found += ratios.Run(bench).measure()
    ratios.add_table(figures, found, options.runs)


def main():
    options = parse()
    for limit in (resource.RLIMIT_NOFILE, resource.RLIMIT_NPROC):
        most = resource.getrlimit(limit)[1]
        resource.setrlimit(limit, (most, most))
    figures = report.Report()
    if options.ratios or options.readme:
        measure_ratios(options, figures)
    if not options.ratios:
        with new_bench(options) as bench:
            for measure in options.measures or (readme.MEASURES if options.readme else MEASURES):
                MEASURES[measure](bench, figures)
    if options.json:
        pathlib.Path(options.json).write_text(json.dumps(figures.results, indent=1) + "\n", encoding="utf-8")
    if options.readme:
        printed = readme.parts(figures.results)
        if options.readme == "-":
            print("", *printed.values(), sep="\n\n")
        else:
            readme.put_into(pathlib.Path(options.readme), printed)


if __name__ == "__main__":
    sys.exit(main())
