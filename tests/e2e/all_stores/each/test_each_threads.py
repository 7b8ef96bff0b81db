# SPDX-License-Identifier: MIT
"""Short batches in which all threads of an invocation have work at once. `tests/run ci` runs them under ThreadSanitizer."""
import signal

import pytest
from support import each
from support.proc import wait_until
from support.runner import SHORT_LEASE
from support.servers import Proxy

pytestmark = pytest.mark.deep
ITEMS = [str(number) for number in range(60)]


@pytest.fixture(params=["redis", "postgres"])
def klock(request, make_klock):
    server = request.getfixturevalue(request.param)
    with Proxy(server, 0.02) as proxy:
        yield make_klock(server.url.replace(str(server.port), str(proxy.port)))


def test_two_invocations_on_a_distant_server_do_each_item_once_and_report_the_failure(klock):
    both = [each.start(klock, ITEMS, "-P4", *SHORT_LEASE, "-c", "test {} != 7 && sleep 0.2 && echo {}") for _ in range(2)]
    assert [one.wait(120) for one in both] == [123, 123], [one.err for one in both]
    assert sorted((both[0].out + both[1].out).split()) == sorted(set(ITEMS) - {"7"})


def test_a_signal_ends_a_busy_invocation_and_leaves_no_lock(klock):
    invocation = each.start(klock, ITEMS, "-P4", "-c", "echo {}; test {} -lt 20 || exec sleep 1000")
    wait_until(lambda: "23" in invocation.out.split(), 60, "the last worker has a long item")
    invocation.send(signal.SIGTERM)
    assert invocation.wait(60) == 143, invocation.err
    assert each.states(klock, ITEMS) == ["done"] * 20 + ["pending"] * 40
