# SPDX-License-Identifier: MIT
"""What the expired marks of a large batch cost an unrelated run on the local store."""
import json
import os
import statistics
import time

from report import Report
from tools import Bench


def expired_marks(bench: Bench, report: Report) -> None:
    count, rows = 10_000 if bench.quick else 100_000, []
    for number, (who, klock) in enumerate(bench.binaries.items()):
        (directory := bench.directory / f"marks{number}").mkdir()
        run = [klock, "run", "--url", f"local:{directory}", "--once"]
        # Copies of a real mark take seconds to make, and a batch would take minutes.
        bench.output(*run, "done", "import:ITEM", "true")
        (mark,) = directory.glob("*.once")
        text = json.dumps(json.loads(mark.read_text(encoding="utf-8")) | {"until_ms": 1})
        for item in range(count):
            mark.with_name(mark.name.replace("ITEM", str(item))).write_text(text, encoding="utf-8")
        os.sync()
        times = []
        for key in range(100):
            begun = time.monotonic()
            bench.output(*run, str(key), "unrelated", "true")
            times.append((time.monotonic() - begun) * 1e3)
        left = sum(1 for path in directory.glob("*import*.once") if path != mark)
        rows.append([who, statistics.median(times), max(times), left])
    report.add("marks", f"100 runs with --once beside {count:,} expired marks", ["binary", "median ms", "slowest ms", "marks left"], rows)
