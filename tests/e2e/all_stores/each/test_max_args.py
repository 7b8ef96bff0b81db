# SPDX-License-Identifier: MIT
"""`klock each --max-args` gives a command several items."""
import pathlib

import pytest
from support import each, every_kind, shells
from support.each import await_output, states
from support.every_kind import on

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")


@on("local", "redis", "postgres", "sentinel", "cluster")
def test_the_items_of_a_command_succeed_or_fail_together(anywhere):
    first = each.run(anywhere, "abcde", "--max-args", "2", "-c", 'echo "$@"; test $1 != c')
    assert (first.status, first.out) == (123, "a b\nc d\ne\n") and first.err.count("\n") == 1
    assert "'c' and 1 more have failed: exit 1" in first.err
    assert each.run(anywhere, "abcdef", "-n3", each.ECHO).out == "c d f\n"


@pytest.mark.every_case
@pytest.mark.parametrize("words, output", [
    (["printf", "<%s>"], "<a b><c>"), (["printf", "<%s>", "{}", "end"], "<a b><c><end>"),
    (["sh", "-c", 'printf "<%s>" "$@"'], "<a b><c>"), (["-c", 'printf "<%s>" "$@"'], "<a b><c>")])
def test_each_item_is_one_argument(on_local, words, output):
    assert each.run(on_local, ["a b", "c"], "--max-args", "9", *words).out == output


def test_the_variables_of_a_single_item_are_not_set(on_local):
    names = {line.partition("=")[0] for line in each.run(on_local, "ab", "-n2", "sh", "-c", 'env; : "$@"').out.splitlines()}
    assert "KLOCK_HELD" in names and not names & {"KLOCK_ITEM", "KLOCK_NAME", "KLOCK_TOKEN", "KLOCK_FENCE"}


@pytest.mark.every_case
@pytest.mark.parametrize("words", [["--max-args", "0", "echo"], ["--max-args", "1001", "echo"], ["-n2", "echo", "{.}"],
                                   ["-n2", "--output-dir", "out", "echo"], ["-n2", "-c", "echo $1"]])
def test_a_line_that_would_not_do_all_items_is_refused(on_local, words):
    done = each.run(on_local, "ab", *words)
    assert (done.status, done.out) == (64, "") and "--max-args" in done.err


@three_kinds
def test_the_stop_of_one_item_stops_the_command(anywhere):
    call = await_output(each.start(anywhere, "ab", "-n2", "-c", 'echo "$@"; exec sleep 1000'), "ab")
    assert states(anywhere, "ab") == ["running"] * 2
    assert anywhere.run("force-release", "--yes", "n:b").status == 0
    assert call.wait() == 123 and states(anywhere, "ab") == ["pending"] * 2


# All of them run for longer than a lease.
THOUSANDS = [range(8000), "-n1000", "-P8", "--ttl", "6", "-c", 'sleep 8; : "$@"']


@pytest.mark.heavy
def test_thousands_of_items_keep_their_leases_on_redis(on_redis):
    done = each.run(on_redis, *THOUSANDS)
    assert (done.status, done.err) == (0, "")


@pytest.mark.heavy
def test_thousands_of_items_keep_their_leases_if_postgresql_takes_the_table_for_empty(make_postgres, make_klock):
    server = make_postgres({"autovacuum": "off"})
    klock = make_klock(server.url)
    assert each.run(klock, range(2000), "-n1000", "true", name="earlier").status == 0
    server.psql("VACUUM (TRUNCATE false) klock.entries")
    done = each.run(klock, *THOUSANDS)
    assert (done.status, done.err) == (0, "")


def test_a_command_gets_fewer_items_if_the_kernel_would_refuse_them(on_local):
    pathlib.Path(on_local.directory, "list").write_text("".join(f"{number}{'x' * 4000}\n" for number in range(100)))
    done = shells.run(on_local, "ulimit -s 512; klock each -n100 n -c 'echo $#; : \"$@\"' <list")
    counts = [int(word) for word in done.out.split()]
    assert (done.status, done.err, sum(counts)) == (0, "", 100) and 1 < len(counts) < 10


def test_on_this_host_few_descriptors_mean_fewer_items_at_once(on_local):
    done = shells.run(on_local, "ulimit -n 200; seq 500 | klock each -n500 -P2 n /bin/echo")
    assert (done.status, done.err, sorted(map(int, done.out.split()))) == (0, "", list(range(1, 501)))


def test_a_file_that_has_changed_is_left_and_the_others_of_its_command_are_done(on_local):
    for item in "abcd":
        on_local.let(item)
    done = each.run(on_local, "abcd", "--changed", "-n2", "-c", 'echo "$@"; test $1 != a || echo more >>c')
    assert (done.status, done.out) == (75, "a b\nd\n") and "'c' has changed" in done.err
