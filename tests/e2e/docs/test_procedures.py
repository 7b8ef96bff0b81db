# SPDX-License-Identifier: MIT
"""The entry point for migrations as process 1, and the manual's move to another store and its backup."""
import os
import re
import signal

import pytest
from support.cookbook import PAGE, Kitchen, blocks
from support.mounts import need_mount_namespace
from support.proc import children, wait_until
from support.users import shell


@pytest.mark.parametrize("program", ["sh", "bash"])
def test_stopping_a_container_during_its_migration_frees_the_lock(on_redis, tmp_path, program):
    need_mount_namespace()
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    kitchen.program("entry", *blocks("Migrations"))
    kitchen.logs("migrate-database", "exec sleep 1000")
    kitchen.logs("serve-application")
    container = kitchen.start("unshare", "--pid", "--kill-child", "--mount-proc", program, str(kitchen.directory / "entry"),
                              DATABASE_URL=on_redis.url)
    wait_until(kitchen.logged, what="the migration runs")
    (init,) = children(container.pid)
    os.kill(init.pid, signal.SIGTERM)
    assert container.wait() == 143 and on_redis.is_free("schema") and kitchen.logged() == ["migrate-database"]


def recipe(name):
    return re.search(rf"^```sh {name}\n((?:.*\n)+?)```", PAGE.with_name("klock-dump.1.md").read_text(), re.M)[1]


NIGHT = """klock run --once 2027-01 --expect 32d invoices echo invoices
seq 3 | klock each import -c 'test $1 != "$broken" && echo $1'
klock run -n -E 0 mailing echo mailing"""


def test_a_move_to_a_server_keeps_what_is_done_or_paused(host, postgres):
    user = host.nobody
    shell(user, "klock run mailing true; klock pause mailing --for 7d")
    assert user.start_program("sh", "-c", NIGHT, env={"broken": "3"}).wait(30) == 0
    shell(user, recipe("move").replace("redis://redis.example.com", postgres.url))
    user.env["KLOCK_URL"] = postgres.url
    assert shell(user, recipe("resume")).out == "import\ninvoices\n"
    assert shell(user, recipe("list")).out.split() == ["import:1", "import:2"]
    assert shell(user, NIGHT).out == "3\n" and "move" not in user.run("doctor").out.split()


def test_a_backup_brings_back_what_a_flush_has_lost_and_a_clear_gives_it_up(on_redis, redis, tmp_path):
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")

    def night():
        done = kitchen.start("sh", "-c", NIGHT)
        done.wait(30)
        return done.out.split()[:-1], done.err.count("lost the marks")

    assert night() == (["invoices", "1", "2", "3"], 0)
    kitchen.shell(recipe("backup") + "mv klock-*.jsonl first; mv first klock-Mon.jsonl")
    for name, repeated in ("recover", []), ("clear", ["invoices", "1", "2", "3"]):
        redis.client().flushdb()
        assert night() == ([], 2)
        kitchen.start("sh", "-c", recipe(name)).wait()
        assert night() == (repeated, 0)
