# SPDX-License-Identifier: MIT
"""A hold that the store has forgotten since the last renewal is restored by its release, and the user is told."""
import contextlib
import signal
import subprocess

import pytest
from support import shells
from support.flock import script_up
from support.independent import Independent
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import wait_until

pytestmark = pytest.mark.deep


def forget_and_finish(klock, forget):
    script = script_up(klock, "klock run --ttl 2m --on-gone reclaim n sh -c 'echo up; cat'")
    forget()
    assert shells.finish(script) == 0
    return script


@pytest.mark.parametrize("has_scripts", [True, False])
def test_on_redis(make_redis, make_klock, has_scripts):
    server = make_redis(*WITHOUT_SCRIPTS)
    klock = make_klock(server.url if has_scripts else without_scripts(server))
    assert forget_and_finish(klock, server.client().flushall).err.count("has been restored") == 1


def test_on_postgres(on_postgres, postgres):
    script = forget_and_finish(on_postgres, lambda: postgres.wipe("TRUNCATE klock.entries, klock.locks"))
    assert script.err.count("has been restored") == 1


@pytest.mark.parametrize("wiped, told", [(1, 0), (2, 1)])
def test_on_a_redlock_only_a_majority_counts(tmp_path, make_klock, wiped, told):
    site = Independent(tmp_path, 3)
    with contextlib.ExitStack() as ends:
        ends.callback(site.end)
        holder = make_klock(site.url).hold("n", "--ttl", "2m", "--on-gone", "reclaim", command="cat", stdin=subprocess.PIPE)
        wait_until(lambda: all(server.client().exists("{klock:}:stats:n") for server in site.servers), what="all have the hold")
        holder.send(signal.SIGSTOP)  # An early renewal must not come between two losses.
        for server in site.servers[:wiped]:
            server.client().flushall()
        # klock does not wait long for the last server, so an intact one must not be the last.
        site.servers[0].freeze()
        holder.popen.stdin.close()
        holder.send(signal.SIGCONT)
        wait_until(lambda: not any(server.client().exists("klock:n") for server in site.servers[wiped:]), what="the release")
        site.servers[0].thaw()
        assert (holder.wait(), holder.err.count("has been restored")) == (0, told)
