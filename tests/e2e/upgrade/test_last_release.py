# SPDX-License-Identifier: MIT
"""The last release beside this klock on one store, as while hosts are upgraded one by one."""
import os
import pathlib
import shutil

import pytest
from support import each, every_kind
from support.last_release import released_klock
from support.proc import wait_until
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
pytestmark = pytest.mark.deep

MODES = {"exclusive": ([], []), "a reader first": (["-s"], []), "a writer first": ([], ["-s"]), "slots": (["--slots", "1"],) * 2}


@pytest.mark.parametrize("kind, modes", [(kind, modes) for kind in [*every_kind.KINDS, "postgres"] for modes in MODES
                                         if modes == "exclusive" or kind not in ("plain", "redlock")])
def test_the_last_release_and_this_klock_exclude_each_other(anywhere, request, kind, modes):
    held, wanted = MODES[modes]
    ours, theirs = anywhere.path, released_klock()
    other_user = anywhere
    if kind == "default":
        host = request.getfixturevalue("host")
        shutil.copy(theirs, host.work / "released")
        theirs, other_user = "/var/lib/work/released", host.daemon
    for one, other in (ours, theirs), (theirs, ours):
        anywhere.path = one
        holder = anywhere.hold("n", *held)
        for klock in anywhere, other_user:
            assert klock.start_program(other, "run", "-n", *wanted, "n", "true").wait(40) == 75
        waiter = anywhere.start_program(other, "run", "-v", *wanted, "n", "echo", "ran")
        wait_until(lambda: "waiting for" in waiter.err, timeout=40, what="it waits")
        assert waiter.out == ""
        let_go(holder)
        assert (waiter.wait(40), waiter.out) == (0, "ran\n")


@pytest.mark.parametrize("options", [[], ["--changed"]], ids=["plain", "changed"])
@every_kind.on("local", "redis", "postgres")
def test_the_last_release_and_this_klock_share_a_batch_of_files_and_do_each_once(anywhere, options):
    programs = anywhere.path, released_klock()
    files = [pathlib.Path(anywhere.directory, f"{number}.csv") for number in range(200)]
    for path in files:
        path.write_text(path.name + "\n", encoding="ascii")
    # Neither finishes an item before the other has started one.
    work = "touch $ME; until test -e 0 -a -e 1; do sleep 0.02; done; echo {}; sleep 0.01"

    def start(number):
        anywhere.path = programs[number]
        return each.start(anywhere, [path.name for path in files], *options, "-P2", "-c", work, env={"ME": str(number)})

    def loaded():
        calls = [start(0), start(1)]
        assert [call.wait(120) for call in calls] == [0, 0], [call.err for call in calls]
        return [call.out.split() for call in calls]

    ours, theirs = loaded()
    assert ours and theirs and sorted(ours + theirs) == sorted(path.name for path in files)
    assert loaded() == [[], []]
    for path in files:
        os.utime(path, (1, 1))
    assert sorted(sum(loaded(), [])) == (sorted(ours + theirs) if options else [])
    assert loaded() == [[], []]
