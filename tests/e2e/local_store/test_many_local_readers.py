# SPDX-License-Identifier: MIT
"""The work on a local lock grows neither with the square of its readers nor with the size of its file. System calls are
counted, as times depend on the machine."""
import os

import pytest
from support.proc import wait_until
from support.users import reserve

FEW, MANY = 10, 100


def calls(klock, *words, of="%file,%desc"):
    """How many system calls on files klock makes."""
    traced = klock.start_program("strace", "-e", f"trace={of}", klock.path, *words,
                                 env={"ASAN_OPTIONS": "detect_leaks=0"})
    assert traced.wait(30) == 0, traced.err[-1000:]
    return traced.err.count("\n")


@pytest.fixture(params=["directory", "default"])
def local(request):
    return request.getfixturevalue("on_local") if request.param == "directory" else request.getfixturevalue("host").nobody


def take(klock, count, mode="-s"):
    script = f'for i in $(seq {count}); do "$0" acquire -n {mode} --for 10m n >/dev/null; done'
    assert klock.start_program("sh", "-ec", script, klock.path).wait(30) == 0


@pytest.mark.parametrize("mode", ["-s", "--slots 10000"])
def test_ten_times_the_readers_cost_at_most_twelve_times_as_much(local, mode):
    costs = []
    for count in FEW, MANY:
        take(local, count, mode)
        costs.append(calls(local, "force-release", "-q", "--yes", "n"))
        assert local.is_free("n")
    assert costs[1] <= 12 * costs[0]


def test_one_more_reader_does_not_read_the_records_of_all_others(local):
    take(local, MANY)
    among_many = calls(local, "acquire", "-s", "--for", "10m", "n")
    take(local, 2 * MANY)
    assert calls(local, "acquire", "-s", "--for", "10m", "n") < among_many + 4 * MANY


def test_one_more_slot_holder_glances_once_at_each_reservation(local):
    def cost():  # a guess at a free slot may miss
        return min(calls(local, "acquire", "--slots", "10000", "--for", "10m", "n") for _ in range(4))

    take(local, MANY, "--slots 10000")
    among_many = cost()
    take(local, MANY, "--slots 10000")
    assert cost() < among_many + 1.5 * MANY


def test_a_free_slot_among_many_reserved_ones_is_found_at_the_first_try(host):
    take(host.nobody, MANY, "--slots 110")
    for _ in range(4):
        assert calls(host.nobody, "acquire", "--slots", "110", "--for", "10m", "n", of="readlinkat") < 2 * MANY


def test_users_fill_all_slots_with_reservations_and_no_more(host):
    take(host.nobody, 20, "--slots 40")
    take(host.daemon, 19, "--slots 40")
    assert host.root.run("run", "-n", "--slots", "41", "n", "true").status == 78
    take(host.daemon, 1, "--slots 40")
    assert host.root.run("run", "-n", "--slots", "40", "n", "true").status == 75


def test_the_guard_gets_the_lock_files_only_once(local):
    """Each copy that it closes costs a walk through the kernel locks of all readers."""
    traced = local.start_program("strace", "-e", "trace=sendmsg", local.path, "run", "-s", "n", "sleep", "0.3",
                                 env={"ASAN_OPTIONS": "detect_leaks=0"})
    assert traced.wait() == 0 and traced.err.count("SCM_RIGHTS") == 1


def test_every_slot_is_found_without_trying_all_that_are_taken(local):
    def start(count, slots):
        script = f'for i in $(seq {count}); do "$0" run -n --slots {slots} n{slots} sleep 1000 & done; wait'
        local.start_program("sh", "-c", script, local.path)
        wait_until(lambda: len(local.state(f"n{slots}")["holders"]) == count, timeout=30, what="all hold")

    start(20, 20)
    assert local.run("run", "-n", "--slots", "20", "n20", "true").status == 75
    start(20, 10000)
    among_few = calls(local, "run", "--slots", "10000", "n10000", "true")
    start(MANY, 9999)
    assert calls(local, "run", "--slots", "9999", "n9999", "true") < among_few + MANY
    for name in "n20", "n10000", "n9999":
        assert local.run("force-release", "-q", "--yes", name, timeout=30).status == 0


@pytest.mark.parametrize("user, options", [("nobody", ["--now"]), ("root", []), ("root", ["--now"])])
def test_running_readers_are_ended_together(host, user, options):
    """One by one, each would cost a look at all the others, and a wait."""
    costs = []
    for count in FEW // 2, MANY // 2:
        script = f'for i in $(seq {count}); do klock run -s n sh -c "echo; exec sleep 1000" & done; wait'
        readers = host.nobody.start_program("sh", "-c", script)
        wait_until(lambda: len(readers.out) == count, timeout=30, what="all commands run")
        costs.append(calls(getattr(host, user), "force-release", "-q", "--yes", *options, "n", of="openat"))
        readers.wait()
        assert host.nobody.is_free("n")
    assert costs[1] <= 12 * costs[0] + 500, "a slow machine polls more often"


def test_a_huge_lock_file(on_local, local_directory):
    token = reserve(on_local, "-s", "--for", "10m")
    os.truncate(local_directory / "klock:n.lock", 1 << 40)
    assert len(on_local.state("n")["holders"]) == 1
    assert on_local.run("run", "-n", "n", "--", "true").status == 75
    assert on_local.run("run", "--slots", "2", "n", "--", "true").status == 0
    assert calls(on_local, "release", "--token", token, "n") < 1000
    assert on_local.run("run", "-n", "n", "--", "true").status == 0


def test_a_lock_file_full_of_rubbish(on_local, local_directory):
    reserve(on_local, "-s", "--for", "10m")
    with open(local_directory / "klock:n.lock", "ab") as file:
        file.write(b"[" * (64 << 20))
    assert len(on_local.state("n")["holders"]) == 1
    assert on_local.run("force-release", "--yes", "n").status == 0
    assert not (local_directory / "klock:n.lock").exists()


def test_a_nested_run_does_not_read_the_tags_of_the_other_nested_runs(host):
    script = "for i in $(seq 40); do klock run n sh -c 'echo in; exec sleep 1000' & done; " \
             "read -r line; strace -o trace -e trace=fcntl klock run n true; wc -l <trace; kill 0"
    run = host.root.start("run", "n", "-c", script, stdin=-1, env={"ASAN_OPTIONS": "detect_leaks=0"})
    wait_until(lambda: run.out.count("in") == 40, what="all have joined")
    run.popen.stdin.close()
    assert int(wait_until(lambda: run.out.replace("in", "").strip(), what="one more has run")) < 120
