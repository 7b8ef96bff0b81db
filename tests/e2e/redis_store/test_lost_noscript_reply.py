# SPDX-License-Identifier: MIT
"""The server has forgotten the scripts, and its NOSCRIPT does not arrive: what is given back is given back all the same."""
import contextlib
import signal
import socket
import subprocess
import threading

import pytest
from support.proc import wait_until
from support.servers import Proxy

LONG = ("--ttl", "1h")


class OneWay(Proxy):
    """After lose_answers() requests still arrive. `cuts`: an answer ends its connection; else there is just silence."""

    def __init__(self, server, cuts):
        self._cuts, self._loses = cuts, False
        super().__init__(server)

    def lose_answers(self):
        self._server.client().script_flush()
        self._loses = True

    def mend(self):
        self._loses = False
        for connection in list(self._open):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _pass(self, client):
        with socket.create_connection(("127.0.0.1", self._server.port)) as upstream:
            threading.Thread(target=self._pump, args=(client, upstream), daemon=True).start()
            while data := upstream.recv(65536):
                with contextlib.suppress(OSError):
                    if not self._loses:
                        client.sendall(data)
                    elif self._cuts:
                        client.shutdown(socket.SHUT_WR)


@pytest.fixture(params=["cut", "silent"])
def one_way(request, redis):
    with OneWay(redis, cuts=request.param == "cut") as proxy:
        yield proxy


@pytest.fixture
def way(one_way, make_klock):
    """Answers come again before the test's processes are waited for: a guard would go on trying for ten seconds."""
    yield one_way
    one_way.mend()


def hold(klock, *options):
    return klock.hold("n", *LONG, *options, command="read x; true", stdin=subprocess.PIPE)


def await_release(client):
    wait_until(lambda: not client.exists("klock:n"), timeout=10, what="released")


def test_the_end_of_a_run_with_its_mark(way, make_klock, on_redis, client):
    holder = hold(make_klock(way.url), "--once", "k")
    way.lose_answers()
    holder.popen.stdin.close()
    await_release(client)
    assert on_redis.run("once", "show", "n", "k").status == 0


def test_the_release_by_the_guard(way, make_klock, client):
    holder = hold(make_klock(way.url))
    way.lose_answers()
    holder.send(signal.SIGKILL)
    await_release(client)


def test_the_release_by_a_script(way, on_redis, client):
    assert on_redis.run("acquire", "--for", "1h", "n").status == 0
    way.lose_answers()
    on_redis.start("release", "--url", way.url, "n", env={"KLOCK_TOKEN": client.get("klock:n")})
    await_release(client)


def test_one_server_of_a_redlock(way, make_klock, make_redis, client):
    others = [make_redis(), make_redis()]
    holder = hold(make_klock("redlock://" + ",".join(f"127.0.0.1:{server.port}" for server in (way, *others))))
    wait_until(lambda: client.exists("klock:n"), timeout=10, what="this server has it too")
    way.lose_answers()
    holder.popen.stdin.close()
    assert holder.wait() == 0
    await_release(client)


@pytest.mark.parametrize("killed", [False, True])
def test_all_locks_of_a_run(way, make_klock, client, killed):
    holder = hold(make_klock(way.url), "--also", "m", "--also", "o")
    way.lose_answers()
    if killed:
        holder.send(signal.SIGKILL)
    else:
        holder.popen.stdin.close()
    wait_until(lambda: not client.exists("klock:m", "klock:n", "klock:o"), timeout=15, what="all are released")
    if not killed:
        holder.send(signal.SIGTERM)
        assert holder.wait() == 0
        assert all(f"klock: {name}: " in holder.err for name in "mno"), holder.err


def test_locks_that_are_given_back(way, make_klock, on_redis, client):
    on_redis.hold("z", *LONG)
    waiter = make_klock(way.url).start("run", *LONG, "n", "--also", "m", "--also", "z", "--", "true")
    wait_until(lambda: on_redis.waiters("z") == 1, what="it has the others")
    way.lose_answers()
    waiter.send(signal.SIGTERM)
    wait_until(lambda: not client.exists("klock:m", "klock:n"), timeout=10, what="both are given back")


@pytest.mark.parametrize("killed", [False, True])
@pytest.mark.parametrize("login, database", [("", 3), ("job:pw@", 0)])
def test_a_login_needs_no_answer(way, make_klock, redis, client, login, database, killed):
    client.execute_command("ACL", "SETUSER", "job", "on", ">pw", "~*", "&*", "+@all")
    holder = hold(make_klock(f"redis://{login}127.0.0.1:{way.port}/{database}"))
    assert redis.client(db=database).exists("klock:n")
    way.lose_answers()
    if killed:
        holder.send(signal.SIGKILL)
    else:
        holder.popen.stdin.close()
    await_release(redis.client(db=database))
