# SPDX-License-Identifier: MIT
"""Work is not silently repeated, and a paused job not started, because the store has changed."""
import json
import re
import shutil
import signal
import time

import pytest
from support import each, every_kind
from support.accounts import does, state_of, with_env
from support.dumps import dump, entries, restore
from support.every_kind import on
from support.proc import wait_until
from support.records import jobs, story
from support.rights import KEYS, rights
from support.runner import NOBODY
from support.servers import Proxy
from support.users import shell

sites = every_kind.sites
servers = on("redis", "postgres")


@pytest.fixture
def local(host):
    """A user without any URL."""
    does(host.root, "run", "first", "true")
    return host.nobody


@pytest.fixture
def server(request, kind):
    return request.getfixturevalue(kind)


@pytest.fixture
def remote(local, server):
    """The same user with a server."""
    return with_env(local, KLOCK_URL=server.url)


def run(klock, *words, key="k"):
    done = klock.run("run", "--no-sync", "--once", key, *words, "n", "echo", "ran")
    return done.status, done.out, done.err


def batch(klock, *words, key=None, items="ab"):
    done = each.run(klock, items, "--no-sync", *(["--once", key] if key else []), *words, each.ECHO)
    return done.status, done.out, done.err


works = pytest.mark.parametrize("work", [run, batch])


def follow(klock, message, start):
    """Runs the command in `message` that begins so."""
    command = re.search(rf"(klock {start} .*?)(;|$)", message, re.M)[1]
    return klock.start_program("sh", "-c", command).wait(30)


def is_empty(server, kind):
    return server.client().dbsize() == 0 if kind == "redis" else server.psql("SELECT to_regclass('klock.marks')") == ""


@servers
@works
@pytest.mark.parametrize("way_out", ["dump", "clear"])
def test_work_that_only_the_default_store_has_marked_is_refused(local, remote, server, kind, work, way_out):
    status, out, _ = work(local)
    assert (status, work(remote, "--dry-run")[0]) == (0, 77)
    status, nothing, message = work(remote, "--expect", "1h")
    assert (status, nothing) == (77, "") and story(remote) == ["failed", "exit 77"]
    (finding,) = [one for one in json.loads(remote.run("doctor", "--json").out) if one["subject"] == "move"]
    assert finding["severity"] == "warning" and finding["what"].endswith(": n")
    assert follow(remote, message, "dump" if way_out == "dump" else "(?:once clear|each --clear)") == (way_out == "clear" and work is run)
    assert "default store" not in remote.run("doctor").out
    assert work(remote) == (0, "" if way_out == "dump" else out, "")


@on("redis")
def test_the_ways_out_work_with_key_job_and_a_dash(local, remote):
    line = ["run", "--key", "app:q", "--job", "j", "--once=-5", "n", "echo", "ran"]
    does(local, *line)
    does(local, "pause", "j", "--for", "1h")
    assert follow(remote, does(remote, *line, status=77).err, "dump") == 0
    does(remote, "resume", "j")
    assert follow(remote, does(remote, *line, status=77).err, "once clear") == 1
    assert does(remote, *line).out == "ran\n"


@servers
def test_other_work_than_the_default_store_has_marked_runs(local, remote, host):
    assert run(local)[0] == batch(local)[0] == each.run(local, "c", "echo").status == 0
    assert run(remote, key="tomorrow")[:2] == (0, "ran\n") and batch(remote, items="cd")[:2] == (0, "c\nd\n")
    assert run(remote, "--prefix", "other:")[0] == batch(remote, key="monday")[0] == 0
    assert run(with_env(host.daemon, KLOCK_URL=remote.env["KLOCK_URL"]))[:2] == (0, "ran\n")
    assert run(remote) == (0, "", ""), "the server has that mark now"
    does(remote, "run", "n", "true")
    (host.work / "e").write_text("1")
    assert batch(local, "--url", "local:", "--changed", items="e")[0] == 0
    (host.work / "e").write_text("22")
    assert batch(remote, "--changed", items="e")[:2] == (0, "e\n")


@servers
def test_a_list_that_grows_into_the_marks_of_the_default_store_starts_no_item(local, remote):
    assert batch(local, items=["old"])[0] == batch(remote)[0] == 0
    before = jobs(remote)["n"]["runs"]
    status, out, message = batch(remote, items=[*map(str, range(5000)), "old"])
    assert (status, out) == (77, "") and "'old' is marked" in message and jobs(remote)["n"]["runs"][1:] == before


@on("redis")
def test_a_wait_for_the_server_does_not_skip_the_check(local, remote, server):
    assert run(local)[0] == 0
    server.kill()
    waiting = remote.start("run", "--if-unavailable", "wait", "--once", "k", "n", "echo", "ran")
    wait_until(lambda: "waiting for it" in waiting.err, what="it waits")
    server.start()
    assert (waiting.wait(30), waiting.out) == (77, "")


def plain(klock, *words):
    done = klock.run("run", "-n", "-E", "0", *words, "n", "echo", "ran")
    return done.status, done.out, done.err


def named(klock, *words):
    done = klock.run("run", "-n", "-E", "0", "--job", "n", *words, "db", "echo", "ran")
    return done.status, done.out, done.err


@servers
@pytest.mark.parametrize("work", [plain, named, batch])
@pytest.mark.parametrize("way_out", ["dump", "resume"])
def test_a_job_that_only_the_default_store_has_paused_is_refused(local, remote, server, kind, work, way_out):
    does(local, "pause", "n", "--for", "1h", "-m", "wrong prices")
    status, out, message = work(remote, "--expect", "1h")
    assert (status, out, work(remote, "--dry-run")[0]) == (77, "", 77) and "wrong prices" in message and is_empty(server, kind)
    assert re.search(r"move .*: n;", remote.run("doctor").out)
    assert follow(remote, message, way_out) == 0
    status, out, _ = work(remote, "-E", "0")
    assert (status, bool(out)) == (0, way_out == "resume")


@on("redis", "redlock")
def test_the_pause_of_root_or_of_a_homeless_user_counts_but_not_for_a_job_that_the_server_knows(host, local, sites, kind):
    url = {"KLOCK_URL": sites(kind).url, "KLOCK_PREFIX": f"{time.time()}:"}
    homeless, root = with_env(host.daemon, HOME="/usr", **url), with_env(host.root, **url)
    does(homeless, "run", "known", "true")
    does(root, "pause", "--url", "local:", "n", "known", "--for", "1h")
    does(homeless, "pause", "--url", "local:", "own", "--for", "1h")
    assert "as root" in does(homeless, "run", "n", "true", status=77).err
    does(homeless, "run", "own", "true", status=77)
    does(root, "run", "n", "true", status=77)
    does(homeless, "run", "known", "true")
    does(root, "run", "own", "true")


@on("redis")
@works
@pytest.mark.parametrize("way_out", ["restore", "clear", "eviction"])
def test_work_whose_marks_redis_has_lost_is_refused(remote, server, work, way_out):
    out = work(remote)[1]
    backup = dump(remote)
    assert [entry["type"] for entry in map(json.loads, backup.splitlines())][-2:] == ["witness", "end"]
    server.client().flushdb()
    status, nothing, message = work(remote, "--expect", "1h")
    assert (status, nothing, work(remote, "--dry-run")[0]) == (78, "", 78) and "allow-eviction" in message
    if way_out == "restore":
        restore(remote, "".join(line for line in backup.splitlines(True) if '"mark"' not in line), status=65)
        assert work(remote)[0] == 78, "only a whole restore ends the refusal"
        restore(remote, backup)
    elif way_out == "clear":
        assert follow(remote, message, "(?:once clear|each --clear)") == (work is run), "once clear has found no mark"
    assert work(remote, *["--allow-eviction"][:way_out == "eviction"]) == (0, "" if way_out == "restore" else out, "")
    server.client().flushdb()
    assert work(remote)[0] == 78 and work(remote, key="tomorrow")[:2] == (0, out)


@on("redis")
@works
def test_a_host_that_has_only_found_the_marks_is_refused_too_and_a_restore_serves_both_witnesses(host, remote, server, work):
    finder, newcomer = (with_env(user, KLOCK_URL=server.url) for user in (host.daemon, host.root))
    assert work(remote)[0] == work(finder)[0] == 0
    backup = dump(remote)
    assert len(entries(backup, "witness")) == 1
    server.client().flushdb()
    assert work(finder)[0] == 78 and work(newcomer)[0] == 0
    restore(remote, backup)
    server.client().delete(*server.client().keys("*:once:k"), *server.client().keys("*n:a}:once:done"))
    assert [work(user, "--dry-run")[0] for user in (remote, finder, newcomer)] == [0] * 3


@on("redis")
def test_no_loss_is_seen_without_a_mark_a_state_directory_or_the_same_server(host, local, remote, server, make_redis, postgres):
    does(remote, "run", "--once", "k", "n", "false", status=1)
    assert each.run(remote, "ab", "false").status == 123 and each.run(remote, "ab", "echo").status == 0
    server.client().flushdb()
    assert run(remote)[0] == batch(remote, key="k")[0] == 0
    assert run(with_env(local, KLOCK_URL=make_redis().url))[:2] == (0, "ran\n")
    on_postgres = with_env(local, KLOCK_URL=postgres.url)
    for _ in range(2):
        assert run(on_postgres) == (0, "ran\n", "")
        postgres.wipe("DROP SCHEMA klock CASCADE")
    shell(host.root, "chmod 0 /var/lib/klock.all")
    homeless = with_env(host.daemon, HOME="/usr", KLOCK_URL=server.url)
    for _ in range(2):
        server.client().flushdb()
        assert run(homeless) == (0, "ran\n", "")


@on("redis")
@works
def test_a_mark_that_has_expired_or_was_cleared_is_no_loss(local, remote, server, work):
    out = work(remote, "--once-ttl", "300ms")[1]
    wait_until(lambda: not server.client().keys("*:once:k") + server.client().keys("*:once:done"), what="the marks have expired")
    assert work(remote) == (0, out, "")
    assert (remote.run("once", "clear", "n", "k") if work is run else each.run(remote, "ab", "--clear")).status == 0
    assert len(server.client().keys("*witness")) == 1 and work(remote) == (0, out, "")


@servers
def test_a_batch_ends_although_its_marks_expire_sooner_than_the_server_answers(local, server):
    with Proxy(server, latency=0.02) as proxy:
        assert batch(with_env(local, KLOCK_URL=server.url.replace(f":{server.port}", f":{proxy.port}")), "--once-ttl", "5ms") == (0, "a\nb\n", "")


@servers
@works
@pytest.mark.parametrize("life", [[], ["--once-ttl", "400d"]], ids=["default", "fixed"])
def test_the_witness_outlasts_the_marks_and_the_memo(host, remote, work, life):
    assert work(remote, "--once-ttl", "1h", *([] if work is run else ["--max-args", "1"]), key="k")[0] == 0
    remote.run("once", "clear", "n", "k")
    assert work(remote, *life, key="k", **({} if work is run else {"items": "abc"}))[0] == 0
    text = dump(remote)
    (witness,), (memo,) = entries(text, "witness"), host.path(f"{state_of(NOBODY)}/memos/once").iterdir()
    assert witness["until_ms"] > max(json.loads(memo.read_text())["until_ms"], *(mark["until_ms"] for mark in entries(text, "mark")))


@on("redis")
def test_a_batch_that_is_killed_or_flushed_halfway_leaves_the_loss_visible(host, remote, server):
    (host.work / "a").touch()
    for name, end in ("killed", lambda call: call.send(signal.SIGKILL)), ("flushed", lambda _: (host.work / "b").touch()):
        call = each.start(remote, "ab", "--no-sync", "-c", each.GATED, name=name)
        wait_until(lambda: list(host.path(f"{state_of(NOBODY)}/memos/once").glob(f"*{name}*")), what="the memo")
        server.client().flushdb()
        end(call)
        call.wait(30)
        wait_until(lambda: not remote.leftovers(), what="the guards have ended")
        assert each.run(remote, "ab", "true", name=name).status == 78


@servers
@works
@pytest.mark.parametrize("way_out", ["url", "clear", "restore"])
def test_work_that_a_server_has_marked_is_refused_without_a_url(local, remote, server, work, way_out):
    out = work(remote)[1]
    status, nothing, message = work(local, "--expect", "1h")
    assert (status, nothing, work(local, "--dry-run")[0]) == (78, "", 78) and f":{server.port}" in message and story(local) == ["failed", "exit 78"]
    does(local, "run", "n", "true")
    assert work(local, key="tomorrow")[:2] == (0, out)
    if way_out == "clear":
        follow(local, message, "(?:once clear|each --clear)")
    elif way_out == "restore":
        restore(local, dump(remote))
    assert work(local, *["--url", "local:"][:2 * (way_out == "url")]) == (0, "" if way_out == "restore" else out, "")
    assert way_out == "url" or batch(local, items="z")[0] == 0


@on("redis")
@works
def test_a_user_with_only_the_rights_of_0_7_0_goes_on_working(local, server, work):
    server.client().execute_command("ACL", "SETUSER", "app", "on", ">secret", *KEYS, *rights("lock"))
    server.client().execute_command("ACL", "SETUSER", "cleaner", "on", ">secret", *KEYS, "+del")
    app, cleaner = (with_env(local, KLOCK_URL=server.url.replace("//", f"//{name}:secret@")) for name in ("app", "cleaner"))
    assert work(app)[::2] == (0, "") and work(app) == (0, "", "")
    does(cleaner, "once", "clear", *(["n", "k"] if work is run else ["n:a", "done"]))
    assert work(app)[::2] == (0, "")


@on("redis")
@works
def test_lost_marks_are_named_before_those_that_the_default_store_still_has(local, remote, server, work):
    assert work(local)[0] == 0
    restore(remote, dump(local))
    assert work(remote) == (0, "", "")
    server.client().flushdb()
    status, _, message = work(remote)
    assert status == 78 and "lost the marks" in message


@on("redis")
@pytest.mark.parametrize("way_out", ["clear", "restore"])
@pytest.mark.parametrize("names", [("dump", "vacuum", ""), ("", "vacuum", "dump")], ids=["own job last", "own job first"])
def test_each_job_of_a_lock_has_its_own_memo(local, remote, server, way_out, names):
    def statuses(user):
        return [run(user, *(["--job", job] if job else []), key=f"{job}:k")[0] for job in names]

    assert statuses(remote) == [0] * 3
    backup = dump(remote)
    server.client().flushdb()
    assert statuses(remote) == statuses(local) == [78] * 3
    if way_out == "clear":
        does(local, "once", "clear", "n", "vacuum:k", status=1)
    else:
        restore(local, backup)
    assert statuses(local) == ([78, 0, 78] if way_out == "clear" else [0] * 3)


@on("redis")
@pytest.mark.every_case
@pytest.mark.parametrize("before, after", [([], ["--job", "j"]), (["--job", "j"], []), (["--job", "j"], ["--job", "renamed"])])
def test_the_last_memo_of_a_lock_counts_for_any_job(remote, server, before, after):
    assert run(remote, *before)[0] == 0
    server.client().flushdb()
    assert run(remote, *after)[0] == 78


@on("redis")
@works
@pytest.mark.parametrize("life, days", [("400d", [(90, 78), (180, 78), (281, 0)]), ("150d", [(90, 78), (149, 78), (151, 0)])],
                         ids=["100 days without use", "with its marks"])
def test_a_refused_start_renews_the_memo_until_it_ends(host, remote, server, wrong_clock, work, life, days):
    assert work(remote, "--once-ttl", life, key="k")[0] == 0
    (witness,) = entries(dump(remote), "witness")
    assert witness["until_ms"] > (time.time() + int(life[:-1]) * 86_400) * 1000
    server.client().flushdb()
    for day, status in days:
        later = {name: shutil.copy(path, host.work).replace(str(host.work), "/var/lib/work") if path.startswith("/") else path
                 for name, path in wrong_clock(day * 86_400).items()}
        assert (day, work(with_env(remote, **later), "--once-ttl", life, key="k")[0]) == (day, status)


@on("redis")
def test_a_clear_of_items_without_marks_ends_no_refusal(remote, server):
    assert batch(remote)[0] == 0
    server.client().flushdb()
    assert each.run(remote, "b", "--clear").status == 1 and batch(remote)[0] == 78
    assert each.run(remote, "", "--clear").status == 0 and batch(remote)[0] == 0


@servers
@pytest.mark.parametrize("work, paused", [(plain, "n"), (named, "db")])
def test_a_users_dump_takes_roots_pause_of_the_job_or_its_lock_along(host, local, remote, work, paused):
    assert work(local)[:2] == (0, "ran\n")
    does(host.root, "pause", paused, "other", "--for", "1h")
    text = dump(local)
    assert [pause["name"] for pause in entries(text, "pause")] == [paused]
    restore(remote, text)
    assert work(remote)[:2] == (0, "")
    does(host.root, "resume", paused)
    restore(local, text)
    assert work(local)[:2] == (0, "ran\n"), "a restore into the default store makes no copy of it"


@servers
def test_a_paused_file_of_flock_is_refused_until_its_pause_has_moved(local, remote):
    line = ["flock", "-n", "my file", "echo", "ran"]
    does(local, *line)
    does(local, "pause", "./my file", "--for", "1h")
    assert follow(remote, does(remote, *line, status=77).err, "dump") == 0
    assert does(remote, *line, status=1).out == ""
    does(remote, "resume", "./my file")
    assert does(remote, *line).out == "ran\n"
