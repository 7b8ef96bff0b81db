# SPDX-License-Identifier: MIT
"""Whatever a process waits for, it keeps to the budget of connections and logins, and replaces a silent connection."""
import math
import time
from typing import NamedTuple

import pytest
from support import shells
from support.proc import SLOW, holds_for, wait_until
from support.servers import Firewall

LIMIT, WAITERS = 12, 8
KEPT = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND client_addr IS NOT NULL AND now() - backend_start > '500ms'"
UNTIL_OPEN = "until test -e open; do sleep 0.2; done"
# PgBouncer then has a session of the server exactly while it has a client.
SESSION_MODE = {"pool_mode": "session", "default_pool_size": LIMIT, "server_lifetime": 0}


class Way(NamedTuple):
    """Three shell lines. `block` prints something once it is in effect, and its input ends before `unblock`."""
    block: str
    wait: str
    unblock: str = ":"
    waiters: int = WAITERS  # so many shells run the line `wait`
    kept: int = LIMIT // 3
    pooled: bool = False


def behind_hold(wait, name="n"):
    return Way(f"klock acquire --for 1h {name}", wait, f"klock force-release --yes {name}")


def behind_file(wait):
    return Way("flock file -c 'echo up; cat'", wait)


def behind_other_host(wait):
    """The store's lock is held, and the file's lock is free."""
    return Way("klock run flock:$PWD/file -c 'echo up; cat'", wait)


WAYS = {
    "file": behind_file("klock flock file true"),
    "file with --overdue": behind_file("klock flock --overdue 1h 9 9>file"),
    "file with -w": behind_file("klock flock -w 3600 9 9>file"),
    "pause": Way("touch file; klock pause ./file --for 1h && echo up", "klock flock 9 9>file", "klock resume ./file"),
    "readers of flock": behind_other_host("klock flock -s file true"),
    "lock": behind_hold("klock run n true"),
    "acquire": behind_hold("klock acquire n; exit"),
    "--also": behind_hold("klock run --also n other true"),
    "--once": behind_hold("klock run --once k --overdue 1h n true"),
    "--one-of": behind_hold("klock run --one-of a n true", "n:a"),
    "--latest": behind_hold("klock run --latest --also n other$$ true"),
    "wait": behind_hold("klock wait n"),
    "--job": behind_hold("klock run --job j --expect 1h n true"),
    "file with --job": behind_file("klock flock --job j --expect 1h file true"),
    "pause -w": behind_hold("klock pause n --for 1h -w 1h"),
    "stop": Way("klock run --ttl 1h -k 10m n -c 'trap \"\" TERM; echo up; cat'", "klock force-release --yes -w 1h n"),
    "log": behind_hold("exec 3< <(klock log -f n); grep -q forced <&3 && kill $!"),
    # Calls and items are holders, which may keep two thirds of the limit.
    "each with a running item": Way("klock acquire --for 1h n:a",
                                    f"printf '%s\\n' a own$$ | klock each -P2 n -c '{UNTIL_OPEN}'",
                                    "touch open; klock force-release --yes n:a", kept=2 * LIMIT // 3),
    "items behind a pooler": Way("echo up", f"seq {WAITERS} | klock each -P{WAITERS} --ttl 1h n -c 'exec sleep 1000'; test $? = 123",
                                 f"seq {WAITERS} | xargs -P0 -I% klock force-release --yes -w 15 n:%", waiters=1, kept=1, pooled=True),
}


@pytest.fixture
def postgres(make_postgres):
    return make_postgres({"log_connections": "on"})


def logins(server):
    return server.log().count("connection authorized: user=app")


def keeps_budget(server, way):
    """A waiter without a connection looks at most every 750 ms."""
    begun, before = time.monotonic(), logins(server)
    return (holds_for(lambda: int(server.psql(KEPT)) <= way.kept, 2) and
            logins(server) - before <= WAITERS * math.ceil((time.monotonic() - begun) / 0.75))


@pytest.mark.parametrize("way", WAYS.values(), ids=WAYS)
def test_waiters_keep_the_budget_and_outlive_silent_connections(on_postgres, postgres, make_pgbouncer, way):
    assert on_postgres.run("run", "first", "true").status == 0
    postgres.psql(f"ALTER ROLE app CONNECTION LIMIT {LIMIT}")
    blocker = shells.start(on_postgres, way.block)
    wait_until(lambda: blocker.out, what="the way is blocked")
    with Firewall((make_pgbouncer(postgres, SESSION_MODE) if way.pooled else postgres).port) as firewall:
        env = {"KLOCK_URL": postgres.url.replace(f":{postgres.port}", f":{firewall.port}")}
        before = logins(postgres)
        waiters = [shells.start(on_postgres, way.wait, env=env) for _ in range(way.waiters)]
        wait_until(lambda: logins(postgres) >= before + way.waiters, what="all have asked")
        wait_until(lambda: keeps_budget(postgres, way), timeout=15, what="few stay connected, and they seldom log in")
        assert [waiter.status for waiter in waiters] == [None] * way.waiters

        postgres.psql("ALTER ROLE app CONNECTION LIMIT -1")  # the server keeps the sessions that the firewall forgets
        firewall.forget_connections()
        blocker.popen.stdin.close()
        assert shells.run(on_postgres, way.unblock).status == 0
        assert [waiter.wait(40) for waiter in waiters] == [0] * way.waiters
        wait_until(lambda: not shells.keepers(on_postgres), what="the keepers have released")


def test_waiters_for_a_late_mark_keep_no_connection(on_postgres, postgres):
    assert on_postgres.run("run", "first", "true").status == 0
    postgres.crash()
    line = f"run --once k --if-unavailable wait --store-timeout {SLOW} n echo ran".split()
    waiters = [on_postgres.start(*line) for _ in range(WAITERS)]
    wait_until(lambda: all("waiting for it" in waiter.err for waiter in waiters), what="all know of the outage")
    before = logins(postgres)
    postgres.start()
    wait_until(lambda: logins(postgres) >= before + WAITERS, what="all have asked")
    wait_until(lambda: postgres.psql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == "0", what="none is connected")
    assert not any(waiter.out for waiter in waiters)
    assert sorted((waiter.wait(30), waiter.out) for waiter in waiters) == [(0, "")] * (WAITERS - 1) + [(0, "ran\n")]
