# SPDX-License-Identifier: MIT
"""`klock each --changed` and `--clear`: which marks count, and how they are undone."""
import json
import os
import pathlib

import pytest
from support import each, every_kind, shells
from support.each import GATED, await_output, states
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.records import jobs, pause, story
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE, SHORT_TTL

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on("local", "redis", "postgres", "sentinel", "cluster")
three_kinds = on("local", "redis", "postgres")
UNTIL_GO = 'echo "$KLOCK_ITEM"; until test -e go; do sleep 0.02; done'


def send(klock, name, text="", ns=10**18):
    path = pathlib.Path(klock.directory, name)
    path.write_text(text)
    os.utime(path, ns=(ns, ns))
    return path


def load(klock, items, *words):
    done = each.run(klock, items, "--changed", *words, each.ECHO)
    assert (done.status, done.err) == (0, "")
    return "".join(done.out.split())


def keys_and_versions(klock, items, *words):
    return [(item["once"], item["version"]) for item in json.loads(each.run(klock, items, "--changed", "--dry-run", "--json", *words).out)]


@everywhere
def test_a_file_is_done_again_if_its_size_or_a_nanosecond_of_its_time_differs(anywhere):
    for name in "abc":
        send(anywhere, name)
    assert [load(anywhere, "abc") for _ in range(2)] == ["abc", ""]
    send(anywhere, "a", "longer")
    send(anywhere, "c", ns=10**18 + 1)
    assert states(anywhere, "abc", "--changed") == ["pending", "done", "pending"]
    assert [load(anywhere, "abc") for _ in range(2)] == ["ac", ""]
    send(anywhere, "a")
    assert [load(anywhere, "abc") for _ in range(2)] == ["a", ""], "only the version that was done last counts"


@everywhere
def test_the_key_of_a_mark_is_the_round_whatever_the_version(anywhere):
    send(anywhere, "a", "12345", ns=1_798_761_600_000_000_042)
    send(anywhere, "old", ns=-1)
    versions = ["5@1798761600.000000042", "0@-1.999999999", None, None]
    assert keys_and_versions(anywhere, ["a", "old", "missing", "."]) == [("done", version) for version in versions]
    longest = "r" * 200
    assert keys_and_versions(anywhere, "a", "--once", longest) == [(longest, versions[0])]
    assert each.run(anywhere, "a", each.ECHO).out == "a\n"
    assert [load(anywhere, "a", *words) for words in ([], ["--once", longest], ["--once", longest])] == ["", "a", ""]
    assert anywhere.run("once", "clear", "n:a", "done").status == 0 and load(anywhere, "a") == "a"


def test_a_link_has_the_version_of_its_target(on_local):
    pathlib.Path(on_local.directory, "l").symlink_to(send(on_local, "a"))
    assert load(on_local, "l") == "l"
    send(on_local, "a", "new")
    assert [load(on_local, "l") for _ in range(2)] == ["l", ""]


@three_kinds
def test_a_file_that_changes_or_goes_before_its_turn_is_left_for_the_next_call(anywhere):
    for name in "abcd":
        send(anywhere, name)
    done = each.run(anywhere, "abcd", "--changed", "-c", "echo $KLOCK_ITEM; echo more >>b; rm -f c")
    assert (done.status, done.out, done.err.count("\n")) == (75, "a\nd\n", 1) and "2 items are left: 'b' has changed" in done.err
    assert anywhere.run("list", "--names").out == "" and story(anywhere) == ["new"]
    assert load(anywhere, "abd") == "b"


@three_kinds
def test_a_file_that_changes_during_its_load_gets_no_mark_but_one_that_goes_is_done(anywhere):
    for name in "ab":
        send(anywhere, name)
    done = each.run(anywhere, "ab", "--changed", "-E", "9", "-c", "case $KLOCK_ITEM in a) rm a;; b) echo more >>b; esac")
    assert (done.status, done.err.count("\n")) == (9, 1) and "1 item is left: 'b' has changed" in done.err
    assert states(anywhere, "b", "--changed") == ["pending"]
    for name in "ab":
        send(anywhere, name)
    assert states(anywhere, "ab", "--changed") == ["done", "pending"]


@three_kinds
def test_with_status_0_for_left_items_only_files_that_change_during_their_load_are_reported(anywhere):
    for name in "abc":
        send(anywhere, name)
    done = each.run(anywhere, "xabc", "--changed", "-n", "-E0", "-c", "test $KLOCK_ITEM = a || echo more >>$KLOCK_ITEM")
    assert (done.status, done.err.count("\n")) == (0, 1) and "3 items are left: 'b' has changed during its command, like 1 more" in done.err
    done = each.run(anywhere, "xbc", "--changed", "-n", "-E0", "-c", "echo $KLOCK_ITEM; echo more >>c")
    assert (done.status, done.out, done.err) == (0, "b\n", "")


@three_kinds
def test_a_missing_file_is_left_without_a_wait_and_anything_but_a_file_fails(anywhere):
    send(anywhere, "a")
    os.mkfifo(pathlib.Path(anywhere.directory, "fifo"))
    pathlib.Path(anywhere.directory, "loop").symlink_to("loop")
    anywhere.hold("n:x")
    done = each.run(anywhere, "xay", "--changed", each.ECHO)
    assert (done.status, done.out) == (75, "a\n") and "2 items are left: 'x' is missing" in done.err
    done = each.run(anywhere, [".", "fifo", "loop"], "--changed", each.ECHO)
    assert (done.status, done.out) == (123, "")
    assert [line.split(": ")[3].split(" (")[0] for line in done.err.splitlines()] == ["it is not a regular file"] * 2 + ["cannot examine the file"]
    assert states(anywhere, ["x", ".", "a", "fifo", "loop"], "--changed") == ["pending"] * 2 + ["done"] + ["pending"] * 2


@pytest.mark.every_case
@pytest.mark.parametrize("work, cause", [("rm a; mkdir a", "not a regular file"), ("rm a; ln -s a a", "symbolic links"), ("echo >>a; exit 3", "exit 3")])
def test_a_load_that_fails_or_leaves_no_regular_file_fails_its_item(on_local, work, cause):
    send(on_local, "a")
    done = each.run(on_local, "a", "--changed", "-c", work)
    assert (done.status, done.err.count("\n")) == (123, 1) and cause in done.err and on_local.run("once", "show", "n:a", "done").status == 1


@three_kinds
def test_a_new_version_waits_for_the_load_of_the_old_version(anywhere):
    send(anywhere, "a")
    old = await_output(each.start(anywhere, "a", "--changed", "-c", UNTIL_GO), "a")
    send(anywhere, "a", "corrected")
    new = each.start(anywhere, "a", "--changed", "cat")
    assert states(anywhere, "a", "--changed") == ["running"] and holds_for(lambda: new.status is None and not new.out, 0.3)
    anywhere.let("go")
    assert (old.wait(), new.wait(), new.out) == (75, 0, "corrected") and load(anywhere, "a") == ""


def test_under_the_lock_the_file_is_examined_twice_past_the_cache(on_local, tmp_path):
    send(on_local, "a")
    on_local.through = ["strace", "-f", "-e", "trace=statx", "-o", tmp_path / "trace"]
    assert each.run(on_local, "a", "--changed", "true", env={"ASAN_OPTIONS": "detect_leaks=0"}).status == 0
    assert (tmp_path / "trace").read_text().count('"a", AT_STATX_FORCE_SYNC') == 2


def start_stalled(klock, stalled, seconds, *options):
    """Starts a call whose first or second look at the file takes that long, and returns when that look has begun."""
    trace = send(klock, "trace")
    send(klock, "a")
    klock.through = ["strace", "-f", "-o", trace, "-e", "trace=statx", "-e", f"inject=statx:delay_exit={seconds}s:when={stalled}"]
    call = each.start(klock, "a", "--changed", *SHORT_LEASE, *options, "--store-timeout", "1", each.ECHO, env={"ASAN_OPTIONS": "detect_leaks=0"})
    klock.through = []
    wait_until(lambda: "DELAYED" in trace.read_text(), timeout=20, what="the file system stalls")
    return call


@pytest.mark.deep
@on("redis", "postgres")
@pytest.mark.parametrize("stalled", [1, 2], ids=["before", "after"])
def test_while_the_file_system_stalls_the_lease_is_renewed_and_the_item_gets_its_mark(anywhere, stalled):
    call = start_stalled(anywhere, stalled, 1.5 * SHORT_TTL)
    assert (call.wait(30), call.out, call.err) == (0, "a\n", "") and states(anywhere, "a", "--changed") == ["done"]


@pytest.mark.deep
@pytest.mark.parametrize("stalled, output", [(1, ""), (2, "a\n")], ids=["before", "after"])
def test_if_the_hold_is_lost_while_the_file_system_stalls_no_command_starts_and_no_mark_is_set(on_redis, client, stalled, output):
    call = start_stalled(on_redis, stalled, SHORT_TTL, "--on-gone", "lost")
    assert client.delete("klock:n:a") == 1
    assert (call.wait(30), call.out) == (123, output) and "the lease was lost" in call.err
    assert states(on_redis, "a", "--changed") == ["pending"]


@pytest.mark.deep
def test_an_item_that_is_forced_while_the_file_system_stalls_ends_with_its_lease_and_does_not_start(on_redis):
    call = start_stalled(on_redis, 1, 3 * SHORT_TTL)
    assert on_redis.run("force-release", "--yes", "n:a", timeout=20).status == 0 and call.status is None
    assert (call.wait(30), call.out) == (123, "") and "forced the release; the command was not started" in call.err


@pytest.mark.deep
@pytest.mark.parametrize("error", ["ENOSYS", "EPERM"])
def test_a_change_is_noticed_where_statx_is_refused(on_local, deny, error):
    for name in "ab":
        send(on_local, name)
    on_local.through = [deny("statx", error)]
    assert each.run(on_local, "ab", "--changed", "-c", "echo >>b").status == 75 and states(on_local, "ab", "--changed") == ["done", "pending"]


@everywhere
def test_clear_removes_the_marks_of_the_listed_items_in_one_round(anywhere):
    odd = "'; DELETE FROM klock.marks; \\ \u00e9" + "x" * 300
    for words in [], ["--once", "k"]:
        assert each.run(anywhere, ["a", "b", odd], *words, "true").status == 0
    done = each.run(anywhere, ["a", odd, "new", "a"], "--clear")
    assert (done.status, done.out, done.err) == (0, "cleared 2 of 3 items\n", "")
    assert states(anywhere, ["a", "b", odd]) == ["pending", "done", "pending"] and states(anywhere, ["a", odd], "--once", "k") == ["done"] * 2
    assert json.loads(each.run(anywhere, "bz", "--clear", "--once", "k", "--json").out) == {"cleared": 1, "items": 2}
    assert each.run(anywhere, "ab", each.ECHO).out == "a\n"


@three_kinds
def test_clear_gives_1_if_a_list_had_no_mark_of_this_round(anywhere):
    assert each.run(anywhere, "a", "--clear").status == 1 and each.run(anywhere, [], "--clear").status == 0
    send(anywhere, "a")
    assert load(anywhere, "a") == "a"
    done = each.run(anywhere, "a", "--clear", "--once", "other", "--json")
    assert (done.status, json.loads(done.out)) == (1, {"cleared": 0, "items": 1}) and "--once as in the line" in done.err
    assert each.run(anywhere, "xa", "--clear", "--changed").out == "cleared 1 of 2 items\n" and load(anywhere, "a") == "a"


@pytest.mark.every_case
@pytest.mark.parametrize("words", [[], ["--changed"]])
@pytest.mark.parametrize("change", ["true", "echo more >>d/a", "rm d/a", "rm -r d; touch d"])
def test_clear_finds_the_mark_whatever_has_become_of_the_file(on_local, change, words):
    pathlib.Path(on_local.directory, "d").mkdir()
    send(on_local, "d/a")
    assert load(on_local, ["d/a"]) == "d/a" and shells.run(on_local, change).status == 0
    first, second = (each.run(on_local, ["d/a"], "--clear", *words) for _ in range(2))
    assert (first.status, first.out, first.err) == (0, "cleared 1 of 1 item\n", "")
    assert (second.status, second.err.count("\n")) == (1, 1) and "no item has a mark" in second.err


@three_kinds
def test_clear_takes_no_lock_and_a_running_item_still_gets_its_mark(anywhere):
    call = await_output(each.start(anywhere, ".a", "-c", GATED), ".a")
    wait_until(lambda: states(anywhere, ".") == ["done"], what="the first item has its mark")
    pause(anywhere)
    log = anywhere.run("log").out
    assert each.run(anywhere, ".a", "--clear", "--dry-run").out == "done\t.\nrunning\ta\n"
    assert each.run(anywhere, ".a", "--clear").out == "cleared 1 of 2 items\n"
    assert anywhere.run("log").out == log and jobs(anywhere)["n"]["runs"] == []
    anywhere.let("a")
    assert call.wait() == 0 and states(anywhere, ".a") == ["pending", "done"]


def test_clear_needs_only_the_rights_of_a_redis_user_who_may_lock(redis, make_klock):
    for name in "lock", "read":
        redis.client().execute_command("ACL", "SETUSER", name, "on", "nopass", *KEYS, *rights(name))
    locker, reader = (make_klock(redis.url.replace("//", f"//{name}@")) for name in ("lock", "read"))
    assert each.run(locker, "a", "true").status == 0
    refused = each.run(reader, "a", "--clear")
    assert (refused.status, refused.out) == (77, "") and states(reader, "a") == ["done"]
    assert each.run(locker, "a", "--clear").status == 0 and states(reader, "a") == ["pending"]


def test_clear_without_the_store_gives_69_and_no_count(on_redis, redis):
    redis.kill()
    done = each.run(on_redis, "a", "--clear", "--if-unavailable", "local")
    assert (done.status, done.out) == (69, "")
