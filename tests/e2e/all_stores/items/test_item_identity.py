# SPDX-License-Identifier: MIT
"""An item is one item however it is listed, and the secrets of its URL stay out of the store."""
import json
import pathlib

from support import each, every_kind
from support.each import GATED, await_output, states
from support.every_kind import on
from support.records import pause

sites, anywhere = every_kind.sites, every_kind.anywhere
three_kinds = on("local", "redis", "postgres")
URLS = ["https://ann:s3cret@h/a", "https://h/b?token=s3cret1", "https://h/b?token=s3cret2", '{"url":"ftp://ann:s3cret@h/fails"}']


def mark_as_earlier_release(klock, lock, key="done"):
    assert klock.run("run", "--once", key, f"n:{lock}", "true").status == 0


@three_kinds
def test_padding_and_a_leading_dot_make_no_other_item(anywhere):
    assert each.run(anywhere, [" 9", "a", "./a"], each.ECHO).out == " 9\na\n"
    assert each.run(anywhere, ["  9", " 10", ".//a", "./b"], each.ECHO).out == " 10\n./b\n"
    assert each.run(anywhere, b" 9\0./9\0", "-0", each.ECHO).out == " 9\n"
    assert each.run(anywhere, ["10", "b"], "--clear").out == "cleared 2 of 2 items\n"
    assert states(anywhere, ["./9", " 10", "./b"]) == ["done", "pending", "pending"]


@three_kinds
def test_an_item_is_steered_by_any_spelling(anywhere):
    call = await_output(each.start(anywhere, ["a", "x://ann:s3cret@h?k=1"], "-P2", "-c", "echo started; exec sleep 1000"), ["started"] * 2)
    said = ""
    for typed in "n:./a", "n:x://ann:s3cret2@h?k=1":
        assert anywhere.state(typed)["state"] == "held"
        for words in ["pause", typed, "--for", "1h"], ["force-release", "--yes", typed]:
            done = anywhere.run(*words)
            assert done.status == 0, done.err
            said += done.err
    assert call.wait() == 123 and each.run(anywhere, [" a", "x://ann:new@h?k=1"], each.ECHO).status == 75
    assert anywhere.run("resume", "n:a", "n:x://ann:s3cret@h?k=1").status == 0
    assert each.run(anywhere, [" a", "x://ann:new@h?k=1"], "true").status == 0
    assert "s3cret" not in said + anywhere.run("log", "--json").out + anywhere.run("jobs", "--json").out


@three_kinds
def test_only_the_command_and_a_dry_run_get_the_secrets_of_a_url(anywhere, kind, sites, request):
    here = pathlib.Path(anywhere.directory)
    words = ["-v", "--output-dir", "logs", "--record-output", "--record-command", "full", "--audit-file", "audit", "-c"]
    script = 'echo {} >>got; case {} in *fails*) echo cannot get {}; exit 1; esac'
    calls = [each.run(anywhere, URLS, *words, script), each.run(anywhere, URLS[:1], "--", "{}", name="missing")]
    assert [call.status for call in calls] == [123, 123] and (here / "got").read_text().splitlines() == URLS
    assert each.run(anywhere, URLS, "--dry-run").out == "".join(f"{state}\t{url}\n" for state, url in zip(["done"] * 3 + ["pending"], URLS))
    shown = [anywhere.run(*command, "--json").out for command in (["log"], ["jobs"], ["status", "n"])]
    assert "ftp://***@h/fails" in shown[2] and "ftp://***@h/fails" in calls[0].err
    assert "s3cret" not in "".join([*shown, *(call.err for call in calls), (here / "audit").read_text(), *map(str, (here / "logs").iterdir())])
    if kind == "local":
        stored = b"".join(bytes(path) + path.read_bytes() for path in request.getfixturevalue("local_directory").rglob("*") if path.is_file())
    elif kind == "redis":
        client = sites(kind).client()
        client.config_set("rdbcompression", "no")
        stored = b"".join(key.encode() + client.dump(key) for key in client.keys(f"*{anywhere.env['KLOCK_PREFIX']}*"))
    else:
        stored = "".join(sites(kind).psql(f"TABLE klock.{table}") for table in ("marks", "events", "statistics", "locks")).encode()
    assert b"/fails" in stored and b"s3cret" not in stored


@three_kinds
def test_a_new_password_repeats_no_work_but_a_new_token_does(anywhere):
    assert each.run(anywhere, ["x://ann:1@h/a", "x://h/b?password=1", "x://h/c?token=1"], "true").status == 0
    assert each.run(anywhere, ["x://ann:2@h/a", "x://h/b?password=2", "x://h/c?token=2", "x://bob:1@h/a"], each.ECHO).out == "x://h/c?token=2\nx://bob:1@h/a\n"


@three_kinds
def test_the_marks_of_earlier_releases_count_until_they_are_cleared(anywhere):
    for lock in "./a", "b", "%20%207", "x://ann:pw@h":
        mark_as_earlier_release(anywhere, lock)
    items = ["a", "./b", "  7", "x://ann:pw@h"]
    assert each.run(anywhere, [*items, "new"], each.ECHO).out == "new\n" and states(anywhere, items) == ["done"] * 4
    assert each.run(anywhere, items, "--clear").out == "cleared 4 of 4 items\n"
    assert anywhere.run("once", "show", "n:x://ann:pw@h", "done").status == 1
    assert each.run(anywhere, items, each.ECHO).out.splitlines() == items


@three_kinds
def test_the_pause_of_an_earlier_release_counts_until_it_is_resumed(anywhere):
    pause(anywhere, "n:./b")
    call = each.run(anywhere, "ab", each.ECHO)
    assert (call.status, call.out) == (75, "a\n") and anywhere.state("n:b")["paused"]
    call = await_output(each.start(anywhere, ["c", *range(40), "b"], "--no-sync", "-c", "case $1 in [bc]) ;; *) exit; esac; " + GATED), "c")
    assert anywhere.run("resume", "n:b").status == 0 and anywhere.run("run", "-n", "n:./b", "true").status == 0
    for item in "bc":
        anywhere.let(item)
    assert (call.wait(), call.out) == (0, "c\nb\n")


@three_kinds
def test_only_a_batch_has_items_and_a_paused_lock_keeps_its_name(anywhere):
    assert anywhere.run("run", "deploy", "true").status == 0 and each.run(anywhere, "a", "true").status == 0
    assert [anywhere.state(f"{job}:eu,us")["name"] for job in ("deploy", "n")] == ["deploy:eu,us", "n:eu%2Cus"]
    assert anywhere.run("pause", "--key", anywhere.env.get("KLOCK_PREFIX", "klock:") + "n:eu,us", "n:eu,us", "--for", "1h").status == 0
    (state,) = json.loads(anywhere.run("status", "--json", "n:eu,us").out)
    assert state["name"] == "n:eu,us" and state["paused"]


@three_kinds
def test_two_urls_that_differ_only_in_their_password_are_refused(anywhere):
    for urls in ["https://api:one@host/a", "https://api:two@host/a"], ["pg://host/a?password=one", "pg://host/a?password=two"]:
        for words in ["echo"], ["--dry-run"]:
            done = each.run(anywhere, ["a", *urls], *words)
            assert (done.status, done.out) == (65, "") and "line 3" in done.err and "host/a" not in done.err
    near = ["https://api:one@host/a", " https://api:one@host/a", "https://bob:two@host/a", "https://api:two@host/b"]
    assert each.run(anywhere, near, each.ECHO).out.splitlines() == [near[0], *near[2:]]


@three_kinds
def test_failed_urls_that_are_masked_alike_are_shown_with_their_digests(anywhere):
    urls = [f"https://host/orders?page={number}" for number in (1, 2)]
    done = each.run(anywhere, urls, "false")
    failures = json.loads(anywhere.run("jobs", "--json", "n").out)[0]["batch"]["failures"]
    locks = [item["name"] for item in json.loads(each.run(anywhere, urls, "--dry-run", "--json").out)]
    shown = {"https://host/orders?***~" + lock.split("~")[1][:8] for lock in locks}
    assert {failure["item"] for failure in failures} == shown and len(shown) == 2
    assert all(f"'{item}' has failed" in done.err for item in shown)
