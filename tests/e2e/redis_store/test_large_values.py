# SPDX-License-Identifier: MIT
"""Large keys of other programs, many holders, large events and logs, and replies that promise too much."""
import json
import time

import pytest
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.servers import FalseServer, answering

LARGE = 10_000_000  # more than a reply may have
FILLS = {"string": lambda client: client.setrange("klock:n", LARGE, "x"),
         "many fields": lambda client: client.hset("klock:n", mapping={str(number): "x" for number in range(5000)}),
         "one large field": lambda client: client.hset("klock:n", "field", "x" * LARGE),
         "one large member": lambda client: client.zadd("klock:n", {"x" * LARGE: 1})}


def run_in_500_mb(klock, *words):
    # A sanitizer reserves far more.
    limit = "" if any(name.endswith("SAN_OPTIONS") for name in klock.env) else "ulimit -v 500000; "
    running = klock.start_program("sh", "-c", limit + 'exec "$0" "$@"', klock.path, *words)
    running.wait(30)
    return running


@pytest.mark.parametrize("value", FILLS)
def test_no_query_reads_a_large_value(make_redis, make_klock, value):
    server = make_redis(*WITHOUT_SCRIPTS)
    klock = make_klock(server.url)
    FILLS[value](server.client())
    with server.monitor() as monitor:
        assert klock.run("run", "-n", "n", "true").status == 75
        assert make_klock(without_scripts(server)).run("run", "-n", "n", "true").status == 75
        assert klock.state("n")["holders"][0]["foreign"]
        klock.queue("n", 1)
        assert klock.run("list", "--names").out == "n\n"
        monitor.settle(server)
        assert not [line for line in monitor.lines for name in ("GET", "DUMP", "HSCAN", "ZRANGE") if f'"{name}" "klock:n"' in line]
    assert klock.run("force-release", "--now", "--yes", "n").status == 0
    assert klock.run("wait", "n").status == 0


def test_more_than_a_thousand_readers(on_redis, client):
    now = int(time.time() * 1000)
    tokens = [f"{number:012x}" + "a" * 20 for number in range(1050)]
    client.set("klock:n", "klock:shared", px=600000)
    client.zadd("{klock:n}:readers", {token: now + 600000 for token in tokens})
    client.hset("{klock:n}:holders", mapping={token: f'{now} 1 shared 0 4 {{"name":"n"}}' for token in tokens})
    assert len(on_redis.state("n")["holders"]) == 1050
    assert on_redis.run("force-release", "--yes", "n", timeout=60).status == 0 and on_redis.is_free("n")


def test_a_long_message_is_cut_with_a_mark(store):
    store.hold("n", "-m", "x" * 5000)
    store.hold("m", "-m", "x" * 1000)
    assert [store.state(name)["holders"][0]["message"] for name in "nm"] == ["x" * 997 + "...", "x" * 1000]


def test_a_log_of_large_events(on_redis, client):
    details = json.dumps({"name": "n", "message": "\x01" * 1000, "command": "\x01" * 1000})
    pipe = client.pipeline()
    for number in range(1100):
        pipe.xadd("{klock:}:events", {"event": "waiting", "key": "klock:n", "id": number, "details": details})
    pipe.execute()
    done = on_redis.run("log", "--json", "--store-timeout", "60s", timeout=60)
    assert done.status == 0 and [json.loads(line)["id"] for line in done.out.splitlines()] == [str(n) for n in range(1100)]


def test_a_huge_local_log(on_local, local_directory):
    on_local.run("run", "n", "true")
    log = local_directory / "events.log"
    lines = log.read_bytes()
    with open(log, "r+b") as file:
        file.seek(2 << 30)
        file.write(b"\n" + b"[" * 5_000_000 + b"\n" + lines)
    done = run_in_500_mb(on_local, "log")
    assert done.status == 0 and done.out.count("\n") == 2
    assert run_in_500_mb(on_local, "stats").status == 0 and run_in_500_mb(on_local, "run", "n", "true").status == 0


def test_arrays_that_only_announce_their_size(make_klock):
    with FalseServer(answering(b"*1048576\r\n" * 15)) as server:
        done = run_in_500_mb(make_klock(server.url), "status", "n")
    assert done.status == 69 and "protocol" in done.err
