# SPDX-License-Identifier: MIT
"""A batch goes on over a link that is slow or narrow."""
import contextlib

import pytest
from support import each
from support.proc import holds_for, wait_until
from support.runner import SHORT_LEASE, SHORT_TTL
from support.servers import NarrowProxy, PausingProxy, Proxy

servers = pytest.mark.parametrize("kind", ["redis", "postgres"])


@pytest.fixture
def behind(kind, request, make_klock):
    """behind(proxy, ARGUMENT...) -> klock that reaches its server through such a proxy. `direct` needs none."""
    server = request.getfixturevalue(kind)
    with contextlib.ExitStack() as ends:

        def make(proxy, *arguments):
            made = ends.enter_context(proxy(server, *arguments))
            klock = make_klock(server.url.replace(str(server.port), str(made.port)))
            klock.proxy, klock.direct = made, make_klock(server.url)
            return klock

        yield make


@servers
def test_a_failed_item_on_a_distant_server_gives_123(behind):
    klock = behind(Proxy, 0.1)
    calls = [each.start(klock, "a", "--no-sync", "false", name=f"n{number}") for number in range(4)]
    assert [(call.wait(30), call.err.count("\n")) for call in calls] == [(123, 1)] * 4


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["redis"])
def test_the_lease_is_renewed_while_the_last_report_stalls(behind):
    klock = behind(PausingProxy, b" report failed")
    call = each.start(klock, "a", "--no-sync", *SHORT_LEASE, "--store-timeout", "1m", "true")
    wait_until(klock.proxy.holds.is_set, what="the report is on its way")
    assert holds_for(lambda: not klock.direct.is_free("n"), 1.5 * SHORT_TTL)
    klock.proxy.go_on.set()
    assert (call.wait(), call.err, klock.direct.is_free("n")) == (0, "", True)


@pytest.mark.deep
@servers
@pytest.mark.parametrize("words", [["-P8"], ["--max-args", "1000"]], ids=["ahead", "one take"])
def test_over_a_narrow_link_each_item_is_done_once_and_little_is_sent_twice(behind, words):
    klock = behind(NarrowProxy, 125_000)
    items = [f"in/2027/01/orders-of-some-customer-{number}.csv" for number in range(1000)]
    call = each.start(klock, items, "--no-sync", *words, each.ECHO)
    assert (call.wait(150), sorted(call.out.split())) == (0, sorted(items)), call.err
    assert klock.proxy.sent < 10_000_000 and set(each.states(klock.direct, items)) == {"done"}


@pytest.mark.deep
@servers
def test_over_a_narrow_link_finished_items_keep_their_locks_through_a_slow_flush(behind, preload):
    klock, items = behind(NarrowProxy, 125_000), range(3000)
    klock.env.update(preload("e2e/support/odd_disk.c"), ODD_DISK=klock.directory, ODD_FILES=klock.directory)
    first = each.start(klock, items, "--ttl", "9s", "-n50", each.ECHO)
    assert holds_for(lambda: first.status is None, 15) and first.out
    second = each.start(klock.direct, items, "--no-sync", "-n50", each.ECHO)
    wait_until(lambda: len((first.out + second.out).split()) >= len(items), timeout=60, what="all items have started")
    klock.let("flushed")
    assert (first.wait(60), second.wait(60), first.err) == (0, 0, "")
    assert sorted(map(int, (first.out + second.out).split())) == list(items)


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["redis"])
def test_a_dry_run_over_a_narrow_link_makes_smaller_requests(behind):
    items = [f"{number:0100}" for number in range(1000)]
    assert each.states(behind(NarrowProxy, 125_000), items, "--store-timeout", "2s") == ["pending"] * 1000
