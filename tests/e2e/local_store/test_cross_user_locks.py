# SPDX-License-Identifier: MIT
"""The default store: one name is one lock for all users of a host."""
import json
import os
import re
import shutil
import signal
import stat

import pytest
from support.hosts import DAEMON, become
from support.proc import alive, guard_of, holds_for, wait_until, wipe_out
from support.runner import NOBODY, let_go
from support.users import gets, reserve, shell

FILE = "/run/lock/klock.all/klock:n.lock"
AS_NOBODY = " ".join(become(NOBODY))
UNTIL_LET = "until [ -e let ]; do sleep 0.02; done"


@pytest.fixture(params=["root nobody", "nobody root", "nobody daemon"])
def two(request, host):
    return [getattr(host, name) for name in request.param.split()]


def owner_and_mode(path):
    return path.lstat().st_uid, stat.S_IMODE(path.lstat().st_mode)


def test_the_second_user_waits_and_nothing_is_left(host, two):
    first, second = two
    holder = first.hold("n", umask=0o077)
    assert not gets(second) and second.run("wait", "-w", "0.05", "n").status == 75
    waiters = second.queue("n", 3, "sh", "-c", "echo {} >>order")
    assert holds_for(lambda: not (host.work / "order").exists(), 0.3)
    let_go(holder)
    assert [(waiter.wait(), waiter.err) for waiter in waiters] == [(0, "")] * 3
    assert (host.work / "order").read_text().split() == ["0", "1", "2"]
    assert host.root.run("list").out == "" and host.entries() == []


@pytest.mark.parametrize("options", [[], ["-s"], ["--slots", "2"], ["--also", "m"]])
def test_a_run_takes_its_files_away(host, options):
    assert gets(host.nobody, *options) and host.entries() == []


def test_other_users_see_the_holder_but_not_its_message(host):
    holder = host.root.hold("n", "-m", "a secret")
    (own,), (seen,) = host.root.state("n")["holders"], host.nobody.state("n")["holders"]
    assert (seen["user"], seen["pid"], seen["id"]) == ("root", holder.pid, own["id"])
    for words in ["status", "n"], ["list"], ["run", "-n", "n", "true"]:
        done = host.nobody.run(*words)
        assert f"pid {holder.pid}" in done.out + done.err and "secret" not in done.out + done.err
    assert host.nobody.run("list", "x*").out == ""
    assert owner_and_mode(host.common) == (0, 0o1777) and owner_and_mode(host.path(FILE)) == (0, 0o444)
    assert host.entries() == ["klock:n.lock"] and host.path(FILE).read_bytes() == b""
    assert not list(host.path(f"/run/lock/klock-{NOBODY}").glob("*.lock"))


def test_readers_and_slots_are_counted_together(host, two):
    first, second = two
    reader = first.hold("n", "-s")
    assert gets(second, "-s") and not gets(second)
    slots = [first.hold("n", "--slots", "2")]
    assert second.run("run", "--slots", "3", "n", "true").status == 78
    slots.append(second.hold("n", "--slots", "2"))
    assert not gets(first, "--slots", "2") and not gets(second, "--slots", "2") and gets(second, "-s")
    assert len(second.state("n")["holders"]) == 3
    (waiter,) = second.queue("n", 1, options=["--slots", "2"])
    let_go(slots[0])
    assert waiter.wait() == 0 and reader.status is None


def test_a_shell_holds_against_others(two):
    first, second = two
    script = first.start_program("sh", "-c", 'eval "$(klock acquire n)" && echo up && exec sleep 1000')
    wait_until(lambda: "up" in script.out)
    assert not gets(second) and second.state("n")["holders"][0]["pid"] == script.pid
    let_go(script)
    wait_until(lambda: gets(second))


@pytest.mark.parametrize("options", [["--for", "1h"], ["--no-keeper", "--ttl", "1h"]])
def test_a_hold_without_a_process_is_a_link(host, two, options):
    first, second = two
    token = reserve(first, "-m", "a secret", *options)
    text = os.readlink(host.common / "klock:n.held")
    assert token not in text and "secret" not in text and not gets(second)
    assert first.run("renew", "--token", token, "--ttl", "2h", "n").status == 0
    assert second.state("n")["holders"][0]["expires_in_ms"] > 3_600_000
    assert second.run("check", "--token", token, "n").status == 0
    for verb in "renew", "release":
        refused = second.run(verb, "--token", token, "n")
        assert refused.status == 77 and "another user" in refused.err
    (waiter,) = second.queue("n", 1)
    assert first.run("release", "--token", token, "n").status == 0
    assert waiter.wait() == 0


def test_a_renewal_without_ttl_restores_the_link_and_keeps_the_end(host):
    token = reserve(host.root, "--for", "1h")
    (host.common / "klock:n.held").unlink()
    assert host.root.run("renew", "--token", token, "n").status == 0
    assert not gets(host.nobody)
    assert 3_500_000 < host.nobody.state("n")["holders"][0]["expires_in_ms"] <= 3_600_000


def test_an_old_link_of_another_user_is_in_nobodys_way(host):
    reserve(host.root, "--for", "1s")
    assert host.nobody.run("run", "n", "true").status == 0
    tokens = [reserve(user, "-s", "--for", "1h") for user in (host.nobody, host.daemon)]
    for user, token in zip((host.nobody, host.daemon), tokens):
        assert not gets(host.root)
        assert user.run("release", "--token", token, "n").status == 0
    assert gets(host.root) and host.entries() == []


def test_min_hold_keeps_others_out_until_it_is_freed(two):
    first, second = two
    assert gets(first, "--min-hold", "1h")
    assert "--min-hold" in second.run("run", "-n", "n", "true").err and second.state("n")["state"] == "cooldown"
    assert first.run("force-release", "--yes", "--now", "n").status == 0
    assert gets(second)


@pytest.mark.parametrize("inner", ["", AS_NOBODY], ids=["same user", "another user"])
@pytest.mark.parametrize("mode", [[], ["--slots", "1"]], ids=["alone", "slot"])
def test_a_run_that_has_joined_keeps_others_out(host, inner, mode):
    job = f"klock check n && touch joined; {UNTIL_LET}"
    outer = f"{inner} klock run {' '.join(mode)} n -- sh -c '{job}' & until [ -e joined ]; do sleep 0.02; done"
    assert host.root.run("run", *mode, "n", "--", "sh", "-c", outer).status == 0
    assert not any(gets(user, *mode) for user in (host.root, host.nobody, host.daemon))
    (host.work / "let").touch()
    wait_until(lambda: gets(host.daemon, *mode))


def test_another_user_joins_past_that_users_own_queue(host):
    job = "sh -c 'echo $KLOCK_FENCE'"
    holder = host.root.hold("n", command=f"{UNTIL_LET}; {job}; {AS_NOBODY} klock run n -- {job}")
    (waiter,) = host.nobody.queue("n", 1)
    (host.work / "let").touch()
    assert (holder.wait(), waiter.wait()) == (0, 0)
    _, outer, inner = holder.out.split()
    assert outer == inner


def test_a_run_of_another_user_does_not_wait_for_its_parent(host):
    lost = host.root.run("run", "n", "--", *become(NOBODY), "env", "-i", host.root.path, "run", "n", "true")
    assert lost.status != 0 and "--preserve-env=KLOCK_HELD" in lost.err
    assert host.root.run("run", "-s", "n", "--", *become(NOBODY), "klock", "run", "n", "true").status == 78


def test_the_lock_lasts_while_the_guard_stops_the_command(host):
    holder = host.root.hold("n", "--ttl", "3m", "-k", "1m", command=f"trap '' TERM; {UNTIL_LET}")
    command, guard = holder.command, guard_of(holder.pid)
    host.path(FILE).unlink()
    wait_until(lambda: FILE in [os.path.realpath(f"/proc/{guard}/fd/{fd}") for fd in range(32)], what="a new file")
    holder.send(signal.SIGKILL)
    holder.wait()
    assert not gets(host.nobody) and alive(command)
    (host.work / "let").touch()
    wait_until(lambda: host.entries() == [])


def test_a_crash_leaves_nothing_stuck(two):
    first, second = two
    holder = first.hold("n")
    (waiter,) = second.queue("n", 1)
    wipe_out(holder)
    assert waiter.wait() == 0


@pytest.mark.parametrize("how", [f"rm {FILE}", "mv /run/lock/klock.all /run/lock/away"])
def test_a_file_that_vanishes_is_made_anew(host, how):
    holder = host.nobody.hold("n")
    for round_ in range(2):
        shell(host.root, how.replace("away", f"away{round_}"))
        wait_until(lambda: not host.daemon.is_free("n"))
        assert not gets(host.daemon)
    let_go(holder)
    assert holder.err == ""


def test_the_hold_is_lost_if_somebody_was_faster(host):
    holder = host.nobody.hold("n")
    holder.send(signal.SIGSTOP)
    host.path(FILE).unlink()
    host.root.hold("n")
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79 and "root@" in holder.err


def test_root_ends_the_holds_of_others_but_not_the_reverse(host):
    holder = host.nobody.hold("n", "--min-hold", "1h", env={"XDG_RUNTIME_DIR": "/var/lib/work/runtime"})
    refused = host.daemon.run("force-release", "--yes", "--now", "n")
    assert refused.status == 77 and "as root" in refused.err and not gets(host.daemon)
    assert host.root.run("force-release", "--yes", "--reason", "stuck", "n").status == 0
    assert holder.wait() == 79 and "stuck" in holder.err
    token = reserve(host.nobody, "--for", "1h")
    assert host.root.run("force-release", "--yes", "n").status == 0
    assert host.nobody.run("check", "--token", token, "n").status == 1 and gets(host.nobody)


@pytest.mark.parametrize("user", ["root", "nobody"])
def test_a_forced_release_waits_for_a_run_that_has_joined_a_reservation(host, user):
    token = reserve(host.root, "--for", "1h")
    joined = getattr(host, user).hold("n", "--ttl", "3m", "-k", "1m", env={"KLOCK_HELD": token},
                                      command=f"trap 'echo told' TERM; {UNTIL_LET}")
    forcing = host.root.start("force-release", "--yes", "n")
    wait_until(lambda: "told" in joined.out)
    assert not gets(host.daemon) and forcing.status is None
    (host.work / "let").touch()
    assert (forcing.wait(), joined.wait()) == (0, 79) and "forced the release" in joined.err
    assert gets(host.root) and gets(host.daemon)


@pytest.mark.parametrize("by", ["nobody", "root"])
@pytest.mark.parametrize("mode", [[], ["--slots", "1"]], ids=["alone", "slot"])
def test_a_frozen_holder_is_removed_for_everybody(host, by, mode):
    holder = host.nobody.hold("n", *mode)
    holder.send(signal.SIGSTOP)
    assert getattr(host, by).run("force-release", "--yes", "--now", "n").status == 0
    assert gets(host.daemon, *mode) and gets(host.nobody, *mode)
    holder.send(signal.SIGCONT)
    assert holder.wait() == 79


def test_a_holder_whose_record_is_damaged_is_named_and_removed(host):
    holder = host.root.hold("n")
    holder.send(signal.SIGSTOP)
    host.path("/run/lock/klock/klock:n.lock").write_text("damaged")
    done = host.root.run("force-release", "--yes", "--now", "n")
    assert done.status == 0 and f"pid {holder.pid}" in done.err and gets(host.root)


def test_a_damaged_record_in_a_chosen_directory_is_not_removed_with_it(host):
    url = ("--url", "local:/var/lib/work/other")
    other, holder = host.root.hold("n", *url), host.root.hold("n")
    holder.send(signal.SIGSTOP)
    for directory in "/run/lock/klock", "/var/lib/work/other":
        host.path(f"{directory}/klock:n.lock").write_text("damaged")
    assert host.root.run("force-release", "--yes", "--now", "n").status == 0 and gets(host.root)
    assert host.root.run("run", "-n", *url, "n", "true").status == 75 and other.status is None


def test_frozen_waiters_hold_nobody_up(host):
    holder = host.root.hold("n")
    frozen, behind = host.nobody.queue("n", 2)
    (other,) = host.daemon.queue("n", 1)
    frozen.send(signal.SIGSTOP)
    let_go(holder)
    assert (behind.wait(), other.wait()) == (0, 0)


def test_flock_on_the_file_holds_the_lock_and_is_named(host):
    assert gets(host.root)
    other = host.nobody.start_program("flock", "--no-fork", FILE, "sh", "-c", "echo up; exec sleep 1000", umask=0o022)
    wait_until(lambda: "up" in other.out)
    (seen,) = host.daemon.state("n")["holders"]
    assert (seen["user"], seen["pid"]) == ("nobody", other.pid) and not gets(host.root)
    (waiter,) = host.daemon.queue("n", 1)
    let_go(other)
    assert waiter.wait() == 0


@pytest.mark.parametrize("made", [
    "mkdir -m 700 $D", "ln -s /var/lib/work $D", "echo text >$D", "mkdir $D; touch $F; chmod 0 $F", "mkdir -p $F/x",
    "mkdir $D; mkfifo $F", "mkdir $D; ln -s /run/lock/victim $F", "mkdir $D; ln /run/lock/victim $F"])
def test_root_takes_over_what_another_user_has_made(host, made):
    shell(host.nobody, f"D=/run/lock/klock.all F={FILE}; install -m 600 /dev/null /run/lock/victim; {made}")
    host.root.hold("n")
    assert owner_and_mode(host.common) == (0, 0o1777) and owner_and_mode(host.path(FILE)) == (0, 0o444)
    assert owner_and_mode(host.path("/run/lock/victim")) == (NOBODY, 0o600) and not gets(host.nobody)


def test_what_is_no_lock_file_is_refused_to_others(host):
    assert gets(host.root)
    shell(host.nobody, f"mkfifo {FILE}")
    done = host.daemon.run("run", "n", "true")
    assert done.status == 77 and FILE in done.err


def test_a_directory_that_only_root_may_write_gets_a_warning(host):
    shell(host.root, "mkdir -m 755 /run/lock/klock.all")
    done = host.daemon.run("run", "n", "true")
    assert done.status == 0 and "other users are not excluded" in done.err


def test_where_the_directory_cannot_be_made_that_is_told(host):
    def finding():
        found = json.loads(host.daemon.run("doctor", "--json").out)
        return next(one for one in found if one["subject"] == "other users")

    shell(host.root, f"chmod 755 /run/lock; install -d -o {DAEMON} -m 700 /run/lock/klock-{DAEMON}")
    quiet = host.daemon.run("run", "n", "true")
    assert (quiet.status, quiet.err) == (0, "")
    assert "other users are not excluded" in host.daemon.run("run", "-v", "n", "true").err
    assert finding()["severity"] == "warning"
    shell(host.root, finding()["remedy"].split(": ")[1])
    assert finding()["severity"] == "ok" and "excluded" not in host.daemon.run("run", "-v", "n", "true").err


def test_a_directory_that_cannot_be_listed_still_excludes(host):
    shell(host.root, "install -d -m 1733 /run/lock/klock.all")
    holder = host.nobody.hold("n")
    assert not gets(host.daemon)
    let_go(holder)
    reserve(host.nobody, "--for", "1m")
    assert not gets(host.daemon)


def test_a_reservation_that_cannot_be_read_still_excludes(host, deny):
    shutil.copy(deny("readlinkat"), host.work / "deny")
    reserve(host.nobody, "--for", "1m")
    assert host.daemon.start_program("deny", "/var/lib/work/klock", "run", "-n", "n", "true").wait() == 75


def test_where_only_root_may_write_to_run_lock(host, two):
    first, second = two
    shell(host.root, "chmod 755 /run/lock")
    refused = host.nobody.run("run", "n", "true")
    advice = re.search("as root: (.*?);", refused.err)[1]
    assert refused.status == 77 and advice in host.nobody.run("doctor").out
    shell(host.root, advice)
    holder = first.hold("n")
    assert not gets(first) and not gets(second) and len(json.loads(second.run("list", "--json").out)) == 1
    assert host.root.run("force-release", "-y", "n").status == 0 and holder.wait() == 79
    token = reserve(first, "--for", "1h")
    assert not gets(second) and first.run("release", "n", env={"KLOCK_TOKEN": token}).status == 0 and gets(second)
    assert "DANGER" not in host.nobody.run("doctor").out and host.root.run("list").out == ""
    assert owner_and_mode(host.common / f".klock-{NOBODY}") == (NOBODY, 0o700)


def test_without_run_lock_roots_first_lock_opens_the_store_to_all(host):
    shell(host.root, "mount -t tmpfs -o mode=755 none /run")
    assert "DANGER" not in host.root.run("doctor").out
    refused = host.nobody.run("run", "n", "true")
    assert refused.status == 71 and "install -d" in refused.err
    assert gets(host.root) and gets(host.nobody)


def test_only_the_default_directories_take_part(host):
    host.nobody.hold("n")
    assert gets(host.root, "--url", "local:/var/lib/locks")
    assert not gets(host.root, "--url", "local:/run/lock/klock")


def test_a_hold_that_ends_with_a_script_of_another_user_does_not_let_the_shell_go_on(host):
    acquire = "setpriv --reuid=1 --regid=1 --clear-groups klock acquire n"
    assert host.root.start_program("bash", "-c", f'eval "$(sh -c "{acquire}; :")"').wait() == 64


def test_a_keeper_writes_to_a_pipe_that_root_has_made(host):
    script = 'eval "$(klock acquire n)"; echo up; exec sleep 1000'
    cron = host.root.start_program("sh", "-c", f"{AS_NOBODY} env HOME=/var/lib/work/home{NOBODY} sh -c '{script}' 2>&1 | cat")
    wait_until(lambda: "up" in cron.out, what="held")
    assert host.root.run("force-release", "--yes", "--reason", "stuck", "n").status == 0
    assert cron.wait() == 0 and "stuck" in cron.out


def test_a_dangling_link_for_all_configuration_is_named(host):
    shell(host.root, "mkdir home; ln -s nowhere home/.config")
    run = host.root.start_program("env", "-u", "XDG_CONFIG_HOME", "HOME=/var/lib/work/home", "klock", "run", "n", "true")
    assert run.wait() == 0 and "leads nowhere, so the store is this host" in run.err


@pytest.mark.parametrize("user, uid", [("nobody", 65534), ("root", 0)])
def test_a_home_that_a_sandbox_has_closed_is_named(host, user, uid):
    shell(host.root, f"echo '{user}:x:{uid}:{uid}::/var/lib/work/home:/bin/sh' >passwd; mount --bind passwd /etc/passwd; mkdir -m 0 home")
    for home in "HOME=/var/lib/work/home", "-uHOME":
        for url, is_told in ([], True), (["KLOCK_URL=local:"], False):
            run = getattr(host, user).start_program("env", "-uXDG_CONFIG_HOME", home, *url, "klock", "run", "n", "true")
            assert (run.wait(), "may not look for /var/lib/work/home/.config" in run.err, bool(run.err)) == (0, is_told, is_told)


@pytest.mark.parametrize("mount, hidden, status", [
    ("-o ro none /home", "/home/job/.config", 0), ("-o ro,mode=0 none /etc/klock", "/etc/klock", 78), ("none /home", None, 0)])
def test_a_covered_home_gets_a_warning_and_a_covered_etc_klock_is_refused(host, mount, hidden, status):
    shell(host.root, "mkdir upper scratch; mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=scratch none /etc; mkdir -p /etc/klock; "
                     f"echo 'root:x:0:0::/home/job:/bin/sh' >/etc/passwd; mount -t tmpfs {mount}")
    run = host.root.start_program("env", "-uXDG_CONFIG_HOME", "HOME=/home/job", "klock", "run", "n", "true")
    assert (run.wait(), f"may not look for {hidden}" in run.err, bool(run.err)) == (status, bool(hidden), bool(hidden))


def test_a_url_that_is_skipped_for_want_of_home_is_refused(host):
    shell(host.root, "echo 'nobody:x:65534:65534::/var/lib/work:/bin/sh' >passwd; mount --bind passwd /etc/passwd")
    without_home = ["env", "-u", "HOME", "klock", "run", "n", "true"]
    shell(host.root, "mkdir -m 700 root")
    with_roots_home = ["env", "HOME=/var/lib/work/root", "klock", "run", "n", "true"]
    elsewhere = [["env", setting, "klock", "run", "n", "true"] for setting in ("HOME=/", "XDG_CONFIG_HOME=/nonexistent")]
    for without_url in ":", "mkdir -p .config/klock; touch .config/klock/klock.toml":
        shell(host.root, without_url)
        for words in without_home, with_roots_home, *elsewhere:
            quiet = host.nobody.start_program(*words)
            assert (quiet.wait(), quiet.err) == (0, "")
    shell(host.root, """echo "url = 'local:/x'" >.config/klock/klock.toml""")
    for words in without_home, with_roots_home, *elsewhere:
        told = host.nobody.start_program(*words)
        assert told.wait() == 78 and "/var/lib/work/.config/klock/klock.toml sets the url, but is not read" in told.err
    shell(host.root, """mkdir -p etc/klock; cp passwd etc; echo "url = 'local:'" >etc/klock/klock.toml; mount --bind etc /etc""")
    # The URL in /etc is set, so another one in the skipped file is only worth a warning.
    for text, status, is_told in [("ttl = 60", 0, False), ("url = 'local:'", 0, False), ("url = 'local:/x'", 0, True),
                                  ("prefix = 'a:'", 78, True)]:
        shell(host.root, f'echo "{text}" >.config/klock/klock.toml')
        told = host.nobody.start_program(*without_home)
        assert (told.wait(), "is not read" in told.err) == (status, is_told)


@pytest.mark.parametrize("user", ["root", "nobody"])
def test_a_container_with_a_boot_id_of_its_own_keeps_its_hold(host, user):
    shell(host.root, "echo 11111111-2222-3333-4444-555555555555 >id; unshare --mount sh -ec "
                     "'mount --bind id /proc/sys/kernel/random/boot_id; klock acquire --for 1h n'")
    assert not gets(getattr(host, user))
    assert host.root.run("force-release", "--yes", "n").status == 0 and gets(getattr(host, user))


def guest_of(host, outer):
    """A reader of nobody's that is nested in the READER `outer`, but is not stopped with its command."""
    token = wait_until(lambda: outer.out.split()[1:], what="the token")[0]
    return host.nobody.hold("n", "-s", env={"KLOCK_HELD": token})


READER = {"command": "echo $KLOCK_TOKEN; exec sleep 1000"}


def test_a_forced_release_reaches_every_nested_reader_of_another_user(host):
    outers = [host.root.hold("n", "-s", **READER) for _ in range(4)]
    guests = [guest_of(host, outer) for outer in outers[:3]]
    assert host.root.run("force-release", "--yes", "-w", "5", "n", timeout=20).status == 0
    assert [run.wait() for run in outers + guests] == [79] * 7


def test_a_request_that_cannot_reach_a_nested_run_is_an_error(host):
    first = host.nobody.hold("n", "-s")  # makes the file, whose times only its owner may set
    guest = guest_of(host, host.daemon.hold("n", "-s", **READER))
    let_go(first)
    forced = host.daemon.run("force-release", "--yes", "-w", "1", "n")
    assert forced.status == 77 and "as root" in forced.err and guest.status is None
    assert host.root.run("force-release", "--yes", "n").status == 0 and guest.wait() == 79


def test_root_of_a_user_namespace_leaves_roots_directory_to_root(host):
    host.nobody.through += ["unshare", "--map-root-user"]
    assert host.nobody.hold("n") and not host.path("/run/lock/klock").exists()
    assert host.root.run("run", "other", "true").status == 0
    assert host.root.run("run", "-n", "n", "true").status == 75
