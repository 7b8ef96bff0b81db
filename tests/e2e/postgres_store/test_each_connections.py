# SPDX-License-Identifier: MIT
"""A call of `klock each` has one connection, as far as the budget allows."""
import pytest
from support import each, shells
from support.each import GATED, await_output
from support.proc import holds_for, wait_until
from support.runner import SHORT_LEASE, SHORT_TTL, let_go

SESSIONS = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'"
KEPT = SESSIONS + " AND now() - backend_start > '500ms'"


@pytest.fixture
def postgres(make_postgres):
    return make_postgres({"log_connections": "on", "max_connections": 60})


def test_many_items_need_few_logins_and_cause_no_error_in_the_server(on_postgres, postgres):
    assert on_postgres.run("run", "first", "true").status == 0
    before = len(postgres.log())
    assert each.run(on_postgres, range(200), "-P2", "true").status == 0
    log = postgres.log()[before:]
    assert log.count("connection authorized") < 10 and "ERROR" not in log and "could not" not in log


def test_more_items_at_once_than_the_server_has_connections_need_one(on_postgres, postgres):
    items = [f"i{number}" for number in range(64)]
    call = each.start(on_postgres, items, "-P64", "--ttl", "1h", "-c", 'echo "$KLOCK_ITEM"; exec sleep 1000')
    await_output(call, items)
    wait_until(lambda: holds_for(lambda: postgres.psql(KEPT) == "1", 1), what="one stays connected")
    assert "FATAL" not in postgres.log().partition("user=app")[2] and call.err == ""


@pytest.mark.deep
def test_each_item_hears_of_a_stop_although_its_lease_is_long(on_postgres):
    call = await_output(each.start(on_postgres, "ab", "--ttl", "1h", "-c", GATED), "a")
    assert on_postgres.run("force-release", "--yes", "n:a").status == 0
    await_output(call, "ab")
    assert holds_for(lambda: call.status is None, 2)
    assert on_postgres.run("force-release", "--yes", "n:b").status == 0 and call.wait() == 123


@pytest.mark.deep
def test_calls_that_wait_for_an_item_keep_to_the_budget_and_outlast_a_crash(on_postgres, postgres):
    holder = on_postgres.hold("n:a", "--ttl", "1h")
    calls = [each.start(on_postgres, "a", "--ttl", "1h", each.ECHO) for _ in range(30)]
    wait_until(lambda: len(on_postgres.state("n")["holders"]) == 30, timeout=20, what="all have begun")
    wait_until(lambda: holds_for(lambda: int(postgres.psql(KEPT)) <= 20 + 1, 2), timeout=20, what="only holders stay connected")
    postgres.crash()
    postgres.start()
    let_go(holder)
    assert sorted((call.wait(30), call.out) for call in calls) == [(0, "")] * 29 + [(0, "a\n")]


def test_behind_a_pooler_two_calls_do_each_item_once(on_pgbouncer):
    calls = [each.start(on_pgbouncer, range(40), "-P2", each.ECHO) for _ in range(2)]
    assert [(call.wait(60), call.err) for call in calls] == [(0, "")] * 2
    assert sorted(int(line) for call in calls for line in call.out.split()) == list(range(40))


@pytest.mark.deep
def test_more_items_run_at_once_than_a_pooler_has_sessions_and_may_use_the_pool(make_klock, make_pgbouncer, postgres):
    pooler = make_pgbouncer(postgres, {"pool_mode": "session", "default_pool_size": 5})
    klock, items = make_klock(pooler.url), "abcdefgh"
    call = each.start(klock, items, "-P8", "--store-timeout", "30", "-c", GATED + f"; psql -Atq {pooler.url} -c 'SELECT' >/dev/null")
    await_output(call, items)
    assert shells.run(klock, "touch " + " ".join(items)).status == 0
    assert (call.wait(30), call.err) == (0, "")


@pytest.mark.deep
@pytest.mark.parametrize("adds_host", [0, 1])
def test_a_call_keeps_its_session_when_later_runs_fill_the_pool(make_klock, make_pgbouncer, postgres, adds_host):
    pooler = make_pgbouncer(postgres, {"pool_mode": "session", "default_pool_size": 5, "application_name_add_host": adds_host})
    klock = make_klock(pooler.url)
    call = await_output(each.start(klock, "ab", "-P2", *SHORT_LEASE, "-c", GATED), "ab")
    assert holds_for(lambda: call.status is None, 3), "a waiter would give its session back after two seconds"
    later = [klock.start("run", "--store-timeout", "1h", f"other{number}", "-c", "echo up; exec sleep 1000") for number in range(6)]
    wait_until(lambda: sum(bool(run.out) for run in later) >= 4, what="the pool is full")
    assert holds_for(lambda: not call.err, 1.5 * SHORT_TTL), call.err
    assert sum(bool(run.out) for run in later) == 4
    for item in "ab":
        klock.let(item)
    assert (call.wait(30), call.err) == (0, "")
