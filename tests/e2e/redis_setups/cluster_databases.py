# SPDX-License-Identifier: MIT
"""A Cluster with several databases. Only Valkey 9 has one, so this file runs only where it is asked for."""
import pytest
from support.clusters import Cluster, slot_of
from support.proc import wait_until


@pytest.fixture
def cluster(tmp_path):
    made = Cluster(tmp_path, replicas=False, options=("--cluster-databases", "4"))
    yield made
    for server in made.servers:
        server.kill()


def test_each_database_has_its_own_locks(cluster, make_klock):
    zero, two = make_klock(cluster.url), make_klock(cluster.url + "/2")
    names = ["a", "b", "c", "d"]
    assert len({slot_of(f"klock:{name}") * 3 // 16384 for name in names}) > 1  # so that some are redirected
    holders = [two.hold(name) for name in names]
    for name in names:
        assert two.run("run", "-n", name, "true").status == 75 and zero.run("run", "-n", name, "true").status == 0
        assert cluster.master_of(f"klock:{name}").client(db=2).exists(f"klock:{name}")
    assert two.run("list", "--names").out.split() == names and zero.run("list", "--names").out == ""
    assert "/2)" in two.run("status", "a").out and "acquired" in two.run("log", "a").out
    waiter = two.start("run", "a", "true")
    wait_until(lambda: two.waiters("a"), what="it waits")
    assert two.run("force-release", "-y", "a").status == 0
    assert (holders[0].wait(), waiter.wait()) == (79, 0)


def test_a_database_that_is_not_there(cluster, make_klock):
    done = make_klock(cluster.url + "/4").run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (78, "") and "no such database" in done.err
