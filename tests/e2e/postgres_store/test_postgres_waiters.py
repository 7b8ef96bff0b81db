# SPDX-License-Identifier: MIT
"""A process waits over one connection, and all kinds of waiter keep the budget of connections."""
import re

import pytest
from support.proc import holds_for, wait_until


@pytest.fixture
def postgres(make_postgres):
    return make_postgres({"log_connections": "on", "log_statement": "all"})


def logins(server):
    return server.log().count("connection authorized: user=app")


def occupy(klock, names):
    for name in names:
        assert klock.run("acquire", "-s", "--for", "1h", name).status == 0


@pytest.mark.parametrize("options, item", [("--one-of 0-7", ":6"), ("--one-of 0-7", ":2"), ("--latest", ""), ("--replace", ""),
                                           ("--overdue 200ms", "")])
def test_one_login_serves_the_wait_and_the_hold(on_postgres, postgres, options, item):
    occupy(on_postgres, [f"n:{number}" for number in range(8)] if item else ["n"])
    before = logins(postgres)
    waiter = on_postgres.start("run", "--store-timeout", "30", *options.split(), "n", "-c", "echo $KLOCK_NAME")
    wait_until(lambda: len(re.findall(r"count\(\*\) FROM pg_stat_get_activity", postgres.log())) > 1, what="several looks")
    assert on_postgres.run("force-release", "--yes", "n" + item).status == 0
    assert (waiter.wait(), waiter.out, waiter.err) == (0, f"n{item}\n", "")
    assert logins(postgres) - before == 2, "the waiter and force-release"
    assert postgres.psql("SELECT count(*) FROM klock.entries WHERE data LIKE '%waiting%'") == "0"


@pytest.mark.parametrize("words, limit, most", [
    ("wait n:0", 9, 3), pytest.param("wait n:0", -1, 8, marks=pytest.mark.deep),
    pytest.param("run --one-of 0-4 n true", 9, 3, marks=pytest.mark.deep)])
def test_waiters_leave_the_application_its_connections(on_postgres, postgres, words, limit, most):
    occupy(on_postgres, [f"n:{number}" for number in range(5)])
    postgres.psql(f"ALTER ROLE app CONNECTION LIMIT {limit}")
    before = logins(postgres)
    subcommand, *rest = words.split()
    waiters = [on_postgres.start(subcommand, "--store-timeout", "30", *rest) for _ in range(12)]
    wait_until(lambda: logins(postgres) >= before + 12, timeout=20, what="all have looked")
    kept = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'klock' AND now() - backend_start > '500ms'"
    wait_until(lambda: holds_for(lambda: int(postgres.psql(kept)) <= most, 1.5), timeout=10, what="few stay connected")
    assert [waiter.status for waiter in waiters] == [None] * 12
    postgres.psql("DELETE FROM klock.entries WHERE data NOT LIKE '%waiting%'")
    assert [(waiter.wait(30), waiter.err) for waiter in waiters] == [(0, "")] * 12


def test_a_pool_waiter_outlives_its_connection(on_postgres, postgres):
    occupy(on_postgres, ["n:a", "n:b"])
    waiter = on_postgres.start("run", "--one-of", "a,b", "n", "-c", "echo $KLOCK_ITEM")
    wait_until(lambda: on_postgres.waiters("n:b") == 1, what="it waits")
    postgres.restart()
    assert on_postgres.run("force-release", "--yes", "n:b").status == 0
    assert (waiter.wait(), waiter.out, on_postgres.waiters("n:a")) == (0, "b\n", 0)
