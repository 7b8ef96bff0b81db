# SPDX-License-Identifier: MIT
"""No writer of another host comes between an exclusive lock and the shared lock that follows it."""
import contextlib
import os
import signal

import pytest
from support import shells
from support.flock import await_free, name_of, script_up
from support.proc import SLOW, holds_for, wait_until
from support.servers import CountingProxy


@pytest.fixture(params=["redis", "postgres"])
def remote(request):
    return request.getfixturevalue(f"on_{request.param}")


def start_writer(klock, then, options=""):
    """A script that has f exclusively, and does `then` after a line of input."""
    return script_up(klock, f"exec 9>f; klock flock {options} -x 9; echo up; read -r line; {then}; echo status $?; read -r line; true")


def go_on(script):
    script.popen.stdin.write(b"\n")
    script.popen.stdin.flush()


def downgrade(script):
    go_on(script)
    wait_until(lambda: "status" in script.out, 10, "the downgrade has returned")
    assert ("status 0" in script.out, script.err) == (True, "")


def other_host(klock, *options):
    """Queues a run for the lock of f, as a host with a file of its own would. It works until the file `go` exists."""
    before = klock.waiters(name_of(klock))
    run = klock.start("run", *options, name_of(klock), "sh", "-c", "echo in; until [ -e go ]; do sleep 0.02; done")
    wait_until(lambda: klock.waiters(name_of(klock)) > before, 10, "the other host is queued")
    return run


@pytest.mark.deep
@pytest.mark.parametrize("option", ["", "-n", "-w 0.001"])
def test_a_writer_waits_until_the_shared_lock_ends(remote, option):
    script = start_writer(remote, f"klock flock {option} -s 9 && klock flock -n -s f true")
    writer = other_host(remote)
    downgrade(script)
    assert holds_for(lambda: writer.out == "", 0.2) and remote.state("./f")["mode"] == "shared"
    remote.let("go")
    assert (shells.finish(script), writer.wait(), writer.out) == (0, 0, "in\n")
    await_free(remote)


@pytest.mark.deep
def test_the_hold_that_keeps_a_writer_out_is_renewed(on_redis):
    script = start_writer(on_redis, f"klock flock --ttl {1.5 * SLOW} -s 9", f"--ttl {1.5 * SLOW}")
    writer = other_host(on_redis)
    downgrade(script)
    assert holds_for(lambda: writer.out == "" and script.status is None, 2 * SLOW)
    on_redis.let("go")
    assert (shells.finish(script), script.err, writer.wait()) == (0, "", 0)


@pytest.mark.parametrize("option", ["", "-n"])
def test_readers_of_other_hosts_get_in_at_once(remote, option):
    script = start_writer(remote, f"klock flock {option} -s 9")
    readers = [other_host(remote, "--shared") for _ in range(2)]
    downgrade(script)
    wait_until(lambda: all(reader.out for reader in readers), 10, "the readers are in")
    assert len(remote.state("./f")["holders"]) == 3
    remote.let("go")
    assert [shells.finish(script), *(reader.wait() for reader in readers)] == [0, 0, 0]


@pytest.mark.deep
def test_a_writer_behind_a_reader_does_not_come_between(remote):
    script = start_writer(remote, "klock flock -s 9")
    reader, writer = other_host(remote, "--shared"), other_host(remote)
    remote.let("go")
    downgrade(script)
    assert holds_for(lambda: writer.out == "", 0.2)
    assert [shells.finish(script), reader.wait(), writer.wait()] == [0, 0, 0]


@pytest.mark.deep
@pytest.mark.parametrize("kind, messages", [("redis", range(14)), ("postgres", range(4, 34, 2))])
def test_no_writer_gets_in_wherever_the_network_stalls(request, make_klock, kind, messages):
    server, direct = request.getfixturevalue(kind), request.getfixturevalue(f"on_{kind}")
    with contextlib.ExitStack() as proxies:
        cases = []
        for count in messages:
            proxy = proxies.enter_context(CountingProxy(server))
            proxies.callback(proxy.go_on.set)
            klock = make_klock(server.url.replace(str(server.port), str(proxy.port)))
            script = start_writer(klock, "klock flock --ttl 1h --store-timeout 1m -s 9", "--ttl 1h")
            proxy.left = count
            go_on(script)
            wait_until(lambda: proxy.holds.is_set() or "status" in script.out, what="the downgrade has come to rest")
            cases.append((proxy, script, direct.start("run", name_of(klock), "echo", "in")))
        assert holds_for(lambda: all(writer.out == "" for _, _, writer in cases), 3), "a store passes a silent waiter sooner"
        for proxy, script, writer in cases:
            proxy.go_on.set()
            wait_until(lambda: "status" in script.out, 10, "the downgrade has returned")
            assert ("status 0" in script.out, writer.out, writer.status) == (True, "", None)
            writer.send(signal.SIGTERM)
            assert (writer.wait(), shells.finish(script)) == (143, 0)


@pytest.mark.parametrize("option", ["-n", "--if-unavailable fail"])
def test_a_downgrade_without_the_store_keeps_the_exclusive_lock(on_redis, redis, option):
    script = start_writer(on_redis, f"klock flock --store-timeout 0.2 {option} -s 9; klock_status=$?; flock -n -s f true; "
                                    "echo statuses $klock_status $?", "--ttl 10m")
    redis.freeze()
    try:
        go_on(script)
        wait_until(lambda: "statuses" in script.out, 10, "the downgrade has failed")
    finally:
        redis.thaw()
    assert "statuses 69 1" in script.out and shells.finish(script) == 0
    await_free(on_redis)


@pytest.mark.parametrize("option", ["", "-n"])
def test_a_downgrade_with_a_command_warns_of_a_writer_in_between(on_redis, option):
    script = start_writer(on_redis, f"klock flock {option} -s --fd 9 true")
    writer = other_host(on_redis)
    go_on(script)
    wait_until(lambda: "has come between" in script.err, what="the warning")
    on_redis.let("go")
    assert (writer.wait(), shells.finish(script)) == (0, 0)
    assert f"status {1 if option else 0}" in script.out and script.err.count("\n") == 1


@pytest.mark.parametrize("ours, plain", [("-x", "-s"), ("-s", "-x")])
def test_a_change_of_mode_by_plain_flock_is_reported(on_redis, ours, plain):
    script = script_up(on_redis, f"exec 9>f; klock flock {ours} 9; echo up; read -r line; flock {plain} 9; read -r line; true")
    go_on(script)
    wait_until(lambda: "another program has changed the mode" in script.err, what="the warning")
    assert shells.finish(script) == 0


def test_a_lock_that_plain_flock_has_taken_anew_is_reported(on_redis):
    script = script_up(on_redis, "exec 9>f; klock flock --ttl 1h 9; echo up; read -r line; flock -u 9; flock 9; echo anew; read -r line; true")
    keeper = shells.keeper(on_redis)
    os.kill(keeper, signal.SIGSTOP)  # the keeper must not look between the two lines
    go_on(script)
    wait_until(lambda: "anew" in script.out, what="the new lock")
    os.kill(keeper, signal.SIGCONT)
    wait_until(lambda: "taken it anew" in script.err, what="the warning")
    assert shells.finish(script) == 0


@pytest.mark.deep
def test_a_loop_that_opens_and_locks_its_descriptor_again_is_not_reported(on_redis):
    block = "{{ klock flock {} 9; sleep 0.02; }} 9>f"
    done = shells.run(on_redis, f"for round in $(seq 40); do {block.format('-s')}; {block.format('-x')}; done", timeout=60)
    wait_until(lambda: not shells.keepers(on_redis), what="no keeper is left")
    assert (done.status, done.err) == (0, "")


def test_another_kept_lock_on_the_same_descriptor_number_is_not_reported(on_redis):
    script = script_up(on_redis, "exec 8>f 9>f; klock flock -s 9; klock flock -s --fd 8 true; exec 9>&8; echo up; read -r line; true")
    wait_until(lambda: len(shells.keepers(on_redis)) == 1, what="the first keeper has ended")
    assert (shells.finish(script), script.err) == (0, "")
