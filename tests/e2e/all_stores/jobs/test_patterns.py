# SPDX-License-Identifier: MIT
"""`status`, `wait`, `force-release` and `jobs --check` give no answer that only a pattern or their own hold makes true."""
import json
import signal

from support import every_kind
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


def states(klock, name):
    done = klock.run("status", "--json", name)
    return done.status, {lock["name"]: lock["state"] for lock in json.loads(done.out)}


@three_kinds
def test_status_and_wait_cover_the_locks_and_the_jobs_of_a_pattern(anywhere):
    assert anywhere.run("run", "backup:db2", "true").status == 0
    anywhere.hold("other")
    holders = [anywhere.hold("backup:db1"), anywhere.hold("disk", "--job", "backup:db3")]
    assert states(anywhere, "backup:*") == (0, {"backup:db1": "held", "backup:db2": "free", "disk": "held"})
    waiter = anywhere.start("wait", "backup:*")
    for holder in holders:
        assert anywhere.run("wait", "-w", "0", "backup:db?").status == 75 and holds_for(lambda: waiter.status is None, 0.3)
        let_go(holder)
    assert (waiter.wait(), states(anywhere, "backup:*")[0], states(anywhere, "none*")) == (0, 1, (1, {"none*": "free"}))


@three_kinds
def test_the_name_of_a_job_is_no_pattern(anywhere):
    assert anywhere.run("run", "a[1]", "true").status == 0
    anywhere.hold("a1")
    assert (states(anywhere, "a[1]"), anywhere.run("wait", "-w", "0", "a[1]").status) == ((1, {"a[1]": "free"}), 0)
    assert anywhere.run("force-release", "--yes", "a[1]").status == 1


@three_kinds
def test_wait_outlasts_a_run_that_is_queued_behind_min_hold(anywhere):
    assert anywhere.run("run", "--min-hold", "2s", "n", "true").status == 0
    (queued,) = anywhere.queue("n", 1, "sh", "-c", "echo up; until test -e go; do sleep 0.02; done")
    waiter = anywhere.start("wait", "n")
    wait_until(lambda: "up" in queued.out, what="the queued run has started")
    assert holds_for(lambda: waiter.status is None, 0.3)
    anywhere.let("go")
    assert (queued.wait(), waiter.wait()) == (0, 0)


@on("local")
def test_a_frozen_waiter_does_not_keep_wait_waiting(anywhere):
    holder = anywhere.hold("n")
    anywhere.queue("n", 1)[0].send(signal.SIGSTOP)
    waiter = anywhere.start("wait", "n")
    let_go(holder)
    assert waiter.wait() == 0


@three_kinds
def test_a_check_leaves_out_its_own_job_unless_that_is_named(anywhere):
    def check(*names):
        return anywhere.run("run", "--job", "monitor", "--expect", "1d", "n", anywhere.path, "jobs", "--check", "--failed", *names)

    assert anywhere.run("run", "--job", "backup", "--expect", "1d", "n", "false").status == 1
    assert [check("*").out.split(":")[0] for _ in range(2)] == ["backup"] * 2
    assert anywhere.run("run", "--job", "backup", "n", "true").status == 0
    assert (check("*", "monitor").status, check("*").status) == (1, 0)


@three_kinds
def test_watch_shows_the_ends_of_long_names(anywhere):
    for month in "May", "June":
        anywhere.hold(f"import:{'folder/' * 12}{month}.csv")
    names = [line.split()[0] for line in anywhere.run("watch", "--once", env={"COLUMNS": "80"}).out.splitlines()[2:]]
    assert [(name[:3], ".." in name, name.rpartition("/")[2]) for name in names] == [("imp", True, "June.csv"), ("imp", True, "May.csv")]
