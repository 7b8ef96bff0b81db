# SPDX-License-Identifier: MIT
"""Pauses of patterns, of --job and of several locks, and `pause -w`, on every store."""
import re

import pytest
from support import every_kind, shells
from support.every_kind import KINDS, on
from support.proc import SLOW, holds_for, wait_until
from support.records import jobs, pause
from support.rights import KEYS, rights
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")
with_all_options = on(*KINDS, "postgres", but=["plain", "redlock"])


def pauses(klock):
    return {name: job["paused"] for name, job in jobs(klock).items() if job["paused"]}


@everywhere
def test_a_pattern_pauses_and_resumes_the_recorded_jobs(anywhere):
    lines = "klock run app:a true; echo $?; klock flock --job app:b f true; echo $?; klock flock f true; echo $?"
    assert shells.run(anywhere, lines).out.split() == ["0"] * 3
    done = anywhere.run("pause", "app:*", "script", "--for", "1h")
    assert (done.status, done.out, list(pauses(anywhere))) == (0, "app:a\napp:b\n", ["app:a", "app:b", "script"])
    assert shells.run(anywhere, lines).out.split() == ["75", "1", "0"] and anywhere.run("run", "app:new", "true").status == 0
    assert anywhere.run("pause", "none*", "./*", "--for", "1h").status == 1 and anywhere.run("flock", "f", "true").status == 1
    assert [anywhere.run("resume", "*", "script").status for _ in range(2)] == [0, 1] and pauses(anywhere) == {}


@everywhere
def test_a_pattern_only_lengthens_a_pause_by_name(anywhere):
    pause(anywhere, "short", "1h")
    pause(anywhere, "long", "3h")
    before = pauses(anywhere)
    assert anywhere.run("pause", "*", "--for", "2h", "-m", "new disks").status == 0
    done = anywhere.run("resume", "*")
    after = pauses(anywhere)
    assert done.status == 0 and "short: stays paused" in done.err and "long: stays paused" in done.err
    assert after["long"] == before["long"] and after["short"]["message"] == "wrong prices"
    assert before["short"]["until"] < after["short"]["until"] < after["long"]["until"]


def test_a_name_with_a_star_is_literal_if_it_has_run_has_a_key_or_is_paused(store):
    shells.run(store, "for name in 'a*' ab bc; do klock run \"$name\" true; done")
    pause(store, "a*")
    assert store.run("pause", "--key", "k", "b*", "--for", "1h").status == 0 and list(pauses(store)) == ["a*", "b*"]
    assert store.run("resume", "a*", "b*").status == 0 and pauses(store) == {}


@everywhere
@pytest.mark.parametrize("pattern", ["db[12]", "db?"])
def test_a_pattern_without_a_star_acts_on_its_jobs_and_on_its_literal_name(anywhere, pattern):
    shells.run(anywhere, "klock run db2 true; klock run db33 true")
    anywhere.hold("db1")
    wait_until(lambda: "db1" in jobs(anywhere), what="the start is recorded")
    for _ in range(2):
        done = anywhere.run("pause", pattern, "--for", "1h", "-w", "0")
        assert (done.status, done.out, set(pauses(anywhere))) == (75, "db1\ndb2\n", {"db1", "db2", pattern})
    assert [anywhere.run("run", name, "true").status for name in ("db2", pattern, "db33")] == [75, 75, 0]
    assert [anywhere.run("resume", pattern).status for _ in range(2)] == [0, 1] and pauses(anywhere) == {}


def test_a_name_with_brackets_is_only_literal_if_it_has_run_has_a_key_or_matches_nothing(store):
    shells.run(store, "for name in 'a[1]' a1 b1; do klock run \"$name\" true; done")
    for words in ["a[1]"], ["--key", "k", "b[1]"], ["c[1]"], ["c[1]"]:
        done = store.run("pause", *words, "--for", "1h")
        assert (done.status, done.out) == (0, "")
    assert list(pauses(store)) == ["a[1]", "b[1]", "c[1]"] and store.run("pause", "no such?", "--for", "1h").status == 64


def test_a_pattern_without_a_star_that_matches_no_job_succeeds_and_says_so_in_one_line(store):
    shells.run(store, "klock run backup:db1 true; klock run 'ran[1]' true")
    for _ in range(2):
        done = store.run("pause", "bakup:db[12]", "--for", "1h", "-w", "30m")
        assert (done.status, done.out, done.err.count("\n")) == (0, "", 1) and "bakup:db[12]: no recorded job matches" in done.err
    assert list(pauses(store)) == ["bakup:db[12]"]
    for line in "pause backup:db[12] ran[1] plain --for 1h", "resume bakup:db[12]":
        done = store.run(*line.split())
        assert (done.status, done.err) == (0, "")
    assert "a pattern with a * matches no job" in store.run("pause", "--help").out


def test_a_user_who_may_not_read_jobs_pauses_the_literal_name(on_redis, make_klock, redis, client):
    client.execute_command("ACL", "SETUSER", "u", "on", ">pw", *KEYS, *rights("lock"))
    user = make_klock(f"redis://u:pw@127.0.0.1:{redis.port}")
    on_redis.run("run", "a1", "true")
    assert user.run("jobs").status == 77
    done = user.run("pause", "a[1]", "--for", "1h")
    assert (done.status, done.out, done.err) == (0, "", "")
    assert [on_redis.run("run", name, "true").status for name in ("a[1]", "a1")] == [75, 0]


@everywhere
def test_a_pattern_that_shortens_the_pause_of_a_pattern_says_so(anywhere):
    anywhere.run("run", "db1", "true")
    told = [anywhere.run("pause", pattern, "--for", time, "-m", f"for {time}").err
            for pattern, time in [("db*", "2h"), ("*", "3h"), ("*", "3h"), ("db?", "1h")]]
    assert ["shortened" in text for text in told] == [False, False, False, True]
    assert re.search("klock: db1: its pause is shortened: .*: for 3h ", told[-1]) and pauses(anywhere)["db1"]["message"] == "for 1h"


def test_an_invalid_name_pauses_nothing(store):
    assert store.run("pause", "n", "a b", "--for", "1h").status == 64 and pauses(store) == {}


@everywhere
@pytest.mark.parametrize("options, paused", [("--job j z", "j"), ("--job j z", "z"), ("--also z a", "a"), ("--also a z", "a")])
def test_a_run_that_has_waited_obeys_each_of_its_pauses(anywhere, options, paused):
    holder = anywhere.hold("z")
    waiter = anywhere.start("run", "-v", *options.split(), "echo", "ran")
    wait_until(lambda: "waiting" in waiter.err, timeout=10, what="it waits")
    pause(anywhere, paused)
    assert anywhere.run("run", *options.split(), "true").status == 75
    let_go(holder)
    assert (waiter.wait(), waiter.out) == (75, "") and re.search(f"klock: {paused}: .*paused by", waiter.err)
    assert anywhere.admin.is_free("a") and anywhere.admin.is_free("z")
    assert sum(len(job["runs"]) for job in jobs(anywhere).values()) == 1


def test_a_paused_job_neither_waits_for_its_file_nor_replaces_the_holder(store):
    holder = store.hold("n", "--replace")
    pause(store, "j")
    assert store.run("run", "--replace", "--job", "j", "n", "true").status == 75 and holder.status is None
    assert shells.run(store, "flock f klock flock -w 3600 --job j f true").status == 1


def test_jobs_of_one_lock_share_its_marks(store):
    assert [store.run("run", "--once", "k", "--job", job, "n", "echo", job).out for job in "ab"] == ["a\n", ""]


def test_a_user_with_only_the_rights_to_lock_obeys_the_pause_of_a_job(on_redis, make_klock, redis, client):
    client.execute_command("ACL", "SETUSER", "u", "on", ">pw", *KEYS, *rights("lock"))
    user = make_klock(f"redis://u:pw@127.0.0.1:{redis.port}")
    line = "run --job j --expect 1h --record-output --output log n -c".split() + ["echo text; exit 3"]
    done = user.run(*line)
    assert (done.status, done.err) == (3, "")
    pause(user, "j")
    assert user.run(*line).status == 75 and on_redis.run("resume", "j").status == 0


@with_all_options
@pytest.mark.parametrize("first, second", [("-x", "-s"), ("-s", "-x")])
def test_a_holder_changes_its_mode_during_a_pause(anywhere, first, second):
    script = f"exec 9>f; klock flock {first} 9 && klock pause ./f --for 1h && klock flock {second} 9 && ! flock -n f true"
    assert shells.run(anywhere, script).status == 0


@with_all_options
def test_the_nested_runs_of_a_paused_pool_go_on(anywhere):
    for mode in "-x", "-s":
        line = f"klock run {mode} --one-of 0-1 gpu"
        assert shells.run(anywhere, f"{line} -c 'klock pause gpu --for 1h && {line} true' && klock resume gpu").status == 0


@everywhere
@pytest.mark.parametrize("line", ["run --job n other", "run --min-hold 1h n", "run --one-of 0-1 n", "run --also n other",
                                  "flock --job n f"])
def test_a_pause_waits_for_the_running_job(anywhere, line):
    holder = anywhere.start(*line.split(), "-c", "echo up; until [ -e go ]; do sleep 0.02; done")
    wait_until(lambda: holder.out, what="it runs")
    done = anywhere.run("pause", "n", "idle", "--for", "1h", "-w", "50ms")
    assert done.status == 75 and "n: busy" in done.err and list(pauses(anywhere)) == ["idle", "n"]
    waiter = anywhere.start("pause", "n*", "--for", "1h", "-w", "1h")
    assert holds_for(lambda: waiter.status is None, 0.2)
    shells.run(anywhere, "touch go")
    assert (holder.wait(), waiter.wait()) == (0, 0)


def test_a_pause_waits_neither_for_another_job_of_the_lock_nor_for_its_own_caller(store):
    store.run("run", "--job", "a", "n", "true")
    store.hold("n", "--job", "b")
    assert store.run("pause", "a", "--for", "1h", "-w", "0").status == 0
    assert store.run("run", "m", store.path, "pause", "m", "--for", "1h", "-w", "1h").status == 75


def test_a_wait_that_outlasts_its_pause_fails(store):
    holder = store.hold("n")
    waiter = store.start("pause", "n", "--for", "1h", "-w", "1h")
    wait_until(lambda: store.run("resume", "n").status == 0, what="it was paused")
    let_go(holder)
    assert waiter.wait() == 75 and "pause has ended" in waiter.err


@pytest.mark.deep
def test_a_wait_without_the_store_fails(on_redis, redis):
    on_redis.hold("n")
    waiter = on_redis.start("pause", "n", "--for", "1h", "-w", f"{3 * SLOW}s", "--store-timeout", "1")
    wait_until(lambda: pauses(on_redis), what="the pause")
    redis.kill()
    assert waiter.wait() == 69
