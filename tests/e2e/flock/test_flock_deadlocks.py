# SPDX-License-Identifier: MIT
"""Lines of `klock flock` that would wait for ever if the store and the file knew nothing of each other."""
import json
import os
import signal

import pytest
from support import shells
from support.flock import await_free, in_queue, in_store, name_of, script_up
from support.mounts import need_mount_namespace
from support.proc import children, holds_for, wait_until

PAUSE = "echo up; until [ -e go ]; do sleep 0.02; done"
WORK = "echo again; cat"
JOBS = {"unlock": f"klock flock f sh -c 'klock flock -u 3; {PAUSE}; klock flock 3; {WORK}'",
        "plain": f"klock flock f sh -c 'flock -u 3; {PAUSE}; flock 3; {WORK}'",
        "replace": f"exec 9>>f; klock flock 9; sed -i s/a/b/ f; {PAUSE}; klock flock -s f sh -c '{WORK}'; :"}


def start_both(klock, job, line):
    first = script_up(klock, JOBS[job])
    second = shells.start(klock, line)
    wait_until(lambda: in_queue(klock) == 1, what="the line has the file")
    klock.let("go")
    wait_until(lambda: "again" in first.out, what="the job has the file again")
    return first, second


@pytest.mark.parametrize("line", ["klock flock -w 1000 f echo ran", "exec 8>>f; klock flock 8 && echo ran"])
@pytest.mark.parametrize("job", JOBS)
def test_the_job_comes_first(on_redis, job, line):
    first, second = start_both(on_redis, job, line)
    assert second.out == "" and (shells.finish(first), first.err) == (0, "")
    assert (second.wait(), second.out, second.err) == (0, "ran\n", "")
    await_free(on_redis)


def test_a_signal_ends_the_second_wait(on_redis):
    first, second = start_both(on_redis, "plain", "exec klock flock f true")
    second.send(signal.SIGTERM)
    assert second.wait() == 143 and shells.finish(first) == 0


@pytest.mark.parametrize("line", ["klock flock g klock flock -s f true", "exec 8>g; klock flock 8; klock flock -s f true; exit"])
def test_a_reader_that_holds_another_file_passes_the_writer_of_another_host(on_redis, line):
    reader = script_up(on_redis, "klock flock -s f sh -c 'echo up; cat'")
    writer = on_redis.start("run", name_of(on_redis), "true")
    wait_until(lambda: in_queue(on_redis) == 1, what="the writer waits")
    assert shells.run(on_redis, "flock g klock flock -sn f true").status == 1
    assert shells.run(on_redis, line).status == 0 and writer.status is None
    assert shells.finish(reader) == 0 and writer.wait() == 0


def test_a_tree_does_not_wait_for_the_keeper_of_its_caller(store):
    script = script_up(store, "exec 9>f; klock run --tree t klock flock 9 && echo up; cat")
    assert in_store(store) == [name_of(store)] and script.err == ""
    assert shells.finish(script) == 0
    await_free(store)


@pytest.mark.parametrize("line", ["klock flock f true", "exec 9>f; klock flock 9"])
def test_a_line_with_the_token_joins_the_hold_of_another_host(on_redis, line):
    need_mount_namespace()
    done = shells.run(on_redis, f"klock run {name_of(on_redis)} unshare --uts sh -c 'hostname other; {line}'")
    assert (done.status, done.err) == (0, "")


def test_a_try_does_not_wait_beside_a_waiter_on_the_same_descriptor(on_redis):
    other_host = on_redis.hold(name_of(on_redis))
    script = shells.start(on_redis, "exec 9>f; klock flock 9 & read -r x; klock flock --store-timeout 10m -n 9; echo $?; wait $!")
    wait_until(lambda: in_queue(on_redis) == 1, what="the first line waits")
    script.popen.stdin.close()
    assert wait_until(lambda: script.out, what="the second line has given up") == "1\n"
    other_host.popen.terminate()
    assert (script.wait(), script.err) == (0, "")


def queue_reader_behind_writer(klock, line):
    """Returns a reader that holds, a writer of another host that waits, and `line`, which waits behind that writer."""
    first = script_up(klock, "klock flock -s f sh -c 'echo up; cat'")
    (writer,) = klock.queue(name_of(klock), 1)
    second = shells.start(klock, line)
    wait_until(lambda: in_queue(klock) == 2, what="the second reader waits")
    return first, writer, second


@pytest.mark.deep
@pytest.mark.parametrize("line", ["klock flock -s f echo in", "exec 9>f; klock flock -s 9 && echo in"])
@pytest.mark.parametrize("server", ["on_redis", "on_postgres"])
def test_a_service_that_a_reader_may_have_asked_passes_the_writer(request, server, line):
    klock = request.getfixturevalue(server)
    first, writer, service = queue_reader_behind_writer(klock, line)
    assert holds_for(lambda: service.out == "", 1)
    assert (service.wait(30), service.out, service.err, writer.status) == (0, "in\n", "", None)
    assert shells.finish(first) == 0 and writer.wait() == 0


@pytest.mark.deep
def test_readers_that_have_passed_do_not_starve_the_writer(on_redis):
    first, writer, second = queue_reader_behind_writer(on_redis, "klock flock -s f sh -c 'echo in; cat'")
    wait_until(lambda: second.out, 30, "the second reader has passed")
    assert shells.finish(first) == 0
    third = shells.start(on_redis, "klock flock -s f echo in")
    assert holds_for(lambda: third.out == "", 12)
    assert shells.finish(second) == 0 and (writer.wait(), third.wait(), third.out) == (0, 0, "in\n")


@pytest.mark.deep
def test_a_writer_that_waits_for_the_store_lets_a_nested_reader_have_the_file(on_redis):
    other_host = on_redis.hold(name_of(on_redis), "-s")
    reader = script_up(on_redis, f"klock flock -s g sh -c '{PAUSE}; klock flock -s f echo in'")
    writer = shells.start(on_redis, "klock flock f echo ran")
    wait_until(lambda: in_queue(on_redis) == 1, what="the writer has the file")
    on_redis.let("go")
    assert (reader.wait(), reader.out, reader.err, writer.out) == (0, "up\nin\n", "", "")
    other_host.send(signal.SIGTERM)
    assert (writer.wait(), writer.out, writer.err) == (0, "ran\n", "")


@pytest.mark.deep
def test_a_service_on_the_host_of_a_waiting_writer_gets_the_file(on_redis):
    other_host = on_redis.hold(name_of(on_redis), "-s")
    writer = shells.start(on_redis, "klock flock f echo ran")
    wait_until(lambda: in_queue(on_redis) == 1, what="the writer has the file")
    service = shells.start(on_redis, "klock flock -s f echo in")
    assert holds_for(lambda: service.out == "", 2)
    assert (service.wait(30), service.out, service.err, writer.out) == (0, "in\n", "", "")
    other_host.send(signal.SIGTERM)
    assert (writer.wait(), writer.out, writer.err) == (0, "ran\n", "")


@pytest.mark.deep
@pytest.mark.parametrize("first, modes", [("klock flock -x 9", "-s -s -s -s"), (":", "-s -x"), ("klock flock -s 9", "-x -x -x")])
def test_workers_that_lock_one_descriptor_at_once_agree_with_the_store(on_redis, first, modes):
    workers = f'for mode in {modes}; do klock flock $mode 9 & all="$all $!"; done; for one in $all; do wait $one || exit; done'
    for _ in range(6):
        script = script_up(on_redis, f"exec 9>f; {first}; {workers}; echo up $(grep FLOCK /proc/$$/fdinfo/9); read -r line; :")
        in_file = "shared" if "READ" in script.out else "exclusive"
        wait_until(lambda mode=in_file: [lock["mode"] for lock in json.loads(on_redis.run("list", "--json").out)] == [mode],
                   what="the store has the mode of the file")
        assert (shells.finish(script), script.err) == (0, "")
        await_free(on_redis)


def test_a_command_does_not_leave_its_hold_to_a_line_that_waits_for_it(on_redis):
    script = shells.start(on_redis, f"exec 9>f; klock flock --fd 9 sh -c '{PAUSE}' & read -r x; klock flock -u 9; klock flock 9 && echo in; wait")
    wait_until(lambda: script.out, what="the command runs")
    script.popen.stdin.close()
    wait_until(lambda: in_queue(on_redis) == 1, what="the line waits")
    on_redis.let("go")
    assert (script.wait(), script.out, script.err) == (0, "up\nin\n", "")
    await_free(on_redis)


@pytest.mark.deep
def test_a_line_waits_for_the_keeper_of_its_shells_last_lock_if_that_does_not_answer(on_redis):
    script = script_up(on_redis, "exec 9>f; klock flock -s --ttl 1h 9; echo up; read -r x; exec 9>f; klock flock 9; echo $?")
    keeper = shells.keeper(on_redis)
    frozen = [*(guard.pid for guard in children(keeper)), keeper]
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    script.popen.stdin.close()
    wait_until(lambda: in_queue(on_redis) or script.err, 10, "the line has asked the store")
    waits = holds_for(lambda: script.status is None, 3)  # longer than a keeper has for its answer
    for pid in frozen:
        os.kill(pid, signal.SIGCONT)
    assert (waits, script.wait(), script.out, script.err) == (True, 0, "up\n0\n", "")
