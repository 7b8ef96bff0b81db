# SPDX-License-Identifier: MIT
"""Nobody waits for his own caller, even where the environment got lost."""
import os
import re
import signal

import pytest
from support import shells
from support.proc import wait_until

CLEAN = 'env -i PATH="$PATH" HOME="$HOME" KLOCK_URL="$KLOCK_URL" KLOCK_TEST_MARK="$KLOCK_TEST_MARK"'
DROPPED = "env -u KLOCK_TOKEN -u KLOCK_HELD"
UNTIL_GO = "until test -e go; do sleep 0.02; done"


@pytest.mark.parametrize("outer, inner", [("n", "n"), ("n", "-n n"), ("--slots 1 n", "--slots 1 n"), ("--also n z", "--also n a")])
def test_a_run_joins_the_run_around_it(store, outer, inner):
    done = shells.run(store, f"klock run {outer} -- {CLEAN} klock run {inner} -- klock run -n {inner} -- klock check n")
    assert (done.status, done.err) == (0, "") and store.is_free("n")


def test_a_run_joins_the_shell_whose_variable_an_ancestor_has(store):
    done = shells.run(store, f'eval "$(klock acquire n)"; timeout 600 {CLEAN} klock run n -- echo in; true')
    assert (done.out, done.err) == ("in\n", "")


@pytest.mark.parametrize("how", ["", "exec"])
def test_a_run_that_finds_no_token_names_the_remedy(store, how):
    done = shells.run(store, f'eval "$(klock acquire n)"; {how} {CLEAN} klock run -E 0 n -- echo in; exit $?')
    assert (done.status, done.out) == (75, "") and "sudo --preserve-env=KLOCK_HELD" in done.err
    assert store.waiters("n") == 0


def test_the_caller_is_found_among_several_readers(store):
    for _ in range(2):
        store.hold("n", "-s")
    assert shells.run(store, f"klock run -s n -- {CLEAN} klock run n -- true").status == 78
    assert shells.run(store, "klock acquire -s n; klock acquire n; exit $?").status == 75


@pytest.mark.parametrize("inner, status", [("run -s n true", 0), ("acquire -s n", 75)])
def test_a_reader_does_not_queue_behind_a_writer_who_waits_for_its_caller(store, inner, status):
    outer = store.hold("n", "-s", command=f"{UNTIL_GO}; {CLEAN} {store.path} {inner}; exit $?")
    (writer,) = store.queue("n", 1)
    store.let("go")
    assert (outer.wait(), writer.wait()) == (status, 0)


@pytest.mark.deep
@pytest.mark.parametrize("inner, status", [("run --slots 1 n true", 0), ("acquire --slots 1 n", 75)])
def test_the_caller_is_found_from_the_end_of_a_long_queue(store, inner, status):
    outer = store.hold("n", "--slots", "1", command=f"{UNTIL_GO}; {CLEAN} {store.path} {inner}; exit $?")
    waiters = store.queue("n", 20, options=["--slots", "1"])
    store.let("go")
    assert (outer.wait(), {waiter.wait() for waiter in waiters}) == (status, {0})


def test_the_slot_of_a_stranger_is_waited_for(store):
    stranger = store.hold("n", "--slots", "2")
    script = shells.start(store, "for i in 1 2 3; do klock acquire --slots 2 n >/dev/null; echo $?; done")
    wait_until(lambda: store.waiters("n"), what="the second waits")
    stranger.send(signal.SIGTERM)
    assert (script.wait(), script.out) == (0, "0\n0\n75\n")


@pytest.mark.parametrize("first", ["klock acquire n >/dev/null", 'eval "$(klock acquire n)"; unset KLOCK_TOKEN KLOCK_HELD'])
def test_a_hold_that_was_thrown_away_ends_with_its_shell_when_the_named_keeper_is_killed(store, first):
    script = shells.start(store, first + '; eval "$(klock acquire n)"; echo $?; read -r line; true')
    assert wait_until(lambda: script.out, what="refused") == "75\n" and "holds it already" in script.err
    named = int(re.search(r"kill (\d+)", script.err)[1])
    assert named == shells.keeper(store)
    os.kill(named, signal.SIGTERM)
    wait_until(lambda: store.is_free("n"), what="released")
    assert script.wait() == 143


@pytest.mark.parametrize("before", ["klock run n --", f"klock run -s n -- {CLEAN}", 'eval "$(klock acquire n)";'])
def test_wait_does_not_wait_for_its_caller(store, before):
    done = shells.run(store, before + " klock wait n; exit $?")
    assert done.status == 75 and "holds it already" in done.err


@pytest.mark.parametrize("text", [
    f'eval "$(klock acquire n)"; {CLEAN} klock run -v n echo second & WORK',
    'eval "$(klock acquire n)"; klock wait -v n && echo second & WORK',
    f"klock run n -c '{DROPPED} setsid klock run -v n echo second & WORK'",
    '(until test -e held; do sleep 0.02; done; env --default-signal klock run -v n echo second) &'
    ' eval "$(klock acquire n)"; touch held; WORK'])
def test_a_contender_in_the_background_waits_for_the_lock(store, text):
    script = shells.start(store, text.replace("WORK", UNTIL_GO + "; echo first"), "dash", preexec_fn=shells.in_the_foreground)
    wait_until(lambda: "waiting for" in script.err, what="it waits")
    store.let("go")
    wait_until(lambda: script.out == "first\nsecond\n", what="one after the other")


def test_a_nested_run_without_tokens_finds_it_busy_but_does_not_hang(store):
    assert shells.run(store, f"klock run n -- {DROPPED} klock run -n n true").status == 75
    assert shells.run(store, f"klock run n -- {DROPPED} klock run n true").status == 0


@pytest.mark.parametrize("start", ["timeout 1h", "env --default-signal"])
def test_a_follow_up_that_joins_although_its_tokens_are_unset_says_so(store, start):
    done = shells.run(store, f"klock run n bash -c '{DROPPED} {start} klock run n touch go & {UNTIL_GO}; wait'")
    assert done.status == 0 and "KLOCK_HELD is unset, but this run joins" in done.err


@pytest.mark.parametrize("start, status", [("setsid -f", "75"), ("touch go; setsid -w", "0"), ("sh -c '\"$@\" &' sh", "0")])
def test_a_daemon_of_a_script_is_a_stranger(store, start, status):
    daemon = f"{UNTIL_GO}; {CLEAN} klock run -n n true; echo $? >status"
    script = f'eval "$(klock acquire n)"; {start} sh -c "$DAEMON"; touch go; until test -s status; do sleep 0.02; done; cat status'
    assert shells.run(store, script, env={"DAEMON": daemon}).out.strip() == status


@pytest.mark.parametrize("start, status", [("setsid -f", "75"), ("setsid -w sh -c '\"$@\" &' sh", "75"),
                                           ("setsid -f nohup", "0"), ("sh -c '\"$@\" &' sh", "0")])
def test_a_daemon_that_is_started_during_maintenance_is_a_stranger(store, start, status):
    daemon = f"{UNTIL_GO}; {CLEAN} klock run -n n true; echo $? >status"
    script = f'eval "$(klock acquire --for 1h n)"; {start} sh -c "$DAEMON"; touch go'
    script += "; until test -s status; do sleep 0.02; done; cat status"
    assert shells.run(store, script, env={"DAEMON": daemon}).out.strip() == status


@pytest.mark.parametrize("tree, status", [("", "75"), ("--tree", "0")])
def test_a_daemon_of_the_run_is_a_stranger_unless_it_is_waited_for(store, tree, status):
    daemon = f"{UNTIL_GO}; {CLEAN} klock run -n n true; echo $? >status"
    command = 'setsid -f sh -c "$DAEMON"; touch go; until test -s status; do sleep 0.02; done; cat status'
    assert shells.run(store, f"klock run {tree} n -c '{command}'", env={"DAEMON": daemon}).out.strip() == status
