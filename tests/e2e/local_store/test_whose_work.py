# SPDX-License-Identifier: MIT
"""In the default store, work is not done where its user, or another host, would do it again."""
import signal

import pytest
from support import each
from support.accounts import does, rows, state_of, with_env
from support.each import await_output
from support.hosts import other_node
from support.proc import wait_until
from support.runner import NOBODY
from support.users import shell

ONCE = ("run", "--once", "k", "n")


@pytest.fixture
def host(host):
    does(host.root, "run", "first", "true")  # makes the shared directories
    return host


def statuses_of_root(host):
    lines = [(*ONCE, "true"), ("run", "--dry-run", *ONCE[1:], "true"), ("run", "--job", "n", "--once", "k", "db", "true")]
    return [*(host.root.run(*words).status for words in lines), *(each.run(host.root, "z", word).status for word in ("true", "--dry-run"))]


def test_root_is_refused_the_job_of_a_user_until_a_plain_run_makes_the_name_its_own(host):
    does(host.nobody, *ONCE, "false", status=1)
    refused = does(host.root, *ONCE, "--expect", "1h", "./missing", status=77)
    assert "sudo -u nobody" in refused.err and "klock run n true" in refused.err
    assert statuses_of_root(host) == [77] * 5 and each.run(host.root, b"\0", "true").status == 77
    assert rows(host.root, "n") == {("nobody", "n"): "failed"}
    does(host.root, "each", "--drain", "n", status=1)
    does(host.root, "pause", "n", "--for", "1h")
    does(host.root, "resume", "n")
    assert statuses_of_root(host) == [77] * 5, "a pause makes no job root's"
    does(host.root, "run", "n", "true")
    assert statuses_of_root(host) == [0] * 5


def test_root_is_refused_a_batch_that_a_user_runs_or_has_left(host):
    call = await_output(each.start(host.nobody, "a", "-c", each.GATED), "a")
    assert each.run(host.root, "c", "true").status == 77
    (host.work / "a").touch()
    assert call.wait() == 0
    does(host.nobody, "pause", "m:b", "--for", "1h")
    assert each.run(host.nobody, "ab", "true", name="m").status == 75
    assert each.run(host.root, "c", "true", name="m").status == 77


def with_sudo(host, user="nobody"):
    return with_env(host.root, SUDO_USER=user)


def test_a_user_who_has_only_failed_may_try_again_with_sudo_and_the_job_is_then_roots(host):
    does(host.nobody, *ONCE, "false", status=1)
    assert each.run(host.nobody, "ab", "false", name="m").status == 123 and each.run(host.nobody, "a", "true", name="m2").status == 0
    for other in host.root, with_sudo(host, "daemon"):
        assert (other.run(*ONCE, "true").status, each.run(other, "a", "true", name="m").status) == (77, 77)
    assert (does(with_sudo(host), *ONCE, "echo", "ran").out, each.run(with_sudo(host), "ab", "printf", name="m").out) == ("ran\n", "ab")
    assert (does(host.root, "run", "--once", "next", "n", "echo", "ran").out, each.run(host.root, "abc", "printf", name="m").out) == ("ran\n", "c")


def test_sudo_does_not_take_over_a_job_in_which_its_user_has_ever_succeeded(host):
    does(host.nobody, "run", "--once", "earlier", "n", "true")
    does(host.nobody, *ONCE, "false", status=1)
    does(with_sudo(host), *ONCE, "true", status=77)
    assert [each.run(host.nobody, items, "test", "a", "=", name="m").status for items in ("ab", "c")] == [123, 123]
    assert each.run(with_sudo(host), "c", "true", name="m").status == 77


def test_sudo_does_not_take_over_a_job_that_its_user_is_running_or_that_a_third_user_has(host):
    call = await_output(each.start(host.nobody, "a", "-c", each.GATED, name="m"), "a")
    assert each.run(with_sudo(host), "c", "true", name="m").status == 77
    (host.work / "a").touch()
    assert call.wait() == 0
    for user in host.nobody, host.daemon:
        does(user, *ONCE, "false", status=1)
    assert "sudo -u daemon" in does(with_sudo(host), *ONCE, "true", status=77).err


def test_a_preview_or_a_pause_makes_no_job_a_users(host):
    assert each.run(host.nobody, "z", "echo").status == 0
    does(host.daemon, "pause", "n", "--for", "1h")
    assert statuses_of_root(host) == [0] * 5


def test_a_job_that_root_had_first_stays_its_own(host):
    does(host.root, "run", "--once", "earlier", "n", "true")
    does(host.nobody, "run", "n", "true")
    assert statuses_of_root(host) == [0] * 5
    assert does(host.daemon, *ONCE, "echo", "ran").out == "ran\n"
    does(host.root, "jobs", "--forget", "--user", "root", "n")
    assert does(host.root, *ONCE, "echo", "ran").out == "", "its own mark still skips the work"


def test_root_may_do_the_job_of_a_user_in_a_store_that_they_share(host):
    shell(host.root, "mkdir -m 2777 common")
    does(host.nobody, "run", "n", "true")
    host.root.env["KLOCK_URL"] = host.nobody.env["KLOCK_URL"] = "local:/var/lib/work/common"
    does(host.nobody, *ONCE, "false", status=1)
    assert statuses_of_root(host) == [0] * 5


def test_a_host_with_the_same_home_is_refused_while_the_other_runs_that_batch(host):
    node = other_node(host)
    first = await_output(each.start(host.nobody, "a", "-c", each.GATED), "a")
    refused = each.run(node, "ab", "printf")
    assert (refused.status, refused.out) == (78, "") and state_of(NOBODY) in refused.err and "server" in refused.err
    assert [each.run(node, "ab", word).status for word in ("--dry-run", "--clear")] == [0, 1]
    assert each.run(node, "ab", "printf", name="other-list").out == "ab"
    assert each.run(node, "ab", "--once", "other-key", "printf").out == "ab"
    assert each.run(node, "ab", "--url", "local:/run/lock/chosen", "printf").out == "ab"
    (host.work / "a").touch()
    assert first.wait() == 0 and each.run(node, "ab", "printf").out == "b"


def test_the_command_in_the_refusal_ends_the_lock_of_a_dead_host(host):
    """NFSv3 keeps that lock, as the frozen invocation does here."""
    dead = await_output(each.start(other_node(host), "a", "-c", each.GATED), "a")
    dead.send(signal.SIGSTOP)
    refused = each.run(host.nobody, "b", "printf")
    assert refused.status == 78
    shell(host.nobody, refused.err.partition("if that host is dead, remove its lock with: ")[2])
    assert each.run(host.nobody, "b", "printf").out == "b"
    dead.send(signal.SIGCONT)
    (host.work / "a").touch()
    assert dead.wait() == 0


def test_one_of_the_hosts_that_start_together_runs_the_batch(host):
    calls = [each.start(other_node(host), "a", "-c", each.GATED) for _ in range(4)]
    wait_until(lambda: sum(call.status == 78 or call.out == "a\n" for call in calls) == 4, what="each runs or is refused")
    (host.work / "a").touch()
    assert sorted(call.wait() for call in calls) == [0, 78, 78, 78]


def test_invocations_with_two_lock_directories_of_one_host_share_the_batch(host):
    shell(host.nobody, "mkdir -m 700 runtime")
    first = await_output(each.start(host.nobody, "a", "-c", each.GATED), "a")
    second = await_output(each.start(with_env(host.nobody, XDG_RUNTIME_DIR="/var/lib/work/runtime"), "ab", "printf"), "b")
    (host.work / "a").touch()
    assert (first.wait(), second.wait(), second.out) == (0, 0, "b")


def test_a_batch_goes_on_if_its_home_has_no_locks(host):
    first = await_output(each.start(host.nobody, "a", "-c", each.GATED), "a")
    node = other_node(host)
    node.through += ["strace", "-o", "/dev/null", "-P", f"{state_of(NOBODY)}/hosts", "-e", "inject=fcntl:error=ENOLCK"]
    done = each.run(node, "b", "printf")
    (host.work / "a").touch()
    assert (done.status, done.out, first.wait()) == (0, "b", 0)
