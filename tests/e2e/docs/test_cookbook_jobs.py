# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7) that decide what `klock jobs` shows."""
import pytest
from support.cookbook import Kitchen, blocks, cron_command
from support.proc import wait_until
from support.records import jobs, pause, story


@pytest.fixture
def kitchen(store, tmp_path):
    return Kitchen(store, tmp_path / "kitchen")


def test_each_host_gets_its_row(kitchen):
    (line,) = blocks("A job on every host")
    kitchen.logs("backup-this-host")
    for host in "db1", "db2":
        kitchen.program("hostname", f"echo {host}")
        assert kitchen.shell(cron_command(line)).status == 0
    assert list(jobs(kitchen.klock, "backup:*")) == ["backup:db1", "backup:db2"]
    assert not kitchen.left_out("A job on every host")


def test_a_daily_job_is_retried_until_it_succeeds_and_is_due_again_on_the_next_day_in_utc(kitchen):
    (line,) = blocks("Retry and catch up")
    for day, status, runs in (1, 3, 1), (1, 0, 2), (1, 0, 2), (2, 0, 3):
        kitchen.program("date", f'test "$*" = "-u +%F" && echo 2027-01-0{day}')
        kitchen.logs("nightly-report", f"exit {status}")
        assert (kitchen.shell(cron_command(line)).status, len(kitchen.logged())) == (status, runs)
    assert not kitchen.left_out("Retry and catch up")


def test_the_second_job_runs_once_and_not_while_the_first_has_failed_runs_or_is_paused(kitchen):
    (script,) = blocks("One job after another")
    kitchen.program("date", "echo 2027-01-01")
    kitchen.logs("nightly-report")
    kitchen.logs("export-orders", "exit 3")
    assert kitchen.shell(script).status == 3
    pause(kitchen.klock, "export")
    assert kitchen.shell(script).status == 0 and kitchen.klock.run("resume", "export").status == 0
    kitchen.logs("export-orders", "until test -e go; do sleep 0.02; done")
    first = kitchen.start("sh", "-c", script)
    wait_until(lambda: len(kitchen.logged()) == 2, what="the export runs")
    skipped = kitchen.shell(script)
    assert (skipped.status, skipped.out + skipped.err, kitchen.logged()) == (0, "", ["export-orders"] * 2)
    kitchen.klock.let("go")
    assert [host.wait() for host in [first, *(kitchen.start("sh", "-c", script) for _ in range(4))]] == [0] * 5
    assert kitchen.logged()[2:] == ["nightly-report"]
    assert not kitchen.left_out("One job after another")


def test_lines_with_one_lock_get_their_rows(kitchen):
    (lines,) = blocks("Several jobs under one lock")
    kitchen.logs("dump-db", "exit 3")
    kitchen.logs("vacuum-db")
    assert [kitchen.shell(cron_command(line).replace("/var/lock", ".")).status for line in lines.splitlines()] == [3, 0]
    assert {name: job["state"] for name, job in jobs(kitchen.klock).items()} == {"dump": "failed", "vacuum": "ok"}
    assert not kitchen.left_out("Several jobs under one lock")


def test_maintenance_stops_all_jobs_and_leaves_the_pause_of_a_colleague(kitchen):
    (script,) = blocks("Pausing many jobs", "klock-jobs.1.md")
    kitchen.klock.run("run", "n", "true")
    pause(kitchen.klock, "mailing")
    kitchen.logs("replace-disks", "! klock run n true")
    assert kitchen.shell(script).status == 0 and kitchen.logged() == ["replace-disks"]
    assert (story(kitchen.klock), story(kitchen.klock, "mailing")) == (["ok", "exit 0"], ["paused"])


def test_the_weekend_counts_as_a_success(kitchen):
    (line,) = blocks("A job on weekdays only")
    kitchen.logs("send-invoices")
    for day, runs in (6, 0), (7, 0), (1, 1), (5, 2):
        kitchen.program("date", f'test "$1" = +%u && echo {day}')
        assert kitchen.shell(cron_command(line)).status == 0 and story(kitchen.klock, "invoices") == ["ok"] + ["exit 0"] * runs
    kitchen.logs("send-invoices", "exit 3")
    for day, state in (5, "failed"), (6, "ok"):
        kitchen.program("date", f"echo {day}")
        kitchen.shell(cron_command(line))
        assert story(kitchen.klock, "invoices")[0] == state
    assert not kitchen.left_out("A job on weekdays only")


def test_a_standby_leaves_the_failure_of_the_primary_in_view(kitchen, postgres, make_standby):
    (code,) = blocks("A backup on the primary only")
    kitchen.program("backup", code)
    kitchen.logs("backup-database", "exit 3")
    standby = make_standby(postgres)

    def on(server, *argv):
        return kitchen.run(*argv, PGHOST=str(server.directory), PGPORT=str(server.port), PGUSER="app").status

    assert [on(server, "backup") for server in (postgres, standby)] == [3, 0] and len(kitchen.logged()) == 1
    assert "exit 3" in kitchen.run("klock", "jobs").out and story(kitchen.klock, "backup") == ["failed", "exit 3"]
    assert on(standby, "klock", "run", "--unless", "psql -XAtc 'SELECT pg_is_in_recovery()' | grep -q t", "backup", "false") == 0
    assert story(kitchen.klock, "backup")[0] == "ok", "the mistake of which the recipe warns"
    standby.stop()
    assert on(standby, "backup") == 2 and len(kitchen.logged()) == 1
    assert not kitchen.left_out("A backup on the primary only")


def test_only_status_24_becomes_a_success(kitchen):
    (line,) = blocks("Another status as a success")
    for status in 0, 23, 24:
        kitchen.logs("rsync", f"exit {status}")
        kitchen.shell(line)
    assert story(kitchen.klock, "copy") == ["ok", "exit 0", "exit 23", "exit 0"]
    assert not kitchen.left_out("Another status as a success")


def test_chronic_prints_only_a_failure_and_klock_records_it(kitchen):
    (line,) = blocks("Mail only after a failure")
    for status, mail in (0, ""), (3, "text\n"):
        kitchen.program("nightly-report", f"echo text; exit {status}")
        assert kitchen.shell(cron_command(line)).out == mail
    assert story(kitchen.klock, "report") == ["failed", "exit 0", "exit 3"]
    assert not kitchen.left_out("Mail only after a failure")


def test_a_pipeline_fails_with_its_first_program_and_keeps_the_last_dump(kitchen):
    (line,) = blocks("A pipeline that fails with its first program")
    for text, status in ("whole", 0), ("half", 3):
        kitchen.program("pg_dump", f"echo {text}; exit {status}")
        assert kitchen.run("dash", "-c", cron_command(line), SHELL="/bin/dash").status == status
    assert story(kitchen.klock, "dump") == ["failed", "exit 0", "exit 3"] and kitchen.shell("zcat shop.gz").out == "whole\n"
    assert not kitchen.left_out("A pipeline that fails with its first program")
