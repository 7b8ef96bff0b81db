# SPDX-License-Identifier: MIT
"""Each version of Redis and Valkey has its own words for rights, and for what goes wrong in a script. `tests/run deep` tries
all of them."""
import pytest
from support.rights import rights, take_part


def user_of(redis, *granted):
    """The URL of a user with these rights on klock's keys and channels, as klock-redis(7) has them for this version."""
    client = redis.client()
    channels = [] if client.info()["redis_version"].startswith("6.0") else ["resetchannels", "&{klock:*"]
    client.execute_command("ACL", "SETUSER", "job", "on", ">pw", "~klock:*", "~{klock:*", *channels, *granted)
    return f"redis://job:pw@127.0.0.1:{redis.port}"


def test_the_rights_of_the_manual(make_klock, redis):
    klock = make_klock(user_of(redis, *rights("lock", "channels", "log", "read")))
    take_part(klock)
    doctor = klock.run("doctor").out
    assert "all that locks need" in doctor and "DANGER" not in doctor


def test_the_rights_of_the_manual_without_scripts(make_klock, redis):
    klock = make_klock(user_of(redis, *rights("plain")))
    holder = klock.hold("n")
    assert klock.run("run", "-n", "n", "true").status == 75
    holder.popen.terminate()
    assert klock.run("run", "n", "echo", "ran").out == "ran\n"


@pytest.mark.parametrize("command", "time type get set del exists pexpire hget hset hdel zrem zrange".split())
def test_a_missing_right(on_redis, client, command):
    client.execute_command("ACL", "SETUSER", "default", f"-{command}")
    done = on_redis.run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (77, "") and "the server forbids it" in done.err and "user_script" not in done.err


@pytest.mark.parametrize("command", "time type set hset zrange".split())
def test_a_missing_command(make_klock, make_redis, command):
    done = make_klock(make_redis("--rename-command", command, "").url).run("run", "n", "echo", "ran")
    assert (done.status, done.out) == (77, "") and "does not know a command" in done.err


def test_foreign_keys(on_redis, client):
    client.execute_command("ACL", "SETUSER", "default", "resetkeys", "~other:*")
    assert on_redis.run("run", "n", "true").status == 77


def test_a_key_of_another_type(on_redis, client):
    client.set("{klock:n}:queue", "x")
    done = on_redis.run("run", "n", "true")
    assert done.status == 77 and "in use for something else" in done.err


@pytest.mark.parametrize("options", [[], ["-n"]])
def test_a_full_server(on_redis, client, options):
    client.config_set("maxmemory", "1")
    done = on_redis.run("run", *options, "n", "true")
    assert done.status == 69 and "out of memory" in done.err


def test_a_user_who_only_reads(on_redis, make_klock, redis):
    on_redis.hold("n")
    reader = make_klock(user_of(redis, *rights("read")))
    assert reader.state("n")["state"] == "held" and reader.run("list", "--names").out == "n\n"
    assert reader.run("force-release", "-y", "--now", "n").status == 77
