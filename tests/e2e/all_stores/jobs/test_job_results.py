# SPDX-License-Identifier: MIT
"""Which starts and results count for `klock jobs`, on every store."""
import subprocess

import pytest
from support import every_kind, shells
from support.clusters import Cluster
from support.every_kind import KINDS, on
from support.independent import Independent
from support.proc import wait_until, wipe_out
from support.records import jobs, pause, story
from support.runner import SHORT_LEASE, let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")
with_all_options = on(*KINDS, "postgres", but=["plain", "redlock"])
with_nesting = on(*KINDS, "postgres", but=["plain"])
UNTIL_GO = "until [ -e go ]; do sleep 0.02; done"
HOUR = 3600000


def expectations(klock):
    return [job["expect_ms"] for job in jobs(klock).values()]


@everywhere
def test_a_busy_a_waiting_and_a_paused_start_store_their_expectation(anywhere):
    assert anywhere.run("acquire", "--for", "1h", "n").status == 0
    assert anywhere.run("run", "-n", "n", "true").status == 75 and jobs(anywhere) == {}
    assert anywhere.run("run", "-n", "--expect", "1h", "n", "true").status == 75
    assert story(anywhere) == ["new"] and anywhere.run("jobs", "--check", "n").status == 0
    anywhere.start("run", "--expect", "1ms", "n", "true")
    wait_until(lambda: story(anywhere) == ["late"], what="the waiter's expectation")
    pause(anywhere)
    assert anywhere.run("run", "--expect", "2h", "n", "true").status == 75 and expectations(anywhere) == [2 * HOUR]


@with_all_options
def test_a_start_that_never_asks_for_its_lock_stores_its_expectation(anywhere):
    assert anywhere.run("acquire", "--for", "1h", "a:0").status == 0
    script = """klock run -n --expect 1h --also a:0 z true; klock run -n --expect 1h --one-of 0 a true
                flock f klock flock -n --expect 1h f true"""
    assert shells.run(anywhere, script).status == 1 and expectations(anywhere) == [HOUR] * 3


@with_all_options
def test_a_skip_by_once_stores_its_expectation_and_is_no_success(anywhere):
    anywhere.run("run", "--once", "k", "n", "true")
    before = jobs(anywhere)["n"]
    assert anywhere.run("run", "--once", "k", "--expect", "1h", "n", "false").status == 0
    assert jobs(anywhere)["n"] == {**before, "expect_ms": HOUR}


@pytest.mark.deep
@on("redis", "postgres")
def test_a_host_whose_clock_is_ahead_does_not_put_off_the_alarm(anywhere, wrong_clock):
    assert anywhere.run("acquire", "--for", "1h", "n").status == 0
    assert anywhere.run("run", "-n", "--expect", "1ms", "n", "true", env=wrong_clock(86400)).status == 75
    wait_until(lambda: story(anywhere) == ["late"], what="it is late")


@everywhere
def test_a_check_names_each_argument_without_an_expectation(anywhere):
    assert shells.run(anywhere, "klock run --expect 1h sync true; klock run plain true; klock flock --expect 1h f true").status == 0
    done = anywhere.run("jobs", "--check", "sync", "s*", "./f", "backup", "plain", "x*")
    assert done.status == 1 and [line.split(":")[0] for line in done.out.splitlines()] == ["backup", "plain", "x*"]


@everywhere
def test_a_broken_check_fails_and_a_skip_by_unless_is_a_success_without_a_result(anywhere):
    assert anywhere.run("run", "--unless", "./missing", "n", "true").status == 127 and story(anywhere) == ["failed", "exit 127"]
    assert anywhere.run("run", "--unless", "true", "n", "false").status == 0 and story(anywhere) == ["ok", "exit 127"]
    assert jobs(anywhere)["n"]["last_success"] and jobs(anywhere, "--failed") == {}


@with_all_options
def test_a_reader_counts_only_without_an_expectation_or_if_it_asks_to(anywhere):
    anywhere.run("run", "-s", "n", "true")
    assert story(anywhere) == ["ok", "exit 0"]
    shells.run(anywhere, "klock run --expect 1h n false; klock run -s n true")
    assert story(anywhere) == ["failed", "exit 1"]
    shells.run(anywhere, "klock run -s --expect 1h n true; klock run -s --job n n true")
    assert story(anywhere) == ["ok", "exit 1", "exit 0", "exit 0"]


@with_nesting
def test_a_joined_run_has_a_result_only_with_job_or_with_expect_in_a_script(anywhere):
    script = """klock run n -c 'klock run --expect 1h n true; klock run --job j n false; exit 3'
                eval "$(klock acquire s)"; klock run s true; klock run --expect 1h s -c 'exit 4'
                exec 9>f; klock flock 9; klock flock --job k --fd 9 true; flock -n f true"""
    done = shells.run(anywhere, script)
    assert (done.status, done.err, expectations(anywhere)) == (1, "", [None, None, HOUR, HOUR])
    assert [story(anywhere, name)[1:] for name in "njsk"] == [["exit 3"], ["exit 1"], ["exit 4"], ["exit 0"]]


@with_nesting
@pytest.mark.parametrize("option, end, told", [("-c", "exit 3", ["failed", "exit 3"]), ("--unless", "true", ["ok"])])
def test_a_nested_run_that_outlives_its_caller_leaves_the_result_alone(anywhere, option, end, told):
    outer = f"{anywhere.path} run --job j n -c 'touch up; {UNTIL_GO}' & until [ -e up ]; do sleep 0.02; done; {end}"
    anywhere.run("run", option, outer, "n", *["false"] * (option != "-c"))
    assert story(anywhere) == told and story(anywhere, "j") == ["running"]
    shells.run(anywhere, "touch go")
    wait_until(lambda: story(anywhere, "j") == ["ok", "exit 0"], what="the nested run has ended")
    assert story(anywhere) == told


@with_nesting
def test_a_joined_run_that_is_killed_has_failed_while_its_caller_goes_on(anywhere):
    inner = f"{anywhere.path} run --job j n -c 'touch go; exec sleep 1000'"
    anywhere.hold("n", command=f"{inner} & {UNTIL_GO}; kill -KILL $!; exec sleep 1000")
    wait_until(lambda: jobs(anywhere, "j") and story(anywhere, "j") == ["failed", "failed"], what="the guard has recorded the end")


def test_a_joined_run_of_another_user_is_running_and_then_has_its_result(host):
    guest = "env HOME=/var/lib/work/home65534 setpriv --reuid=65534 --regid=65534 --clear-groups klock run --job j n klock jobs"
    assert " running " in host.root.run("run", "n", "-c", guest).out and story(host.nobody, "j") == ["ok", "exit 0"]


@pytest.mark.deep
@on("redis", "plain", "cluster", "redlock", "postgres")
@pytest.mark.parametrize("by", ["renewal", "release"])
def test_a_reclaimed_hold_is_back_with_its_expectation(anywhere, kind, sites, by):
    lease = SHORT_LEASE if by == "renewal" else ("--ttl", "2m")
    holder = anywhere.hold("n", *lease, "--on-gone", "reclaim", "--expect", "1h", command=UNTIL_GO)
    assert anywhere.admin.run("jobs", "--forget", "n").status == 0
    site = sites("redis" if kind == "plain" else kind)
    if kind == "postgres":
        site.wipe("TRUNCATE klock.entries, klock.locks")
    else:
        key = anywhere.env["KLOCK_PREFIX"] + "n"
        for server in [site.master_of(key)] if kind == "cluster" else getattr(site, "servers", [site]):
            server.client().flushall()
    if by == "renewal":
        wait_until(lambda: jobs(anywhere) and story(anywhere) == ["running"], what="it is back")
    shells.run(anywhere, "touch go")
    assert holder.wait() == 0 and story(anywhere) == ["ok", "exit 0"] and expectations(anywhere) == [HOUR]


@pytest.mark.deep
@pytest.mark.parametrize("stall", ["frozen", "paused"])
def test_a_stall_of_a_cluster_changes_neither_the_results_nor_their_order(make_klock, tmp_path, request, stall):
    site = Cluster(tmp_path, replicas=False, options=("--cluster-node-timeout", "60000"))
    request.addfinalizer(site.end)
    records = site.master_of("{klock:}:jobs")
    name = next(name for name in "abcdef" if site.master_of("klock:" + name) is not records)
    server = site.master_of("klock:" + name)
    klock = make_klock(f"redis-cluster://127.0.0.1:{server.port}")
    records.freeze() if stall == "frozen" else records.client().execute_command("CLIENT PAUSE 60000 WRITE")
    runs = []
    for status in range(4):
        runs.append(klock.start("run", "--store-timeout", "1m", "--expect", "1h", name, "-c", f"echo up; exit {status}"))
        wait_until(lambda: runs[-1].out and not server.client().exists("klock:" + name), what="it has released")
    records.thaw() if stall == "frozen" else records.client().execute_command("CLIENT UNPAUSE")
    assert [run.wait() for run in runs] == [0, 1, 2, 3] and expectations(klock) == [HOUR]
    assert story(klock, name) == ["failed", "exit 0", "exit 1", "exit 2", "exit 3"]


def test_an_open_run_of_another_host_with_our_home_is_left_out(host):
    elsewhere = "hostname other && mount -t tmpfs none /run/lock && exec klock run n -c 'echo up; exec sleep 1000'"
    host.root.start_program("unshare", "-mu", "sh", "-c", elsewhere)
    wait_until(lambda: jobs(host.root), what="the start is recorded")
    assert story(host.root) == ["new"]
    done = host.root.run("pause", "n", "--for", "1h", "-w", "0")
    assert done.status == 0 and "this host" not in done.err


@everywhere
def test_a_paused_job_keeps_its_row_after_forget(anywhere):
    anywhere.run("run", "--expect", "1h", "--key", anywhere.env.get("KLOCK_PREFIX", "") + "other", "n", "true")
    pause(anywhere)
    assert anywhere.run("jobs", "--forget", "n").status == 0 and story(anywhere) == ["paused"]
    assert anywhere.run("resume", "n").status == 0 and jobs(anywhere) == {}


def test_a_redlock_forgets_only_with_all_its_servers(make_klock, tmp_path, request):
    site = Independent(tmp_path, 3)
    request.addfinalizer(site.end)
    klock = make_klock(site.url)
    klock.run("run", "n", "true")
    site.servers[0].kill()
    done = klock.run("jobs", "--store-timeout", "2", "--forget", "n")
    assert done.status == 69 and "needs every server" in done.err


@pytest.mark.deep
@on("local", "redis", "postgres")
def test_a_dead_run_behind_a_reader_stays_a_failure(anywhere):
    holder = anywhere.hold("n", "--expect", "1h", *SHORT_LEASE)
    wait_until(lambda: jobs(anywhere), what="the start is recorded")
    wipe_out(holder)
    reader = anywhere.hold("n", "-s")
    assert story(anywhere) == ["failed", "expired"]
    let_go(reader)
    assert story(anywhere) == ["failed", "expired"]


def test_only_a_terminal_loses_columns(on_local):
    on_local.run("run", "n" * 40, "true")
    shown = subprocess.run(["script", "-qec", f"stty cols 85; NO_COLOR=1 {on_local.path} jobs", "/dev/null"], env=on_local.env,
                           stdin=subprocess.DEVNULL, capture_output=True, text=True, check=True).stdout
    assert max(map(len, shown.splitlines())) <= 85 and "n" * 40 in shown and "RECENT" in on_local.run("jobs").out
