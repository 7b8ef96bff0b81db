# SPDX-License-Identifier: MIT
"""What klock writes for people and for other programs says what is so, and does them no harm."""
import json
import re
import socket

import pytest


def test_audit_file_and_log_are_as_log_json_prints_them(on_local, local_directory, tmp_path):
    text, audit = "\x7f\x9b\u202e\u00e4\U0001f512", tmp_path / "audit"
    assert on_local.run("run", "--audit-file", str(audit), "-m", text, "n", "true").status == 0
    assert (local_directory / "events.log").read_text() == on_local.run("log", "--json").out
    for line in audit.read_text().splitlines():
        assert line.isascii() and line.isprintable() and json.loads(line)["message"] == text


def test_no_series_comes_twice(on_redis, client):
    for group in (b"a\xfe", b"a\xff"):
        client.zadd("{klock:}:groups", {b"{klock:}:stats:" + group: 2**50})
        client.hset(b"{klock:}:stats:" + group, "acquired", 2)
    lines = on_redis.run("stats", "--prometheus").out.splitlines()
    assert [line.split()[-1] for line in lines if 'event="acquired"' in line] == ["4"]


@pytest.mark.parametrize("outer, inner, words", [("-s", "--slots=2", "holds it shared; this run wants it with --slots"),
                                                 ("--slots=2", "-x", "with --slots; this run wants it exclusively")])
def test_a_run_within_that_wants_more_names_both_modes(store, outer, inner, words):
    done = store.run("run", outer, "n", "--", store.path, "run", inner, "n", "true")
    assert done.status == 78 and words in done.err


def goes_on_from_a_sane_fence(klock):
    first, second = (klock.run("run", "n", "printenv", "KLOCK_FENCE") for _ in range(2))
    assert 0 < int(first.out) < int(second.out) < 2**53
    assert "fence was too large" in first.err
    return second


@pytest.mark.parametrize("fence", [2**53, 2**63 - 1, 10**30])
@pytest.mark.parametrize("scripts", ["+@scripting", "-@scripting"])
def test_too_large_a_fence_on_redis(on_redis, client, fence, scripts):
    client.set("{klock:n}:fence", fence)
    client.execute_command("ACL", "SETUSER", "default", scripts)
    assert goes_on_from_a_sane_fence(on_redis).err == ""


def test_too_large_a_fence_on_a_redlock(make_klock, make_redis):
    servers = [make_redis() for _ in range(3)]
    for server in servers:
        server.client().set("{klock:n}:fence", 10**30)
    goes_on_from_a_sane_fence(make_klock("redlock://" + ",".join(f"127.0.0.1:{server.port}" for server in servers)))


def test_too_large_a_fence_in_a_file(on_local, local_directory):
    on_local.run("acquire", "--for", "1h", "n")
    path = local_directory / "klock:n.lock"
    path.write_text(re.sub(r'"fence":\d+,"reserved_until_ns":\d+', f'"fence":{2**63 - 1}', path.read_text()))
    assert goes_on_from_a_sane_fence(on_local).err == ""


@pytest.mark.parametrize("kind", ["file", "socket"])
def test_events_on_the_standard_output_and_the_command_s_output_both_stay_whole(on_local, kind):
    ours, theirs = socket.socketpair()
    with ours:
        done = on_local.run("run", "--audit-file", "/dev/stdout", "n", "--", "seq", "3", stdout=theirs if kind == "socket" else None)
        theirs.close()
        lines = (done.out if kind == "file" else ours.recv(65536).decode()).splitlines()
    # klock writes `acquired` after it has started the command, so either of the two can write first.
    assert [json.loads(line)["event"] if line.startswith("{") else line for line in lines] in (
        ["acquired", "1", "2", "3", "released"], ["1", "2", "3", "acquired", "released"])
