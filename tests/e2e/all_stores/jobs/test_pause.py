# SPDX-License-Identifier: MIT
"""`klock pause` and `klock resume` on every store."""
import re

from support import every_kind, shells
from support.every_kind import KINDS, on
from support.independent import Independent
from support.proc import holds_for, wait_until
from support.records import jobs, pause, story
from support.runner import SHORT_LEASE, let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")
with_all_options = on(*KINDS, "postgres", but=["plain", "redlock"])
TOLD = r"paused by .+@\S+ until .*wrong prices"


@everywhere
def test_nobody_gets_a_paused_lock_or_waits_for_it(anywhere):
    anywhere.run("run", "--expect", "1ms", "n", "true")
    pause(anywhere)
    for words in ["run", "n", "echo", "ran"], ["run", "-n", "n", "echo", "ran"], ["acquire", "--for", "1h", "n"]:
        done = anywhere.run(*words)
        assert done.status == 75 and "ran" not in done.out and re.search(TOLD, done.err), done.err
    silent = anywhere.run("run", "-n", "-E", "0", "n", "echo", "ran")
    assert (silent.status, silent.out, silent.err) == (0, "", "")
    assert re.search(TOLD, anywhere.admin.run("status", "n").out) and "paused" in anywhere.run("run", "--dry-run", "n", "true").out
    assert story(anywhere) == ["paused", "exit 0"] and anywhere.run("jobs", "--check").status == 0
    assert list(jobs(anywhere)["n"]["paused"]) == ["by", "until", "message"]
    assert [anywhere.run("resume", "n").status for _ in range(2)] == [0, 1]
    assert anywhere.run("run", "-n", "n", "true").status == 0
    assert re.search(r"  paused .*wrong prices(.*\n)+.*  resumed ", anywhere.admin.run("log", "n").out)


@everywhere
def test_a_pause_needs_no_run_and_ends_by_itself(anywhere):
    pause(anywhere)
    assert story(anywhere) == ["paused"]
    pause(anywhere, time="50ms")
    wait_until(lambda: not jobs(anywhere), what="the pause is over")
    assert anywhere.run("resume", "n").status == 1 and anywhere.run("run", "n", "true").status == 0


@everywhere
def test_the_holder_goes_on_and_earlier_waiters_give_up(anywhere, kind):
    join = "" if kind == "plain" else f"{anywhere.path} run n"  # A nested run needs scripts.
    nested = f"until {anywhere.path} jobs | grep -q paused; do sleep 0.05; done; {join} echo nested; exec sleep 1000"
    holder = anywhere.hold("n", *SHORT_LEASE, command=nested)
    waiters = [anywhere.start("run", "-v", "n", "echo", "ran") for _ in range(3)]
    wait_until(lambda: all("waiting" in waiter.err for waiter in waiters), timeout=10, what="they wait")
    pause(anywhere)
    wait_until(lambda: "nested" in holder.out, timeout=10, what="the nested run has joined")
    assert anywhere.run("run", "n", "true").status == 75
    let_go(holder)
    assert [(waiter.wait(), waiter.out) for waiter in waiters] == [(75, "")] * 3
    assert anywhere.run("resume", "n").status == 0 and anywhere.run("run", "-n", "n", "true").status == 0


@everywhere
def test_renewals_and_the_release_leave_a_pause_alone(anywhere):
    script = 'eval "$(klock acquire n)" && klock pause n --for 1h && klock renew n && klock check n && klock release n'
    assert shells.run(anywhere, script).status == 0 and anywhere.run("run", "n", "true").status == 75


@with_all_options
def test_no_option_gets_past_a_pause(anywhere):
    holder = anywhere.hold("n", "--replace")
    pause(anywhere)
    assert anywhere.run("run", "--replace", "n", "true").status == 75
    let_go(holder)
    for words in (["-s", "n"], ["--slots", "2", "n"], ["--latest", "n"], ["--also", "n", "m"], ["--once", "k", "n"],
                  ["--one-of", "0-3", "n"], ["--if-unavailable", "run", "n"]):
        assert anywhere.run("run", *words, "true").status == 75, words
    assert anywhere.run("list", "--names").out == ""


@with_all_options
def test_a_pool_leaves_out_a_paused_item_and_its_waiter_obeys_a_pause(anywhere):
    pause(anywhere, "gpu:0")
    holder = anywhere.hold("gpu", "--one-of", "0-1")
    waiter = anywhere.start("run", "--one-of", "0-1", "gpu", "true")
    wait_until(lambda: anywhere.waiters("gpu:1"), what="it waits")
    pause(anywhere, "gpu")
    let_go(holder)
    assert waiter.wait() == 75 and re.search(TOLD, waiter.err)


@everywhere
def test_only_flock_with_a_descriptor_waits_for_the_end(anywhere):
    holder = anywhere.start("flock", "f", "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: holder.out, what="it holds")
    pause(anywhere, "./f")
    assert anywhere.run("flock", "f", "true").status == 1
    let_go(holder)
    done = anywhere.run("flock", "-E", "7", "f", "true")
    assert (done.status, done.err) == (7, "") and re.search(TOLD, anywhere.run("flock", "--verbose", "f", "true").err)
    script = shells.start(anywhere, "exec 9>f; klock flock -n 9 || klock flock -w 100 9 || echo refused; klock flock 9 && echo ran")
    wait_until(lambda: script.out, timeout=10, what="two have given up")
    assert holds_for(lambda: script.out == "refused\n", 0.3)
    assert anywhere.run("resume", "./f").status == 0 and (script.wait(), script.out) == (0, "refused\nran\n")


@on("local", "redis", "postgres")
def test_force_release_says_who_starts_next(anywhere):
    anywhere.hold("n")
    (waiter,) = anywhere.queue("n", 1)
    said = anywhere.run("force-release", "--yes", "n").err
    assert re.search(f"pid {waiter.pid} .*will start next.*klock pause n .*\n.*has ended", said)


def test_a_pause_on_the_default_store_belongs_to_its_user(host):
    assert "only for the user nobody" in host.nobody.run("pause", "n", "--for", "1h").err
    assert host.root.run("jobs").out == "" and host.root.run("run", "n", "true").status == 0


def test_a_redlock_needs_a_majority(make_klock, tmp_path, request):
    site = Independent(tmp_path, 3)
    request.addfinalizer(site.end)
    klock = make_klock(site.url)
    site.servers[0].kill()
    pause(klock)
    site.servers[0].start()
    assert klock.run("run", "n", "true").status == 75
    site.servers[1].kill()
    assert klock.run("run", "-n", "n", "echo", "ran").out == ""
    site.servers[2].kill()
    for words in ["pause", "--for", "1h"], ["resume"]:
        assert klock.run(*words, "--store-timeout", "1", "n").status == 69


def test_wrong_usage(on_local):
    for line in ("pause n", "pause --for 1h", "pause n --for 0", "pause --key k n m --for 1h", "resume", "jobs --forget", "jobs --forget a b",
                 "jobs --check --json", "run --expect soon n true", "flock --expect 1h 0", "flock --job j 0", "flock --output o 0",
                 "run --job a{ n true", "jobs --failed --forget", "pause n --for 1h -w soon"):
        assert on_local.run(*line.split()).status == 64, line
