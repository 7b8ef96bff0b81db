# SPDX-License-Identifier: MIT
"""Where min-replicas-to-write holds, and where it does not."""
import contextlib
import socket

import pytest
from support.doctor import examine
from support.proc import wait_until
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE
from support.servers import FalseServer, Proxy, commands, encoded


def master(version, good):
    """A false server's behaviour: it wants a replica and has one, which is `good` (1) or lags (0)."""
    info = f"redis_version:{version}\r\nrole:master\r\nconnected_slaves:1\r\nmin_slaves_good_slaves:{good}\r\n".encode()
    answers = {b"INFO": b"$%d\r\n%s\r\n" % (len(info), info), b"min-replicas-to-write": b"*2\r\n+name\r\n+1\r\n"}

    def serve(connection):
        for words in commands(connection):
            connection.sendall(answers.get(words[-1], b"+OK\r\n"))

    return serve


@pytest.mark.parametrize("version, holds", [("5.0.14", False), ("6.0.20", False), ("6.2.6", False), ("6.2.7", True),
                                            ("6.2.14", True), ("10.0.0", True)])
def test_the_doctor_knows_the_versions(make_klock, version, holds):
    for good, severity in ((1, "ok" if holds else "warning"), (0, "danger")):
        with FalseServer(master(version, good)) as server:
            found = examine(make_klock(server.url))["min-replicas"]
        assert found["severity"] == severity
        assert ("6.2.7" in found["what"]) == (not holds)
        assert ("refuses to write" in found["what"]) == (holds and not good)


def test_no_lag_turns_it_off(make_klock, make_redis):
    klock = make_klock(make_redis("--min-replicas-to-write", "1", "--min-replicas-max-lag", "0").url)
    assert klock.run("run", "n", "--", "true").status == 0
    assert "turns off" in examine(klock)["min-replicas"]["what"]


def test_klock_refuses_without_relying_on_the_server(on_redis, client):
    client.config_set("min-replicas-to-write", 1)
    done = on_redis.run("run", "-n", "n", "--", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "replicas" in done.err
    assert "cmdstat_set" not in client.info("commandstats"), "it has not even tried"


class OldServer(Proxy):
    """Makes a server look like Redis 6.2.6: when it `lacks_replicas` it refuses a plain write, but no script."""
    lacks_replicas = False

    def _pump(self, source, target):
        with contextlib.suppress(OSError, ValueError):
            for words in commands(source):
                if self.lacks_replicas and words[0] == b"HDEL":
                    words = [b"EVAL", b"return redis.error_reply('NOREPLICAS Not enough good replicas')", b"0"]
                words = [word.replace(b"redis.acl_check_cmd", b"redis.not_there_yet") for word in words]
                target.sendall(encoded(words))
            target.shutdown(socket.SHUT_WR)


@pytest.mark.parametrize("login", ["", "job:pw@"])
def test_a_server_that_lets_scripts_write(make_klock, redis, client, login):
    client.execute_command("ACL", "SETUSER", "job", "on", ">pw", "resetchannels", *KEYS, *rights("lock"))
    client.execute_command("ACL", "SETUSER", "default", "-info")
    with OldServer(redis) as server:
        klock = make_klock(f"redis://{login}127.0.0.1:{server.port}")
        assert klock.run("run", "-n", "n", "--", "true").status == 0
        holder = klock.hold("held", *SHORT_LEASE)
        server.lacks_replicas = True
        for options in ((), ("-n",), ("-s",)):
            done = klock.run("run", "--ttl", "1h", *options, "n", "--", "echo", "ran")
            assert (done.status, done.out) == (69, "") and "replicas" in done.err, done.err
            wait_until(lambda: not client.exists("klock:n"), what="given back")
        assert holder.wait() == 79
