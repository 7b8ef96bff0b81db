# SPDX-License-Identifier: MIT
"""How the time and the memory of `klock restore` and `klock dump` grow with the marks. Needs GNU time (Debian: time)."""
import contextlib
import subprocess
import time

from report import Report
from setups import postgres_server
from support import dumps
from support.clusters import Cluster
from tools import Bench


def seconds_and_mib(bench: Bench, source: str, target: str, *words: str) -> tuple[float, float]:
    begun = time.monotonic()
    with open(bench.directory / source, "rb") as lines, open(bench.directory / target, "wb") as output:
        subprocess.run(["time", "-f", "%M", "-o", "peak", bench.klock, *words], stdin=lines, stdout=output, env=bench.env,
                       cwd=bench.directory, check=True)
    return time.monotonic() - begun, int((bench.directory / "peak").read_text(encoding="ascii")) / 1024


def row(bench: Bench, store: str, url: str, count: int) -> list:
    (bench.directory / "seed").write_text(dumps.of_items(count, "import"), encoding="ascii")
    options = ["--url", url, "--prefix", f"of{count}:"]
    restore, again = (seconds_and_mib(bench, "seed", "summary", "restore", *options) for _ in range(2))
    dump = seconds_and_mib(bench, "seed", "dump", "dump", *options)
    assert (bench.directory / "dump").read_bytes().count(b"\n") == count + 2
    return [f"{store}, {count:,}", dump[0], restore[0], again[0], max(dump[1], restore[1], again[1])]


def moves(bench: Bench, report: Report) -> None:
    few = 100 if bench.quick else 10_000
    (place := bench.directory / "cluster").mkdir()
    with postgres_server(bench) as database, contextlib.ExitStack() as ends:
        ends.callback((cluster := Cluster(place, replicas=False)).end)
        stores = {"local store": f"local:{bench.directory}/moved", "Redis": bench.server.url, "Cluster": cluster.url, "PostgreSQL": database.url}
        rows = [row(bench, store, url, count) for store, url in stores.items() for count in (few, few * (10 if url.startswith("local:") else 100))]
    bench.server.client().flushall()
    report.add("moves", "dump and restore", ["store, marks", "dump, s", "restore, s", "second restore, s", "most MiB"], rows)
