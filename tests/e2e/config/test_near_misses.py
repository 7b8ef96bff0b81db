# SPDX-License-Identifier: MIT
"""Names and keys whose slip shows only beside what the store has."""
import calendar
import secrets
import time

import pytest
from support import shells
from support.flock import name_of
from support.mounts import after_mounts
from support.proc import wait_until


def test_the_path_of_a_file_that_only_another_host_has(on_redis):
    path = f"{on_redis.directory}/f"
    assert on_redis.run("run", path, "--", "true").err == ""
    on_redis.hold(name_of(on_redis))
    assert "not the lock that 'klock flock' takes" in on_redis.run("run", path, "--", "true").err


def test_maintenance_of_a_name_that_a_job_holds_under_another_key(store):
    store.hold("job", "--key", "lock:job")
    for name, warns in ("other", False), ("job", True):
        done = shells.run(store, f"script -qec 'klock acquire --for 1h {name}' /dev/null")
        assert (done.status, "add --key lock:job" in done.out) == (0, warns)


@pytest.mark.parametrize("subcommand", ["status", "wait"])
def test_a_key_as_the_server_shows_it(on_redis, subcommand):
    assert on_redis.run(subcommand, "klock:n").err == ""
    on_redis.hold("n")
    assert "leave out the prefix" in on_redis.run(subcommand, "klock:n").err


@pytest.mark.parametrize("key, warns", [("today", True), ("setup", False)])
def test_a_word_for_the_date_warns_when_it_skips_the_next_day(store, wrong_clock, key, warns):
    words = "run", "--once", key, "n", "echo", "ran"
    assert [(done.out, done.err) for done in (store.run(*words), store.run(*words))] == [("ran\n", ""), ("", "")]
    later = store.run(*words, env=wrong_clock(86400))
    assert (later.status, later.out, "never changes" in later.err) == (0, "", warns)


@pytest.mark.parametrize("key, days, warns", [("03", 1, True), ("0300", 1, True), ("10", 28, True), ("10", 1, False), ("04", 1, False)])
def test_a_number_from_the_clock_warns_when_it_comes_round_again(on_local, wrong_clock, key, days, warns):
    first = calendar.timegm((time.gmtime().tm_year // 4 * 4 + 5, 2, 10, 3, 0, 5))
    runs = [on_local.run("run", "--once", key, "n", "echo", "ran", env={**wrong_clock(first + later - int(time.time())), "TZ": "UTC"})
            for later in (0, 10, days * 86400)]
    assert [(done.out, done.err) for done in runs[:2]] == [("ran\n", ""), ("", "")]
    assert (runs[2].out, "has come round again" in runs[2].err) == ("", warns)


@pytest.mark.parametrize("first, second, days, warns", [([], [], 29, True), ([], [], 28, False), (["--once-ttl", "90d"], [], 29, False),
                                                        ([], ["--once-ttl", "30d"], 29, False), (["--once-ttl", "1h"], [], 0, False)])
def test_a_key_that_outlasts_the_default_mark_gets_a_warning(on_local, wrong_clock, first, second, days, warns):
    assert on_local.run("run", "--once", "2612", *first, "n", "true").err == ""
    later = on_local.run("run", "--once", "2612", *second, "n", "echo", "ran", env=wrong_clock(days * 86400))
    assert (later.status, later.out, "will do the work again" in later.err, bool(later.err)) == (0, "", warns, warns)


def test_the_mark_of_a_week_that_is_too_short(on_local):
    assert "give --once-ttl 7d" in on_local.run("run", "--once", "2026-W53", "--once-ttl", "3m", "n", "true").err


@pytest.mark.parametrize("check, warns", [("test -f ", True), ("[ -s  ]", True), ('[ "$A" = "$B" ]', True), ("cd / && test -f $OUT", True),
                                          ('[ -f "$OUT" ]', False), ('[ "$A" = yes ]', False), ("A=/ && test -d $A", False)])
def test_a_check_without_operands(on_local, check, warns):
    assert ("always succeeds" in on_local.run("run", "--unless", check, "n", "true").err) == warns


@pytest.mark.parametrize("check, finds_klock", [("pgrep -f xID", True), ("pgrep -f '[x]ID'", True), ("pgrep -af yID", True),
                                                ("ps auxww | grep -q '[x]ID'", True), ("ps auxww | grep '[y]ID'", False),
                                                ("ps auxww | grep xID | grep -v grep", False),
                                                ("pgrep -f '[y]ID'", False), ("pgrep -f ^xID", False), ("pgrep -x xID", False)])
def test_a_check_that_finds_klock_itself(on_local, check, finds_klock):
    word = secrets.token_hex(6)
    done = on_local.run("run", "--unless", check.replace("ID", word) + " >/dev/null", "n", "echo", "x" + word)
    assert (done.out == "", "finds klock's own command line" in done.err) == (finds_klock, finds_klock)


def test_a_database_that_depends_on_the_account(make_klock, postgres):
    assert "each account has locks of its own" in make_klock(f"postgres://127.0.0.1:{postgres.port}/").run("status", "n").err


@pytest.mark.parametrize("words", [("run", "klock:n", "true"), ("run", "--also", "klock:n", "m", "true"), ("acquire", "--for", "1s", "-s", "klock:n")])
def test_a_key_as_the_name_of_a_new_hold(on_redis, words):
    assert on_redis.run(*words).err == ""
    on_redis.hold("n")
    assert "leave out the prefix" in on_redis.run(*words).err


def test_a_wait_for_a_list_or_a_range(store):
    store.hold("gpu:1")
    for name, warns in ("gpu:0-1", True), ("gpu:0,1", True), ("job,gpu:1", True), ("gpu:2-3", False), ("a,b", False):
        done = store.run("wait", name)
        assert (done.status, "does not cover 'gpu:1'" in done.err) == (0, warns), name


def test_maintenance_of_a_range_of_slots(on_local):
    assert "taken as one name" in on_local.run("acquire", "--for", "1s", "--slots", "2", "gpu:0-3").err


def test_maintenance_of_a_relative_lock_file(on_redis):
    words = "acquire", "--for", "1s", "-s", "job.lock"
    assert on_redis.run(*words).err == ""
    assert on_redis.run("flock", "job.lock", "true").status == 0
    assert name_of(on_redis, "job.lock") in on_redis.run(*words).err


@pytest.mark.parametrize("unset, warns", [("KLOCK_PREFIX", True), ("KLOCK_PREFIX KLOCK_PLACES", False), ("OTHER", False)])
def test_a_nested_run_whose_caller_has_unset_the_prefix(on_redis, unset, warns):
    done = shells.run(on_redis, f"KLOCK_PREFIX=stage: klock run n -c 'unset {unset}; klock run -n n true'")
    assert (done.status, "still uses the store and prefix of its caller" in done.err) == (0, warns)


def test_a_host_whose_var_lock_is_a_directory_hears_of_the_other_hosts(on_redis):
    def warns():
        on_redis.through = after_mounts("mount -t tmpfs none /var && mkdir /var/lock")
        done = on_redis.run("flock", "/var/lock/job", "true")
        on_redis.through = []
        assert done.status == 0
        return "leads into /run" in done.err

    assert not warns()
    on_redis.through = after_mounts("mount -t tmpfs none /run/lock")
    assert on_redis.run("flock", "/run/lock/job", "true").status == 0
    assert warns()


def test_a_key_that_stands_for_a_lock_of_another_kind(on_postgres, on_local):
    assert "advisory lock" in on_postgres.run("run", "--key", "4711", "n", "true").err
    assert on_local.run("run", "--key", "4711", "n", "true").err == ""
    holder = shells.start(on_local, "flock f sh -c 'echo up; exec cat'")
    wait_until(lambda: "up" in holder.out, what="the file is locked")
    assert "to lock the file, use klock flock" in on_local.run("run", "--key", f"{on_local.directory}/f", "n", "true").err
    assert shells.finish(holder) == 0


def test_acquire_warns_of_a_name_that_lacks_a_part(on_local):
    assert "lack a part" in shells.run(on_local, 'eval "$(klock acquire "backup-$UNSET")"; :').err


@pytest.mark.parametrize("usual", ["klock:", "app:"])
def test_an_empty_prefix_beside_the_usual_one(store, usual):
    def errors(*options):
        done = store.run("run", *options, "n", "true", env={"KLOCK_PREFIX": usual})
        assert done.status == 0
        return done.err

    assert errors("--prefix", "") == ""
    assert errors("n", store.path, "run", "--prefix", "") == ""
    store.hold("n", "--prefix", usual)
    assert f"not the lock '{usual}n'" in errors("--prefix", "") and errors("--key", "n") == ""


@pytest.mark.parametrize("name, warning", [("job,other", "does not cover 'job'"), ("$NAME", "not expanded"), ("job-", "lack a part"), ("a,b", "")])
def test_the_status_of_a_name_with_a_slip(on_local, name, warning):
    on_local.hold("job")
    done = on_local.run("status", name)
    assert (done.status, bool(done.err)) == (1, bool(warning)) and warning in done.err


@pytest.mark.parametrize("words, warns", [("-s 1", True), ("-ns 8", True), ("--shared 1", False), ("1 -s", False), ("-s 42", False), ("-s 1 --", False)])
def test_a_count_after_the_letter_of_shared(on_local, words, warns):
    done = on_local.run("run", *words.split(), "true")
    assert (done.status, "-s as --shared" in done.err, bool(done.err)) == (0, warns, warns)


@pytest.mark.parametrize("pid, words, warns", [("$$", "'&&' date", True), ("1", "'&&' date", False), ("$$", "ssh host a '&&' b", False)])
def test_an_operator_in_the_command_of_a_service(on_local, pid, words, warns):
    done = shells.run(on_local, f"SYSTEMD_EXEC_PID={pid} exec klock run n true {words}")
    assert (done.status, "no shell reads the command" in done.err, bool(done.err)) == (0, warns, warns)
