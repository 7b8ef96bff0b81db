# SPDX-License-Identifier: MIT
"""`klock force-release` with several names and with patterns."""
import os
import pty
import signal

import pytest
from support import each, every_kind, shells
from support.every_kind import KINDS, on
from support.proc import wait_until
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
everywhere = on("local", "redis", "postgres", *(kind for kind in KINDS if kind not in ("local", "redis")))


def force(klock, *words):
    return klock.run("force-release", "--yes", *words)


def held(klock):
    return klock.run("list", "--names").out.split()


class Question:
    """force-release on a terminal, up to its question."""

    def __init__(self, klock, *words):
        self._terminal, side = pty.openpty()
        self.call = klock.start("force-release", *words, stdin=side, stderr=os.fdopen(side, "wb"))
        self.text = ""
        while "[y/N]" not in self.text:
            self.text += os.read(self._terminal, 4096).decode()

    def answer(self, word):
        os.write(self._terminal, word.encode() + b"\n")
        status = self.call.wait()
        os.close(self._terminal)
        return status


@everywhere
def test_names_and_patterns_stop_their_holders_and_no_others(anywhere):
    holders = [anywhere.hold(name) for name in ("feed:a", "feed:b", "mail")]
    anywhere.hold("other")
    done = force(anywhere.admin, "--reason", "stuck", "feed:*", "mail", "feed:a", "*il", "mail")
    assert done.status == 0 and done.err.count("held by") == done.err.count("the hold has ended") == 3, done.err
    assert [holder.wait() for holder in holders] == [79] * 3 and all("stuck" in holder.err for holder in holders)
    assert held(anywhere.admin) == ["other"]


@three_kinds
def test_it_asks_once_and_stops_only_the_holds_that_it_has_shown(anywhere):
    first, second = anywhere.hold("feed:a"), anywhere.hold("feed:b")
    question = Question(anywhere, "feed:*")
    assert f"pid {first.pid} " in question.text and f"pid {second.pid} " in question.text and "these 2 holders" in question.text
    assert question.answer("n") == 1 and held(anywhere) == ["feed:a", "feed:b"]
    question = Question(anywhere, "feed:*")
    let_go(first)
    later = [anywhere.hold("feed:a"), anywhere.hold("feed:c")]
    assert (question.answer("y"), second.wait()) == (0, 79)
    assert held(anywhere) == ["feed:a", "feed:c"] and [holder.status for holder in later] == [None] * 2


@three_kinds
def test_all_are_asked_before_it_waits(anywhere):
    holders = [anywhere.hold(name, "-k", "30", command=f"trap 'touch {name}; until test -e {other}; do sleep 0.02; done; exit' TERM; "
                                                       "sleep 1000 & wait") for name, other in ("ab", "ba")]
    assert force(anywhere, "a", "b").status == 0 and [holder.wait() for holder in holders] == [79, 79]
    assert not any("SIGKILL" in holder.err for holder in holders)


@three_kinds
def test_a_frozen_holder_gives_75_and_does_not_protect_the_others(anywhere):
    frozen, other = anywhere.hold("a"), anywhere.hold("b")
    frozen.send(signal.SIGSTOP)
    call = anywhere.start("force-release", "--yes", "-w", "1h", "a", "b")
    assert other.wait() == 79 and call.status is None
    done = force(anywhere, "-w", "0", "a", "b", "c")
    assert done.status == 75 and "a: its holder has not let go in time" in done.err
    frozen.send(signal.SIGCONT)
    assert (call.wait(), frozen.wait()) == (0, 79)


@three_kinds
def test_the_status_is_1_only_if_no_argument_has_a_hold(anywhere):
    holder = anywhere.hold("a")
    done = force(anywhere, "b", "c:*")
    assert done.status == 1 and "b: nobody holds it" in done.err and "c:*: no held lock matches" in done.err
    assert force(anywhere, "b", "a", "c:*").status == 0 and holder.wait() == 79


@three_kinds
def test_a_pattern_leaves_out_timed_holds_but_a_name_ends_them(anywhere):
    assert anywhere.run("acquire", "--for", "1h", "feed:broken").status == 0
    assert anywhere.run("run", "--min-hold", "1h", "feed:done", "true").status == 0
    holder = anywhere.hold("feed:a")
    done = force(anywhere, "feed:*")
    assert (done.status, holder.wait(), done.err.count("left out")) == (0, 79, 2)
    assert force(anywhere, "feed:*").status == 1 and held(anywhere) == ["feed:broken", "feed:done"]
    assert force(anywhere, "feed:*", "feed:broken").status == 0 and held(anywhere) == ["feed:done"]


@three_kinds
@pytest.mark.every_case
@pytest.mark.parametrize("line", [
    "klock run own {}", "klock run --also more own klock run inner {}", "echo a | klock each own {}",
    'eval "$(klock acquire own)"; {}; exit $?', "exec 9>f; klock flock 9; {}; exit $?", "klock flock f {}",
    'klock run own env -u KLOCK_HELD -u KLOCK_TOKEN -u KLOCK_PLACES {}', 'eval "$(klock acquire --no-keeper own)"; {} && klock release own'])
def test_a_pattern_leaves_out_the_holds_of_its_callers(anywhere, line):
    holder = anywhere.hold("stuck")
    done = shells.run(anywhere, line.format("klock force-release --yes '*'"))
    assert (done.status, holder.wait()) == (0, 79) and "runs under its hold" in done.err, done.err


@three_kinds
def test_a_pattern_leaves_out_the_lock_of_plain_flock(anywhere):
    plain = anywhere.start_program("flock", "-F", "f1", "sh", "-c", "echo up; exec sleep 1000")
    ours = anywhere.start("flock", "f2", "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: plain.out and ours.out, what="both hold")
    assert force(anywhere, "./f*").status == 0 and (plain.status, ours.wait()) == (None, 79)


def test_more_locks_need_no_more_logins_to_redis(on_redis, client):
    def logins_to_release(count):
        for number in range(count):
            assert on_redis.run("acquire", "--no-keeper", f"n:{number}").status == 0
        before = client.info("stats")["total_connections_received"]
        assert force(on_redis, "n:*").status == 0
        return client.info("stats")["total_connections_received"] - before

    assert logins_to_release(5) == logins_to_release(1) and held(on_redis) == []


def test_a_pattern_leaves_out_the_key_of_another_program(on_redis, client):
    client.set("klock:app:1", "theirs")
    waiter, holder = on_redis.queue_for("klock:app:1"), on_redis.hold("app:2", "--key", "elsewhere")
    done = force(on_redis, "app:*")
    assert (done.status, holder.wait(), waiter.status) == (0, 79, None) and client.exists("klock:app:1")


@three_kinds
def test_only_a_star_makes_a_pattern_and_not_in_the_name_of_a_held_lock(anywhere):
    anywhere.hold("a1")
    script = shells.hold(anywhere, "'a*'")
    done = force(anywhere, "a?", "a[12]")
    assert (done.status, done.err.count("only a * makes a pattern")) == (1, 2)
    assert force(anywhere, "--id", script.token[:12], "a*").status == 0 and held(anywhere) == ["a1"]


@three_kinds
def test_wrong_usage_ends_no_hold(anywhere):
    anywhere.hold("a")
    for option in ["--id", "0"], ["--now"], ["--stale"]:
        for names in ["a", "b"], ["a*"]:
            done = force(anywhere, *option, *names)
            assert done.status == 64 and option[0] in done.err
    for words in ["--key", "k", "a", "b"], ["a", "b c"], ["a", ""], []:
        assert force(anywhere, *words).status == 64
    assert held(anywhere) == ["a"]


@three_kinds
def test_a_pattern_ends_a_batch_with_its_items(anywhere):
    call = each.await_output(each.start(anywhere, "abcd", "-P", "2", "-c", each.GATED), "ab")
    assert force(anywhere, "n*").status == 0 and call.wait() == 79 and held(anywhere) == []
    assert each.states(anywhere, "abcd") == ["pending"] * 4


def test_root_frees_the_jobs_of_all_users_and_a_user_only_its_own(host):
    assert host.daemon.run("acquire", "--for", "1h", "feed:broken").status == 0
    holders = [host.daemon.hold("feed:a"), host.nobody.hold("feed:b"), host.root.hold("feed:c")]
    assert force(host.nobody, "feed:*").status == 77 and holders[1].wait() == 79
    assert held(host.root) == ["feed:a", "feed:broken", "feed:c"]
    assert force(host.root, "feed:*").status == 0 and [holder.wait() for holder in holders] == [79] * 3
    assert held(host.root) == ["feed:broken"]
