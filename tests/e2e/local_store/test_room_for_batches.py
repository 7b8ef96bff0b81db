# SPDX-License-Identifier: MIT
"""A batch leaves room in the directory of the locks, which has 5 MiB on Debian."""
import os

import pytest
from support import each
from support.proc import holds_for, wait_until, wipe_out

MIB = 1 << 20


@pytest.fixture
def small(host, preload):
    """root with Debian's /run/lock. Its flush lasts until the file "flushed" exists; see support/odd_disk.c."""
    assert host.root.start_program("mount", "-o", "remount,size=5m", "/run/lock").wait() == 0
    host.root.env.update(preload("e2e/support/odd_disk.c"), ODD_DISK="/var/lib/work", ODD_FILES="/var/lib/work")
    return host


def free_bytes(host):
    disk = os.statvfs(host.path("/run/lock"))
    return disk.f_bavail * disk.f_frsize


@pytest.mark.parametrize("options", [["-P4"], ["-P2", "-n1000"]], ids=["single items", "max-args"])
def test_finished_items_that_wait_for_a_flush_leave_half_of_it_to_other_jobs(small, options):
    call = each.start(small.root, range(1500), *options, each.ECHO)
    wait_until(lambda: len(call.out.split()) >= 300, timeout=30, what="many items have finished")
    assert holds_for(lambda: free_bytes(small) >= 2.5 * MIB, 2) and len(call.out.split()) <= 640
    assert small.nobody.run("run", "--latest", "other", "true").status == 0
    (small.work / "flushed").touch()
    assert (call.wait(60), call.err, sorted(map(int, call.out.split()))) == (0, "", list(range(1500)))


@pytest.mark.parametrize("options", [[], ["-n10"]], ids=["single items", "max-args"])
def test_with_less_than_half_free_each_worker_has_one_lock_until_there_is_room_again(small, options):
    small.path("/run/lock/filler").write_bytes(bytes(3 * MIB))
    call = each.await_output(each.start(small.root, range(50), "-P3", *options, each.ECHO), ["0", "1", "2"])
    assert holds_for(lambda: len(list(small.path("/run/lock/klock").glob("klock:n:*"))) == 3, 0.5)
    small.path("/run/lock/filler").unlink()
    each.await_output(call, list(map(str, range(50))))
    (small.work / "flushed").touch()
    assert (call.wait(30), call.err) == (0, "")


def test_the_files_of_a_batch_that_was_killed_whole_leave_another_batch_its_room(small):
    dead = each.start(small.root, range(1000), "-n1000", "-c", 'echo up; : "$@"; exec sleep 1000', name="dead")
    wipe_out(each.await_output(dead, ["up"]))
    wait_until(lambda: not small.root.leftovers(), what="all its processes are dead")
    (small.work / "flushed").touch()
    assert free_bytes(small) < 3.75 * MIB
    assert each.run(small.root, range(100), "-n100", "true").status == 0 and free_bytes(small) > 4.5 * MIB


def test_a_command_gets_all_its_items_while_there_is_room_for_them(small):
    (small.work / "flushed").touch()
    call = each.run(small.root, range(1000), "-n100", "-c", 'echo $#; : "$@"')
    assert (call.status, call.out.split()) == (0, ["100"] * 10)
