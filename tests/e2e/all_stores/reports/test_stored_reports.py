# SPDX-License-Identifier: MIT
"""What the reports of batches cost a store, and that the work does not depend on them."""
import os
import time

import pytest
from support import each, shells
from support.each import await_output
from support.proc import holds_for, wait_until
from support.records import jobs, story
from support.reports import WORK, await_counts, batch, below_row, counts, failed_items
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE
from support.servers import PausingProxy

REPORTS = "FROM klock.marks WHERE key LIKE '%20report%'"


class Store:
    """A klock, and a look behind it."""

    def __init__(self, request, kind):
        self.kind, self.klock = kind, request.getfixturevalue(f"on_{kind}")
        self.place = request.getfixturevalue({"local": "local_directory", "redis": "client", "postgres": "postgres"}[kind])

    def sizes(self):
        """Of all reports."""
        if self.kind == "local":
            return [path.stat().st_size for path in self.place.glob("*.report")]
        if self.kind == "redis":
            return [self.place.strlen(key) for key in self.place.keys("* report *")]
        return [int(size) for size in self.place.psql("SELECT octet_length(data) " + REPORTS).split()]

    def replace(self, text):
        if self.kind == "local":
            for path in self.place.glob("*.report"):
                path.write_text(text)
        elif self.kind == "redis":
            for key in self.place.keys("* report *"):
                self.place.set(key, text, keepttl=True)
        else:
            self.place.psql(f"UPDATE klock.marks SET data = '{text}' WHERE ctid IN (SELECT ctid {REPORTS})")

    def refuse(self):
        """Makes the store refuse last reports."""
        if self.kind == "local":
            (self.place / "klock:n~failed.report").mkdir(parents=True)
        elif self.kind == "redis":
            allowed = ["~klock:*", "~{klock:*}:[^o]*", "~{klock:*}:once:done", "~{klock:*}:once:?pause"]
            self.place.execute_command("ACL", "SETUSER", "default", "resetkeys", *allowed)
        else:
            assert self.klock.run("run", "first", "true").status == 0
            self.place.psql("ALTER TABLE klock.marks ADD CHECK (key NOT LIKE '%20report%')")


@pytest.fixture(params=["local", "redis", "postgres"])
def behind(request):
    return Store(request, request.param)


def test_a_short_success_stores_nothing_and_a_long_one_removes_its_report(behind):
    assert each.run(behind.klock, "ab", "true").status == 0 and behind.sizes() == []
    call = each.start(behind.klock, ["slow"], *WORK)
    await_counts(behind.klock, 0, 1, 0)
    assert len(behind.sizes()) == 1
    behind.klock.let("slow")
    assert (call.wait(), call.err) == (0, "") and behind.sizes() == []


@pytest.mark.deep
def test_a_thousand_failing_calls_leave_no_more_than_two_hundred_do(behind):
    def fail(first, last):
        loop = shells.start(behind.klock, f"for i in $(seq {first} {last}); do echo $i | klock each -q n false; done; true")
        assert loop.wait(280) == 0
        return behind.sizes()

    assert fail(1001, 1200) == fail(1201, 2000) and failed_items(behind.klock) == [str(number) for number in range(2000, 1900, -1)]
    assert behind.klock.run("jobs", "--forget", "n").status == 0 and behind.sizes() == []


def test_a_hundred_failures_of_the_longest_items_fit_into_100_kib(behind):
    items = [f"{number:03}" + "ä" * 2046 for number in range(100)]
    assert each.run(behind.klock, items, "-q", "-P2", "false").status == 123
    assert 0 < max(behind.sizes()) <= 100 * 1024 and counts(behind.klock) == (0, 100, 100)


@pytest.mark.parametrize("text", ["", "garbage\n", '{"report":1,"items":3,"done":4,"round":"done"}\n', "[" * 100_000 + "\n"],
                         ids=["empty", "garbage", "too_high", "nested"])
def test_a_garbled_report_counts_as_none_and_the_next_call_replaces_it(behind, text):
    klock = behind.klock
    assert each.run(klock, ["a", "bad"], *WORK).status == 123
    behind.replace(text)
    assert batch(klock) is None and story(klock) == ["failed", "exit 123"] and "'bad' has failed" in below_row(klock)[0]
    again = each.run(klock, ["a", "bad", "b"], "-c", "echo $KLOCK_ITEM; test $KLOCK_ITEM != bad")
    assert (again.status, again.out) == (123, "bad\nb\n") and counts(klock) == (2, 3, 1)


def test_a_refused_report_changes_nothing_and_only_verbose_says_so(behind):
    klock = behind.klock
    behind.refuse()
    call = each.run(klock, ["a", "bad", "b"], *WORK)
    assert call.status == 123 and len(call.err.splitlines()) == 1 and each.states(klock, ["a", "bad", "b"]) == ["done", "pending", "done"]
    assert "cannot store its report" in each.run(klock, ["bad"], "-v", *WORK).err
    shown = klock.run("status", "n")
    assert (shown.status, shown.err) == (1, "") and jobs(klock)["n"]["batch"] is None and "'bad' has failed" in below_row(klock)[0]
    forgotten = klock.run("jobs", "--forget", "n")
    assert (forgotten.status, forgotten.err) == (0, "")


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["redis", "postgres"])
def test_a_report_that_gets_no_answer_delays_no_item_and_costs_no_lease(request, make_klock, kind):
    server = request.getfixturevalue(kind)
    with PausingProxy(server, b'{"report":1') as proxy:
        klock = make_klock(server.url.replace(f":{server.port}", f":{proxy.port}"))
        call = each.start(klock, ["slow1", "slow2"], "--store-timeout", "1h", *WORK)
        assert proxy.holds.wait(20)
        klock.let("slow1")
        await_output(call, ["slow1", "slow2"])
        klock.let("slow2")
        assert (call.wait(), call.err) == (0, "")
        failing = each.run(klock, ["bad"], *SHORT_LEASE, "--store-timeout", "4", *WORK)
        assert failing.status == 123 and len(failing.err.splitlines()) == 1 and story(klock) == ["failed", "exit 0", "exit 123"]
        proxy.go_on.set()


@pytest.mark.deep
def test_a_recount_that_fails_neither_ends_the_call_nor_changes_its_status(on_redis, client):
    call = await_output(each.start(on_redis, ["bad", "slow"], "-v", *WORK), ["slow"])
    client.hset("{klock:n:bad}:once:done", "of", "another type")
    wait_until(lambda: "cannot update its counts" in call.err, timeout=20, what="a recount has failed")
    on_redis.let("slow")
    assert call.wait() == 123 and each.states(on_redis, ["slow"]) == ["done"]


@pytest.mark.deep
def test_an_unchanged_report_is_not_stored_again_and_a_fruitless_recount_takes_two_requests(on_redis, redis):
    await_output(each.start(on_redis, ["slow", *range(9000)], *WORK), ["slow"])
    await_counts(on_redis, 0, 9001, 0)
    with redis.monitor() as monitor:
        assert holds_for(lambda: not any(" report " in line for line in monitor.calls()), 12)
        assert 2000 <= sum('"GET"' in line for line in monitor.settle(redis)) <= 2 * 2000


def test_a_successful_job_costs_jobs_a_look_at_reports_only_if_it_is_a_batch(on_redis, redis):
    assert each.run(on_redis, "a", "true").status == 0 and on_redis.run("run", "--expect", "1h", "plain", "true").status == 0
    with redis.monitor() as monitor:
        assert set(jobs(on_redis)) == {"n", "plain"}
        looks = [line for line in monitor.settle(redis) if " report " in line]
        assert len(looks) == 2 and all("{klock:n}" in line for line in looks)


def test_an_exclusive_hold_costs_status_no_look_at_reports(on_redis, redis):
    assert each.run(on_redis, "a", "true").status == 0
    with redis.monitor() as monitor:
        on_redis.hold("n")
        assert on_redis.state("n")["batch"] is None and on_redis.run("watch", "--once").status == 0
        assert not any(" report " in line for line in monitor.settle(redis))


def test_users_with_the_least_rights_store_and_read_reports(make_klock, redis, client):
    for user, blocks in ("worker", ["lock", "log"]), ("reader", ["read"]):
        client.execute_command("ACL", "SETUSER", user, "on", ">pw", *KEYS, *rights(*blocks))
    worker, reader = (make_klock(redis.url.replace("//", f"//{user}:pw@")) for user in ("worker", "reader"))
    assert each.run(worker, ["a", "bad"], *WORK).status == 123
    assert counts(reader) == (1, 2, 1) and jobs(reader)["n"]["batch"] == batch(reader)


def test_a_key_of_another_type_hides_no_other_report(on_redis, client):
    assert each.run(on_redis, ["bad"], *WORK).status == 123
    client.hset("{klock:n}:once: report other", "of", "another type")
    assert failed_items(on_redis) == ["bad"]


def test_the_local_store_removes_the_old_reports_of_dead_calls_and_of_retired_jobs(on_local, local_directory):
    assert each.run(on_local, "a", "true").status == 0
    hours = {"klock:n~0123456789ab": 2, "klock:n~ba9876543210": 0.5, "klock:m~failed": 401 * 24, "klock:m~other": 399 * 24}
    for name, age in hours.items():
        (path := local_directory / f"{name}.report").touch()
        os.utime(path, (time.time() - age * 3600,) * 2)
    assert each.run(on_local, ["bad"], *WORK).status == 123
    assert {path.stem for path in local_directory.glob("*.report")} == {"klock:n~ba9876543210", "klock:m~other", "klock:n~failed"}


def test_users_of_a_sticky_directory_change_each_others_last_reports(host):
    script = "echo {} | klock each -q --url local:/var/lib/work/all n false; true"
    assert shells.run(host.root, "mkdir -m 1777 /var/lib/work/all; " + script.format("a")).status == 0
    assert shells.run(host.nobody, script.format("b")).status == 0
    assert [one["item"] for one in host.root.state("n", "--url", "local:/var/lib/work/all")["batch"]["failures"]] == ["b", "a"]


def test_the_report_of_a_host_whose_clock_is_ahead_ends_when_its_item_is_done(on_redis, wrong_clock):
    assert each.run(on_redis, ["bad"], *WORK, env=wrong_clock(7200)).status == 123 and failed_items(on_redis) == ["bad"]
    assert each.run(on_redis, ["bad"], "true").status == 0 and batch(on_redis) is None
