# SPDX-License-Identifier: MIT
"""Every feature once on every store. The other files go into the details, mostly on this host and on one Redis."""
import contextlib
import functools
import json
import signal
import uuid

import pytest
from postgres import PgBouncer, Postgres
from support import each, flock, shells
from support.certificates import Authority
from support.every_kind import MAKERS
from support.ports import free_port
from support.proc import SLOW, alive, wait_until
from support.runner import let_go
from support.sentinels import NAME
from support.servers import RedisServer

SCHEMES = {"local": "local:", "redis": "redis://127.0.0.1:", "unix": "unix://", "tls": "rediss://127.0.0.1:",
           "sentinel": "redis-sentinel://127.0.0.1:", "cluster": "redis-cluster://127.0.0.1:",
           "redlock": "redlock://127.0.0.1:", "postgres": "postgres://app@127.0.0.1:", "pgbouncer": "postgres://app@127.0.0.1:"}

pytestmark = pytest.mark.every_case
everywhere = pytest.mark.parametrize("kind", SCHEMES)
# That a Redlock refuses these is shown in redis_setups/test_redlock.py.
but_on_redlock = pytest.mark.parametrize("kind", [kind for kind in SCHEMES if kind != "redlock"])


@pytest.fixture(scope="module")
def environments(tmp_path_factory):
    """environments(kind) -> how klock gets to the servers of that kind, which are started at the first use."""
    with contextlib.ExitStack() as ends:

        def redis_server(**options):
            server = RedisServer(tmp_path_factory.mktemp("redis"), **options)
            ends.callback(server.kill)
            return server

        @functools.cache
        def environment(kind):
            if kind in ("redis", "unix"):
                return {"KLOCK_URL": redis_server().url if kind == "redis" else redis_server().unix_url}
            if kind == "tls":
                authority = Authority(tmp_path_factory.mktemp("tls") / "authority")
                authority.sign("server")
                return {"KLOCK_URL": redis_server(tls=authority.options()).tls_url, "KLOCK_TLS_CA": str(authority.ca)}
            site = PgBouncer(ends.enter_context(Postgres())) if kind == "pgbouncer" else MAKERS[kind](tmp_path_factory.mktemp(kind))
            ends.callback(site.end)
            return {"KLOCK_URL": site.url}

        yield environment


@pytest.fixture
def store(kind, environments, on_local):
    """The tests share the servers; each has a prefix of its own."""
    if kind != "local":
        on_local.env.update(environments(kind), KLOCK_PREFIX=f"{uuid.uuid4().hex}:")
    on_local.patience = 40  # see redis_setups/test_redlock.py
    return on_local


@everywhere
def test_a_hung_holder_is_overdue(store):
    holder = store.hold("n")
    assert store.run("run", "-n", "--overdue", "1h", "n", "--", "true").status == 75
    for waiting in [], ["-n", "-E", "0"]:
        done = store.run("run", "--overdue", "300ms", *waiting, "n", "--", "true")
        assert done.status == 76 and f"pid {holder.pid} " in done.err
    let_go(holder)


@everywhere
def test_a_stuck_holder_is_seen_and_freed(store, kind):
    holder = store.hold("n", "-m", "weekly")
    busy = store.run("run", "-n", "n", "--", "true")
    assert busy.status == 75 and "weekly" in busy.err
    assert store.run("run", "-w", "100ms", "-E", "9", "n", "--", "true").status == 9
    assert store.run("wait", "-w", "0", "n").status == 75
    state = store.state("n")
    assert state["holders"][0]["pid"] == holder.pid and state["store"].startswith(SCHEMES[kind])
    assert kind != "sentinel" or state["store"].endswith("/" + NAME)
    assert store.run("list", "--names").out == "n\n" and str(holder.pid) in store.run("watch", "--once").out
    waiter = store.start("run", "n", "--", "true")
    assert store.run("force-release", "--yes", "--reason", "stuck", "n").status == 0
    assert holder.wait() == 79 and "stuck" in holder.err and waiter.wait(40) == 0
    assert store.run("wait", "n").status == 0
    events = [json.loads(line)["event"] for line in store.run("log", "--json", "n").out.splitlines()]
    assert events.count("acquired") == 2 and "forced" in events and "waiting" in events
    counted = json.loads(store.run("stats", "--json", "n").out)[0]
    assert (counted["acquired"], counted["forced"]) == (2, 1)


@but_on_redlock
def test_the_queue(store, sections):
    holder = store.hold("n")
    waiters = store.queue("n", 2, *sections.command("{}", 1))
    assert store.waiters("n") == 2 and "2" in store.run("list").out.splitlines()[1].split()
    assert store.run("run", "--max-waiters", "2", "n", "--", "true").status == 75
    let_go(holder)
    assert [waiter.wait() for waiter in waiters] == [0, 0]
    assert [section.id for section in sections.check()] == ["0", "1"]


@but_on_redlock
def test_readers_and_slots(store):
    reader = store.hold("r", "-s")
    assert store.run("run", "-s", "r", "--", "true").status == 0
    assert store.run("run", "-n", "r", "--", "true").status == 75
    let_go(reader)
    first, _ = store.hold("s", "--slots", "2"), store.hold("s", "--slots", "2")
    assert store.run("run", "-n", "--slots", "2", "s", "--", "true").status == 75
    let_go(first)
    assert store.run("run", "-n", "--slots", "2", "s", "--", "true").status == 0


@everywhere
@pytest.mark.parametrize("line", ["exec 9>f; klock flock 9", "klock flock f sh -c 'cat <&7 &' 7<&0", "exec 9>f; klock flock --fd 9 true"])
def test_flock(store, line):
    script = flock.script_up(store, f"{line} && echo up; cat")
    assert flock.in_store(store) == [flock.name_of(store)] and store.run("flock", "-n", "f", "true").status == 1
    assert shells.finish(script) == 0 and script.err == ""
    flock.await_free(store)


@but_on_redlock
def test_once(store):
    runs = [store.run("run", "--once", "k", "n", "--", "echo", "ran") for _ in range(2)]
    assert [(run.status, run.out) for run in runs] == [(0, "ran\n"), (0, "")]
    assert [store.run("once", what, "n", "k").status for what in ("show", "clear", "show")] == [0, 0, 1]


@everywhere
def test_unless(store):
    assert store.run("run", "--unless", "true", "--skip-exit-code", "9", "n", "--", "true").status == 9
    assert store.run("run", "--unless", "false", "n", "--", "echo", "ran").out == "ran\n"


@everywhere
def test_several_locks_and_nested_runs(store):
    done = store.run("run", "--also", "b", "a", "-c", f"{store.path} run -n b -- echo in")
    assert (done.status, done.out) == (0, "in\n"), done.err


@everywhere
def test_a_key_of_ones_own(store):
    key = uuid.uuid4().hex
    store.hold("a", "--key", key)
    assert store.run("run", "-n", "--key", key, "b", "--", "true").status == 75


@everywhere
def test_the_lease_is_renewed_until_the_longest_hold(store):
    done = store.run("run", "--ttl", f"{1.5 * SLOW}s", "--max-hold", f"{1.7 * SLOW}s", "--tree", "n", "--", "sleep", "1000")
    assert done.status == 124, done.err


@everywhere
def test_a_killed_klock_leaves_neither_command_nor_hold(store):
    holder = store.hold("n", "--ttl", "1h", command="echo $KLOCK_FENCE; exec sleep 1000")
    (fence,), command = wait_until(lambda: holder.out.split()[1:], what="the fence"), holder.command
    holder.send(signal.SIGKILL)
    after = store.run("run", "n", "-c", "echo $KLOCK_FENCE")
    assert int(after.out) > int(fence) and not alive(command)


@everywhere
def test_holds_without_a_process(store):
    assert store.run("run", "--min-hold", "1h", "a", "--", "true").status == 0
    assert store.run("acquire", "--for", "1h", "-m", "closed", "b").status == 0
    for name, options in ("a", ["--now"]), ("b", []):
        assert store.run("run", "-n", name, "--", "true").status == 75
        assert store.run("force-release", "--yes", *options, name).status == 0
        assert store.run("run", name, "--", "true").status == 0


@everywhere
def test_a_shell(store):
    assert shells.finish(shells.hold(store, "n")) == 0
    done = shells.run(store, 'eval "$(klock acquire n)" || exit; klock check n && klock renew n && '
                             "klock run n -- echo joined && klock release n; echo $?; klock check n; echo $?", timeout=40)
    assert (done.status, done.out.split()) == (0, ["joined", "0", "1"]), done.err


@everywhere
def test_reports(store, tmp_path):
    outcome, audit = tmp_path / "outcome", tmp_path / "audit"
    done = store.run("run", "--outcome-file", outcome, "--audit-file", audit, "--group", "batch", "n", "-c", "exit 3")
    assert done.status == 3 and json.loads(outcome.read_text())["acquired"]
    assert [json.loads(line)["event"] for line in audit.read_text().splitlines()] == ["acquired", "released"]
    assert '"batch"' in store.run("stats", "--prometheus").out
    assert "ok" in {finding["severity"] for finding in json.loads(store.run("doctor", "--json").out)}


@pytest.mark.parametrize("url", ["redis://{}", "rediss://{}", "unix://{socket}", "redis-sentinel://{}/m", "redis-cluster://{}",
                                 "redlock://{},{},{}", "postgres://app@{}/app"])
def test_a_store_that_is_away(make_klock, url, tmp_path):
    klock = make_klock(url.format(*(f"127.0.0.1:{free_port()}" for _ in range(3)), socket=tmp_path / "none"))
    runs = [klock.run("run", "--store-timeout", "0.5", "--if-unavailable", how, "n", "--", "echo", "ran")
            for how in ("fail", "run")]
    assert [(run.status, run.out) for run in runs] == [(69, ""), (0, "ran\n")]


@everywhere
def test_a_run_that_has_lost_its_variables_joins(store):
    done = store.run("run", "n", "--", "env", "-uKLOCK_HELD", "-uKLOCK_TOKEN", "-uKLOCK_FENCE", store.path, "run", "n", "echo", "in")
    assert (done.status, done.out, done.err) == (0, "in\n", "")


@everywhere
def test_a_hold_remembers_its_store(store):
    done = store.run("run", "n", "--", "env", "-uKLOCK_URL", "-uKLOCK_PREFIX", "-uKLOCK_TLS_CA",
                     store.path, "run", "-v", "n", "--", store.path, "check", "n")
    assert done.status == 0 and "joins the hold" in done.err, done.err


@but_on_redlock
def test_each_does_every_item_once(store):
    calls = [each.run(store, items, each.ECHO) for items in ("ab", "abc")]
    assert [(call.status, call.out, call.err) for call in calls] == [(0, "a\nb\n", ""), (0, "c\n", "")]


@but_on_redlock
def test_each_retries_an_item_with_its_columns(store):
    call = each.run(store, ["a,b"], "--colsep", ",", "--retries", "1", "--retry-delay", "0", "--delay", "1ms", "-c", "test $KLOCK_ATTEMPT = 2 && echo {2}")
    assert (call.status, call.out, call.err) == (0, "b\n", "")
