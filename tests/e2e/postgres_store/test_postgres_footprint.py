# SPDX-License-Identifier: MIT
"""What klock leaves in a database: rows of pg_stat_statements, and ended holds."""
import json
import signal

import pytest
from support import each
from support.proc import wait_until
from support.runner import let_go

DAY_US = 86_400_000_000


def listening_holder(klock, server, name="n", options=()):
    """The holder's first renewal comes after 10 s, so before that only a notification reaches it."""
    before = server.log().count("pg_stat_get_activity")
    holder = klock.hold(name, "--ttl", "10m", *options)
    wait_until(lambda: server.log().count("pg_stat_get_activity") > before, what="the holder has made its last look")
    return holder


@pytest.mark.parametrize("track", ["top", "all"])
def test_the_statements_are_a_fixed_set(make_postgres, make_klock, track):
    server = make_postgres({"shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.track": track, "log_statement": "all"})
    klock = make_klock(server.url)
    server.psql("CREATE EXTENSION pg_stat_statements")
    for number in range(3):
        klock.env["KLOCK_PREFIX"] = f"it's-$1-{number}:"
        holder = listening_holder(klock, server)
        for words in ["list"], ["stats"], ["log", "--since", f"{number + 1}h"]:
            done = klock.run(*words, "--json", "--store-timeout", str(30 + number))
            assert done.status == 0 and '"n"' in done.out, done.err
        let_go(holder)

    def spellings(pattern):
        return int(server.psql(f"SELECT count(*) FROM pg_stat_statements WHERE query ~ '^{pattern}'"))

    assert [spellings(one) for one in ("SET LOCAL statement_timeout", "FETCH", "CLOSE", "LISTEN klock_..")] == [1, 1, 1, 0]
    # A holder may have cleaned up by chance, with one cursor for the records of jobs and one for abandoned locks.
    of_cleaning = [spellings("DECLARE.*octet_length"), spellings("DECLARE.*random")]
    assert max(of_cleaning) <= 1 and spellings("DECLARE") == 3 + sum(of_cleaning) and spellings("DO") <= 1


def test_the_server_compiles_no_statement_of_a_batch_however_costly_it_looks(make_postgres, make_klock):
    server = make_postgres({"shared_preload_libraries": "pg_stat_statements", "pg_stat_statements.track": "all", "jit_above_cost": "0"})
    server.psql("CREATE EXTENSION pg_stat_statements")
    assert each.run(make_klock(server.url), "ab", "true").status == 0
    assert server.psql("SELECT sum(jit_functions) FROM pg_stat_statements WHERE query LIKE 'WITH stale%'") == "0"


@pytest.mark.parametrize("channel", ["own", "common", "common without PL/pgSQL"])
def test_a_holder_is_notified_on_either_channel(make_postgres, make_klock, channel):
    server = make_postgres({"shared_preload_libraries": "pg_stat_statements", "log_statement": "all",
                            "pg_stat_statements.track": "all" if channel == "common" else "top"})
    if "without" in channel:
        server.psql("REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC")
    klock = make_klock(server.url)
    holder = listening_holder(klock, server, options=("--on-gone", "lost"))
    if channel == "own":  # klock would notify the common channel too
        server.psql("WITH gone AS (DELETE FROM klock.entries RETURNING id) SELECT pg_notify('klock_' || id, id) FROM gone")
    else:
        assert klock.run("force-release", "--yes", "n").status == 0
    assert holder.wait(2.5) == 79 and "permission denied" not in server.log()


def test_a_cursor_that_was_left_in_a_pooled_session(make_pgbouncer, postgres, make_klock):
    klock = make_klock(make_pgbouncer(postgres, {"default_pool_size": 1}).url)
    assert klock.run("acquire", "--for", "1h", "kept").status == 0
    assert klock.start_program(str(postgres.programs / "psql"), "-Xc", "DECLARE klock_rows CURSOR WITH HOLD FOR SELECT", klock.url).wait() == 0
    done = klock.run("list")
    assert (done.status, done.err) == (0, "") and "kept" in done.out


def pile_up(klock, server, count):
    """Leaves `count` holds of --for and as many cooldowns, all of which ended yesterday."""
    assert klock.run("acquire", "--for", "1m", "order:x").status == 0
    assert klock.run("run", "--min-hold", "1m", "file:x", "true").status == 0
    server.psql(f"WITH one AS (DELETE FROM klock.entries RETURNING *) INSERT INTO klock.entries SELECT lock || n, id, prefix, version, "
                f"expires_us - {DAY_US}, replace(data, ':x\"', ':x' || n || '\"') FROM one, generate_series(1, {count}) n")


def test_list_reads_no_ended_hold(make_postgres, make_klock):
    server = make_postgres({"shared_preload_libraries": "pg_stat_statements"})
    klock = make_klock(server.url)
    pile_up(klock, server, 100)
    server.psql("CREATE EXTENSION pg_stat_statements", "SELECT pg_stat_statements_reset()")
    assert json.loads(klock.run("list", "--json").out) == []
    assert server.psql("SELECT calls, rows FROM pg_stat_statements WHERE query LIKE 'FETCH%'") == "1|0"


@pytest.mark.deep
@pytest.mark.parametrize("words", [["acquire", "--for", "1h", "new:{}"], ["run", "--min-hold", "1h", "new:{}", "true"]], ids=["for", "min-hold"])
def test_one_cleaning_removes_the_ended_holds_of_hundreds_of_runs(on_postgres, postgres, words):
    pile_up(on_postgres, postgres, 200)
    ended = "SELECT count(*) FROM klock.entries WHERE lock NOT LIKE '%new:%'"
    runs = []

    def has_cleaned():
        runs.append(on_postgres.run(*(word.format(len(runs)) for word in words)).status)
        return len(runs) % 10 == 0 and postgres.psql(ended) != "400"

    wait_until(has_cleaned, timeout=200, what="a run has cleaned", pause=0)
    assert set(runs) == {0} and postgres.psql(ended, "SELECT count(*) FROM klock.entries") == f"0\n{len(runs)}"
    expired = {group["group"]: group["expired"] for group in json.loads(on_postgres.run("stats", "--json").out)}
    assert expired == {"order": 200, "file": 0, "new": 0}


def test_a_waiter_is_not_logged_as_gone_for_the_time_that_the_server_was_down(on_postgres, postgres):
    holder = on_postgres.hold("n", "--ttl", "10m")
    (waiter,) = on_postgres.queue("n", 1)
    waiter.send(signal.SIGSTOP)
    postgres.restart()
    postgres.psql("UPDATE klock.entries SET expires_us = expires_us - 150000000 WHERE data LIKE '%waiting%'")  # a long outage
    let_go(holder)
    waiter.send(signal.SIGCONT)
    assert waiter.wait() == 0
    assert [json.loads(line)["event"] for line in on_postgres.run("log", "--json").out.splitlines()] == [
        "acquired", "waiting", "released", "acquired", "released"]
