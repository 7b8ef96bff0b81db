# SPDX-License-Identifier: MIT
"""What a user plants neither hangs root's commands, nor lets them show or change more than that user could."""
import shutil

import pytest
from support import each
from support.accounts import ACCOUNTS, account, announced, does, rows, state_of, with_env
from support.hosts import DAEMON
from support.runner import NOBODY
from support.users import gets, shell

STATE = state_of(DAEMON)
ENTRY = f"{ACCOUNTS}/{DAEMON}"
PLANTS = {
    "links to root's files": "for f in statistics.jobs *.report once/*; do ln -sf /var/lib/klock/$f $f; done",
    "a link to root's marks": "rm -r once; ln -s /var/lib/klock/once once",
    "a link to root's directory": f"rm -r {STATE}; ln -s /var/lib/klock {STATE}",
    "a link to a user's directory": f"rm -r {STATE}; ln -s {state_of(NOBODY)} {STATE}",
    "a link to a file of root's group": "ln -sf /var/lib/group/statistics.jobs .; rm -r once; ln -s /var/lib/group/once once",
    "a loop": f"rm -r {STATE}; ln -s klock {STATE}",
    "FIFOs": "for f in statistics.jobs *.report once/*; do rm $f; mkfifo $f; done",
    "a FIFO for the directory": f"rm -r {STATE}; mkfifo {STATE}",
    "huge files": "truncate -s 1T statistics.jobs *.report once/*",
    "countless jobs": r"""line=$(grep -m1 . statistics.jobs | cut -f4-)
                          seq 100000 | sed "s|.*|job\tklock:\t&\t$line|" >>statistics.jobs""",
    "locked files": "flock statistics.jobs sh -c 'sleep 100 >/dev/null 2>&1 & echo $! >/var/lib/work/locker'",
    "announcements of others' directories": f"cd {ENTRY}; ln -s /var/lib/klock a; ln -s {state_of(NOBODY)} b; ln -s /proc/1/root c; mkfifo d",
    "countless announcements": f"cd {ENTRY}; for i in $(seq 300); do ln -s {STATE} $i; done",
    "a link for the expected jobs": f"cd {ENTRY}; for f in *.expected; do rm -r $f; ln -s ../{NOBODY}/$EXPECTED $f; done; rm -r {STATE}",
    "a link for the entry": f"rm -r {ENTRY}; ln -s 0 {ENTRY}",
    "a FIFO for the entry": f"rm -r {ENTRY}; mkfifo {ENTRY}",
}


def contents(host):
    tops = "/var/lib/klock/once", "/var/lib/group", state_of(NOBODY), f"{ACCOUNTS}/{NOBODY}"
    found = {path: path.is_file() and path.read_bytes() for top in tops for path in host.path(top).rglob("*")}
    return found, sorted(path.name for path in host.path("/var/lib/klock").glob("*.report"))


@pytest.mark.every_case
@pytest.mark.parametrize("plant", PLANTS.values(), ids=PLANTS)
def test_roots_commands_show_and_change_nothing_of_others(host, plant):
    root = host.root
    for user in root, host.nobody, host.daemon:
        secret = "harmless" if user is host.daemon else "s3cret"
        assert each.run(user, ["done", secret], "--expect", "1h", "-c", 'test "$1" = done').status == 123
        does(user, "run", secret, "true")
    shell(root, "cp -a /var/lib/klock /var/lib/group; chmod -R g+rwX /var/lib/group")
    (expected,) = host.path(f"{ACCOUNTS}/{NOBODY}").glob("*.expected")
    shell(host.daemon, f"cd {STATE}; EXPECTED={expected.name}; {plant}")
    before = contents(host)
    try:
        for words in ["jobs"], ["jobs", "--failed"], ["jobs", "--json"], ["jobs", "--check", "--failed"], ["jobs", "--forget", "--failed", "n"], \
                ["jobs", "--forget", "n"], ["jobs", "--forget", "s3cret"]:
            done = root.run(*words, "--user", "daemon")
            assert done.status in (0, 1, 71) and "s3cret" not in done.out, (words, done.err)
        assert {job: state for job, state in rows(root).items() if job[0] != "daemon"} == \
            {(None, "n"): "failed", (None, "s3cret"): "ok", ("nobody", "n"): "failed", ("nobody", "s3cret"): "ok"}
        assert root.run("status", "n").status == 1 and each.drain(root).status == 1
        assert contents(host) == before
        assert does(with_env(root, SUDO_USER="admin"), "run", "--once", "new", "m", "echo", "ran").out == "ran\n"
        does(root, "pause", "*", "--for", "1h", "-w", "1m")
        assert not gets(host.nobody)
    finally:
        shell(root, "test ! -e locker || kill $(cat locker)")


def test_a_forged_record_lets_roots_pause_reach_no_other_lock(host):
    does(host.root, "run", "backup", "true")
    does(host.daemon, "run", "--key", "klock:backup", "hourly", "true")
    for argument in "hourly", "h*":
        does(host.root, "pause", argument, "--for", "1h")
    does(host.root, "run", "-n", "backup", "true")


SQUATS = {"directory": "mkdir -m 777 {0}; touch {0}/x", "empty directory": "mkdir {0}", "link": "ln -s /var/lib/work {0}", "FIFO": "mkfifo {0}",
          "file of root": "mv gift/file {0}"}


@pytest.mark.every_case
@pytest.mark.parametrize("squat", SQUATS)
@pytest.mark.parametrize("home", ["/usr", "/var/lib/work/home"])
def test_another_users_entry_gives_a_refusal_until_roots_next_run(host, squat, home):
    does(host.root, "run", "first", "true")
    shell(host.root, f"install -d -o {DAEMON} gift; touch gift/file")
    entry, web = f"{ACCOUNTS}/7301", account(host, 7301, home)
    shell(host.daemon, SQUATS[squat].format(entry))
    refused = does(web, "run", "--once", "k", "n", "echo", "ran", status=77)
    assert refused.out == "" and entry in refused.err
    plain = does(web, "run", "n", "echo", "ran")
    assert plain.out == "ran\n" and entry in plain.err and entry in web.run("doctor").out
    does(host.root, "run", "any", "true")
    assert does(web, "run", "--once", "k", "n", "echo", "ran").out == "ran\n" and len(announced(host, 7301)) == 1


def test_an_entry_that_others_can_write_to_is_not_used(host):
    does(host.root, "run", "first", "true")
    shell(host.root, f"install -d -o 7301 -m 777 {ACCOUNTS}/7301")
    assert "mode 0700" in does(account(host, 7301), "run", "--once", "k", "n", "true", status=77).err


def test_whoever_creates_roots_entry_first_can_neither_refuse_its_job_nor_pause_others(host):
    shell(host.root, f"install -d -m 1777 {ACCOUNTS}")
    does(host.daemon, "pause", "n", "--for", "1h")
    shutil.copytree(host.path(f"{STATE}/once"), host.path(f"{ACCOUNTS}/0/once"))
    shell(host.root, f"chown -R {DAEMON} {ACCOUNTS}/0; chmod -R a+rX {ACCOUNTS}/0")
    assert gets(host.nobody)
    done = does(host.root, "run", "--job", "own", "--once", "k", "n", "echo", "ran")
    assert (done.out, done.err) == ("ran\n", "")
    does(host.root, "pause", "n", "--for", "1h")
    assert not gets(host.nobody)
