# SPDX-License-Identifier: MIT
"""If a stop needs SIGKILL, the holder says that it has cut a clean-up short, and how to give more time."""
import pathlib

import pytest
from support import each, shells
from support.proc import SLOW, wait_until

STUBBORN = "trap '' TERM USR1; echo up; exec sleep 1000"
WILLING = "trap 'sleep 0.1; exit 1' TERM; echo up; sleep 1000 & wait"
KILLED = "had not ended in time after SIGTERM, so klock has sent SIGKILL"


def force(klock, holder, name="n"):
    wait_until(lambda: "up" in holder.out, timeout=10, what="the work runs")
    assert klock.run("force-release", "--yes", name).status == 0
    return holder


def lines_about_sigkill(holder):
    return [line for line in holder.err.splitlines() if "has sent SIGKILL" in line and " -k" in line]


@pytest.mark.every_case
@pytest.mark.parametrize("options, work, signals", [
    ("-k 0.1", STUBBORN, ["TERM"]), ("-k 0.1", f"({STUBBORN}); exit", ["TERM"]), ("-k 0.1 --signal USR1", STUBBORN, ["USR1"]),
    ("-k 0", STUBBORN, []), ("-k 10m", WILLING, [])], ids=["command", "child", "other signal", "kill at once", "in time"])
def test_only_a_forced_run_that_outlasts_its_stop_signal_gets_the_line(store, options, work, signals):
    holder = force(store, store.start("run", "--ttl", "1h", *options.split(), "n", "-c", work))
    assert holder.wait() == 79 and "forced the release" in holder.err.splitlines()[-1]
    assert [line.partition("after SIG")[2].partition(",")[0] for line in lines_about_sigkill(holder)] == signals


def test_a_run_that_outlasts_max_hold_and_its_stop_signal_gets_the_line(store):
    done = store.run("run", "--max-hold", f"{SLOW / 2}", "-k", "0.1", "n", "-c", STUBBORN)
    assert done.status == 124 and KILLED in lines_about_sigkill(done)[0] and "(--max-hold)" in done.err


def test_a_killed_item_has_the_words_in_the_one_line_about_its_failure(on_local):
    call = force(on_local, each.start(on_local, "a", "-k", "0.1", "-c", STUBBORN), "n:a")
    assert (call.wait(), call.err.count("\n")) == (123, 1) and "'a' has failed" in lines_about_sigkill(call)[0]


@pytest.mark.every_case
@pytest.mark.parametrize("line, name", [
    ('eval "$(klock acquire n)"; sh -c "$WORK"', "n"), ('exec 9>f; klock flock 9; sh -c "$WORK"', "./f"),
    ('klock flock f -c \'(setsid sh -c "$WORK" &); exec sleep 1000\'', "./f")], ids=["acquire", "descriptor", "daemon with the file"])
@pytest.mark.parametrize("work, kill_after, lines", [(STUBBORN, "100ms", 1), (WILLING, "10m", 0)], ids=["killed", "in time"])
def test_a_script_or_a_locked_file_gets_the_line_only_for_a_killed_process(on_local, line, name, work, kill_after, lines):
    config = pathlib.Path(on_local.directory, "klock.toml")
    config.write_text(f'kill-after = "{kill_after}"\n')
    on_local.env.update(KLOCK_CONFIG=str(config), WORK=work)
    script = force(on_local, shells.start(on_local, line + "; exit"), name)
    assert script.wait() != 0
    wait_until(lambda: not shells.keepers(on_local), what="the keeper has ended")
    assert [KILLED in text for text in lines_about_sigkill(script)] == [True] * lines, script.err
