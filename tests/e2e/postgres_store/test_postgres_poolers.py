# SPDX-License-Identifier: MIT
"""The errors of poolers. Supavisor, Neon's proxy and newer PgBouncers are not run here: a STAND-IN before a real server sends
their messages."""
import struct

import pytest
from postgres import Postgres
from support.proc import wait_until
from support.servers import Proxy

FAILING = "08P01 server login has been failing, {} (server_login_retry)"


class StandIn(Proxy):
    """Answers each login with `refusal`, an SQLSTATE and a message, until that is None."""

    def __init__(self, server, refusal):
        self.refusal, self.refused = refusal, 0
        super().__init__(server)
        self.store = f"postgres://app@127.0.0.1:{self.port}/app?sslmode=disable"

    def _pass(self, client):
        if not (refusal := self.refusal):
            super()._pass(client)
            return
        client.recv(4096)
        body = f"SFATAL\0VFATAL\0C{refusal[:5]}\0M{refusal[6:]}\0\0".encode()
        client.sendall(b"E" + struct.pack("!I", len(body) + 4) + body)
        self.refused += 1


@pytest.fixture(scope="module")
def server():
    with Postgres() as made:
        yield made


@pytest.mark.parametrize("refusal", [
    "XX000 (EMAXCONNSESSION) max clients reached in session mode", "XX000 Max client connections reached",
    "XX000 (EWORKERNOTFOUND) worker processes (manager/pool) not found", "XX000 Couldn't connect to compute node",
    "XX000 Control plane request failed", FAILING.format("try again later"), FAILING.format("cached error: too many clients")])
def test_passing_trouble_is_waited_for_and_allows_no_fallback(make_klock, server, refusal):
    for choice in "wait", "run":
        with StandIn(server, refusal) as pooler:
            run = make_klock(pooler.store).start("run", "--store-timeout", "30", "--if-unavailable", choice, "n", "true")
            wait_until(lambda: pooler.refused > 1 or run.status is not None, what="a second try")
            pooler.refusal = None
            assert (run.wait(), run.err) == (0, "")


@pytest.mark.parametrize("refusal", [
    "XX000 Tenant or user not found", "XX000 (ENOTFOUND) tenant/user app not found", "XX000 (ESSLREQUIRED) SSL connection is required",
    "XX000 password authentication failed for user 'app'", "XX000 Control plane request failed: endpoint is disabled",
    "08P01 no authentication method is found"])
def test_a_lasting_refusal_ends_the_wait(make_klock, server, refusal):
    with StandIn(server, refusal) as pooler:
        assert make_klock(pooler.store).run("run", "--if-unavailable", "wait", "n", "true").status == 77


@pytest.mark.parametrize("refusal", ["08P01 pgbouncer cannot connect to server", FAILING.format("cached error: connect failed")])
def test_a_pooler_without_its_server_is_unreachable(make_klock, server, refusal):
    with StandIn(server, refusal) as pooler:
        done = make_klock(pooler.store).run("run", "--if-unavailable", "run", "n", "echo", "ran")
    assert (done.status, done.out) == (0, "ran\n") and "cannot reach the server" in done.err
