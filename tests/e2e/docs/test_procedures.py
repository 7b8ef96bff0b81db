# SPDX-License-Identifier: MIT
"""The entry point for migrations as process 1, and the manual's move to another store."""
import os
import pathlib
import signal

import pytest
from support.cookbook import BLOCK, PAGE, Kitchen, blocks
from support.mounts import need_mount_namespace
from support.proc import children, wait_until


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_stopping_a_container_during_its_migration_frees_the_lock(on_redis, tmp_path, shell):
    need_mount_namespace()
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    kitchen.program("entry", *blocks("Migrations"))
    kitchen.logs("migrate-database", "exec sleep 1000")
    kitchen.logs("serve-application")
    container = kitchen.start("unshare", "--pid", "--kill-child", "--mount-proc", shell, str(kitchen.directory / "entry"),
                              DATABASE_URL=on_redis.url)
    wait_until(kitchen.logged, what="the migration runs")
    (init,) = children(container.pid)
    os.kill(init.pid, signal.SIGTERM)
    assert container.wait() == 143 and on_redis.is_free("schema") and kitchen.logged() == ["migrate-database"]


def test_a_move_from_redis_to_postgres(make_klock, on_redis, on_postgres, tmp_path):
    text = PAGE.with_name("klock-stores.7.md").read_text().partition("## MOVING TO ANOTHER STORE")[2]
    both, new = BLOCK.findall(text)[:2]
    old = new.replace("new.toml", "old.toml")
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")
    here = pathlib.Path(kitchen.klock.directory)
    for name, store in ("old", on_redis), ("new", on_postgres):
        (here / f"{name}.toml").write_text(f'url = "{store.url}"\n')
    kitchen.program(here / "report.sh", 'echo ran; until [ -e "go$key" ]; do sleep 0.02; done')
    for key, first, second, store in (("a", old, both, on_redis), ("b", both, old, on_redis), ("c", both, new, on_postgres),
                                      ("d", new, both, on_postgres)):
        holder = kitchen.start("sh", "-c", first, key=key)
        wait_until(lambda: holder.out, what="the job runs")
        waiter = kitchen.start("sh", "-c", second, key=key)
        wait_until(lambda: store.waiters("report") == 1, what="the other host waits")
        kitchen.klock.let(f"go{key}")
        assert [(run.wait(), run.out, run.err) for run in (holder, waiter)] == [(0, "ran\n", ""), (0, "", "")]
    assert [kitchen.shell(new, key=key).out for key in "abcd"] == ["ran\n", "", "", ""], "only the former line's mark stays behind"
