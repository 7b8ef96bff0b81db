# SPDX-License-Identifier: MIT
"""The same work under the same lock as a run, as an item and in a script; and a link to the store that fails on cue."""
import contextlib
import json
import socket
import threading
from typing import NamedTuple
from unittest.mock import ANY

from . import each, shells
from .proc import alive, wait_until
from .servers import FalseServer

LOCK = "n:a"  # of the item a in the batch n
WORK = "trap 'touch go' TERM; echo $$; until test -e go; do sleep 0.02; done; :"  # exits with 0, also after SIGTERM
ENDS = ("released", "forced", "lost", "expired")


class Outcome(NamedTuple):
    marked: bool
    status: int
    log: tuple  # the events that end the hold
    is_free: bool = True


class Job:
    """`work` under LOCK, started as a "run", an "item" or in a "script". `process` is klock or the script, and `command` is
    the pid that the work has printed. `klock.admin` must reach the store whatever happens to `klock`."""

    def __init__(self, klock, way, ttl="1h", work=WORK, flushes=True):
        self.klock, self.way = klock, way
        options = ["--ttl", ttl, "--once", "k", *([] if flushes else ["--no-sync"])]
        if way == "run":
            self.process = klock.start("run", *options, LOCK, "sh", "-c", work)
        elif way == "item":
            self.process = each.start(klock, "a", *options, "sh", "-c", work)
        else:
            text = f'lock=$(klock acquire --ttl {ttl} {LOCK}) && eval "$lock" || exit; sh -c "$WORK"; exit'
            self.process = shells.start(klock, text, env={"WORK": work})
        wait_until(lambda: self.process.out or self.process.status is not None, 20, "the command runs")
        assert self.process.status is None, self.process.err
        self.command = int(self.process.out.split()[0])
        (holder,) = klock.admin.state(LOCK)["holders"]
        self.id = holder["id"]

    def succeed(self):
        self.klock.let("go")
        wait_until(lambda: not alive(self.command), what="the command has ended")

    def has_ended(self):
        """Also the guards and the keeper, which outlive the process that was started."""
        return self.process.status is not None and not any(one.comm in ("lock-guard", "klock-keeper") for one in self.klock.leftovers())

    def is_marked(self):
        return self.klock.admin.run("once", "show", LOCK, "k").status == 0

    def assert_outcome(self, wanted, **statuses):
        """Waits for the end, and returns the outcome. `wanted` is that of a run. A script has no mark, and the log has no
        release of an item that is done. `statuses`: by the way, another status that the manual gives it.
        A field that is ANY is not compared."""
        wanted = wanted._replace(status=statuses.get(self.way, wanted.status))
        if self.way == "script":
            wanted = wanted._replace(marked=False)
        if self.way == "item" and wanted.marked and wanted.log is not ANY and wanted.log == ("released",):
            wanted = wanted._replace(log=())
        wait_until(self.has_ended, 30, "klock has ended")
        admin = self.klock.admin
        events = [json.loads(line) for line in admin.run("log", "--json", LOCK).out.splitlines()]
        log = tuple(event["event"] for event in events if event["id"] == self.id and event["event"] in ENDS)
        found = Outcome(self.is_marked(), self.process.status, log, admin.is_free(LOCK))
        assert found == wanted, f"{found} instead of {wanted}; stderr: {self.process.err}"
        return found


class Link(FalseServer):
    """Passes bytes to `port_of_server` while `is_up`. `refused` counts the connections that came meanwhile."""

    RELEASES = (b"exit 0", b"the shell has ended", b"marked AS")  # the reasons for the log; the SQL of an item, which has none

    def __init__(self, port):
        self.port_of_server, self.is_up, self.refused = port, True, 0
        self._clients, self._delivers = [], None
        super().__init__(self._pass)

    def fail(self):
        self.is_up = False
        for client in self._clients:
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def fail_at_release(self, delivers):
        """The next release gets no reply. `delivers`: it does reach the server."""
        self._delivers = delivers

    def _pass(self, client):
        self._clients.append(client)  # before the look at is_up, so that fail() misses no connection
        if not self.is_up:
            self.refused += 1
            return
        upstream = socket.create_connection(("127.0.0.1", self.port_of_server))
        self._open.append(upstream)
        threading.Thread(target=self._reply, args=(upstream, client), daemon=True).start()
        while data := client.recv(65536):
            if self._delivers is not None and any(words in data for words in self.RELEASES):
                delivers, self._delivers = self._delivers, None
                self.fail()
                upstream.sendall(data if delivers else b"")
                return  # The server's end stays open, as the server might otherwise drop the request.
            upstream.sendall(data)
        upstream.shutdown(socket.SHUT_WR)

    @staticmethod
    def _reply(upstream, client):
        with contextlib.suppress(OSError):
            while data := upstream.recv(65536):
                client.sendall(data)
            client.shutdown(socket.SHUT_RDWR)
