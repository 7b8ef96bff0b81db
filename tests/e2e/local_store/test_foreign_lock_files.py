# SPDX-License-Identifier: MIT
"""Other programs have files called NAME.lock too: klock destroys none of them."""
import fcntl
import pathlib

import pytest
from support.proc import wait_until
from support.runner import lock_files

CARGO = ("--key", "Cargo", "n")


def identity(path):
    return path.read_bytes(), path.stat().st_ino, path.stat().st_mode


@pytest.mark.parametrize("content", [b"version = 3\n", b'{"id":"0123456789ab","key":"Cargo"}', b"\0" * 9000, b"\0\1\2\0"],
                         ids=["text", "json", "zeros", "binary"])
def test_a_file_with_content_is_refused_and_stays(on_local, local_directory, content):
    path = local_directory / "Cargo.lock"
    path.write_bytes(content)
    before = identity(path), path.stat().st_mtime_ns
    for words in (("--prefix", "", "Cargo"), CARGO, ("-s", *CARGO), ("--slots", "2", *CARGO)):
        done = on_local.run("run", *words, "--", "echo", "ran")
        assert (done.status, done.out) == (77, "") and str(path) in done.err
    assert on_local.run("acquire", "--for", "1h", *CARGO).status == 77
    for words in (("status", *CARGO), ("list", "--prefix", ""), ("wait", *CARGO), ("release", "--token", "a" * 32, *CARGO),
                  ("force-release", "--yes", "--now", *CARGO)):
        assert on_local.run(*words).status != 64
    assert (identity(path), path.stat().st_mtime_ns) == before


@pytest.mark.parametrize("content", ["", "4711\n"])
def test_a_file_that_another_program_has_locked_is_not_taken_away(on_local, local_directory, content):
    path = local_directory / "Cargo.lock"
    path.write_text(content)
    before = identity(path)
    with open(path, "r+", encoding="ascii") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        assert on_local.run("run", "-w", "0.1", *CARGO, "--", "true").status == 77
        assert on_local.run("list", "--prefix", "").status == 0
        assert on_local.run("force-release", "--yes", "--now", "--store-timeout", "0.1", *CARGO).status != 0
    assert identity(path) == before


@pytest.mark.parametrize("mode", [(), ("-s",), ("--slots", "2")])
def test_an_empty_file_serves_and_is_left_as_it_was(on_local, local_directory, mode):
    path = local_directory / "Cargo.lock"
    path.touch()
    before = identity(path)
    with open(path, encoding="ascii") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        holder = on_local.hold("n", "--key", "Cargo", *mode)
        waiter = on_local.queue_for("Cargo")
        assert on_local.run("force-release", "--yes", "--now", *CARGO).status == 0
        assert (holder.wait(), waiter.wait()) == (79, 0)
    assert identity(path) == before
    assert on_local.run("acquire", "--for", "1h", *mode, *CARGO).status == 0
    assert on_local.run("force-release", "--yes", *CARGO).status == 0
    assert identity(path) == before


def test_many_contenders_use_a_borrowed_file_one_by_one(on_local, local_directory, sections):
    path = local_directory / "Cargo.lock"
    path.touch()
    before = identity(path)
    loop = 'for i in $(seq 25); do "$0" run --key Cargo n -- "$@" || exit; done'
    loops = [on_local.start_program("sh", "-c", loop, on_local.path, *sections.command(f"l{i}", 0)) for i in range(3)]
    assert [running.wait(60) for running in loops] == [0] * 3
    assert len(sections.check()) == 75 and identity(path) == before


@pytest.mark.parametrize("redirection", [">", ">>"])
def test_what_the_command_writes_into_the_file_stays(on_local, local_directory, redirection):
    path = local_directory / "Cargo.lock"
    assert on_local.run("run", *CARGO, "-c", f"echo mine {redirection} '{path}'").status == 0
    assert path.read_text().endswith("mine\n")


def test_in_a_default_directory_it_is_a_damaged_record(make_klock):
    klock = make_klock()
    assert klock.run("run", klock.mark, "--", "true").status == 0
    directory = pathlib.Path(klock.state(klock.mark)["store"].removeprefix("local:"))
    path = directory / f"klock:{klock.mark}.lock"
    path.write_text("garbage")
    assert klock.run("run", klock.mark, "--", "true").status == 0 and not path.exists()


def test_a_file_of_the_first_release_is_known_by_its_record(on_local, local_directory):
    assert on_local.run("acquire", "--for", "0.2", *CARGO).status == 0
    (local_directory / "Cargo.lock").chmod(0o644)
    assert on_local.run("run", *CARGO, "--", "true").status == 0
    wait_until(lambda: not lock_files(local_directory))


def test_its_own_file_is_left_to_a_program_that_has_locked_it(on_local, local_directory):
    path = local_directory / "Cargo.lock"
    holder = on_local.hold("n", "--key", "Cargo")
    with open(path, encoding="ascii") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        holder.send(15)
        assert holder.wait() == 143 and path.read_text() == ""
