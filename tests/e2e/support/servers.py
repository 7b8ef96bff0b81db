# SPDX-License-Identifier: MIT
"""Real Redis servers, false ones, and a proxy that loses replies."""
import contextlib
import math
import os
import signal
import socket
import subprocess
import threading
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from .ports import free_port
from .proc import is_frozen, wait_until


class RedisServer:
    """A redis-server of the test's own, on a free port and a socket, without persistence unless asked. `tls`: the
    options for another port with TLS (Authority.options)."""

    def __init__(self, directory, *options, env=None, tls=None, port=None):
        self.directory, self.options, self.env = str(directory), options, {**os.environ, **(env or {})}
        self.tls_port = free_port() if tls else None
        if tls:
            self.options += ("--tls-port", str(self.tls_port), *tls)
        self.port = port or free_port()
        self.socket = os.path.join(self.directory, "redis.sock")
        self.popen = None
        self.start()

    @property
    def url(self):
        return f"redis://127.0.0.1:{self.port}"

    @property
    def tls_url(self):
        return f"rediss://127.0.0.1:{self.tls_port}"

    @property
    def unix_url(self):
        return f"unix://{self.socket}"

    def start(self):
        program = os.environ.get("KLOCK_TEST_SERVER", "redis-server")
        argv = ["setpriv", "--pdeathsig", "KILL", program, "--port", str(self.port), "--bind", "127.0.0.1",
                "--unixsocket", self.socket, "--dir", self.directory, "--save", "", "--maxclients", "2000",
                "--logfile", os.path.join(self.directory, "redis.log"), *self.options]
        # In our process group a frozen server would be continued as soon as that group is orphaned.
        self.popen = subprocess.Popen(argv, stdin=subprocess.DEVNULL, env=self.env, start_new_session=True)
        wait_until(self._answers, timeout=10, what="redis-server answers")

    def _answers(self):
        try:
            with socket.create_connection(("127.0.0.1", self.port), 1) as probe:
                probe.sendall(b"PING\r\n")
                return probe.recv(100)[:1] in (b"+", b"-") and not self._loading()
        except OSError:
            return False

    def _loading(self):
        try:
            return self.client().info("persistence")["loading"] == 1
        except redis.exceptions.AuthenticationError:
            return False
        except redis.exceptions.RedisError as error:
            return "LOADING" in str(error)

    def client(self, **options):
        # Since version 6, redis-py would repeat a failed command for seconds.
        return redis.Redis("127.0.0.1", self.port, decode_responses=True, retry=Retry(NoBackoff(), 0), **options)

    def freeze(self):
        self.popen.send_signal(signal.SIGSTOP)
        wait_until(lambda: is_frozen(self.popen.pid), what="the server has stopped")

    def thaw(self):
        self.popen.send_signal(signal.SIGCONT)

    def kill(self):
        if self.popen.poll() is None:
            self.popen.kill()
        self.popen.wait()

    def restart(self):
        self.kill()
        self.start()

    def monitor(self):
        return Monitor(self.port)

    def keys(self, *but):
        """Every key that is not in `but` (ends of names)."""
        return sorted(key for key in self.client().keys("*") if not key.endswith(but or ("\0",)))


class Monitor:
    """Collects what MONITOR shows. `calls()` are the commands that clients sent, without what scripts did."""

    def __init__(self, port):
        self.lines, self._socket = [], socket.create_connection(("127.0.0.1", port))
        self._socket.sendall(b"MONITOR\r\n")
        self._file = self._socket.makefile("rb")
        assert self._file.readline() == b"+OK\r\n"
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def _read(self):
        try:
            for line in self._file:
                self.lines.append(line.decode(errors="replace").strip())
        except (OSError, ValueError):
            pass

    def calls(self):
        return [line for line in list(self.lines) if " lua]" not in line and "TEST-MARK" not in line]

    def settle(self, server):
        """Waits until everything sent before now has been seen."""
        mark = f"TEST-MARK-{len(self.lines)}"
        with socket.create_connection(("127.0.0.1", server.port)) as plain:  # redis-py would send commands of its own first.
            plain.sendall(f"ECHO {mark}\r\n".encode())
            plain.recv(100)
        wait_until(lambda: any(mark in line for line in list(self.lines)), what="MONITOR caught up")
        return self.calls()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()


class FalseServer:
    """Listens and answers each connection with `serve(socket)` in a thread; counts the connections."""

    def __init__(self, serve=None):
        self._serve = serve or (lambda connection: connection.recv(1))
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=64)
        self.port = self._listener.getsockname()[1]
        self.connections = 0
        self._open = []
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def url(self):
        return f"redis://127.0.0.1:{self.port}"

    def _accept(self):
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            self.connections += 1
            self._open.append(connection)
            threading.Thread(target=self._run, args=(connection,), daemon=True).start()

    def _run(self, connection):
        try:
            self._serve(connection)
        except (OSError, ValueError):
            pass
        connection.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self._listener.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        for connection in [self._listener, *self._open]:
            connection.close()


def commands(connection):
    """The commands that arrive on a connection, as lists of words."""
    stream = connection.makefile("rb")
    while True:
        head = stream.readline()
        if not head:
            return
        words = []
        for _ in range(int(head[1:])):
            size = int(stream.readline()[1:])
            words.append(stream.read(size + 2)[:-2])
        yield words


def encoded(words):
    """One command, as a client sends it."""
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def answering(reply):
    """A false server's behaviour: the same `reply` to each command."""

    def serve(connection):
        for _ in commands(connection):
            connection.sendall(reply)

    return serve


class Proxy(FalseServer):
    """Passes bytes to a real server, and its replies after `latency` seconds. After lose_reply() the next reply is swallowed
    and the connection cut: the server has done what was asked, and the client cannot know."""

    def __init__(self, server, latency=0):
        self._server, self._lose, self.lost, self.latency = server, 0, 0, latency
        super().__init__(self._pass)

    def lose_reply(self, count=1):
        self._lose = count

    def _delay_of(self, _reply):
        return self.latency

    def _pass(self, client):
        upstream = socket.create_connection(("127.0.0.1", self._server.port))
        self._open.append(upstream)
        threading.Thread(target=self._pump, args=(client, upstream), daemon=True).start()
        while data := upstream.recv(65536):
            if self._lose > 0:
                self._lose -= 1
                self.lost += 1
                break
            time.sleep(self._delay_of(data))
            client.sendall(data)
        for end in (client, upstream):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    @staticmethod
    def _pump(source, target):
        try:
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        except OSError:
            pass


class CountingProxy(Proxy):
    """Once `left` is a number, passes that many more messages in either direction, and holds the rest back until `go_on` is set."""

    def __init__(self, server):
        self.left = math.inf
        self.holds, self.go_on = threading.Event(), threading.Event()
        super().__init__(server)

    def _pump(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                self.left -= 1
                if self.left < 0:
                    self.holds.set()
                    self.go_on.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


class NarrowProxy(Proxy):
    """Passes so many bytes of requests a second on each connection, and counts them. With `both_ways`, replies are as slow."""

    def __init__(self, server, rate, both_ways=False):
        self._rate, self._both_ways, self.sent = rate, both_ways, 0
        super().__init__(server)

    def _delay_of(self, reply):
        return len(reply) / self._rate if self._both_ways else 0

    def _pump(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(self._rate // 20):
                time.sleep(len(data) / self._rate)
                self.sent += len(data)
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


class PausingProxy(Proxy):
    """Holds back each request that contains `words` until `go_on` is set. By default that is a script for Redis.
    The first `passing` such requests are not held."""

    def __init__(self, server, words=b"EVAL", passing=0):
        self._words, self._passing = words, passing
        self.holds, self.go_on = threading.Event(), threading.Event()
        super().__init__(server)

    def _pump(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if self._words in data and self._passing > 0:
                    self._passing -= 1
                elif self._words in data:
                    self.holds.set()
                    self.go_on.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


class Firewall(FalseServer):
    """Passes bytes to a port, but silently drops those of the connections that it has forgotten."""

    def __init__(self, port):
        self._port, self._generation, self.dropped = port, 0, b""
        super().__init__(self._pass)

    def forget_connections(self):
        self._generation += 1

    def fail_over(self, port):
        self._port = port
        self.forget_connections()

    def _pass(self, client):
        generation = self._generation  # read before the port, so that no connection to the old server survives
        with socket.create_connection(("127.0.0.1", self._port)) as upstream:
            threading.Thread(target=self._pump, args=(upstream, client, generation), daemon=True).start()
            self._pump(client, upstream, generation)

    def _pump(self, source, target, generation):
        try:
            while data := source.recv(65536):
                if generation == self._generation:
                    target.sendall(data)
                else:
                    self.dropped += data
            if generation == self._generation:
                target.shutdown(socket.SHUT_WR)
        except OSError:
            pass


def evict(server):
    """Makes the server evict a key of a cache, and none of klock's, which all last longer."""
    client = server.client()
    client.config_set("maxmemory-policy", "volatile-ttl")
    client.config_set("maxmemory-samples", 64)  # all keys, or the choice would be random
    client.set("cache", "x" * 4_000_000, px=10_000)
    client.config_set("maxmemory", client.info()["used_memory"] - 1_000_000)
    wait_until(lambda: client.info()["evicted_keys"] > 0, what="an eviction")
    client.config_set("maxmemory", "1gb")
