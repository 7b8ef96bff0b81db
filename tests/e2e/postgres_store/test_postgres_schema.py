# SPDX-License-Identifier: MIT
"""klock's tables: how they come to be, who may use them, and what is in them."""
import json
import signal
import subprocess

import pytest
from support.proc import SLOW, holds_for, wait_until

TABLES = "SELECT count(*) FROM pg_tables WHERE schemaname = '{}'"


def dump(server, user="postgres"):
    words = [server.programs / "pg_dump", "--clean", "--schema=klock", "-h", server.directory, "-p", str(server.port)]
    return subprocess.run([*words, "-U", user, "app"], capture_output=True, text=True, check=True).stdout


def run_script(server, script):
    """A restore locks the tables in another order than a running klock, and the server may end either."""
    def has_run():
        done = subprocess.run(server.psql_command(), input=script, capture_output=True, text=True, check=False)
        assert done.returncode == 0 or "deadlock detected" in done.stderr, done.stderr
        return done.returncode == 0

    wait_until(has_run, what="the script has run")


@pytest.mark.parametrize("way", ["on_postgres", "on_pgbouncer"])
def test_twenty_first_runs_at_once(way, request, postgres, sections):
    klock = request.getfixturevalue(way)
    runs = [klock.start("run", "--store-timeout", "30", "n", "--", *sections.command(str(number))) for number in range(20)]
    assert [(run.wait(60), run.err) for run in runs] == [(0, "")] * 20
    assert len(sections.check()) == 20
    assert postgres.psql(TABLES.format("public"), "SELECT extname FROM pg_extension") == "0\nplpgsql"


def test_looking_creates_nothing(on_postgres, postgres):
    assert on_postgres.is_free("n")
    for words in ["list"], ["log"], ["stats"], ["wait", "n"]:
        done = on_postgres.run(*words)
        assert (done.status, done.err) == (0, ""), words
    assert on_postgres.run("once", "clear", "n", "k").status == 1
    assert postgres.psql("SELECT to_regnamespace('klock')") == ""


def test_an_administrator_prepares_the_database(make_postgres, make_klock):
    server = make_postgres(roles={"night shift": "secret"})
    klock = make_klock(server.url_of("night%20shift"))
    refused = klock.run("run", "--if-unavailable", "run", "n", "--", "echo", "ran")
    assert (refused.status, refused.out) == (77, "") and "klock doctor --sql" in refused.err
    for _ in range(2):
        run_script(server, klock.run("doctor", "--sql").out)
    logged = server.log()
    for words in ["run", "--once", "k", "n", "true"], ["run", "--latest", "n", "true"], ["once", "clear", "n", "k"], ["stats"]:
        done = klock.run(*words)
        assert (done.status, done.err) == (0, ""), words
    assert server.log() == logged


def test_a_user_who_was_given_only_the_schema_creates_the_tables(make_postgres, make_klock):
    server = make_postgres(roles={"batch": "secret"})
    server.psql("CREATE SCHEMA klock AUTHORIZATION batch")
    assert make_klock(server.url_of("batch")).run("run", "n", "true").status == 0


def test_a_second_user_is_told_how_to_get_the_rights(make_postgres, make_klock):
    server = make_postgres(roles={"batch": "secret"})
    first, second = make_klock(server.url), make_klock(server.url_of("batch"))
    first.hold("n")
    refused = second.run("run", "-n", "n", "true")
    assert refused.status == 77 and "klock doctor --sql" in refused.err
    run_script(server, second.run("doctor", "--sql").out)
    assert second.run("run", "-n", "n", "true").status == 75


def test_a_policy_makes_no_lock_look_free(make_postgres, make_klock):
    server = make_postgres(roles={"batch": "secret"})
    first, second = make_klock(server.url), make_klock(server.url_of("batch"))
    first.hold("n")
    run_script(server, second.run("doctor", "--sql").out)
    server.psql("ALTER TABLE klock.entries ENABLE ROW LEVEL SECURITY")
    for words in ["status", "n"], ["wait", "n"], ["list"], ["run", "n", "true"]:
        done = second.run(*words)
        assert (done.status, done.out) == (77, "") and "DISABLE ROW LEVEL SECURITY" in done.err, words
    assert "row-level security, which klock refuses: klock.entries" in second.run("doctor").out
    assert first.run("run", "-n", "n", "true").status == 75


def test_the_script_is_for_postgresql_alone(on_local):
    done = on_local.run("doctor", "--sql")
    assert (done.status, done.out) == (64, "") and "PostgreSQL" in done.err


@pytest.mark.parametrize("change", ["SELECT", "ALTER TABLE klock.entries RENAME data TO details", "DROP TABLE klock.entries"])
def test_a_newer_schema_is_refused(on_postgres, postgres, change):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.psql("UPDATE klock.version SET version = 2", change)
    for words in ["run", "--if-unavailable", "run", "n", "echo", "ran"], ["status", "n"]:
        done = on_postgres.run(*words)
        assert (done.status, done.out) == (69, "") and "version 2" in done.err and "upgrade klock" in done.err


@pytest.mark.parametrize("table", ["version", "locks", "events"])
def test_a_dropped_table_frees_no_lock(on_postgres, postgres, table):
    on_postgres.hold("n", "--ttl", "1h")
    postgres.psql(f"DROP TABLE klock.{table}")
    assert on_postgres.run("run", "-n", "n", "true").status == 75


def test_a_renamed_table_of_entries_is_an_outage_and_frees_no_lock(on_postgres, postgres):
    holder = on_postgres.hold("n", "--ttl", f"{5 * SLOW}s")
    postgres.psql("ALTER TABLE klock.entries RENAME TO away")
    for words in ["run", "-n", "--if-unavailable", "run", "n", "echo", "ran"], ["status", "n"]:
        done = on_postgres.run(*words)
        assert (done.status, done.out) == (69, "") and "klock.entries is missing" in done.err
    assert "klock.entries is missing" in on_postgres.run("doctor").out
    wait_until(lambda: "klock.entries is missing" in holder.err, what="a renewal has failed")
    postgres.psql("ALTER TABLE klock.away RENAME TO entries")
    wait_until(lambda: "renewed again" in holder.err, what="the holder has survived")


def test_the_administrator_s_script_replaces_a_dropped_table_of_entries(on_postgres, postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.psql("DROP TABLE klock.entries")
    postgres.psql(on_postgres.run("doctor", "--sql").out)
    assert on_postgres.run("run", "n", "true").status == 0


@pytest.mark.parametrize("encoding", ["UTF8", "LATIN1", "EUC_JP"])
def test_names_and_messages_stay_text(postgres, make_klock, encoding):
    postgres.psql(f"CREATE DATABASE other OWNER app ENCODING '{encoding}' TEMPLATE template0")
    klock = make_klock(postgres.url_of(database="other"))
    # The last two pairs have the same CRC-32, and differ only after the part that an index can hold.
    names = ["');DROP/**/TABLE/**/klock.locks;--", "$1\\'\"", "a%20b", "\N{SNOWMAN}", "plumless", "buckeroo",
             "\N{SNOWMAN}" * 66 + "a", "\N{SNOWMAN}" * 66 + "b"]
    message = "it's \\ $2 \N{SNOWMAN} ');--"
    for name in names:
        done = klock.run("acquire", "-n", "--for", "1h", "-m", message, "--", name)
        assert done.status == 0, done.err
    listed = json.loads(klock.run("list", "--json").out)
    assert sorted(lock["name"] for lock in listed) == sorted(names)
    assert {lock["holders"][0]["message"] for lock in listed} == {message}


def test_a_waiter_outlasts_a_change_of_a_column_s_type(on_postgres, postgres):
    holder = on_postgres.hold("n")
    (waiter,) = on_postgres.queue("n", 1)
    wait_until(lambda: postgres.psql("SELECT pid FROM pg_stat_activity WHERE query LIKE '%EXECUTE klock%' AND backend_type = "
                                     "'client backend' AND pid <> pg_backend_pid()"), what="a plan is in use")
    postgres.psql("ALTER TABLE klock.entries ALTER data TYPE varchar", "ALTER TABLE klock.locks ALTER data TYPE varchar")
    holder.send(signal.SIGTERM)
    assert (holder.wait(), holder.err, waiter.wait(), waiter.err) == (143, "", 0, "")


def test_the_tables_have_no_token(on_postgres, postgres):
    holder = on_postgres.hold("n", command="echo $KLOCK_TOKEN; exec sleep 1000")
    (token,) = wait_until(lambda: holder.out.split()[1:], what="the token")
    stored = dump(postgres)
    assert token[:12] in stored and token[12:] not in stored


def test_a_hold_does_not_come_back_from_a_backup(on_postgres, postgres):
    holder = on_postgres.hold("n", "--ttl", f"{3 * SLOW}s")
    backup = dump(postgres)
    on_postgres.end_all()
    assert holder.status == 143
    before = int(on_postgres.run("run", "n", "-c", "echo $KLOCK_FENCE").out)
    run_script(postgres, backup)
    assert int(on_postgres.run("run", "n", "-c", "echo $KLOCK_FENCE").out) > before


def test_a_waiter_leaves_the_lock_to_a_holder_whose_hold_a_restore_has_erased(on_postgres, postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    backup = dump(postgres)
    options = "--on-gone", "reclaim", "--ttl", "30s"
    holder = on_postgres.hold("n", *options)
    (waiter,) = on_postgres.queue("n", 1, options=options)
    holder.send(signal.SIGSTOP)
    run_script(postgres, f"BEGIN; {backup} COMMIT;")
    wait_until(lambda: waiter.status is not None or on_postgres.waiters("n") == 1, what="the waiter has looked")
    assert holds_for(lambda: waiter.status is None, 1)
    holder.send(signal.SIGCONT)
    holder.send(signal.SIGTERM)
    assert holder.wait() == 143 and waiter.wait(20) == 0


def test_a_wait_that_ends_during_the_time_to_reclaim_says_why(on_postgres, postgres):
    assert on_postgres.run("acquire", "--for", "1h", "n").status == 0
    (waiter,) = on_postgres.queue("n", 1, options=("--on-gone", "reclaim", "--ttl", "2m", "-w", f"{3 * SLOW}"))
    postgres.psql("DELETE FROM klock.entries")
    assert waiter.wait() == 75 and "time to reclaim" in waiter.err


def test_a_waiter_for_a_pool_leaves_time_for_the_items_that_it_only_polls(on_postgres, postgres):
    options = "--on-gone", "reclaim", "--ttl", "2m"
    holders = [on_postgres.hold(f"n:{item}", *options) for item in range(5)]
    waiter = on_postgres.start("run", *options, "--one-of", "0-4", "n", "true")
    wait_until(lambda: on_postgres.waiters("n:3") == 1, what="it stands in four queues")
    holders[4].send(signal.SIGSTOP)
    postgres.psql("DELETE FROM klock.entries")
    assert holds_for(lambda: waiter.status is None, 2)


def test_a_waiter_leaves_time_to_every_slot_holder_after_a_restore(on_postgres, postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    backup = dump(postgres)
    options = "--on-gone", "reclaim", "--slots", "2", "--ttl"
    on_postgres.hold("n", *options, f"{4.5 * SLOW:g}s")
    late = on_postgres.hold("n", *options, "30s")
    (waiter,) = on_postgres.queue("n", 1, options=(*options, "30s"))
    late.send(signal.SIGSTOP)
    run_script(postgres, f"BEGIN; {backup} COMMIT;")
    wait_until(lambda: on_postgres.state("n")["holders"], what="the first holder is back")
    assert holds_for(lambda: waiter.status is None, 1.5)


def test_the_owner_can_still_dump_a_database_in_which_another_role_came_first(postgres, on_postgres, make_klock):
    assert make_klock(postgres.url_of("postgres")).run("run", "n", "true").status == 0
    assert "klock:n" in dump(postgres, "app") and on_postgres.run("run", "n", "true").status == 0


@pytest.mark.parametrize("rest", ["&password=hunter2", ";password=hunter2", "?user=app;password=hunter2"])
def test_a_password_after_a_wrong_separator_is_not_shown(make_klock, postgres, rest):
    done = make_klock(postgres.url + rest).run("run", "n", "true")
    assert done.status == 78 and "hunter2" not in done.err


def test_the_time_zone_of_a_session_does_not_matter(make_postgres, make_klock):
    server = make_postgres(roles={"east": "secret"})
    server.psql("GRANT app TO east", "ALTER ROLE east SET timezone = 'Pacific/Kiritimati'",
                "ALTER ROLE app SET timezone = 'Etc/GMT+12'", "ALTER ROLE app SET datestyle = 'German'")
    west, east = make_klock(server.url), make_klock(server.url_of("east"))
    for name, holding, other in ("a", west, east), ("b", east, west):
        assert holding.run("acquire", "--for", "10m", name).status == 0
        assert other.run("run", "-n", name, "true").status == 75
        assert 500_000 < other.state(name)["holders"][0]["expires_in_ms"] <= 607_000


def test_replicas_are_the_servers_business(on_postgres):
    done = on_postgres.run("run", "--wait-replicas", "1", "n", "true")
    assert done.status == 64 and "synchronous_standby_names" in done.err


def test_the_owner_can_still_dump_a_database_that_the_script_has_prepared(make_postgres, make_klock):
    server = make_postgres(roles={"batch": "x"})
    server.psql(make_klock(server.url_of("batch")).run("doctor", "--sql").out)
    dump = subprocess.run([server.programs / "pg_dump", server.url], capture_output=True, text=True, check=False)
    assert dump.returncode == 0 and "klock.entries" in dump.stdout, dump.stderr
