# SPDX-License-Identifier: MIT
"""A proxy or a tunnel may deliver a request after klock has given up its connection, and has gone on over another."""
import contextlib
import socket
import subprocess
import threading

from support import shells
from support.proc import SLOW, wait_until
from support.servers import Proxy


class StallingProxy(Proxy):
    """Stalls the first connection that sends `words`, from that request on."""

    def __init__(self, server, words):
        self._words, self._first, self.stalled = words, threading.Lock(), b""
        super().__init__(server)

    def _pump(self, source, target):
        stalls = False
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                stalls = stalls or (self._words in data and self._first.acquire(blocking=False))
                if stalls:
                    self.stalled += data
                else:
                    target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def deliver(self):
        """Returns when the server has run the stalled requests."""
        assert b"EVAL" in self.stalled
        with socket.create_connection(("127.0.0.1", self._server.port), timeout=10 * SLOW) as late:
            late.sendall(self.stalled + b"PING delivered\r\n")
            assert b"delivered\r\n" in late.makefile("rb")


def start_holder(klock, *options):
    holder = klock.start("run", "--ttl", "1h", "--if-unavailable", "wait", *options, "n", "-c", "echo held; cat", stdin=subprocess.PIPE)
    wait_until(lambda: holder.out, timeout=30, what="the hold")
    return holder


def test_the_return_of_an_earlier_vote(make_redis, make_klock):
    slow, other, dead = make_redis(), make_redis(), make_redis()
    dead.freeze()
    with StallingProxy(slow, b"EVAL") as proxy:
        holder = start_holder(make_klock("redlock://" + ",".join(f"127.0.0.1:{one.port}" for one in (proxy, other, dead))))
        proxy.deliver()
        assert slow.client().exists("klock:n")
        dead.thaw()
        holder.popen.stdin.close()
        assert holder.wait() == 0
        wait_until(lambda: not slow.client().exists("klock:n"), what="the release")


def test_the_release_after_a_wait_for_replicas(redis, client, make_redis, make_klock):
    client.config_set("repl-diskless-sync-delay", 0)
    make_redis("--replicaof", "127.0.0.1", str(redis.port))
    wait_until(lambda: client.set("x", 1) and client.wait(1, 100), what="the replica")
    with StallingProxy(redis, b"\nWAIT\r") as proxy:
        holder = start_holder(make_klock(proxy.url), "--wait-replicas", "1", "--store-timeout", "1s")
        proxy.deliver()
        assert client.exists("klock:n")
        holder.popen.stdin.close()
        assert holder.wait() == 0 and not client.exists("klock:n", "{klock:n}:requests")


def test_a_request_for_the_lock_after_a_long_renewal(redis, client, make_klock):
    with StallingProxy(redis, b"EVAL") as proxy:
        script = 'eval "$(klock acquire --no-keeper --if-unavailable wait --store-timeout 1s n)" && klock renew --ttl 1h n'
        assert shells.run(make_klock(proxy.url), script).status == 0
        proxy.deliver()
        assert client.ttl("klock:n") > 3000
