# SPDX-License-Identifier: MIT
"""The files of the work reach the disk before its mark is set."""
import os
import pathlib
import signal
import subprocess

import pytest
from support import each, every_kind, shells
from support.every_kind import on
from support.hosts import become
from support.mounts import after_mounts, need_mount_namespace
from support.proc import SLOW, alive, holds_for, wait_until
from support.records import story
from support.runner import NOBODY, SHORT_LEASE, SHORT_TTL

sites, anywhere = every_kind.sites, every_kind.anywhere
ONCE = ("--once", "k")
everywhere = on("local", "redis", "postgres")
# Without a flush, ext4 then writes nothing for ten minutes.
MOUNT = "mount -o loop,commit=600 image disk"


def with_disk(klock):
    """Gives each program of `klock` a file system of its own at "disk", whose image is the file "image"."""
    need_mount_namespace()
    subprocess.run("mkdir disk after && truncate -s 16M image && /sbin/mkfs.ext4 -q image", shell=True, cwd=klock.directory, check=True)
    klock.through = after_mounts(MOUNT)


def is_marked(klock, name="n", key="k"):
    return klock.run("once", "show", name, key).status == 0


@pytest.fixture
def odd(anywhere, preload):
    """klock whose flush of the working directory waits; see support/odd_disk.c."""
    anywhere.env.update(preload("e2e/support/odd_disk.c"), ODD_DISK=anywhere.directory, ODD_FILES=anywhere.directory)
    return anywhere


def await_flush(klock):
    wait_until(lambda: os.path.exists(f"{klock.directory}/flushing"), timeout=20, what="the flush has begun")


def fail_flush(klock):
    pathlib.Path(klock.directory, "flushed").write_text("EIO")


@everywhere
@pytest.mark.parametrize("line", [
    "klock run --once k n -c 'echo whole >disk/f'",
    "cd disk; klock run --once k n -c 'echo whole >f'; cd ..",
    "echo f | klock each n -c 'echo whole >disk/$KLOCK_ITEM'",
    "mount -t proc -o subset=pid proc /proc; klock run --once k n -c 'echo whole >disk/f'",
    ": >disk/f; : >file; mount --bind disk/f file; umount disk; klock run --once k n -c 'echo whole >file'",
    "mkdir 'a b'; mount --move disk 'a b'; klock run --once k n -c 'echo whole >a\\ b/f'"])
def test_a_copy_of_the_disk_has_the_file_of_marked_work(anywhere, line):
    with_disk(anywhere)
    done = shells.run(anywhere, f"set -e; {line}; cp image copy; mount -o loop copy after; cat after/f", timeout=40)
    assert (done.status, done.out) == (0, "whole\n"), done.err


@on("local")
@pytest.mark.every_case
@pytest.mark.parametrize("line", ["klock run --no-sync --once k n true", "echo 'sync = false' >t; echo f | klock each --config t n true", "klock run n true"])
def test_nothing_is_flushed_without_a_mark_or_with_no_sync(odd, line):
    odd.let("flushed")
    done = shells.run(odd, line)
    assert (done.status, os.path.exists(f"{odd.directory}/flushing")) == (0, False), done.err


@on("local")
def test_a_disk_with_finished_items_can_be_unmounted_once_its_own_flush_is_over(odd):
    with_disk(odd)
    line = (": >disk/a; echo disk/a | klock each n true & "
            "until test -s flushing && umount disk 2>/dev/null; do sleep 0.02; done; : >flushed; wait $!")
    done = shells.run(odd, line, timeout=40)
    assert (done.status, done.err) == (0, "")


def with_fstab(options):
    return f'echo "/dev/x $PWD/disk/ ext4 {options} 0 0" >fstab; mount --bind fstab /etc/fstab'


FUSE = "exec 7<>/dev/fuse && mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0 dead"  # nobody answers its requests
DISKS = {
    "mounted": ("klock run --once k n true", True),
    "nofail": (with_fstab("nofail") + "; klock run --once k n true", True),
    "noauto": (with_fstab("user,noauto") + "; klock run --once k n true", False),
    "_netdev": (with_fstab("_netdev") + "; echo a | klock each n true", False),
    "noauto with the working directory": (with_fstab("noauto") + "; cd disk; klock run --once k n true", True),
    "noauto with the output": (with_fstab("noauto") + "; klock run --once k --output disk/log n true", True),
    "read-only": ("mount -o remount,ro disk; klock run --once k n true", False),
    "mounted by the command": (f"umount disk; ODD_DISK=$PWD/disk/lost+found klock run --once k n {MOUNT}", False),
    "mounted by an item": (f"umount disk; echo a | ODD_DISK=$PWD/disk/lost+found klock each n -c '{MOUNT}'", False),
    "moved by the command": ("ODD_DISK=$PWD/after/lost+found klock run --once k n mount --move disk after", False),
}


@on("local")
@pytest.mark.every_case
@pytest.mark.parametrize("line, is_flushed", DISKS.values(), ids=DISKS)
def test_another_disk_is_flushed_if_it_stays_mounted_and_fstab_does_not_exempt_it(odd, line, is_flushed):
    with_disk(odd)
    odd.let("flushed")
    done = shells.run(odd, "set -e; " + line, env={"ODD_DISK": f"{odd.directory}/disk"}, timeout=40)
    assert (done.status, done.err, os.path.exists(f"{odd.directory}/flushing")) == (0, "", is_flushed)


@pytest.mark.parametrize("mode, flushes", [("755", 1), ("700", 0)])
def test_a_disk_whose_mount_point_the_user_may_not_open_is_left_out(host, mode, flushes):
    line = f"""mkdir disk; truncate -s 16M image; mkfs.ext4 -q image; {MOUNT}; chmod {mode} disk
        HOME=$PWD/home strace -f -y -o trace -e trace=syncfs {' '.join(become(NOBODY))} klock run --once k n true"""
    done = host.root.start_program("sh", "-ec", line)
    assert (done.wait(40), done.err, (host.work / "trace").read_text().count("/disk>")) == (0, "", flushes)


@on("local")
@pytest.mark.parametrize("place", [".", "above/disk"], ids=["another disk", "the working directory"])
def test_a_disk_below_a_dead_mount_blocks_nothing(anywhere, place):
    with_disk(anywhere)
    line = f"set -e; mkdir -p above/disk; mount --move disk above/disk; top=$PWD; cd {place}; {FUSE} $top/above; klock run --once k n /bin/true"
    done = shells.run(anywhere, line, timeout=12)
    assert (done.status, done.err) == (0, "")


@everywhere
@pytest.mark.parametrize("line", ["klock run --once k n true", "echo a | klock each n true"])
def test_a_sandbox_that_forbids_sync_changes_nothing(odd, deny, line):
    odd.let("flushed")
    done = shells.run(odd, line.replace("klock", deny("sync", "KILL") + " klock"))
    assert (done.status, done.err, os.path.exists(f"{odd.directory}/flushing")) == (0, "", True)


@everywhere
@pytest.mark.parametrize("error", ["EPERM", "ENOSYS", "KILL"])
def test_a_denied_syncfs_gives_71_before_any_work_and_doctor_reports_it(anywhere, deny, error):
    assert anywhere.run("run", "--once", "earlier", "n", "true").status == 0 and "syncfs(2)" not in anywhere.run("doctor").out
    anywhere.through = [deny("syncfs", error)]
    for done in anywhere.run("run", *ONCE, "n", "echo", "ran"), each.run(anywhere, "a", each.ECHO):
        assert (done.status, done.out) == (71, "") and "syncfs(2)" in done.err and "--no-sync" in done.err
    assert not is_marked(anywhere) and story(anywhere) == ["failed", "exit 0", "exit 71", "exit 71"]
    doctor = anywhere.run("doctor")
    assert doctor.status != 0 and "syncfs(2)" in doctor.out
    assert anywhere.run("run", "--once", "earlier", "n", "false").status == 0
    assert anywhere.run("run", "--no-sync", *ONCE, "n", "echo", "ran").out == "ran\n"
    assert each.run(anywhere, "a", "--no-sync", each.ECHO).out == "a\n"


@everywhere
def test_a_failed_flush_of_the_working_directory_gives_74_and_no_mark(odd):
    fail_flush(odd)
    done = odd.run("run", *ONCE, "n", "true")
    assert done.status == 74 and f"cannot flush the file system of {odd.directory}" in done.err
    assert not is_marked(odd) and odd.is_free("n") and story(odd) == ["failed", "failed"]


@everywhere
def test_a_failed_flush_fails_the_item_and_the_call_goes_on(odd):
    fail_flush(odd)
    call = each.run(odd, "ab", each.ECHO)
    assert (call.status, call.out, call.err.count("has failed: cannot flush")) == (123, "a\nb\n", 2)
    assert each.states(odd, "ab") == ["pending"] * 2


@on("local")
@pytest.mark.parametrize("line, status", [
    ("klock run --once k n true", 0),
    ("klock run --once k --output disk/log n true", 74),
    ("echo a | klock each --output disk/log n true", 123),
    ("echo a | klock each --output-dir disk/logs n true", 123),
    (": >disk/a; echo disk/a | klock each n rm", 0),
    ("echo disk | klock each n true", 0)])
def test_an_error_of_another_disk_counts_only_for_the_output(odd, line, status):
    with_disk(odd)
    fail_flush(odd)
    done = shells.run(odd, line, env={"ODD_DISK": f"{odd.directory}/disk"}, timeout=40)
    assert (done.status, os.path.exists(f"{odd.directory}/flushing")) == (status, True), done.err


@pytest.mark.deep
@on("local")
def test_a_stuck_disk_gets_one_warning_and_no_second_child_and_each_mark_waits_30_seconds(odd):
    with_disk(odd)
    call = each.start(odd, "ab", "--max-failures", "1", "true", env={"ODD_DISK": f"{odd.directory}/disk"})
    odd.through = []
    assert call.wait(90) == 0 and call.seconds >= 60 and call.err.count("/disk is still not flushed") == 1
    (child,) = pathlib.Path(odd.directory, "flushing").read_text().split()
    files = {os.readlink(path).split(":")[0] for path in pathlib.Path(f"/proc/{child}/fd").iterdir()}
    assert (files, os.readlink(f"/proc/{child}/cwd")) == ({"/dev/null", "pipe", f"{odd.directory}/disk"}, "/")
    assert each.states(odd, "ab") == ["done"] * 2 and odd.is_free("n")
    odd.let("flushed")


@on("local")
@pytest.mark.parametrize("line", ["klock run --once k n true", "echo dead/a | klock each n true", "echo $PWD/dead | klock each n true"])
def test_a_dead_mount_blocks_nothing(anywhere, line):
    anywhere.through = after_mounts(f"mkdir dead && {FUSE} dead")
    done = shells.run(anywhere, line, timeout=12)
    assert (done.status, done.err) == (0, "")


@pytest.mark.deep
@on("redis", "postgres")
def test_all_leases_are_renewed_and_no_mark_is_set_during_the_flush(odd):
    run = odd.start("run", *ONCE, *SHORT_LEASE, "--also", "m", "--max-hold", f"{SLOW}s", "n", "true")
    await_flush(odd)
    assert holds_for(lambda: not odd.is_free("n") and not odd.is_free("m") and not is_marked(odd), 1.5 * SHORT_TTL)
    odd.let("flushed")
    assert (run.wait(), run.err, is_marked(odd)) == (0, "", True)


@on("local", "redis", "postgres", "sentinel", "cluster")
@pytest.mark.parametrize("how", ["--now", "--wait=0"])
def test_a_forced_release_during_the_flush_withholds_no_mark(odd, how):
    run = odd.start("run", *ONCE, "n", "true")
    await_flush(odd)
    odd.run("force-release", "--yes", how, "n")
    odd.let("flushed")
    assert (run.wait(), is_marked(odd), story(odd)[0]) == (0, True, "ok"), run.err


@everywhere
def test_a_signal_during_the_flush_withholds_no_mark(odd):
    run = odd.start("run", *ONCE, "n", "true")
    await_flush(odd)
    run.send(signal.SIGTERM)
    odd.let("flushed")
    assert (run.wait(), run.err, is_marked(odd)) == (0, "", True)


@pytest.mark.deep
@on("redis", "postgres")
def test_a_lease_that_ends_during_the_flush_withholds_no_mark(odd):
    run = odd.start("run", *ONCE, *SHORT_LEASE, "n", "true")
    await_flush(odd)
    run.send(signal.SIGSTOP)
    wait_until(lambda: odd.is_free("n"), timeout=10, what="the lease is over")
    run.send(signal.SIGCONT)
    odd.let("flushed")
    assert (run.wait(), is_marked(odd), story(odd)[0]) == (0, True, "ok"), run.err


@pytest.mark.deep
@everywhere
def test_a_call_that_is_forced_during_the_flush_of_an_item_still_marks_it(odd):
    call = each.await_output(each.start(odd, ".b", "-k", "0.1", "-c", each.GATED), ".b")
    await_flush(odd)
    odd.start("force-release", "--yes", "n")
    wait_until(lambda: "'b' has failed" in call.err, what="the other item is stopped")
    assert each.states(odd, ".") == ["running"]
    odd.let("flushed")
    assert (call.wait(), each.states(odd, ".b")) == (79, ["done", "pending"])


@everywhere
def test_items_go_on_starting_during_a_long_flush_and_get_no_mark_before_its_end(odd):
    call = each.start(odd, range(150), "-c", "echo $1; sleep 0.02")
    await_flush(odd)
    wait_until(lambda: len(call.out.split()) == 150, timeout=30, what="all items have started")
    assert set(each.states(odd, range(150))) == {"running"}
    odd.let("flushed")
    assert (call.wait(), set(each.states(odd, range(150)))) == (0, {"done"})


@pytest.mark.deep
@on("redis", "postgres")
def test_no_more_than_4000_finished_items_wait_for_a_flush(odd):
    call = each.start(odd, range(7000), "-P2", "-n500", each.ECHO)
    wait_until(lambda: len(call.out.split()) >= 1000, timeout=30, what="many items have finished")
    assert holds_for(lambda: len(call.out.split()) <= 4000, 5)
    odd.let("flushed")
    assert (call.wait(60), sorted(map(int, call.out.split()))) == (0, list(range(7000)))


@everywhere
def test_with_max_failures_an_item_starts_only_when_the_one_before_has_its_mark(odd):
    call = each.start(odd, "ab", "--max-failures", "1", each.ECHO)
    await_flush(odd)
    assert holds_for(lambda: call.out == "a\n", 0.5)
    odd.let("flushed")
    assert (call.wait(), call.out) == (0, "a\nb\n")


@on("redis", "postgres")
def test_a_killed_call_with_more_items_than_descriptors_flushes_and_marks_them(odd):
    line = """seq 500 >list; ulimit -n 200; exec klock each -n500 n -c 'echo up; until test -e end; do sleep 0.02; done; : "$@"' <list"""
    call = each.await_output(shells.start(odd, line), ["up"])
    command = each.only_command(call)
    call.send(signal.SIGSTOP)
    odd.let("end")
    wait_until(lambda: not alive(command.pid), what="the command has ended")
    call.send(signal.SIGKILL)
    await_flush(odd)
    odd.let("flushed")
    wait_until(lambda: set(each.states(odd, range(1, 501))) == {"done"}, what="all items have their marks")
