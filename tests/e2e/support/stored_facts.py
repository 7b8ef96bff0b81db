# SPDX-License-Identifier: MIT
"""The facts in a sample of stored data. A fact's make() lets some klock store it, and returns what check() has to know besides.
check() asks today's klock. Checks that change the store keep to the names of their own fact."""
import json
import re

from . import dumps, each
from .accounts import with_env
from .records import jobs, story
from .runner import let_go
from .users import shell

HOST = "sample"
MESSAGE = 'caf\u00e9 "closed"\n\\'
PASTED = "ca\u00adfe\u0301"  # not in its normal spelling
ITEMS = ["7", "./a.csv", "  42", "Orders March.csv", "https://ann:s3cret@files.example/b.csv?token=t0ken&day=1"]
DAY_MS = 86_400_000

FACTS = {}


class Lacking(Exception):
    """The klock that makes the sample cannot store this fact."""


def fact(kind):
    FACTS[kind.__name__] = kind
    return kind


def do(klock, *words, status=0):
    done = klock.run(*words)
    if done.status == 64:
        raise Lacking
    assert done.status == status, done.err
    return done


def needs(klock, subcommand, option):
    if option not in klock.run(subcommand, "--help").out:
        raise Lacking


def recording(klock):
    """The option without which a later klock stores no output."""
    return ["--record-output"] if "--record-output" in klock.run("run", "--help").out else []


def shown(klock, *words):
    return json.loads(klock.run(*words, "--json").out)


def part(found, *fields):
    return tuple(found[field] for field in fields)


@fact
class Mark:
    def make(store):
        for klock in *store.other_users[:1], store.klock:
            do(klock, "run", "--once", "2027-01", "-m", MESSAGE, "invoices", "true")
        return round(shown(store.klock, "once", "show", "invoices", "2027-01")["expires_in_ms"] / DAY_MS)

    def check(store, days):
        days = days or 30  # The samples up to 0.8.0 do not say.
        for klock in store.klock, *store.other_users[:1]:
            mark = shown(klock, "once", "show", "invoices", "2027-01")
            assert part(mark, "completed", "host", "program", "message") == (True, HOST, "true", MESSAGE)
            assert (days - 1) * DAY_MS < mark["expires_in_ms"] <= days * DAY_MS
            assert [do(klock, "run", "--once", key, "invoices", "echo", "ran").out for key in ("2027-01", "2027-02")] == ["", "ran\n"]
            do(klock, "once", "clear", "invoices", "2027-01")
            do(klock, "once", "show", "invoices", "2027-01", status=1)


@fact
class MarkWithFixedTime:
    def make(store):
        needs(store.klock, "run", "--no-sync")
        do(store.klock, "run", "--once", "done", "--once-ttl", "2d", "feeds", "true")

    def check(store, _):
        assert do(store.klock, "run", "--once", "done", "feeds", "echo", "ran").out == ""
        assert DAY_MS < shown(store.klock, "once", "show", "feeds", "done")["expires_in_ms"] <= 2 * DAY_MS


@fact
class MarksOfPastedNames:
    WORK = [(PASTED, "k"), ("plain", PASTED)]

    def make(store):
        for name, key in MarksOfPastedNames.WORK:
            do(store.klock, "run", "--once", key, name, "true")

    def check(store, _):
        klock = store.klock
        for name, key in MarksOfPastedNames.WORK:
            assert shown(klock, "once", "show", name, key)["host"] == HOST
            assert json.loads(klock.run("run", "--dry-run", "--json", "--once", key, name, "true").out)["result"] == "skip"
            assert do(klock, "run", "--once", key, name, "echo", "ran").out == ""
            do(klock, "once", "clear", name, key)
            assert do(klock, "run", "--once", key, name, "echo", "ran").out == "ran\n"


@fact
class MarksOfItems:
    def make(store):
        needs(store.klock, "each", "--once")
        assert each.run(store.klock, ITEMS, "true", name="import").status == 0
        assert each.run(store.klock, ITEMS[:1], "--once", "monday", "true", name="import").status == 0

    def check(store, _):
        def printed(items, *words):
            done = each.run(store.klock, items, *words, each.ECHO, name="import")
            assert done.status == 0, done.err
            return done.out.splitlines()

        assert printed([*ITEMS, "new"]) == ["new"]
        assert printed(["./7", "a.csv", "./Orders March.csv"]) == []
        assert printed(ITEMS[:2], "--once", "monday") == ITEMS[1:2]
        assert json.loads(each.run(store.klock, ITEMS, "--clear", "--json", name="import").out)["cleared"] == len(ITEMS)
        assert printed(ITEMS) == ITEMS


@fact
class MarksOfChangedFiles:
    FILES = ["./a.csv", "Orders March.csv"]
    WRITE = "echo a >a.csv; echo b >'Orders March.csv'; touch -d @1798761600.25 *.csv"

    def make(store):
        needs(store.klock, "each", "--changed")
        shell(store.klock, MarksOfChangedFiles.WRITE)
        assert each.run(store.klock, MarksOfChangedFiles.FILES, "--changed", "true", name="load").status == 0

    def check(store, _):
        for script, printed in (MarksOfChangedFiles.WRITE, ""), ("echo corrected >a.csv", "corrected\n"), (MarksOfChangedFiles.WRITE, "a\n"):
            shell(store.klock, script)
            done = each.run(store.klock, MarksOfChangedFiles.FILES, "--changed", "cat", name="load")
            assert (done.status, done.out) == (0, printed), done.err


@fact
class NotesOfFiles:
    WRITE = "echo k >kept.csv; echo m >moved.csv; touch -d @1798761600.25 kept.csv moved.csv"

    def make(store):
        needs(store.klock, "each", "--no-run-if-empty")
        shell(store.klock, NotesOfFiles.WRITE)
        assert each.run(store.klock, ["kept.csv", "moved.csv"], "-c", "test {} = kept.csv || rm {}", name="inbox").status == 0
        shell(store.klock, "echo longer >kept.csv")
        assert each.run(store.klock, ["kept.csv"], "true", name="inbox").status == 123

    def check(store, _):
        def states(*words):
            return [line.split()[0] for line in each.run(store.klock, ["kept.csv", "moved.csv"], "--dry-run", *words, name="inbox").out.splitlines()]

        assert [failure["item"] for failure in store.klock.state("inbox")["batch"]["failures"]] == ["kept.csv"]
        shell(store.klock, NotesOfFiles.WRITE)
        assert (states(), states("--changed")) == (["done", "pending"], ["done", "done"])
        shell(store.klock, "touch kept.csv")
        assert states()[0] == "done"
        shell(store.klock, "echo longer >kept.csv; rm moved.csv")
        assert states() == states("--changed") == ["pending", "done"]


@fact
class ContentsOfFiles:
    WRITE = "echo 100 >rates.csv; echo half >upload.csv; touch -d @1798761600.25 rates.csv upload.csv"
    FILES = ["rates.csv", "upload.csv"]

    def make(store):
        needs(store.klock, "each", "--no-run-if-empty")
        shell(store.klock, ContentsOfFiles.WRITE)
        if each.run(store.klock, ContentsOfFiles.FILES, "-c", "test {} = rates.csv || echo rest >>{}", name="rates").status == 0:
            raise Lacking

    def check(store, _):
        assert [failure["item"] for failure in store.klock.state("rates")["batch"]["failures"]] == ["upload.csv"]
        for script, wanted in (":", "done"), ("touch rates.csv upload.csv", "done"), ("echo 900 >rates.csv; echo rest >>upload.csv", "pending"):
            shell(store.klock, f"{ContentsOfFiles.WRITE}; {script}")
            assert each.run(store.klock, ContentsOfFiles.FILES, "--dry-run", name="rates").out.split()[::2] == [wanted] * 2


@fact
class MarksOfEcho:
    def make(store):
        needs(store.klock, "each", "--once")
        assert each.run(store.klock, "a", "echo", name="preview").status == 0
        if each.run(store.klock, "a", "echo", name="preview").out or \
                each.run(store.klock, "a", "--dry-run", name="preview").out.startswith("done"):
            raise Lacking

    def check(store, _):
        assert [mark.get("preview") for mark in dumps.entries(dumps.dump(store.klock, "preview"), "mark")] == [True]
        assert [each.run(store.klock, "a", command, name="preview").out for command in ("echo", "printf")] == ["a\n", "a"]


@fact
class MarksOfJobs:
    WORK = {"program": ["true"], "string": ["-c", "exit 0"]}

    def make(store):
        for key, command in MarksOfJobs.WORK.items():
            do(store.klock, "run", "--job", "export:db1", "--once", key, "warehouse", *command)
        if store.klock.run("run", "--dry-run", "--job", "vacuum", "--once", "program", "warehouse", "false").status == 0:
            raise Lacking

    def check(store, _):
        for key, command in MarksOfJobs.WORK.items():
            do(store.klock, "run", "--job", "export:db1", "--once", key, "warehouse", "false")
            do(store.klock, "run", "--job", "export:db2", "--once", key, "warehouse", *command)
            do(store.klock, "run", "--job", "vacuum", "--once", key, "warehouse", "false", status=78)


@fact
class ArgumentsOfJobs:
    def make(store):
        do(store.klock, "run", "--job", "ledger:dump", "--once", "k", "ledger", "true", "dump.sh")
        if store.klock.run("run", "--dry-run", "--job", "vacuum", "--once", "k", "ledger", "true", "vacuum.sh").status == 0:
            raise Lacking

    def check(store, _):
        for script, status in ("dump.sh", 0), ("vacuum.sh", 78):
            do(store.klock, "run", "--job", "ledger:other", "--once", "k", "ledger", "true", script, status=status)


@fact
class Witness:
    """Only a server has one."""

    def make(store):
        needs(store.klock, "dump", "--record-output")
        do(store.klock, "run", "--once", "k", "audit", "true")
        do(store.klock, "once", "clear", "audit", "earlier", status=1)
        return [(entry["type"], entry["key"], entry.get("note")) for entry in Witness.entries(store.klock)]

    def entries(klock):
        return sorted((entry for entry in map(json.loads, do(klock, "dump", "audit").out.splitlines()) if entry["type"] in ("witness", "waiver")),
                      key=lambda entry: entry["type"])

    def check(store, made):
        assert [[entry["type"], entry["key"], entry.get("note")] for entry in Witness.entries(store.klock)] == made


@fact
class MemoOfAServer:
    """Only the default store has one."""

    def make(store):
        needs(store.klock, "dump", "--record-output")
        if not store.other_users:
            return None
        server = store.start_redis()
        do(with_env(store.klock, KLOCK_URL=server.url), "run", "--once", "k", "payroll", "true")
        return server.port

    def check(store, port):
        if not store.other_users:
            return
        assert f":{port}" in do(store.klock, "run", "--once", "k", "payroll", "true", status=78).err
        do(store.klock, "run", "--once", "later", "payroll", "true")


@fact
class MemoOfAJob:
    """Only the default store has one. Its marks outlast it."""
    LINE = "run", "--once", "k", "--once-ttl", "400d", "--job", "salaries", "accounts", "true"

    def make(store):
        if not store.other_users:
            return None
        server = store.start_redis()
        remote = with_env(store.klock, KLOCK_URL=server.url)
        do(remote, *MemoOfAJob.LINE)
        do(remote, "run", "--once", "other", "--job", "taxes", "accounts", "true")
        if store.klock.run(*MemoOfAJob.LINE).status != 78:
            raise Lacking

    def check(store, _):
        if store.other_users:
            do(store.klock, *MemoOfAJob.LINE, status=78)


@fact
class RefusedStart:
    def make(store):
        each.run(store.klock, "a", "--expect", "1h", "true", "{#}", name="numbering")
        if not jobs(store.klock, "numbering"):
            raise Lacking

    def check(store, _):
        assert [run["result"] for run in jobs(store.klock, "numbering")["numbering"]["runs"]] == ["exit 64"]
        (entry,) = dumps.entries(do(store.klock, "dump", "numbering").out, "job")
        assert entry["record"].endswith("F")


@fact
class MarkWithLongName:
    """PostgreSQL cuts the name and the key in their columns, and a dump needs them whole."""
    NAME, KEY = "\u00e9" * 80, "\u00fc" * 80

    def make(store):
        needs(store.klock, "dump", "--record-output")
        do(store.klock, "run", "--once", MarkWithLongName.KEY, MarkWithLongName.NAME, "true")

    def check(store, _):
        name, key = MarkWithLongName.NAME, MarkWithLongName.KEY
        assert (name, key) in dumps.marks(dumps.dump(store.klock))
        assert do(store.klock, "run", "--once", key, name, "echo", "ran").out == ""


@fact
class StartOfAnItem:
    def make(store):
        needs(store.klock, "each", "--no-run-if-empty")
        do(store.klock, "run", "--once", "done", "restore:./dump", "true")  # as a mark of 0.6.0
        shell(store.klock, "touch dump")
        assert each.run(store.klock, ["dump"], "--changed", "false", name="restore").status == 123

    def check(store, _):
        assert shown(store.klock, "once", "show", "restore:./dump", "done")["completed"]
        assert each.run(store.klock, ["dump"], each.ECHO, name="restore").out == "dump\n"


@fact
class KeptFailures:
    def make(store):
        klock = store.klock
        needs(klock, "each", "--no-run-if-empty")
        for name in "backfill", "dismissed":
            assert [each.run(klock, item, "--once", key, "false", name=name).status for item, key in (("a", "monday"), ("b", "tuesday"))] == [123] * 2
        assert each.run(klock, "", "true", name="backfill").status == 0
        do(klock, "jobs", "--forget", "--failed", "dismissed")

    def check(store, _):
        klock = store.klock
        assert story(klock, "dismissed") == ["new", "exit 123", "exit 123"] and story(klock, "backfill")[::3] == ["failed", "exit 0"]
        assert [part(failure, "item", "host") for failure in klock.state("backfill")["batch"]["failures"]] == [("b", HOST), ("a", HOST)]
        assert klock.state("backfill:c d")["name"] == "backfill:c%20d"
        assert each.run(klock, "ab", "true", name="backfill").status == 0 and story(klock, "backfill")[0] == "ok"


@fact
class JobRecord:
    def make(store):
        do(store.klock, "run", "--expect", "1d", "nightly", "true")
        do(store.klock, "run", "nightly", "-c", "exit 3", status=3)

    def check(store, _):
        job = jobs(store.klock)["nightly"]
        assert job["expect_ms"] == DAY_MS and job["last_success"] and {run["host"] for run in job["runs"]} == {HOST}
        do(store.klock, "jobs", "--check", "nightly")
        assert story(store.klock, "nightly") == ["failed", "exit 0", "exit 3"]
        do(store.klock, "run", "nightly", "true")
        assert story(store.klock, "nightly") == ["ok", "exit 0", "exit 3", "exit 0"]


@fact
class JobOutput:
    def make(store):
        do(store.klock, "run", "--job", "backup", "--output", "log", *recording(store.klock), "db",
           "-c", "echo 'disk 100% full'; echo caf\u00e9; exit 4", status=4)

    def check(store, _):
        assert [part(run, "result", "output") for run in jobs(store.klock)["backup"]["runs"]] == [("exit 4", "disk 100% full\ncaf\u00e9")]


@fact
class PathsOfOutput:
    def make(store):
        needs(store.klock, "run", "--record-output")
        work = ["-c", "echo one; echo two; exit 4"]
        do(store.klock, "run", "--output", "caf\u00e9 100%.log", "dump", *work, status=4)
        assert each.run(store.klock, "a", "--output-dir", "logs", *work, name="convert").status == 123
        return PathsOfOutput.outputs(store.klock)

    def outputs(klock):
        return [[one["output"], one.get("output_file")] for one in (*jobs(klock)["dump"]["runs"], *klock.state("convert")["batch"]["failures"])]

    def check(store, made):
        assert PathsOfOutput.outputs(store.klock) == made
        assert all(text == "one\ntwo" or path.endswith(name) for (text, path), name in zip(made, ["/caf\u00e9 100%.log", "/logs/a.log"]))


@fact
class SkipByUnless:
    def make(store):
        do(store.klock, "run", "--expect", "1d", "index", "false", status=1)
        do(store.klock, "run", "--unless", "true", "index", "false")

    def check(store, _):
        assert story(store.klock, "index") == ["ok", "exit 1"] and jobs(store.klock)["index"]["last_success"]


@fact
class Pause:
    def make(store):
        do(store.klock, "pause", "mailing", "--for", "2d", "-m", MESSAGE)

    def check(store, _):
        klock = store.klock
        paused = jobs(klock)["mailing"]["paused"]
        assert paused["message"] == MESSAGE and paused["by"].endswith(HOST) and paused["until"]
        klock.run("resume", "mail*")
        assert "paused" in do(klock, "run", "mailing", "true", status=75).err, "a pattern ends no pause by name"
        do(klock, "resume", "mailing")
        do(klock, "run", "mailing", "true")


@fact
class PauseByPattern:
    def make(store):
        needs(store.klock, "pause", "--wait")
        do(store.klock, "run", "app:sync", "true")
        do(store.klock, "pause", "app:*", "--for", "2d")

    def check(store, _):
        do(store.klock, "run", "app:sync", "true", status=75)
        assert do(store.klock, "resume", "app:*").out == "app:sync\n"
        do(store.klock, "run", "app:sync", "true")


@fact
class Report:
    def make(store):
        needs(store.klock, "each", "--output-dir")
        work = 'case $KLOCK_ITEM in 7) ;; *) echo "no such table"; exit 3; esac'
        assert each.run(store.klock, ITEMS[:4], "--output-dir", "logs", *recording(store.klock), "-c", work, name="export").status == 123

    def check(store, _):
        report = store.klock.state("export")["batch"]
        assert part(report, "items", "done", "failed") == (4, 1, 3)
        assert sorted(part(failure, "item", "host", "cause", "output") for failure in report["failures"]) == \
            [(item, HOST, "exit 3", "no such table") for item in sorted(ITEMS[1:4])]
        assert each.run(store.klock, ITEMS[:4], "true", name="export").status == 0 and store.klock.state("export")["batch"] is None


@fact
class MaintenanceHold:
    def make(store):
        out = do(store.klock, "acquire", "--for", "2d", "-m", MESSAGE, "shop").out
        return {"token": re.search("KLOCK_TOKEN=.?([0-9a-f]{32})", out)[1], "fence": int(re.search(r"KLOCK_FENCE=.?(\d+)", out)[1]),
                "others_see_it": [not klock.is_free("shop") for klock in store.other_users]}

    def check(store, made):
        klock = store.klock
        (holder,) = klock.state("shop")["holders"]
        assert part(holder, "id", "fence", "host", "message") == (made["token"][:12], made["fence"], HOST, MESSAGE)
        assert DAY_MS < holder["expires_in_ms"] <= 2 * DAY_MS
        excluded = [klock, *(other for other, sees_it in zip(store.other_users, made["others_see_it"]) if sees_it)]
        for user in excluded:
            do(user, "run", "-n", "--overdue", "1ms", "shop", "true", status=75)  # Such a hold is never overdue.
        do(klock, "release", "--token", made["token"], "shop")
        for user in excluded:
            assert int(do(user, "run", "-n", "shop", "printenv", "KLOCK_FENCE").out) > made["fence"]


@fact
class Cooldown:
    def make(store):
        do(store.klock, "run", "--min-hold", "2d", "poll", "true")

    def check(store, _):
        assert store.klock.state("poll")["state"] == "cooldown"
        do(store.klock, "run", "-n", "poll", "true", status=75)


@fact
class LogAndStatistics:
    def make(store):
        klock = store.klock
        do(klock, "run", "-m", MESSAGE, "deploy", "true")
        holder = klock.hold("deploy")
        do(klock, "run", "-n", "deploy", "true", status=75)
        do(klock, "force-release", "--yes", "--reason", "stuck", "deploy")
        assert holder.wait() == 79

    def check(store, _):
        events = [json.loads(line) for line in do(store.klock, "log", "--json", "deploy").out.splitlines()]
        assert [part(event, "event", "host") for event in events] == \
            [(kind, HOST) for kind in ("acquired", "released", "acquired", "timed_out", "forced")]
        assert (events[0]["message"], events[1]["reason"], events[4]["reason"]) == (MESSAGE, "exit 0", "stuck")
        do(store.klock, "run", "deploy", "true")
        (group,) = shown(store.klock, "stats", "deploy")
        assert part(group, "acquired", "released", "timed_out", "forced") == (3, 2, 1, 1) and group["held"]["count"] == 3


@fact
class LogOfItems:
    def make(store):
        needs(store.klock, "each", "--max-args")
        assert each.run(store.klock, "abc", "test", "b", "!=", name="thumbs").status == 123

    def check(store, _):
        events = [json.loads(line) for line in do(store.klock, "log", "--json", "thumbs:*").out.splitlines()]
        assert [part(event, "name", "event", "host") for event in events] == [("thumbs:b", kind, HOST) for kind in ("acquired", "released")]
        (group,) = shown(store.klock, "stats", "thumbs")
        assert part(group, "acquired", "released", "succeeded", "failed", "expired") == (4, 4, 2, 2, 0)


@fact
class Results:
    def make(store):
        needs(store.klock, "stats", "--expect")
        for command, status in ("true", 0), ("false", 1):
            do(store.klock, "run", "--group", "checks", "probe", command, status=status)

    def check(store, _):
        (group,) = shown(store.klock, "stats", "checks")
        assert part(group, "succeeded", "failed") == (1, 1) and group["last_success"] and group["last_failure"]


@fact
class UsersOfAHost:
    """Only the default store has other users."""

    def make(store):
        needs(store.klock, "jobs", "--user")
        if not store.other_users:
            return None
        root, homeless = store.other_users[0], with_env(store.other_users[1], HOME="/usr")
        do(homeless, "run", "--once", "k", "--expect", "1h", "newsletter", "true")
        for name in "retired", "unmounted":
            shell(homeless, f"mkdir -p {name}/klock")
            do(with_env(homeless, XDG_STATE_HOME=f"/var/lib/work/{name}"), "run", "--expect", "1h", name, "true")
        shell(root, "rm -r retired unmounted")
        do(root, "jobs", "--forget", "--user", "daemon", "retired")
        do(root, "pause", "rollout", "--for", "1h", "-m", MESSAGE)
        do(homeless, "pause", "digest", "--for", "1h")

    def check(store, _):
        if not store.other_users:
            return
        root, homeless = store.other_users[0], with_env(store.other_users[1], HOME="/usr")
        assert [part(job, "user", "state") for job in shown(root, "jobs", "newsletter")] == [("daemon", "ok")]
        assert do(homeless, "run", "--once", "k", "newsletter", "echo", "ran").out == ""
        check = do(root, "jobs", "--check", "unmounted*", status=1)
        assert "unmounted: cannot be checked" in check.out and "retired" not in check.err
        do(root, "jobs", "--forget", "--user", "daemon", "unmounted")
        assert shown(store.klock, "status", "rollout")[0]["paused"]["message"] == MESSAGE
        shell(homeless, "mkdir -p later/klock")
        do(with_env(homeless, XDG_STATE_HOME="/var/lib/work/later"), "run", "digest", "true", status=75)


# Only a process that is under way reads the next two. So their checks get an empty store, start that process, and then call
# load(pattern, changes) for the sample's entries that match the pattern.

@fact
class NewestRun:
    def make(store):
        do(store.klock, "run", "--latest", "render", "true")

    def check_under_way(store, _, load):
        holder = store.klock.hold("render")
        (waiter,) = store.klock.queue("render", 1, "echo", "ran", options=["--latest"])
        load(r':newest"|INTO klock\.newest|\.last"', {})
        assert (waiter.wait(), waiter.out) == (0, "") and f"@{HOST} pid" in store.klock.run("log", "render").out.partition("superseded by")[2]
        let_go(holder)


@fact
class Drain:
    def make(store):
        needs(store.klock, "each", "--drain")
        call = each.await_output(each.start(store.klock, "a", "-c", each.GATED), "a")
        do(store.klock, "each", "--drain", "-w", "0", "-m", "reboot", "n", status=75)
        return {"id": each.call_id(store.klock, call)}  # The call goes on, as its end would remove the request.

    def check_under_way(store, made, load):
        store.klock.hold("n:b")
        call = each.await_output(each.start(store.klock, "ab", each.ECHO), "a")
        load(f"drain( |%20){made['id']}", {made["id"]: each.call_id(store.klock, call)})
        assert (call.wait(), call.out) == (75, "a\n") and re.search(f"drained by .*@{HOST} .*reboot", call.err)
