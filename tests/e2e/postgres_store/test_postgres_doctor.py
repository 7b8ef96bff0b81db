# SPDX-License-Identifier: MIT
"""klock doctor on PostgreSQL: finds each fault in a server that really has it, and changes nothing."""
import shutil
import signal
import subprocess

import pytest
from support.doctor import examine, severities
from support.proc import wait_until

# The checks of time depend on how busy the machine is.
PATIENT = ("--ttl", "10m")


def faults(klock, *options):
    return severities(examine(klock, *(options or PATIENT)), "unknown", "warning", "danger")


def test_a_sound_server_and_the_rights_of_its_users(make_postgres, make_klock):
    server = make_postgres(roles={"guest": "x"})
    owner, guest = make_klock(server.url), make_klock(server.url_of("guest"))
    assert faults(owner) == {"persistence": "warning"}
    assert faults(guest) == {"persistence": "warning", "permissions": "danger"}
    assert server.psql("SELECT count(*) FROM pg_namespace WHERE nspname = 'klock'") == "0"
    assert owner.run("run", "n", "true").status == 0
    server.set("fsync", "on")

    found = examine(owner, *PATIENT)
    assert list(severities(found, "ok")) == ["server", "encryption", "pooler", "role", "persistence", "replication", "connections",
                                             "permissions", "schema", "contenders", "clock", "round trip", "outage"] == list(found)
    assert found["server"]["what"].startswith("PostgreSQL 1") and found["pooler"]["what"].startswith("none")
    assert examine(guest)["permissions"]["what"] == "this user lacks USAGE on the schema klock"
    server.psql("GRANT USAGE ON SCHEMA klock TO guest", "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA klock TO guest")
    assert faults(guest) == {}
    server.psql("REVOKE DELETE ON klock.entries FROM guest")
    assert examine(guest)["permissions"]["what"] == "this user lacks DELETE on klock.entries"
    assert server.log().count("ERROR") <= 1  # the first run has looked for the tables

    server.psql("ALTER TABLE klock.entries SET UNLOGGED", "UPDATE klock.version SET version = 99", "ALTER ROLE app CONNECTION LIMIT 4",
                "ALTER ROLE app SET default_transaction_read_only = on")
    assert faults(owner) == {"tables": "danger", "schema": "danger", "connections": "warning", "role": "danger"}
    assert "of the role" in examine(owner)["connections"]["remedy"]


def test_a_server_that_lets_both_contenders_win(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.psql("CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END'",
                  "CREATE TRIGGER keep BEFORE UPDATE ON klock.locks FOR EACH ROW EXECUTE PROCEDURE keep()")
    found = examine(on_postgres, *PATIENT)["contenders"]
    assert found["severity"] == "danger" and "both got it" in found["what"]
    assert postgres.psql("SELECT lock FROM klock.locks") == "klock:n"


def test_a_table_without_its_key_gives_no_lock(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.psql("ALTER TABLE klock.locks DROP CONSTRAINT locks_pkey")
    assert "primary key" in examine(on_postgres)["tables"]["what"]
    done = on_postgres.run("run", "--store-timeout", "0.5", "other", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "incomplete" in done.err


@pytest.mark.parametrize("offset, fault", [(100, "danger"), (-5, "warning"), (0, None)])
def test_the_clock_of_a_standby(postgres, make_standby, make_klock, wrong_clock, offset, fault):
    clock = wrong_clock(offset)
    for name in ("LD_PRELOAD", "KLOCK_FAULT_CLOCK"):  # the server's user may not enter the test's directory
        clock[name] = shutil.copy(clock[name], postgres.directory)
    make_standby(postgres, env=clock)
    postgres.psql("GRANT pg_read_all_stats TO app")
    klock = make_klock(postgres.url)
    assert klock.run("run", "n", "true").status == 0
    assert faults(klock).get("standby clock") == fault


def test_an_archiver_is_no_standby(postgres, on_postgres, tmp_path):
    postgres.psql("GRANT pg_read_all_stats TO app")
    archiver = on_postgres.start_program(str(postgres.programs / "pg_receivewal"), "--synchronous", "--no-loop", "-D", str(tmp_path),
                                         "-h", str(postgres.directory), "-p", str(postgres.port), "-U", "postgres")
    postgres.set("synchronous_standby_names", "pg_receivewal")
    wait_until(lambda: postgres.psql("SELECT sync_state FROM pg_stat_replication") == "sync", what="commits wait for it")
    finding = examine(on_postgres, *PATIENT)["replication"]
    assert finding["severity"] == "warning" and "archiver" in finding["what"]
    archiver.send(signal.SIGINT)


def test_standbys(postgres, on_postgres, make_standby, make_klock):
    standby = make_standby(postgres, synchronous=False)
    assert faults(on_postgres)["replication"] == "warning"
    assert "a standby" in examine(make_klock(standby.url))["role"]["what"]
    postgres.set("synchronous_standby_names", "ANY 2 (*)")
    assert faults(on_postgres)["replication"] == "danger"
    for names in "db2, *", "*":
        postgres.set("synchronous_standby_names", names)
        assert "replication" not in faults(on_postgres)
    standby.stop()
    wait_until(lambda: postgres.psql("SELECT count(*) FROM pg_stat_replication") == "0", what="the primary misses its standby")
    assert faults(on_postgres)["replication"] == "danger"


def test_the_way_to_the_server_and_who_else_uses_it(postgres, on_postgres, on_pgbouncer, make_klock):
    assert "waiters poll" in examine(on_pgbouncer)["pooler"]["what"]
    # This address leads to this host too, but is not a loopback address.
    assert examine(make_klock(postgres.url_of(host="0.0.0.0")))["encryption"]["severity"] == "warning"

    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as migration:
        print("SELECT pg_backend_pid(), pg_advisory_lock(1);", file=migration.stdin, flush=True)
        pid = migration.stdout.readline().split("|")[0]
        assert pid in examine(on_postgres)["advisory locks"]["what"]

    postgres.psql("CREATE DATABASE rdsadmin")
    assert "write ttl" in examine(on_postgres)["failover"]["remedy"]
    assert "failover" not in faults(on_postgres)


def test_a_server_with_another_name_and_clock(make_postgres, make_klock, wrong_clock):
    server = make_postgres()
    server.psql("CREATE FUNCTION public.version() RETURNS text LANGUAGE sql AS $$SELECT 'CockroachDB CCL v23.1.0 (x86_64)'::text$$",
                "ALTER ROLE app SET search_path = public, pg_catalog", "REVOKE SELECT ON pg_locks FROM PUBLIC")
    klock = make_klock(server.url)
    klock.env.update(wrong_clock(-100))
    found = examine(klock, *PATIENT)
    assert severities(found, "unknown", "warning") == {"server": "warning", "persistence": "warning", "clock": "warning",
                                                       "advisory locks": "unknown", "table locks": "unknown"}
    assert found["server"]["what"].startswith("CockroachDB CCL v23.1.0: not PostgreSQL")
    assert found["clock"]["what"].startswith("100s ahead")


def test_two_primaries_in_one_url(postgres, make_standby, make_klock):
    standby = make_standby(postgres, synchronous=False)
    # One server is named twice, as it would be with two poolers.
    hosts = ",".join(f"127.0.0.1:{server.port}" for server in (postgres, postgres, standby))
    klock = make_klock(postgres.url.replace(f"127.0.0.1:{postgres.port}", hosts))
    options = *PATIENT, "--store-timeout", "30"
    found = examine(klock, *options)["hosts"]
    assert found["severity"] == "ok" and "3 of 3" in found["what"]
    standby.promote()
    found = examine(klock, *options)["hosts"]
    assert found["severity"] == "danger" and f"port {standby.port}" in found["what"]


def test_a_session_that_blocks_the_tables_is_named(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        print("BEGIN; LOCK klock.entries; SELECT pg_backend_pid();", file=session.stdin, flush=True)
        pid = session.stdout.readline().strip()
        found = examine(on_postgres, *PATIENT)["table locks"]
    assert found["severity"] == "danger" and pid in found["what"]
