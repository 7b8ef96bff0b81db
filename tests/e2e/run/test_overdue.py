# SPDX-License-Identifier: MIT
"""--overdue: a hold that is older than expected is reported, by those who skip and by those who wait."""
import json
import pathlib
import re
import shlex
import signal

import pytest
from support import shells
from support.flock import script_up
from support.proc import SLOW, holds_for, wait_until


def await_age(klock, name, ms):
    wait_until(lambda: max(one["held_ms"] for one in klock.state(name)["holders"]) > ms, what="the hold is that old")


@pytest.mark.parametrize("waiting", [["-n"], ["-n", "-E", "0"], ["-w", "1h"], [], ["--max-waiters", "0"], ["--once", "k"]])
def test_an_old_hold_is_reported(store, tmp_path, waiting):
    holder = store.hold("n", "-m", "two\nlines")
    await_age(store, "n", 100)
    done = store.run("run", "--overdue", "100ms", "--outcome-file", tmp_path / "outcome", *waiting, "n", "echo", "ran")
    assert (done.status, done.out, done.err.count("\n")) == (76, "", 1)
    assert re.match(rf"klock: n: overdue: held for more than 100ms by \S+ pid {holder.pid} \(sh\) since 2", done.err)
    assert json.loads((tmp_path / "outcome").read_text())["outcome"] == "overdue"
    assert holder.status is None and store.waiters("n") == 0


@pytest.mark.parametrize("lock", [["n"], ["--key", "app:k", "n"], ["--prefix", "other:", "n"]])
def test_the_command_in_the_message_ends_the_hold(store, lock):
    holder = store.hold(lock[-1], *lock[:-1])
    done = store.run("run", "--overdue", "1ms", *lock, "true")
    assert store.run(*shlex.split(done.err.split("to stop it: klock ")[1]), "--yes").status == 0
    assert holder.wait() == 79


def test_a_young_hold_is_only_busy(store):
    store.hold("n")
    for waiting in ["-n"], ["-w", "100ms"]:
        done = store.run("run", "--overdue", "1h", "-E", "0", *waiting, "n", "echo", "ran")
        assert (done.status, done.out, done.err) == (0, "", "")


@pytest.mark.deep
def test_waiters_give_up_when_a_later_holder_becomes_overdue(store):
    first = store.hold("n")
    (hanging,) = store.queue("n", 1, "sleep", "1000")
    waiter = store.start("run", "--overdue", f"{2 * SLOW}", "n", "echo", "ran")
    wait_until(lambda: store.waiters("n") == 2, what="queued")
    first.send(signal.SIGTERM)
    assert waiter.wait() == 76 and f"pid {hanging.pid} " in waiter.err
    assert store.state("n")["holders"][0]["held_ms"] >= 2000 * SLOW


@pytest.mark.deep
def test_a_queue_that_moves_is_never_overdue(store):
    first = store.hold("n")
    ahead = store.queue("n", 5, "sleep", f"{0.3 * SLOW}")
    first.send(signal.SIGTERM)
    first.wait()
    done = store.run("run", "--overdue", f"{SLOW}", "n", "echo", "ran")
    assert (done.status, done.out) == (0, "ran\n") and [one.wait() for one in ahead] == [0] * 5


@pytest.mark.parametrize("take", [("acquire", "--for", "1h", "n"), ("run", "--min-hold", "1h", "n", "true")])
def test_a_hold_with_a_planned_end_is_never_overdue(store, take):
    assert store.run(*take).status == 0
    assert store.run("run", "--overdue", "1ms", "-w", "300ms", "n", "true").status == 75


def test_a_lease_without_a_keeper_can_be_overdue(store):
    assert store.run("acquire", "--no-keeper", "--ttl", "1h", "n").status == 0
    assert store.run("run", "--overdue", "1ms", "n", "true").status == 76


def test_a_hold_of_unknown_age_is_never_overdue(on_redis, client):
    client.set("klock:n", "other")
    assert on_redis.run("run", "--overdue", "1ms", "-w", "300ms", "n", "true").status == 75


@pytest.mark.parametrize("held, wanted", [(["-s"], []), (["--slots", "2"], ["--slots", "2"])])
def test_the_oldest_of_several_holders_is_named(store, held, wanted):
    oldest = store.hold("n", *held, "--ttl", "1h")
    await_age(store, "n", 300)
    store.hold("n", *held)
    done = store.run("run", "-n", "--overdue", "300ms", *wanted, "n", "true")
    assert done.status == 76 and f"pid {oldest.pid} " in done.err


@pytest.mark.deep
def test_a_reader_is_not_in_the_way_of_a_slot(store):
    store.hold("n", "-s")
    await_age(store, "n", 1000 * SLOW)
    store.hold("n", "--slots", "1")
    assert store.run("run", "-n", "--overdue", f"{SLOW}", "--slots", "1", "n", "true").status == 75


def test_also_names_the_lock_that_is_overdue(store):
    store.hold("z")
    done = store.run("run", "--overdue", "1ms", "--also", "z", "a", "true")
    assert done.status == 76 and re.match(r"klock: z: overdue.* z\n", done.err) and store.is_free("a")


def test_acquire_and_the_configuration(store):
    pathlib.Path(store.directory, "klock.toml").write_text('overdue = "1ms"\n')
    store.env["KLOCK_CONFIG"] = "klock.toml"
    store.hold("n")
    script = shells.run(store, 'eval "$(klock acquire n)" || exit; echo ran')
    assert (script.status, script.out) == (76, "") and "overdue" in script.err
    assert store.run("run", "--overdue", "0", "-w", "100ms", "n", "true").status == 75


@pytest.mark.parametrize("line", ["klock flock --overdue 300ms f echo ran", "exec 8>f; klock flock --overdue 300ms 8",
                                  "sleep 0.3; klock flock -n -E 0 --overdue 300ms f echo ran"])
@pytest.mark.parametrize("other_host", [False, True])
def test_flock(on_redis, line, other_host):
    holder = script_up(on_redis, "klock flock f sh -c 'echo up; exec sleep 1000'")
    if other_host:
        pathlib.Path(on_redis.directory, "f").unlink()
    done = shells.run(on_redis, line)
    assert (done.status, done.out) == (76, "") and holds_for(lambda: holder.status is None, 0.05)
    assert on_redis.run(*shlex.split(done.err.split("to stop it: klock ")[1]), "--yes").status == 0
    assert holder.wait() == 79
