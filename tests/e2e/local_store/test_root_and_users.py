# SPDX-License-Identifier: MIT
"""In the default store, root sees and steers the jobs of all users."""
import json
import os
import pty
import shutil
import signal

import pytest
from support import each
from support.accounts import ACCOUNTS, account, does, rows, state_of, with_env
from support.hosts import DAEMON
from support.proc import wait_until
from support.runner import NOBODY, let_go
from support.users import gets, shell

ONCE = "run", "--once", "today", "n", "echo", "ran"


@pytest.fixture
def root(host):
    does(host.root, "run", "--expect", "1h", "own", "true")
    return host.root


@pytest.fixture
def ann(host, root):
    return host.nobody


def test_each_form_of_jobs_covers_all_users_and_says_whose_a_row_is(host, root, ann):
    does(ann, "run", "--expect", "1h", "--output", "out", "backup", "-c", "echo no tape; exit 3", status=3)
    does(host.daemon, "run", "backup", "true")
    assert "USER" not in does(root, "jobs", "own").out
    assert [line.split()[:3] for line in does(root, "jobs").out.splitlines()] == \
        [["JOB", "STATE", "USER"], ["backup", "ok", "daemon"], ["backup", "failed", "nobody"], ["own", "ok", "root"]]
    assert rows(root) == {("daemon", "backup"): "ok", ("nobody", "backup"): "failed", (None, "own"): "ok"}
    assert "no tape" in does(root, "jobs", "--failed").out
    assert does(root, "jobs", "--names").out == "backup\nown\n"
    failed = [line.split(",", 1)[1] for line in does(root, "jobs", "--prometheus").out.splitlines() if line.startswith("klock_job_failed")]
    assert failed == ['name="backup",user="daemon"} 0', 'name="backup",user="nobody"} 1', 'name="own"} 0']
    for words in ["*"], []:
        assert does(root, "jobs", "--check", "--failed", *words, status=1).out.startswith("backup (user nobody): failed")
    assert does(root, "jobs", "--check", "*").out == ""


def test_user_selects_one_user_and_only_root_may_select_another(host, root, ann):
    for user in ann, host.daemon, account(host, 61234):
        does(user, "run", "n", "true")
    assert rows(root, "--user", "nobody") == rows(root, "--user", str(NOBODY)) == {("nobody", "n"): "ok"}
    assert rows(root, "--user", "uid 61234") == {("uid 61234", "n"): "ok"}
    assert rows(root, "--user", "root") == {(None, "own"): "ok"}
    assert rows(ann) == rows(ann, "--user", "nobody") == {(None, "n"): "ok"}
    does(ann, "jobs", "--user", "daemon", status=77)
    does(root, "jobs", "--user", "no-such-user", status=64)
    does(root, "jobs", "--user", "nobody", "--url", "local:/var/lib/work/locks", status=64)


@pytest.mark.parametrize("subcommand", ["log", "stats"])
@pytest.mark.every_case
def test_roots_log_and_statistics_name_the_user_of_a_job_that_root_has_not_run(root, ann, subcommand):
    for name in "backup", "own":
        does(ann, "run", name, "true")
    does(root, "pause", "backup", "--for", "1h")
    told = root.run(subcommand, "backup")
    assert told.status == 0 and "this is a job of the user nobody" in told.err and "sudo -u nobody" in told.err
    assert [user.run(subcommand, *words).err for user, *words in ([root], [root, "own"], [root, "*"], [ann, "backup"])] == [""] * 4


def test_a_name_in_a_check_means_roots_own_job(root, ann):
    does(ann, "run", "--expect", "1h", "backup", "true")
    for words in ["backup"], ["backup", "*"]:
        assert "root has no such job, but nobody has" in does(root, "jobs", "--check", *words, status=1).out
    does(root, "jobs", "--check", "--user", "nobody", "backup")
    does(ann, "run", "own", "false", status=1)
    does(root, "jobs", "--check", "--failed", "own")
    does(root, "jobs", "--check", "--failed", "--user", "nobody", "own", status=1)


def test_forget_removes_another_users_job_only_with_user(host, root, ann):
    for name in "backup", "own":
        does(ann, "run", name, "false", status=1)
    assert "--user nobody" in does(root, "jobs", "--forget", "backup", status=1).err
    does(root, "jobs", "--forget", "own")
    does(root, "jobs", "--forget", "--failed", "--user", "nobody", "own")
    does(root, "jobs", "--forget", "--user", "nobody", "backup")
    does(root, "jobs", "--forget", "--user", "daemon", "backup", status=1)
    assert rows(root) == {("nobody", "own"): "new"}
    assert {path.lstat().st_uid for path in host.path(state_of(NOBODY)).rglob("*")} == {NOBODY}


def test_a_running_job_and_a_killed_one_are_told_apart(root, ann):
    holder = ann.hold("n")
    assert rows(root)["nobody", "n"] == "running"
    holder.send(signal.SIGKILL)
    wait_until(lambda: rows(root)["nobody", "n"] == "failed", what="the failure")


def test_status_shows_the_progress_and_the_failures_of_a_users_batch(host, root, ann):
    call = each.await_output(each.start(ann, "xa", "-c", 'test "$KLOCK_ITEM" != x && { ' + each.GATED + "; }"), "a")
    wait_until(lambda: "0 of 2 done, 1 failed" in root.run("status", "n").out, timeout=20, what="the report")
    (host.work / "a").touch()
    assert call.wait() == 123
    shown = root.run("status", "n").out
    assert "1 of 2 done, 1 failed" in shown and "by nobody@" in shown
    shell(root, shown.partition("to dismiss them: ")[2].splitlines()[0])
    assert rows(ann, "--failed") == {}


def test_root_drains_a_users_call_and_waits_for_no_reader(host, root, ann):
    reader = host.daemon.hold("n", "-s")
    host.daemon.hold("n:b")
    call = each.await_output(each.start(ann, "ab", each.ECHO), "a")
    assert each.drain(host.daemon).status == 77
    assert each.drain(root, "-m", "reboot").status == 0
    assert call.wait() == 75 and "drained by root@" in call.err
    assert not list(host.path(state_of(NOBODY)).glob("once/*drain*"))
    let_go(reader)


def test_roots_pause_binds_every_user_and_only_root_ends_it(host, root, ann):
    does(ann, "run", "n", "true")
    assert "only for the user" not in does(root, "pause", "-v", "n", "--for", "1h", "-m", "deployment").err
    assert "resume it as root" in does(ann, "resume", "n", status=77).err
    for user in ann, host.daemon, account(host, 7301), with_env(ann, TMPDIR="/var/lib/work"):
        refused = does(user, "run", "n", "true", status=75)
        assert "paused by root@" in refused.err and "deployment" in refused.err
    assert rows(root, "n")["nobody", "n"] == rows(ann)[None, "n"] == "paused" and (None, "n") not in rows(root)
    assert each.run(ann, "a", "true").status == 75
    assert gets(ann, "--url", "local:/var/lib/work/locks")
    does(root, "resume", "n")
    assert gets(ann)


def test_a_users_pause_binds_nobody_else_and_outlasts_roots(host, root, ann):
    does(ann, "run", "n", "true")
    does(root, "pause", "n", "--for", "2h")
    does(ann, "pause", "*", "--for", "1h")
    assert "resume it as nobody" in does(root, "resume", "n").err
    assert (gets(ann), gets(root), gets(host.daemon)) == (False, True, True)
    does(root, "resume", "n", status=77)


@pytest.mark.parametrize("words", [["run", "-n", "n"], ["run", "-n", "--key", "other", "n"], ["run", "-n", "--job", "n", "lock"],
                                   ["run", "-n", "--one-of", "a,b", "n"], ["flock", "-E", "75", "-n", "/var/lib/work/n"]], ids=" ".join)
@pytest.mark.parametrize("argument", ["*", "name"])
@pytest.mark.every_case
def test_roots_pause_waits_for_a_users_job(root, ann, words, argument):
    argument = argument if argument == "*" else words[-1] if words[0] == "flock" else "n"
    holder = ann.start(*words, "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: holder.out, what="the job runs")
    does(root, "pause", argument, "--for", "1h", "-w", "50ms", status=75)
    waiting = root.start("pause", argument, "--for", "1h", "-w", "1h")
    let_go(holder)
    assert waiting.wait() == 0
    does(ann, *words, "true", status=75)
    does(root, "resume", argument)
    does(ann, *words, "true")


def test_root_pauses_an_item_of_a_users_batch_as_it_is_listed(root, ann):
    assert each.run(ann, "a", each.ECHO).status == 0
    does(root, "pause", "n:./b c", "--for", "1h")
    call = each.run(ann, ["b c", "d"], each.ECHO)
    assert (call.status, call.out) == (75, "d\n")


def test_root_by_hand_does_not_repeat_a_users_work_but_roots_cron_job_runs(root, ann):
    does(ann, *ONCE)
    assert each.run(ann, "ab", each.ECHO, name="batch").status == 0
    for name in "n", "batch":
        does(root, "run", name, "true")  # Root has jobs of these names too.
    admin = with_env(root, SUDO_USER="admin")
    assert "by the user nobody" in does(admin, *ONCE, status=77).err
    call = each.run(admin, "abc", each.ECHO, name="batch")
    assert (call.status, call.out) == (77, "c\n") and "by the user nobody" in call.err
    assert rows(root, "--failed") == {}
    terminal, side = pty.openpty()
    at_terminal = root.run(*ONCE, stderr=open(side, "wb"))
    assert (at_terminal.status, at_terminal.out) == (77, "") and b"nobody" in os.read(terminal, 1000)
    os.close(terminal)
    assert does(root, *ONCE).out == "ran\n" and each.run(root, "abc", each.ECHO, name="batch").out == "a\nb\n"
    assert does(admin, *ONCE).out == ""


def test_a_refused_attempt_leaves_no_job_of_root(root, ann):
    admin = with_env(root, SUDO_USER="admin")
    for user, status in (ann, 0), (admin, 77):
        does(user, "run", "--expect", "1h", *ONCE[1:], status=status)
        assert each.run(user, "ab", "--expect", "1h", "true", name="batch").status == status
    does(admin, "run", "--once", "k", "own", "false", status=1)
    does(ann, "run", "--once", "k", "own", "true")
    does(admin, "run", "--once", "k", "own", "true", status=77)
    assert rows(root) == {("nobody", "batch"): "ok", ("nobody", "n"): "ok", ("nobody", "own"): "ok", (None, "own"): "failed"}
    assert "0 of 2" not in root.run("status", "batch").out
    for verb in "show", "clear":
        assert "(sudo -u nobody)" in does(admin, "once", verb, "n", "today", status=1).err


def test_a_mark_counts_for_no_other_user(host, root, ann):
    assert [does(with_env(user, SUDO_USER="admin"), *ONCE).out for user in (root, ann, host.daemon)] == ["ran\n"] * 3


def test_other_users_can_read_nothing_of_a_job(host, root):
    web = account(host, 7301)
    for user in root, web:
        does(user, "run", "--expect", "1h", "--once", "s3cret", "-m", "s3cret", "s3cret", "true")
    does(web, "pause", "s3cret", "--for", "1h")
    found = shell(host.daemon, f"find {ACCOUNTS} -ls -type f -exec cat {{}} + 2>/dev/null || true").out
    assert "7301" in found and "s3cret" not in found


def test_a_directory_that_is_gone_fails_the_check_until_its_job_is_forgotten(host, root, ann):
    does(ann, "run", "--expect", "1h", "backup", "true")
    does(host.daemon, "run", "--expect", "1h", "plain", "true")
    does(host.daemon, "run", "--expect", "0", "plain", "true")
    for uid in NOBODY, DAEMON:
        shutil.rmtree(host.path(state_of(uid)))
    listed = does(root, "jobs").err
    assert f"{state_of(NOBODY)} of nobody is gone" in listed and "daemon" not in listed
    assert does(root, "jobs", "--check", "own").err == ""
    does(root, "jobs", "--check", "o*")
    assert "cannot be checked" not in does(root, "jobs", "--check", "--prefix", "other:", "*", status=1).out
    (alert,) = does(root, "jobs", "--check", "*", status=1).out.splitlines()
    assert alert.startswith("backup: cannot be checked") and alert == does(root, "jobs", "--check", "--user", "nobody", "backup", status=1).out[:-1]
    shell(root, alert.partition("run: ")[2])
    assert does(root, "jobs", "--check", "*").err == ""


@pytest.mark.deep
def test_directories_that_do_not_answer_are_named_together_and_hide_no_others(host, root, ann):
    shell(root, "mkdir -m 1777 disk far")
    server = root.start_program("bindfs", "-f", "disk", "far")
    wait_until(lambda: "far" in shell(root, "grep -o work/far /proc/mounts || true").out, what="mounted")
    for uid in range(2000, 2030):
        does(account(host, uid, f"/var/lib/work/far/{uid}"), "run", "--expect", "1h", "backup", "true")
    does(ann, "run", "n", "false", status=1)
    server.send(signal.SIGSTOP)
    try:
        listed = does(root, "jobs", "--json")  # One after another, they would take a minute.
        assert [job["name"] for job in json.loads(listed.out)] == ["n", "own"] and listed.err.count("does not answer") == 30
        assert does(root, "jobs", "--check", "b*", status=1).out.count("cannot be checked") == 30
        does(root, *ONCE, status=77)
        by_hand = does(with_env(root, SUDO_USER="admin"), "run", "--once", "today", "own", "echo", "ran")
        assert by_hand.out == "ran\n" and "does not answer" in by_hand.err
    finally:
        server.send(signal.SIGCONT)
