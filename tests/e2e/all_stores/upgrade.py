# SPDX-License-Identifier: MIT
"""The released klock and this one on one store, as while hosts are upgraded one by one. The released one is built from the
repository's history, once; so this file is not named test_*, and runs only where it is asked for."""
import json
import pathlib
import random
import subprocess
import time

import pytest
from support.loops import Loops
from support.proc import wait_until, wipe_out

RELEASED = "2e3c62f"
# Compiling the files of a library together takes a quarter of the time. These have private names that clash.
COMPILED_ALONE = """commands/keeper.cpp commands/locks.cpp commands/run.cpp commands/wait.cpp lease/renewer.cpp
    lease/stored_json.cpp output/escape.cpp store/local/local_session.cpp store/local/markers.cpp
    store/local/statistics_file.cpp store/redis/outcome.cpp store/redis/record.cpp store/redis/redis_store.cpp
    store/redis/server_facts.cpp store/redis/session.cpp store/redis/tls_fault.cpp store/redlock/redlock_store.cpp"""
TOP = pathlib.Path(__file__).parents[3]


@pytest.fixture(scope="session")
def released_path():
    """Only this build needs the package libexpected-dev."""
    tree = TOP / "build/released" / RELEASED
    program = tree / "build/release/klock"
    if not program.exists():
        tree.mkdir(parents=True, exist_ok=True)
        sources = subprocess.run(["git", "archive", RELEASED], cwd=TOP, check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x"], input=sources, cwd=tree, check=True)
        with open(tree / "src/CMakeLists.txt", "a", encoding="utf8") as rules:
            rules.write(f"set_source_files_properties({COMPILED_ALONE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)\n")
        subprocess.run(["cmake", "--preset", "release", "-DCMAKE_CXX_FLAGS_RELEASE=-O0", "-DCMAKE_UNITY_BUILD=ON",
                        "-DCMAKE_UNITY_BUILD_BATCH_SIZE=0"], cwd=tree, check=True)
        subprocess.run(["cmake", "--build", "--preset", "release", "--parallel", "2"], cwd=tree, check=True)
    return str(program)


@pytest.fixture(params=["old first", "new first"])
def both(request, store, make_klock, released_path):
    old = make_klock(store.url)
    old.path = released_path
    for klock in (old, store):  # so that the log is there, and the short paths are taken
        assert klock.run("run", "n", "true").status == 0
    return (old, store) if request.param == "old first" else (store, old)


@pytest.mark.parametrize("held, wanted", [([], []), (["-s"], []), ([], ["-s"]), (["--slots", "1"], ["--slots", "1"])])
def test_they_exclude_each_other(both, held, wanted):
    one, other = both
    holder = one.hold("n", *held)
    assert other.run("run", "-n", *wanted, "n", "true").status == 75
    assert other.run("force-release", "--yes", "n").status == 0 and holder.wait() == 79
    assert other.run("run", "-n", *wanted, "n", "true").status == 0


def test_waiters_of_both_versions_are_served_in_order(both, sections):
    holder, waiters = both[0].hold("n"), []
    for number, which in enumerate([1, 0, 0, 1, 1, 0]):
        waiters.append(both[which].start("run", "n", "--", *sections.command(str(number))))
        wait_until(lambda: all(klock.waiters("n") == len(waiters) for klock in both), timeout=10, what="both see it wait")
    holder.popen.terminate()
    assert [waiter.wait() for waiter in waiters] == [0] * 6
    assert [section.id for section in sections.check()] == list("012345")


def test_a_waiter_of_the_released_klock_is_waited_behind(store, make_klock, released_path, sections):
    old = make_klock(store.url)
    old.path = released_path
    holder, waiters = old.hold("n"), []
    for number, (klock, options) in enumerate([(store, ["--latest"]), (old, []), (store, ["--replace"])]):
        waiters.append(klock.start("run", *options, "n", "--", *sections.command(str(number))))
        wait_until(lambda: waiters[-1].pid in [one["pid"] for one in old.state("n")["waiters"]], timeout=10, what="it waits")
    assert waiters[0].wait() == 0 and holder.status is None
    holder.popen.terminate()
    assert [waiter.wait() for waiter in waiters] == [0] * 3
    assert [section.id for section in sections.check()] == list("12")
    assert "superseded by" in old.run("log", "n").out and old.run("list").status == 0
    store.hold("n", "--replace")
    assert old.run("run", "-n", "n", "true").status == 75


def test_the_items_of_a_pool_are_locks_of_the_released_klock(store, make_klock, released_path):
    old = make_klock(store.url)
    old.path = released_path
    holder = old.hold("n:0")
    store.hold("n", "--one-of", "0-1")
    assert old.run("run", "-n", "n:1", "true").status == 75
    waiter = store.start("run", "--one-of", "0-1", "n", "printenv", "KLOCK_ITEM")
    wait_until(lambda: old.waiters("n:1"), timeout=10, what="it waits")
    holder.popen.terminate()
    assert (waiter.wait(), waiter.out) == (0, "0\n")


def test_holds_marks_log_and_statistics_are_kept(both):
    one, other = both
    assert one.run("acquire", "--for", "1h", "m").status == 0
    assert other.run("run", "-n", "m", "true").status == 75
    assert one.run("run", "--once", "today", "n", "echo", "ran").out == "ran\n"
    assert other.run("run", "--once", "today", "n", "echo", "ran").out == ""
    for klock in both:
        events = [json.loads(line)["event"] for line in klock.run("log", "--json", "n").out.splitlines()]
        assert events == ["acquired", "released"] * 3 + ["skipped"]
        (group,) = json.loads(klock.run("stats", "--json", "n").out)
        assert group["acquired"] == 3


def test_no_overlap_while_both_are_killed(both, sections):
    chance = random.Random(1)
    crowds = [Loops(klock, sections) for klock in both]
    for number in range(8):
        crowds[number % 2].add("n", "--", *sections.command(f"c{number}"))

    def disturb():
        time.sleep(chance.uniform(0.01, 0.1))
        chance.choice(crowds).kill_one(chance)

    crowds[0].run_until(500, disturb, 180)
    crowds[1].stop(20)
    assert len({section.id for section in sections.check()}) == 8


def test_the_released_klock_keeps_the_results(store, make_klock, released_path):
    old = make_klock(store.url)
    old.path = released_path
    for klock, command in ((old, "true"), (store, "true"), (store, "false"), (old, "true"), (store, "true"), (old, "false")):
        klock.run("run", "n", command)
    (group,) = json.loads(store.run("stats", "--json").out)
    assert (group["acquired"], group["succeeded"], group["failed"]) == (6, 2, 1) and group["last_success"]
    holder = store.hold("n", "--ttl", "1s")
    wait_until(lambda: store.run("log").out.count("acquired") == 7, what="its start is logged")
    wipe_out(holder)
    assert old.run("run", "n", "true").status == 0
    wait_until(lambda: json.loads(store.run("stats", "--json").out)[0]["failed"] == 2, what="the failure is counted")
    for klock in (store, old):
        (group,) = json.loads(klock.run("stats", "--json").out)
        assert (group["acquired"], group["expired"]) == (8, 1) and klock.run("log").out.count("expired") == 1
