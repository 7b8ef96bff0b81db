# SPDX-License-Identifier: MIT
"""The variables for containers and CI, which have no configuration file."""
import pytest
from support import each, every_kind, shells
from support.every_kind import on
from support.proc import holds_for, wait_until
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


@three_kinds
def test_KLOCK_WAIT_limits_the_wait_unless_an_option_does(anywhere):
    holder = anywhere.hold("n")
    for words in ["run", "n", "true"], ["acquire", "--for", "1h", "n"], ["each", "n", "true"]:
        assert anywhere.run(*words, env={"KLOCK_WAIT": "50ms"}).status == 75
    assert "it does not wait because of KLOCK_WAIT\n" in anywhere.run("run", "n", "true", env={"KLOCK_WAIT": "0"}).err
    waiter = anywhere.start("run", "-w", "1h", "n", "true", env={"KLOCK_WAIT": "0"})
    wait_until(lambda: anywhere.waiters("n"), what="it waits")
    let_go(holder)
    assert waiter.wait() == 0


@three_kinds
def test_KLOCK_MAX_HOLD_stops_a_command_and_an_item(anywhere):
    limit = {"KLOCK_MAX_HOLD": "100ms"}
    assert anywhere.run("run", "n", "sleep", "1000", env=limit).status == 124
    assert each.run(anywhere, ["1000"], "sleep", name="b", env=limit).status == 123
    assert anywhere.run("run", "--max-hold", "0", "n", "sleep", "0.3", env=limit).status == 0


@three_kinds
def test_nested_runs_inherit_them(anywhere):
    anywhere.hold("m")
    assert shells.run(anywhere, "KLOCK_WAIT=50ms klock run n klock run m true").status == 75


@three_kinds
def test_a_subcommand_ignores_the_variables_where_it_ignores_the_keys(anywhere):
    env = {"KLOCK_WAIT": "0", "KLOCK_MAX_HOLD": "1ms"}
    holder = anywhere.hold("n", command="trap 'sleep 0.3; exit' TERM; sleep 1000 & wait")
    script = shells.start(anywhere, "exec 9>f; klock flock 9; echo up; read -r _", env=env)
    wait_until(lambda: script.out, what="it has the file")
    waiters = [anywhere.start(*words, env=env) for words in (["wait", "n"], ["flock", "f", "sleep", "0.1"])]
    assert holds_for(lambda: all(waiter.status is None for waiter in waiters), 0.3)
    assert anywhere.run("force-release", "--yes", "n", env=env).status == 0 and holder.wait() == 79
    shells.finish(script)
    assert [waiter.wait() for waiter in waiters] == [0, 0]


@three_kinds
def test_no_other_key_has_a_variable(anywhere):
    anywhere.hold("n")
    assert anywhere.run("run", "-n", "n", "true", env={"KLOCK_CONFLICT_EXIT_CODE": "0"}).status == 75


@pytest.mark.every_case
@pytest.mark.parametrize("url", ["redis://127.0.0.1:{port}", "postgres://u@127.0.0.1:{port}/db"])
def test_KLOCK_IF_UNAVAILABLE_decides_what_follows_an_outage(make_klock, redis, url):
    redis.kill()
    klock = make_klock(url.format(port=redis.port))
    assert klock.run("run", "n", "echo", "ran", env={"KLOCK_IF_UNAVAILABLE": "run"}).out == "ran\n"
    assert klock.run("run", "--if-unavailable", "fail", "n", "true", env={"KLOCK_IF_UNAVAILABLE": "run"}).status == 69
    assert each.run(klock, "a", "true", env={"KLOCK_IF_UNAVAILABLE": "run"}).status == 69


@pytest.mark.every_case
@pytest.mark.parametrize("variable", ["KLOCK_WAIT", "KLOCK_MAX_HOLD", "KLOCK_IF_UNAVAILABLE"])
def test_a_wrong_value_is_named_and_an_empty_one_is_unset(on_local, variable):
    done = on_local.run("run", "n", "echo", "ran", env={variable: "soon"})
    assert (done.status, done.out) == (78, "") and f"{variable}: 'soon'" in done.err
    assert on_local.run("run", "n", "true", env={variable: ""}).status == 0


@three_kinds
def test_verbose_prints_the_given_settings_and_then_for_whom_it_waits(anywhere):
    holder = anywhere.hold("n")
    waiter = anywhere.start("run", "-v", "n", "true", env={"KLOCK_WAIT": "1h"})
    wait_until(lambda: "waiting for" in waiter.err, what="it waits")
    *settings, waiting = waiter.err.splitlines()
    assert settings[-1] == "klock: wait 1h (KLOCK_WAIT)" and all(" (KLOCK_" in line for line in settings)
    assert f"pid {holder.pid} " in waiting
    let_go(holder)
    assert waiter.wait() == 0 and waiter.err.count("KLOCK_WAIT") == 1 and "default" not in waiter.err
