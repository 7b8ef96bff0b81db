# SPDX-License-Identifier: MIT
"""A script whose trap calls `klock release` during a forced release, on every store."""
import pytest
from support import every_kind, shells
from support.every_kind import KINDS, on
from support.proc import wait_until
from support.runner import SHORT_LEASE

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")


def start_script(klock, traps, rest="", options=""):
    """Returns a script that is stuck in its first step."""
    script = shells.start(klock, f"""lock=$(klock acquire {" ".join(SHORT_LEASE)} {options} n) && eval "$lock" || exit
                                     {traps}; sh -c 'echo stuck; exec sleep 1000'; {rest}""")
    wait_until(lambda: "stuck" in script.out, timeout=10, what="the step runs")
    return script


@everywhere
@pytest.mark.parametrize("rest", ["", "klock release n;"], ids=["once", "twice"])
def test_a_script_that_goes_on_is_named_and_not_signalled_again(anywhere, rest):
    script = start_script(anywhere, "trap 'echo trapped; klock release n' TERM", f"{rest} read -r line; echo over")
    forced = anywhere.admin.run("force-release", "--yes", "n", timeout=40)
    assert forced.status == 0 and f"the script has survived the stop: process {script.pid} (bash) goes on" in forced.err
    assert anywhere.admin.is_free("n") and shells.finish(script) == 0 and script.out.split() == ["stuck", "trapped", "over"]


@everywhere
def test_the_hold_lasts_until_the_rest_of_the_trap_has_ended(anywhere):
    script = start_script(anywhere, "trap 'klock release n; echo $?; klock status n >/dev/null; echo $?; exit 3' TERM")
    forced = anywhere.admin.run("force-release", "--yes", "n", timeout=40)
    assert forced.status == 0 and "the hold has ended (" in forced.err
    assert script.wait() == 3 and script.out.split() == ["stuck", "0", "0"] and "survived" not in script.err


@pytest.mark.parametrize("again", ["klock run -n n true", 'lock=$(klock acquire -n n) && eval "$lock"'], ids=["run", "acquire"])
def test_a_trap_that_has_released_gets_a_new_hold(store, again):
    script = start_script(store, f"trap 'klock release n; {again}; exit $?' TERM")
    assert store.run("force-release", "--yes", "n").status == 0 and script.wait() == 0, script.err


@pytest.mark.every_case
@pytest.mark.parametrize("again", ["klock run -n --one-of 0,1 n true", 'lock=$(klock acquire -n --one-of 0,1 n) && eval "$lock"'],
                         ids=["run", "acquire"])
def test_a_trap_that_has_released_an_item_gets_a_new_hold_of_the_pool(store, again):
    store.hold("n:0")
    script = start_script(store, f"trap 'klock release n:1; {again}; exit $?' TERM", options="--one-of 0,1")
    assert store.run("force-release", "--yes", "n:1").status == 0 and script.wait() == 0, script.err
