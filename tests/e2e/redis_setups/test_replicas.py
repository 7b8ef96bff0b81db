# SPDX-License-Identifier: MIT
"""A server that may be out of date decides nothing, and who shows its answer says where it comes from."""
import json
import os

import pexpect
import pytest
from support.clusters import Cluster, slot_of
from support.proc import SLOW, wait_until
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE
from support.servers import FalseServer

SHOWING = {("status", "n"): 1, ("status",): 1, ("list",): 0, ("watch", "--once"): 0, ("log",): 0, ("stats",): 0,
           ("once", "show", "n", "k"): 1}


@pytest.fixture
def demote():
    """demote(server) makes it the replica of a master that tells it nothing."""
    with FalseServer() as master:
        yield lambda server: server.client().replicaof("127.0.0.1", master.port)


def as_user(make_klock, server, *blocks):
    server.client().execute_command("ACL", "SETUSER", "job", "on", ">pw", "resetchannels", *KEYS, *rights(*blocks))
    return make_klock(f"redis://job:pw@127.0.0.1:{server.port}")


def assert_refused(done, why="replica"):
    assert (done.status, done.out) == (69, "") and why in done.err, (done.argv, done.err)


@pytest.mark.parametrize("kind", ["usual", "few rights", "no HELLO", "nor INFO", "audit file"])
def test_wait_refuses_and_the_others_tell(make_klock, make_redis, demote, kind):
    server = make_redis(*(("--rename-command", "HELLO", "") if kind in ("no HELLO", "nor INFO") else ()))
    if kind == "nor INFO":
        server.client().execute_command("ACL", "SETUSER", "default", "-info")
    klock = as_user(make_klock, server, "read") if kind == "few rights" else make_klock(server.url)
    if kind == "audit file":
        klock.env["KLOCK_AUDIT_FILE"] = f"{klock.directory}/audit"
    assert klock.run("wait", "n").status == 0
    demote(server)
    assert_refused(klock.run("wait", "n"))
    assert_refused(klock.run("force-release", "--yes", "n"))
    for words, status in SHOWING.items():
        done = klock.run(*words)
        assert done.status == status and "from a replica" in done.err and done.err.count("\n") == 1, (words, done.err)
    assert json.loads(klock.run("list", "--json").out) == []


def test_a_master_that_becomes_a_replica_during_the_wait(on_redis, redis, client, demote):
    def await_looks():
        client.config_resetstat()
        wait_until(lambda: client.info("commandstats").get("cmdstat_strlen", {}).get("calls", 0) >= 2, what="two looks")

    client.config_set("replica-read-only", "no")
    client.set("klock:n", "somebody")
    waiter = on_redis.start("wait", "n")
    await_looks()
    demote(redis)
    client.delete("klock:n")
    await_looks()
    assert waiter.status is None
    client.replicaof("NO", "ONE")
    assert waiter.wait() == 0


@pytest.mark.parametrize("read_only", ["yes", "no"])
@pytest.mark.parametrize("block", [None, "lock", "plain"])
def test_nothing_is_taken_or_confirmed(make_klock, redis, client, demote, block, read_only):
    klock = as_user(make_klock, redis, block) if block else make_klock(redis.url)
    assert klock.run("acquire", "--for", "1h", "n").status == 0
    token = {"KLOCK_TOKEN": client.get("klock:n")}
    assert klock.run("check", "n", env=token).status == 0
    client.config_set("replica-read-only", read_only)
    demote(redis)
    for words in (("check", "n"), ("renew", "n"), ("once", "clear", "n", "k")):
        assert_refused(klock.run(*words, env=token))
    assert_refused(klock.run("run", "-n", "other", "--", "echo", "ran"))


def test_a_writable_replica_renews_no_running_hold(on_redis, redis, client, demote):
    client.config_set("replica-read-only", "no")
    holder = on_redis.hold("n", *SHORT_LEASE)
    demote(redis)
    assert holder.wait() == 79


def test_the_live_screen_tells(on_redis, redis, demote):
    demote(redis)
    with pexpect.spawn(on_redis.path, ["watch"], env={**on_redis.env, "TERM": "xterm"}, timeout=10 * SLOW) as screen:
        screen.expect("0 waiting  the answer comes from a replica")
        screen.send("q")
        screen.expect(pexpect.EOF)


def test_a_master_that_has_lost_its_replicas(on_redis, client):
    client.config_set("min-replicas-to-write", 1)
    assert_refused(on_redis.run("wait", "n"), "lost its replicas")
    assert "lost its replicas" in on_redis.run("status", "n").err


def test_a_master_with_too_few_replicas(make_klock, make_redis, on_redis, redis, client):
    client.config_set("repl-diskless-sync-delay", 0)
    client.config_set("min-replicas-max-lag", 3600)
    client.config_set("min-replicas-to-write", 2)
    make_redis("--replicaof", "127.0.0.1", str(redis.port))
    wait_until(lambda: client.info("replication")["min_slaves_good_slaves"] == 1, timeout=20, what="one is in step")
    for klock in (on_redis, as_user(make_klock, redis, "lock", "read")):
        assert_refused(klock.run("wait", "-w", "0", "n"))
        assert "replicas" in klock.run("status", "n").err


@pytest.mark.parametrize("trouble", ["full", "cannot save"])
def test_other_refusals_to_write_do_not_make_reads_stale(on_redis, redis, client, trouble):
    if trouble == "full":
        client.config_set("maxmemory", 1)
    else:
        os.mkdir(f"{redis.directory}/dump.rdb")
        client.config_set("save", "3600 1")
        client.bgsave()
        wait_until(lambda: client.info("persistence")["rdb_last_bgsave_status"] == "err", timeout=10, what="not saved")
    assert on_redis.run("run", "-n", "n", "--", "true").status == 69
    assert on_redis.run("wait", "-w", "0", "n").status == 0
    assert on_redis.run("status", "n").err == ""


def test_replicas_have_no_vote_in_a_redlock(make_klock, make_redis, demote):
    servers = [make_redis("--replica-read-only", "no") for _ in range(3)]
    klock = make_klock("redlock://" + ",".join(f"127.0.0.1:{server.port}" for server in servers))
    demote(servers[0])
    assert klock.run("wait", "n").status == 0
    servers[1].client().set("klock:n", "somebody")
    assert klock.run("wait", "-w", "0", "n").status == 75, "the replica's master may have it too"
    demote(servers[1])
    for words in (("wait", "m"), ("status", "m"), ("run", "-n", "m", "--", "echo", "ran")):
        assert_refused(klock.run(*words))


def test_a_cluster_that_is_down_and_allows_reads(make_klock, tmp_path):
    site = Cluster(tmp_path, masters=1, replicas=False)
    server, klock = site.servers[0], make_klock(site.url)
    try:
        assert klock.run("acquire", "--for", "1h", "unserved").status == 0
        server.client().config_set("cluster-allow-reads-when-down", "yes")
        server.client().execute_command("CLUSTER", "DELSLOTS", slot_of("klock:unserved"))
        wait_until(lambda: site.info(server)["cluster_state"] == "fail", what="the Cluster is down")
        for asker in (klock, make_klock(server.url), as_user(make_klock, server, "lock", "read")):
            assert asker.run("wait", "--store-timeout", "1s", "n").status == 69
            assert "Cluster is down" in asker.run("status", "n").err
        server.client().config_set("cluster-require-full-coverage", "no")
        wait_until(site.is_whole, timeout=30, what="the rest of it works")
        assert "left out" in klock.run("list").err
    finally:
        server.kill()
