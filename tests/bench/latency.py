# SPDX-License-Identifier: MIT
"""What a run costs when the servers are far away, and how many round trips follow each other."""
import contextlib
import pathlib
import queue
import socket
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator

from queues import new_log, read_log, section
from report import Report
from setups import tls_server
from support.clusters import Cluster
from support.independent import Independent
from support.proc import wait_until
from support.sentinels import NAME, Sentinel
from support.servers import FalseServer, RedisServer
from tools import Bench

NEAR_MS, FAR_MS = 2, 30
# The command outlasts the 100 ms for which klock believes the Sentinels, as nearly every real command does.
COMMAND_US = 150_000


class Network:
    """Puts ports at a distance of `round_trip` seconds. A new connection costs one round trip more, as with TCP."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.round_trip, self._stack = 0.0, stack

    def distant(self, port: int) -> int:
        """The port that leads to `port` with the delay."""
        return self._stack.enter_context(FalseServer(lambda client: self._serve(client, port))).port

    def _serve(self, client: socket.socket, port: int) -> None:
        connected = time.monotonic() + self.round_trip
        with socket.create_connection(("127.0.0.1", port)) as server:
            replies = threading.Thread(target=self._carry, args=(server, client, 0.0), daemon=True)
            replies.start()
            self._carry(client, server, connected)
            replies.join()

    def _carry(self, source: socket.socket, target: socket.socket, not_before: float) -> None:
        under_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

        def receive() -> None:
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    under_way.put((max(time.monotonic(), not_before) + self.round_trip / 2, data))
            under_way.put((0.0, b""))

        threading.Thread(target=receive, daemon=True).start()
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(under_way.get, (0.0, b"")):
                time.sleep(max(0.0, due - time.monotonic()))
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


def hosts(ports: list[int]) -> str:
    return ",".join(f"127.0.0.1:{port}" for port in ports)


@contextlib.contextmanager
def distant_stores(bench: Bench) -> Iterator[tuple[Network, dict[str, str]]]:
    """The network, and {name: URL} of the stores behind it."""
    def place(name: str) -> pathlib.Path:
        (path := bench.directory / f"latency-{name}").mkdir()
        return path

    with contextlib.ExitStack() as stack:
        network = Network(stack)
        master = network.distant(bench.server.port)
        sentinels = [Sentinel(place(f"sentinel{number}"), master, 2) for number in range(3)]
        cluster, independent = Cluster(place("cluster"), replicas=False), Independent(place("redlock"), 3)
        for server in (*sentinels, *cluster.servers, *independent.servers):
            stack.callback(server.kill)
        nodes = [network.distant(server.port) for server in cluster.servers]
        for server, port in zip(cluster.servers, nodes):
            server.client().config_set("cluster-announce-port", port)
        wait_until(lambda: all(f":{port}@" in nodes_of(server) for server in cluster.servers for port in nodes), timeout=30,
                   what="the Cluster names the distant ports")
        yield network, {
            "one server": f"redis://{hosts([master])}",
            "3 Sentinels": f"redis-sentinel://{hosts([network.distant(one.port) for one in sentinels])}/{NAME}",
            "Cluster of 3": f"redis-cluster://{hosts(nodes)}",
            "Redlock of 3": f"redlock://{hosts([network.distant(one.port) for one in independent.servers])}"}


def nodes_of(server: RedisServer) -> str:
    return server.client().execute_command("CLUSTER", "NODES")


def before_and_after(bench: Bench, url: str, name: str) -> tuple[float, float]:
    """In ms: from klock's start to the command's, and from the command's end to klock's."""
    log = new_log(bench, "latency")
    start = time.monotonic_ns()
    bench.output(bench.klock, "run", "--url", url, name, "--", *section(bench, log, "command", COMMAND_US))
    end = time.monotonic_ns()
    (*_, began), (*_, ended) = read_log(log)
    return (began - start) / 1e6, (end - ended) / 1e6


def status_round_trips(bench: Bench, report: Report) -> None:
    with contextlib.ExitStack() as stack:
        network = Network(stack)
        server, _ = stack.enter_context(tls_server(bench))
        server.client().config_set("requirepass", "secret")
        env = {**bench.env, "KLOCK_URL": f"rediss://:secret@127.0.0.1:{network.distant(server.tls_port)}"}

        def milliseconds(line: str, round_trip_ms: int, status: int = 1) -> float:
            network.round_trip, start = round_trip_ms / 1e3, time.monotonic()
            done = subprocess.run([bench.klock, *line.split()], env=env, cwd=bench.directory, stdout=subprocess.DEVNULL)
            assert done.returncode == status
            return (time.monotonic() - start) * 1e3

        for name in "abcde":
            milliseconds(f"run {name} true", 0, status=0)
        rows = []
        for line in "status a", "status a b c d e":
            more = statistics.median(milliseconds(line, 100 + NEAR_MS) - milliseconds(line, NEAR_MS) for _ in range(3))
            rows.append([line, str(round(more / 100))])
    report.add("latency-status", "status of free jobs, on Redis with TLS and a password", ["line", "round trips"], rows)


def latency(bench: Bench, report: Report) -> None:
    status_round_trips(bench, report)
    runs, rows = 3 if bench.quick else 15, []
    with distant_stores(bench) as (network, urls):
        for store, url in urls.items():
            medians = []
            for round_trip in (NEAR_MS, FAR_MS):
                network.round_trip = round_trip / 1e3
                # The names differ, because on a Cluster the cost depends on the server that has the name.
                samples = [before_and_after(bench, url, f"latency{number}") for number in range(runs)]
                medians.append([statistics.median(part) for part in zip(*samples)])
            near, far = medians
            rows.append([store, sum(near), sum(far), *(str(round((b - a) / (FAR_MS - NEAR_MS))) for a, b in zip(near, far))])
    report.add("latency", "what klock adds to a command of 150 ms",
               ["store", f"ms at {NEAR_MS} ms", f"ms at {FAR_MS} ms", "round trips before", "round trips after"], rows)
