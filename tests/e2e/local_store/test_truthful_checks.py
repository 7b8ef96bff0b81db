# SPDX-License-Identifier: MIT
"""Root's check of the default store fails where it cannot look, and is silent about what does not matter."""
import pytest
from support import each
from support.accounts import ACCOUNTS, account, does, rows, with_env
from support.hosts import DAEMON
from support.runner import NOBODY
from support.users import shell

ONCE = "run", "--once", "today", "n", "echo", "ran"


@pytest.fixture
def root(host):
    does(host.root, "run", "--expect", "1d", "own", "true")
    return host.root


def check(user, *words):
    done = user.run("jobs", "--check", *words)
    return done.status, done.out + done.err


def test_a_check_that_may_not_open_an_entry_fails_unless_it_names_its_jobs(host, root):
    does(host.daemon, "run", "--expect", "1d", "theirs", "true")
    hardened = with_env(root)
    hardened.through = [*root.through, "setpriv", "--bounding-set=-all", "--inh-caps=-all"]
    for words in [], ["*"]:
        status, said = check(hardened, *words)
        assert status == 1 and f"{ACCOUNTS}/{DAEMON} of daemon may not be opened" in said
    assert check(hardened, "own") == check(hardened, "--user", "root") == (0, "")


def test_the_capabilities_that_the_manual_names_are_enough_for_a_check(host, root):
    does(host.daemon, "run", "--expect", "1d", "theirs", "false", status=1)
    hardened = with_env(root)
    hardened.through = [*root.through, "setpriv", "--bounding-set=-all,+dac_read_search,+setuid,+setgid,+kill", "--inh-caps=-all"]
    assert check(hardened) == (0, "") and "theirs" in check(hardened, "--failed")[1]


def test_a_list_of_directories_that_is_cut_fails_the_check(host, root):
    does(host.daemon, "run", "plain", "true")
    shell(host.daemon, f"for i in $(seq 300); do ln -s ~/.local/state/klock {ACCOUNTS}/{DAEMON}/$i; done")
    status, said = check(root, "*")
    assert status == 1 and "too many entries" in said and check(root, "own") == (0, "")


def test_removed_homes_neither_warn_nor_hide_a_job(host, root):
    does(host.daemon, "run", "--expect", "1d", "nightly", "false", status=1)
    shell(host.daemon, "for i in $(seq 300); do mkdir h; HOME=$PWD/h/$i klock run --expect 1d nightly true; rm -r h; done")
    assert check(root) == (0, "") and does(host.daemon, *ONCE).err == ""
    assert rows(root, "--failed") == {("daemon", "nightly"): "failed"}
    shell(host.daemon, "mkdir h; HOME=$PWD/h klock run --expect 1d lost true; rm -r h")
    status, said = check(root)
    assert status == 1 and said.startswith("lost: cannot be checked")
    does(root, "jobs", "--forget", "--user", "daemon", "lost")
    assert check(root) == (0, "")


def test_a_full_disk_of_any_checked_user_fails_the_check(host, root):
    shell(root, "mkdir small; mount -t tmpfs -o size=1m,mode=1777 none small")
    user = with_env(host.daemon, HOME="/var/lib/work/small")
    chosen = "--url", "local:/var/lib/work/small/locks"
    for words in (), chosen:
        does(user, "run", *words, "--expect", "1d", "theirs", "true")
    assert check(root) == (0, "")
    shell(root, "head -c 940k /dev/zero >small/filler")
    for status, said in check(root), check(user, "theirs"), check(user, *chosen):
        assert status == 1 and "small" in said and "so full" in said
    assert check(root, "own") == (0, "")


@pytest.mark.every_case
@pytest.mark.parametrize("uid, place, is_read", [(61234, "private", True), (7301, "private", False), (61234, "other", False)])
def test_root_reads_a_directory_of_nobody_only_for_a_dynamic_user(host, root, uid, place, is_read):
    """Outside of the service, its directory belongs to nobody."""
    state = f"/var/lib/{place}/report"
    shell(root, f"install -d -o {uid} {state}")
    does(with_env(account(host, uid, None), XDG_STATE_HOME=state), "run", "--expect", "1d", "report", "true")
    shell(root, f"chown -R {NOBODY}:{NOBODY} {state}; chmod 700 /var/lib/{place}")
    assert check(root, "--user", str(uid), "report")[0] == (0 if is_read else 1)


@pytest.mark.every_case
@pytest.mark.parametrize("old", [7301, DAEMON], ids=["the old number is free", "it has another account"])
def test_marks_under_an_old_number_refuse_marked_work_until_they_are_renamed(host, root, old):
    assert does(account(host, old), *ONCE).out == "ran\n"
    shell(root, f"chown -R 7302 {ACCOUNTS}/{old}")
    does(root, "run", "own", "true")
    web = account(host, 7302)
    assert does(web, "run", "plain", "echo", "ran").out == "ran\n"
    for refused in each.run(web, "a", each.ECHO), each.run(web, "a", "--dry-run"), web.run("run", "--dry-run", *ONCE[1:]), web.run(*ONCE):
        assert refused.status == 77 and "ran\n" not in refused.out and f"mv -T {ACCOUNTS}/{old}" in refused.err
    shell(root, refused.err.partition("as root: ")[2].partition(";")[0])
    assert does(web, *ONCE).out == ""


def test_marks_under_an_old_number_refuse_marked_work_beside_a_new_entry_too(host, root):
    web = account(host, 7302)
    does(account(host, 7301), *ONCE)
    does(web, "run", "plain", "true")
    shell(root, f"chown -R 7302 {ACCOUNTS}/7301")
    for refused in each.run(web, "a", each.ECHO), each.run(web, "a", "--dry-run"), web.run("run", "--dry-run", *ONCE[1:]), web.run(*ONCE):
        assert refused.status == 77 and f"{ACCOUNTS}/7301" in refused.err
    assert does(web, "run", "--expect", "1d", "plain", "true").err == ""


def test_under_sudo_a_pause_and_a_forced_release_name_the_caller(host, root):
    admin = with_env(root, SUDO_USER="ann")
    holder = root.hold("n")
    does(admin, "pause", "n", "--for", "1h")
    does(admin, "force-release", "--yes", "n")
    assert holder.wait() == 79 and "root (sudo by ann)@" in holder.err
    assert "root (sudo by ann)@" in does(root, "run", "n", "true", status=75).err
    assert does(root, "log", "n").out.count("root (sudo by ann)@") == 2
