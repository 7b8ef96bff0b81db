# SPDX-License-Identifier: MIT
"""`status`, `force-release`, `pause` and `resume` take an item as its list spells it."""
import json
import pathlib

import pytest
from support import each, every_kind
from support.each import await_output, states
from support.every_kind import on
from support.records import jobs, pause
from support.rights import KEYS, rights
from support.runner import let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
HANGS = ["-c", "echo up; exec sleep 1000"]
AGAIN = "another invocation may start the item again, unless it is paused"


def lock_of(klock, item):
    return json.loads(each.run(klock, [item], "--dry-run", "--json").out)[0]["name"]


def record_batch(klock, name="n"):
    assert each.run(klock, [], "true", name=name).status == 0


@three_kinds
def test_a_hung_item_is_found_paused_and_stopped_for_good_by_its_own_spelling(anywhere):
    item, typed = "in/Orders März.csv", "n:in/Orders März.csv"
    call = await_output(each.start(anywhere, [item], *HANGS), ["up"])
    shown = anywhere.run("status", typed)
    assert shown.status == 0 and shown.out.startswith("n:in/Orders%20M%C3%A4rz.csv: held")
    pause(anywhere, typed)
    forced = anywhere.run("force-release", "--yes", typed)
    assert (forced.status, forced.err.count(AGAIN), call.wait()) == (0, 1, 123)
    assert each.run(anywhere, [item], "true").status == 75 and anywhere.state(typed)["paused"]
    assert sorted(jobs(anywhere)) == ["n", "n:in/Orders%20M%C3%A4rz.csv"]
    assert [anywhere.run("resume", typed).status for _ in range(2)] == [0, 1] and each.run(anywhere, [item], "true").status == 0


@pytest.mark.every_case
@pytest.mark.parametrize("item", ["a b", "März", "Ma\u0308rz", "50%", "a%41", "a%2f", "a~", " a\tb", "{a}", "x:y z", "/a b", "a[1]?", "x" * 199,
                                  "a/" * 2000, "a~" + "0" * 40])
def test_the_own_and_the_encoded_spelling_of_a_free_item_mean_one_lock(on_local, item):
    record_batch(on_local)
    lock = lock_of(on_local, item)
    assert lock != f"n:{item}" and [on_local.state(name)["name"] for name in (f"n:{item}", lock)] == [lock, lock]


def test_without_a_batch_that_has_run_a_name_keeps_its_meaning(on_local):
    pause(on_local)
    assert on_local.state("n:März")["name"] == "n:März"
    assert [on_local.run(*words, "n:a b").status for words in (["status"], ["force-release", "-y"], ["pause", "--for", "1h"], ["resume"])] == [64] * 4


def test_the_longest_batch_before_a_colon_has_the_item(on_local):
    record_batch(on_local)
    assert on_local.state("n:ä:ö")["name"] == "n:%C3%A4:%C3%B6"
    record_batch(on_local, "n:ä")
    assert on_local.state("n:ä:ö")["name"] == "n:ä:%C3%B6" and on_local.state("n:ä")["name"] == "n:ä"


@three_kinds
@pytest.mark.parametrize("options", [[], ["--key", "other"]])
def test_a_lock_in_use_keeps_its_name(anywhere, options):
    record_batch(anywhere)
    holder = anywhere.hold("n:März", *options)
    assert anywhere.state("n:März")["holders"][0]["pid"] == holder.pid
    pause(anywhere, "n:März")
    assert each.run(anywhere, ["März"], "true").status == 0
    forced = anywhere.run("force-release", "--yes", "n:März")
    assert (forced.status, holder.wait()) == (0, 79) and AGAIN not in forced.err


def test_a_file_a_pattern_and_a_key_keep_their_meaning(on_local):
    record_batch(on_local)
    record_batch(on_local, "n:1")
    on_local.let("n:a b")
    assert on_local.state("n:a b")["name"].startswith("flock:") and on_local.state("n:ä", "--key", "k")["key"] == "k"
    assert on_local.state("n:*")["name"] == "n:1"
    assert [on_local.run("pause", "--for", "1h", pattern).out for pattern in ("n:*", "n:[12]")] == ["n:1\n"] * 2
    assert each.run(on_local, ["*", "[12]"], "true").status == 0


@three_kinds
def test_pause_and_resume_also_act_on_the_typed_name_if_that_is_valid(anywhere):
    record_batch(anywhere)

    def refusals():
        return [anywhere.run("run", "-n", name, "true").status == 75 for name in ("n:M%C3%A4rz", "n:März")]

    pause(anywhere, "n:März")
    assert refusals() == [True, True]
    assert anywhere.run("resume", "n:M%C3%A4rz").status == 0 and refusals() == [False, True]
    assert anywhere.run("resume", "n:März").status == 0 and refusals() == [False, False]
    pause(anywhere, "n:M%C3%A4rz")
    assert anywhere.run("resume", "n:März").status == 0 and refusals() == [False, False]


@three_kinds
def test_only_the_forced_release_of_an_item_says_that_it_may_start_again(anywhere):
    call = await_output(each.start(anywhere, "a", *HANGS), ["up"])
    other = anywhere.hold("n:job")
    assert AGAIN not in anywhere.run("force-release", "--yes", "n:job").err and other.wait() == 79
    assert AGAIN in anywhere.run("force-release", "--yes", "n:a").err and call.wait() == 123
    assert AGAIN not in anywhere.run("force-release", "--yes", "n:a").err and states(anywhere, "a") == ["pending"]


def test_the_rights_for_reading_and_for_locking_each_suffice(on_redis, redis, make_klock):
    record_batch(on_redis)
    holder = on_redis.hold("n:a%20b")
    for kind in "read", "lock":
        redis.client().execute_command("ACL", "SETUSER", kind, "on", "nopass", *KEYS, *rights(kind))
    reader, locker = (make_klock(redis.url.replace("//", f"//{kind}@")) for kind in ("read", "lock"))
    assert reader.run("status", "n:a b").status == 0
    let_go(holder)
    pause(locker, "n:a b")
    assert each.run(on_redis, ["a b"], "touch").status == 75 and not pathlib.Path(on_redis.directory, "a b").exists()
