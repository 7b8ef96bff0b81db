# SPDX-License-Identifier: MIT
"""Names that look the same are one lock, and a mark that is stored under the typed spelling is found."""
import json
import re

from support.runner import lock_files

NORMAL, PASTED, OTHER = "caf\u00e9", "ca\u00adfe\u0301", "\u200bcaf\u00e9"
# With --key a mark is stored under the name and the key as they are typed.
OLD = ("--key", "klock:" + PASTED)


def lease(store, *words):
    """The environment of a shell that has acquired."""
    done = store.run("acquire", "--no-keeper", "--ttl", "5m", *words)
    assert done.status == 0, done.err
    return {"KLOCK_TOKEN": re.search("[0-9a-f]{32}", done.out)[0]}


def assert_taken(store, name):
    for words in (("run", "-n", name, "true"), ("run", "-n", "--also", name, "n", "true"), ("acquire", "-n", name),
                  ("wait", "-w", "0", name)):
        done = store.run(*words)
        assert done.status == 75 and "busy" in done.err and "klock: n:" not in done.err, words
    assert store.state(name)["state"] == "held"


def test_every_spelling_is_the_same_lock(store):
    shell = lease(store, PASTED)
    assert_taken(store, NORMAL)
    assert_taken(store, OTHER)
    for words in (("list",), ("log",), ("stats",), ("watch", "--once")):
        assert NORMAL in store.run(*words, PASTED + "*").out, words
    assert store.run("run", "-n", *OLD, PASTED, "true").status == 0, "--key is exact"
    for command, name in (("check", NORMAL), ("renew", OTHER), ("release", PASTED)):
        assert store.run(command, name, env=shell).status == 0, command
    lease(store, NORMAL)
    assert store.run("force-release", "--yes", PASTED).status == 0
    assert store.is_free(NORMAL)


def test_nobody_waits_for_an_own_hold_in_another_spelling(store):
    done = store.run("run", "--also", OTHER, "--unless", f"! {store.path} check {OTHER}", NORMAL, "--",
                     store.path, "run", PASTED, "printenv", "KLOCK_NAME")
    assert (done.status, done.out, done.err) == (0, PASTED + "\n", "")


def test_work_is_done_once_in_any_spelling(store):
    assert store.run("run", "--once", PASTED, PASTED, "echo", "ran").out == "ran\n"
    assert store.run("run", "--once", NORMAL, OTHER, "echo", "ran").out == ""
    assert [store.run("once", what, NORMAL, OTHER).status for what in ("show", "clear", "show")] == [0, 0, 1]


def test_odd_names_go_on(store):
    for name in ("\u00ad", "\u00ad-n", "a{\u00ad}", "\U0001d160" * 50):
        done = store.run("run", "--once", name, name, "-c", f'{store.path} check "$KLOCK_NAME" && {store.path} list --json')
        assert (done.status, done.err, len(json.loads(done.out))) == (0, "", 1), ascii(name)


def test_an_old_mark_counts(store):
    store.run("run", "--once", PASTED, *OLD, PASTED, "true")
    assert store.run("run", "--once", PASTED, "--skip-exit-code", "9", PASTED, "true").status == 9
    assert [store.run("once", what, PASTED, PASTED).status for what in ("show", "clear", "show")] == [0, 0, 1]


def test_an_old_mark_skips_the_work_although_the_lock_is_busy(store):
    store.run("run", "--once", PASTED, *OLD, PASTED, "true")
    store.hold(NORMAL)
    assert store.run("run", "-n", "--once", PASTED, "--skip-exit-code", "9", PASTED, "true").status == 9


def test_an_old_mark_that_is_made_while_we_wait_counts(store):
    store.hold("n", "--key", "klock:n", "--once", PASTED, command="until test -e go; do sleep 0.02; done")
    [waiter] = store.queue("n", 1, "echo", "ran", options=("--once", PASTED))
    store.let("go")
    assert (waiter.wait(), waiter.out) == (0, "")
    assert store.is_free("n")


def test_a_store_that_is_away_is_done_without(make_klock, tmp_path):
    done = make_klock(f"unix://{tmp_path}/none").run("run", "--if-unavailable", "run", PASTED, "echo", "ran")
    assert (done.status, done.out) == (0, "ran\n")


def test_a_long_message_is_cut_between_characters(store):
    held = store.run("run", "--once", "k", "-m", "x" + "\U0001f512" * 400, "n", store.path, "status", "--json", "n")
    for shown in (held, store.run("log", "--json"), store.run("once", "show", "--json", "n", "k")):
        message = json.loads(re.search('"message": ?("[^"]*")', shown.out)[1])
        assert re.fullmatch("x\U0001f512{1,249}\\.{3}", message)


def test_files_have_the_names_that_the_first_release_gives_them(on_local, local_directory):
    """Else two releases on one host would not exclude each other."""
    accents, slashes = "klock:" + "%C3%A9" * 35 + "%~", "klock:" + "%2F" * 70 + "%~"
    for name in ("\u00e9" * 100, "/" * 81 + "x", "/" * 81 + "xy"):
        on_local.run("run", "--once", "k", name, "true")
        lease(on_local, name)
    assert set(lock_files(local_directory)) == {
        accents + "8B75808D1917109DA72455E3FC92FF5B.lock", accents + "EA4A790699963F9A38704E9FCA91F5D8.once",
        "klock:" + "%2F" * 81 + "x.lock", slashes + "7C6BABFCEE26B769A949CAA5297E801F.lock",
        slashes + "51F439FBE79652560813AE3BD0FF460C.once", slashes + "902640C8AA7E51D125D6A2A5810F03CB.once"}
