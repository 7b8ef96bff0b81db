# SPDX-License-Identifier: MIT
"""klock dump and klock restore."""
import json
import pathlib
import random
import re
import signal
import subprocess
import time
import uuid

import pytest
from support import dumps, each, every_kind, shells
from support.dumps import dump, entries, marks, restore
from support.clusters import Cluster
from support.each import states
from support.every_kind import on
from support.proc import wait_until, wipe_out
from support.records import jobs, story
from support.rights import KEYS, rights
from support.runner import let_go
from support.servers import NarrowProxy, PausingProxy

sites, anywhere = every_kind.sites, every_kind.anywhere
KINDS = "local", "redis", "postgres", "cluster"
three_kinds = on(*KINDS[:3])
DAY_MS = 86_400_000


@pytest.fixture
def fresh(sites, make_klock, tmp_path):
    """fresh(kind) -> a klock with an empty store, and with a prefix of its own. All have the same working directory."""
    (tmp_path / "work").mkdir()

    def make(kind):
        klock = make_klock(f"local:{tmp_path}/{uuid.uuid4().hex}" if kind == "local" else sites(kind).url)
        klock.env["KLOCK_PREFIX"], klock.patience = f"{uuid.uuid4().hex[:8]}[*%\u00e9:", 40
        klock.through = ["env", "-C", tmp_path / "work"]
        return klock

    return make


def do(klock, *words, status=0):
    done = klock.run(*words)
    assert done.status == status, done.err
    return done


def shown(klock, *words):
    return json.loads(klock.run(*words, "--json").out)


NAMES = ["plain", "a:b", "caf\u00e9", "ca\u00adfe\u0301s", "\u65e5" * 66, "100%", "a%20b", "q\"u'o\\te", "[x]*?", "tag:{db1}:once:x", "/a/../b.once", "~"]
ITEMS = ["7", "a b", "./in/x.csv", "\u00fc" * 90, "{}", "tab\there", "%41", "https://ann:s3cret@h/a?t=1", "\udcff", "x" * 300]


class World:
    """Random work in a store, and what the commands say about it."""

    def __init__(self, klock, seed):
        chance = random.Random(seed)
        names = chance.sample(NAMES, 7)
        self.runs = [(name, chance.choice(NAMES)) for name in names[:4] for _ in range(2)]
        self.batches = [(f"{name}-all"[-40:], chance.sample(ITEMS, 6), chance.choice([[], ["--once", chance.choice(NAMES)]]))
                        for name in names[4:] if "{" not in name]
        for name, key in self.runs:
            options = chance.choice([[], ["--once-ttl", "2d"], ["--expect", "1d"], ["--job", "other"], ["-m", "caf\u00e9 \"x\"\n"]])
            klock.run("run", "--no-sync", "--once", key, *options, name, chance.choice(["true", "true", "false"]))
        for name, items, options in self.batches:
            failing = chance.choice([item for item in items[:5] if item != "{}"])
            self.each(klock, name, items[:5], "--no-sync", *options, "test", failing, "!=")
        do(klock, "pause", "--for", "3d", "-m", "why \u00e9", names[0])
        klock.run("pause", "--for", "2d", "*-all")

    @staticmethod
    def each(klock, name, items, *words):
        return each.run(klock, "".join(item + "\n" for item in items).encode(errors="surrogateescape"), *words, name=name)

    def seen_by(self, klock):
        """Without what belongs to the store, and what changes with the time."""
        marked = [shown(klock, "once", "show", name, key) for name, key in self.runs]
        for mark in marked:
            mark.update(key=None, store=None, expires_in_ms=round((mark["expires_in_ms"] or 0) / DAY_MS))
        listed = shown(klock, "jobs")
        for job in listed:
            job.pop("key", None), job.pop("store", None)
            if job["paused"]:
                job["paused"]["until"] = round((time.mktime(time.strptime(job["paused"]["until"][:19], "%Y-%m-%dT%H:%M:%S")) - time.mktime(time.gmtime())) / 86_400)
        return marked, [self.each(klock, name, items, "--dry-run", *options).out for name, items, options in self.batches], listed


@pytest.mark.parametrize("kind, other", [(kind, other) for kind in KINDS for other in KINDS if kind != other])
def test_random_work_is_the_same_after_a_move_there_and_back(fresh, kind, other):
    first, there, back = fresh(kind), fresh(other), fresh(kind)
    world = World(first, f"{kind} {other}")
    before = world.seen_by(first)
    assert any(mark["completed"] for mark in before[0]) and all("done" in out and "pending" in out for out in before[1]), before[1]
    for source, target in (first, there), (there, back):
        text = dump(source)
        assert source.env["KLOCK_PREFIX"][:8] not in text and "s3cret" not in text
        restore(target, text)
        assert world.seen_by(target) == before
    assert re.fullmatch(r"added (0 of \d+ [a-z ]+(, | and |\n)){4}", restore(first, dump(back)).out)
    assert do(back, "resume", "*").out == do(first, "resume", "*").out


@on(*every_kind.KINDS, "postgres", but=["redlock", "plain"])
def test_a_dump_lists_the_marks_of_the_names_that_match_with_their_items(anywhere):
    for name in "n", "nn", "other":
        assert each.run(anywhere, ["a b"], "true", name=name).status == 0
    do(anywhere, "run", "--once", "k", "n", "true")
    text = dump(anywhere.admin, "n", "o*r")
    assert marks(text) == [("n", "k"), ("n:a%20b", "done"), ("other:a%20b", "done")]
    assert [job["name"] for job in entries(text, "job")] == ["n", "other"]
    lines = list(map(json.loads, text.splitlines()))
    assert (lines[0], lines[-1]) == ({"type": "dump", "version": 1}, {"type": "end", "count": len(lines) - 2})
    assert len(marks(dump(anywhere.admin))) == 4 and len(dump(anywhere.admin, "none").splitlines()) == 2


@three_kinds
def test_a_lock_with_a_key_of_its_own_is_dumped_only_by_that_key(fresh, kind):
    source, target = fresh(kind), fresh("redis")
    key = ["--key", f"app lock {uuid.uuid4().hex}\udcff"]
    do(source, "run", *key, "--once", "k", "n", "true")
    assert marks(dump(source)) == []
    restore(target, dump(source, *key, "n"))
    do(target, "run", *key, "--once", "k", "n", "false")


@three_kinds
def test_a_restore_adds_and_extends_but_changes_no_mark(fresh, kind):
    source, target = fresh("local"), fresh(kind)
    for klock, message, times in (source, "dumped", ["1d", "3d", "1d", "1s"]), (target, "own", ["2d", "2d"]):
        for key, life in zip("abcd", times):
            do(klock, "run", "--once", key, "--once-ttl", life, "-m", message, "n", "true")
    text = dump(source)
    wait_until(lambda: source.run("once", "show", "n", "d").status == 1, what="a mark has expired")
    assert restore(target, text, "--dry-run").out.startswith("would add 1 of 3 marks, ") and len(marks(dump(target))) == 2
    assert restore(target, text).out.startswith("added 1 of 3 marks, ")
    do(target, "run", "--once", "c", "n", "false")
    found = [shown(target, "once", "show", "n", key) for key in "abcd"]
    assert [(mark["message"], round((mark["expires_in_ms"] or 0) / DAY_MS)) for mark in found] == [("own", 2), ("own", 3), ("dumped", 1), (None, 0)]


@three_kinds
def test_the_notes_of_marks_and_the_failures_of_a_batch_come_along(fresh, kind, tmp_path):
    source, target = fresh("local"), fresh(kind)
    rates = tmp_path / "work/rates"
    rates.write_text("100")
    assert each.run(source, ["rates"], "true").status == 0
    do(source, "run", "--job", "dump", "--once", "k", "db", "true")
    rates.write_text("900")
    assert each.run(source, ["rates"], "true").status == 123
    restore(target, dump(source))
    assert states(target, ["rates"]) == ["pending"] and [failure["item"] for failure in target.state("n")["batch"]["failures"]] == ["rates"]
    do(target, "run", "--job", "vacuum", "--once", "k", "db", "false", status=78)
    rates.write_text("100")
    assert states(target, ["rates"]) == ["done"]


@on(*KINDS)
def test_the_later_mark_of_a_changed_file_counts_in_any_order_of_restores(fresh, kind, tmp_path):
    source, target, texts = fresh("local"), fresh(kind), []
    for content, life in ("100", "9d"), ("9000", "2d"):
        (tmp_path / "work/rates").write_text(content)
        assert each.run(source, ["rates"], "--changed", "--once-ttl", life, "true").status == 0
        texts.append(dump(source))
    for text, added, state in (texts[0], "1", "pending"), (texts[1], "1", "done"), (texts[0], "0", "done"), (texts[1], "0", "done"):
        assert restore(target, text, "--dry-run").out.split()[2] == restore(target, text).out.split()[1] == added
        assert each.run(target, ["rates"], "--changed", "--dry-run").out.split()[0] == state
    assert round(shown(target, "once", "show", "n:rates", "done")["expires_in_ms"] / DAY_MS) == 9


@on(*KINDS[:3], "redlock")
def test_the_pause_of_a_job_with_a_key_of_its_own_comes_along(fresh, kind):
    source, target = fresh(kind), fresh("local")
    key = ["--key", uuid.uuid4().hex]
    do(source, "run", *key, "n", "true")
    do(source, "pause", "n", "--for", "1h")
    restore(target, dump(source))
    do(target, "run", *key, "n", "true", status=75)
    assert [len(entries(dump(source, *words), "pause")) for words in ([], [*key, "n"], ["other"])] == [1, 1, 0]


@on(*KINDS[:3], "redlock")
def test_the_newer_record_of_a_job_wins_whole(fresh, kind):
    source, target = fresh("local"), fresh(kind)
    do(source, "run", "--expect", "1d", "older", "false", status=1)
    do(source, "run", "--expect", "1d", "only-paused", "true")
    for name in "older", "newer":
        do(target, "run", name, "true")
    do(target, "pause", "only-paused", "--for", "1h")
    do(source, "run", "--expect", "1d", "newer", "-c", "exit 3", status=3)
    for added in 2, 0:
        assert f" {added} of 3 jobs " in restore(target, dump(source)).out
    assert [story(target, name) for name in ("older", "newer", "only-paused")] == [["ok", "exit 0"], ["failed", "exit 3"], ["paused", "exit 0"]]
    assert [job["expect_ms"] for job in jobs(target).values()] == [DAY_MS, None, DAY_MS]


@on("redis", "postgres")
def test_a_running_job_is_left_out_and_a_dead_one_stays_failed(fresh, kind):
    source, target = fresh(kind), fresh("local")
    holder = source.hold("running", "--expect", "1d")
    wipe_out(source.hold("dead", "--ttl", "1s"))
    wait_until(lambda: story(source, "dead") == ["failed", "expired"], what="the lease is over")
    text = dump(source)
    restore(target, text)
    assert (story(target, "running"), story(target, "dead")) == (["new"], ["failed", "expired"])
    assert jobs(target)["running"]["expect_ms"] == DAY_MS and target.is_free("running")
    assert " 0 of 2 jobs " in restore(source, text).out and story(source, "running") == ["running"]
    let_go(holder)


@three_kinds
def test_output_is_dumped_only_with_record_output(anywhere):
    work = ["--record-output", "-c", "echo pass''word; exit 1"]
    do(anywhere, "run", "--output", "log", "job", *work, status=1)
    assert each.run(anywhere, "a", "--output-dir", "logs", *work).status == 123
    assert [dump(anywhere, *option).count("password") for option in ([], ["--record-output"])] == [0, 2]


@on(*KINDS[:3], "redlock")
def test_timed_holds_and_pauses_come_along_and_a_busy_lock_gives_75(fresh, kind):
    source, target, last = fresh("local"), fresh(kind), fresh("local")
    token = re.search("KLOCK_TOKEN=.?([0-9a-f]{32})", do(source, "acquire", "--for", "2d", "-m", "new fan", "gpu").out)[1]
    do(source, "run", "--min-hold", "1d", "poll", "true")
    do(source, "pause", "gpu", "--for", "1h")
    holder, text = target.hold("poll"), dump(source)
    assert token[:12] not in text
    assert "poll: its timed hold is left out" in restore(target, text, status=75).err
    let_go(holder)
    do(target, "pause", "poll", "--for", "1h")
    for added in 1, 0:
        assert restore(target, text).out.endswith(f" {added} of 2 timed holds\n")
    restore(last, dump(target))
    for klock in target, last:
        (gpu,), (poll,) = (klock.state(name)["holders"] for name in ("gpu", "poll"))
        assert (gpu["message"], round(gpu["expires_in_ms"] / DAY_MS), round(poll["expires_in_ms"] / DAY_MS)) == ("new fan", 2, 1)
        assert klock.state("poll")["state"] == "cooldown"
        do(klock, "resume", "gpu")
        do(klock, "run", "-n", "--overdue", "1ms", "gpu", "true", status=75)
        assert klock.run("release", "--token", token, "gpu").status != 0
        do(klock, "force-release", "--yes", "gpu")
        assert klock.is_free("gpu")


@three_kinds
def test_a_pause_by_name_stays_one_in_any_order_of_restores(fresh, kind):
    named, by_pattern = fresh("local"), fresh("local")
    for klock, name, life in (named, "n", "1h"), (by_pattern, "*", "2d"):
        do(klock, "run", "n", "true")
        do(klock, "pause", name, "--for", life)
    for order in (named, by_pattern), (by_pattern, named):
        target = fresh(kind)
        for source in order:
            restore(target, dump(source))
        target.run("resume", "*")
        (pause,) = entries(dump(target), "pause")
        assert pause["until_ms"] > time.time() * 1000 + DAY_MS


def test_a_restored_pause_of_root_binds_all_users(host, fresh):
    source = fresh("local")
    do(source, "pause", "n", "--for", "1h")
    do(host.root, "run", "first", "true")
    restore(host.root, dump(source))
    do(host.nobody, "run", "n", "true", status=75)


def test_a_redlock_refuses_a_dump_with_marks_or_batches_and_restores_nothing_of_it(fresh):
    source, target = fresh("local"), fresh("redlock")
    do(source, "pause", "a", "--for", "1h")
    assert "keeps no marks" in restore(target, dump(source) + dumps.of_items(1), status=64).err
    assert each.run(source, "a", "false").status == 123
    assert "keeps no batches" in restore(target, dump(source), status=64).err
    assert len(dump(target).splitlines()) == 2


@pytest.mark.every_case
@pytest.mark.parametrize("change", [lambda text: b"\xef\xbb\xbf" + text, lambda text: text.replace(b"\n", b"\r\n"), bytes.strip,
                                    lambda text: text + b"\n" + text], ids=["byte order mark", "CRLF", "no last newline", "two dumps"])
def test_a_dump_as_editors_save_it_restores_the_same(fresh, change):
    source, target = fresh("local"), fresh("local")
    World(source, 1)
    text = dump(source)
    restore(target, change(text.encode()))
    assert marks(dump(target)) == marks(text) and entries(dump(target), "job") == entries(text, "job")


FAULTS = {"empty": (lambda lines: [], "empty"), "cut after a line": (lambda lines: lines[:-1], "line 4: the dump is cut off"),
          "cut within a line": (lambda lines: [*lines[:2], lines[2][:30]], "line 3: "), "a line is lost": (lambda lines: lines[:1] + lines[2:], "line 4: "),
          "no first line": (lambda lines: lines[1:], "line 1: "), "newer": (lambda lines: [lines[0].replace("1", "2"), *lines[1:]], "newer format"),
          "unknown type": (lambda lines: [line.replace('"mark"', '"note"') for line in lines], "line 2: "),
          "a key of klock's own": (lambda lines: [line.replace('"done"', '" pause"') for line in lines], "line 2: "),
          "a second dump is cut": (lambda lines: lines + lines[:2], "line 7: "), "UTF-16": (lambda lines: ["\0".join("".join(lines))], "UTF-16")}


@pytest.mark.every_case
@pytest.mark.parametrize("change, message", FAULTS.values(), ids=FAULTS)
def test_a_faulty_dump_gives_65_with_its_line(on_local, change, message):
    done = restore(on_local, "".join(change(dumps.of_items(3).splitlines(True))), status=65)
    assert message in done.err and done.out == "" and marks(dump(on_local)) == []


MANY = 9000


@three_kinds
@pytest.mark.parametrize("line", ["klock restore saved", "klock restore <saved", "cat saved | klock restore"])
def test_a_long_dump_that_is_cut_restores_nothing(fresh, kind, line, tmp_path):
    klock = fresh(kind)
    (tmp_path / "work/saved").write_text(dumps.of_items(MANY)[:-100])
    done = shells.run(klock, line, timeout=30)
    assert (done.status, marks(dump(klock))) == (65, []), done.err


INPUTS = {"file": "klock restore saved </dev/null", "dash": "klock restore - <saved", "pipe": "cat saved | klock restore",
          "FIFO": "klock restore <(cat saved)", "after a header": "(echo header; cat saved) >both; (read -r _; klock restore) <both",
          "no temporary directory": "cat saved | TMPDIR=/no/such klock restore",
          "a full temporary file": "cat saved | (ulimit -f 8; klock restore)"}


@pytest.mark.every_case
@pytest.mark.parametrize("line", INPUTS.values(), ids=INPUTS)
def test_each_kind_of_input_restores_all_and_leaves_no_file(on_redis, line):
    pathlib.Path(on_redis.directory, "saved").write_text(dumps.of_items(300))
    done = shells.run(on_redis, f"set -e; mkdir tmp; export TMPDIR=$PWD/tmp; {line}; rmdir tmp")
    assert (done.status, done.err, len(marks(dump(on_redis)))) == (0, "", 300)


def test_the_copy_of_a_pipe_has_no_name_and_is_private(on_local):
    writer = on_local.start("restore", stdin=subprocess.PIPE, env={"TMPDIR": on_local.directory})

    def copies():
        return [path for path in pathlib.Path(f"/proc/{writer.pid}/fd").iterdir() if str(path.resolve()).endswith("(deleted)")]

    (copy,) = wait_until(copies, what="klock has its file")
    assert (str(copy.resolve().parent), copy.stat().st_mode & 0o777) == (on_local.directory, 0o600)
    writer.popen.communicate(dumps.of_items(1).encode())
    assert writer.wait() == 0


@pytest.mark.every_case
@pytest.mark.parametrize("words, status, message", [(["missing"], 66, "cannot open missing"), (["."], 65, "Is a directory"),
                                                    (["a", "b"], 64, "one FILE"), ([""], 64, "empty")])
def test_a_wrong_file_gets_a_message_with_its_cause(on_local, words, status, message):
    assert message in do(on_local, "restore", *words, status=status).err


@on(*KINDS)
def test_a_restore_into_the_store_that_is_being_dumped_copies_each_mark_once(fresh, kind):
    klock = fresh(kind)
    restore(klock, dumps.of_items(MANY))
    done = shells.run(klock, 'klock dump | klock restore --prefix "${KLOCK_PREFIX}prod:"', timeout=60)
    assert done.status == 0 and len(set(marks(dump(klock)))) == 2 * MANY, done.err


@pytest.mark.deep
@on("redis", "postgres")
def test_both_work_over_a_narrow_link_with_short_and_long_names_and_many_jobs(request, make_klock, fresh, kind):
    server, source = request.getfixturevalue(kind), fresh("local")
    klock = make_klock(server.url)
    do(source, "run", "job", "true")
    first, job, _ = dump(source).splitlines(True)
    job = json.loads(job)
    lines = [json.dumps({**job, "name": f"job{number}", "record": job["record"] * 10}) + "\n" for number in range(300)]
    restore(klock, first + "".join(lines) + '{"type": "end", "count": 300}')
    with NarrowProxy(server, 125_000, both_ways=True) as proxy:
        far = ["--url", server.url.replace(f":{server.port}", f":{proxy.port}"), "--store-timeout", "2s"]
        restore(klock, dumps.of_items(1500) + dumps.of_items(1500, "x" * 190), *far)
        text = dump(klock, *far)
    assert (len(set(marks(text))), len(entries(text, "job"))) == (3000, 300)


@on("redis", "postgres")
def test_a_dump_gives_a_silent_server_only_the_usual_time(request, make_klock, kind):
    server = request.getfixturevalue(kind)
    with PausingProxy(server, b"") as proxy:
        assert make_klock(server.url.replace(f":{server.port}", f":{proxy.port}")).run("dump", "--store-timeout", "0.2", timeout=20).status == 69
        proxy.go_on.set()


@pytest.mark.parametrize("prefix", ["klock:", "{tag}:"])
def test_one_server_of_a_cluster_gives_no_dump_that_lacks_marks(sites, make_klock, prefix):
    cluster = sites("cluster")
    klock, prefix = make_klock(cluster.url), ["--prefix", prefix + uuid.uuid4().hex]
    restore(klock, dumps.of_items(50), *prefix)
    for server in cluster.servers:
        done = klock.run("dump", "--url", server.url, *prefix)
        assert (done.status == 78 and "redis-cluster://" in done.err and '"end"' not in done.out) or len(marks(done.out)) == 50


@pytest.mark.deep
def test_the_only_server_of_a_cluster_gives_the_whole_dump(make_klock, tmp_path):
    cluster = Cluster(tmp_path, masters=1, replicas=False)
    try:
        klock = make_klock(cluster.servers[0].url)
        restore(klock, dumps.of_items(50))
        assert len(marks(dump(klock))) == 50
    finally:
        cluster.end()


def test_a_restore_writes_its_rows_in_the_order_of_their_bytes_in_any_collation(postgres, make_klock):
    """A batch writes in that order, and two different orders can deadlock."""
    postgres.psql("CREATE DATABASE english OWNER app TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en'")
    lines = dumps.of_items(4).replace("n:0", "n:a").replace("n:1", "n:B").replace("n:2", "n:c").replace("n:3", "n:D")
    restore(make_klock(postgres.url_of(database="english")), lines)
    assert postgres.psql("SELECT lock FROM klock.marks ORDER BY ctid", database="english").split() == [f"klock:n:{item}" for item in "BDac"]


@on(*KINDS)
def test_a_killed_dump_is_refused_and_a_second_restore_completes_a_killed_one(fresh, kind):
    klock, text = fresh(kind), dumps.of_items(MANY)
    first = dumps.start_restore(klock, text)
    first.send(signal.SIGSTOP)
    while states(klock, ["0"]) != ["done"]:
        assert first.status is None, first.err
        first.send(signal.SIGCONT)
        time.sleep(0.01)
        first.send(signal.SIGSTOP)
    first.send(signal.SIGKILL)
    assert first.wait() == 137 and 0 < int(restore(klock, text).out.split()[1]) < MANY
    assert len(set(marks(dump(klock)))) == MANY
    killed = klock.start("dump", stdout=subprocess.PIPE)
    start = killed.popen.stdout.read(100_000)
    killed.send(signal.SIGTERM)
    restore(fresh("local"), start + killed.popen.stdout.read(), status=65)
    killed.popen.stdout.close()
    assert killed.wait() == 143 and klock.run("dump", stdout=open("/dev/full", "wb")).status == 71


@on("redis", "postgres")
def test_neither_exits_with_0_if_the_server_goes_away(request, make_klock, kind):
    server = request.getfixturevalue(kind)
    klock, text = make_klock(server.url), dumps.of_items(MANY).encode()
    restore(klock, text)
    reader = klock.start("dump", stdout=subprocess.PIPE)
    reader.popen.stdout.read(1000)
    with PausingProxy(server, b"new:n:5000") as proxy:
        writer = dumps.start_restore(klock, text, "--prefix", "new:", "--url", server.url.replace(f":{server.port}", f":{proxy.port}"))
        wait_until(proxy.holds.is_set, timeout=30, what="a part is restored")
        server.kill() if kind == "redis" else server.crash()
        proxy.go_on.set()
        writer.wait(30)
    rest = reader.popen.stdout.read()
    reader.popen.stdout.close()
    assert (reader.wait(30), writer.wait(30)) == (69, 69) and b'"end"' not in rest
    server.start()
    restore(klock, text, "--prefix", "new:")
    assert len(set(marks(dump(klock, "--prefix", "new:")))) == MANY


def test_a_dump_does_not_go_on_over_a_new_connection_to_redis(on_redis, redis):
    restore(on_redis, dumps.of_items(MANY))
    reader = on_redis.start("dump", stdout=subprocess.PIPE)
    reader.popen.stdout.read(1000)
    redis.client().client_kill_filter(_type="normal")
    rest = reader.popen.communicate()[0]
    assert reader.wait() == 69 and b'"end"' not in rest


@on("redis", "postgres")
def test_a_restore_whose_replies_are_lost_gives_0_only_if_it_is_complete(request, make_klock, kind):
    server = request.getfixturevalue(kind)
    klock = make_klock(server.url)
    do(klock, "run", "first", "true")
    with PausingProxy(server, b"klock:n:5000") as proxy:
        writer = dumps.start_restore(klock, dumps.of_items(MANY), "--url", server.url.replace(f":{server.port}", f":{proxy.port}"))
        wait_until(proxy.holds.is_set, timeout=30, what="a part is restored")
        proxy.lose_reply()
        proxy.go_on.set()
        writer.wait(30)
        assert proxy.lost == 1 and (writer.wait() != 0 or len(set(marks(dump(klock)))) == MANY)


@pytest.mark.every_case
@pytest.mark.parametrize("policy", ["noeviction", "allkeys-lru"])
def test_a_restore_fails_if_redis_runs_full_and_completes_once_it_has_room(on_redis, redis, policy):
    client, text = redis.client(), dumps.of_items(3 * MANY)
    client.config_set("maxmemory-policy", policy)
    client.config_set("maxmemory", client.info("memory")["used_memory"] + 3_000_000)
    assert dumps.start_restore(on_redis, text).wait(60) in (69, 77, 78)
    assert 0 < len(marks(dump(on_redis))) < 3 * MANY, "a dump works there"
    client.config_set("maxmemory", 0)
    restore(on_redis, text)
    assert len(set(marks(dump(on_redis)))) == 3 * MANY


def test_a_restore_fails_if_the_disk_runs_full_and_completes_once_it_has_room(host):
    def mount(options):
        assert host.root.start_program("sh", "-c", f"mkdir -p disk; mount -t tmpfs -o {options} none disk").wait() == 0

    host.root.env["KLOCK_URL"] = "local:/var/lib/work/disk/locks"
    mount("size=200k")
    assert "No space" in restore(host.root, dumps.of_items(100), status=71).err
    mount("remount,size=1m")
    restore(host.root, dumps.of_items(100))
    assert len(marks(dump(host.root))) == 100


def test_a_restore_fails_if_postgres_refuses_a_row_and_completes_once_it_takes_it(on_postgres, postgres):
    do(on_postgres, "run", "first", "true")
    postgres.psql("ALTER TABLE klock.marks ADD CONSTRAINT room CHECK (lock <> 'klock:n:5000')")
    assert dumps.start_restore(on_postgres, dumps.of_items(MANY)).wait(60) != 0
    postgres.psql("ALTER TABLE klock.marks DROP CONSTRAINT room")
    restore(on_postgres, dumps.of_items(MANY))
    assert len(marks(dump(on_postgres))) == MANY


def test_the_permissions_in_the_manual_suffice_and_dump_names_a_missing_scan(on_redis, redis, make_klock):
    World(on_redis, 2)
    users = {"reader": [*rights("read"), "+scan"], "blind": rights("read"), "writer": rights("read", "lock")}
    for name, allowed in users.items():
        redis.client().execute_command("ACL", "SETUSER", name, "on", ">secret", *KEYS, *allowed)
    reader, blind, writer = (make_klock(redis.url.replace("//", f"//{name}:secret@")) for name in users)
    assert "+scan" in do(blind, "dump", status=77).err
    text = dump(reader)
    redis.client().flushdb()
    restore(writer, text)
    assert marks(dump(reader)) == marks(text) and entries(dump(reader), "job") == entries(text, "job")


def test_a_damaged_local_mark_is_dumped_and_one_without_a_name_gives_1(on_local, local_directory):
    for name in "short", "\u65e5" * 66:
        do(on_local, "run", "--once", "k", name, "true")
    for path in pathlib.Path(local_directory).glob("*.once"):
        path.write_text("")
    done = do(on_local, "dump", status=1)
    assert marks(done.out) == [("short", "k")] and "left out" in done.err


def test_a_cut_name_of_0_7_0_in_postgres_gives_1(on_postgres, postgres):
    do(on_postgres, "run", "--once", "k", "\u65e5" * 66, "true")
    postgres.psql("UPDATE klock.marks SET data = (data::jsonb - 'lock' - 'key')::text WHERE key = 'k'")
    done = do(on_postgres, "dump", status=1)
    assert marks(done.out) == [] and "left out" in done.err


def test_a_state_directory_that_is_away_gives_no_empty_dump(host):
    do(host.root, "run", "first", "true")
    do(host.nobody, "run", "--once", "k", "n", "true")
    (home,) = host.work.glob("home6*")
    home.rename(host.work / "away")
    assert "is gone" in do(host.nobody, "dump", status=77).err
