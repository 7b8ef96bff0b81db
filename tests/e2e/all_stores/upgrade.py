# SPDX-License-Identifier: MIT
"""Each released klock beside this one on one store, as while hosts are upgraded one by one. Building the releases takes
minutes, so this file is not named test_*, and runs only where it is asked for."""
import json
import pathlib
import random
import re
import time

import pytest
from support import each, shells
from support.flock import await_free, in_store, name_of, script_up
from support.loops import Loops
from support.proc import SLOW, alive, wait_until, wipe_out
from support.records import jobs, pause, story
from support.releases import FIRST_BUILD, LAST, RELEASES, V0_1, V0_2, V0_3, V0_4, V0_5, released_klock
from support.runner import SHORT_LEASE, let_go


def since(release):
    return RELEASES[RELEASES.index(release):]


def beside(*releases):
    cases = [pytest.param(release, kind, marks=pytest.mark.ci if release == LAST else ())
             for release in releases for kind in ("local", "redis", "postgres") if kind != "postgres" or release in since(V0_2)]
    return pytest.mark.parametrize("release, kind", cases)


def without_batch(found):
    """The jobs with the fields that 0.5.0 has."""
    return {name: {field: value for field, value in job.items() if field != "batch"} for name, job in found.items()}


def without_output(found):
    """The jobs with the fields that 0.3.0 has."""
    return {name: {**job, "runs": [{**run, "output": None} for run in job["runs"]]} for name, job in without_batch(found).items()}


beside_each = beside(*RELEASES)


@pytest.fixture
def store(request, kind):
    return request.getfixturevalue(f"on_{kind}")


@pytest.fixture
def old(store, make_klock, release):
    klock = make_klock(store.url)
    klock.path = released_klock(release)
    return klock


@pytest.fixture(params=["old first", "new first"])
def both(request, store, old):
    pair = (old, store) if request.param == "old first" else (store, old)
    for klock in pair:  # The first makes the log and the schema, and later runs take the short paths.
        assert klock.run("run", "n", "true").status == 0
    return pair


@pytest.mark.parametrize("held, wanted", [([], []), (["-s"], []), ([], ["-s"]), (["--slots", "1"], ["--slots", "1"])])
@beside_each
def test_they_exclude_each_other(both, held, wanted):
    one, other = both
    holder = one.hold("n", *held)
    assert other.run("run", "-n", *wanted, "n", "true").status == 75
    assert other.run("force-release", "--yes", "n").status == 0 and holder.wait() == 79
    assert other.run("run", "-n", *wanted, "n", "true").status == 0


@beside_each
def test_waiters_of_both_versions_are_served_in_order(both, sections):
    holder, waiters = both[0].hold("n"), []
    for number, which in enumerate([1, 0, 0, 1, 1, 0]):
        waiters.append(both[which].start("run", "n", "--", *sections.command(str(number))))
        wait_until(lambda: all(klock.waiters("n") == len(waiters) for klock in both), timeout=10, what="both see it wait")
    holder.popen.terminate()
    assert [waiter.wait() for waiter in waiters] == [0] * 6
    assert [section.id for section in sections.check()] == list("012345")


@beside_each
def test_a_waiter_of_the_released_klock_is_waited_behind(store, old, sections):
    holder, waiters = old.hold("n"), []
    for number, (klock, options) in enumerate([(store, ["--latest"]), (old, []), (store, ["--replace"])]):
        waiters.append(klock.start("run", *options, "n", "--", *sections.command(str(number))))
        wait_until(lambda: waiters[-1].pid in [one["pid"] for one in old.state("n")["waiters"]], timeout=10, what="it waits")
    assert waiters[0].wait() == 0 and holder.status is None
    holder.popen.terminate()
    assert [waiter.wait() for waiter in waiters] == [0] * 3
    assert [section.id for section in sections.check()] == list("12")
    assert "superseded by" in old.run("log", "n").out and old.run("list").status == 0
    store.hold("n", "--replace")
    assert old.run("run", "-n", "n", "true").status == 75


@beside_each
def test_the_items_of_a_pool_are_locks_of_the_released_klock(store, old):
    holder = old.hold("n:0")
    store.hold("n", "--one-of", "0-1")
    assert old.run("run", "-n", "n:1", "true").status == 75
    waiter = store.start("run", "--one-of", "0-1", "n", "printenv", "KLOCK_ITEM")
    wait_until(lambda: old.waiters("n:1"), timeout=10, what="it waits")
    holder.popen.terminate()
    assert (waiter.wait(), waiter.out) == (0, "0\n")


@beside_each
def test_holds_marks_log_and_statistics_are_kept(both):
    one, other = both
    token = re.search("KLOCK_TOKEN=.?([0-9a-f]{32})", one.run("acquire", "--for", "1h", "-m", "closed", "m").out)[1]
    busy = other.run("run", "-n", "m", "true")
    assert busy.status == 75 and "closed" in busy.err
    assert other.run("release", "--token", token, "m").status == 0 and one.is_free("m")
    assert one.run("run", "--min-hold", "1h", "m", "true").status == 0 and other.state("m")["state"] == "cooldown"
    assert one.run("run", "--once", "today", "n", "echo", "ran").out == "ran\n"
    assert other.run("run", "--once", "today", "n", "echo", "ran").out == ""
    for klock in both:
        events = [json.loads(line)["event"] for line in klock.run("log", "--json", "n").out.splitlines()]
        assert events == ["acquired", "released"] * 3 + ["skipped"]
        (group,) = json.loads(klock.run("stats", "--json", "n").out)
        assert group["acquired"] == 3
    assert other.run("once", "clear", "n", "today").status == 0 and one.run("once", "show", "n", "today").status == 1
    fences = [int(klock.run("run", "n", "printenv", "KLOCK_FENCE").out) for klock in (one, other, one)]
    assert fences[0] < fences[1] < fences[2]


@beside_each
def test_no_overlap_while_both_are_killed(store, old, sections):
    chance = random.Random(1)
    crowds = [Loops(klock, sections) for klock in (old, store)]
    for number in range(8):
        crowds[number % 2].add("n", "--", *sections.command(f"c{number}"))

    def disturb():
        time.sleep(chance.uniform(0.01, 0.1))
        chance.choice(crowds).kill_one(chance)

    crowds[0].run_until(500, disturb, 180)
    crowds[1].stop(20)
    assert len({section.id for section in sections.check()}) == 8


@beside(FIRST_BUILD, V0_1)
def test_a_release_that_counts_no_results_keeps_them(store, old):
    for klock, command in ((old, "true"), (store, "true"), (store, "false"), (old, "true"), (store, "true"), (old, "false")):
        klock.run("run", "n", command)
    (group,) = json.loads(store.run("stats", "--json").out)
    assert (group["acquired"], group["succeeded"], group["failed"]) == (6, 2, 1) and group["last_success"]
    holder = store.hold("n", "--ttl", f"{2 * SLOW}s")
    wait_until(lambda: store.run("log").out.count("acquired") == 7, what="its start is logged")
    wipe_out(holder)
    assert old.run("run", "n", "true").status == 0
    wait_until(lambda: json.loads(store.run("stats", "--json").out)[0]["failed"] == 2, what="the failure is counted")
    for klock in (store, old):
        (group,) = json.loads(klock.run("stats", "--json").out)
        assert (group["acquired"], group["expired"]) == (8, 1) and klock.run("log").out.count("expired") == 1


@beside(*since(V0_2))
def test_both_count_results(both):
    for klock in both:
        assert klock.run("run", "n", "false").status == 1
    for klock in both:
        (group,) = json.loads(klock.run("stats", "--json").out)
        assert (group["acquired"], group["succeeded"], group["failed"]) == (4, 2, 2)


@beside_each
def test_a_script_releases_with_another_version_than_its_keeper_has(both):
    one, other = both
    script = script_up(one, f"""set -e; eval "$(klock acquire --ttl 1h n)"
        {other.path} check n; {other.path} renew --ttl 1h n; {other.path} run -n n true
        sleep 1000 & trap "kill $!" EXIT
        {other.path} release n; echo up $!; read -r line || echo over""")
    assert other.run("run", "-n", "n", "true").status == 0
    wait_until(lambda: not shells.keepers(one), what="the keeper has ended")
    assert alive(int(script.out.split()[1]))
    assert (shells.finish(script), script.out.split()[2:], script.err) == (0, ["over"], "")


@beside(*since(V0_2))
def test_a_trap_s_release_with_the_other_version_stops_the_step_first(both):
    one, other = both
    script = script_up(one, f"""eval "$(klock acquire --ttl 1h n)" || exit
        trap '{other.path} release n; exit 1' TERM; sleep 1000 & echo up $!; wait""")
    following = other.next_holder_sees(int(script.out.split()[1]))
    shells.await_keeper_check(one)
    script.popen.terminate()
    assert (script.wait(), following.wait(), following.out) == (1, 0, "")


@beside_each
def test_the_script_of_the_other_version_is_forced(both):
    one, other = both
    script = shells.hold(one, "n")
    assert other.run("force-release", "--yes", "n").status == 0
    assert script.wait() == 143 and other.is_free("n")


@beside(*since(V0_1))
def test_a_descriptor_is_unlocked_by_the_other_version(both):
    one, other = both
    script = script_up(one, f"exec 9>f; klock flock 9; echo up; read -r line; {other.path} flock -u 9; cat")
    assert in_store(other) == [name_of(one)]
    script.popen.stdin.write(b"\n")
    script.popen.stdin.flush()
    await_free(one)
    assert (shells.finish(script), script.err) == (0, "")


@beside(FIRST_BUILD, V0_1, V0_2)
def test_a_release_works_beside_records_and_pauses(store, old):
    assert store.run("run", "--expect", "1h", "n", "true").status == 0
    pause(store)
    assert store.run("run", "n", "true").status == 75
    for line in "run --once k n true", "once clear n k", "run n true", "list", "log", "stats", "stats --prometheus":
        done = old.run(*line.split())
        assert (done.status, done.err) == (0, ""), line
    assert old.is_free("n") and story(store) == ["paused", "exit 0"] and store.run("resume", "n").status == 0
    holder = store.hold("n")
    assert old.run("force-release", "--yes", "n").status == 0 and holder.wait() == 79
    assert story(store) == ["failed", "exit 0", "forced"]


@beside(*since(V0_3))
def test_both_add_to_one_record_of_a_job_and_read_the_same(both):
    one, other = both
    assert one.run("run", "--expect", "1h", "m", "true").status == 0
    assert other.run("run", "m", "-c", "exit 3").status == 3
    holder = one.hold("m")
    wait_until(lambda: story(other, "m")[0] == "running", what="the start is recorded")
    assert other.run("force-release", "--yes", "m").status == 0 and holder.wait() == 79
    assert story(other, "m") == ["failed", "exit 0", "exit 3", "forced"] and jobs(other)["m"]["expect_ms"] == 3600000
    assert without_output(jobs(one)) == without_output(jobs(other)) and other.run("jobs", "--check").status == 0
    assert one.run("run", "--expect", "1ms", "m", "false").status == 1
    assert other.run("jobs", "--check").out.startswith("m: late")
    assert other.run("jobs", "--forget", "m").status == 0 and list(jobs(one)) == ["n"]


@beside(*since(V0_3))
def test_a_dead_run_of_the_other_version_is_a_failure(both):
    one, other = both
    holder = one.hold("m", *SHORT_LEASE)
    wait_until(lambda: "m" in jobs(other), what="the start is recorded")
    wipe_out(holder)
    wait_until(lambda: story(other, "m") == ["failed", "expired"], timeout=10, what="the lease has ended")
    assert other.run("run", "m", "true").status == 0 and story(one, "m") == ["ok", "expired", "exit 0"]


@beside(*since(V0_3))
def test_a_record_that_the_other_version_has_tidied_keeps_its_expectation_and_last_success(both):
    one, other = both
    assert one.run("run", "--expect", "1h", "n", "true").status == 0
    before = jobs(one)["n"]
    for status in range(1, 41):
        assert other.run("run", "n", "-c", f"exit {status}").status == status
    assert story(one) == ["failed", *(f"exit {status}" for status in range(31, 41))]
    assert {**jobs(one)["n"], "state": "ok", "runs": before["runs"]} == before


@beside(*since(V0_3))
def test_a_pause_of_the_other_version_is_obeyed_shown_and_ended(both):
    one, other = both
    holder = one.hold("n")
    (waiter,) = other.queue("n", 1, "echo", "ran")
    pause(one)
    let_go(holder)
    for refused in waiter, other.start("run", "n", "echo", "ran"):
        assert (refused.wait(), refused.out) == (75, "") and "wrong prices" in refused.err
    assert story(other)[0] == "paused" and jobs(other)["n"]["paused"] == jobs(one)["n"]["paused"]
    assert other.run("resume", "n").status == 0 and one.run("resume", "n").status == 1
    assert one.run("run", "-n", "n", "true").status == 0


@beside(V0_3)
def test_the_old_version_finds_no_damage_and_no_false_run_in_new_lines(store, old):
    assert store.run("run", "--output", "log", "n", "-c", "echo full; exit 3").status == 3
    assert story(old) == ["failed", "exit 3"]
    assert store.run("pause", "n*", "--for", "1h").status == 0 and old.run("run", "n", "true").status == 75
    assert store.run("run", "--expect", "1h", "n", "true").status == 75 and jobs(old)["n"]["expect_ms"] == 3600000
    assert store.run("resume", "n*").status == 0 and story(old) == ["failed", "exit 3"]
    shown = store.run("run", "m", store.path, "run", "--job", "n", "m", old.path, "jobs", "n").out
    assert " exit 3 " in shown and story(old) == ["ok", "exit 3", "exit 0"]
    for _ in range(40):
        assert old.run("run", "-s", "n", "false").status == 1
    assert story(store) == ["failed"] + ["exit 1"] * 10 and jobs(store)["n"]["expect_ms"] == 3600000


@beside(V0_3)
def test_a_pattern_waits_for_an_old_run_and_leaves_an_old_pause(store, old):
    holder = old.hold("gpu", "--one-of", "0-1")
    wait_until(lambda: jobs(store), what="the start is recorded")
    pause(old, "mailing")
    pause(old, "app:*")
    assert store.run("pause", "*", "--for", "2h", "-w", "0").status == 75
    let_go(holder)
    assert store.run("pause", "*", "--for", "2h", "-w", "1m").status == 0 and store.run("resume", "*", "app:*").status == 0
    assert [name for name, job in jobs(old).items() if job["paused"]] == ["mailing"]


@beside_each
def test_a_release_shares_the_locks_and_marks_of_items_and_cleans_none_away(store, old):
    assert old.run("run", "--once", "done", "n:a", "true").status == 0
    holder = old.hold("n:b")
    done = each.run(store, ["a", "b", "c d"], "-n", "echo")
    assert (done.status, done.out) == (75, "c d\n")
    let_go(holder)
    for number in range(100):  # These runs clean up now and then.
        assert old.run("run", "--once", str(number), "m", "true").status == 0
    assert old.run("list").status == 0 and old.run("run", "--once", "done", "n:c%20d", "false").status == 0
    call = each.await_output(each.start(store, ["a", "c d", "b"], "-c", each.GATED), "b")
    assert old.run("force-release", "--yes", "n").status == 0 and call.wait() == 79


@beside(*since(V0_4))
def test_both_share_one_batch_and_do_each_item_once(both):
    one, other = both
    items = ["a", "b", "Orders March.csv", "caf\u00e9/50%", "x" * 1000, *map(str, range(60))]
    work = ["-c", 'echo "$KLOCK_ITEM"; case $KLOCK_ITEM in a|b) until test -e go; do sleep 0.02; done; esac']
    calls = [each.await_output(each.start(one, items, *work), "a"), each.await_output(each.start(other, items, *work), "b")]
    for klock in both:
        assert each.states(klock, items) == ["running"] * 2 + ["pending"] * 63
    for klock in both:
        pathlib.Path(klock.directory, "go").touch()
    assert [(call.wait(60), call.err) for call in calls] == [(0, "")] * 2
    assert sorted(line for call in calls for line in call.out.splitlines()) == sorted(items)
    for klock in both:
        again = each.run(klock, items, "echo")
        assert (again.status, again.out) == (0, "") and story(klock)[0] == "ok"


@beside(*since(V0_4))
def test_a_release_does_cleared_items_again_and_knows_the_marks_of_versions_and_the_stored_counts(store, old):
    assert each.run(old, "ab", "true").status == 0 and each.run(store, "a", "--clear").status == 0
    assert each.run(old, "ab", "echo").out == "a\n"
    assert each.run(store, ["/bin/sh", "/"], "--changed", "true").status == 123
    assert jobs(old)["n"]["runs"][0]["output"].endswith("the last to fail was '/': it is not a regular file")
    (item,) = json.loads(each.run(store, ["/bin/sh"], "--changed", "--dry-run", "--json").out)
    assert old.run("once", "show", item["name"], item["once"]).status == 0


@beside(*since(V0_5))
def test_the_marks_of_versions_count_for_the_other_version_and_are_cleared_by_it(both, tmp_path):
    one, other = both
    file = tmp_path / "Orders March.csv"
    for text in "first\n", "corrected\n":
        file.write_text(text)
        assert [each.run(klock, [file], "--changed", "cat").out for klock in both] == [text, ""]
    assert each.run(other, [file], "--changed", "--clear").status == 0
    assert each.states(one, [file], "--changed") == ["pending"]


@beside(*since(V0_4))
def test_a_release_shares_a_batch_with_reports_looks_at_it_and_ends_them_by_its_success(store, old):
    work = ["-c", "case $KLOCK_ITEM in broken) exit 3;; a|b) " + each.GATED + "; esac"]
    ours = each.await_output(each.start(store, ["broken", "a", *range(20), "b"], *work), "a")
    theirs = each.await_output(each.start(old, ["broken", "a", *range(20), "b"], *work), "b")
    wait_until(lambda: (store.state("n")["batch"] or {}).get("done") == 20, timeout=40, what="its marks are counted", pause=0.2)
    assert len(old.state("n")["holders"]) == 2 and story(old) == ["running"]
    for words in ["status", "n"], ["list"], ["watch", "--once"], ["jobs", "--failed"], ["stats"], ["log"]:
        done = old.run(*words)
        assert (done.status, done.err) == (0, ""), words
    store.let("a")
    old.let("b")
    assert (ours.wait(), theirs.wait()) == (123, 123) and story(old) == ["failed", "exit 123", "exit 123"]
    assert jobs(old) == without_batch(jobs(store)) and old.run("jobs", "--failed", "--names").out == "n\n"
    assert [failure["item"] for failure in store.state("n")["batch"]["failures"]] == ["broken"]
    assert each.run(old, ["broken"], "true").status == 0 and store.state("n")["batch"] is None


@beside(*since(V0_4))
def test_a_drain_waits_for_the_natural_end_of_a_release_which_takes_the_left_items(store, old):
    theirs = each.await_output(each.start(old, "abc", "-c", each.GATED), "a")
    ours = each.await_output(each.start(store, "abc", "-c", each.GATED), "b")
    assert each.drain(store, "-w", "0.3").status == 75
    waiting = store.start("each", "--drain", "n")
    store.let("b")
    assert (ours.wait(), ours.out) == (75, "b\n") and old.run("status", "n").err == ""
    old.let("a")
    each.await_output(theirs, "ac")
    assert waiting.status is None
    old.let("c")
    assert (theirs.wait(), waiting.wait(), waiting.err) == (0, 0, "")


@beside(*since(V0_4))
def test_the_reports_of_a_job_that_a_release_has_forgotten_do_not_come_back(store, old):
    assert each.run(store, "a", "false").status == 123 and old.run("jobs", "--forget", "n").status == 0
    assert store.state("n")["batch"] is None
    assert old.run("run", "n", "false").status == 1 and store.state("n")["batch"] is None


@beside(*since(V0_4))
def test_every_kind_of_line_in_a_record_means_the_same_to_the_other_version(both):
    one, other = both
    assert one.run("run", "--output", "log", "m", "-c", "echo full; exit 3").status == 3
    assert story(other, "m") == ["failed", "exit 3"] and jobs(other)["m"]["runs"][0]["output"] == "full"
    assert one.run("run", "--unless", "true", "m", "false").status == 0 and story(other, "m") == ["ok", "exit 3"]
    assert " running " in one.run("run", "n", one.path, "run", "--job", "m", "n", other.path, "jobs", "m").out
    pause(one, "m")
    assert one.run("run", "--expect", "1h", "m", "true").status == 75 and jobs(other)["m"]["expect_ms"] == 3600000
    assert story(other, "m") == ["paused", "exit 3", "exit 0"] and without_batch(jobs(other)) == without_batch(jobs(one))


@beside(*since(V0_4))
def test_a_pattern_ends_only_the_pauses_that_the_other_version_has_made_by_pattern(both):
    one, other = both
    pause(one, "named")
    assert one.run("pause", "*", "--for", "1h").status == 0
    assert other.run("resume", "*").out == "n\n"
    assert [name for name, job in jobs(one).items() if job["paused"]] == ["named"]
