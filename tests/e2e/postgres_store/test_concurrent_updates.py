# SPDX-License-Identifier: MIT
"""A statement that has waited for another client's update still finds its row."""
import subprocess

from support import each
from support.proc import wait_until


def beside_update(postgres, update, start):
    """Calls `start` while another transaction has updated rows, and commits that once a statement waits for it."""
    def has_session(condition):
        return postgres.psql(f"SELECT count(*) FROM pg_stat_activity WHERE {condition}").strip() != "0"

    with subprocess.Popen(postgres.psql_command(), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as other:
        print(f"BEGIN; {update};", file=other.stdin, flush=True)
        wait_until(lambda: has_session("state = 'idle in transaction' AND backend_xid IS NOT NULL"), what="the update")
        call = start()
        wait_until(lambda: has_session("wait_event_type = 'Lock'"), what="klock waits for the row")
        other.communicate("COMMIT;")
    return call


def test_clear_removes_a_mark_that_is_being_extended(on_postgres, postgres):
    assert each.run(on_postgres, "ab", "true").status == 0
    call = beside_update(postgres, "UPDATE klock.marks SET expires_us = expires_us + 1", lambda: each.start(on_postgres, "a", "--clear"))
    assert (call.wait(), each.states(on_postgres, "ab")) == (0, ["pending", "done"])


def test_a_call_extends_a_mark_that_is_being_updated(on_postgres, postgres):
    assert each.run(on_postgres, "a", "--once", "k", "true").status == 0
    postgres.psql("UPDATE klock.marks SET expires_us = expires_us - 10 * 86400e6")
    before = int(postgres.psql("SELECT expires_us FROM klock.marks WHERE key = 'k'"))
    call = beside_update(postgres, "UPDATE klock.marks SET data = data", lambda: each.start(on_postgres, "a", "--once", "k", "false"))
    assert call.wait() == 0 and int(postgres.psql("SELECT expires_us FROM klock.marks WHERE key = 'k'")) > before


def test_an_item_whose_entry_is_being_updated_is_released(on_postgres, postgres):
    call = each.await_output(each.start(on_postgres, "a", "--no-sync", "-c", each.GATED), "a")
    beside_update(postgres, "UPDATE klock.entries SET data = data WHERE lock = 'klock:n:a'", lambda: on_postgres.let("a"))
    assert (call.wait(), postgres.psql("SELECT count(*) FROM klock.entries").strip()) == (0, "0")
