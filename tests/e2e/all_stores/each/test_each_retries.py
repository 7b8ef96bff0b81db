# SPDX-License-Identifier: MIT
"""`klock each --retries` and `--delay`."""
import http.server
import os
import pathlib
import random
import signal
import threading
import time

import pytest
from support import each, every_kind
from support.each import GATED, await_output, drain, states
from support.every_kind import on
from support.proc import descendants, holds_for, wait_until
from support.records import pause
from support.reports import batch
from support.runner import SHORT_LEASE

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
SOON = ("--retry-delay", "10ms")
SHOW = 'echo "$1$KLOCK_ATTEMPT"; '
NOW = "date +%s.%N"


def gaps(call):
    times = sorted(map(float, call.out.split()))
    return [later - earlier for earlier, later in zip(times, times[1:])]


def waiting(klock, items, *words, wait="1h"):
    """A call whose item a has failed once."""
    call = each.start(klock, items, "-v", "--retries", "3", "--retry-delay", wait, *words, "-c", SHOW + "false")
    wait_until(lambda: "attempt 1 of 'a' has failed: exit 1" in call.err, what="the first attempt has failed")
    return call


@three_kinds
def test_a_flaky_item_is_done_and_only_the_last_failure_of_a_broken_one_is_reported(anywhere):
    work = SHOW + "case $1$KLOCK_ATTEMPT in a2 | c1) ;; *) exit $KLOCK_ATTEMPT;; esac"
    done = each.run(anywhere, "abc", "--retries", "2", *SOON, "-c", work)
    assert (done.status, done.out.split()) == (123, ["a1", "a2", "b1", "b2", "b3", "c1"])
    assert done.err.count("\n") == 1 and "'b' has failed: exit 3, after 3 attempts" in done.err
    assert states(anywhere, "abc") == ["done", "pending", "done"]
    (failure,) = batch(anywhere)["failures"]
    assert failure["item"] == "b" and "after 3 attempts" in str(failure)


@three_kinds
def test_without_retries_there_is_one_attempt_whatever_the_caller_has_set(anywhere):
    done = each.run(anywhere, "a", "-c", SHOW + "false", env={"KLOCK_ATTEMPT": "7"})
    assert (done.status, done.out) == (123, "a1\n") and "attempt" not in done.err


@three_kinds
def test_the_items_of_one_command_are_retried_together(anywhere):
    done = each.run(anywhere, "abc", "-n2", "--retries", "1", *SOON, "-c", 'echo "$@"; test $KLOCK_ATTEMPT = 2')
    assert (done.status, done.out, done.err) == (0, "a b\na b\nc\nc\n", "")


@three_kinds
def test_the_wait_doubles(anywhere):
    first, second, third = gaps(each.run(anywhere, "a", "--retries", "3", "--retry-delay", "100ms", "-c", NOW + "; false"))
    assert first >= 0.1 and second >= 0.2 and third >= 0.4


@three_kinds
def test_a_waiting_item_keeps_its_lock_and_its_slot(anywhere):
    call = waiting(anywhere, "ab")
    assert anywhere.run("run", "-n", "n:a", "true").status == 75 and holds_for(lambda: call.out == "a1\n", 0.3)


@three_kinds
def test_max_hold_limits_each_attempt_and_is_retried(anywhere):
    done = each.run(anywhere, "a", "--retries", "2", *SOON, "--max-hold", "0.3", "-c", SHOW + "exec sleep 1000")
    assert (done.status, done.out.split()) == (123, ["a1", "a2", "a3"]) and done.err.count("--max-hold") == 1


@three_kinds
def test_status_126_or_127_is_not_retried_but_a_death_by_a_signal_is(anywhere):
    done = each.run(anywhere, [125, 126, 127, 9], "--retries", "1", *SOON, "-c", "echo $1; test $1 = 9 && kill -9 $$; exit $1")
    assert (done.status, done.out.split()) == (123, ["125", "125", "126", "127", "9", "9"])


@three_kinds
def test_there_is_no_retry_beside_a_process_that_has_survived_its_stop(anywhere):
    work = "setsid -f sh -c 'echo $$; exec sleep 1000 >/dev/null 2>&1'; exec sleep 1000"
    done = each.run(anywhere, "a", "--retries", "1", *SOON, "--max-hold", "0.5", "-k", "0.1", "-c", work)
    for pid in done.out.split():
        os.kill(int(pid), signal.SIGKILL)
    assert (done.status, len(done.out.split())) == (123, 1) and "goes on without the lock" in done.err


ENDS = {"signal": (143, lambda klock, call: call.send(signal.SIGTERM)),
        "force": (79, lambda klock, call: klock.run("force-release", "--yes", "n")),
        "force of the item": (123, lambda klock, call: klock.run("force-release", "--yes", "n:a")),
        "pause": (123, lambda klock, call: pause(klock)),
        "pause of the item": (123, lambda klock, call: pause(klock, "n:a")),
        "drain": (123, lambda klock, call: drain(klock))}


@three_kinds
@pytest.mark.parametrize("how", ENDS)
def test_whatever_stops_the_batch_or_the_item_ends_its_retries_and_it_has_failed(anywhere, how):
    status, end = ENDS[how]
    call = waiting(anywhere, "a")
    end(anywhere, call)
    assert (call.wait(), call.out) == (status, "a1\n") and call.err.count(": 'a' has failed: ") == 1, call.err
    assert "after 1 attempt " in call.err and anywhere.is_free("n:a") and states(anywhere, "a") == ["pending"]


@three_kinds
def test_an_attempt_that_fails_after_a_pause_has_begun_is_the_last(anywhere):
    call = await_output(each.start(anywhere, "a", "--retries", "3", "--retry-delay", "0", "-c", GATED + "; false"), "a")
    pause(anywhere)
    anywhere.let("a")
    assert (call.wait(), call.out) == (123, "a\n")


@three_kinds
def test_max_failures_counts_items_and_ends_the_retries_of_the_others(anywhere):
    work = SHOW + "test $1 = a && exit 1; until test -e go; do sleep 0.02; done; exit 127"
    call = each.start(anywhere, "abc", "-vP2", "--max-failures", "1", "--retries", "3", "--retry-delay", "1h", "-c", work)
    wait_until(lambda: "attempt 1 of 'a'" in call.err, what="the first attempt has failed")
    anywhere.let("go")
    assert (call.wait(), sorted(call.out.split())) == (123, ["a1", "b1"]) and call.err.count("after 1 attempt ") == 2


@three_kinds
def test_an_output_without_a_reader_ends_the_retries(anywhere):
    reader, writer = os.pipe()
    os.close(reader)
    done = each.run(anywhere, "ab", "--retries", "3", "--retry-delay", "1h", "-c", "echo $1 >&2; echo", stdout=open(writer, "wb"))
    assert done.status == 123 and done.err.startswith("a\nklock: ") and "1 item is left: the standard output has no reader" in done.err


@pytest.mark.deep
@on("redis", "postgres")
def test_a_call_that_has_lost_its_lease_while_it_was_frozen_starts_no_retry(anywhere):
    call = waiting(anywhere, "a", *SHORT_LEASE, wait=SHORT_LEASE[1])
    pids = [call.pid, *(one.pid for one in descendants(call.pid))]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        assert each.run(anywhere, "a", "true").status == 0 and holds_for(lambda: call.status is None, 1)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
    assert (call.wait(), call.out) == (79, "a1\n")


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["redis", "postgres"])
def test_a_retry_that_is_due_during_a_restart_of_the_server_starts_afterwards(request, make_klock, kind):
    server = request.getfixturevalue(kind)
    klock = make_klock(server.url)
    call = await_output(each.start(klock, "a", "--retries", "1", *SOON, "-c", GATED + "; test $KLOCK_ATTEMPT = 2"), "a")
    server.kill() if kind == "redis" else server.stop()
    klock.let("a")
    assert holds_for(lambda: call.out == "a\n", 1)
    server.start()
    assert (call.wait(30), call.out) == (0, "a\na\n"), call.err


@three_kinds
def test_with_changed_a_file_that_a_failed_attempt_has_moved_is_reported_and_not_retried(anywhere):
    anywhere.let("a")
    done = each.run(anywhere, "a", "--changed", "--retries", "2", *SOON, "-c", SHOW + "mv a broken; exit 3")
    assert (done.status, done.out) == (123, "a1\n") and "exit 3, after 1 attempt " in done.err


def test_the_file_of_an_item_has_the_output_of_all_attempts(on_local):
    assert each.run(on_local, "a", "--output-dir", "logs", "--retries", "1", *SOON, "-c", SHOW + "false").status == 123
    lines = pathlib.Path(on_local.directory, "logs/a.log").read_text().splitlines()
    assert [line for line in lines if line.startswith("a")] == ["a1", "a2"]


@three_kinds
def test_the_delay_also_keeps_retries_apart(anywhere):
    call = each.run(anywhere, "abc", "-P4", "--delay", "200ms", "--retries", "1", *SOON, "-c", NOW + "; test $KLOCK_ATTEMPT = 2")
    assert (call.status, len(gaps(call))) == (0, 5) and call.seconds >= 1


@three_kinds
def test_during_a_long_delay_the_first_item_is_marked_and_another_call_gets_the_rest(anywhere):
    slow = await_output(each.start(anywhere, "abc", "-P4", "--delay", "1h", each.ECHO), "a")
    wait_until(lambda: states(anywhere, "abc") == ["done", "pending", "pending"], what="the first mark")
    assert each.run(anywhere, "abc", "-n", each.ECHO).out == "b\nc\n"
    assert (slow.wait(), slow.out, slow.err) == (0, "a\n", "")


@three_kinds
def test_a_drain_ends_a_long_delay(anywhere):
    call = await_output(each.start(anywhere, "ab", "--delay", "1h", each.ECHO), "a")
    assert (drain(anywhere).status, call.wait(), call.out) == (0, 75, "a\n")


@three_kinds
def test_no_delay_follows_the_last_start_or_an_item_that_does_not_start(anywhere):
    assert each.run(anywhere, "a", "true").status == 0
    done = each.run(anywhere, ["a", "b", "c,d"], "--delay", "1h", "--colsep", ",", each.ECHO, "{2}")
    assert (done.status, done.out) == (123, "d\n")


@pytest.mark.every_case
@pytest.mark.parametrize("words, text", [(["--retries", "101"], "from 0 to 100"), (["--retries", "-1"], "--retries"),
                                         (["--retry-delay", "1s"], "needs --retries"), (["--delay", "soon"], "--delay")])
def test_a_wrong_option_is_refused_before_any_work(on_local, words, text):
    done = each.run(on_local, "a", *words, each.ECHO)
    assert (done.status, done.out) == (64, "") and text in done.err


def test_retries_of_a_run_are_refused_with_the_name_of_the_recipe(on_local):
    done = on_local.run("run", "--retries", "3", "n", each.ECHO, "a")
    assert (done.status, done.out) == (64, "") and '"Retry and catch up"' in done.err


class Throttled(http.server.BaseHTTPRequestHandler):
    """Allows 20 requests a second, and fails one in ten of those."""

    def do_GET(self):
        server, now = self.server, time.monotonic()
        server.recent = [then for then in server.recent if then > now - 1]
        status = 429 if len(server.recent) >= 20 else 500 if server.chance.random() < 0.1 else 200
        server.recent += [now] * (status != 429)
        server.done += [int(self.path[1:])] * (status == 200)
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.mark.deep
@three_kinds
def test_three_calls_do_each_item_once_against_a_server_that_throttles_and_fails(anywhere):
    """KLOCK_TEST_ITEMS makes the list longer."""
    items = range(int(os.environ.get("KLOCK_TEST_ITEMS", 100)))
    with http.server.HTTPServer(("127.0.0.1", 0), Throttled) as server:
        server.recent, server.done, server.chance = [], [], random.Random(1)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        words = ["-P4", "--retries", "8", "--delay", "160ms", "curl", "-sf", f"http://127.0.0.1:{server.server_port}/{{}}"]
        calls = [each.start(anywhere, items, *words) for _ in range(3)]
        assert [(call.wait(60 + len(items) / 10), call.err) for call in calls] == [(0, "")] * 3
        server.shutdown()
    assert sorted(server.done) == list(items)
