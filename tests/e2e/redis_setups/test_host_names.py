# SPDX-License-Identifier: MIT
"""Host names, whatever getent there is. /etc/hosts is the test's own, and nothing else is asked. Needs root."""
import itertools

import pytest
from support.clusters import Cluster
from support.mounts import after_mounts
from support.proc import SLOW, wait_until
from support.sentinels import Sentinels
from support.servers import Proxy

# Alpine's takes no options, and ends at the first word that it does not find.
ALPINES = '[ "$*" = "ahosts only.getent.test" ] && echo "127.0.0.1       STREAM $2" || exit 2'
WITHOUT_AHOSTS = 'echo "Unknown database: $1" >&2; exit 1'


@pytest.fixture
def with_getent(make_klock, redis, tmp_path):
    """with_getent(script, host) is a klock whose PATH has this getent (None: none) and nothing else."""
    (tmp_path / "hosts").write_text("127.0.0.1 redis.klock.test\n")
    (tmp_path / "bin").mkdir()

    def make(script, host):
        if script:
            (tmp_path / "bin/getent").write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / "bin/getent").chmod(0o755)
        klock = make_klock(f"redis://{host}:{redis.port}")
        klock.through = after_mounts(f"mount --bind {tmp_path}/hosts /etc/hosts && export PATH={tmp_path}/bin")
        return klock

    return make


@pytest.mark.parametrize("script, host", [(ALPINES, "only.getent.test"), (WITHOUT_AHOSTS, "redis.klock.test"),
                                          (None, "redis.klock.test")])
def test_the_server_is_found(with_getent, script, host):
    done = with_getent(script, host).run("run", "n", "/bin/echo", "ran")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


def test_without_getent_each_line_of_a_name_counts(with_getent, tmp_path):
    klock = with_getent(None, "twice.klock.test")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/hosts").write_text("::1 twice.klock.test\n127.0.0.1 twice.klock.test\n")
    klock.through = after_mounts(f"mount --bind {tmp_path}/etc /etc && export PATH={tmp_path}/bin")
    assert klock.run("run", "n", "/bin/echo", "ran").out == "ran\n"


def test_a_host_that_getent_does_not_find_is_unknown(with_getent):
    done = with_getent(ALPINES, "redis.klock.test").run("run", "n", "/bin/true")
    assert done.status == 69 and "there is no host redis.klock.test" in done.err


def test_a_host_is_never_an_option(with_getent):
    done = with_getent('echo "127.0.0.1 STREAM"', "-s").run("run", "n", "/bin/true")
    assert done.status == 69 and "there is no host -s" in done.err


def test_without_getent_an_unknown_host_is_unreachable(with_getent):
    klock = with_getent(None, "unknown.klock.test")
    klock.through.insert(1, "--net")  # so that no name server is reached
    done = klock.run("run", "n", "/bin/true")
    assert done.status == 69 and "unknown.klock.test" in done.err


def test_a_holder_connects_again_while_the_resolver_is_silent(with_getent, client):
    klock = with_getent('[ -e asked ] && exec /bin/sleep 1000; : >asked; echo "127.0.0.1 STREAM"', "redis.klock.test")
    holder = klock.start("run", "--ttl", f"{6 * SLOW}", "n", "/bin/sh", "-c", "echo up; exec /bin/sleep 1000")
    wait_until(lambda: holder.out, what="it holds")
    for kind in ("normal", "pubsub"):
        client.client_kill_filter(_type=kind)
    end = client.execute_command("PEXPIRETIME", "klock:n")
    wait_until(lambda: client.execute_command("PEXPIRETIME", "klock:n") > end, what="the lease is renewed")


def test_where_clone3_is_denied(with_getent, deny):
    klock = with_getent(None, "redis.klock.test")
    klock.through.append(deny("clone3"))
    done = klock.run("status", "n")
    assert "free" in done.out and done.err == ""


@pytest.fixture
def slow_names(make_klock, tmp_path):
    """slow_names(url) is a klock for which each name takes 0.7 s and is 127.0.0.1; but "hangs.test" gets no answer."""
    (tmp_path / "getent").write_text('#!/bin/sh\n[ "$2" = hangs.test ] && exec sleep 100\n'
                                     'sleep 0.7 >/dev/null; echo "127.0.0.1 STREAM"\n')
    (tmp_path / "getent").chmod(0o755)

    def make(url):
        klock = make_klock(url)
        klock.env["PATH"] = f"{tmp_path}:{klock.env['PATH']}"
        return klock

    return make


def named(url, *names):
    for name in names:
        url = url.replace("127.0.0.1", name, 1)
    return url


def works(klock):
    patient = ("--store-timeout", f"{5 * SLOW}")
    done = klock.run("run", *patient, "--ttl", "3s", "n", "sleep", "2.5", timeout=30)  # with renewals
    assert (done.status, done.err) == (0, "")
    assert klock.run("list", *patient, timeout=30).status == 0
    assert "all that locks need" in klock.run("doctor", *patient, timeout=30).out


def test_sentinels_with_slow_names(slow_names, tmp_path):
    site = Sentinels(tmp_path)
    try:
        works(slow_names(named(site.url, "hangs.test", "b.test", "c.test")))
        done = slow_names(named(site.url, *["hangs.test"] * 3)).run("run", "--store-timeout", "1s", "n", "true")
        assert done.status == 69 and "looking up hangs.test took too long" in done.err
    finally:
        site.end()


def test_a_cluster_with_slow_names(slow_names, tmp_path):
    site = Cluster(tmp_path, replicas=False,
                   options=("--cluster-announce-hostname", "owner.test", "--cluster-preferred-endpoint-type", "hostname"))
    try:
        works(slow_names(named(site.url, "a.test", "b.test", "c.test")))
    finally:
        site.end()


@pytest.mark.parametrize("second", ["master", "replica", "nothing"])
def test_doctor_finds_two_masters_behind_one_name(with_getent, make_redis, redis, second):
    other = make_redis(*(("--replicaof", "127.0.0.1", str(redis.port)) if second == "replica" else ()))
    if second != "nothing":
        other.client().execute_command("CONFIG", "SET", "bind", "127.0.0.2", "port", redis.port)
    done = with_getent('echo "127.0.0.1 STREAM"; echo "127.0.0.2 STREAM"', "two.klock.test").run("doctor")
    assert ("leads to 2 different masters" in done.out, "DANGER" in done.out) == (second == "master",) * 2


def test_doctor_finds_two_masters_behind_a_load_balancer(make_klock, make_redis):
    ports = itertools.cycle([make_redis().port, make_redis().port])

    class InTurn:
        port = property(lambda _: next(ports))

    with Proxy(InTurn()) as balancer:
        done = make_klock(balancer.url).run("doctor")
    assert "DANGER" in done.out and "leads to 2 different masters" in done.out
