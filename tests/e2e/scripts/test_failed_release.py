# SPDX-License-Identifier: MIT
"""A script that has called `klock release` is not stopped any more, whatever becomes of the release."""
import os
import signal

import pytest
from support import shells
from support.proc import SLOW, wait_until

SCRIPT = """eval "$(klock acquire --ttl {ttl:g}s {options} n)"; {before}
    echo up; read line; klock release --store-timeout {timeout} {name}; echo "release $?"; read line; {after}"""


def start(klock, name="n", before="", after="echo over", ttl=SLOW, timeout="200ms", options=""):
    script = shells.start(klock, SCRIPT.format(name=name, before=before, after=after, ttl=ttl, timeout=timeout, options=options))
    wait_until(lambda: "up" in script.out, what="it holds the lock")
    return script


def release(script):
    script.popen.stdin.write(b"\n")
    script.popen.stdin.flush()
    wait_until(lambda: "release" in script.out or script.status is not None, what="the release")


@pytest.mark.parametrize("before", ["", 'eval "$(klock acquire --for 1m other)"'])
@pytest.mark.deep
def test_the_store_is_away(on_redis, redis, before):
    script = start(on_redis, before=before, ttl=2 * SLOW)
    redis.freeze()
    release(script)
    wait_until(lambda: not shells.keepers(on_redis), what="the keeper gives up")
    assert (shells.finish(script), script.out) == (0, "up\nrelease 69\nover\n")
    assert "SIGTERM" not in script.err


@pytest.mark.deep
def test_the_store_has_lost_the_hold(on_redis, client):
    script = start(on_redis, ttl=6 * SLOW, timeout="5s")
    client.flushall()
    release(script)
    wait_until(lambda: not shells.keepers(on_redis), what="the keeper notices")
    assert (shells.finish(script), script.out) == (0, "up\nrelease 1\nover\n")


def test_the_release_can_be_repeated(on_redis, redis):
    script = start(on_redis, after="klock release n", ttl=60)
    client = redis.client()
    client.config_set("requirepass", "secret")
    release(script)
    client.config_set("requirepass", "")
    assert "release 77" in script.out and not on_redis.is_free("n")
    assert shells.finish(script) == 0 and on_redis.is_free("n")


@pytest.mark.parametrize("name", ["typo", "--prefix other: n", "--token " + "0" * 32 + " n"])
def test_the_release_of_something_else_does_not_count(on_redis, client, name):
    script = start(on_redis, name, ttl=2 * SLOW, timeout="5s", options="--on-gone lost")
    release(script)
    client.flushall()
    assert (script.wait(), script.out) == (143, "up\nrelease 1\n")


def test_a_release_from_within_a_joined_run_does_not_stop_the_script(on_redis):
    """The joined run ends the hold, so a slow keeper finds no trace of the release in the store."""
    script = shells.start(on_redis, 'eval "$(klock acquire n)"; echo up; read x; klock run n klock release n; echo release; read x; :')
    wait_until(lambda: "up" in script.out, what="it holds the lock")
    keeper = shells.keeper(on_redis)
    os.kill(keeper, signal.SIGSTOP)
    release(script)
    os.kill(keeper, signal.SIGCONT)
    wait_until(lambda: not shells.keepers(on_redis), 10, "the keeper notices")
    assert (shells.finish(script), script.err) == (0, "")
