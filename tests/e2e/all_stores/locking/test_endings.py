# SPDX-License-Identifier: MIT
"""A hold ends in one way: each scene has the same outcome for `run --once`, for an item and for a script with `acquire`."""
import os
import pathlib
import re
import signal
import time
import uuid
from unittest.mock import ANY

import pytest
from support import every_kind, renewals, shells
from support.endings import LOCK, Job, Link, Outcome
from support.every_kind import on, sites_of
from support.proc import SLOW, alive, holds_for, process, wait_until
from support.renewals import ADMIN, PostgresLogin, RedisLogin, new_password, replace

sites, anywhere = every_kind.sites, every_kind.anywhere
pytestmark = pytest.mark.every_case
everywhere, on_servers = on("local", "redis", "postgres"), on("redis", "postgres")
every_way = pytest.mark.parametrize("way", ["run", "item", "script"])
ways_with_marks = pytest.mark.parametrize("way", ["run", "item"])
SHORT_LEASE = f"{2 * SLOW:g}s"
DONE = Outcome(marked=True, status=0, log=("released",))


@pytest.fixture
def link(anywhere, kind, sites):
    """Between `anywhere` and its server. `anywhere.admin` does not use it."""
    port = sites(kind).port
    with Link(port) as made:
        anywhere.env["KLOCK_URL"] = anywhere.url.replace(f":{port}", f":{made.port}")
        yield made


@pytest.fixture
def successor(kind, request):
    """A server that knows nothing of the holds, as after a failover."""
    return request.getfixturevalue(kind)


@pytest.fixture
def slow_disk(anywhere, preload):
    """klock whose flush waits for the file "flushed"; see support/odd_disk.c."""
    anywhere.env.update(preload("e2e/support/odd_disk.c"), ODD_DISK=anywhere.directory, ODD_FILES=anywhere.directory)
    yield anywhere
    anywhere.let("flushed")


@pytest.fixture(scope="module")
def sites_with_passwords(tmp_path_factory):
    with sites_of(renewals.MAKERS, tmp_path_factory) as site:
        yield site


@pytest.fixture
def with_login(kind, sites_with_passwords, make_klock):
    """klock with a password file, which belongs to `login`. `admin` has a lasting password."""
    site, klock, prefix = sites_with_passwords(kind), make_klock(), f"{uuid.uuid4().hex}:"
    file = pathlib.Path(klock.directory, "password")
    klock.login = PostgresLogin(file, site) if kind == "postgres" else RedisLogin(file, [site])

    def url_of(login):
        return re.sub("//([^@]*@)?", f"//{login}@", site.url)

    klock.admin = make_klock(url_of(f"app:{ADMIN}" if kind == "postgres" else f":{ADMIN}"))
    klock.admin.env["KLOCK_PREFIX"] = prefix
    klock.env.update(KLOCK_URL=url_of(klock.login.user), KLOCK_PASSWORD_FILE=str(file), KLOCK_PREFIX=prefix)
    assert klock.admin.run("run", "first", "true").status == 0  # The tables must belong to a role that every login has.
    return klock


def await_flush(job):
    wait_until(lambda: os.path.exists(f"{job.klock.directory}/flushing") or job.has_ended(), 20, "the flush has begun")
    assert not job.has_ended(), "klock has ended without a flush"
    assert not job.is_marked() and not job.klock.admin.is_free(LOCK)


def await_free(klock):
    wait_until(lambda: klock.admin.is_free(LOCK), 10, "the lock is free")


def succeed_in_an_outage(job, link):
    link.fail_at_release(delivers=False)
    job.succeed()
    wait_until(lambda: link.refused >= 2 or job.has_ended(), 20, "klock has tried again")


def fail_over_at_the_release(job, link, successor):
    link.fail_at_release(delivers=False)
    job.succeed()
    wait_until(lambda: not link.is_up, 20, "the release is lost")
    link.port_of_server = successor.port
    link.is_up = True


@everywhere
@every_way
def test_an_undisturbed_success_is_marked_and_released(anywhere, way):
    job = Job(anywhere, way)
    job.succeed()
    job.assert_outcome(DONE)
    assert job.process.err == ""


@everywhere
@every_way
def test_force_release_names_a_process_that_survives_the_stop(anywhere, way):
    job = Job(anywhere, way, work="setsid -f sh -c 'echo $$; exec sleep 1000' 2>/dev/null; exec sleep 1000")
    survivor = job.command
    try:
        wait_until(lambda: process(survivor).comm == "sleep", what="the survivor has its name")
        job.process.await_rest()
        forced = anywhere.admin.run("force-release", "--yes", LOCK)
        job.assert_outcome(Outcome(marked=False, status=79, log=("forced",)), item=123, script=143)
        assert forced.status == 0 and alive(survivor)
        assert f"process {survivor} (sleep) goes on without the lock" in forced.err
    finally:
        os.kill(survivor, signal.SIGKILL)


@on_servers
@ways_with_marks
@pytest.mark.parametrize("delay", [1, pytest.param(6, marks=pytest.mark.deep)])
def test_a_password_whose_file_comes_late_costs_no_mark(with_login, way, delay):
    job, login, password = Job(with_login, way), with_login.login, new_password()
    login.accept(password)
    login.cut()
    job.succeed()
    wait_until(login.refusals, 20, "the old password is refused")
    time.sleep(delay)
    replace(login.file, password + "\n")
    job.assert_outcome(DONE)


@on_servers
@every_way
def test_a_lost_reply_to_the_release_is_no_loss_and_costs_no_mark(anywhere, link, way):
    # Redis must know the scripts, or the lost reply would only be its request for one.
    line = 'klock run --once k first true && lock=$(klock acquire first) && eval "$lock" && klock release first'
    assert shells.run(anywhere.admin, line).status == 0
    job = Job(anywhere, way)
    link.fail_at_release(delivers=True)
    job.succeed()
    await_free(anywhere)
    assert not link.is_up
    link.is_up = True
    job.assert_outcome(DONE)
    assert "lost" not in job.process.err


@on_servers
@every_way
def test_a_repeated_release_reports_an_overlap_and_sets_no_mark(anywhere, link, successor, way):
    """Until the release klock talks to the old server, so no renewal can find the loss first. It must not flush, as it
    would then let that server confirm that the hold has outlasted the command."""
    job = Job(anywhere, way, flushes=False)
    anywhere.admin.env["KLOCK_URL"] = successor.url
    assert anywhere.admin.run("run", "-n", LOCK, "sleep", "0.05").status == 0
    fail_over_at_the_release(job, link, successor)
    job.assert_outcome(Outcome(marked=False, status=79, log=()), item=123, script=0)
    assert "lost" in job.process.err


@on_servers
@every_way
def test_a_repeated_release_that_finds_neither_hold_nor_overlap_costs_no_mark(anywhere, link, successor, way):
    job = Job(anywhere, way, flushes=False)
    anywhere.admin.env["KLOCK_URL"] = successor.url
    assert anywhere.admin.run("run", "other", "true").status == 0
    fail_over_at_the_release(job, link, successor)
    job.assert_outcome(DONE._replace(log=ANY))  # Only Redis restores the hold in order to release it.
    assert "lost" not in job.process.err


@on_servers
@every_way
def test_an_outage_within_the_lease_costs_no_mark(anywhere, link, way):
    job = Job(anywhere, way)
    succeed_in_an_outage(job, link)
    link.is_up = True
    job.assert_outcome(DONE)


@pytest.mark.deep
@on_servers
@every_way
def test_an_outage_beyond_the_lease_costs_no_mark(anywhere, link, way):
    job = Job(anywhere, way, SHORT_LEASE)
    succeed_in_an_outage(job, link)
    await_free(anywhere)
    link.is_up = True
    # The log has "lost" if klock still tells the store, and otherwise "expired".
    assert job.assert_outcome(DONE._replace(log=ANY), item=79).log in [("expired",), ("lost",)]


@everywhere
@every_way
def test_a_signal_during_the_command_withholds_the_mark_despite_exit_0(anywhere, way):
    job = Job(anywhere, way)
    job.process.await_rest()
    job.process.send(signal.SIGTERM)
    job.assert_outcome(Outcome(marked=False, status=143, log=("released",)))


@on_servers
@ways_with_marks
def test_a_signal_in_an_outage_within_the_lease_costs_no_mark(anywhere, link, way):
    job = Job(anywhere, way)
    succeed_in_an_outage(job, link)
    job.process.send(signal.SIGTERM)
    before = link.refused
    wait_until(lambda: link.refused >= before + 2 or job.has_ended(), 20, "klock has tried again")
    link.is_up = True
    assert job.assert_outcome(DONE._replace(status=ANY)).status in (0, 143)


@pytest.mark.deep
@on_servers
@ways_with_marks
def test_a_signal_in_an_outage_beyond_the_lease_gives_74_and_no_mark(anywhere, link, way):
    job = Job(anywhere, way, SHORT_LEASE)
    succeed_in_an_outage(job, link)
    await_free(anywhere)
    job.process.send(signal.SIGTERM)
    job.assert_outcome(Outcome(marked=False, status=74, log=("expired",)))
    assert "its mark may be missing" in job.process.err


@everywhere
@ways_with_marks
def test_if_klock_is_killed_before_it_hears_of_the_success_the_guard_flushes_and_marks(slow_disk, way):
    job = Job(slow_disk, way)
    job.process.send(signal.SIGSTOP)
    job.succeed()
    job.process.await_rest()  # The guard has seen the end.
    job.process.send(signal.SIGKILL)
    await_flush(job)
    slow_disk.let("flushed")
    job.assert_outcome(DONE._replace(status=137))


@everywhere
@ways_with_marks
def test_if_klock_is_killed_during_the_flush_the_guard_flushes_and_marks(slow_disk, way):
    job = Job(slow_disk, way)
    job.succeed()
    await_flush(job)
    os.remove(f"{slow_disk.directory}/flushing")
    job.process.send(signal.SIGKILL)
    await_flush(job)
    slow_disk.let("flushed")
    job.assert_outcome(DONE._replace(status=137))


@everywhere
@every_way
def test_if_klock_is_killed_during_the_command_there_is_no_mark_despite_exit_0(anywhere, way):
    """For `acquire`, the script is killed."""
    job = Job(anywhere, way)
    job.process.await_rest()
    job.process.send(signal.SIGKILL)
    job.assert_outcome(Outcome(marked=False, status=137, log=("released",)))


@everywhere
@ways_with_marks
def test_a_forced_removal_during_a_slow_flush_costs_no_mark(slow_disk, way):
    job = Job(slow_disk, way)
    job.succeed()
    await_flush(job)
    # In the first moments of the flush, klock may not have confirmed yet that the hold has outlasted the command.
    assert holds_for(lambda: not job.is_marked(), SLOW / 2)
    forced = slow_disk.admin.run("force-release", "--yes", "--now", LOCK)
    slow_disk.let("flushed")
    assert forced.status == 0 and "removed" in forced.err
    job.assert_outcome(DONE._replace(log=("forced",)))
