# SPDX-License-Identifier: MIT
"""`klock jobs` and --expect on every store."""
import os
import re
import subprocess

import pytest
from support import every_kind, shells
from support.every_kind import KINDS, on
from support.proc import wait_until, wipe_out
from support.records import jobs, pause, story
from support.rights import KEYS, rights
from support.runner import SHORT_LEASE, let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
everywhere = on(*KINDS, "postgres")
with_all_options = on(*KINDS, "postgres", but=["plain", "redlock"])


@everywhere
def test_each_kind_of_end_is_a_result(anywhere):
    assert jobs(anywhere) == {}
    for words, status in [(["n", "true"], 0), (["n", "-c", "exit 3"], 3), (["n", "./missing"], 127), (["n", "/etc/passwd"], 126),
                          (["--max-hold", "50ms", "n", "sleep", "100"], 124), (["n", "-c", "kill $$"], 143)]:
        assert anywhere.run("run", *words).status == status
    assert story(anywhere) == ["failed", "exit 0", "exit 3", "exit 127", "exit 126", "max-hold", "signal TERM"]
    job = jobs(anywhere)["n"]
    assert list(job) == ["name", "state", "expect_ms", "last_success", "paused", "runs", "batch"] and job["batch"] is None
    assert list(job["runs"][0]) == ["start", "host", "user", "held_ms", "succeeded", "result", "output"]
    assert (job["expect_ms"], job["paused"], job["runs"][0]["host"]) == (None, None, os.uname().nodename)
    assert job["runs"][1]["held_ms"] >= 50 and job["runs"][-1]["start"] <= job["last_success"] <= job["runs"][-2]["start"]
    assert re.search(r"\nn +failed .* ago +\+xxxxx\n", anywhere.run("jobs").out)
    free = anywhere.admin.run("status", "n")
    assert free.status == 1 and re.search("last run .*signal TERM", free.out)


@everywhere
@pytest.mark.parametrize("how", [[], ["--now"]])
def test_a_running_job_is_skipped_and_then_forced(anywhere, how):
    holder = anywhere.hold("n", *SHORT_LEASE)
    wait_until(lambda: jobs(anywhere), what="the start is recorded")
    assert anywhere.run("run", "-n", "n", "true").status == 75 and story(anywhere) == ["running"]
    assert anywhere.admin.run("force-release", "--yes", *how, "n").status == 0 and holder.wait() == 79
    assert story(anywhere) == ["failed", "forced"]


@everywhere
def test_a_dead_host_is_a_failure(anywhere):
    holder = anywhere.hold("n", *SHORT_LEASE)
    wait_until(lambda: jobs(anywhere), what="the start is recorded")
    wipe_out(holder)
    wait_until(lambda: story(anywhere) == ["failed", "expired"], timeout=10, what="the lease has ended")
    assert anywhere.run("run", "n", "true").status == 0 and story(anywhere) == ["ok", "expired", "exit 0"]


@with_all_options
def test_only_runs_of_a_command_count(anywhere):
    for _ in range(2):
        assert anywhere.run("run", "--once", "k", "--also", "m", "n", anywhere.path, "run", "n", "true").status == 0
    assert anywhere.run("run", "--unless", "true", "n", "false").status == 0
    assert anywhere.run("run", "--dry-run", "dry", "./missing").status == 127
    assert shells.run(anywhere, 'eval "$(klock acquire script)"; exec 9>f; klock flock 9').status == 0
    assert list(jobs(anywhere)) == ["n"] and story(anywhere) == ["ok", "exit 0"]


@everywhere
def test_expectations(anywhere):
    def check(*patterns):
        done = anywhere.run("jobs", "--check", *patterns)
        return done.status, done.out + done.err

    assert check()[0] == 1
    anywhere.run("run", "--expect", "1h", "backup:files", "true")
    anywhere.run("run", "backup:db", "false")
    assert check() == (0, "") and check("*:db")[0] == 1
    anywhere.run("run", "--expect", "10ms", "backup:db", "false")
    holder = anywhere.hold("backup:db")
    wait_until(lambda: re.search("backup:db +late .* running ", anywhere.run("jobs").out), what="it is late")
    assert check()[0] == 1 and re.fullmatch("backup:db: late.*\n", check()[1]) and check("*:files") == (0, "")
    let_go(holder)
    anywhere.run("run", "--expect", "0", "backup:db", "false")
    assert check() == (0, "") and [job["expect_ms"] for job in jobs(anywhere).values()] == [None, 3600000]
    assert [anywhere.run("jobs", "--forget", "backup:files").status for _ in range(2)] == [0, 1]
    assert anywhere.run("jobs", "--names").out == "backup:db\n"


@everywhere
def test_the_check_with_failed_and_the_metric_report_each_failed_job(anywhere):
    done = shells.run(anywhere, """for name in mended failed paused running; do klock run --expect 1h $name false; done
                                   klock run mended true; klock run --expect 1ms late false; klock pause paused --for 1h
                                   klock run --record-output --output log unexpected -c 'echo disk full; exit 3'""", timeout=40)
    assert done.status == 3
    anywhere.hold("running")
    wait_until(lambda: story(anywhere, "running")[0] == "running", what="the start is recorded")

    def check(*words):
        done = anywhere.run("jobs", "--check", *words)
        assert (done.status, done.err) == (int(done.out != ""), "")
        return done.out

    told = check("--failed")
    assert [line.split(": ")[:2] for line in told.splitlines()] == [
        ["failed", "failed"], ["late", "late"], ["running", "failed"], ["unexpected", "failed"]]
    assert re.search("^running: .*started again", told, re.M) and told.endswith(": disk full\n")
    assert re.fullmatch("late: .*\n", check()) and check("--failed", "mended", "paused") == ""
    assert check("--failed", "unexpected").startswith("unexpected: no such job has --expect")
    metrics = re.findall(r'^klock_job_failed\{.*name="(.*)"\} (.)$', anywhere.run("jobs", "--prometheus").out, re.M)
    assert dict(metrics) == {"mended": "0", **dict.fromkeys(["failed", "late", "paused", "running", "unexpected"], "1")}


@everywhere
@pytest.mark.parametrize("line, lock", [("run --job dump db", "db"), ("flock --job dump ./f", "/f"),
                                        ("run --job dump --key other db", "--key other dump")])
def test_the_name_of_a_running_job_leads_to_its_hold(anywhere, line, lock):
    admin = anywhere.admin
    holder = anywhere.start(*line.split(), "sleep", "1000")
    wait_until(lambda: jobs(admin), what="the start is recorded")
    shown, forced = admin.run("status", "dump"), admin.run("force-release", "--yes", "dump")
    assert (shown.status, forced.status, holder.status) == (1, 1, None) and shown.out.startswith("dump: free")
    for text in shown.out, forced.err:
        assert re.search(f"running under the lock [^,]*{lock}, started", text)
    waited = admin.run("pause", "dump", "--for", "1h", "-w", "0")
    assert waited.status == 75 and re.search(f"klock force-release .*{lock}$", waited.err, re.M)
    advice = re.search("klock force-release .* --id .*", forced.err)[0]
    assert shells.run(admin, advice + " --yes", timeout=40).status == 0 and holder.wait() == 79
    assert "under the lock" not in admin.run("status", "dump").out + admin.run("force-release", "--yes", "dump").err


@everywhere
def test_a_long_record_keeps_its_expectation_and_its_last_success(anywhere):
    anywhere.run("run", "--expect", "1h", "n", "true")
    before = jobs(anywhere)["n"]
    shells.start(anywhere, 'for i in $(seq 40); do klock run n -c "exit $i"; done').wait(60)
    assert story(anywhere) == ["failed", *(f"exit {status}" for status in range(31, 41))]
    assert {**jobs(anywhere)["n"], "state": "ok", "runs": before["runs"]} == before


@with_all_options
def test_a_pool_is_one_job_and_its_runs_race(anywhere):
    runs = [anywhere.start("run", "--one-of", "0-3", "gpu", "-c", f"exit {status}") for status in range(8)]
    assert [run.wait(30) for run in runs] == list(range(8))
    assert list(jobs(anywhere)) == ["gpu"] and sorted(story(anywhere, "gpu")[1:]) == [f"exit {status}" for status in range(8)]


@with_all_options
def test_a_pool_is_shown_as_a_pool(anywhere):
    for _ in range(2):
        anywhere.hold("gpu", "--one-of", "0-1")
    anywhere.start("run", "--one-of", "0-1", "gpu", "true")
    wait_until(lambda: anywhere.waiters("gpu:0") and anywhere.waiters("gpu:1"), what="it waits")
    shown = anywhere.run("status", "gpu")
    assert shown.status == 1 and "gpu:0: held" in shown.out and "gpu:1: held" in shown.out and anywhere.is_free("gpu")
    assert story(anywhere, "gpu") == ["running"] and "2 held, 1 waiting" in anywhere.run("watch", "--once").out
    assert re.search(r"^klock_waiters\{.*\} 1$", anywhere.run("stats", "--prometheus").out, re.M)


@with_all_options
def test_a_line_of_flock_is_a_full_job(anywhere):
    line = ["flock", "-n", "--min-hold", "1h", "--group", "moved", "--expect", "1d", "f", "true"]
    assert [anywhere.run(*line).status for _ in range(2)] == [0, 1]
    ((path, job),) = jobs(anywhere, "./f").items()
    assert re.fullmatch("/.*/f", path) and job["expect_ms"] == 86400000 and story(anywhere, path) == ["ok", "exit 0"]
    assert anywhere.run("stats", "--expect", "1h", "moved").status == 0
    assert anywhere.run("jobs", "--forget", path).status == 0 and jobs(anywhere) == {}


@on("local", "redis", "postgres")
@pytest.mark.parametrize("status, result", [(0, "exit 0"), (3, "failed")])
def test_a_line_of_flock_has_its_result_when_its_child_unlocks_the_file(anywhere, status, result):
    assert anywhere.run("flock", "f", "-c", f"until [ -e go ]; do sleep 0.05; done & exit {status}").status == status
    (job,) = jobs(anywhere).values()
    anywhere.let("go")
    assert job["state"] == "running"
    wait_until(lambda: story(anywhere, job["name"])[1:] == [result], what="the result")


def test_flock_keeps_its_abbreviations_and_ignores_the_keys(store, tmp_path):
    (tmp_path / "klock.toml").write_text('min-hold = "1h"\ngroup = "other"\n')
    for option in "--e", "--ex", "--exc":
        assert store.run("flock", "-n", option, "f", "true", env={"KLOCK_CONFIG": str(tmp_path / "klock.toml")}).status == 0
    assert store.run("stats").out.startswith("flock: 3 acquired")


def test_flock_names_the_command_of_the_holder(store):
    holder = store.start("flock", "f", "sh", "-c", "echo up; exec sleep 1000")
    wait_until(lambda: holder.out, what="it holds")
    said = store.run("flock", "--verbose", "-n", "f", "true").err
    assert said.startswith("flock: failed to get lock\n") and "(sh)" in said


@everywhere
def test_names_stay_text(anywhere):
    names = ["a'b\"c\\;--", "100%41", "größe", "[x]*", "{a}"]
    for name in names:
        assert anywhere.run("run", name, "true").status == 0
    assert sorted(jobs(anywhere)) == sorted(names)
    assert anywhere.run("jobs", "--forget", "[x]*").status == 0 and len(jobs(anywhere)) == 4
    assert 'name="a\'b\\"c\\\\;--"} 0\n' in anywhere.run("jobs", "--prometheus").out
    assert jobs(anywhere, "--prefix", "other:") == {}


def test_a_running_job_shows_its_present_run(on_local):
    on_local.run("run", "n", "true")
    on_local.hold("n")
    wait_until(lambda: re.search(r"n +running .* running .* ago +\+\n", on_local.run("jobs").out), what="the row")


def test_a_user_without_the_rights_of_the_log_obeys_a_pause_and_leaves_no_record(on_redis, make_klock, redis, client):
    client.execute_command("ACL", "SETUSER", "u", "on", ">pw", *KEYS, *rights("lock"))
    user = make_klock(f"redis://u:pw@127.0.0.1:{redis.port}")
    done = user.run("run", "--expect", "1h", "n", "true")
    assert (done.status, done.err, jobs(on_redis)) == (0, "", {}) and "klock jobs" in user.run("doctor").out
    pause(on_redis)
    assert user.run("run", "n", "true").status == 75


def test_a_terminal_gets_colour_and_the_details_of_pauses(on_local):
    pause(on_local, "m")
    on_local.run("run", "n", "false")
    shown = subprocess.run(["script", "-qec", f"{on_local.path} jobs", "/dev/null"], env=on_local.env, stdin=subprocess.DEVNULL,
                           capture_output=True, text=True, check=True).stdout
    assert "\033[31mfailed\033[0m" in shown and "wrong prices" in shown and "\033" not in on_local.run("jobs").out


@on("local", "redis", "postgres")
def test_a_damaged_record_is_shown_and_mended(anywhere, kind, sites, local_directory):
    anywhere.run("run", "--expect", "1h", "other", "true")
    anywhere.run("run", "n", "true")
    if kind == "local":
        file = local_directory / "statistics.jobs"
        file.write_text(re.sub(r"(\tn\t).*", r"\1junk", file.read_text()))
    elif kind == "redis":
        sites(kind).client().hset("{" + anywhere.env["KLOCK_PREFIX"] + "}:jobs", "n", b"\xffjunk")
    else:
        sites(kind).psql("UPDATE klock.marks SET data = 'junk' WHERE key = 'n'")
    assert story(anywhere) == ["damaged"] and anywhere.run("jobs", "--check").status == 1
    assert anywhere.run("run", "n", "true").err == "" and story(anywhere) == ["ok", "exit 0"]


@on("local", "redis", "plain")
def test_a_record_that_cannot_be_written_fails_no_job(anywhere, kind, sites, local_directory):
    if kind == "local":
        (local_directory / "statistics.jobs").mkdir()
    else:
        sites("redis").client().set("{" + anywhere.env["KLOCK_PREFIX"] + "}:jobs", "junk")
    for _ in range(2):
        done = anywhere.run("run", "--expect", "1h", "n", "true")
        assert (done.status, done.err) == (0, "")


def test_a_silent_store_does_not_change_the_status_of_a_missing_command(on_redis, redis):
    redis.freeze()
    assert on_redis.run("run", "--store-timeout", "1h", "n", "./missing").status == 127


@pytest.mark.heavy
@on("local", "redis", "postgres")
def test_names_that_are_used_once_push_out_no_regular_job(anywhere, kind, sites):
    script = """klock run twice true; klock run twice true; klock run --expect 1d early true
                klock run bad false; klock run held true; klock pause held script --for 1h
                seq 1500 | xargs -P2 -I{} klock run order:{} true; klock run --expect 1d last true"""
    assert shells.start(anywhere, script).wait(200) == 0
    found = jobs(anywhere)
    assert len(found) == 1000 and {"twice", "early", "last", "bad", "held", "script"} < set(found)
    if kind == "redis":
        assert sites(kind).client().hlen("{" + anywhere.env["KLOCK_PREFIX"] + "}:jobs") < 1300
