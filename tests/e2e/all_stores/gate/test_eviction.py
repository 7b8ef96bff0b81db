# SPDX-License-Identifier: MIT
"""A Redis that has evicted keys gives no lock, and a throttled login is an outage."""
import contextlib

import pytest
from support import each, shells
from support.clusters import Cluster
from support.independent import Independent
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import holds_for, wait_until
from support.runner import let_go
from support.sentinels import Sentinels
from support.servers import FalseServer, answering, evict


def test_a_server_that_may_evict_but_never_has_gives_locks(make_redis, make_klock):
    done = make_klock(make_redis("--maxmemory", "50mb", "--maxmemory-policy", "allkeys-lru").url).run("run", "n", "echo", "ran")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


@pytest.mark.every_case
@pytest.mark.parametrize("line", [
    "klock run n echo ran", "klock run -n -q n echo ran", "klock run -s n echo ran", "klock run --once k n echo ran",
    "klock run --one-of a,b n echo ran", "klock run --if-unavailable run n echo ran", "klock run --if-unavailable wait n echo ran",
    "klock run --dry-run n true >/dev/null", "echo a | klock each n /bin/echo", "klock acquire n >/dev/null", "klock flock f echo ran",
    "klock flock -n 9 9>f"])
def test_no_work_starts_after_an_eviction(on_redis, redis, line):
    assert on_redis.run("run", "n", "true").status == 0
    evict(redis)
    done = shells.run(on_redis, line)
    assert (done.status, done.out) == (78, "") and "noeviction" in done.err and "allow-eviction" in done.err
    assert "klock dump" in done.err and on_redis.is_free("n")


@pytest.mark.every_case
@pytest.mark.parametrize("line", ["klock run --allow-eviction n true", "KLOCK_ALLOW_EVICTION=true klock run n true",
                                  "echo a | KLOCK_ALLOW_EVICTION=1 klock each n true",
                                  "echo 'allow-eviction = true' >t; klock flock --config t f true"])
def test_allow_eviction_is_a_way_out(on_redis, redis, line):
    evict(redis)
    done = shells.run(on_redis, line)
    assert (done.status, done.err) == (0, "")


def test_a_bare_flock_9_waits_until_the_policy_is_noeviction(on_redis, redis):
    evict(redis)
    script = shells.start(on_redis, "klock flock --if-unavailable local 9 9>f")
    wait_until(lambda: "noeviction" in script.err, what="it says why it waits")
    assert holds_for(lambda: script.status is None, 0.3)
    redis.client().config_set("maxmemory-policy", "noeviction")
    assert (script.wait(), on_redis.run("run", "n", "true").status) == (0, 0)


def test_a_running_script_goes_on_but_its_waiter_gets_no_lock(on_redis, redis):
    script = shells.start(on_redis, 'eval "$(klock acquire n)"; echo up; read -r _; '
                                    "klock run n echo nested && klock renew n && klock check n && klock release n")
    wait_until(lambda: script.out, what="the script holds")
    (waiter,) = on_redis.queue("n", 1, "echo", "ran")
    evict(redis)
    assert (shells.finish(script), script.out, waiter.wait(), waiter.out) == (0, "up\nnested\n", 78, "")
    assert on_redis.is_free("n")


def test_a_running_call_starts_no_further_item(on_redis, redis):
    call = each.await_output(each.start(on_redis, "ab", "-c", each.GATED), "a")
    evict(redis)
    on_redis.let("a")
    assert (call.wait(), call.out, each.states(on_redis, "ab")) == (78, "a\n", ["done", "pending"])


def test_the_check_is_left_out_without_scripts_or_info(make_redis, make_klock):
    server = make_redis(*WITHOUT_SCRIPTS, "--user", "blind", "on", ">pw", "~*", "&*", "+@all", "-info")
    evict(server)
    for url in without_scripts(server), without_scripts(server).replace("plain", "blind"):
        assert make_klock(url).run("run", "n", "true").status == 0


@pytest.mark.parametrize("kind, make", [("sentinel", Sentinels), ("cluster", Cluster), ("redlock", lambda path: Independent(path, 3))])
def test_several_servers_refuse_too(make_klock, tmp_path, kind, make):
    with contextlib.ExitStack() as ends:
        ends.callback((site := make(tmp_path)).end)
        klock = make_klock(site.url)
        if kind == "redlock":
            evict(site.servers[0])
            let_go(klock.hold("n"))
        evict(site.servers[1] if kind == "redlock" else site.master_of("klock:n") if kind == "cluster" else site.master())
        assert [klock.run("run", *options, "n", "true").status for options in ((), ["--allow-eviction"])] == [78, 0]


@pytest.mark.parametrize("words", ["service is not available", "IAM Authentication service is not available",
                                   "Exceeded limit of IAM Authentication requests"])
def test_a_throttled_login_is_an_outage(make_klock, words):
    with FalseServer(answering(f"-ERR {words}\r\n".encode())) as server:
        klock = make_klock(server.url.replace("//", "//:token@"))
        done = klock.run("run", "--store-timeout", "0.3", "n", "echo", "ran")
        assert (done.status, done.out) == (69, "") and "password" not in done.err
        waiter = klock.start("run", "--store-timeout", "0.3", "--if-unavailable", "wait", "n", "true")
        wait_until(lambda: "waiting for it" in waiter.err, what="it waits")


def test_a_server_without_a_limit_on_its_memory_gives_locks_after_an_eviction(on_redis, redis):
    evict(redis)
    assert on_redis.run("run", "n", "true").status == 78
    redis.client().config_set("maxmemory", 0)
    assert (on_redis.run("run", "n", "true").status, each.run(on_redis, "a", "true").status) == (0, 0)
