# SPDX-License-Identifier: MIT
"""What a run costs on the set-ups that users have: the default store, a server with TLS, and a host name that needs a lookup."""
import contextlib
import os
import pathlib
import shutil
import ssl
import statistics
import subprocess
from collections.abc import Callable, Iterator

from costs import Walls
from processes import cpu_to_success
from queues import Queue
from report import Report
from support.certificates import Authority
from support.servers import RedisServer
from tools import HERE, Bench

Tool = Callable[[str], list[str]]


def name_of_loopback() -> str | None:
    """A name for 127.0.0.1 in /etc/hosts. klock knows "localhost" without a lookup, so that name does not count."""
    lines = (line.partition("#")[0].split() for line in pathlib.Path("/etc/hosts").read_text(encoding="utf-8").splitlines())
    return next((name for words in lines if words[:1] == ["127.0.0.1"] for name in words[1:] if name != "localhost"), None)


@contextlib.contextmanager
def tls_server(bench: Bench, name: str) -> Iterator[tuple[RedisServer, str]]:
    """A server with TLS, and the file of its authority. Meanwhile the system's authorities include that authority."""
    place = bench.directory / name
    authority = Authority(place)
    authority.sign("server")
    bundle = place / "system.pem"
    bundle.write_bytes(pathlib.Path(ssl.get_default_verify_paths().cafile).read_bytes() + authority.ca.read_bytes())
    server = RedisServer(place, tls=authority.options())
    bench.env["SSL_CERT_FILE"] = str(bundle)
    try:
        yield server, str(authority.ca)
    finally:
        del bench.env["SSL_CERT_FILE"]
        server.kill()


def tool_for(bench: Bench, url: str, *options: str) -> Tool:
    # The default store is the whole host's, so the names must not be anybody else's.
    return lambda name: [bench.klock, "run", "--url", url, *options, f"bench-{os.getpid()}-{name}", "--"]


def setups(bench: Bench, report: Report) -> None:
    """A run and a hand-over on each set-up, beside flock."""
    rounds, runs, queues = (5, 3, 3) if bench.quick else (40, 10, 30)
    with tls_server(bench, "setups") as (server, _):
        tools = {"flock": bench.tools["flock"], "default store": tool_for(bench, "local:"),
                 "Redis": tool_for(bench, bench.server.url), "Redis with TLS": tool_for(bench, server.tls_url)}
        if host := name_of_loopback():
            tools["Redis by host name"] = tool_for(bench, f"redis://{host}:{bench.server.port}")
        walls = Walls(bench, {name: [*tool("setups"), shutil.which("true")] for name, tool in tools.items()}, rounds, runs)
        gaps: dict[str, list[float]] = {name: [] for name in tools}
        for _ in range(queues):
            for name, tool in tools.items():
                gaps[name] += Queue(bench, name, 1, tool=tool).release()[0]
    gap = {name: statistics.median(values) for name, values in gaps.items()}
    report.add("setups", "`X NAME true`, and the hand-over to one waiter",
               ["set-up", "run ms", "run/flock", "hand-over ms", "hand-over/flock"],
               [[name, walls.median(name), walls.ratio(name, "flock"), gap[name], gap[name] / gap["flock"]] for name in tools])


def tls(bench: Bench, report: Report) -> None:
    """The processor time of a run over TLS, beside a minimal client with the same OpenSSL."""
    floor, true = str(bench.directory / "tls_floor"), shutil.which("true")
    # The linker warns about name lookups in a static program, which the floor does not make.
    subprocess.run(["cc", "-O2", "-static", "-o", floor, HERE / "tls_floor.c", "-lssl", "-lcrypto"], check=True, capture_output=True)
    with tls_server(bench, "tls") as (server, ca):
        commands = {"floor, one authority": [floor, str(server.tls_port), ca],
                    "klock, one authority": tool_for(bench, server.tls_url, "--tls-ca", ca)("tls"),
                    "klock, the system's authorities": tool_for(bench, server.tls_url)("tls")}
        rounds = [[cpu_to_success(bench.start(*words, true)) for words in commands.values()] for _ in range(11 if bench.quick else 201)]
    rows = [[name, statistics.median(one[i] for one in rounds), *(statistics.median(one[i] / one[base] for one in rounds) for base in (0, 1))]
            for i, name in enumerate(commands)]
    report.add("tls", "processor time of `X NAME true` over TLS", ["tool", "CPU ms", "/floor", "/one authority"], rows)
