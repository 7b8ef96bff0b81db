# SPDX-License-Identifier: MIT
"""What ten times the readers of one lock cost: ten times as much, if all is well."""
import os
import statistics
import subprocess

from processes import cpu_ms, cpu_to_success, cpu_to_the_end, family
from queues import Gate
from support.proc import wait_until

AT_ONCE = 10


def force_release(bench, url, name):
    return cpu_to_success(bench.start(bench.klock, "force-release", "-q", "--yes", "--url", url, name))


def with_processes(bench, url, name, count):
    """CPU (ms): of the readers until they hold, of force-release, and of the readers from then on."""
    gate, holders, start = Gate(bench, "readers"), [], 0.0
    while len(holders) < count:
        new = [bench.start(bench.klock, "run", "-s", "--url", url, name, "--", *gate.before(name), stderr=subprocess.DEVNULL)
               for _ in range(min(AT_ONCE, count - len(holders)))]
        holders += new
        wait_until(lambda: gate.standing() == len(holders), timeout=60, what="they hold the lock")
        start += sum(cpu_ms(family(holder.pid)) for holder in new)
    before = sum(cpu_ms(family(holder.pid, but=None)) for holder in holders)
    force = force_release(bench, url, name)
    end = sum(map(cpu_to_the_end, holders)) - before
    gate.open()
    return start, force, end


def without_processes(bench, url, name, count, mode=("-s",)):
    takers = (bench.start(bench.klock, "acquire", *mode, "--for", "10m", "--url", url, name, stdout=subprocess.DEVNULL)
              for _ in range(count))
    return sum(map(cpu_to_the_end, takers)), force_release(bench, url, name)


def slots_without_processes(bench, url, name, count):
    return without_processes(bench, url, name, count, ("--slots", "10000"))


KINDS = {"run -s": with_processes, "acquire -s --for": without_processes, "acquire --slots --for": slots_without_processes}


def readers(bench, report):
    few, rounds = (5, 1) if bench.quick else (50, 3)
    name, rows = f"bench-readers-{os.getpid()}", []  # the default store is the whole host's
    for store, url in {"klock local": bench.urls["klock local"], "klock default": "local:"}.items():
        for kind, measure in KINDS.items():
            samples = [[measure(bench, url, name, count) for count in (few, 10 * few)] for _ in range(rounds)]
            less, more = ([statistics.median(figure) for figure in zip(*of_count)] for of_count in zip(*samples))
            rows += [[f"{store}, {kind}: {what}", a, b, b / a] for what, a, b in zip(("start", "force-release", "end"), less, more)]
    report.add("readers", "so many readers take one lock, and force-release ends them all; CPU of all together",
               ["what", f"{few} readers, ms", f"{10 * few} readers, ms", "times"], rows)
