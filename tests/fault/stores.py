# SPDX-License-Identifier: MIT
"""The stores: real servers (those of tests/e2e/support), the faults that befall them, and what may be left in them.

A fault is a method `begin_KIND()` that returns when it has begun; what it returns undoes it, and returns when all is as it
was. One at a time befalls a store, or a host (`begin_KIND(host)`). Network faults are for single servers and `redlock`:
Sentinels and a Cluster tell klock the addresses of their servers themselves."""
import atexit
import contextlib
import os
import pathlib
import resource
import shutil
import tempfile
import time

import plan
import redis
from support.plain_user import WITHOUT_SCRIPTS
from support.runner import lock_files
from support.servers import RedisServer
from host_proxies import HostProxies

DURABLE = ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
LONGEST_PLACE_MS = 40_000
# Longer than a renewal may take; shorter than half of each lease, so that something can be acquired.
SLOW_MS = 450
LINKS, FAR_MS, NARROW_BYTES = {"far": 8, "narrow": 8}, 180, 32_000
# What lasts, and is bounded: the last fence of each name, the log, statistics, the records of jobs, marks, and the index of names;
# for a minute the wishes of administrators.
LASTING = (":jobs", ":newest", ":fence", "events", "groups", "index", "stats", ":requests", ":once:")


class Store:
    weights, lengths = {}, {}
    on_hosts = ()  # the kinds that befall a host
    modes = plan.MODES
    in_order = True  # who came first is served first
    awake_waiters = None  # a waiter with this many ahead of it sleeps between its looks; None: nobody does
    has_leases = True
    links = {}  # the weights of slow and narrow links between a host and the server, for batches
    latency_ms = 0  # the most that a healthy server's answer is delayed

    def url(self, host):
        raise NotImplementedError

    def environment(self, host):
        return {"KLOCK_URL": self.url(host)}

    def administrator_environment(self, host):
        """For `klock force-release`."""
        return self.environment(host)

    def modes_of(self, _host):
        return self.modes

    def user(self, _host):
        """Whose commands run there; None: ours."""
        return None

    def as_user(self, host):
        """The words in front of a command of that host."""
        user = self.user(host)
        return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"] if user else []

    def end(self):
        pass

    def leftovers(self):
        """What should not be there any more."""
        raise NotImplementedError


class Local(Store):
    has_leases = False

    def __init__(self, directory):
        self._locks = pathlib.Path(directory, "locks")
        self._locks.mkdir()

    def url(self, host):
        return f"local:{self._locks}"

    def leftovers(self):
        """A mark whose writer was killed has its temporary name until it expires. Reports of batches expire too."""
        return [name for name in lock_files(self._locks) if not name.endswith((".last", ".once", ".report")) and not name.startswith(".mark-")]


def left_in(client):
    """Keys of locks and holders, and what does not expire. A waiter that died keeps its place until it can't be
    reconnecting any more."""
    left = []
    for key in client.keys("*"):
        msec = client.pttl(key)
        waiting = key.endswith((":queue", ":waiters")) and msec <= LONGEST_PLACE_MS
        if msec == -1 or (msec >= 0 and not waiting and not any(word in key for word in LASTING)):
            left.append(key)
    return left


class Servers(Store):
    """Some RedisServers."""
    servers = ()

    def flush_scripts(self):
        for server in self.servers:
            with contextlib.suppress(redis.RedisError):  # another fault has befallen it
                redis.Redis(host="127.0.0.1", port=server.port, socket_timeout=0.1).execute_command("SCRIPT", "FLUSH")

    def leftovers(self):
        return [key for server in self.servers for key in left_in(server.client())]


class Direct(Servers):
    weights = {"fade": 12, "cut": 6, "blackhole": 4, "delay": 5, "restart": 2, "wipe": 1, "freeze_server": 2, "full_disk": 1,
               "lose_answers": 4, "lose_scripts": 8}
    lengths = {"cut": (0, 300), "blackhole": (200, 3000), "delay": (1500, 4000), "freeze_server": (100, 2500),
               "restart": (0, 500), "wipe": (0, 500), "full_disk": (100, 500), "lose_answers": (200, 2500),
               "lose_scripts": (200, 2500)}
    on_hosts = ("fade", "cut", "blackhole", "delay", "lose_answers", "lose_scripts")
    links = LINKS

    def __init__(self, directory):
        # The server's files are in memory. On a disk, a build beside the test can stall an fsync for half a second, which would
        # be a fault that the journal does not know.
        place = pathlib.Path(tempfile.mkdtemp(prefix="klock-fault-", dir="/dev/shm" if os.access("/dev/shm", os.W_OK) else directory))
        atexit.register(shutil.rmtree, place, ignore_errors=True)
        self._server = RedisServer(place, *DURABLE, *WITHOUT_SCRIPTS)
        self.servers = (self._server,)
        self._proxies = HostProxies(self._server.port)

    def url(self, host):
        return f"redis://127.0.0.1:{self._proxies.ports[host]}"

    def begin_cut(self, host):
        return self._proxies.disturb(host, "cut")

    def begin_blackhole(self, host):
        return self._proxies.disturb(host, "blackhole")

    def begin_lose_answers(self, host):
        return self._proxies.disturb(host, "deaf")

    def begin_lose_scripts(self, host):
        """The answer that the script is unknown is lost too."""
        undo = self.begin_lose_answers(host)
        self.flush_scripts()
        return undo

    def begin_delay(self, host, msec=SLOW_MS):
        return self._proxies.disturb(host, "delay", msec)

    def begin_far(self, host):
        return self._proxies.disturb(host, "delay", FAR_MS)

    def begin_narrow(self, host, rate=NARROW_BYTES):
        return self._proxies.disturb(host, "narrow", rate)

    def begin_restart(self):
        self._server.kill()
        return self._server.start

    def begin_wipe(self):
        self._server.kill()
        for file in sorted(pathlib.Path(self._server.directory).rglob("*"), reverse=True):
            if ".aof" in file.name or file.name == "dump.rdb":
                file.unlink()
        return self._server.start

    def begin_freeze_server(self):
        self._server.freeze()
        return self._server.thaw

    def begin_full_disk(self):
        """The file can't grow any more: a server that has to write at once ends."""
        pid = self._server.popen.pid
        size = sum(file.stat().st_size for file in pathlib.Path(self._server.directory).rglob("*.aof"))
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

        def end():
            if self._server.popen.poll() is None:
                resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
                time.sleep(0.05)
            if self._server.popen.poll() is not None:
                self._server.start()
        return end

    def end(self):
        self._proxies.end()
        self._server.thaw()
        self._server.kill()


class Plain(Direct):
    """No host may run scripts. So all locks are exclusive, and waiters poll. Only the administrator has scripts."""
    in_order = False

    def has_scripts(self, _host):
        return False

    def url(self, host):
        return super().url(host) if self.has_scripts(host) else super().url(host).replace("//", "//plain:pw@")

    def administrator_environment(self, host):
        return {"KLOCK_URL": super().url(host)}

    def modes_of(self, host):
        return self.modes if self.has_scripts(host) else frozenset(["exclusive"])


class Mixed(Plain):
    """Half of the hosts may run scripts, so their queues, readers and slots meet the transactions of the others."""

    def has_scripts(self, host):
        return host % 2 == 0


class Distant(Direct):
    """A server that never fails, at another distance from each host."""
    weights, lengths, on_hosts, links = {}, {}, (), {}
    LATENCIES_MS = (20, 40, 60, 80)
    latency_ms = max(LATENCIES_MS)

    def __init__(self, directory):
        super().__init__(directory)
        for host, msec in enumerate(self.LATENCIES_MS):
            self.begin_delay(host, msec)
