# SPDX-License-Identifier: MIT
"""Successes and failures in the statistics, the gauges, and `stats --expect`."""
import datetime
import signal
import subprocess
import time

import pytest
from support import shells
from support import every_kind
from support.clusters import Cluster
from support.counted import ends, groups, metric, results
from support.every_kind import on
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import SLOW, wait_until

sites, anywhere = every_kind.sites, every_kind.anywhere


def seconds_of(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


@on()
def test_exit_statuses(anywhere):
    for command in ("true", "true", "exit 3", "kill -KILL $$", "true"):
        anywhere.run("run", "n:1", "-c", command)
    anywhere.run("run", "--max-hold", "100ms", "long", "sleep", "1000")
    anywhere.run("run", "--min-hold", "1h", "cool", "true")
    anywhere.run("flock", "f", "true")
    anywhere.run("flock", "f", "false")
    assert results(anywhere) == {"n": (3, 2), "long": (0, 1), "cool": (1, 0), "flock": (1, 1)}
    found = groups(anywhere)
    assert time.time() - 600 < seconds_of(found["n"]["last_failure"]) <= seconds_of(found["n"]["last_success"]) <= time.time()
    assert found["long"]["last_success"] is None and found["cool"]["last_failure"] is None
    assert "3 succeeded, 2 failed, last success 20" in anywhere.run("stats", "n").out
    assert metric(anywhere, "klock_succeeded_total")["n"] == 3 and metric(anywhere, "klock_failed_total")["n"] == 2
    stamps = metric(anywhere, "klock_last_success_timestamp_seconds")
    assert stamps["n"] == pytest.approx(seconds_of(found["n"]["last_success"]), abs=0.002) and stamps["long"] == 0


@on()
def test_what_has_no_result(anywhere, kind):
    assert anywhere.run("run", "--unless", "true", "n", "false").status == 0
    assert anywhere.run("run", "--unless", "kill $$", "n", "true").status != 0
    anywhere.start_program("sh", "-c", "echo '#!/no/such' >bad; chmod +x bad").wait()
    assert anywhere.run("run", "n", "./bad").status in (126, 127)
    assert anywhere.start_program("sh", "-c", f'eval "$({anywhere.path} acquire n)"').wait() == 0
    assert anywhere.run("acquire", "--for", "1h", "n").status == 0
    assert anywhere.run("run", "-n", "n", "true").status == 75
    assert anywhere.admin.run("force-release", "--yes", "n").status == 0
    assert results(anywhere) == {"n": (0, 0)}
    if kind != "redlock":
        for _ in range(2):
            anywhere.run("run", "--once", "k", "n", "true")
        assert results(anywhere) == {"n": (1, 0)}


@on()
def test_a_stopped_run_fails_once_in_its_own_group(anywhere):
    for count, how in enumerate([(), ("--now",)], 1):
        holder = anywhere.hold("n", "--group", "g", "--ttl", str(3 * SLOW), command='trap "exit 0" TERM; sleep 1000 & wait')
        assert anywhere.admin.run("force-release", "--yes", *how, "n", timeout=30).status == 0 and holder.wait() == 79
        assert results(anywhere) == {"g": (0, count)}
    holder = anywhere.hold("n", "--group", "g")
    wait_until(lambda: groups(anywhere)["g"]["acquired"] == 3, what="its start is counted")
    holder.send(signal.SIGKILL)
    wait_until(lambda: len(ends(anywhere)) == 3, what="the guard has released")
    assert results(anywhere) == {"g": (0, 3)}


@on("local", "redis", "plain", "redlock")
@pytest.mark.parametrize("finder", ["renewal", "release"])
def test_a_lost_lease_is_one_failure_though_the_command_exits_0(anywhere, kind, sites, finder, request):
    ttl = str(2 * SLOW) if finder == "renewal" else "1h"
    holder = anywhere.hold("n", "--on-gone", "lost", "--on-lost", "warn", "--ttl", ttl, command="cat", stdin=subprocess.PIPE)
    if kind == "local":
        next(request.getfixturevalue("local_directory").glob("*.lock")).unlink()
    for server in [] if kind == "local" else sites(kind).servers if kind == "redlock" else [sites("redis")]:
        server.client().delete(anywhere.env["KLOCK_PREFIX"] + "n")
    if finder == "renewal":
        wait_until(lambda: "keeps running" in holder.err, what="the loss is noticed")
    holder.popen.stdin.close()
    assert holder.wait() == 79 and results(anywhere) == {"n": (0, 1)}
    anywhere.run("run", "n", "true")
    assert results(anywhere) == {"n": (1, 1)} and ends(anywhere) == ["lost", "released"]


@on()
def test_several_locks_count_once_in_each_group(anywhere):
    anywhere.run("run", "--also", "a:2", "--also", "b:1", "--also", "b:2", "a:1", "true")
    anywhere.run("run", "--group", "g", "--also", "b:1", "a:1", "false")
    assert results(anywhere) == {"a": (1, 0), "b": (1, 0), "g": (0, 1)}


@on(but=["plain"])
def test_a_nested_run_does_not_hide_the_failure_of_its_job(anywhere):
    assert anywhere.run("run", "n", "-c", f"{anywhere.path} run n true && false").status == 1
    assert results(anywhere) == {"n": (0, 1)}
    inner = f'{anywhere.path} run n -c "touch in; until test -e go; do sleep 0.02; done; false"'
    assert anywhere.run("run", "n", "-c", f"{inner} & until test -e in; do sleep 0.02; done").status == 0
    assert results(anywhere) == {"n": (1, 1)}, "the outer run has ended"
    anywhere.start_program("touch", "go").wait()
    wait_until(lambda: len(ends(anywhere)) == 2, what="the hold has ended")
    assert results(anywhere) == {"n": (1, 1)}


@on()
def test_gauges(anywhere, kind):
    anywhere.run("run", "--min-hold", "1h", "idle", "true")
    began = time.time()
    anywhere.hold("n", "--group", "g")
    between = time.time()
    anywhere.hold("g:2")
    waiters = 0 if kind in ("plain", "redlock") else 2
    anywhere.queue("n", waiters, options=("--group", "w"))
    asked = time.time()
    oldest = metric(anywhere, "klock_oldest_hold_seconds")
    assert asked - between - 0.01 <= oldest["g"] <= time.time() - began and oldest["idle"] == 0 and "n" not in oldest
    waiting = metric(anywhere, "klock_waiters")
    assert waiting.get("w", 0) == waiters and waiting["g"] == 0
    assert list(metric(anywhere, "klock_oldest_hold_seconds", "g")) == ["g"]


@on()
def test_expect(anywhere):
    done = anywhere.run("stats", "--expect", "1h")
    assert done.status == 1 and "no statistics" in done.out
    assert "may be forgotten" not in done.out and "may be forgotten" in anywhere.run("stats", "--expect", "32d").out
    anywhere.run("run", "good", "true")
    anywhere.run("run", "good", "false")
    anywhere.run("run", "bad", "false")
    done = anywhere.run("stats", "--expect", "1h", "g*")
    assert (done.status, done.out, done.err) == (0, "", "")
    done = anywhere.run("stats", "--expect", "1h")
    assert done.status == 1 and done.out.startswith("bad: ") and done.out.count("\n") == 1 and "none is on record" in done.out
    done = anywhere.run("stats", "--expect", "1ms")
    assert done.status == 1 and [line.split(":")[0] for line in done.out.splitlines()] == ["bad", "good"]
    assert anywhere.run("stats", "--expect", "1h", "none").status == 1
    assert anywhere.run("stats", "--expect", "1h", "").status == 64


@pytest.mark.parametrize("words, warns", [("35d", True), ("30d job*", True), ("35d job", False), ("29d job*", False)])
def test_expect_warns_if_redis_forgets_a_job_within_the_period(store, words, warns):
    assert store.run("run", "job", "true").status == 0
    done = store.run("stats", "--expect", *words.split())
    warns &= store.url.startswith("redis")
    assert (done.status, done.out, "is forgotten after 30 days" in done.err, bool(done.err)) == (0, "", warns, warns)


def test_expect_goes_by_the_clock_of_the_store(on_redis, wrong_clock):
    on_redis.run("run", "n", "true", env=wrong_clock(-86400))
    assert on_redis.run("stats", "--expect", "1h", env=wrong_clock(86400)).status == 0


def test_expect_refuses(on_redis, redis):
    for words in (["soon"], ["1h", "--json"], ["1h", "--prometheus"]):
        assert on_redis.run("stats", "--expect", *words).status == 64
    redis.kill()
    assert on_redis.run("stats", "--expect", "1h").status == 69


def test_a_flock_line_counts_when_its_file_is_unlocked(on_redis):
    assert on_redis.run("flock", "f", "-c", "until test -e go; do sleep 0.02; done &").status == 0
    assert results(on_redis) == {"flock": (0, 0)}
    on_redis.let("go")
    wait_until(lambda: results(on_redis) == {"flock": (1, 0)}, what="the keeper has released")


def test_a_cluster_without_scripts(make_klock, tmp_path):
    site = Cluster(tmp_path, replicas=False, options=WITHOUT_SCRIPTS)
    try:
        klock = make_klock(site.url.replace("//", "//plain:pw@"))
        for number in range(6):
            klock.run("run", f"n:{number}", "-c", f"exit {number % 2}")
        assert results(klock) == {"n": (3, 3)} and ends(klock, "*") == ["released"] * 6
    finally:
        site.end()


def run_one_offs(klock, first, count):
    loop = f'i={first}; while [ $i -lt {first + count} ]; do "$0" run job-$i true || exit; i=$((i+1)); done'
    assert klock.start_program("sh", "-c", loop, klock.path).wait(120) == 0


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["local", "redis", "plain"])
def test_one_off_names_push_out_no_group_in_use(kind, on_local, make_redis, make_klock, wrong_clock):
    server = make_redis(*WITHOUT_SCRIPTS)
    klock = on_local if kind == "local" else make_klock(server.url if kind == "redis" else without_scripts(server))
    for _ in range(2):
        klock.run("run", "old", "true")
    run_one_offs(klock, 0, 499)
    assert len(groups(klock)) == 500 and "(other)" not in groups(klock)
    klock.run("run", "new", "true")
    run_one_offs(klock, 500, 10)
    klock.run("run", "new", "true")
    run_one_offs(klock, 510, 10)
    for _ in range(2):
        klock.run("run", "newer", "true")
    found = results(klock)
    assert len(found) == 501 and "job-0" not in found and "job-1" not in found
    assert [found[name] for name in ("old", "new", "newer", "(other)")] == [(2, 0), (1, 0), (1, 0), (22, 0)]
    if kind == "local":
        klock.run("run", "next-month", "true", env=wrong_clock(31 * 86400))
        assert results(klock)["next-month"] == (1, 0)


def test_expect_says_why_a_name_or_a_script_has_no_success(on_local):
    assert shells.run(on_local, 'eval "$(klock acquire --no-keeper db:backup)"; klock release db:backup').status == 0
    assert "counts in the group 'db'" in on_local.run("stats", "--expect", "1h", "db:backup").out
    assert "a hold of acquire has none" in on_local.run("stats", "--expect", "1h", "db").out
