# SPDX-License-Identifier: MIT
"""However a hold ends, its run says how, and the log has one end for it."""
import json
import signal

import pytest
from support.proc import wait_until


def ends(klock):
    events = [json.loads(line) for line in klock.run("log", "--json").out.splitlines()]
    return [(event["event"], event.get("reason")) for event in events if event["event"] != "acquired"]


def force_from_within(klock, *how):
    """The command ends right after the request."""
    done = klock.run("run", "n", "--", klock.path, "force-release", "-q", "--yes", "--reason", "too late", *how, "n")
    assert done.status == 79 and "too late" in done.err, done.err


HOW = pytest.mark.parametrize("how", [("-w", "0"), ("--now",)], ids=["asked", "removed"])


@HOW
def test_a_request_is_found_at_the_release(store, how):
    # Not to be stopped before it has written the log.
    force = f'trap "" TERM; exec "{store.path}" force-release -q --yes --reason "too late" {" ".join(how)} n'
    done = store.run("run", "n", "-c", force)
    assert done.status == 79 and "too late" in done.err, done.err
    assert ends(store) == [("forced", "too late")]


@HOW
def test_a_request_is_found_at_the_release_of_a_redlock(make_klock, make_redis, how):
    force_from_within(make_klock("redlock://" + ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(3))), *how)


MODES = pytest.mark.parametrize("mode", [(), ("--slots", "2")], ids=["exclusive", "slots"])


def token_of(acquired):
    return acquired.out.split("KLOCK_TOKEN=")[1].strip("'")[:32]


@MODES
@pytest.mark.parametrize("kind", [("--for", "60"), ("--no-keeper", "--ttl", "60")], ids=["for", "no keeper"])
def test_a_joined_hold_without_a_process_is_forced_at_once(store, kind, mode):
    token = token_of(store.run("acquire", *kind, *mode, "n"))
    inner = store.hold("n", *mode, env={"KLOCK_HELD": token})
    assert store.run("force-release", "--yes", "--reason", "stuck", "n").status == 0
    assert inner.wait() == 79 and store.is_free("n")
    assert store.run("check", "--token", token, "n").status != 0
    assert ends(store) == [("forced", "stuck")]


@MODES
@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGTERM])
def test_a_joined_hold_whose_outer_run_has_gone_is_released_once(store, end, mode):
    outer = store.hold("n", *mode, command="echo $KLOCK_HELD; exec sleep 1000")
    wait_until(lambda: outer.out.count("\n") == 2)
    outers = {process.pid for process in store.leftovers()}
    inner = store.hold("n", *mode, env={"KLOCK_HELD": outer.out.splitlines()[1]})
    outer.send(end)
    outer.wait()
    wait_until(lambda: not outers & {process.pid for process in store.leftovers()}, what="its guard has ended")
    inner.send(signal.SIGTERM)
    assert inner.wait() == 143
    assert ends(store) == [("released", "the last run that had joined it ended")]


def test_a_slot_in_its_cooldown_has_no_holder(store):
    store.run("run", "--slots", "1", "--min-hold", "1h", "n", "true")
    assert "nobody runs" in store.run("run", "-n", "--slots", "1", "n", "true").err


def test_the_token_of_a_run_that_has_joined_releases_nothing(store):
    done = store.run("run", "n", store.path, "run", "n", "-c", f'"{store.path}" release --token "$KLOCK_TOKEN" n')
    assert done.status == 1 and "has joined" in done.err


def test_a_loss_that_only_the_release_finds_is_logged_once(on_redis, client):
    holder = on_redis.hold("n", "--ttl", "1h", "--on-gone", "lost", command="until [ -e go ]; do sleep 0.02; done")
    client.flushall()
    on_redis.let("go")
    assert holder.wait() == 79 and on_redis.run("log").out.count(" lost ") == 1
