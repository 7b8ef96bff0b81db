# SPDX-License-Identifier: MIT
"""The fence number grows from hold to hold, whatever the server forgot."""
import os
import signal
import time

import pytest
from support import shells
from support.proc import wait_until
from support.runner import SHORT_LEASE, lock_files


def fence(store, *options, **more):
    return int(store.run("run", *options, "n", "--", "sh", "-c", "echo $KLOCK_FENCE", **more).out)


def test_grows_with_every_hold(every_store):
    fences = [fence(every_store) for _ in range(10)]
    assert fences == sorted(set(fences))


def test_grows_after_the_server_lost_everything(on_redis, client):
    before = [fence(on_redis) for _ in range(3)][-1]
    client.flushall()
    assert fence(on_redis) > before


def test_grows_after_a_restart_without_data(on_redis, redis):
    before = fence(on_redis)
    redis.restart()
    assert fence(on_redis) > before


def test_grows_when_the_clock_is_put_back(on_local, local_directory, wrong_clock):
    fences = [fence(on_local, env=wrong_clock(86400))]
    assert fences[0] / 1e6 > time.time() + 80000
    for seconds in (0, -86400, 3600):
        assert lock_files(local_directory) == [], "nothing tells of the last one"
        fences.append(fence(on_local, env=wrong_clock(seconds)))
    assert fences == sorted(set(fences))


def test_grows_from_a_number_ahead_of_the_clock(on_redis, redis, client):
    """max(last + 1, microseconds): a clock that went back does not take the fence back."""
    fence(on_redis)
    (key,) = [key for key in redis.keys() if "fence" in key]
    ahead = int(time.time() * 1e6) + 10**12
    client.set(key, ahead, px=60000)
    assert fence(on_redis) == ahead + 1


def test_stays_the_same_during_a_hold(on_redis, client):
    holder = on_redis.hold("n", *SHORT_LEASE, command="echo $KLOCK_FENCE; exec sleep 1000")
    number = int(wait_until(lambda: holder.out.split()[1:])[0])
    for _ in range(2):
        end = client.execute_command("PEXPIRETIME", "klock:n")
        wait_until(lambda: client.execute_command("PEXPIRETIME", "klock:n") > end, what="a renewal")
        assert on_redis.state("n")["holders"][0]["fence"] == number


def test_grows_over_hand_overs(store, sections):
    holder = store.hold("n")
    waiters = store.queue("n", 5, *sections.command("{}", 1))
    holder.send(signal.SIGTERM)
    assert [waiter.wait() for waiter in waiters] == [0] * 5
    assert all(section.fence > 0 for section in sections.check())


# The lease is long, so that the caller does not notice a loss by itself.
CALLERS = {"run": 'klock run --ttl 1h --on-lost warn n -c "$WORK"',
           "acquire": 'lock=$(klock acquire --ttl 1h n) && eval "$lock"; eval "$WORK"'}


def start_caller(klock, caller, then):
    work = f"echo $KLOCK_FENCE; read -r line; {then} klock run n -- printenv KLOCK_FENCE; :"
    script = shells.start(klock, CALLERS[caller], env={"WORK": work})
    wait_until(lambda: script.out, what="the caller has its fence")
    return script


@pytest.mark.parametrize("between", ["", "klock run other --", "klock run n --"])
@pytest.mark.parametrize("caller", CALLERS)
def test_a_nested_run_keeps_the_fence_of_a_lost_hold(on_redis, client, caller, between):
    script = start_caller(on_redis, caller, between)
    keepers = shells.keepers(on_redis)
    for keeper in keepers:
        os.kill(keeper, signal.SIGSTOP)
    client.flushall()
    others = fence(on_redis)
    script.popen.stdin.close()
    wait_until(lambda: script.out.count("\n") == 2, what="the nested run has its fence")
    for keeper in keepers:
        os.kill(keeper, signal.SIGCONT)
    script.wait()
    outer, inner = map(int, script.out.split())
    assert outer == inner < others and script.err.count("gets that hold's fence") == 1


@pytest.mark.parametrize("outer, inner", [("-s n", "-s n"), ("--also n other", "n")])
def test_a_nested_run_keeps_the_fence_of_a_lost_shared_or_further_lock(on_redis, client, outer, inner):
    work = f"echo up; read -r line; klock run {inner} -- printenv KLOCK_FENCE"
    script = shells.start(on_redis, f"klock run --ttl 1h --on-lost warn {outer} -c '{work}'")
    wait_until(lambda: script.out, what="the caller runs")
    client.flushall()
    others = fence(on_redis)
    shells.finish(script)
    assert int(script.out.split()[1]) < others and "gets that hold's fence" in script.err


@pytest.mark.deep
def test_a_nested_run_keeps_the_fence_of_a_hold_that_postgres_has_lost(on_postgres, postgres):
    script = start_caller(on_postgres, "run", "")
    postgres.wipe("DROP SCHEMA klock CASCADE")
    others = fence(on_postgres)
    shells.finish(script)
    outer, inner = map(int, script.out.split())
    assert outer == inner < others


@pytest.mark.parametrize("caller, then", [("acquire", "klock release n;"), ("run", "KLOCK_PREFIX=other:")])
@pytest.mark.parametrize("server", ["on_redis", "on_postgres"])
def test_a_run_outside_of_its_callers_hold_gets_a_new_fence(request, server, caller, then):
    script = start_caller(request.getfixturevalue(server), caller, then)
    assert (shells.finish(script), script.err) == (0, "")
    outer, inner = map(int, script.out.split())
    assert outer < inner


def test_a_nested_run_tells_the_fence_of_a_further_lock(every_store):
    done = shells.run(every_store, "klock run --also b a -c 'klock run b printenv KLOCK_FENCE; klock status b; true'")
    assert f"fence {int(done.out.split()[0])}" in done.out and done.err == ""


def test_a_lost_hold_passes_its_fence_through_a_run_with_also(on_redis, client):
    nested = f"{on_redis.path} run other --also n {on_redis.path} run n printenv KLOCK_FENCE"
    holder = on_redis.hold("n", "--ttl", "1h", "--on-gone", "lost", "--on-lost", "warn",
                           command=f"echo $KLOCK_FENCE; until [ -e go ]; do sleep 0.02; done; {nested}")
    client.flushall()
    on_redis.let("go")
    assert holder.wait() == 79 and "gets that hold's fence" in holder.err
    _, outer, inner = holder.out.split()
    assert inner == outer


@pytest.mark.parametrize("reset", ["env -i", "env -i HOME=/ SUDO_USER=ann"])
def test_a_nested_run_without_the_environment_keeps_the_fence_of_a_lost_hold(on_redis, client, reset):
    script = start_caller(on_redis, "run", f"{reset} PATH=$PATH KLOCK_URL=$KLOCK_URL")
    client.flushall()
    others = fence(on_redis)
    shells.finish(script)
    outer, inner = map(int, script.out.split())
    assert outer == inner < others and "gets that hold's fence" in script.err


@pytest.mark.parametrize("outer, name", [('klock run --ttl 1h --prefix p: n -c "$WORK"', "--prefix p: n"),
                                         ('eval "$(klock acquire --ttl 1h --key k n)"; eval "$WORK"', "--key k n"),
                                         ('exec 8<&0; klock flock --ttl 1h f -c "{ $WORK; } <&8 &"', "flock:$PWD/f")])
def test_a_lost_hold_passes_on_its_place_and_fence(on_redis, client, outer, name):
    work = "echo $KLOCK_FENCE; read -r line; klock run $KLOCK_NAME printenv KLOCK_FENCE; :"
    script = shells.start(on_redis, outer, env={"WORK": work})
    wait_until(lambda: script.out, what="the caller has its fence")
    assert "flock" not in outer or script.wait() == 0
    # A renewal would find the loss, and stop the work. In the first case the shell has become the run.
    renewers = [script.pid] if outer.startswith("klock run") else shells.keepers(on_redis)
    for renewer in renewers:
        os.kill(renewer, signal.SIGSTOP)
    client.flushall()
    others = int(shells.run(on_redis, f"klock run {name} printenv KLOCK_FENCE").out)
    script.popen.stdin.close()
    wait_until(lambda: script.out.count("\n") == 2, what="the nested run has its fence")
    for renewer in renewers:
        os.kill(renewer, signal.SIGCONT)
    script.wait()
    first, second = map(int, script.out.split())
    assert first == second < others
