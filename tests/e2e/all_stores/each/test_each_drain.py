# SPDX-License-Identifier: MIT
"""`klock each --drain`: a call leaves its batch without losing work."""
import getpass
import pathlib
import signal
import socket

import pytest
from support import each, every_kind
from support.each import GATED, await_output, call_id, drain, states
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.records import story
from support.reports import result
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE
from support.users import needs_root

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
# A signal would show in the output.
WORK = ["-c", "trap 'echo signal' TERM INT HUP; " + GATED]


def check_drain(klock):
    call = await_output(each.start(klock, "abcd", "-P2", *WORK), "ab")
    assert drain(klock, "-n", "-m", "new kernel").status == 75
    waiting = klock.start("each", "--drain", "n")
    assert holds_for(lambda: waiting.status is None, 0.3)
    for item in "abcd":
        klock.let(item)
    assert (waiting.wait(), waiting.out, waiting.err) == (0, "", "") and klock.is_free("n")
    assert (call.wait(), sorted(call.out.split())) == (75, ["a", "b"]) and states(klock, "abcd") == ["done"] * 2 + ["pending"] * 2
    assert call.err.count("\n") == 1 and "2 items are left: drained by " in call.err and ": new kernel" in call.err
    assert result(klock) == "2 left" and story(klock) == ["new"]
    later = each.run(klock, "abcd", each.ECHO)
    assert (later.status, later.out) == (0, "c\nd\n")


@three_kinds
def test_a_drained_call_finishes_and_marks_its_items_and_a_later_call_does_the_rest(anywhere):
    check_drain(anywhere)


@on("sentinel", "cluster")
def test_a_drain_works_on_several_servers(anywhere):
    check_drain(anywhere)


@pytest.mark.deep
def test_a_drain_works_behind_pgbouncer(on_pgbouncer):
    check_drain(on_pgbouncer)


@three_kinds
def test_a_drained_call_does_not_wait_for_the_item_of_another_call_which_goes_on(anywhere):
    other = await_output(each.start(anywhere, "ab", *WORK), "a")
    anywhere.let("b")
    call = await_output(each.start(anywhere, "ab", "-E", "0", *WORK), "b")
    assert drain(anywhere, "--id", call_id(anywhere, call)).status == 0
    assert (call.wait(), call.err, other.status) == (0, "", None)
    anywhere.let("a")
    assert (other.wait(), other.err) == (0, "")


@needs_root
@on("redis", "postgres")
def test_only_the_calls_of_the_chosen_host_are_drained(anywhere):
    here = await_output(each.start(anywhere, "abcd", *WORK), "a")
    anywhere.through = ["unshare", "--uts", "sh", "-c", 'hostname db2; exec "$@"', "sh"]
    there = [await_output(each.start(anywhere, "abcd", *WORK), item) for item in "bc"]
    anywhere.through = []
    missed = drain(anywhere, "--host", "db3")
    assert missed.status == 1 and "db2" in missed.err and socket.gethostname() in missed.err
    assert drain(anywhere, "--host", "db2", "--id", call_id(anywhere, here)).status == 1
    assert drain(anywhere, "--host", "db2", "-w", "0.3").status == 75
    for item in "bcd":
        anywhere.let(item)
    assert [call.wait() for call in there] == [75, 75] and "db2" not in drain(anywhere, "--id", "0").err
    anywhere.let("a")
    assert (here.wait(), here.out) == (0, "a\nd\n")


@three_kinds
def test_without_a_call_the_status_is_1_even_if_the_name_is_held_exclusively(anywhere):
    assert drain(anywhere).status == 1
    anywhere.hold("n")
    done = drain(anywhere)
    assert done.status == 1 and f"no invocation is under way on {socket.gethostname()}" in done.err


def test_a_call_that_starts_during_the_wait_is_neither_drained_nor_waited_for(on_redis, client):
    first = await_output(each.start(on_redis, "abc", *WORK), "a")
    waiting = on_redis.start("each", "--drain", "n", env={"KLOCK_TTL": "10s"})
    wait_until(lambda: client.keys("*drain*"), what="the request")
    second = await_output(each.start(on_redis, "abc", *WORK), "b")
    assert holds_for(lambda: waiting.status is None, 0.3)
    on_redis.let("a")
    assert (waiting.wait(), first.wait()) == (0, 75)
    for item in "bc":
        on_redis.let(item)
    assert (second.wait(), second.out) == (0, "b\nc\n")


@pytest.mark.every_case
@pytest.mark.parametrize("items, waits, status", [("ab", False, 75), ("a", True, 0)])
def test_a_request_lasts_30_days_at_most_and_goes_with_its_call(on_redis, client, items, waits, status):
    call = await_output(each.start(on_redis, items, *WORK), "a")
    asking = on_redis.start("each", "--drain", "n", *([] if waits else ["-n"]))
    (key,) = wait_until(lambda: client.keys("*drain*"), what="the request")
    assert key == "{klock:n}:once: drain " + call_id(on_redis, call) and 29 * 86400 < client.ttl(key) <= 30 * 86400
    assert holds_for(lambda: call.status is None, 0.3)
    on_redis.let("a")
    assert (call.wait(), asking.wait()) == (status, 0 if waits else 75) and not client.keys("*drain*")


def test_the_file_cannot_make_a_drain_succeed_or_give_up_early(on_local, tmp_path):
    call = await_output(each.start(on_local, "ab", *WORK), "a")
    for text in "nonblock = true", 'wait = "10ms"':
        config = tmp_path / "klock.toml"
        config.write_text(f"conflict-exit-code = 0\n{text}\n")
        assert drain(on_local, "--config", str(config), "-n").status == 75
        waiting = on_local.start("each", "--drain", "n", "--config", str(config))
        assert holds_for(lambda started=waiting: started.status is None, 0.3)
    on_local.let("a")
    assert (waiting.wait(), call.wait()) == (0, 75)


@pytest.mark.every_case
@pytest.mark.parametrize("words", ["--drain true", "--drain -c true", "--drain -E 0", "--drain --dry-run", "--drain --clear",
                                   "--drain --host=", "--drain --id=", "--host db1 true", "--id 1 true"])
def test_wrong_usage_drains_and_runs_nothing(on_local, local_directory, words):
    done = each.run(on_local, "a", *words.split())
    assert done.status == 64 and not list(local_directory.iterdir())


@on("redlock")
def test_a_store_without_batches_refuses_a_drain(anywhere):
    assert drain(anywhere).status == 64


def test_on_the_default_store_only_its_own_user_can_drain_a_call(host):
    call = await_output(each.start(host.nobody, "ab", *WORK), "a")
    for other in host.root, host.daemon:
        done = drain(other)
        assert done.status == 77 and "nobody" in done.err
    assert drain(host.nobody, "-w", "0.3").status == 75
    (host.work / "a").touch()
    assert call.wait() == 75 and "drained by nobody@" in call.err


@pytest.mark.deep
@on("redis", "postgres")
def test_a_drain_warns_if_the_hold_of_a_call_has_expired(anywhere):
    call = await_output(each.start(anywhere, "ab", *SHORT_LEASE, *WORK), "a")
    call.send(signal.SIGSTOP)
    done = drain(anywhere)
    assert done.status == 0 and "its work may still run" in done.err
    call.send(signal.SIGCONT)
    assert call.wait() == 79


@pytest.mark.deep
def test_a_drain_outlasts_a_short_outage_and_ends_with_69_after_a_long_one(on_redis, redis):
    await_output(each.start(on_redis, "ab", "-c", GATED), "a")
    waiting = on_redis.start("each", "--drain", "n", env={"KLOCK_TTL": "10s"})
    wait_until(lambda: redis.client().keys("*drain*"), what="the request")
    redis.kill()
    assert holds_for(lambda: waiting.status is None, 2)
    assert waiting.wait(60) == 69 and "cannot see the end" in waiting.err


def test_an_item_that_drains_its_own_call_does_not_wait_for_itself(on_local):
    done = each.run(on_local, "ab", "-c", f"{on_local.path} each --drain n; echo $?; sleep 0.3")
    assert (done.status, done.out) == (75, "75\n") and f"drained by {getpass.getuser()}@" in done.err


def test_the_rights_of_pause_with_w_suffice_and_a_call_needs_only_those_for_locking(on_redis, redis, make_klock):
    for user, kinds in ("worker", ["lock"]), ("admin", ["lock", "read"]):
        redis.client().execute_command("ACL", "SETUSER", user, "on", "nopass", *KEYS, *(right for kind in kinds for right in rights(kind)))
    worker, admin = (make_klock(redis.url.replace("//", f"//{user}@")) for user in ("worker", "admin"))
    call = await_output(each.start(worker, "ab", *WORK), "a")
    waiting = admin.start("each", "--drain", "n")
    wait_until(lambda: redis.client().keys("*drain*"), what="the request")
    assert holds_for(lambda: waiting.status is None, 0.3)
    pathlib.Path(worker.directory, "a").touch()
    assert (call.wait(), call.out, waiting.wait(), waiting.err) == (75, "a\n", 0, "") and on_redis.is_free("n")
