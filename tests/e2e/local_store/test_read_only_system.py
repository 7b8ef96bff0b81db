# SPDX-License-Identifier: MIT
"""The default store in a service with ProtectSystem=strict or DynamicUser=yes. Mounts do what systemd would do."""
import copy
import json
import os
import pathlib

import pytest
from support.accounts import ACCOUNTS, account, does, rows
from support.hosts import become
from support.mounts import after_mounts
from support.runner import NOBODY, let_go
from support.users import gets, shell

UNIT = pathlib.Path(__file__).parents[3] / "packaging/examples/klock-hardened.service"
COMMON = "/run/lock/klock.all"
DYNAMIC = 61234  # in systemd's range for such users, who have no name and no home


def service(host, uid, *writable, env=()):
    """klock as that user, to whom the directories of klock are read-only, except those that are `writable`."""
    mounts = [f"mount --bind {path} {path}" for path in writable]
    mounts += [f"mount -o remount,bind,ro {path}" for path in ("/run/lock", "/var/lib")]
    inside = copy.copy(host.root)
    inside.through = [*host.root.through, "unshare", "--mount", "sh", "-ec", "; ".join([*mounts, 'exec "$@"']), "sh", *become(uid)]
    inside.env = {**{name: value for name, value in host.root.env.items() if name != "HOME"}, **dict(env)}
    return inside


def dynamic_service(host, private, *writable, env, uid=DYNAMIC):
    """Only root may enter /var/lib/private, so systemd gives the service a copy that has only its own directory."""
    inside = service(host, uid, private, *writable, env=env)
    hide = f"mount --bind {private} /mnt; mount -t tmpfs -o mode=755 none /var/lib/private; mkdir {private}; mount --move /mnt {private}"
    inside.through[len(host.root.through):len(host.root.through)] = ["unshare", "--mount", "sh", "-ec", hide + '; exec "$@"', "sh"]
    return inside


def settings(name):
    return [line.split("=", 1)[1] for line in UNIT.read_text().splitlines() if line.startswith(name + "=")]


def setting(name):
    (value,) = settings(name)
    return value


@pytest.mark.parametrize("user, uid", [("root", 0), ("nobody", NOBODY)])
def test_a_service_and_its_user_outside_exclude_each_other(host, user, uid):
    outside, inside = getattr(host, user), service(host, uid, COMMON)
    shell(host.root, f"install -d -m 1777 {COMMON}")
    holder = outside.hold("n")
    assert not gets(inside)
    let_go(holder)
    holder = inside.hold("n")
    assert not gets(outside)
    assert outside.run("force-release", "--yes", "n").status == 0
    assert holder.wait() == 79


@pytest.mark.parametrize("uid", [0, NOBODY])
@pytest.mark.parametrize("used_before", [False, True])
def test_without_a_writable_path_the_advice_works(host, uid, used_before):
    shell(host.root, f"install -d -m 1777 {COMMON}")
    if used_before:
        assert gets(host.nobody) and gets(host.root)
    refused = service(host, uid).run("run", "n", "true")
    assert refused.status == 77 and f"ReadWritePaths={COMMON}" in refused.err and "install -d" not in refused.err
    assert gets(service(host, uid, COMMON))


def test_a_service_that_cannot_exclude_other_users_is_told_how(host):
    assert gets(host.root)
    done = service(host, 0, "/run/lock/klock").run("run", "n", "true")
    assert done.status == 0 and "other users are not excluded" in done.err and f"ReadWritePaths={COMMON}" in done.err
    findings = json.loads(service(host, 0, "/run/lock/klock").run("doctor", "--json").out)
    (finding,) = [one for one in findings if "other users are not excluded" in json.dumps(one)]
    assert f"ReadWritePaths={COMMON}" in finding["remedy"]


def test_the_hardened_unit(host):
    state = "/var/lib/" + setting("StateDirectory")
    private = "/var/lib/private/" + setting("StateDirectory")  # where systemd keeps it for a dynamic user
    shell(host.root, f"install -d -m 1777 {COMMON} {ACCOUNTS}; install -d -m 700 /var/lib/private; install -d -o {DYNAMIC} {private};"
                     f"ln -s {private} {state}")
    inside = dynamic_service(host, private, *(path.lstrip("-") for path in settings("ReadWritePaths")), env=[setting("Environment").split("=")])
    _, *words, _ = setting("ExecStart").split()
    name = words[-2]
    holder = host.nobody.hold(name)
    assert inside.run(*words, "true").status == int(setting("SuccessExitStatus"))
    let_go(holder)
    for printed in "ran\n", "":
        done = inside.run("run", "--once", "today", *words[1:], "echo", "ran")
        assert (done.status, done.out, done.err) == (0, printed, "")
    assert "released" in inside.run("log", name).out
    assert os.listdir(host.path(private)) == ["klock"]
    assert rows(host.root)[f"uid {DYNAMIC}", name] == "ok"
    does(host.root, "pause", name, "--for", "1h")
    assert inside.run(*words, "false").status == int(setting("SuccessExitStatus"))
    does(host.root, "resume", name)
    # systemd may choose another user for the next start.
    shell(host.root, f"chown -R {DYNAMIC + 1} {private}")
    does(dynamic_service(host, private, COMMON, ACCOUNTS, env=[setting("Environment").split("=")], uid=DYNAMIC + 1), *words, "false", status=1)
    listed = does(host.root, "jobs", "--failed")
    assert f"uid {DYNAMIC + 1}" in listed.out and listed.err == ""


def test_a_service_that_may_not_write_to_its_users_private_directory_uses_its_own(host):
    shell(host.root, f"install -d -m 1777 {COMMON} {ACCOUNTS}; install -d -o 7301 /var/lib/state")
    does(account(host, 7301), "run", "n", "true")
    inside = service(host, 7301, COMMON, "/var/lib/state", env=[("XDG_STATE_HOME", "/var/lib/state")])
    assert [does(inside, "run", "--once", "today", "n", "echo", "ran").out for _ in range(2)] == ["ran\n", ""]


def test_a_service_that_may_not_announce_its_directory_runs_as_an_island(host):
    shell(host.root, f"install -d -m 1777 {COMMON} {ACCOUNTS}; install -d -o {DYNAMIC} /var/lib/state")
    inside = service(host, DYNAMIC, COMMON, "/var/lib/state", env=[("XDG_STATE_HOME", "/var/lib/state")])
    for printed in "ran\n", "":
        done = does(inside, "run", "--expect", "1h", "--once", "today", "n", "echo", "ran")
        assert (done.out, done.err) == (printed, "")
    assert rows(host.root) == {} and f"ReadWritePaths=-{ACCOUNTS}" in does(inside, "doctor").out
    assert f"ReadWritePaths=-{ACCOUNTS}" in does(service(host, DYNAMIC, COMMON), "run", "--once", "today", "n", "true", status=77).err


@pytest.mark.parametrize("source, directory, is_private", [("systemd-private-1f-job.service-Ab", "/var/tmp/locks", True),
                                                      ("systemd-private-1f-job.service-Ab", "{}/locks", False),
                                                      ("shared", "/var/tmp/locks", False)])
def test_a_store_in_the_private_tmp_of_a_service_is_refused(on_local, tmp_path, source, directory, is_private):
    (tmp_path / source / "tmp").mkdir(parents=True)
    on_local.through = after_mounts(f"mount --bind {tmp_path / source}/tmp /var/tmp")
    env = {"INVOCATION_ID": "1f", "KLOCK_URL": "local:" + directory.format(tmp_path)}
    for words, count in (("run", "--also", "m", "n", "true"), is_private), (("list",), is_private), (("flock", "f", "true"), 0):
        done = on_local.run(*words, env=env)
        assert (done.status, done.err.count("PrivateTmp"), done.err.count("\n")) == (78 * count, count, count)


@pytest.mark.parametrize("variables, warns", [([("INVOCATION_ID", "1f")], True), ([], False)], ids=["service", "container"])
def test_a_service_that_cannot_create_the_common_directory_is_told(host, variables, warns):
    shell(host.root, f"install -d -m 700 -o {NOBODY} runtime")
    runtime = "/var/lib/work/runtime"
    done = service(host, NOBODY, runtime, env=[("XDG_RUNTIME_DIR", runtime), *variables]).run("run", "n", "true")
    assert (done.status, "other users are not excluded" in done.err, bool(done.err)) == (0, warns, warns)


@pytest.mark.parametrize("init, mount, setting", [
    ("systemd", "mount -t tmpfs none /run", "TemporaryFileSystem"), ("tini", "mount -t tmpfs none /run", ""), ("systemd", ":", ""),
    ("systemd", "mkdir -p run/systemd/inaccessible/dir; mount --bind run/systemd/inaccessible/dir /run/lock", "InaccessiblePaths")])
def test_a_service_whose_sandbox_hides_the_default_store_is_refused(host, init, mount, setting):
    (host.work / init).symlink_to("/bin/sh")
    unit = f"unshare --mount sh -c '{mount}; INVOCATION_ID=1f klock run n true'; exit $?"
    done = host.root.start_program("unshare", "--pid", "--fork", "--mount-proc", init, "-c", unit)
    assert (done.wait(), f"with {setting}, the store excludes nobody" in done.err, bool(done.err)) == (78 * bool(setting), bool(setting), bool(setting))
