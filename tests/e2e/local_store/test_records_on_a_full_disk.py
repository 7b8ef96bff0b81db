# SPDX-License-Identifier: MIT
"""Log, statistics, marks, outcome and audit file: without room the command runs, and no damage stays."""
import json

import pytest

RUN = "klock run --audit-file disk/audit --outcome-file disk/outcome"
SHORTAGES = {
    "no bytes": "cat /dev/zero > disk/ballast;",
    "no inodes": "seq -f disk/ballast%g 40 | xargs touch;",
    "size limit": "prlimit --fsize=20",
}


@pytest.mark.parametrize("used", [False, True], ids=["new", "used"])
@pytest.mark.parametrize("shortage", SHORTAGES)
def test_the_command_runs_and_all_is_well_afterwards(host, shortage, used):
    def shell(script, user=host.nobody):
        done = user.start_program("sh", "-c", script, env={"XDG_STATE_HOME": "/var/lib/work/disk"})
        assert done.wait() == 0, done.err
        return done.out

    disk = host.work / "disk"
    shell("mkdir disk && mount -t tmpfs -o size=2m,nr_inodes=32 none /var/lib/work/disk", host.root)
    if used:
        shell(f"{RUN} --once before n true")
        (disk / "audit").write_text(json.dumps("x" * 4080) + "\n")  # the next line fits only in part
    assert "ran" in shell(f"{SHORTAGES[shortage]} {RUN} --once k n echo ran 2>&1 | cat").splitlines()
    shell(f"rm -f disk/ballast*; {RUN} --once k after true")
    for name in ("audit", "klock/events.log"):
        events = [json.loads(line) for line in (disk / name).read_text().splitlines()]
        assert [event["name"] for event in events[-2:]] == ["after"] * 2
    assert json.loads((disk / "outcome").read_text())["exit_status"] == 0
    assert "after" in shell("klock stats")
    assert not [*disk.rglob(".mark-*"), *disk.glob("outcome.*")]


def test_files_that_were_cut_short_are_not_taken_for_another_programs(on_local):
    on_local.start_program("prlimit", "--fsize=20", on_local.path, "run", "n", "true").wait()
    assert on_local.run("run", "after", "true").status == 0
    assert "after" in on_local.run("log").out and "after" in on_local.run("stats").out
