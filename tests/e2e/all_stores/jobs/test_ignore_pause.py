# SPDX-License-Identifier: MIT
"""--ignore-pause starts one line despite the pauses that are there at its start."""
import os
import pty
import subprocess

import pytest
from support import each, every_kind, shells
from support.every_kind import KINDS, on
from support.proc import holds_for, wait_until
from support.records import jobs, pause, story
from support.rights import KEYS, rights
from support.runner import let_go
from support.servers import evict

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
everywhere = on("local", "redis", "postgres", *(kind for kind in KINDS if kind not in ("local", "redis")))
with_all_options = on("local", "redis", "postgres", "default", "cluster")


def pause_anew(klock, name="n"):
    assert klock.run("pause", name, "--for", "2h", "-m", "hands off").status == 0


@everywhere
def test_the_line_runs_and_is_recorded_while_all_others_stay_out(anywhere):
    pause(anywhere)
    holder = anywhere.hold("n", "--ignore-pause")
    assert anywhere.run("run", "-n", "--ignore-pause", "n", "true").status == 75
    let_go(holder)
    done = anywhere.run("run", "--ignore-pause", "n", "echo", "ran")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")
    assert story(anywhere)[0] == "paused" and story(anywhere)[-1] == "exit 0"
    assert anywhere.run("run", "n", "true").status == 75


@with_all_options
def test_it_passes_the_pauses_of_the_job_the_pool_and_all_locks(anywhere):
    for name in "n", "j", "m":
        pause(anywhere, name)
    for words in (["--job", "j"], ["--also", "m"], ["--one-of", "0-1"], ["-s"], ["--slots", "2"], ["--latest"], ["--once", "k"]):
        assert "would run" in anywhere.run("run", "--dry-run", "--ignore-pause", *words, "n", "true").out, words
        done = anywhere.run("run", "--ignore-pause", *words, "n", "echo", "ran")
        assert (done.status, done.out, done.err) == (0, "ran\n", ""), words
    assert anywhere.run("run", "--ignore-pause", "--once", "k", "n", "echo", "again").out == ""


@three_kinds
def test_without_a_pause_it_changes_nothing(anywhere):
    assert anywhere.run("run", "--ignore-pause", "n", "sh", "-c", "exit 3").status == 3
    assert story(anywhere) == ["failed", "exit 3"]
    assert anywhere.run("run", "--ignore-pause", "a b", "true").status == 64


@everywhere
def test_it_waits_for_the_lock(anywhere):
    holder = anywhere.hold("n")
    pause(anywhere)
    waiter = anywhere.start("run", "-v", "--ignore-pause", "n", "echo", "ran")
    wait_until(lambda: "waiting" in waiter.err, timeout=10, what="it waits")
    assert holds_for(lambda: waiter.status is None, 0.2)
    let_go(holder)
    assert (waiter.wait(), waiter.out) == (0, "ran\n")


@everywhere
@pytest.mark.every_case
@pytest.mark.parametrize("name, was_paused", [("n", False), ("n", True), ("j", False), ("j", True)])
def test_a_pause_that_is_set_during_the_wait_is_obeyed(anywhere, name, was_paused):
    holder = anywhere.hold("n")
    if was_paused:
        pause(anywhere, name)
    waiter = anywhere.start("run", "-v", "--ignore-pause", "--job", "j", "n", "echo", "ran")
    wait_until(lambda: "waiting" in waiter.err, timeout=10, what="it waits")
    pause_anew(anywhere, name)
    let_go(holder)
    assert (waiter.wait(), waiter.out) == (75, "") and "hands off" in waiter.err and "there at the start" in waiter.err
    assert anywhere.admin.is_free("n")


@three_kinds
def test_replace_stops_the_holder_of_a_paused_lock(anywhere):
    holder = anywhere.hold("n", "--replace")
    pause(anywhere)
    assert anywhere.run("run", "--ignore-pause", "--replace", "n", "true").status == 0 and holder.wait() == 79


@three_kinds
def test_a_paused_member_of_a_pool_stays_out_of_service(anywhere):
    pause(anywhere, "gpu")
    pause(anywhere, "gpu:0")
    assert anywhere.run("run", "--ignore-pause", "--one-of", "0-1", "gpu", "-c", "echo $KLOCK_ITEM").out == "1\n"
    assert anywhere.run("run", "--ignore-pause", "--one-of", "0", "gpu", "true").status == 75


@with_all_options
def test_a_batch_does_all_items_but_the_paused_one(anywhere):
    pause(anywhere)
    pause(anywhere, "n:b")
    done = each.run(anywhere, "abc", "--ignore-pause", each.ECHO)
    assert (done.status, done.out) == (75, "a\nc\n")
    assert anywhere.run("resume", "n:b").status == 0
    assert each.run(anywhere, "abc", each.ECHO).status == 75
    done = each.run(anywhere, "abc", "--ignore-pause", each.ECHO)
    assert (done.status, done.out, done.err) == (0, "b\n", "") and jobs(anywhere)["n"]["state"] == "paused"


@three_kinds
@pytest.mark.deep
def test_a_batch_goes_on_under_its_pause_and_ends_at_a_new_one(anywhere):
    pause(anywhere)
    items = [str(number) for number in range(200)]
    call = each.start(anywhere, items, "--ignore-pause", "-c", 'echo "$1"; sleep 0.1')
    wait_until(lambda: len(call.out.split()) > 25, timeout=30, what="it has looked at the pause again")
    pause_anew(anywhere)
    assert call.wait(30) == 75 and "hands off" in call.err


@three_kinds
def test_a_pause_that_is_set_while_the_list_is_read_is_obeyed(anywhere):
    call = anywhere.start("each", "--ignore-pause", "n", each.ECHO, stdin=subprocess.PIPE)
    call.popen.stdin.write(b"a\n" * 100_000)  # more than a pipe holds
    pause_anew(anywhere)
    call.popen.stdin.close()
    assert (call.wait(), call.out) == (75, "")


@three_kinds
def test_flock_waits_for_its_file_and_obeys_only_a_later_pause(anywhere):
    for has_new_pause in False, True:
        holder = anywhere.start("flock", "--ignore-pause", "f", "sh", "-c", "echo up; exec sleep 1000")
        wait_until(lambda: holder.out, what="it holds")
        pause(anywhere, "./f")
        waiter = anywhere.start("flock", "--ignore-pause", "f", "echo", "ran")
        wait_until(lambda: anywhere.waiters("./f"), what="it waits for the file")
        if has_new_pause:
            pause_anew(anywhere, "./f")
        let_go(holder)
        assert (waiter.wait(), waiter.out) == ((1, "") if has_new_pause else (0, "ran\n"))
    assert "would run" in anywhere.run("flock", "--dry-run", "--ignore-pause", "f", "true").out
    assert anywhere.run("flock", "f", "true").status == 1


@three_kinds
def test_nested_runs_do_not_inherit_it(anywhere):
    pause(anywhere)
    pause(anywhere, "m")
    done = shells.run(anywhere, "klock run --ignore-pause n -c 'klock run n echo joined; klock run m echo ran'")
    assert (done.status, done.out) == (75, "joined\n")


@three_kinds
def test_it_has_no_key_and_no_variable_and_needs_a_command(anywhere, tmp_path):
    pause(anywhere)
    assert anywhere.run("run", "n", "true", env={"KLOCK_IGNORE_PAUSE": "1"}).status == 75
    (tmp_path / "klock.toml").write_text("ignore-pause = true\n")
    assert anywhere.run("run", "--config", str(tmp_path / "klock.toml"), "n", "true").status == 78
    for words in ["flock", "--ignore-pause", "0"], ["acquire", "--ignore-pause", "n"]:
        assert anywhere.run(*words).status == 64


def told_on_a_terminal(klock, *words):
    terminal, side = pty.openpty()
    with open(terminal, "rb", buffering=0) as screen:
        assert klock.run(*words, stderr=os.fdopen(side, "wb")).status == 75
        return screen.read(4096).decode()


@three_kinds
def test_only_a_terminal_is_told_of_it_and_only_if_it_would_help(anywhere):
    pause(anywhere)
    pause(anywhere, "gpu:0")
    assert "--ignore-pause" not in anywhere.run("run", "n", "true").err
    assert "--ignore-pause" in told_on_a_terminal(anywhere, "run", "n", "true")
    for words in ["acquire", "--for", "1h", "n"], ["run", "--one-of", "0", "gpu", "true"]:
        assert "--ignore-pause" not in told_on_a_terminal(anywhere, *words)


@pytest.mark.every_case
@pytest.mark.parametrize("has_own_pause", [False, True])
def test_the_pause_of_root_binds_other_users(host, has_own_pause):
    assert host.nobody.run("run", "n", "true").status == 0
    if has_own_pause:
        pause(host.nobody)
    pause_anew(host.root)
    for done in host.nobody.run("run", "--ignore-pause", "n", "echo", "ran"), each.run(host.nobody, "a", "--ignore-pause", each.ECHO):
        assert (done.status, done.out) == (75, "") and "hands off" in done.err and "if root runs it" in done.err
        assert "only a pause that this user has set" in done.err
    assert host.root.run("run", "--ignore-pause", "n", "true").status == 0


def test_a_pause_that_has_not_moved_to_the_server_is_still_refused(host, redis):
    pause(host.nobody)
    assert host.nobody.run("run", "--ignore-pause", "--url", redis.url, "n", "true").status == 77


def test_a_redis_that_evicts_is_still_refused(on_redis, redis):
    evict(redis)
    pause(on_redis)
    pause(on_redis, "./f")
    for line in "klock run {} n echo ran", "echo a | klock each {} n /bin/echo", "klock flock {} f echo ran":
        done = shells.run(on_redis, line.format("--ignore-pause"))
        assert (done.status, done.out) == (78, "") and "noeviction" in done.err and on_redis.is_free("n")
        assert shells.run(on_redis, line.format("--ignore-pause --allow-eviction")).status == 0


def test_a_user_with_only_the_rights_to_lock_can_use_it(on_redis, make_klock, redis, client):
    client.execute_command("ACL", "SETUSER", "u", "on", ">pw", *KEYS, *rights("lock"))
    user = make_klock(f"redis://u:pw@127.0.0.1:{redis.port}")
    pause(on_redis)
    pause(on_redis, "j")
    for words in [], ["--job", "j"], ["--one-of", "0-1"]:
        done = user.run("run", "--ignore-pause", *words, "n", "echo", "ran")
        assert (done.status, done.out, done.err) == (0, "ran\n", ""), words
