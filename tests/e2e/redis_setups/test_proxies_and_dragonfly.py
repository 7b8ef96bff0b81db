# SPDX-License-Identifier: MIT
"""What klock-redis(7) says of other servers and of proxies."""
import json
import socket
import subprocess

import pytest
from support.look_alikes import Dragonfly
from support.ports import free_port
from support.proc import wait_until


@pytest.fixture
def behind(make_klock, redis, tmp_path):
    """behind(words, configuration) is a klock whose way to the server is this proxy."""
    proxies = []

    def make(words, configuration):
        port, path = free_port(), tmp_path / "proxy.conf"
        path.write_text(configuration.format(ours=port, servers=redis.port))
        proxies.append(subprocess.Popen([*words, path]))

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        wait_until(listens, what="the proxy listens")
        return make_klock(f"redis://127.0.0.1:{port}")

    yield make
    for proxy in proxies:
        proxy.kill()
        proxy.wait()


def take_turns(klock, sections):
    """Returns the waiters."""
    holder = klock.hold("n")
    waiters = klock.queue("n", 3, *sections.command("{}", 5))
    assert klock.run("run", "-n", "n", "true").status == 75
    assert klock.run("force-release", "-y", "n", timeout=20).status == 0 and holder.wait() == 79
    assert [waiter.wait() for waiter in waiters] == [0] * 3
    assert [section.id for section in sections.check()] == ["0", "1", "2"]
    assert json.loads(klock.run("stats", "--json").out)[0]["acquired"] == 4
    return waiters


def test_dragonfly(make_klock, redis, sections):
    with Dragonfly(redis) as server:
        klock = make_klock(server.url)
        waiters = take_turns(klock, sections)
        assert all("does not let us subscribe" in waiter.err for waiter in waiters)
        (channels,) = [one for one in json.loads(klock.run("doctor", "--json").out) if one["subject"] == "channels"]
        assert channels["severity"] == "warning" and "not allowed inside a transaction" in channels["what"]
        for options in (["-s"], ["--slots", "2"], ["--once", "k"], ["--min-hold", "1ms"]):
            assert klock.run("run", *options, "n", "echo", "ran").out == "ran\n"


def test_haproxy(behind, sections):
    klock = behind(["/usr/sbin/haproxy", "-f"], """listen redis
  mode tcp
  timeout connect 5s
  timeout client 1m
  timeout server 1m
  bind 127.0.0.1:{ours}
  server one 127.0.0.1:{servers}
""")
    assert [waiter.err for waiter in take_turns(klock, sections)] == [""] * 3


def test_twemproxy_gives_no_lock(behind, client):
    klock = behind(["/usr/sbin/nutcracker", "-a", "127.0.0.1", "-s", str(free_port()), "-o", "/dev/null", "-c"], """locks:
  listen: 127.0.0.1:{ours}
  redis: true
  servers:
   - 127.0.0.1:{servers}:1
""")
    done = klock.run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "twemproxy" in done.err
    assert client.keys() == []
