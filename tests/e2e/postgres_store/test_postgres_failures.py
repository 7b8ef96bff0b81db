# SPDX-License-Identifier: MIT
"""Connections that break, servers that crash or fail over, and rows that go missing."""
import json
import os
import re
import signal
import socket
import subprocess
import threading

import pytest
from support import shells
from support.proc import SLOW, alive, guard_of, holds_for, wait_until
from support.runner import NESTED_TTL, SHORT_LEASE, SHORT_TTL
from support.servers import FalseServer, PausingProxy, Proxy

LONG = ("--ttl", "1h")
WAITS_FOR_STANDBY = "FROM pg_stat_activity WHERE application_name = 'klock' AND wait_event = 'SyncRep'"


def events(klock):
    return [json.loads(line)["event"] for line in klock.run("log", "--json").out.splitlines()]


def await_renewal(server):
    expiry = "SELECT min(expires_us) FROM klock.entries WHERE data::json->>'state' = 'held'"
    before = server.psql(expiry)
    wait_until(lambda: server.psql(expiry) > before, what="a renewal")


class LosingProxy(FalseServer):
    """Passes the first request that contains `words` on, and cuts its connection instead of answering. With
    `is_silent` the connection stays open."""

    def __init__(self, server, words, is_silent=False):
        self._server, self._words, self._is_silent, self.has_lost = server, words, is_silent, False
        super().__init__(self._pass)

    def _pass(self, client):
        with socket.create_connection(("127.0.0.1", self._server.port)) as upstream:
            loses = threading.Event()
            threading.Thread(target=self._forward, args=(client, upstream, loses), daemon=True).start()
            while (data := upstream.recv(65536)) and not loses.is_set():
                client.sendall(data)
            while self._is_silent and upstream.recv(65536):
                pass
            client.shutdown(socket.SHUT_RDWR)

    def _forward(self, client, upstream, loses):
        try:
            while data := client.recv(65536):
                if self._words in data and not self.has_lost:
                    self.has_lost = True
                    loses.set()
                upstream.sendall(data)
            upstream.shutdown(socket.SHUT_WR)
        except OSError:
            pass


@pytest.mark.parametrize("request_", [b'"event":"acquired"', b"greatest(expires_us", b'"event":"released"'],
                         ids=["take", "renewal", "release"])
def test_a_reply_is_lost(postgres, make_klock, request_):
    with LosingProxy(postgres, request_) as proxy:
        klock = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app?sslmode=disable")
        run = klock.start("run", "-n", *SHORT_LEASE, "--once", "k", "n", "-c", "until [ -e go ]; do sleep 0.02; done")
        wait_until(lambda: "acquired" in events(klock), what="the hold")
        await_renewal(postgres)
        klock.let("go")
        assert run.wait() == 0 and proxy.has_lost
        assert [event for event in events(klock) if event != "renewed_late"] == ["acquired", "released"]
        assert klock.is_free("n") and klock.run("once", "show", "n", "k").status == 0


@pytest.mark.parametrize("how", ["terminate_sessions", "restart"])
def test_holder_and_waiters_outlive_their_connections(on_postgres, postgres, sections, how):
    holder = on_postgres.hold("n", *LONG)
    waiters = on_postgres.queue("n", 2, *sections.command("{}"))
    getattr(postgres, how)()
    wait_until(lambda: postgres.sessions() == 3 and on_postgres.waiters("n") == 2, what="all are back")
    assert holder.status is None and sections.begun() == []
    assert on_postgres.run("force-release", "--yes", "n").status == 0
    assert [run.wait() for run in (holder, *waiters)] == [79, 0, 0]
    assert [section.id for section in sections.check()] == ["0", "1"]


def test_a_service_that_cuts_idle_connections(on_postgres, postgres):
    postgres.psql("ALTER ROLE app SET idle_session_timeout = '200ms'")
    holder = on_postgres.hold("n", "--ttl", f"{3 * SLOW}s")
    (waiter,) = on_postgres.queue("n", 1)
    wait_until(lambda: postgres.log().count("idle-session timeout") > 6, what="several cuts")
    holder.send(signal.SIGTERM)
    assert (holder.wait(), holder.err, waiter.wait(), waiter.err) == (143, "", 0, "")


def test_a_hold_ends_with_its_lease_although_its_connection_stays(on_postgres, postgres):
    holder = on_postgres.hold("n", *SHORT_LEASE)
    command = holder.command

    def freeze_if_connected():
        """On a busy machine a renewal may time out, and the holder then has no connection until its next try."""
        holder.send(signal.SIGSTOP)
        is_connected = postgres.sessions() > 0
        if not is_connected:
            holder.send(signal.SIGCONT)
        return is_connected

    wait_until(freeze_if_connected, what="the holder is frozen with its connection")
    assert on_postgres.run("run", "n", "true").status == 0
    assert not alive(command) and postgres.sessions() > 0, (holder.status, holder.err, postgres.log())
    assert events(on_postgres).count("expired") == 1


def test_an_ordinary_user_frees_the_lock_of_a_host_that_hangs(on_postgres):
    holder = on_postgres.hold("n", *LONG)
    frozen = holder.pid, guard_of(holder.pid)
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    assert on_postgres.run("force-release", "--yes", "--now", "--reason", "hangs", "n").status == 0
    successor = on_postgres.hold("n", "-n")
    for pid in frozen:
        os.kill(pid, signal.SIGCONT)
    assert holder.wait() == 79 and "hangs" in holder.err
    assert [one["pid"] for one in on_postgres.state("n")["holders"]] == [successor.pid]


def test_a_hold_and_a_mark_survive_a_crash(make_postgres, make_klock):
    server = make_postgres({"synchronous_commit": "off", "wal_writer_delay": "10s"})
    klock = make_klock(server.url)
    for words, status in (["run", "--once", "k", "a", "true"], 0), (["acquire", "-n", "--for", "1h", "b"], 75):
        assert klock.run(*words).status == 0
        server.crash()
        server.start()
        assert klock.run(*words).status == status
    assert events(klock).count("acquired") == 2


def test_a_job_goes_on_after_the_promotion_of_a_synchronous_standby(make_postgres, make_standby, make_klock):
    primary = make_postgres({"synchronous_commit": "local"})
    standby = make_standby(primary)
    klock = make_klock(f"postgres://app@127.0.0.1:{primary.port},127.0.0.1:{standby.port}/app")
    holder = klock.hold("n", *LONG)
    primary.crash()
    standby.promote()
    assert klock.run("run", "-n", "n", "true").status == 75
    holder.send(signal.SIGTERM)
    assert holder.wait() == 143 and klock.is_free("n")


@pytest.mark.parametrize("former", ["down", "read-only"])
def test_the_new_primary_is_found_behind_poolers_that_remember_the_old_roles(postgres, make_standby, make_pgbouncer, make_klock,
                                                                             former):
    standby = make_standby(postgres)
    poolers = [make_pgbouncer(server) for server in (postgres, standby)]
    klock = make_klock(f"postgres://app@127.0.0.1:{poolers[0].port},127.0.0.1:{poolers[1].port}/app")
    assert klock.run("acquire", "--for", "1h", "n").status == 0
    assert "standby" in klock.run("status", "--url", poolers[1].url, "n").err
    if former == "down":
        postgres.crash()
    else:
        postgres.set("default_transaction_read_only", "on")
    standby.promote()
    assert klock.run("run", "-n", "n", "true").status == 75


def test_a_commit_that_the_standby_lacks_starts_no_job(postgres, make_standby, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.psql("ALTER ROLE app SET client_min_messages = error")
    standby = make_standby(postgres)
    standby.freeze()
    run = on_postgres.start("run", "--store-timeout", "1m", *LONG, "n", "echo", "ran")
    for _ in range(2):
        started = wait_until(lambda: postgres.psql(f"SELECT query_start {WAITS_FOR_STANDBY}"), what="the commit waits")
        postgres.psql(f"SELECT pg_cancel_backend(pid) {WAITS_FOR_STANDBY}")
        wait_until(lambda s=started: postgres.psql(f"SELECT query_start {WAITS_FOR_STANDBY}") not in ("", s),
                   what="klock writes again")
        assert run.out == ""
    standby.thaw()
    assert (run.wait(), run.out) == (0, "ran\n")


def test_a_release_that_waits_for_the_standby_blocks_no_notification(postgres, on_postgres):
    holder = on_postgres.hold("n", "--once", "k", "--ttl", "1m", command="until [ -e go ]; do sleep 0.01; done")
    on_postgres.queue("n", 1)
    postgres.set("synchronous_standby_names", "away")
    on_postgres.let("go")
    wait_until(lambda: postgres.psql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"), what="the release waits")
    assert postgres.psql("SELECT count(*) FROM pg_locks WHERE locktype = 'object' AND mode = 'AccessExclusiveLock'") == "0"
    postgres.psql("SET synchronous_commit = local", "NOTIFY application")
    postgres.set("synchronous_standby_names", "")
    assert holder.wait() == 0


def test_a_reservation_whose_commit_is_in_doubt_says_so(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.set("synchronous_standby_names", "away")
    done = on_postgres.run("acquire", "--store-timeout", f"{SLOW}s", "--for", "2h", "n")
    assert done.status == 69 and "the hold may exist" in done.err


def test_a_server_that_waits_for_its_standby_is_not_unreachable(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.set("synchronous_standby_names", "away")
    done = on_postgres.run("run", "--store-timeout", f"{SLOW}s", "--if-unavailable", "run", "n", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "synchronous standby" in done.err


@pytest.mark.parametrize("subcommand", ["check", "renew", "release"])
def test_a_script_is_told_that_the_standby_is_away(postgres, on_postgres, subcommand):
    token = re.search(r"KLOCK_TOKEN='?(\w+)", on_postgres.run("acquire", "--for", "1h", "n").out)[1]
    postgres.set("synchronous_standby_names", "away")
    done = on_postgres.run(subcommand, "--store-timeout", f"{SLOW}s", "n", env={"KLOCK_TOKEN": token})
    assert done.status == 69 and "synchronous standby" in done.err


@pytest.mark.parametrize("kind", ["standby", "standby without tables", "read-only"])
def test_a_server_that_may_be_out_of_date_gives_no_lock(postgres, on_postgres, make_standby, make_klock, kind):
    if kind != "standby without tables":
        assert on_postgres.run("run", "n", "true").status == 0
    if kind == "read-only":
        postgres.set("default_transaction_read_only", "on")
    klock = on_postgres if kind == "read-only" else make_klock(make_standby(postgres).url)
    for words in ["run", "--if-unavailable", "run", "n", "echo", "ran"], ["wait", "-w", "0", "n"]:
        done = klock.run(*words)
        assert (done.status, done.out) == (69, "") and "standby" in done.err
    assert "standby" in klock.run("status", "n").err


def test_a_lease_is_not_born_expired(on_postgres, postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        print("BEGIN; SELECT 'locked' FROM klock.locks FOR UPDATE;", file=session.stdin, flush=True)
        assert session.stdout.readline() == "locked\n"
        run = on_postgres.start("run", *SHORT_LEASE, "--store-timeout", "1m", "n", "--", on_postgres.path, "check", "n")
        has_waited = f"SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND now() - query_start > '{SHORT_TTL}s'"
        wait_until(lambda: postgres.psql(has_waited), what="klock has waited for longer than its lease")
    assert (run.wait(), run.err) == (0, "")


@pytest.mark.parametrize("deletion", ["DELETE FROM klock.entries", "DROP SCHEMA klock CASCADE"])
def test_a_deleted_hold_is_lost(on_postgres, postgres, deletion):
    holder = on_postgres.hold("n", *SHORT_LEASE, "--on-gone", "lost")
    postgres.wipe(deletion)
    assert holder.wait() == 79 and "gone" in holder.err
    assert events(on_postgres).count("lost") == 1


@pytest.mark.parametrize("mode", [[], ["-s"], ["--slots", "2"]], ids=["exclusive", "shared", "slots"])
def test_a_deleted_hold_is_reclaimed(on_postgres, postgres, mode):
    options = [*mode, "--ttl", str(NESTED_TTL), "--on-gone", "reclaim"]
    nested = f"exec {on_postgres.path} run {' '.join(options)} n -- sh -c 'echo in; exec sleep 1000'"
    holder = on_postgres.hold("n", *options, command=nested)
    wait_until(lambda: "in" in holder.out, what="the nested run")
    postgres.wipe("TRUNCATE klock.entries, klock.locks")
    wait_until(lambda: postgres.psql("SELECT count(*) FROM klock.entries") == "2", what="both runs are back")
    assert holds_for(lambda: holder.status is None, NESTED_TTL), holder.err
    assert on_postgres.run("run", "-n", "n", "true").status == 75


def test_a_renewal_does_not_extend_the_hold_of_the_next_owner(on_postgres, postgres):
    holder = on_postgres.hold("n", "--ttl", f"{3 * SLOW}s", "--on-gone", "reclaim")
    holder.send(signal.SIGSTOP)
    postgres.psql("DELETE FROM klock.entries")
    assert on_postgres.run("acquire", "-n", "--for", "1h", "n").status == 0
    stored = postgres.psql("TABLE klock.entries")
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79 and postgres.psql("TABLE klock.entries") == stored


def test_a_script_that_has_released_is_spared_by_a_forced_release(on_pgbouncer):
    """Behind a pooler the keeper looks only once a second, and so learns of both at once."""
    script = shells.run(on_pgbouncer, 'eval "$(klock acquire n)" || exit; klock run n -c "touch in; exec sleep 1000" & '
                                      "until [ -e in ]; do sleep 0.02; done; klock release n && klock force-release --yes n; "
                                      "wait $!; echo $?")
    assert (script.status, script.out) == (0, "79\n") and "this shell" not in script.err


def test_a_server_whose_tables_are_locked_is_not_unreachable(postgres, on_postgres):
    on_postgres.hold("n", *LONG)
    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        print("BEGIN; LOCK klock.entries; SELECT 1;", file=session.stdin, flush=True)
        session.stdout.readline()
        done = on_postgres.run("run", "--store-timeout", str(SLOW), "--if-unavailable", "run", "n", "echo", "ran")
    assert (done.status, done.out) == (69, "")


@pytest.mark.parametrize("rewrite", [
    "ALTER TABLE klock.entries SET UNLOGGED",
    "CREATE TABLE saved AS TABLE klock.entries; TRUNCATE klock.entries; INSERT INTO klock.entries TABLE saved"], ids=["alter", "truncate"])
def test_a_waiter_sees_the_holder_in_a_table_that_is_rewritten(postgres, on_postgres, rewrite):
    holder = on_postgres.hold("n", *LONG)
    session = ("SELECT 1 FROM pg_stat_activity WHERE application_name = 'klock' AND query LIKE '%EXECUTE klock%' "
               f"AND backend_start > '{postgres.psql('SELECT now()')}'")
    waiter = on_postgres.start("run", *LONG, "n", "echo", "ran")
    wait_until(lambda: postgres.psql(session), 20, "the waiter has prepared its plans")
    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, text=True) as administrator:
        print(f"BEGIN; {rewrite};", file=administrator.stdin, flush=True)
        wait_until(lambda: postgres.psql(session + " AND wait_event = 'relation'"), what="the waiter's read is blocked")
        print("COMMIT;", file=administrator.stdin)
    assert holds_for(lambda: waiter.status is None, 0.3 * SLOW)
    holder.send(signal.SIGTERM)
    assert (holder.wait(), waiter.wait(), waiter.out) == (143, 0, "ran\n")


def test_a_run_that_never_hears_of_its_hold_gives_it_back(postgres, on_postgres, make_klock):
    with LosingProxy(postgres, b'"event":"acquired"', is_silent=True) as proxy:
        klock = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app?sslmode=disable")
        done = klock.run("run", "-n", *LONG, "--store-timeout", str(2 * SLOW), "n", "echo", "ran")
    assert (done.status, done.out) == (69, "") and proxy.has_lost and on_postgres.is_free("n")


def test_a_write_that_loses_the_race_does_not_wait_for_the_standby(postgres, on_postgres):
    assert on_postgres.run("run", "n", "true").status == 0
    postgres.set("synchronous_standby_names", "absent")
    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as rival:
        print("SET synchronous_commit = off; BEGIN; UPDATE klock.locks SET version = 42 RETURNING 1;", file=rival.stdin, flush=True)
        rival.stdout.readline()
        run = on_postgres.start("run", "--store-timeout", "60", "--ttl", "1h", "n", "true")
        wait_until(lambda: postgres.psql("SELECT count(*) FROM pg_locks WHERE NOT granted") == "1", what="klock waits for the row")
        print("COMMIT;", file=rival.stdin, flush=True)
    query = wait_until(lambda: postgres.psql(f"SELECT query {WAITS_FOR_STANDBY}"), what="a commit waits for the standby")
    assert "version = '42'" in query
    postgres.set("synchronous_standby_names", "")
    assert run.wait() == 0


def test_check_trusts_no_lease_that_the_standby_may_lack(postgres, on_postgres):
    script = shells.hold(on_postgres, "--no-keeper --ttl 1h n")
    assert on_postgres.run("check", "--token", script.token, "--left", "30m", "n").status == 0
    postgres.set("synchronous_standby_names", "absent")
    assert on_postgres.run("check", "--token", script.token, "--left", "30m", "--store-timeout", "1", "n").status == 69
    postgres.set("synchronous_standby_names", "")


def test_waiters_leave_the_job_a_session_of_the_pool(postgres, on_postgres, make_pgbouncer, make_klock):
    pooler = make_pgbouncer(postgres, {"pool_mode": "session", "default_pool_size": 3})
    klock = make_klock(pooler.url)
    holder = klock.hold("n", *LONG, command=f"until [ -e go ]; do sleep 0.02; done; {postgres.programs}/psql -Xc 'SELECT 1' {pooler.url}")
    waiters = [klock.start("run", "n", "true") for _ in range(2)]
    wait_until(lambda: on_postgres.waiters("n") == 2, what="the pool is full")
    klock.let("go")
    assert [(run.wait(), run.err) for run in (holder, *waiters)] == [(0, "")] * 3


def test_a_holder_gets_through_a_slow_login(make_postgres, make_klock):
    server = make_postgres()
    holder = make_klock(server.url).hold("n", "--ttl", "2m")
    server.psql("ALTER SYSTEM SET pre_auth_delay = 6", "SELECT pg_reload_conf()")
    wait_until(lambda: server.psql("SHOW pre_auth_delay") == "6s", 20, "logins are slow")
    assert server.terminate_sessions() == 1
    wait_until(lambda: "renewed again" in holder.err, 40, "the holder is back")


def test_a_holder_leaves_a_former_primary_as_a_new_run_would(make_postgres, make_standby, make_klock):
    primary = make_postgres()
    standby = make_standby(primary)
    holder = make_klock(f"postgres://app@127.0.0.1:{standby.port},127.0.0.1:{primary.port}/app").hold("n", "--ttl", "1m")
    standby.promote()
    wait_until(lambda: "renewed again" in holder.err, 20, "the holder has moved")


def test_doctor_has_time_for_a_distant_server(postgres, make_klock):
    with Proxy(postgres, latency=0.1 * SLOW) as proxy:
        done = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app").run("doctor", "--store-timeout", str(SLOW))
    assert done.err == "" and "round trip" in done.out


def test_wait_does_not_believe_a_former_primary_that_a_lease_has_ended(make_postgres, make_standby, make_klock):
    primary = make_postgres()
    standby = make_standby(primary)
    klock = make_klock(f"postgres://app@127.0.0.1:{standby.port},127.0.0.1:{primary.port}/app")
    token = re.search(r"KLOCK_TOKEN='?(\w+)", klock.run("acquire", "--for", str(3 * SLOW), "n").out)[1]
    waiter = klock.start("wait", "-v", "n")
    wait_until(lambda: "waiting" in waiter.err, what="it has seen the hold")
    standby.promote()
    assert klock.run("renew", "--ttl", "10m", "n", env={"KLOCK_TOKEN": token}).status == 0
    former = make_klock(f"postgres://app@127.0.0.1:{primary.port}/app")
    wait_until(lambda: former.is_free("n"), 10, "the old lease has ended")
    assert holds_for(lambda: waiter.status is None, 0.6)
    assert klock.run("release", "n", env={"KLOCK_TOKEN": token}).status == 0 and waiter.wait() == 0


def test_a_write_that_arrives_after_a_wipe_gets_the_greater_fence(postgres, on_postgres, make_klock):
    tell_fence = "echo $KLOCK_FENCE"
    with PausingProxy(postgres, b'"event":"acquired"') as proxy:
        late = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app?sslmode=disable").start(
            "run", *LONG, "--store-timeout", "1m", "n", "-c", f"{tell_fence}; exec sleep 1000")
        wait_until(proxy.holds.is_set, what="the write is under way")
        forgotten = int(on_postgres.run("run", "n", "-c", tell_fence).out)
        postgres.psql("TRUNCATE klock.locks, klock.entries, klock.events")
        proxy.go_on.set()
        fence = int(wait_until(lambda: late.out, what="the late hold"))
        assert fence > forgotten
        for table, member in ("locks", "fence"), ("locks", "restorable"), ("entries", "fence"), ("events", "fence"):
            assert int(postgres.psql(f"SELECT data::json->>'{member}' FROM klock.{table}")) == fence
        late.send(signal.SIGTERM)
        assert late.wait() == 143


def test_a_wait_that_ends_while_the_standby_is_away_is_not_skipped_as_busy(postgres, on_postgres):
    assert on_postgres.run("acquire", "--for", "1h", "n").status == 0
    postgres.set("synchronous_standby_names", "away")
    waiter = on_postgres.start("run", "--store-timeout", "1m", "-w", f"{4 * SLOW}s", "-E", "0", "n", "echo", "ran")
    wait_until(lambda: "waiting" in events(on_postgres), what="the wait")
    postgres.psql("SET synchronous_commit = off; UPDATE klock.entries SET expires_us = 0 WHERE data::json->>'state' = 'held'")
    assert (waiter.wait(), waiter.out) == (69, "") and "synchronous standby" in waiter.err


@pytest.mark.parametrize("words, sslmode", [
    ("run n true", "prefer"), ("run n true", "disable"), ("flock file true", "disable"), ("wait n", "disable")])
def test_a_short_wait_gets_a_free_lock_from_a_distant_server(postgres, make_klock, words, sslmode):
    """klock tries again if the server has answered in the second half of the wait. The only answer that fits into the wait
    declines TLS with sslmode=prefer, and otherwise completes the login."""
    subcommand, *rest = words.split()
    wait = 3 * SLOW
    with Proxy(postgres, latency=0.6 * wait) as proxy:
        klock = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app?sslmode={sslmode}")
        running = klock.start(subcommand, "--store-timeout", "5m", "-w", str(wait), *rest)
        wait_until(lambda: proxy.connections > 1, 10, "the second attempt")
        proxy.latency = 0.35
        assert (running.wait(20), running.err) == (0, "")


def test_a_short_wait_does_not_wait_for_a_server_that_falls_silent(postgres, make_klock):
    with PausingProxy(postgres, b"klock.entries") as proxy:
        done = make_klock(f"postgres://app@127.0.0.1:{proxy.port}/app").run("run", "--store-timeout", "5m", "-w", str(2 * SLOW), "n", "true")
    assert done.status == 69
