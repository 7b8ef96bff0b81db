# SPDX-License-Identifier: MIT
"""When a refused start is recorded, and what the store then gets."""
import os
import pty

import pytest
from support import each
from support.accounts import does, rows, with_env
from support.dumps import dump, restore
from support.every_kind import on
from support.records import jobs, story
from support.users import shell

everywhere = on("default", "redis", "postgres")
PRIVATE = "secret-plans.csv"


@pytest.fixture
def local(host):
    does(host.root, "run", "first", "true")
    return host.nobody


@pytest.fixture
def user(local, kind, request):
    return local if kind == "default" else with_env(local, KLOCK_URL=request.getfixturevalue(kind).url)


def refused(user, options="", line="klock run --once today {} n date", **more):
    """Starts a line that is refused for its redirection."""
    done = user.start_program("sh", "-c", f"{line.format(options)} >{PRIVATE}; status=$?; rm {PRIVATE}; exit $status", **more)
    assert done.wait(30) == 64, done.err
    return done


BATCH = "echo a | klock each {} n printf"


@everywhere
def test_a_refusal_fails_a_job_until_its_next_success(user, kind):
    does(user, "run", "--expect", "1h", "n", "true")
    assert len(refused(user).err.splitlines()) == 1
    assert story(user) == ["failed", "exit 0", "exit 64"]
    check = does(user, "jobs", "--check", "--failed", "n", status=1)
    assert "exit 64" in check.out and "would empty" in does(user, "jobs", "--failed").out
    assert (PRIVATE in dump(user, "--record-output")) == (kind == "default")
    does(user, "run", "--once", "today", "n", "true")
    does(user, "jobs", "--check", "--failed", "n")


@on("default")
def test_a_dump_has_no_path_of_a_refused_batch(user):
    refused(user, "--expect 1h", BATCH)
    assert PRIVATE in jobs(user)["n"]["runs"][0]["output"] and PRIVATE not in dump(user)


@everywhere
def test_a_refusal_creates_a_job_only_with_expect_and_changes_no_expectation(user, kind, request):
    for options in "", "--expect 0":
        refused(user, options)
        refused(user, options, BATCH)
    assert jobs(user) == {}
    assert kind != "postgres" or request.getfixturevalue(kind).psql("SELECT to_regclass('klock.marks')") == ""
    for expect in "1h", "2h", "0":
        refused(user, f"--expect {expect}")
        assert jobs(user)["n"]["expect_ms"] == 3_600_000
    assert story(user) == ["failed"] + ["exit 64"] * 3


@everywhere
def test_a_refusal_of_work_that_is_done_or_at_a_terminal_is_not_recorded(user):
    does(user, "run", "n", "true")
    terminal, side = pty.openpty()
    with open(side, "wb") as errors:
        refused(user, "--expect 1h", stderr=errors)
    os.close(terminal)
    does(user, "run", "--once", "today", "n", "true")
    refused(user, "--expect 1h")
    assert story(user) == ["ok", "exit 0", "exit 0"] and jobs(user)["n"]["expect_ms"] is None


@on("default")
def test_a_refused_preview_or_clear_is_not_recorded(user):
    assert each.run(user, "a", "true").status == 0
    assert [each.run(user, b"a\0", word).status for word in ("echo", "--clear")] == [65, 65]
    assert story(user) == ["ok", "exit 0"]


@on("redis")
def test_a_store_that_is_away_changes_neither_the_status_nor_the_message(user, redis):
    message = refused(user, "--expect 1h").err
    redis.kill()
    assert refused(user, "--expect 1h").err == message


@on("redis")
def test_a_refused_login_is_not_tried_again_for_the_record(user, redis):
    redis.client().execute_command("ACL", "SETUSER", "app", "on", ">secret")
    user = with_env(user, KLOCK_URL=redis.url.replace("//", "//app:wrong@"))
    does(user, "acquire", "--for", "1h", "n", status=77)
    (without_record,) = redis.client().acl_log()
    does(user, "run", "--expect", "1h", "n", "true", status=77)
    assert [entry["count"] for entry in redis.client().acl_log()] == [2 * without_record["count"]]


@on("redis", "postgres")
@pytest.mark.parametrize("is_paused_first", [True, False])
def test_no_refusal_lets_a_job_start_whose_pause_has_not_moved(local, user, is_paused_first):
    steps = [lambda: does(local, "pause", "n", "--for", "1h"), lambda: refused(user, "--expect 1h")]
    for step in steps if is_paused_first else reversed(steps):
        step()
    assert ("n" in jobs(user)) == (not is_paused_first)
    does(user, "run", "n", "true", status=77)


def test_refusals_make_a_job_neither_roots_nor_a_users(host, local):
    refused(host.root, "--expect 1h")
    assert rows(host.root, "n") == {(None, "n"): "failed"}
    does(local, "run", "--once", "k", "n", "true")
    does(host.root, "run", "--once", "k", "n", "true", status=77)
    refused(host.root)
    assert len(jobs(host.root, "--user", "root")["n"]["runs"]) == 1, "it is another user's job by now"
    refused(local, "--job j --expect 1h")
    does(host.root, "run", "--once", "other", "--job", "j", "n", "true")


@on("redis", "postgres")
def test_a_record_with_only_refusals_never_wins_in_a_restore(local, user):
    does(local, "run", "--expect", "2h", "n", "true")
    refused(user, "--expect 1h")
    only_refusals = dump(user)
    restore(local, only_refusals)
    restore(user, dump(local))
    assert story(local) == story(user) == ["ok", "exit 0"] and jobs(user)["n"]["expect_ms"] == 7_200_000


def test_a_file_that_flock_cannot_open_fails_the_job_of_its_path(local):
    shell(local, "mkdir locks; klock flock locks/f true; rm -r locks")
    does(local, "flock", "locks/f", "true", status=66)
    assert story(local, "/var/lib/work/locks/f") == ["failed", "exit 0", "exit 66"]


@on("default", "redis")
def test_a_refused_nested_run_of_its_callers_lock_is_recorded_only_as_a_job_of_its_own(user):
    for job in "", "--job inner --expect 1h":
        does(user, "run", "n", "-c", f"klock run --once k {job} n date >{PRIVATE}; test $? = 64")
    assert story(user) == ["ok", "exit 0", "exit 0"] and story(user, "inner") == ["failed", "exit 64"]


@on("redis")
def test_a_refusal_does_not_make_the_old_record_of_a_moved_job_the_newer_one(local, user):
    assert each.run(local, "a", "true").status == 0
    restore(user, dump(local))
    assert each.run(user, "ab", "--expect", "1h", "false").status == 123
    assert each.run(local, "ab", "true").status == 78
    before = jobs(user)
    restore(user, dump(local))
    assert jobs(user) == before and before["n"]["expect_ms"] == 3_600_000
