# SPDX-License-Identifier: MIT
"""What `list` shows can be given to the other subcommands as it stands."""
import pytest


@pytest.mark.parametrize("key, name", [("app:lock", "n[1]"), ("app:n[1]", "n[1]"), ("klock:other", "other")])
def test_a_lock_with_a_key(store, key, name):
    holder = store.hold("n[1]", "--key", key)
    assert store.run("list", "--names").out == name + "\n"
    assert store.run("list", "--prefix", "elsewhere:").out == ""
    assert store.state(name)["key"] == key and store.is_free(name, "--key", "unused")
    assert store.run("wait", "-w", "0", name).status == 75
    assert store.run("force-release", "--yes", name).status == 0 and holder.wait() == 79
    assert "forced" in store.run("log", name.replace("[", "[[]")).out


def test_of_several_with_one_name_none_is_forced_by_a_guess(store):
    own, *others = (store.hold("n", *key) for key in ((), ("--key", "a"), ("--key", "b")))
    assert store.run("force-release", "--yes", "n").status == 0 and own.wait() == 79
    done = store.run("force-release", "--yes", "n")
    assert done.status == 64 and "--key" in done.err and [one.status for one in others] == [None, None]


def test_a_lock_of_another_program_once_it_is_waited_for(on_redis, client):
    client.set("theirs", "x")
    waiter = on_redis.queue_for("theirs")
    name = on_redis.run("list", "--names").out.strip()
    assert on_redis.run("force-release", "--yes", "--now", name).status == 0 and waiter.wait() == 0


def test_the_status_of_many_names_lists_the_store_once(on_redis, redis):
    on_redis.hold("n7", "--key", "app:k")
    with redis.monitor() as monitor:
        shown = on_redis.run("status", *(f"n{number}" for number in range(20)))
        assert sum('"ZRANGE" "{klock:}:index"' in call for call in monitor.settle(redis)) == 1
    assert shown.out.count(": free") == 19 and "n7: held" in shown.out
