# SPDX-License-Identifier: MIT
"""Every account has a state directory, announces it, and sees all its own."""
import json
import pathlib
import shutil
import stat

import pytest
from support import each
from support.accounts import ACCOUNTS, account, announced, does, rows, state_of, with_env
from support.proc import wait_until
from support.records import story
from support.runner import NOBODY, let_go
from support.users import shell

MANUAL = pathlib.Path(__file__).parents[3] / "man/klock-stores.7.md"
WEB = 7301
ELSEWHERE = "/var/lib/work/xdg"
ONCE = "run", "--once", "today", "n", "echo", "ran"


@pytest.fixture
def shared(host):
    does(host.root, "run", "first", "true")
    return host


@pytest.fixture
def cron(shared):
    return shared.nobody


@pytest.fixture
def login(shared):
    return with_env(shared.nobody, XDG_STATE_HOME=ELSEWHERE)


def finding(user):
    (found,) = [one for one in json.loads(user.run("doctor", "--json").out) if one["subject"] == "state"]
    return found


def test_a_run_of_root_creates_the_sticky_directory(shared):
    info = shared.path(ACCOUNTS).stat()
    assert (info.st_uid, stat.S_IMODE(info.st_mode)) == (0, 0o1777)


@pytest.mark.parametrize("home", ["/usr", None, "/dev/null", "/nonexistent", "/root"])
def test_an_account_without_a_home_keeps_its_marks_and_failures(shared, home):
    web = account(shared, WEB, home)
    assert [does(web, *ONCE).out for _ in range(2)] == ["ran\n", ""]
    assert [each.run(web, "ab", each.ECHO, name="batch").out for _ in range(2)] == ["a\nb\n", ""]
    assert does(web, "run", "--expect", "1h", "backup", "false", status=1).err == ""
    assert rows(web, "--failed") == {(None, "backup"): "failed"}
    assert announced(shared, WEB) == [f"{ACCOUNTS}/{WEB}/klock"]
    assert finding(web)["severity"] == "ok"


def test_marks_stay_when_a_home_appears(shared):
    web = account(shared, WEB, "/var/lib/www")
    assert does(web, *ONCE).out == "ran\n"
    shell(shared.root, f"install -d -o {WEB} /var/lib/www")
    assert does(web, *ONCE).out == ""
    shell(web, "mkdir -p ~/.local/state/klock")
    assert f"{ACCOUNTS}/{WEB}/klock" in does(web, *ONCE, status=77).err
    assert does(with_env(web, XDG_STATE_HOME=f"{ACCOUNTS}/{WEB}"), *ONCE).out == ""


def test_an_unmounted_home_gives_a_refusal_and_no_new_directory(shared):
    web = account(shared, WEB, "/var/lib/www")
    shell(shared.root, f"install -d -o {WEB} /var/lib/www")
    assert does(web, ONCE[0], "--expect", "1d", *ONCE[1:]).out == "ran\n"
    shell(shared.root, "mount -t tmpfs -o mode=755 none /var/lib/www")
    refused = does(web, *ONCE, status=77)
    assert refused.out == "" and "/var/lib/www/.local/state/klock" in refused.err
    assert finding(web)["severity"] == "danger" and "is gone" in does(web, "jobs").err
    assert does(web, "run", "other", "echo", "ran").out == "ran\n"
    shell(shared.root, "umount /var/lib/www")
    assert does(web, *ONCE).out == "" and announced(shared, WEB) == ["/var/lib/www/.local/state/klock"]


@pytest.mark.parametrize("home", ["/usr", None, "/dev/null"])
def test_without_any_place_only_plain_runs_work(host, home):
    web = account(host, WEB, home)
    for refused in web.run(*ONCE), each.run(web, "a", each.ECHO), web.run("pause", "n", "--for", "1h"):
        assert (refused.status, refused.out) == (77, "") and f"install -d -m 1777 {ACCOUNTS}" in refused.err
    assert (finding(web)["severity"], web.run("doctor").status) == ("danger", 2)
    plain, watched = does(web, "run", "n", "echo", "ran"), does(web, "run", "--expect", "1h", "n", "echo", "ran")
    assert (plain.out, plain.err, watched.out) == ("ran\n", "", "ran\n") and "warning" in watched.err


def test_without_the_common_directory_each_is_an_island_and_doctor_says_how_to_create_it(host):
    login = with_env(host.nobody, XDG_STATE_HOME=ELSEWHERE)
    assert [does(user, *ONCE).out for user in (host.nobody, login)] == ["ran\n", "ran\n"]
    assert finding(host.root)["remedy"] == finding(host.nobody)["remedy"]
    shell(host.root, finding(host.nobody)["remedy"].removeprefix("as root: "))
    does(host.nobody, "run", "n", "true")
    assert rows(host.root) == {("nobody", "n"): "ok"}


@pytest.mark.parametrize("top, tmpdir", [("/var/tmp", None), ("/tmp", None), ("/var/lib/work/scratch", "/var/lib/work/scratch/")])
def test_a_temporary_directory_stays_an_island(shared, top, tmpdir):
    shell(shared.root, f"mkdir -p {top}; mount -t tmpfs none {top}")
    tester = with_env(shared.nobody, XDG_STATE_HOME=f"{top}/state", TMPDIR=tmpdir)
    assert [does(user, *ONCE).out for user in (shared.nobody, tester)] == ["ran\n", "ran\n"]
    does(tester, "run", "trial", "true")
    assert announced(shared, NOBODY) == [state_of(NOBODY)] and ("nobody", "trial") not in rows(shared.root)


@pytest.mark.deep
@pytest.mark.parametrize("who", ["nobody", "root"])
def test_a_later_run_touches_the_common_directory_twice(shared, who):
    user = getattr(shared, who)

    def calls():
        trace = shell(user, "ASAN_OPTIONS=detect_leaks=0 strace -f klock run n true 2>&1").out
        return [line for line in trace.splitlines() if ACCOUNTS in line]

    wait_until(lambda: len(calls()) == 2, what="root has found the directory unchanged")


def test_the_directories_of_a_user_give_one_row(cron, login):
    for user, command in (cron, "true"), (login, "false"), (cron, "true"), (login, "false"):
        user.run("run", "n", command)
    does(cron, "run", "other", "true")
    assert story(login) == story(cron) == ["failed", "exit 0", "exit 1", "exit 0", "exit 1"]
    holder = cron.hold("other")
    assert rows(login)[None, "other"] == "running"
    let_go(holder)
    does(login, "jobs", "--forget", "--failed", "n")
    assert story(cron)[0] == "ok"
    does(login, "jobs", "--forget", "n")
    assert (None, "n") not in rows(cron)


def test_the_failed_items_of_two_directories_are_all_shown(cron, login):
    assert [each.run(user, item, "false").status for user, item in ((cron, "a"), (login, "b"))] == [123, 123]
    assert sorted(failure["item"] for failure in login.state("n")["batch"]["failures"]) == ["a", "b"]
    assert each.run(login, "a", "true").status == 0
    assert [failure["item"] for failure in cron.state("n")["batch"]["failures"]] == ["b"]


@pytest.mark.parametrize("argument", ["n", "*"])
def test_a_pause_from_a_shell_reaches_the_job_of_cron(cron, login, argument):
    does(cron, "run", "--key", "shared-key", "n", "true")
    does(login, "pause", argument, "--for", "1h")
    does(cron, "run", "--key", "shared-key", "n", "true", status=75)
    assert rows(login) == rows(cron) == {(None, "n"): "paused"}
    does(login, "resume", argument)
    does(cron, "run", "--key", "shared-key", "n", "true")


def test_a_pause_reaches_a_directory_that_is_announced_later_and_ends_from_there(cron, login):
    does(login, "pause", "n", "--for", "1h")
    does(cron, "run", "n", "true", status=75)
    does(cron, "resume", "n")
    for user in cron, login, with_env(cron, XDG_STATE_HOME="/var/lib/work/third"):
        does(user, "run", "n", "true")


def test_work_that_another_own_directory_has_marked_is_refused(cron, login):
    does(cron, *ONCE)
    for refused in does(login, *ONCE, status=77), does(login, ONCE[0], "--dry-run", *ONCE[1:], status=77):
        assert "ran\n" not in refused.out and state_of(NOBODY) in refused.err and "clear the mark" in refused.err
    assert story(login) == ["ok", "exit 0"]
    does(cron, "once", "clear", "n", "today")
    assert does(login, *ONCE).out == "ran\n"


def test_items_that_another_own_directory_has_marked_are_left_and_the_others_run(cron, login):
    assert each.run(cron, "ac", each.ECHO).status == 0
    assert state_of(NOBODY) in each.run(login, "abcd", "--dry-run").err
    call = each.run(login, "abcd", "-E", "0", each.ECHO)
    assert (call.status, call.out) == (77, "b\nd\n")
    assert "2 items are left: 'a' is marked" in call.err and state_of(NOBODY) in call.err and call.err.count("\n") == 1


def test_the_manuals_steps_unite_a_batch_that_two_directories_have_shared(cron, login):
    assert [each.run(user, items, "true", name="import").status for user, items in ((login, "ab"), (cron, "abcd"))] == [0, 77]
    steps = MANUAL.read_text().partition("move the marks of one to the other:")[2].split("```")[1].removeprefix("sh")
    shell(login, "printf '%s\\n' a b c d >files" + steps)
    call = each.run(cron, "abcd", each.ECHO, name="import")
    assert (call.status, call.out) == (0, "")


def test_an_item_that_the_other_directory_marks_during_the_call_is_not_done_twice(shared, cron, login):
    call = each.await_output(each.start(login, "ab", "-c", each.GATED), "a")
    assert each.run(cron, "b", each.ECHO).out == "b\n"
    (shared.work / "a").touch()
    assert (call.wait(), call.out) == (77, "a\n")


def test_with_changed_only_the_marked_version_is_refused(shared, cron, login):
    (shared.work / "f").write_text("one")
    assert [each.run(user, "f", "--changed", each.ECHO).status for user in (cron, login)] == [0, 77]
    (shared.work / "f").write_text("three")
    assert [each.run(user, "f", "--changed", each.ECHO).status for user in (login, cron)] == [0, 77]


def test_a_directory_under_two_paths_is_one(shared, cron):
    does(cron, *ONCE)
    shell(cron, "ln -s ~/.local/state link")
    linked = with_env(cron, XDG_STATE_HOME="/var/lib/work/link")
    assert does(linked, *ONCE).out == "" and story(linked) == story(cron) == ["ok", "exit 0"]


def test_a_removed_directory_refuses_nothing(shared, cron, login):
    does(login, *ONCE)
    shutil.rmtree(shared.path(ELSEWHERE))
    done = does(cron, *ONCE)
    assert (done.out, done.err) == ("ran\n", "")


def test_a_drain_from_a_shell_reaches_the_call_of_cron(shared, cron, login):
    shared.root.hold("n:b")
    call = each.await_output(each.start(cron, "ab", each.ECHO), "a")
    assert each.drain(login).status == 0
    assert call.wait() == 75 and "drained by nobody@" in call.err


def test_the_log_stays_with_the_callers_directory(cron, login):
    does(cron, "run", "n", "true")
    assert "released" in does(cron, "log").out and does(login, "log").out == ""
