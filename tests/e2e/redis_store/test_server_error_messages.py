# SPDX-License-Identifier: MIT
"""When a server cannot be used, the message names the real cause and no other."""
import json

import pytest
from support.certificates import Authority
from support.clusters import Cluster
from support.proc import wait_until
from support.sentinels import Sentinel
from support.servers import FalseServer, answering, commands

RUN, STATUS, DOCTOR = ("run", "-n", "n", "--", "echo", "ran"), ("status", "n"), ("doctor",)


def says(klock, status, wanted, never=(), calls=(RUN, STATUS, DOCTOR)):
    def message(words):
        done = klock.run(*words)
        assert (done.status, done.out) == (status, ""), (words, done.err)
        return wanted in done.err and done.err

    for words in calls:  # klock looks for the cause of a hang-up only briefly, which a busy machine may miss
        text = wait_until(lambda: message(words), timeout=20, what=f"{words[0]} says '{wanted}'")
        assert not any(word in text for word in never), text


def findings(klock):
    return {one["subject"]: one for one in json.loads(klock.run("doctor", "--json").out)}


def without(*names):
    return [word for name in names for word in ("--rename-command", name, "")]


@pytest.mark.parametrize("serve", [lambda connection: None, lambda connection: connection.recv(9999)])
def test_a_proxy_without_a_server(make_klock, serve):
    with FalseServer(serve) as proxy:
        says(make_klock(proxy.url), 69, "check the Redis server behind it", never=["TLS"])


@pytest.mark.parametrize("known", [[b"PING"], [b"PING", b"CLIENT"]])
def test_a_proxy_that_hangs_up_on_other_commands(make_klock, known):
    def serve(connection):
        for words in commands(connection):
            if words[0] not in known:
                return
            connection.sendall(b"+OK\r\n")

    with FalseServer(serve) as proxy:
        says(make_klock(proxy.url), 69, "proxy that rejects some commands", never=["TLS"])


def test_a_tls_port(make_klock, make_redis, tmp_path):
    authority = Authority(tmp_path / "authority")
    authority.sign("server")
    server = make_redis(tls=authority.options())
    says(make_klock(f"redis://127.0.0.1:{server.tls_port}"), 69, "expects TLS", never=["proxy", "restarting"])


@pytest.mark.parametrize("reply, status, wanted, never", [
    (b"HTTP/1.1 400 Bad Request\r\n\r\n", 69, "HTTP", "TLS"),
    (b"SSH-2.0-x\r\n", 69, "right host and port", "TLS"),
    (b"\x15\x03\x01\x00\x02\x02\x46", 69, "expects TLS", "proxy"),
    (b"-DENIED Redis is running in protected mode\r\n", 77, "protected mode", "TLS"),
    (b"-ERR max number of clients reached\r\n", 69, "maxclients", "TLS"),
], ids=["http", "ssh", "tls", "protected", "full"])
def test_one_answer_to_everything(make_klock, reply, status, wanted, never):
    with FalseServer(answering(reply)) as server:
        says(make_klock(server.url), status, wanted, never=[never])


def test_a_sentinel_as_the_server(make_klock, redis, tmp_path):
    sentinel = Sentinel(tmp_path, redis.port, 2)
    try:
        klock = make_klock(f"redis://127.0.0.1:{sentinel.port}")
        says(klock, 77, "redis-sentinel://", calls=(RUN, STATUS, ("list",), ("log",), ("wait", "n")))
        done = klock.run("doctor")
        assert done.status == 2 and "redis-sentinel://" in done.out and "ACL" not in done.out
    finally:
        sentinel.kill()


def test_a_cluster_as_a_single_server(make_klock, tmp_path):
    server = Cluster(tmp_path, 1, False).servers[0]
    try:
        says(make_klock(server.url), 77, "part of a Redis Cluster", calls=[RUN])
        says(make_klock(server.url + "/1"), 78, "redis-cluster://")
        assert "redis-cluster://" in findings(make_klock(server.url))["cluster"]["remedy"]
        assert findings(make_klock(server.url))["slots"]["severity"] == "danger"
    finally:
        server.kill()


@pytest.mark.parametrize("names", [["TIME"], ["EVAL", "EVALSHA", "WATCH"]])
def test_a_renamed_command_is_no_missing_right(make_klock, make_redis, names):
    klock = make_klock(make_redis(*without("CONFIG", "INFO", *names)).url)
    says(klock, 77, "renamed", never=["ACL", "5.0"], calls=[RUN])
    done = klock.run("doctor")
    assert done.status == 2 and "rename-command" in done.out and "ACL" not in done.out
    assert all(name in done.out for name in ["CONFIG", "INFO", *names])


def test_a_renamed_command_and_a_missing_right(make_klock, make_redis):
    server = make_redis(*without("ZRANK"))
    server.client().execute_command("ACL", "SETUSER", "default", "-hset", "-config")
    found = findings(make_klock(server.url))
    what, remedy = found["permissions"]["what"], found["permissions"]["remedy"]
    assert "does not know ZRANK" in what and "may not run HSET" in what
    assert "+hset" in remedy and "+zrank" not in remedy and "rename-command" in remedy
    assert "+config|get" in found["min-replicas"]["remedy"]


@pytest.mark.parametrize("options, login, wanted", [
    (["--requirepass", "right"], "", "set a user and password"),
    (["--requirepass", "right"], ":geheim@", "check the user and the password"),
    ([], ":geheim@", "remove the password"),
    (without("AUTH"), ":geheim@", "rename-command"),
], ids=["missing", "wrong", "needless", "renamed"])
def test_passwords(make_klock, make_redis, options, login, wanted):
    says(make_klock(f"redis://{login}127.0.0.1:{make_redis(*options).port}"), 77, wanted, never=["geheim"])
