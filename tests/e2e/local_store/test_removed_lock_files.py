# SPDX-License-Identifier: MIT
"""Those who remove lock files: cleaners, and people."""
import os
import shutil
import signal
import subprocess
import time

import pytest
from support.proc import descendants, wait_until
from support.runner import lock_files

MONTH = 30 * 86400


@pytest.fixture
def path(local_directory):
    return local_directory / "klock:n.lock"


def test_systemd_tmpfiles_leaves_a_held_file(on_local, local_directory, path):
    on_local.hold("n")
    (local_directory / "litter").touch()
    subprocess.run(["systemd-tmpfiles", "--clean", "-"], input=f"d {local_directory} - - - 0", text=True, check=True)
    assert lock_files(local_directory) == [path.name] and not on_local.is_free("n")


def test_a_holder_keeps_its_file_fresh(on_local, path):
    on_local.hold("n")
    for _ in range(2):
        os.utime(path, (time.time() - MONTH,) * 2)
        wait_until(lambda: min(path.stat().st_atime, path.stat().st_mtime) > time.time())


@pytest.mark.parametrize("words", [("acquire", "--for", "720h", "n"), ("run", "--slots", "1", "--min-hold", "720h", "n", "true")])
def test_without_a_process_the_file_is_dated_to_the_end(on_local, path, words):
    end = time.time() + MONTH
    assert on_local.run(*words).status == 0 and not on_local.is_free("n")
    assert min(path.stat().st_atime, path.stat().st_mtime) >= end


def test_the_file_of_a_cooldown_goes_with_the_next_list(on_local, path):
    assert on_local.run("run", "--min-hold", "300ms", "n", "true").status == 0
    wait_until(lambda: on_local.run("list").status == 0 and not path.exists())


RECLAIM = ("--on-gone", "reclaim")


@pytest.mark.parametrize("mode", [(), ("-s",), ("--slots", "1")], ids=["exclusive", "shared", "slots"])
def test_reclaim_makes_the_file_anew_and_the_queue_follows(on_local, local_directory, path, mode):
    holder = on_local.hold("n", *RECLAIM, *mode)
    waiters = on_local.queue("n", 2)
    fence = on_local.state("n")["holders"][0]["fence"]
    for count in (1, 2):
        path.unlink()
        wait_until(lambda n=count: holder.err.count("\n") == n and on_local.waiters("n") == 2)
    state = on_local.state("n")
    assert [one["fence"] for one in state["holders"]] == [fence]
    holder.send(signal.SIGTERM)
    assert [one.wait() for one in (holder, *waiters)] == [143, 0, 0]
    assert on_local.run("log").out.count("reclaimed") == 2


def test_a_run_within_follows_its_holder(on_local, local_directory):
    holder = on_local.hold("n", *RECLAIM, command=f'exec "{on_local.path}" run n -c "echo in; read x; exit 3"', stdin=-1)
    wait_until(lambda: "in" in holder.out)
    shutil.move(local_directory, local_directory.with_name("away"))
    (local_directory.with_name("away") / "klock:n.lock").unlink()
    wait_until(lambda: holder.err)
    holder.popen.stdin.close()
    assert holder.wait() == 3, holder.err


def test_reclaim_as_the_last_act_of_the_command(on_local, path):
    done = on_local.run("run", *RECLAIM, "n", "--", "rm", str(path))
    assert done.status == 0 and "record" in done.err and not path.exists()


def test_no_reclaim_after_another_had_it(on_local, path):
    holder = on_local.hold("n", *RECLAIM)
    (waiter,) = on_local.queue("n", 1)
    holder.send(signal.SIGSTOP)
    wait_until(lambda: any(p.pid == holder.pid and p.state == "T" for p in descendants(os.getpid())))
    path.unlink()
    assert waiter.wait() == 0
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79


@pytest.mark.parametrize("slots, status", [("1", 79), ("2", 0)])
def test_a_slot_is_reclaimed_unless_others_have_had_all_slots(on_local, path, slots, status):
    holder = on_local.hold("n", *RECLAIM, "--slots", slots, command="until test -e go; do sleep 0.02; done")
    holder.send(signal.SIGSTOP)
    wait_until(lambda: any(p.pid == holder.pid and p.state == "T" for p in descendants(os.getpid())))
    path.unlink()
    assert [on_local.run("run", "--slots", slots, "n", "true").status for _ in range(2)] == [0, 0]
    holder.send(signal.SIGCONT)
    on_local.let("go")
    assert holder.wait() == status, holder.err


def test_no_reclaim_of_what_was_removed_by_force(on_local):
    holder = on_local.hold("n", *RECLAIM)
    assert on_local.run("force-release", "--yes", "--now", "n").status == 0
    assert holder.wait() == 79 and on_local.is_free("n")


def test_what_keeps_other_users_out_is_dated_to_the_end_too(host):
    assert host.root.run("acquire", "--for", "1h", "n").status == 0
    assert (host.common / "klock:n.held").lstat().st_mtime > time.time() + 3000


def test_a_mark_is_dated_to_its_end(on_local, local_directory):
    assert on_local.run("run", "--once", "k", "n", "true").status == 0
    assert next(local_directory.glob("*.once")).stat().st_mtime > time.time() + MONTH - 600


def test_no_reclaim_without_a_log_to_tell(on_local, local_directory, path):
    (local_directory / "events.log").write_text("another program's")
    assert on_local.run("run", *RECLAIM, "n", "--", "rm", str(path)).status == 79
