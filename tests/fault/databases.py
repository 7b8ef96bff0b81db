# SPDX-License-Identifier: MIT
"""The stores in PostgreSQL: see stores.py. None of their faults may lose a hold, so none is in tolerances.LOSES_DATA."""
from host_proxies import HostProxies
from postgres import PgBouncer, Postgres, Standby
from stores import FAR_MS, LINKS, NARROW_BYTES, SLOW_MS, Store

# A commit that does not ask for durability stays in the server's memory for long, so a crash is likely to lose it.
FORGETFUL = {"wal_writer_delay": "10s"}
NETWORK_WEIGHTS = {"fade": 8, "cut": 6, "blackhole": 4, "delay": 4, "lose_answers": 6}


class Database(Store):
    """One server. Each host reaches it through a proxy."""
    weights = {**NETWORK_WEIGHTS, "crash_server": 4, "terminate_sessions": 8, "freeze_server": 1}
    lengths = {"cut": (0, 300), "blackhole": (200, 3000), "delay": (1500, 4000), "lose_answers": (200, 2500),
               "freeze_server": (100, 2500), "crash_server": (0, 300), "crash_pooler": (0, 300), "crash_standby": (100, 1000),
               "promote_stale_standby": (100, 500)}
    on_hosts = tuple(NETWORK_WEIGHTS)
    links = LINKS
    awake_waiters = 8

    def __init__(self, _directory):
        self._primary = Postgres(FORGETFUL)
        self._primary.psql("ALTER ROLE app SET synchronous_commit = off")
        self._servers = [self._primary]
        self._proxies = [HostProxies(server.port) for server in self._start_entrances()]

    def _start_entrances(self):
        """Starts the store's other servers, and returns those that the URL names."""
        return [self._primary]

    def url(self, host):
        return "postgres://app@" + ",".join(f"127.0.0.1:{proxies.ports[host]}" for proxies in self._proxies) + "/app"

    def _disturb(self, host, *words):
        undoes = [proxies.disturb(host, *words) for proxies in self._proxies]

        def undo_all():
            for undo in undoes:
                undo()
        return undo_all

    def begin_cut(self, host):
        return self._disturb(host, "cut")

    def begin_blackhole(self, host):
        return self._disturb(host, "blackhole")

    def begin_lose_answers(self, host):
        return self._disturb(host, "deaf")

    def begin_delay(self, host, msec=SLOW_MS):
        """A change takes two round trips, a read and a write, which share the delay."""
        return self._disturb(host, "delay", msec // 2)

    def begin_far(self, host):
        return self._disturb(host, "delay", FAR_MS)

    def begin_narrow(self, host, rate=NARROW_BYTES):
        return self._disturb(host, "narrow", rate)

    def begin_crash_server(self):
        self._primary.crash()
        return self._primary.start

    def begin_freeze_server(self):
        self._primary.freeze()
        return self._primary.thaw

    def begin_terminate_sessions(self):
        self._terminate_sessions()
        return lambda: None

    def _terminate_sessions(self):
        """Also those that a pooler keeps, which need not have klock's name."""
        self._primary.psql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")

    def leftovers(self):
        """A waiter that has died keeps its entry for a while, and so does a holder that was forced."""
        return self._primary.psql("SELECT lock, data FROM klock.entries "
                                  "WHERE data::json->>'state' NOT IN ('waiting', 'ended')").splitlines()

    def end(self):
        for part in *self._proxies, *self._servers:
            part.end()


class Pooled(Database):
    """One server behind PgBouncer in transaction mode."""
    weights = {**Database.weights, "crash_pooler": 2}

    def _start_entrances(self):
        self._pooler = PgBouncer(self._primary)
        self._servers.append(self._pooler)
        return [self._pooler]

    def begin_crash_pooler(self):
        self._pooler.crash()
        return self._pooler.start


class Mirrored(Database):
    """A primary with a synchronous standby. After a promotion the old primary becomes the standby of the new one."""
    weights = {**Database.weights, "crash_server": 1, "terminate_sessions": 3, "crash_standby": 1, "promote_standby": 5,
               "promote_stale_standby": 5}

    def _start_entrances(self):
        self._standby = Standby(self._primary)
        self._servers.append(self._standby)
        return self._servers

    def begin_crash_standby(self):
        """Commits wait until it is back."""
        self._standby.crash()
        return self._standby.start

    def begin_promote_standby(self):
        self._primary.crash()
        return self._promote

    def begin_promote_stale_standby(self):
        """The standby misses the primary's last commits. Those that wait for it become visible when their sessions end."""
        self._standby.crash()

        def fail_over():
            self._terminate_sessions()
            self._terminate_sessions()  # by now klock has tried again
            self._primary.crash()
            self._standby.start()
            self._promote()
        return fail_over

    def _promote(self):
        self._standby.promote()
        self._primary, self._standby = self._standby, self._primary
        self._standby.follow(self._primary)
        # Once this commit has returned, the standby also has those that were made while there was none.
        self._primary.psql("COMMENT ON DATABASE app IS 'in step'")
