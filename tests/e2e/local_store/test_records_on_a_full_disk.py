# SPDX-License-Identifier: MIT
"""Log, statistics, marks, outcome and audit file: without room a command that needs no mark runs, and no damage stays."""
import json
import re

import pytest
from support.doctor import examine
from support.records import story

RUN = "klock run --audit-file disk/audit --outcome-file disk/outcome"
SHORTAGES = {
    "no bytes": "cat /dev/zero > disk/ballast;",
    "no inodes": "seq -f disk/ballast%g 40 | xargs touch;",
    "size limit": "prlimit --fsize=20",
}


@pytest.mark.parametrize("used", [False, True], ids=["new", "used"])
@pytest.mark.parametrize("shortage", SHORTAGES)
def test_only_once_fails_and_all_is_well_afterwards(host, shortage, used):
    def shell(script, user=host.nobody):
        done = user.start_program("sh", "-c", script, env={"XDG_STATE_HOME": "/var/lib/work/disk"})
        assert done.wait() == 0, done.err
        return done.out

    disk = host.work / "disk"
    shell("mkdir disk && mount -t tmpfs -o size=2m,nr_inodes=32 none /var/lib/work/disk", host.root)
    if used:
        shell(f"{RUN} --once before n true")
        (disk / "audit").write_text(json.dumps("x" * 4080) + "\n")  # the next line fits only in part
    # klock's trial mark has one byte, so a size limit shows only after the work.
    for options, lines in ("", ["ran", "0"]), ("--once k", ["ran", "74"] if shortage == "size limit" else ["71"]):
        out = shell(f"{{ {SHORTAGES[shortage]} {RUN} {options} n echo ran; echo $?; }} 2>&1 | grep -Ex 'ran|[0-9]+'")
        assert out.splitlines() == lines
    shell(f"rm -f disk/ballast*; {RUN} --once k after true")
    for name in ("audit", "klock/events.log"):
        events = [json.loads(line) for line in (disk / name).read_text().splitlines()]
        assert [event["name"] for event in events[-2:]] == ["after"] * 2
    assert json.loads((disk / "outcome").read_text())["exit_status"] == 0
    assert "after" in shell("klock stats")
    assert not [*disk.rglob(".mark-*"), *disk.glob("outcome.*")]


def fill_state_disk(host, ballast):
    """Returns a klock whose state directory is on a disk of 1 MiB."""
    script = f"mkdir disk && mount -t tmpfs -o size=1m,nr_inodes=32,mode=777 none disk && cd disk && {{ {ballast}; :; }}"
    assert host.root.start_program("sh", "-c", script).wait() == 0
    host.nobody.env["XDG_STATE_HOME"] = "/var/lib/work/disk/state"
    return host.nobody


@pytest.mark.parametrize("ballast", ["head -c 2M /dev/zero >ballast", "head -c 950K /dev/zero >ballast", "seq -f ballast%g 40 | xargs touch"])
def test_a_lost_result_is_told_once_and_the_doctor_warns(host, ballast):
    klock = fill_state_disk(host, ballast)
    for words, status in (["run", "n", "true"], 0), (["run", "--output", "log", "n", "-c", "echo text; exit 3"], 3), (["flock", "--job", "n", "f", "false"], 1):
        done = klock.run(*words)
        assert done.status == status and re.fullmatch(r"klock: n: the run's result is not recorded: .*No space left.*\n", done.err)
    assert klock.run("run", "-q", "n", "true").err == "" and "result is not recorded" in klock.run("run", "n", "./missing").err
    assert "/var/lib/work/disk/state/klock " in examine(klock)["job records"]["what"]
    assert host.root.start_program("sh", "-c", "rm disk/ballast*").wait() == 0
    assert klock.run("run", "n", "false").err == "" and story(klock) == ["failed", "exit 1"] and "job records" not in examine(klock)


def test_a_job_that_makes_room_has_its_result_and_no_message(host):
    klock = fill_state_disk(host, "head -c 2M /dev/zero >ballast")
    done = klock.run("run", "n", "-c", "until test -e disk/state/klock/events.log; do sleep 0.02; done; rm -f disk/ballast")
    assert (done.status, done.err, story(klock)) == (0, "", ["ok", "exit 0"])


def test_files_that_were_cut_short_are_not_taken_for_another_programs(on_local):
    on_local.start_program("prlimit", "--fsize=20", on_local.path, "run", "n", "true").wait()
    assert on_local.run("run", "after", "true").status == 0
    assert "after" in on_local.run("log").out and "after" in on_local.run("stats").out
