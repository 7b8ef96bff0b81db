# SPDX-License-Identifier: MIT
"""klock doctor tells the outage that a job survives, and with the lease that it advises a job survives a failover."""
import json
import pathlib
import re

import pytest
from support.clusters import Cluster
from support.doctor import examine
from support.proc import wait_until
from support.sentinels import NAME, Sentinels

pytestmark = pytest.mark.deep

BRIEF_LEASE = 'ttl = "15s"\n'  # too short for a failover with the servers' defaults
UNTIL_GO = "until [ -e go ]; do sleep 0.1; done"


def configure(klock, text):
    path = pathlib.Path(klock.env["XDG_CONFIG_HOME"], "klock/klock.toml")
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    return path


def failover(klock, *words):
    """The worst of the findings about the failover."""
    found = [one for one in json.loads(klock.run("doctor", "--json", *words).out) if one["subject"] == "failover"]
    return max(found, key=lambda one: ["ok", "unknown", "warning"].index(one["severity"]))


def follow_advice(klock, *words):
    finding = failover(klock, *words)
    assert finding["severity"] == "warning", finding
    configure(klock, re.search(r'ttl = "\w+"', finding["remedy"])[0])
    assert failover(klock, *words)["severity"] == "ok"


@pytest.fixture
def sentinels(tmp_path):
    """With the default timeout."""
    made = Sentinels(tmp_path)
    made.configure("down-after-milliseconds", 30_000)
    yield made
    made.end()


@pytest.fixture
def cluster(tmp_path):
    """With the default timeout."""
    made = Cluster(tmp_path)
    for server in made.servers:
        made.client(server).config_set("cluster-node-timeout", 15_000)
    yield made
    made.end()


def test_the_outage_follows_the_settings(on_redis, on_local):
    def outage(*words):
        return examine(on_redis, *words)["outage"]["what"]

    assert "survives 100s " in outage() and outage() in on_redis.run("doctor").out
    assert "survives 75s " in outage("--kill-after", "30s")
    assert "survives 0s " in outage("--ttl", "200ms")
    configure(on_redis, BRIEF_LEASE)
    assert outage() == "a running job survives 3s without the store (ttl 15s, kill-after 5s)"
    assert "failover" not in examine(on_redis) and "outage" not in examine(on_local)


def test_a_redlock_has_one_outage(make_klock, make_redis):
    klock = make_klock("redlock://" + ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(3)))
    assert klock.run("doctor").out.count("a running job survives 100s ") == 1


def test_the_slowest_sentinel_counts(sentinels, make_klock):
    klock = make_klock(sentinels.url)
    path = configure(klock, BRIEF_LEASE)
    finding = failover(klock)
    assert "35s (down-after-milliseconds 30000" in finding["what"] and finding["remedy"] == f'write ttl = "1m" into {path}:1'
    path.unlink()
    assert failover(klock, "--ttl", "20s")["remedy"].endswith("leave out --ttl")
    assert failover(klock)["severity"] == "ok"
    sentinels.sentinels[1].client().sentinel_set(NAME, "down-after-milliseconds", 100_000)
    assert failover(klock)["remedy"] == 'write ttl = "150s" into klock.toml'


@pytest.mark.parametrize("text, words", [('ttl = "1s"', ()), (BRIEF_LEASE, ("--kill-after", "2m"))], ids=["default", "given"])
def test_the_advised_lease_has_room_for_kill_after(sentinels, make_klock, text, words):
    klock = make_klock(sentinels.url)
    sentinels.configure("down-after-milliseconds", 40_000)
    configure(klock, text)
    follow_advice(klock, *words)
    assert klock.run("run", *words, "n", "true").status == 0


def test_sentinels_that_keep_their_timeout_to_themselves(sentinels, make_klock):
    klock = make_klock(sentinels.url)
    configure(klock, BRIEF_LEASE)
    (secret := pathlib.Path(klock.directory, "secret")).write_text("pw")
    secret.chmod(0o600)
    klock.env["KLOCK_SENTINEL_PASSWORD_FILE"] = str(secret)
    for one in sentinels.sentinels:
        one.client().execute_command("ACL", "SETUSER", "ann", "on", ">pw", "+sentinel|get-master-addr-by-name")
    finding = failover(klock, "--sentinel-user", "ann")
    assert finding["severity"] == "unknown" and "down-after-milliseconds: this user may not read it" in finding["what"]
    for one in sentinels.sentinels:
        for command in re.findall(r"(?:ACL SETUSER|SENTINEL) [^;,]+", finding["remedy"]):
            one.client().execute_command(*command.split())
        one.kill()
        one.start()
    assert failover(klock, "--sentinel-user", "ann")["severity"] == "warning"


def test_the_slowest_master_of_a_cluster_counts(cluster, make_klock):
    klock = make_klock(cluster.url)
    path = configure(klock, BRIEF_LEASE)
    assert "28s (cluster-node-timeout 15000" in failover(klock)["what"] and failover(klock)["severity"] == "warning"
    path.unlink()
    assert failover(klock)["severity"] == "ok"
    cluster.client(cluster.servers[1]).config_set("cluster-node-timeout", 100_000)
    assert failover(klock)["severity"] == "warning"
    for server in (cluster.servers[0], cluster.servers[2]):
        cluster.client(server).execute_command("ACL", "SETUSER", "default", "-config")
    assert "cluster-node-timeout: this user may not read it" in klock.run("doctor").out
    follow_up = failover(klock)
    assert follow_up["severity"] == "warning" and f":{cluster.servers[1].port}:" in follow_up["what"]


def run_through(klock, replicate, fail, find_successor):
    """A job and its waiter go on at the successor, and so does the waiter of a job that ends during the outage."""
    job, brief = klock.hold("{n}a", command=UNTIL_GO), klock.hold("{n}b", command=UNTIL_GO.replace("go", "end"))
    (waiter,), (brief_waiter,) = klock.queue("{n}a", 1), klock.queue("{n}b", 1)
    replicate()
    fail()
    klock.let("end")
    successor = wait_until(find_successor, timeout=60, what="a new master").client()
    assert brief.wait(30) == 0, brief.err
    expiry = successor.execute_command("PEXPIRETIME", "klock:{n}a")
    wait_until(lambda: successor.execute_command("PEXPIRETIME", "klock:{n}a") > expiry or job.status is not None, timeout=30, what="the job renews there")
    assert brief_waiter.wait(30) == 0, brief_waiter.err
    assert job.status is None and waiter.status is None, (job.err, waiter.err)
    assert successor.exists("klock:{n}a")
    klock.let("go")
    assert (job.wait(), waiter.wait(30)) == (0, 0), (job.err, waiter.err)


def set_up(klock, lease):
    if lease == "advised":
        configure(klock, BRIEF_LEASE)
        follow_advice(klock)


FAILOVERS = [("kill", "advised"), ("freeze", "advised"), ("freeze", "default")]


@pytest.mark.parametrize("how, lease", FAILOVERS)
def test_jobs_survive_the_default_failover_of_sentinels(sentinels, make_klock, how, lease):
    klock, old = make_klock(sentinels.url), sentinels.servers[0]
    set_up(klock, lease)
    run_through(klock, lambda: sentinels.await_replicas(old), getattr(old, how),
                lambda: (new := sentinels.named()) is not old and new)


@pytest.mark.parametrize("how, lease", FAILOVERS)
def test_jobs_survive_the_default_failover_of_a_cluster(cluster, make_klock, how, lease):
    klock, old = make_klock(cluster.url), cluster.master_of("{n}")
    set_up(klock, lease)
    run_through(klock, lambda: cluster.await_replica(old), getattr(old, how), lambda: cluster.find_master_of("{n}", old))


@pytest.mark.parametrize("kind", ["sentinels", "cluster"])
def test_jobs_survive_a_restart_of_the_master(kind, request):
    site = request.getfixturevalue(kind)
    klock = request.getfixturevalue("make_klock")(site.url)
    master = site.master() if kind == "sentinels" else site.master_of("{n}")

    def restart():
        master.kill()
        wait_until(lambda: any("can't be renewed" in one.err for one in klock.started), timeout=20, what="the outage is noticed")
        master.start()

    run_through(klock, master.client().save, restart, lambda: master)


@pytest.mark.parametrize("kind", [Sentinels, Cluster])
def test_a_very_long_lease_does_not_tie_a_release_or_a_waiter_to_a_frozen_master(kind, tmp_path, make_klock):
    site = kind(tmp_path)
    try:
        klock, old = make_klock(site.url), site.master() if kind is Sentinels else site.master_of("{n}")
        configure(klock, 'ttl = "1h"')
        run_through(klock, lambda: (site.await_replicas if kind is Sentinels else site.await_replica)(old), old.freeze,
                    lambda: site.await_failover(old) if kind is Sentinels else site.find_master_of("{n}", old))
    finally:
        site.end()
