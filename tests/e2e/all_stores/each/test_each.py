# SPDX-License-Identifier: MIT
"""`klock each`: the list, the marks, sharing, and what is recorded."""
import json
import pathlib

import pytest
from support import each, every_kind, shells
from support.each import GATED, await_output, states
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.records import jobs, pause, story
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on("local", "redis", "postgres", "sentinel", "cluster")
DAY_MS = 86_400_000


def days_of_mark(klock, item, key="done"):
    return round(json.loads(klock.run("once", "show", "--json", f"n:{item}", key).out)["expires_in_ms"] / DAY_MS)


@on("local", "redis", "postgres", "sentinel", "cluster", "default")
def test_a_second_call_does_only_what_is_left_and_no_success_is_logged(anywhere):
    first = each.run(anywhere, "cab", each.ECHO)
    assert (first.status, first.out, first.err) == (0, "c\na\nb\n", "")
    second = each.run(anywhere, "abcd", each.ECHO)
    assert (second.status, second.out, second.err) == (0, "d\n", "")
    assert anywhere.run("log", "n:*").out == ""
    assert list(jobs(anywhere)) == ["n"] and story(anywhere) == ["ok", "exit 0", "exit 0"]


@everywhere
def test_items_of_any_bytes_reach_the_command_and_have_marks_of_their_own(anywhere):
    items = [b"Orders March.csv", b"Orders%20March.csv", b"a\nb\r", b"\xff\x1b[0m", b"'; DROP TABLE x; --", b"$(false) {} \\ $1", b"-n",
             "caf\u00e9".encode(), "cafe\u0301".encode(), b"a", b" a", b"../a", b"x" * 4095 + b"1", b"x" * 4095 + b"2"]
    text = b"\0".join(items) + b"\0"
    done = each.run(anywhere, text, "-0", "--", "sh", "-c", 'test "$1" = "$KLOCK_ITEM" && printf "%s\\0" "$1"', "sh")
    assert (done.status, done.out.encode(errors="surrogateescape"), done.err) == (0, text, "")
    assert states(anywhere, text, "-0") == ["done"] * len(items)
    shown = each.run(anywhere, text, "-0", "--dry-run").out
    assert shown.count("\n") == len(items) and "\x1b" not in shown


@everywhere
def test_three_calls_share_a_list_and_do_each_item_once(anywhere):
    calls = [each.start(anywhere, range(90), "-P2", each.ECHO) for _ in range(3)]
    assert [(call.wait(60), call.err) for call in calls] == [(0, "")] * 3
    assert sorted(int(line) for call in calls for line in call.out.split()) == list(range(90))
    assert anywhere.run("log", "n:*").out == ""


@everywhere
def test_a_failed_item_gets_one_line_and_no_mark_and_the_others_go_on(anywhere):
    done = each.run(anywhere, [0, 3, 75], "--output", "log", "-c", "echo secret; exit $KLOCK_ITEM")
    assert (done.status, done.out) == (123, "")
    assert [line.split(" (")[0] for line in done.err.splitlines()] == [f"klock: n: '{n}' has failed: exit {n}" for n in (3, 75)]
    assert pathlib.Path(anywhere.directory, "log").read_text() == "secret\n" * 3
    assert story(anywhere) == ["failed", "exit 123"]
    assert jobs(anywhere)["n"]["runs"][0]["output"] == (
        done.err + "klock: n: 1 done now, 0 done before or by others, 2 failed, 0 left; the last to fail was '75': exit 75")
    assert each.run(anywhere, [0, 3, 75], each.ECHO).out == "3\n75\n"


@everywhere
def test_at_max_failures_the_running_items_finish_and_no_further_item_starts(anywhere):
    anywhere.hold("n:busy")
    call = each.start(anywhere, ["busy", "a", "X", "Y", "c"], "-P2", "-E0", "--max-failures", "2", "-c",
                      "case $KLOCK_ITEM in X|Y) exit 1; esac; " + GATED)
    wait_until(lambda: call.err.count("has failed") == 2 and call.out and holds_for(lambda: call.status is None, 0.5), what="both have failed")
    anywhere.let("a")
    assert (call.wait(), call.out, call.err.count("\n")) == (123, "a\n", 3)
    assert "2 items are left: --max-failures 2 is reached" in call.err.splitlines()[-1]
    assert states(anywhere, "aXYc") == ["done"] + ["pending"] * 3 and story(anywhere) == ["failed", "exit 123"]


def test_if_the_last_item_reaches_max_failures_no_items_are_called_left(on_local):
    done = each.run(on_local, [0, 1], "--max-failures", "1", "-c", "exit $KLOCK_ITEM")
    assert (done.status, done.err.count("\n")) == (123, 1) and "'1' has failed: exit 1" in done.err


def test_below_max_failures_a_call_goes_on_and_does_not_mention_the_option(on_local):
    done = each.run(on_local, [1, 0], "--max-failures", "2", "-c", "exit $KLOCK_ITEM")
    assert (done.status, done.err.count("\n")) == (123, 1) and states(on_local, [1, 0]) == ["pending", "done"]


def test_a_blank_line_is_no_item_but_other_lines_keep_their_spaces(on_local):
    assert each.run(on_local, b" \t\r\n a \n\t\n", "printf", "[%s]").out == "[ a ]"
    assert each.run(on_local, b" \0", "-0", "printf", "[%s]").out == "[ ]"


@everywhere
def test_a_busy_item_is_passed_over_awaited_and_done_if_its_holder_fails(anywhere):
    holder = anywhere.hold("n:a")
    other = await_output(each.start(anywhere, "b", "-c", GATED), "b")
    call = await_output(each.start(anywhere, "abc", each.ECHO), "c")
    assert len(anywhere.state("n")["holders"]) == 2 and states(anywhere, "abd") == ["running", "running", "pending"]
    let_go(holder)
    await_output(call, "ca")
    assert holds_for(lambda: call.status is None, 0.2)
    anywhere.let("b")
    assert (other.wait(), call.wait(), call.out, call.err) == (0, 0, "c\na\n", "")


@everywhere
def test_a_call_that_leaves_items_to_others_gives_75_and_has_no_result(anywhere):
    anywhere.hold("n:a")
    for words in ["-n"], ["-w", "0.1"]:
        done = each.run(anywhere, "ab", *words, "--expect", "1h", "true")
        assert done.status == 75 and "1 item is left" in done.err
    done = each.run(anywhere, "ab", "-n", "-E", "0", "true")
    assert (done.status, done.err) == (0, "") and story(anywhere) == ["new"]
    assert each.run(anywhere, "ac", "-n", "-E", "0", "false").status == 123
    done = each.run(anywhere, "ac", "--overdue", "0.1", each.ECHO)
    assert (done.status, done.out) == (76, "c\n") and "n:a: overdue" in done.err


@everywhere
def test_an_exclusive_holder_of_the_name_keeps_all_items_from_starting(anywhere):
    holder = anywhere.hold("n")
    assert [each.run(anywhere, "a", *words, "true").status for words in (["-n"], ["--overdue", "1ms"])] == [75, 76]
    call = each.start(anywhere, "a", each.ECHO)
    wait_until(lambda: anywhere.waiters("n"), what="it waits")
    let_go(holder)
    assert (call.wait(), call.out) == (0, "a\n")


@everywhere
def test_a_pause_lets_running_items_finish_and_starts_no_further_one(anywhere):
    call = await_output(each.start(anywhere, "abc", "-P2", "-c", GATED), "ab")
    pause(anywhere)
    assert holds_for(lambda: call.status is None, 1)
    for item in "abc":
        anywhere.let(item)
    assert call.wait() == 75 and "wrong prices" in call.err
    assert states(anywhere, "abc") == ["done", "done", "pending"] and story(anywhere) == ["paused"]


@everywhere
def test_marks_last_ten_years_and_those_of_a_round_35_days(anywhere):
    for words in [], ["--once", "k"], ["--once", "l", "--once-ttl", "2d"]:
        assert each.run(anywhere, "a", *words, each.ECHO).out == "a\n"
    assert [days_of_mark(anywhere, "a", key) for key in ("done", "k", "l")] == [3653, 35, 2]
    assert each.run(anywhere, "b", "--once-ttl", "1ms", "true").status == 0
    wait_until(lambda: states(anywhere, "b") == ["pending"], what="the mark has expired")
    assert anywhere.run("once", "clear", "n:a", "done").status == 0 and each.run(anywhere, "a", each.ECHO).out == "a\n"


@everywhere
def test_the_marks_of_a_round_and_of_a_run_can_last_ten_years_and_no_longer(anywhere):
    assert each.run(anywhere, "a", "--once", "v2", "--once-ttl", "10y", "true").status == 0
    assert [anywhere.run("run", "--once", "v2", "--once-ttl", life, "n:b", "true").status for life in ("3654d", "3653d")] == [64, 0]
    assert [days_of_mark(anywhere, item, "v2") for item in "ab"] == [3650, 3653]
    assert anywhere.run("run", "--max-hold", "366d", "n", "true").status == 64


@everywhere
def test_a_dry_run_lists_each_item_in_order_and_changes_nothing(anywhere):
    assert each.run(anywhere, ["a b"], "--dry-run").out == "pending\ta b\n" and not jobs(anywhere)
    assert each.run(anywhere, [999, 1000], "true").status == 0
    log = anywhere.run("log").out
    assert states(anywhere, range(1002), "false") == ["pending"] * 999 + ["done"] * 2 + ["pending"]
    assert json.loads(each.run(anywhere, ["a b"], "--dry-run", "--json").out) == [{"item": "a b", "name": "n:a%20b", "state": "pending"}]
    assert states(anywhere, []) == [] and anywhere.run("log").out == log


@everywhere
def test_an_empty_list_is_a_success_but_the_job_stays_failed_until_its_failed_item_is_done(anywhere):
    assert each.run(anywhere, "a", "--expect", "1h", "false").status == 123
    assert each.run(anywhere, [], "false").status == 0 and story(anywhere) == ["failed", "exit 123", "exit 0"]
    assert each.run(anywhere, "a", "true").status == 0
    assert each.run(anywhere, [], "false").status == 0 and story(anywhere) == ["ok", "exit 123"] + ["exit 0"] * 3


@everywhere
def test_nested_runs_join_the_holds_of_the_call_and_the_item(anywhere):
    done = shells.run(anywhere, "seq 2 | klock run --also n:1 n klock each n -- klock run -n -s n klock run -n n:{} echo {}", timeout=40)
    assert (done.status, done.out, done.err) == (0, "1\n2\n", "") and states(anywhere, "12") == ["done"] * 2


@on("redlock", "plain")
def test_a_store_without_shared_locks_refuses_as_for_a_reader(anywhere):
    done = each.run(anywhere, "a", each.ECHO)
    assert done.status == anywhere.run("run", "-s", "n", "true").status != 0 and done.out == ""


def test_of_many_failures_the_last_whole_lines_are_stored(on_local):
    done = each.run(on_local, [f"{number:0100}" for number in range(12)], "false")
    *stored, last = jobs(on_local)["n"]["runs"][0]["output"].splitlines()
    assert 1 < len(stored) < 10 and stored == done.err.splitlines()[-len(stored):] and " 12 failed, " in last


def test_a_batch_removes_the_files_of_expired_marks(on_local, local_directory):
    assert each.run(on_local, "a", "--once-ttl", "1ms", "true").status == 0
    rounds = iter(range(1000))

    def is_removed():
        assert each.run(on_local, range(20), "--once", str(next(rounds)), "--once-ttl", "1ms", "true").status == 0
        return not list(local_directory.glob("klock:n:a*.once"))

    assert list(local_directory.glob("klock:n:a*.once"))
    wait_until(is_removed, timeout=60, what="an item has cleaned up")


def test_a_run_removes_a_thousand_expired_marks_and_leaves_the_rest_to_later_runs(on_local, local_directory):
    assert each.run(on_local, "a", "--once-ttl", "1ms", "true").status == 0
    (mark,) = local_directory.glob("klock:n:a*.once")
    for number in range(2499):
        mark.with_name(mark.name.replace("n:a", f"n:a{number}")).hardlink_to(mark)

    def marks_after_a_run(key):
        assert on_local.run("run", "--once", key, "other", "true").status == 0
        return len(list(local_directory.glob("klock:n:a*.once")))

    assert [marks_after_a_run(key) for key in "123"] == [1500, pytest.approx(500, abs=1), 0]


def test_a_paused_item_is_left_and_the_others_are_done(on_local):
    pause(on_local, "n:a")
    done = each.run(on_local, "ab", each.ECHO)
    assert (done.status, done.out) == (75, "b\n")


def test_the_item_replaces_braces_in_arguments_and_in_a_shell_string(on_local):
    assert each.run(on_local, ["x{}"], each.ECHO, "{}.{}", "y").out == "x{}.x{} y\n"
    assert each.run(on_local, "a", "-c", "echo {} $# $KLOCK_NAME; readlink /proc/self/fd/0").out == "a 1 n:a\n/dev/null\n"


def test_an_item_that_cannot_be_started_has_failed(on_local):
    done = each.run(on_local, ["./missing", "true"], "--", "{}")
    assert done.status == 123 and done.err.count("\n") == 1 and "cannot run ./missing" in done.err
    assert states(on_local, ["./missing", "true"]) == ["pending", "done"]
    assert each.run(on_local, "a", "--output", "missing/log", "true").status == 73


def test_settings_that_are_meant_for_run_are_ignored(on_local, tmp_path):
    (tmp_path / "toml").write_text('once-ttl = "1d"\nmin-hold = "1h"\nskip-exit-code = 9\noutcome-file = "outcome"\n')
    assert each.run(on_local, "a", "--config", tmp_path / "toml", "true").status == 0
    assert days_of_mark(on_local, "a") == 3653 and on_local.run("list", "--names").out == ""
    assert not pathlib.Path(on_local.directory, "outcome").exists()


@pytest.mark.every_case
@pytest.mark.parametrize("line, status, cause", [
    ("printf 'a\\nb\\0' | klock each n echo", 65, "NUL"), ("printf 'a\\n%102401s' | klock each n echo", 65, "line 2"),
    ("klock each -0 n echo </dev/zero", 65, "1 GiB"), ("klock each n echo <.", 65, "directory"), ("klock each n echo <&-", 65, "cannot read"),
    ("klock each -P 0 n echo", 64, "1 to 256"), ("klock each -P 257 n echo", 64, "1 to 256"), ("klock each n", 64, "klock each NAME COMMAND"),
    ("klock each $(printf %0121d) echo", 64, "120 bytes"), ("klock each --key k n echo", 64, "--key"),
    ("klock each --max-failures 0 n echo", 64, "above 0"), ("klock each --max-failures 5% n echo", 64, "above 0"),
    ("klock each --clear n echo", 64, "runs nothing"), ("klock each --clear n -c echo", 64, "runs nothing"),
    ("klock each --clear n in/a.csv", 64, "klock each --clear NAME <LIST")])
def test_bad_input_is_refused_with_its_cause_before_anything_is_locked(on_local, line, status, cause):
    done = shells.run(on_local, line, timeout=40)  # Under AddressSanitizer, reading 1 GiB takes twelve seconds of a processor.
    assert (done.status, done.out) == (status, "") and cause in done.err and on_local.run("log").out == ""


def test_redis_counts_the_reading_of_a_mark_as_a_use(on_redis, redis):
    client = redis.client()
    assert each.run(on_redis, "a", "true").status == 0
    (key,) = client.keys("*:once:done")
    client.restore(key, 3_600_000, client.execute_command("DUMP", key, NEVER_DECODE=[]), replace=True, idletime=1000)
    assert client.object("idletime", key) >= 1000
    assert each.run(on_redis, "a", "false").status == 0 and client.object("idletime", key) < 1000


def test_an_expired_local_mark_does_not_count_whatever_its_lock_is_called_and_a_damaged_mark_counts(on_local, local_directory):
    prefix = ["--prefix", ',"until_ms":9999999999999,']
    assert each.run(on_local, "ab", *prefix, "--once-ttl", "1s", "true").status == 0
    (damaged,) = local_directory.glob("*n:b%0Adone.once")
    damaged.write_text(damaged.read_text()[:-10])
    wait_until(lambda: each.states(on_local, "ab", *prefix) == ["pending", "done"], what="the end of the mark")
