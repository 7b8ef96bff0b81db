# SPDX-License-Identifier: MIT
"""The reason of a forced release is what --reason said, and nothing else."""
import json

import pytest
from support import shells
from support.proc import SLOW, wait_until


@pytest.fixture(params=["local", "redis", "redlock"])
def klock(request, make_klock, make_redis):
    if request.param != "redlock":
        return request.getfixturevalue(f"on_{request.param}")
    made = make_klock("redlock://" + ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(3)))
    made.patience = 40
    return made


def reasons(lines):
    return [event.get("reason") for event in map(json.loads, lines.splitlines()) if event["event"] == "forced"]


@pytest.mark.parametrize("words, reason", [([], None), (["--now"], None), (["--reason", "stuck"], "stuck")])
@pytest.mark.parametrize("kept", [False, True])
def test_log_and_audit_file(klock, tmp_path, kept, words, reason):
    audit = tmp_path / "audit"
    holder = shells.hold(klock, f"--audit-file {audit} n") if kept else klock.hold("n", "--audit-file", str(audit))
    assert klock.run("force-release", "-y", *words, "n").status == 0
    holder.wait(20)
    wait_until(lambda: not shells.keepers(klock), 20)
    assert set(reasons(klock.run("log", "--json").out)) == {reason}
    assert reasons(audit.read_text()) == [reason]


def test_the_stop_request_lasts_as_long_as_the_hold(on_redis, client):
    holder = on_redis.hold("n", "--ttl", "1h", "-k", "10m", command="trap 'echo asked' TERM; until test -e go; do sleep 0.05; done")
    assert on_redis.run("force-release", "-y", "-w", "0", "n").status == 75
    wait_until(lambda: "asked" in holder.out, 10)
    (orders,) = client.keys("*request*")
    client.expire(orders, int(60 * SLOW))
    on_redis.run("renew", "--ttl", "1h", "n", env={"KLOCK_TOKEN": client.get("klock:n")})
    assert client.ttl(orders) > 3000
    on_redis.let("go")
    assert holder.wait() == 79 and reasons(on_redis.run("log", "--json").out) == [None]
