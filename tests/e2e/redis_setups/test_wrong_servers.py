# SPDX-License-Identifier: MIT
"""Servers that are not what the URL says must not make two locks of one name."""
import pytest
from support.clusters import Cluster
from support.proc import wait_until
from support.sentinels import NAME, Sentinel
from support.servers import FalseServer


def hosts(*servers):
    return ",".join(f"127.0.0.1:{server.port}" for server in servers)


@pytest.fixture
def start(tmp_path):
    """start(Cluster or Sentinel, its arguments) -> its server."""
    made = []

    def make(kind, *arguments):
        place = tmp_path / f"site{len(made)}"
        place.mkdir()
        site = kind(place, *arguments)
        made.append(site.servers[0] if kind is Cluster else site)
        return made[-1]

    yield make
    for server in made:
        server.kill()


# As Valkey and Redis before 7.0 do, it says OK to READWRITE.
AGREEABLE = ("--rename-command", "READWRITE", "", "--rename-command", "UNWATCH", "READWRITE")


@pytest.mark.parametrize("options, forbidden", [((), ()), (AGREEABLE, ()), ((*AGREEABLE, "--rename-command", "HELLO", ""), ()),
                                                ((), ("-readwrite", "-asking", "-cluster"))])
def test_a_server_of_no_cluster(make_klock, make_redis, options, forbidden):
    server = make_redis(*options)
    server.client().execute_command("ACL", "SETUSER", "default", *forbidden)
    klock = make_klock(f"redis-cluster://{hosts(server)}")
    for words in (("run", "n", "--", "echo", "ran"), ("wait", "n"), ("list",), ("log",)):
        done = klock.run(*words)
        assert (done.status, done.out) == (78, "") and "no Redis Cluster" in done.err, (words, done.err)
    wait_until(lambda: not server.client().exists("klock:n"), what="nothing stays held")


def test_the_doctor_finds_hosts_outside_the_cluster(make_klock, start, redis):
    ours, other = start(Cluster, 1, False), start(Cluster, 1, False)
    klock = make_klock(f"redis-cluster://{hosts(ours, other, redis)}")

    def names_both():  # a host that is slow to answer is passed over
        lines = klock.run("doctor").out.splitlines()
        return any(line.split()[:2] == ["DANGER", "hosts"] and f"{hosts(other)}, {hosts(redis)}" in line for line in lines)

    wait_until(names_both, timeout=20, what="both are named")
    twice = make_klock(f"redis-cluster://{hosts(ours)},localhost:{ours.port}")
    assert "not in the Cluster" not in wait_until(lambda: twice.run("doctor").out, timeout=20, what="examined")


def test_sentinels_of_different_masters(make_klock, make_redis, start):
    sentinels = [start(Sentinel, make_redis().port, 2) for _ in range(2)]
    klock = make_klock(f"redis-sentinel://{hosts(*sentinels)}/{NAME}")

    def is_refused():  # a Sentinel that is slow to answer has no vote
        done = klock.run("run", "-n", "--store-timeout", "1s", "n", "--", "echo", "ran")
        return (done.status, done.out) == (69, "") and "different masters" in done.err

    wait_until(is_refused, timeout=20, what="refused")
    wait_until(lambda: "DANGER   sentinels" in klock.run("doctor").out, timeout=20, what="the doctor tells")


def test_a_sentinel_names_a_replica_to_a_user_who_may_not_ask_for_the_role(make_klock, redis, client, start):
    klock = make_klock(f"redis-sentinel://{hosts(start(Sentinel, redis.port, 2))}/{NAME}")
    client.execute_command("ACL", "SETUSER", "default", "-role", "-info")
    with FalseServer() as master:
        client.replicaof("127.0.0.1", master.port)
        assert klock.run("wait", "--store-timeout", "1s", "n").status == 69
