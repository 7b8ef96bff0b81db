# SPDX-License-Identifier: MIT
"""Each remedy, carried out as klock prints it, ends its finding and costs the application neither data nor rights."""
import json
import os
import pathlib
import re
import shlex
import subprocess

import pytest
import redis as redis_py
from support import shells
from support.clusters import SLOTS, Cluster
from support.doctor import examine, severities
from support.ports import free_port
from support.proc import SLOW, wait_until
from support.runner import NOBODY
from support.sentinels import Sentinels
from support.servers import RedisServer

pytestmark = pytest.mark.deep

MANUALS = pathlib.Path(__file__).parents[3] / "man"
APPLICATION = "user app on >app ~app:* &app:* +@read +@write +@pubsub"


class Configured(RedisServer):
    """A server that is started from its configuration file alone, and has an application with a user and data."""

    def __init__(self, directory, lines, aclfile):
        directory.mkdir()
        port, self.config = free_port(), directory / "redis.conf"
        (directory / "users.acl").write_text(APPLICATION + "\n")
        self.config.write_text("\n".join([f"port {port}", "bind 127.0.0.1", f"dir {directory}", "logfile redis.log",
                                          "repl-diskless-sync-delay 0", *lines,
                                          f"aclfile {directory}/users.acl" if aclfile else APPLICATION]) + "\n")
        super().__init__(directory, port=port)
        if self.client().role()[0] == "master":
            self.client().set("app:data", "precious")

    def start(self):
        self.popen = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "redis-server", self.config], stdin=subprocess.DEVNULL)
        wait_until(self._answers, timeout=10, what="redis-server answers")

    def restart(self):
        """As systemctl does."""
        self.popen.terminate()
        self.popen.wait(20 * SLOW)
        self.start()

    def serves_the_application(self):
        application = self.client(username="app", password="app")
        application.publish("app:news", "")
        return application.get("app:data") == "precious" and application.set("app:more", "x")


@pytest.fixture
def configured(tmp_path, make_klock):
    """configured(*lines) -> Configured."""
    made = []

    def make(*lines, aclfile=False):
        made.append(Configured(tmp_path / f"server{len(made)}", lines, aclfile))
        return made[-1]

    yield make
    for server in made:
        server.kill()


def carry_out(remedy, *servers):
    """The server's commands and the waits in `remedy`, in their order."""
    steps = re.findall(r"CONFIG SET \S+ [^ ;]+|ACL SETUSER [^;]+|shows [^;]+|then CONFIG REWRITE(?:, or ACL SAVE)?", remedy)
    assert steps, remedy
    for server in servers:
        client = server.client()
        for step in steps:
            if step.startswith("shows"):
                wanted = set(re.findall(r"\w+:\w+", step))
                wait_until(lambda: wanted <= {f"{name}:{value}" for name, value in client.info("persistence").items()},
                           timeout=30, what=step)
                continue
            if step.startswith("then"):
                step = "ACL SAVE" if "ACL SAVE" in step and client.config_get("aclfile")["aclfile"] else "CONFIG REWRITE"
            assert redis_cli(server, step) == "OK", step


def redis_cli(server, line):
    return subprocess.run(["redis-cli", "-p", str(server.port)], input=line, capture_output=True, text=True,
                          check=True).stdout.strip()


def once(klock):
    """Whether the job that may run only once has run now."""
    done = klock.run("run", "--once", "k", "n", "echo", "ran")
    assert done.status == 0, done.err
    return done.out == "ran\n"


def findings(klock, subject):
    return [one for one in json.loads(klock.run("doctor", "--json").out) if one["subject"] == subject]


def await_replicas(master, count):
    def online():
        info = master.client().info("replication")
        return sum(info[f"slave{number}"]["state"] == "online" for number in range(info["connected_slaves"]))

    wait_until(lambda: online() == count and master.client().wait(count, 100) == count, timeout=30, what="replicas in step")


@pytest.mark.parametrize("lines, subject", [
    (["save 3600 1"], "persistence"),
    (['save ""', "rdb-key-save-delay 100000"], "persistence"),
    (['save ""', "appendfsync no"], "persistence"),
    (["appendonly yes", "appendfsync no"], "persistence"),
    (["maxmemory-policy allkeys-lru"], "eviction"),
    (["maxmemory-policy volatile-lru", "maxmemory 100mb"], "eviction"),
])
def test_settings(configured, make_klock, lines, subject):
    server = configured(*lines)
    klock = make_klock(server.url)
    assert once(klock)
    carry_out(examine(klock)[subject]["remedy"], server)
    assert examine(klock)[subject]["severity"] == "ok"
    server.restart()
    assert examine(klock)[subject]["severity"] == "ok" and server.serves_the_application() and not once(klock)


def test_an_append_only_file_is_not_ok_before_it_is_complete(configured, make_klock):
    server = configured("rdb-key-save-delay 60000000")
    server.client().config_set("appendonly", "yes")
    finding = examine(make_klock(server.url))["persistence"]
    server.client().config_set("appendonly", "no")  # ends the child that writes it
    assert finding["severity"] == "warning" and "not complete" in finding["what"]


def test_a_server_without_a_configuration_file(make_klock, redis, client):
    klock = make_klock(redis.url)
    assert once(klock)
    remedy = examine(klock)["persistence"]["remedy"]
    carry_out(remedy, redis)
    redis.options += tuple(re.search(r"add (.*) to its command line", remedy)[1].split())
    redis.restart()
    assert examine(klock)["persistence"]["severity"] == "ok" and not once(klock)


def run_from_manual(name, port, **replacements):
    script = re.search(rf"^```sh remedy:{name}\n((?:.*\n)+?)```", (MANUALS / "klock-redis.7.md").read_text(), re.M)[1]
    script = script.replace("redis-cli", f"redis-cli -p {port}")
    for old, new in replacements.items():
        script = script.replace(old, new)
    assert set(subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=True).stdout.split()) == {"OK"}


def test_the_manuals_way_to_an_append_only_file(configured, make_klock):
    server = configured('save ""', "rdb-key-save-delay 50000")
    klock = make_klock(server.url)
    assert once(klock)
    run_from_manual("appendonly", server.port)
    server.restart()
    assert server.serves_the_application() and not once(klock)


def test_a_cache_keeps_evicting_and_the_locks_move(configured, make_klock):
    cache, own = configured("maxmemory-policy allkeys-lru", "maxmemory 3mb"), configured()
    for number in range(60):
        cache.client().set(f"app:{number}", "x" * 50_000)
    klock = make_klock(cache.url)
    cache.client().config_set("maxmemory", "30mb")  # the cache has evicted keys, but must keep the mark
    klock.env["KLOCK_ALLOW_EVICTION"] = "true"
    assert once(klock)
    del klock.env["KLOCK_ALLOW_EVICTION"]
    remedy = examine(klock)["eviction"]["remedy"]
    assert "CONFIG SET" not in remedy and "klock-redis(7)" in remedy
    move = klock.start_program("sh", "-c", '"$0" pause "*" --for 1h && "$0" dump | "$0" restore --url $1 && "$0" resume --url $1 "*"', klock.path, own.url)
    assert move.wait() == 0, move.err
    assert not once(make_klock(own.url))


def test_full_memory(configured, make_klock):
    server = configured()
    klock = make_klock(server.url)
    assert once(klock)
    server.client().config_set("maxmemory", server.client().info("memory")["used_memory"] - 100_000)
    carry_out(examine(klock)["memory"]["remedy"], server)
    assert server.serves_the_application()
    server.restart()
    assert examine(klock)["memory"]["severity"] == "ok" and server.serves_the_application() and not once(klock)


@pytest.mark.parametrize("settings", [{}, {"min-replicas-to-write": 1, "min-replicas-max-lag": 0}])
def test_min_replicas_is_advised_only_with_a_spare_replica(configured, make_klock, settings):
    master = configured()
    klock, servers = make_klock(master.url), [master]
    assert once(klock)
    for count in (1, 2):
        servers.append(configured(f"replicaof 127.0.0.1 {master.port}"))
        for server in servers:
            for name, value in settings.items():
                server.client().config_set(name, value)
        await_replicas(master, count)
        remedy = examine(klock)["min-replicas"]["remedy"]
        assert ("CONFIG SET" in remedy) == (count == 2), remedy
    assert "replicas too" in remedy
    carry_out(remedy, *servers)
    assert examine(klock)["min-replicas"]["severity"] == "ok"
    _, successor, spare = servers
    master.kill()
    successor.client().replicaof("no", "one")
    spare.client().replicaof("127.0.0.1", successor.port)
    await_replicas(successor, 1)
    klock = make_klock(successor.url)
    wait_until(lambda: examine(klock)["writes"]["severity"] == "ok", what="the spare replica counts")
    assert examine(klock)["min-replicas"]["what"] == "min-replicas-to-write 1"
    assert successor.serves_the_application() and not once(klock)


def test_the_successor_has_the_append_only_file(tmp_path, make_klock):
    site = Sentinels(tmp_path)
    try:
        klock = make_klock(site.url)
        assert once(klock)
        remedy = examine(klock)["persistence"]["remedy"]
        assert "replicas too" in remedy
        carry_out(remedy, *site.servers)
        site.await_replicas(site.servers[0])
        site.servers[0].kill()
        site.await_failover(site.servers[0])
        assert examine(klock)["persistence"]["severity"] == "ok" and not once(klock)
    finally:
        site.end()


def test_a_redlock_server_that_saves_every_write(configured, make_klock):
    servers = [configured('save ""') for _ in range(3)]
    klock = make_klock("redlock://" + ",".join(f"127.0.0.1:{server.port}" for server in servers))
    klock.env["KLOCK_TTL"] = "1h"
    carry_out(findings(klock, "restart")[0]["remedy"], *servers)
    for server in servers:
        server.restart()
        assert server.serves_the_application()
    assert [one["severity"] for one in findings(klock, "restart")] == ["ok"]


@pytest.mark.parametrize("aclfile, prefix", [(False, "klock:"), (True, "klock:"), (False, "NAME'[1]*")])
def test_the_rights_of_the_applications_own_user(configured, make_klock, aclfile, prefix):
    server = configured(aclfile=aclfile)
    server.client().set("secret", "x")
    klock = make_klock(f"redis://app:app@127.0.0.1:{server.port}")
    klock.env["KLOCK_PREFIX"] = prefix
    for finding in examine(klock).values():
        if "ACL SETUSER" in (finding["remedy"] or ""):
            carry_out(finding["remedy"], server)
    server.restart()
    found = examine(klock)
    assert severities(found, "unknown", "warning", "danger").keys() == {"persistence", "restart"}, found
    assert once(klock) and not once(klock) and server.serves_the_application()
    assert "released" in klock.run("log").out and json.loads(klock.run("stats", "--json").out)
    assert sorted(server.client().acl_users()) == ["app", "default"]
    with pytest.raises(redis_py.ResponseError):
        server.client(username="app", password="app").get("secret")


def test_a_user_without_any_right_is_told_to_look_again(configured, make_klock):
    server = configured("user job on >job resetchannels")
    klock = make_klock(f"redis://job:job@127.0.0.1:{server.port}")
    for last in (False, True):
        remedies = [one["remedy"] for one in examine(klock).values() if "ACL SETUSER" in (one["remedy"] or "")]
        assert any("doctor again" in remedy for remedy in remedies) != last
        for remedy in remedies:
            carry_out(remedy, server)
    assert "ACL" not in klock.run("doctor").out and once(klock)
    assert "released" in klock.run("log").out and json.loads(klock.run("stats", "--json").out)


def test_a_cluster_gets_its_slots_and_a_replica(tmp_path, make_klock, make_redis):
    site = Cluster(tmp_path, 1, False)
    try:
        master, klock = site.servers[0], make_klock(site.url)
        assert once(klock)

        def follow(**replacements):
            command = re.search(r"redis-cli .*", findings(klock, "cluster")[0]["remedy"])[0]
            subprocess.run([replacements.get(word, word) for word in command.split()], input=b"yes\n", check=True)

        master.client().execute_command("CLUSTER", "DELSLOTS", SLOTS - 1)
        follow()
        wait_until(site.is_whole, timeout=20, what="the Cluster is up")
        empty = make_redis("--cluster-enabled", "yes", "--cluster-port", str(free_port()))
        follow(**{"NEW_HOST:PORT": f"127.0.0.1:{empty.port}"})
        wait_until(lambda: findings(klock, "cluster")[0]["severity"] == "ok", timeout=30, what="the replica counts")
        assert findings(klock, "min-replicas")[0]["remedy"] is None, "it would stop all writes after a failover"
        assert not once(klock)
    finally:
        site.end()


@pytest.mark.parametrize("mode", ["777", "775"])
def test_the_mode_of_a_shared_directory(host, mode):
    url = ("--url", "local:/var/lib/work/our locks")
    directory = host.work / "our locks"
    directory.mkdir()
    os.chown(directory, NOBODY, 1)
    directory.chmod(int(mode, 8))
    assert host.nobody.run("run", *url, "--once", "k", "n", "true").status == 0
    for _ in range(3):  # the directory, the mode of its files, and their group
        for finding in json.loads(host.nobody.run("doctor", *url, "--json").out):
            assert not finding["remedy"] or shells.finish(shells.start(host.root, finding["remedy"])) == 0
    for user in (host.nobody, host.daemon):
        assert user.run("doctor", *url).status == 0
        done = user.run("run", *url, "--once", "k", "n", "echo", "ran")
        assert (done.status, done.out) == (0, "")


def test_a_link_in_place_of_the_common_directory_is_not_followed(host):
    host.common.symlink_to("/var/lib")
    (finding,) = findings(host.daemon, "other users")
    assert finding["remedy"] == "as root, run any job with klock once"
    assert host.root.run("run", "n", "true").status == 0
    assert findings(host.daemon, "other users")[0]["severity"] == "ok"


def test_the_marks_in_another_users_home_are_left_alone(host):
    assert once(host.nobody)
    host.daemon.env["HOME"], own = host.nobody.env["HOME"], host.daemon.env["HOME"]
    subprocess.run(["chmod", "-R", "a+rX", host.path(host.nobody.env["HOME"])], check=True)
    remedy = findings(host.daemon, "marks")[0]["remedy"]
    assert remedy.startswith("set HOME") and "remove" not in remedy
    host.daemon.env["HOME"] = own
    assert findings(host.daemon, "marks") == [] and not once(host.nobody)


@pytest.mark.parametrize("choice", [0, 1])
def test_a_password_that_others_can_read(make_klock, make_redis, tmp_path, choice):
    server, path = make_redis("--requirepass", "pw"), tmp_path / "our klock.toml"
    path.write_text(f'url = "redis://:pw@127.0.0.1:{server.port}"\n')
    path.chmod(0o644)
    klock = make_klock()
    klock.env["KLOCK_CONFIG"] = str(path)
    command = re.findall(r": (ch[^;]+)", examine(klock)["password"]["remedy"])[choice]
    subprocess.run(command.replace("GROUP", shlex.quote(str(os.getgid()))), shell=True, check=True)
    assert "password" not in examine(klock) and "warning" not in klock.run("run", "-v", "n", "true").err
