# SPDX-License-Identifier: MIT
"""--output and `klock jobs --failed` on every store."""
import json
import signal

import pytest
from support import every_kind, shells
from support.every_kind import KINDS, on
from support.mounts import after_mounts
from support.proc import wait_until
from support.records import jobs, pause, story

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")
RECORDED = ("--record-output", "--output")


def outputs(klock):
    return [run["output"] for run in jobs(klock)["n"]["runs"]]


@everywhere
@pytest.mark.parametrize("line", ["run --record-output --output log n", "flock --record-output --output log --job n f"])
def test_the_output_is_appended_and_a_failure_shows_its_end(anywhere, line):
    done = shells.run(anywhere, f"""klock {line} echo earlier; klock {line} -c 'echo one; echo full >&2; exit 3'; echo $?; cat log
                                    klock run fine true""")
    assert (done.out, done.err, outputs(anywhere)) == ("3\nearlier\none\nfull\n", "", ["one\nfull", None])
    assert anywhere.run("jobs", "--failed").out.splitlines()[2:] == ["    one", "    full"] and "full" not in anywhere.run("jobs").out
    anywhere.run("run", "--expect", "1ms", *RECORDED, "log", "n", "-c", "seq 20; false")
    assert outputs(anywhere) == ["\n".join(map(str, range(11, 21))), None, None]
    (told,) = anywhere.run("jobs", "--check").out.splitlines()
    assert told.endswith(": 20")
    anywhere.run("run", "--record-output", "n", "-c", "echo secret; false")
    assert outputs(anywhere) == [None] * 4


@everywhere
def test_stored_output_stays_text(anywhere):
    anywhere.run("run", "--expect", "1ms", *RECORDED, "log", "n", "-c", r"""printf "\033[2J\t'); --\000\377 %%41 ü\r\n"; false""")
    assert outputs(anywhere) == ["\033[2J\t'); --\0\ufffd %41 ü"]
    wait_until(lambda: story(anywhere) == ["late", "exit 1"], what="it is late")
    for option in "--failed", "--check":
        assert anywhere.run("jobs", option).out.lower().endswith(r"\x1b[2j '); --\x00\xff %41 ü" + "\n")


@everywhere
def test_a_file_that_cannot_be_opened_fails_the_job(anywhere):
    for line in "run --dry-run --output no/log n", "run --output no/log n", "flock --job n --output . f":
        done = anywhere.run(*line.split(), "echo", "started")
        assert done.status == 73 and "started" not in done.out and "cannot open" in done.err
    assert story(anywhere) == ["failed", "exit 73", "exit 73"]


@everywhere
def test_a_failed_start_stores_the_reason(anywhere):
    shells.run(anywhere, "echo '#!/no/shell' >script; chmod +x script")
    for words, stored in [(["no/log", "n", "true"], "klock: cannot open no/log: No such file or directory"),
                          (["log", "n", "./missing"], "klock: cannot run the command: No such file or directory"),
                          (["log", "n", "./script"], "klock: cannot run the command: No such file or directory"),
                          (["log", "n", "PASSWORD=secret", "true"], "klock: cannot run the command: No such file or directory")]:
        assert anywhere.run("run", *RECORDED, *words).status in (73, 127) and outputs(anywhere)[0] == stored
    assert anywhere.run("run", "n", "./missing").status == 127 and outputs(anywhere)[0] is None


@pytest.mark.every_case
@pytest.mark.parametrize("line", ["run --record-output --output log n --", "flock --record-output --output log f",
                                  "each --record-output --output log n --"])
def test_a_url_in_the_place_of_the_program_is_not_stored(store, line):
    for url in "postgres://bob:hunter2@db/shop", "redis://:hunter2@cache":
        done = shells.run(store, f"echo item | klock {line} $UNSET {url} -f report.sql")
        assert done.status != 0 and "hunter2" in done.err
        shown = shells.run(store, "klock jobs --failed; klock jobs --json; klock log --json").out
        assert "cannot run the command: No such file or directory" in shown and "hunter2" not in shown


@everywhere
def test_of_a_progress_bar_only_the_last_part_is_stored(anywhere):
    text = r"echo first; echo; seq 20000 | tr '\n' '\r'; printf '\r\ncrlf\r\n50%%\rerror'; false"
    anywhere.run("run", *RECORDED, "log", "n", "-c", text)
    assert outputs(anywhere) == ["first\n\n20000\ncrlf\nerror"]


FILL = "echo began; head -c 1M /dev/zero >disk/ballast 2>/dev/null"
FULL = "klock: no space is left for disk/log: its file system is full"


def stored_on_a_small_disk(klock, subcommand, command):
    """The lines that a failure stores, if its log is on a disk of 64 KiB."""
    disk = after_mounts("mkdir -p disk && mount -t tmpfs -o size=64k none disk && echo item >list && exec <list")
    assert klock.start_program(*disk, klock.path, subcommand, *RECORDED, "disk/log", "n", "-c", command).wait(40) != 0
    return outputs(klock)[0].splitlines()


@on(*KINDS, "postgres", but=["default"])
def test_a_full_file_system_is_the_last_stored_line(anywhere):
    assert stored_on_a_small_disk(anywhere, "run", "echo began; false") == ["began"]
    assert stored_on_a_small_disk(anywhere, "run", FILL) == ["began", FULL]


def test_a_batch_stores_a_full_file_system_before_its_counts(store):
    *_, before, last = stored_on_a_small_disk(store, "each", FILL)
    assert before == FULL and "1 failed" in last


def test_a_waiter_does_not_store_the_output_of_the_holder_before_it(store):
    store.hold("n", command="until [ -e go ]; do sleep 0.02; done; echo theirs >>log")
    (waiter,) = store.queue("n", 1, "sh", "-c", "echo ours; false", options=(*RECORDED, "log"))
    store.let("go")
    assert waiter.wait() == 1 and outputs(store) == ["ours", None]


@pytest.mark.every_case
@pytest.mark.parametrize("line, stored", [
    ("--output log n -c 'mv log old; echo other >log; echo ours; false'", "ours"),
    ("--output log n -c ': >log; echo ours; false'", "ours"),
    ("--output log n -c 'echo ours >&2; false' <&- >&- 2>&-", "ours"),
    ("--output log --unless 'echo check; false' n -c 'echo ours; false'", "check\nours"),
    ("--output /dev/null n -c 'echo ours; false'", None),
    ("--output /dev/stdout n -c 'echo ours >&2; false' | { ! grep -q ours; }", None)])
def test_only_text_of_this_run_in_a_regular_file_is_stored(on_local, line, stored):
    assert shells.run(on_local, f"seq 100 >log; klock run --record-output {line}").status == 1 and outputs(on_local) == [stored]


def test_a_stopped_run_stores_its_output_without_the_message_of_klock(store):
    holder = store.start("run", *RECORDED, "log", "n", "-c", "echo hangs; exec sleep 1000")
    wait_until(lambda: shells.run(store, "cat log").out, what="it runs")
    assert store.run("force-release", "--yes", "n").status == 0 and holder.wait() == 79
    assert holder.err and outputs(store) == ["hangs"]


def test_a_silent_store_does_not_change_the_status(on_redis, redis):
    holder = on_redis.start("run", "--store-timeout", "1", *RECORDED, "log", "n", "-c", "echo text; exec sleep 1000")
    wait_until(lambda: shells.run(on_redis, "cat log").out, what="it runs")
    redis.freeze()
    holder.send(signal.SIGTERM)
    assert holder.wait() == 143


def test_flock_without_a_hold_of_its_own_redirects_too(store):
    done = shells.run(store, "exec 9>f; klock flock 9; for c in echo ./missing; do klock flock --output log --fd 9 $c a; done; wc -c <log")
    assert done.out == "2\n" and "cannot run" in done.err


def test_a_dry_run_shows_the_options_and_the_pause_of_the_job_and_creates_no_file(store):
    pause(store, "j")
    line = "run --dry-run --job j --output log --expect 1h --min-hold 1m".split()
    report = json.loads(store.run(*line, "--json", "n", "true").out)
    assert [report[key] for key in ("job", "output", "expect_ms", "min_hold_ms", "result")] == ["j", "log", 3600000, 60000, "give_up"]
    assert {"job", "output", "expect", "min-hold"} < {row.split()[0] for row in store.run(*line, "n", "true").out.splitlines()}
    assert shells.run(store, "test -e log").status == 1
