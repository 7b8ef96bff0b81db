# SPDX-License-Identifier: MIT
"""Where min-replicas-to-write holds, and where it does not."""
import pytest
from support.servers import FalseServer, commands
from test_doctor import examine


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
