# SPDX-License-Identifier: MIT
"""The lines of a crontab with flock: a time limit, and flock's path."""
import pytest
from support import every_kind, shells
from support.every_kind import on
from support.flock import file_is_free
from support.proc import alive
from support.records import jobs

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


@three_kinds
def test_max_hold_stops_the_command_and_all_that_has_the_file(anywhere):
    done = anywhere.run("flock", "-n", "--max-hold", "500ms", "f", "-c", "setsid sleep 1000 & echo $!; sleep 1000; :")
    assert done.status == 124 and "--max-hold" in done.err
    assert not alive(int(done.out)) and file_is_free(anywhere) and anywhere.is_free("./f")
    assert [job["state"] for job in jobs(anywhere).values()] == ["failed"]


@three_kinds
def test_max_hold_leaves_a_quick_command_alone(anywhere):
    done = anywhere.run("flock", "--max-hold", "1h", "f", "-c", "exit 3")
    assert (done.status, done.err) == (3, "") and file_is_free(anywhere)


@three_kinds
@pytest.mark.every_case
@pytest.mark.parametrize("before", [":", "flock 9", "klock flock 9"])
def test_max_hold_leaves_the_descriptor_of_a_script_locked(anywhere, before):
    done = shells.run(anywhere, f"exec 9>f; {before}; klock flock --max-hold 200ms --fd 9 sleep 1000; echo $?; "
                                "flock -n f true; echo $?; klock list --names")
    assert done.out.split() == ["124", "1", f"flock:{anywhere.directory}/f"], done.err


@three_kinds
def test_max_hold_counts_only_on_the_command_line(anywhere, tmp_path):
    (tmp_path / "klock.toml").write_text('max-hold = "1ms"\n')
    assert anywhere.run("flock", "--config", str(tmp_path / "klock.toml"), "f", "sleep", "0.1").status == 0


@pytest.mark.every_case
@pytest.mark.parametrize("line", ["klock flock --max-hold 1s 9 9>f", "klock flock --max-hold 1s -u f echo ran",
                                  "true | klock flock --max-hold 1s --fd 0 echo ran"])
def test_max_hold_is_refused_where_klock_could_stop_nothing(on_local, line):
    done = shells.run(on_local, line)
    assert (done.status, done.out) == (64, "") and "--max-hold" in done.err


@three_kinds
def test_a_path_of_flock_is_the_subcommand(anywhere):
    for words in ["/usr/bin/flock"], ["./flock"], ["-q", "/no/such/flock"]:
        done = anywhere.run(*words, "-n", "f", anywhere.path, "list", "--names")
        assert (done.status, done.out) == (0, f"flock:{anywhere.directory}/f\n")
    assert anywhere.run("/usr/bin/myflock", "f", "true").status == 64
