# SPDX-License-Identifier: MIT
"""After a failover or the restart of a firewall, old connections drop everything while new ones work."""
import os
import pathlib
import subprocess

import pytest
from support import shells
from support.proc import wait_until
from support.servers import Firewall

pytestmark = pytest.mark.deep


def is_connected(descriptors):
    """Whether one of the descriptors in this directory of /proc is a TCP socket."""
    sockets = {f"socket:[{line.split()[9]}]" for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]}
    return any(os.path.basename(os.path.realpath(path)) in sockets for path in pathlib.Path(descriptors).iterdir())


@pytest.fixture(params=["redis", "postgres"])
def walled(request, make_klock):
    """A klock that reaches its store through `.firewall`."""
    server = request.getfixturevalue(request.param)
    with Firewall(server.port) as firewall:
        klock = make_klock(server.url.replace(f":{server.port}", f":{firewall.port}"))
        klock.firewall, klock.make_server = firewall, request.getfixturevalue("make_" + request.param)
        yield klock


def test_a_run_releases_over_a_new_connection(walled):
    run = walled.hold("n", "--ttl", "1h", "--once", "k", command="cat", stdin=subprocess.PIPE)
    walled.firewall.forget_connections()
    run.popen.stdin.close()
    assert (run.wait(20), run.err) == (0, "")
    assert walled.is_free("n") and walled.run("once", "show", "n", "k").status == 0


def test_a_keeper_releases_over_a_new_connection(walled):
    script = shells.hold(walled, "--ttl 1h n")
    keeper = f"/proc/{shells.keeper(walled)}/fd"
    wait_until(lambda: is_connected(keeper), what="the keeper has a connection")
    walled.firewall.forget_connections()
    assert shells.finish(script) == 0
    wait_until(lambda: walled.is_free("n"), timeout=20, what="the release")


def test_a_repeated_release_reports_an_overlap_after_a_failover(walled):
    empty = walled.make_server()
    run = walled.hold("n", "--ttl", "1h", command="cat", stdin=subprocess.PIPE)
    script = shells.hold(walled, "--ttl 1h m")
    walled.firewall.fail_over(empty.port)
    assert walled.run("run", "-n", "n", "--also", "m", "sleep", "0.05").status == 0
    run.popen.stdin.close()
    script.popen.stdin.close()
    assert run.wait(20) == 79
    wait_until(lambda: "lost" in script.err, timeout=20, what="the keeper's warning")


@pytest.mark.parametrize("walled", ["redis"], indirect=True)
def test_a_holder_that_comes_after_the_work_is_no_overlap_and_costs_no_mark(walled):
    empty = walled.make_server()
    run = walled.hold("n", "--ttl", "1h", "--once", "k", command="cat", stdin=subprocess.PIPE)
    walled.firewall.fail_over(empty.port)
    run.popen.stdin.close()
    wait_until(lambda: b"released" in walled.firewall.dropped, what="the first try of the release")
    assert walled.run("run", "-n", "n", "true").status == 0
    assert (run.wait(20), run.err) == (0, "") and walled.run("once", "show", "n", "k").status == 0
