# SPDX-License-Identifier: MIT
"""A valid name, key, path, duration or command is taken as it stands, without comment and without further requests."""
import os
import pathlib
import shlex

import pytest
from support import shells
from support.mounts import after_mounts

NAMES = ["php", "node", "ssh", "time", "gdrive:", ":99", "video:Zx3kQ9aB1c_", "backup-.config", "fsck_", "tile_12,34",
         "build-null", '"job"', "$JOB", "gpu:*", "klock:n", "./update.sh", "db\u2011backup"]


def test_names(on_redis, client):
    os.symlink("/bin/true", f"{on_redis.directory}/update.sh")
    for name in NAMES:
        for words, status in ((("run", name, "./update.sh"), 0), (("run", "--", name, "true"), 0), (("status", name), 1),
                              (("wait", name), 0), (("list", name), 0), (("acquire", "--for", "1h", name), 0)):
            done = on_redis.run(*words)
            assert (done.status, done.err) == (status, ""), words
        assert client.exists("klock:" + name)


@pytest.mark.parametrize("line", [
    "run --once 2026-12 n true", "run --once daily n true", "run --once %F n true", "run --once -n n true", "run --also a,b n true",
    "run --key lock: n true", "run --prefix '' n true", "run --prefix null: n true", "run --one-of 4 n true", "run -m -n n true",
    "run --ttl 10000 --max-hold P5M -w 0600 n true", "run -s 2 true", "run -- sudo true", "run bash -c true", "run n -c ''",
    "run --unless 'test -f $OUT' n true", "flock '${F} ' true", "log --since 2200", "log --since 22:00-06:00"])
def test_options_and_commands(on_local, line):
    done = on_local.run(*shlex.split(line))
    assert (done.status, done.err) == (0, "")


def test_a_lock_file_below_a_link(on_redis):
    for link, target in ("ci", "disk/builds"), ("data", "nfs/192.0.2.5/data"), ("app", "app-data"), ("current", "releases/12"):
        os.makedirs(f"{on_redis.directory}/{target}")
        os.symlink(target, f"{on_redis.directory}/{link}")
        for directory in link, target:
            done = on_redis.run("flock", "-n", f"{on_redis.directory}/{directory}/job.lock", "printenv", "KLOCK_NAME")
            assert (done.status, done.out, done.err) == (0, f"flock:{on_redis.directory}/{target}/job.lock\n", "")


def test_a_second_configuration_file_and_a_script_s_own_variables(make_klock, tmp_path):
    klock = make_klock()
    for path in tmp_path / "upper/klock/cluster.toml", pathlib.Path(klock.env["HOME"], ".klock.toml"):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'url = "unix://{tmp_path}/none"\n')
    (tmp_path / "scratch").mkdir()
    klock.through = after_mounts(f"mount -t overlay -o lowerdir=/etc,upperdir={tmp_path}/upper,workdir={tmp_path}/scratch none /etc")
    for subcommand in "flock", "run":
        done = klock.run(subcommand, tmp_path.name, "true", env={"KLOCK_TIMEOUT": "5", "KLOCK_ONCE": "1", "KLOCK_DB": "1"})
        assert (done.status, done.err) == (0, "")


def test_a_nested_run_joins_although_the_prefix_was_unset(on_redis):
    done = shells.run(on_redis, "KLOCK_PREFIX=stage: klock run n -c 'unset KLOCK_PREFIX; klock run -n n klock status --json n'")
    assert (done.status, done.err) == (0, "") and '"stage:n"' in done.out


def test_no_name_costs_another_connection(on_redis, client):
    def connections(*words):
        before = client.info("stats")["total_connections_received"]
        assert on_redis.run("run", *words, "--", "true").status == 0
        return client.info("stats")["total_connections_received"] - before

    usual = connections("n")
    for words in ["a,b"], ["gpu:0-3"], ["klock:n"], ["/run/lock/job"], ["--prefix", "", "n"]:
        assert connections(*words) == usual, words
