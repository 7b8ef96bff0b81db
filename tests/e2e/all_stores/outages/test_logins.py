# SPDX-License-Identifier: MIT
"""A command that only reads connects to each server once, and a skipped run sends no release."""
import collections
import re

import pytest
from support import each, every_kind
from support.every_kind import on
from support.independent import Independent
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import wait_until, wipe_out
from support.records import pause
from support.runner import SHORT_LEASE

sites, anywhere = every_kind.sites, every_kind.anywhere

READS = ["status n", "status n held a b c", "status", "list", "list ./*", "watch --once", "jobs", "log", "stats --prometheus",
         "wait n", "run --dry-run n true"]


def connections(klock, line, trace, stdin=None):
    """How often the line has connected to each port."""
    done = klock.start_program("strace", "-f", "-e", "trace=connect", "-o", trace, klock.path, *line.split(),
                               env={"ASAN_OPTIONS": "detect_leaks=0"}, stdin=stdin)
    assert done.wait(30) in (0, 1) and done.err == "", line
    return collections.Counter(map(int, re.findall(r"sin_port=htons\((\d+)\)", trace.read_text())))


@on("redis", "postgres", "sentinel", "cluster", "redlock")
def test_a_reading_command_connects_once_to_each_server(anywhere, tmp_path):
    assert anywhere.run("run", "n", "true").status == 0
    anywhere.hold("held")
    for line in READS:
        assert max(connections(anywhere, line, tmp_path / "trace").values()) == 1, line


@on("redis", "postgres", "sentinel", "cluster")
def test_clearing_a_long_list_connects_once_to_each_server(anywhere, tmp_path):
    assert each.run(anywhere, [0, 1500, 2499], "true").status == 0
    (tmp_path / "list").write_text("".join(f"{number}\n" for number in range(2500)))
    with open(tmp_path / "list", "rb") as items:
        assert max(connections(anywhere, "each --clear n", tmp_path / "trace", items).values()) == 1
    assert each.states(anywhere, [0, 1500, 2499]) == ["pending"] * 3


@pytest.mark.deep
def test_the_search_for_expired_holds_needs_no_further_connection(on_redis, redis, tmp_path):
    wipe_out(on_redis.hold("n", *SHORT_LEASE))
    wait_until(lambda: "expired" in on_redis.run("log").out, 10, "the lease is over")
    for line in "log", "stats", "jobs":
        assert connections(on_redis, line, tmp_path / "trace") == {redis.port: 1}, line


@pytest.mark.deep
def test_a_silent_server_of_a_redlock_does_not_delay_each_request(make_klock, tmp_path, request):
    site = Independent(tmp_path, 3)
    request.addfinalizer(site.end)
    klock = make_klock(site.url)
    site.servers[0].freeze()
    # A fifth of a second for each of these requests would add up to minutes.
    done = klock.run("status", *(f"n{number}" for number in range(200)))
    assert (done.status, done.out.count(": free"), done.err) == (1, 200, "")


@pytest.mark.parametrize("kind, word", [("redis", '"EVAL'), ("plain", '"WATCH" "klock:n"')])
def test_a_skipped_or_paused_run_sends_no_release(make_redis, make_klock, kind, word):
    server = make_redis(*WITHOUT_SCRIPTS)
    klock = make_klock(without_scripts(server) if kind == "plain" else server.url)
    assert klock.run("run", "--once", "done", "n", "true").status == 0
    pause(klock)
    for key, status in ("done", 0), ("new", 75):
        with server.monitor() as monitor:
            assert klock.run("run", "--once", key, "n", "false").status == status
            assert sum(word in call for call in monitor.settle(server)) == 1
