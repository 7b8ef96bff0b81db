# SPDX-License-Identifier: MIT
"""The README's steps from the default store to a server, on two hosts with two users each, while a job runs."""
import re

import pytest
from support import shells
from support.cookbook import cron_command
from support.hosts import Host
from support.proc import holds_for, wait_until
from support.readme import README, steps_of_move
from support.records import jobs
from support.runner import NOBODY, let_go

OLD_BACKUP = "klock run -n --output backup.log --expect 26h backup -- ./backup.sh"
REPORT = "klock run --once today report -c 'echo report >>ran'"


@pytest.fixture
def hosts(host, klock_path, make_klock):
    """Each has an empty configuration, and root's backup. The user nobody is the README's ann."""
    both = [host, Host(klock_path, make_klock)]
    for name, one in zip(("db1", "db2"), both):
        for program, text in ("hostname", f"echo {name}"), ("backup.sh", "echo backup >>backed-up"):
            (one.work / program).write_text(f"#!/bin/sh\n{text}\n")
            (one.work / program).chmod(0o755)
        (one.work / "klock.toml").touch()
        for user in one.root, one.nobody:
            user.env["KLOCK_CONFIG"] = "/var/lib/work/klock.toml"
        assert shells.run(one.root, OLD_BACKUP).status == 0
    yield both
    both[1].end()


def start(host, line, ann=None):
    user = (ann or host.nobody) if line.startswith("sudo -u ann ") else host.root
    return shells.start(user, re.sub("^sudo (-u ann )?", "", line))


def lines_of(host, file):
    return len((host.work / file).read_text().splitlines())


def test_no_job_overlaps_or_repeats_and_each_host_keeps_its_backup(hosts, make_redis):
    text = README.read_text()
    (backup, check, forget), (pause,), (url,), (doctor,), (move,), (resume_here, resume) = steps_of_move(text)
    first, second = hosts
    server = make_redis("--requirepass", "secret", "--appendonly", "yes")
    assert shells.run(first.nobody, REPORT).status == 0
    running = first.nobody.hold("import")

    def import_starts(host):
        return host.nobody.run("run", "-n", "import", "true").status == 0

    assert [start(host, line).wait() for host in hosts for line in (cron_command(backup), forget)] == [0] * 4

    pauses = [start(host, pause) for host in hosts]
    assert pauses[1].wait() == 0 and holds_for(lambda: pauses[0].status is None, 0.3)
    wait_until(lambda: jobs(first.root)["import"]["paused"], what="the job is paused")
    let_go(running)
    assert pauses[0].wait() == 0 and not import_starts(first)

    setting = re.search("`(password-file = .*?)`", text)[1].replace("/etc/klock", "/var/lib/work")
    for host in hosts:
        (host.work / "klock.toml").write_text(f"{url.replace('redis://redis.example.com', server.url)}\n{setting}\n")
        (host.work / "password").write_text("secret\n")
        (host.work / "password").chmod(0o640)

    unable = start(first, doctor)
    assert unable.wait() == 78 and "/var/lib/work/password" in unable.err
    for host in hosts:
        assert shells.run(host.root, f"chgrp {NOBODY} password").status == 0
    examined = start(first, doctor)
    assert examined.wait() == 1 and re.search("move .*import, report", examined.out) and not import_starts(first)

    assert [start(host, move, ann).wait() for host in hosts for ann in (host.root, host.nobody)] == [0] * 4
    assert [start(host, resume_here).wait() for host in hosts] == [0, 0] and not any(map(import_starts, hosts))

    assert start(second, resume).wait() == 0
    running = second.nobody.hold("import")
    assert not import_starts(first)
    let_go(running)
    assert import_starts(first) and first.nobody.run("run", "--url", "local:", "import", "true").status == 0
    assert [shells.run(host.nobody, REPORT).status for host in hosts] == [0, 0]
    assert lines_of(first, "ran") == 1 and not (second.work / "ran").exists()
    assert [start(host, cron_command(line)).wait() for host in hosts for line in (backup, check)] == [0] * 4
    assert [lines_of(host, "backed-up") for host in hosts] == [3, 3]
    assert sorted(jobs(first.root)) == ["backup:db1", "backup:db2", "import", "report"]
