# SPDX-License-Identifier: MIT
"""Every file that klock makes, changes or removes, with each umask and with other people's files in its way.

The tables name the source files that a row is about; house/file_calls.py sees to it that none is missing.
"""
import os
import stat

import pytest
from support.accounts import ACCOUNTS
from support.hosts import DAEMON, become
from support.runner import NOBODY

UMASKS = (0o000, 0o022, 0o077)
ALL = "/run/lock/klock.all"
STATE = f"home{NOBODY}/.local/state/klock"
GROUP = "klock run --url local:/var/lib/work/group/new"  # "group" is nobody's, 2775
HERE = "klock run --url local:/var/lib/work/here"
HOMELESS = " ".join(["HOME=/usr", *become(NOBODY)])
FULL_LOG = f"{HERE} n true; truncate -s 2M here/events.log"

# Who, what he runs, the file that `look` looks at, its owner, its mode.
MADE = {
    "output_file.cpp": [
        ("root", "install -o 1 -m 604 /dev/null a; klock run --output a n echo; test -s a; look", "a", 1, 0o604),
        ("nobody", "klock run --output a n true; look", "a", NOBODY, lambda umask: 0o666 & ~umask),
        ("nobody", "echo a | klock each --output-dir a/logs n true; look", "a/logs", NOBODY, lambda umask: 0o777 & ~umask),
    ],
    "access.cpp change_owner.cpp": [
        ("nobody", f"{GROUP} n true; look", "group/new", NOBODY, 0o2775),
        ("nobody", "klock run n true; look", STATE, NOBODY, 0o700),
    ],
    "lock_file.cpp": [
        ("nobody", f"{GROUP} n look", "group/new/*.lock", NOBODY, 0o1664),
    ],
    "state_file.cpp": [
        ("nobody", f"{GROUP} n true; look", "group/new/events.log", NOBODY, 0o664),
        ("nobody", f"{GROUP} n true; look", "group/new/statistics", NOBODY, 0o664),
        ("root", "klock run --url local:/var/lib/work/group n true; look", "group/events.log", NOBODY, 0o664),
        ("nobody", "klock run n true; look", f"{STATE}/events.log", NOBODY, 0o600),
    ],
    "job_file.cpp": [
        ("nobody", f"{GROUP} n true; look", "group/new/statistics.jobs", NOBODY, 0o664),
        ("nobody", "klock run n true; klock jobs --forget n; look", f"{STATE}/statistics.jobs", NOBODY, 0o600),
    ],
    "report_files.cpp": [
        ("nobody", f"echo a | {GROUP.replace('run', 'each')} n false 2>/dev/null || look", "group/new/*.report", NOBODY, 0o664),
        ("nobody", "echo a | klock each n false 2>/dev/null || look", f"{STATE}/*.report", NOBODY, 0o600),
    ],
    "marks.cpp mark_directory.cpp mark_file.cpp": [
        ("nobody", f"{GROUP} --once k n true; look", "group/new/*.once", NOBODY, 0o644),
        ("nobody", "klock run --once k n true; look", f"{STATE}/once", NOBODY, 0o700),
        ("nobody", "klock run --once k n true; look", f"{STATE}/once/*", NOBODY, 0o600),
    ],
    "other_hosts.cpp": [
        ("nobody", "echo a | klock each n true; look", f"{STATE}/hosts", NOBODY, 0o600),
    ],
    "newest_file.cpp": [
        ("nobody", f"{GROUP} --latest n true; look", "group/new/*.last", NOBODY, 0o1664),
    ],
    "cross_user_directory.cpp": [
        ("root", "klock run n look", ALL, 0, 0o1777),
        ("nobody", "klock run n look", f"{ALL}/klock:n.lock", NOBODY, 0o444),
    ],
    "accounts.cpp host_directories.cpp": [
        ("root", "klock run n true; look", ACCOUNTS, 0, 0o1777),
        ("root", "klock run n true; look", f"{ACCOUNTS}/0", 0, 0o711),
        ("root", "klock pause --for 1ms n; look", f"{ACCOUNTS}/0/once", 0, 0o711),
        ("root", "klock pause --for 1ms n; look", f"{ACCOUNTS}/0/once/*", 0, 0o644),
        ("root", f"klock run n true; {HOMELESS} klock run n true; look", f"{ACCOUNTS}/{NOBODY}", NOBODY, 0o700),
        ("root", f"klock run n true; {HOMELESS} klock run n true; look", f"{ACCOUNTS}/{NOBODY}/klock", NOBODY, 0o700),
        ("root", f"klock run n true; {HOMELESS} klock run --expect 1h n true; look", f"{ACCOUNTS}/{NOBODY}/*.expected", NOBODY, 0o700),
    ],
    "outcome_file.cpp": [
        ("root", "install -o 1 -m 640 /dev/null o; klock run --outcome-file o n true; test -s o; look", "o", 1, 0o640),
        ("root", f"touch group/o; chmod 644 group/o; {' '.join(become(NOBODY))} klock run --outcome-file group/o n true; look",
         "group/o", NOBODY, 0o644),
        ("nobody", "klock run --outcome-file o n true; look", "o", NOBODY, lambda umask: 0o666 & ~umask),
    ],
    "flock_file.cpp": [
        ("root", "install -o 1 -m 604 /dev/null a; klock flock a look", "a", 1, 0o604),
        ("nobody", "klock flock a look", "a", NOBODY, lambda umask: 0o666 & ~umask),
    ],
    "line_file.cpp": [
        ("root", "install -o 1 -m 604 /dev/null a; klock run --audit-file a n true; test -s a; look", "a", 1, 0o604),
        ("nobody", "klock run --audit-file a n true; look", "a", NOBODY, lambda umask: 0o640 & ~umask),
    ],
}

# Where another user's file is, and what root runs. The file stays as it is.
IN_THE_WAY = {
    "state_file.cpp": [("here/events.log", f"{HERE} n true"), ("here/statistics", f"{HERE} n true")],
    "event_file.cpp": [("here/events.log.1", f"{FULL_LOG}; {HERE} n true"),
                       ("here/events.log.items", "echo a | klock each --url local:/var/lib/work/here n true")],
    "marks.cpp": [("here/a%b.once", f"{HERE} --once k n true"), ("here/.mark-abcdef", f"{HERE} --once k n true")],
    "report_files.cpp": [("here/a~b.report", f"touch -hd 2001-01-01 here/*; echo a | {HERE.replace('run', 'each')} n false || true")],
    "newest_file.cpp": [("here/klock:n.last", f"! {HERE} --latest n true"), ("here/a.last", f"{HERE} --latest n true")],
    "fence_clock.cpp": [("here/.epoch-notes", f"{HERE} n true")],
    "lock_file.cpp file_ownership.cpp": [("here/klock:n.lock", f"! {HERE} n true")],
    "outcome_file.cpp": [("here/o.abcdef", "klock run --outcome-file here/o n true")],
    "cross_user_lock.cpp reservation_links.cpp": [(f"{ALL}/notes", "klock run --min-hold 1ms n true; klock list")],
    "accounts.cpp": [(f"{ACCOUNTS}/notes", "klock run n true; klock jobs")],
    "emptied_output.cpp": [],  # it only asks how the standard output was opened
    "dump_input.cpp": [],  # its file has no name: see all_stores/moves/test_dump.py
    "hold_label.cpp": [],  # its files are in memory
    "caller_stderr.cpp": [],  # it creates no file: see scripts/test_keeper_messages.py
}

KINDS = {
    "file": lambda path, _: path.write_text("precious\n"),
    "hard link": lambda path, other: os.link(other, path),
    "symbolic link": lambda path, other: path.symlink_to(other.name),
    "FIFO": lambda path, _: os.mkfifo(path),
    "directory": lambda path, _: path.mkdir(),
}


def rows(table):
    return [row for some in table.values() for row in some]


def shell(user, script, **options):
    done = user.start_program("sh", "-ec", script, **options)
    assert done.wait() == 0, done.err
    return done.out


def start_afresh(host):
    shell(host.root, f"cd /var/lib/work; rm -rf group here home* o a {ALL} {ACCOUNTS};"
                     f"install -d -o {NOBODY} -g {NOBODY} -m 2775 group")


def facts(path):
    info = path.lstat()
    return info.st_ino, info.st_uid, info.st_mode, stat.S_ISREG(info.st_mode) and path.read_bytes()


@pytest.mark.parametrize("who, script, path, owner, mode", rows(MADE))
def test_what_it_makes(host, who, script, path, owner, mode):
    (host.work / "look").write_text(f"#!/bin/sh\nstat -c '%u %a' {path}\n")
    (host.work / "look").chmod(0o755)
    for umask in UMASKS:
        start_afresh(host)
        wanted = mode(umask) if callable(mode) else mode
        assert shell(getattr(host, who), script, umask=umask) == f"{owner} {wanted:o}\n", oct(umask)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("place, script", rows(IN_THE_WAY))
def test_what_is_in_its_way(host, place, script, kind):
    path = host.path(os.path.join("/var/lib/work", place))
    other = path.with_name("other")
    for umask in UMASKS:
        start_afresh(host)
        path.parent.mkdir()
        other.write_text("precious\n")
        KINDS[kind](path, other)
        os.lchown(path, DAEMON, DAEMON)
        before = facts(path), facts(other)
        shell(host.root, script, umask=umask)
        assert (facts(path), facts(other)) == before, oct(umask)


def test_root_puts_aside_what_has_the_name_of_a_lock_for_all(host):
    shell(host.nobody, f"klock run n true; echo precious > {ALL}/klock:n.lock")
    shell(host.root, "klock run n true")
    assert [path.read_text() for path in host.common.iterdir()] == ["precious\n"]


def test_the_mark_of_another_user_does_not_count_in_ones_own_directory(host):
    shell(host.nobody, "klock run --once k n true")
    shell(host.root, f"chown {DAEMON} {STATE}/once/*; chmod 644 {STATE}/once/*")
    assert shell(host.nobody, "klock run --once k n echo ran") == "ran\n"


def test_an_expired_mark_of_another_user_in_a_sticky_directory(host):
    shell(host.root, "mkdir -m 1777 here")
    shell(host.daemon, f"""{HERE} --once k n true; sed -i 's/"until_ms":[0-9]*/"until_ms":1/' here/*.once""")
    assert shell(host.nobody, f"{HERE} --once k n echo ran; {HERE} --once k n echo again") == "ran\n"


def test_doctor_names_wrong_modes(host):
    start_afresh(host)
    shell(host.nobody, f"klock run n true; chmod 777 {STATE}; {GROUP} n true; chmod 600 group/new/events.log")
    assert "chmod 700" in host.nobody.run("doctor").out
    assert "chmod g+rw" in host.nobody.run("doctor", "--url", "local:/var/lib/work/group/new").out
