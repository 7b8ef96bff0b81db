# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7) that steer a batch. The tests send the signals and start the commands that systemd and Slurm would."""
import os
import pathlib
import shlex
import shutil
import signal

import pytest
from support.cookbook import Kitchen, blocks, section_of
from support.each import GATED
from support.proc import holds_for, wait_until


@pytest.fixture
def kitchen(store, tmp_path):
    made = Kitchen(store, tmp_path / "kitchen")
    for name in "days", "models":
        pathlib.Path(store.directory, name).write_text("".join(f"{item}\n" for item in "abcdefghijkl"))
    for name in "fill", "train":
        made.logs(name, "trap 'exit 0' USR1; exec 2>/dev/null; " + GATED)
    return made


def await_items(kitchen, count):
    wait_until(lambda: len(kitchen.logged()) == count, what=f"{count} items have started")


def finish_items_of_drained_call(kitchen, draining):
    """A call notices a request within a quarter of a second."""
    wait_until(lambda: "\1--drain\1" in kitchen.calls.read_text(), what="the drain")
    assert holds_for(lambda: draining.status is None, 1)
    for item in "abcd":
        kitchen.klock.let(item)


def done_items(kitchen, name, items):
    return [line[-1] for line in kitchen.shell(f"klock each --dry-run {name} <{items}").out.splitlines() if line.startswith("done")]


def test_two_invocations_together_keep_to_the_rate(kitchen):
    (line,) = blocks("One rate for all hosts")
    kitchen.logs("push")
    kitchen.shell("seq 21 >ids")
    calls = [kitchen.start("sh", "-c", line) for _ in range(2)]
    assert [(call.wait(), call.err) for call in calls] == [(0, "")] * 2 and max(call.ended for call in calls) - calls[0].started >= 2
    assert sorted(kitchen.logged()) == sorted(f"push {item}" for item in range(1, 22))
    assert not kitchen.left_out("One rate for all hosts")


def test_a_file_that_is_reported_twice_is_loaded_once(kitchen):
    (script,) = blocks("Load files as they arrive")
    kitchen.logs("load-orders")
    folder = pathlib.Path(kitchen.klock.directory, "in")
    folder.mkdir()
    first = folder / "a b.csv"
    first.write_text("1")
    kitchen.program("inotifywait", f'echo $$ >watcher; exec {shutil.which("inotifywait")} "$@"')
    loop = kitchen.start("sh", "-c", script)
    wait_until(lambda: first.open("a").close() or kitchen.logged(), what="inotifywait is watching")
    first.open("a").close()
    (folder.parent / "upload").write_text("2")
    (folder.parent / "upload").rename(folder / "c.csv")
    wait_until(lambda: "load-orders in/c.csv" in kitchen.logged(), timeout=30, what="the second file")
    os.kill(int((folder.parent / "watcher").read_text()), signal.SIGTERM)
    assert loop.wait() == 0 and kitchen.logged() == ["load-orders in/a b.csv", "load-orders in/c.csv"]
    assert not kitchen.left_out("Load files as they arrive")


def test_a_host_reboots_when_its_items_are_done_or_it_is_idle_but_not_after_an_error(kitchen):
    (line,) = blocks("Take a host out of a batch")
    kitchen.logs("reboot-this-host")
    call = kitchen.start("sh", "-c", "exec klock each -P 4 backfill fill <days")
    await_items(kitchen, 4)
    script = kitchen.start("sh", "-c", line)
    finish_items_of_drained_call(kitchen, script)
    assert (script.wait(), call.wait(), kitchen.logged()[4:]) == (0, 75, ["reboot-this-host"])
    assert done_items(kitchen, "backfill", "days") == list("abcd")
    assert kitchen.shell(line).status == 0 and kitchen.shell(line, KLOCK_URL="unix:///nonexistent").status != 0
    assert kitchen.logged()[4:] == ["reboot-this-host"] * 2
    assert not kitchen.left_out("Take a host out of a batch")


def test_a_wider_call_takes_over_and_no_item_runs_twice(kitchen):
    """klock-each(1) advises this for a change of -P."""
    lines = 'klock each -P 8 backfill -- fill {} <days & klock each --drain --id "$old_id" backfill; '
    old = kitchen.start("sh", "-c", "exec klock each -P 4 backfill fill <days")
    await_items(kitchen, 4)
    old_id = kitchen.shell("klock status backfill").out.partition(" id ")[2].partition(",")[0]
    script = kitchen.start("sh", "-c", lines + "echo drained $?; wait $!", old_id=old_id)
    await_items(kitchen, 12)
    finish_items_of_drained_call(kitchen, old)
    assert old.wait() == 75
    wait_until(lambda: "drained 0" in script.out, what="the end of the drain")
    for item in "efghijkl":
        kitchen.klock.let(item)
    assert script.wait() == 0 and sorted(kitchen.logged()) == [f"fill {item}" for item in "abcdefghijkl"]


def test_a_hung_item_is_stopped_and_the_waiting_call_leaves_it(kitchen):
    lines, _ = blocks("Stopping one item", "klock-each.1.md")
    kitchen.klock.let("a")
    calls = []
    for count in 1, 2:
        calls.append(kitchen.start("sh", "-c", "printf '%s\\n' 'in/Orders March.csv' a | klock each import fill"))
        await_items(kitchen, count)
    assert kitchen.shell("set -e; " + lines).status == 0
    assert [call.wait() for call in calls] == [123, 75] and len(kitchen.logged()) == 2


def test_a_stopped_service_finishes_its_items(kitchen):
    (unit,) = blocks("A batch as a systemd service")
    service = section_of(unit, "Service")
    assert service["ExecStop"].startswith("-/usr/bin/klock ") and service["StandardInput"].startswith("file:/")

    def start(key):
        words = [word.rpartition("/")[2] for word in shlex.split(service[key])]
        with open(pathlib.Path(kitchen.klock.directory, service["StandardInput"].rpartition("/")[2]), "rb") as days:
            return kitchen.klock.start_program(*words, env={"PATH": f"{kitchen.directory}:{kitchen.klock.env['PATH']}"}, stdin=days)

    call = start("ExecStart")
    await_items(kitchen, 4)
    stop = start("ExecStop")
    finish_items_of_drained_call(kitchen, stop)
    assert (stop.wait(), call.wait()) == (0, int(service["SuccessExitStatus"])) and done_items(kitchen, "backfill", "days") == list("abcd")
    again = start("ExecStop")
    assert (again.wait(), again.err) == (1, "")
    assert not kitchen.left_out("A batch as a systemd service")


def test_the_warning_of_slurm_drains_only_its_own_job_or_interrupts_the_items(kitchen):
    script, with_checkpoints = blocks("A batch under Slurm")
    kitchen.program("job", script)
    job = kitchen.start("job")
    await_items(kitchen, 4)
    other = kitchen.start("bash", "-c", with_checkpoints)
    await_items(kitchen, 8)
    job.send(signal.SIGUSR1)
    finish_items_of_drained_call(kitchen, job)
    assert (job.wait(), other.status) == (75, None)
    other.send(signal.SIGUSR1)
    assert other.wait() == 138 and done_items(kitchen, "models", "models") == list("abcd")
    for item in "efghijkl":
        kitchen.klock.let(item)
    assert kitchen.run("job").status == 0
    assert not kitchen.left_out("A batch under Slurm")
