# SPDX-License-Identifier: MIT
"""The traps and the tee of klock-acquire(1), taken from the page."""
import re
import signal

import pytest
from support import shells
from support.cookbook import BLOCK, PAGE, Kitchen
from support.proc import wait_until

TEXT = PAGE.with_name("klock-acquire.1.md").read_text()
(TRAPS,) = [code for code in BLOCK.findall(TEXT) if "trap" in code]


@pytest.mark.parametrize("shell", ["bash", "dash"])
def test_the_traps_keep_the_status_and_end_a_forced_script(store, tmp_path, shell):
    kitchen = Kitchen(store, tmp_path / "kitchen")
    for step, status in ("true", 0), ("exit 3", 3), ("klock release nightly", 0):
        kitchen.program("rsync", step)
        done = kitchen.run(shell, "-c", TRAPS)
        assert (done.status, done.err) == (status, "")
        wait_until(lambda: store.is_free("nightly"), what="the lock is released")
    kitchen.logs("rsync", "exec sleep 1000")
    script = kitchen.start(shell, "-c", TRAPS + "echo went on")
    wait_until(kitchen.logged, what="the step runs")
    assert "the hold has ended (" in store.run("force-release", "--yes", "nightly").err
    assert (script.wait(), script.out) == (143, "")


@pytest.mark.parametrize("ignores", [False, True])
def test_a_trap_can_print_only_through_a_tee_that_ignores_sigterm(on_local, ignores):
    (row,) = [line for line in TEXT.splitlines() if ">(tee log)" in line]
    logger = re.findall(r">\([^`]*\)", row)[ignores]
    script = shells.start(on_local, f"""lock=$(klock acquire n) && eval "$lock" || exit; exec > {logger}; tee=$!
        trap '{"" if ignores else "wait $tee;"} echo tidy; exit 3' TERM; sh -c 'echo stuck; exec sleep 1000'""")
    wait_until(lambda: script.out, what="the step runs")
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert (script.wait(), script.out) == ((3, "stuck\ntidy\n") if ignores else (128 + signal.SIGPIPE, "stuck\n"))
