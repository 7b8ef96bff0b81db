# SPDX-License-Identifier: MIT
"""--dry-run says what a real run then does, and leaves nothing behind."""
import json
import os
import pathlib
import shlex

import pytest
from support import shells
from support.every_kind import KINDS, anywhere, on, sites
from support.proc import wait_until

__all__ = ["anywhere", "sites"]

everywhere = on(*KINDS, "postgres")
with_each_set_of_rules = on("default", "local", "redis", "postgres")


def dry(klock, line, subcommand="run", **options):
    done = klock.run(subcommand, "--dry-run", "--json", *shlex.split(line), "echo", "ran", **options)
    assert (done.status, done.err) == (0, "")
    return json.loads(done.out)


def compare(klock, line, subcommand="run", command="echo ran", around="{}"):
    """The result of a dry run, or the status of its failure, after a real run has confirmed it. The line must not wait."""
    tried, real = (shells.run(klock, around.format(f"klock {subcommand} {options} {line} {command}"))
                   for options in ("--dry-run --json", ""))
    result = tried.status or json.loads(tried.out)["result"]
    outcomes = {0: "run" if real.out else "skip", 1: "give_up", 75: "give_up", 76: "give_up"}
    assert result == outcomes.get(real.status, real.status), (line, tried.out, tried.err, real.err)
    assert tried.err or not tried.status
    return result


def test_the_text(make_klock, redis):
    klock = make_klock()
    config = pathlib.Path(klock.directory, "config/klock/klock.toml")
    config.parent.mkdir()
    config.write_text(f'url = "{redis.url}"\nttl = "2m"\n')
    os.symlink("/bin/true", f"{klock.directory}/report.sh")
    done = klock.run("run", "--dry-run", "--once", "2027-01-04", "report", "--", "./report.sh")
    assert (done.status, done.err) == (0, "")
    assert [line for line in done.out.splitlines() if not line.startswith("not read")] == [
        f"store    {redis.url} (from {config}), shared by all hosts that name it",
        "lock     report (key klock:report), exclusive, free",
        "lease    2m: a running job survives 100s without the store",
        "once     2027-01-04: not completed",
        f"command  {klock.directory}/report.sh",
        "result   would run now"]


def test_the_json_has_the_fields_of_the_manual(on_redis, redis):
    report = dry(on_redis, "--ttl 2m --slots 2 --key k n", env={"PATH": "/bin"})
    page = (pathlib.Path(__file__).parents[4] / "man/klock-json.5.md").read_text().split("### Dry runs")[1].split("###")[0]
    assert list(report) == [name for row in page.splitlines() if row.startswith("| `") for name in row.split("|")[1].split("`")[1::2]]
    del report["unread_files"]
    assert report == {"store": redis.url, "source": "KLOCK_URL", "host_only": False, "locks": [{"name": "n", "key": "k", "state": "free"}],
                      "mode": "slots", "slots": 2, "ttl_ms": 120_000, "survives_ms": 100_000, "once": None, "completed": None,
                      "min_hold_ms": None, "job": None, "expect_ms": None, "output": None,
                      "command": "/bin/echo", "unread_variables": ["KLOCK_TEST_MARK"], "result": "run", "reason": None}


def test_a_local_store_is_this_host_only(on_local, on_redis):
    for words in ["doctor"], ["run", "--dry-run", "n", "true"]:
        assert on_local.run(*words).out.splitlines()[0].endswith("this host only")
        assert "this host only" not in on_redis.run(*words).out


def test_nothing_is_left_behind(host, redis, client, postgres):
    def files():
        return [*host.path("/run/lock").rglob("*"), *host.path("/var/lib").rglob("*")]

    before = files()
    for url in "local:", "local:/var/lib/locks", redis.url, postgres.url, "unix:///var/lib/none --if-unavailable local":
        for options in "--replace --min-hold 1h", "--one-of a,b", "--also m" if "unix" in url else "--once k":
            assert dry(host.root, f"--url {url} {options} --audit-file a --outcome-file o --unless 'touch u' n")["result"] == "run"
        assert dry(host.root, f"--url {url} --audit-file a f", "flock")["result"] == "run"
    assert host.root.run("run", "--dry-run", "--outcome-file", "o", "n", "true", env={"KLOCK_TTL": "x"}).status == 78
    assert (files(), client.info("persistence")["rdb_changes_since_last_save"]) == (before, 0)
    assert postgres.psql("SELECT count(*) FROM pg_namespace WHERE nspname = 'klock'") == "0"


@everywhere
def test_a_free_and_a_busy_lock(anywhere, kind):
    assert dry(anywhere, "n")["result"] == dry(anywhere, "f", "flock")["result"] == "run"
    assert anywhere.admin.run("log").out == ""
    holder = anywhere.hold("n")
    report = dry(anywhere, "-w 1m n")
    assert (report["result"], report["locks"][0]["state"]) == ("wait", "held")
    assert f"pid {holder.pid}" in report["reason"] and "at most 1m" in report["reason"]
    assert [compare(anywhere, line) for line in ("-n n", "-n m --also n", "-n m --also o")] == ["give_up", "give_up", "run"]
    assert compare(anywhere, "-s m") == {"plain": 77, "redlock": 64}.get(kind, "run")
    assert compare(anywhere, "m", around="klock run m {}") == (77 if kind == "plain" else "run")


@on(*KINDS, "postgres", but=["redlock"])
def test_once(anywhere):
    assert [compare(anywhere, "--once k n") for _ in range(2)] == ["run", "skip"]
    assert dry(anywhere, "--once k --skip-exit-code 3 n")["completed"] is True
    for name in "a", "z":
        anywhere.hold(name)
    assert [compare(anywhere, f"-n --once k n --also {name}") for name in "az"] == ["give_up", "skip"]
    anywhere.hold("n")
    assert compare(anywhere, "-n --once k n") == "skip"


@with_each_set_of_rules
@pytest.mark.parametrize("held, beside, within", [
    ("-x", ["give_up"] * 4, ["run"] * 4), ("-s", ["give_up", "run", "run", "run"], [78, "run", 78, 78]),
    ("--slots=1", ["give_up", "run", "give_up", 78], [78, "run", "run", 78]), ("--slots=2", ["give_up", "run", 78, "run"], [78, "run", 78, "run"])])
def test_modes(anywhere, held, beside, within):
    modes = "-x", "-s", "--slots=1", "--slots=2"
    assert [compare(anywhere, f"-n {mode} n", around=f"klock run {held} n {{}}") for mode in modes] == within
    anywhere.hold("n", held)
    assert [compare(anywhere, f"-n {mode} n") for mode in modes] == beside
    assert anywhere.run("run", held, "--min-hold", "1h", "cool", "true").status == 0
    assert dry(anywhere, "cool")["locks"][0]["state"] == "cooldown"
    assert [compare(anywhere, f"-n {mode} cool") for mode in modes] == beside


@with_each_set_of_rules
def test_the_queue(anywhere):
    anywhere.hold("n", "-s")
    anywhere.queue("n", 1)
    assert [compare(anywhere, line) for line in ("-n -s n", "--max-waiters 1 n", "--overdue 1ms n")] == ["give_up"] * 3
    assert dry(anywhere, "--max-waiters 2 --overdue 1h n")["result"] == "wait"


@with_each_set_of_rules
def test_a_pool(anywhere):
    anywhere.hold("gpu:0")
    report = dry(anywhere, "--one-of 0-2 gpu")
    assert ([lock["state"] for lock in report["locks"]], report["reason"]) == (["held", "free", "free"], "it would take gpu:1")
    assert compare(anywhere, "-n --one-of 0-1 gpu", around="klock run gpu:1 {}") == "run"
    anywhere.hold("gpu:1")
    assert (compare(anywhere, "-n --one-of 0-1 gpu"), dry(anywhere, "--one-of 0-1 gpu")["result"]) == ("give_up", "wait")


@with_each_set_of_rules
def test_nobody_is_replaced_or_superseded(anywhere):
    holder = anywhere.hold("n", "--replace", command="until test -e go; do sleep 0.02; done")
    (waiter,) = anywhere.queue("n", 1, "echo", "ran", options=["--latest"])
    assert ["would stop" in dry(anywhere, f"{option} n")["reason"] for option in ("--latest", "--replace")] == [False, True]
    assert (anywhere.start_program("touch", "go").wait(), holder.wait(), waiter.wait(), waiter.out) == (0, 0, 0, "ran\n")


def test_a_nested_run_finds_its_caller(store):
    assert compare(store, "n", around="klock run n env -u KLOCK_HELD -u KLOCK_TOKEN -u KLOCK_FENCE {}") == "run"
    report = json.loads(shells.run(store, "klock run --prefix p: n klock run --dry-run --json n true").out)
    assert (report["locks"][0]["key"], report["reason"], report["unread_variables"]) == ("p:n", "its caller holds n", ["KLOCK_TEST_MARK"])


def test_a_nested_run_names_the_source_of_its_store(on_local, redis):
    done = shells.run(on_local, f"klock run --url {redis.url} n klock run --dry-run n true")
    assert done.out.startswith(f"store    {redis.url} (from the caller's hold)")


def test_an_outage(host):
    away = "--url unix:///var/lib/none --store-timeout 0.2 --if-unavailable"
    host.root.hold("held")
    for line, result in (("fail n", 69), ("run held", "run"), ("run --once k n", 69), ("local n", "run"),
                         ("local -n held", "give_up")):
        assert compare(host.root, f"{away} {line}") == result
    for line in "wait n", "wait -n n":
        report = dry(host.root, f"{away} {line}")
        assert (report["result"], report["locks"][0]["state"]) == ("wait", None)
    assert [compare(host.root, f"{away} {how} f", "flock") for how in ("fail", "local", "run")] == [69, "run", "run"]


def test_a_command_that_cannot_start(on_local):
    assert shells.run(on_local, r"touch plain; printf '#!/bin/sh\r\n' >crlf; echo '#!/' >odd; chmod +x crlf odd").status == 0
    for command, status in ("no-such", 127), ("./plain", 126), ("./crlf", 127), ("./odd", 126):
        assert (compare(on_local, "n", command=command), compare(on_local, "f", "flock", command)) == (status, 69)


def test_a_directory_that_is_not_writable(host):
    assert [compare(host.nobody, f"--url local:/var/lib{end} n") for end in ("", "/new")] == [77, 77]
    assert [compare(host.nobody, line, "flock") for line in ("--url local:/var/lib f", "/var/lib/f", "none/f", "--fd 8")] == ["run", 66, 66, 65]


def test_a_redis_that_takes_no_lock(make_klock, on_redis, redis, client):
    def user(*rights):
        client.execute_command("ACL", "SETUSER", "u", "reset", "on", ">pw", "&*", "+@all", *rights)
        return make_klock(f"redis://u:pw@127.0.0.1:{redis.port}")

    assert (compare(user("~*", "-@write"), "n"), compare(user("~other:*"), "n")) == (77, 77)
    on_redis.hold("held")
    assert dry(user("~*", "-hgetall"), "held")["result"] == "unknown"
    client.config_set("min-replicas-to-write", 1)
    assert compare(on_redis, "--store-timeout 1 n") == 69
    client.config_set("min-replicas-to-write", 0)


def test_a_role_that_may_not_create_the_tables(make_postgres, make_klock):
    assert compare(make_klock(make_postgres(roles={"guest": "x"}).url_of("guest")), "n") == 77


@on("local", "redis", "postgres")
def test_flock(anywhere, kind):
    for around, line, result in (("{}", "-n f", "run"), ("flock f {}", "-n f", "give_up"), ("flock -s f {}", "-n -s f", "run"),
                                 ("klock flock f {}", "-n f", "give_up"), ("klock flock -s f {}", "-s f", "run"),
                                 ("exec 9>f; klock flock 9; {}; exit", "-n --fd 9", "run"), ("true | {}", "--fd 0", "run")):
        assert compare(anywhere, line, "flock", around=around) == result
    holder = shells.start(anywhere, "flock f sh -c 'echo up; exec cat'")
    wait_until(lambda: holder.out, what="the file is locked")
    assert (dry(anywhere, "f", "flock")["result"], shells.finish(holder)) == ("wait", 0)
    os.symlink("target", f"{anywhere.directory}/link")
    anywhere.hold(dry(anywhere, "link", "flock")["locks"][0]["name"])
    assert compare(anywhere, "--nonb --ex link", "flock") == ("run" if kind == "local" else "give_up")


@pytest.mark.parametrize("line", ["flock --dry-run 0", "flock --dry-run -u f true", "acquire --dry-run n", "run --dry-run n"])
def test_it_needs_a_lock_and_a_command(on_local, line):
    assert on_local.run(*line.split()).status == 64


@pytest.mark.parametrize("options", [[], ["--json"], ["-v"]])
def test_what_is_not_read_is_named_and_no_secret_is_shown(make_klock, make_redis, options):
    klock = make_klock(f"redis://:s3cret@127.0.0.1:{make_redis('--requirepass', 's3cret').port}")
    folder = pathlib.Path(klock.directory, "config/klock")
    folder.mkdir()
    for name, text in ("klock.toml", 'password-file = "login"'), ("login", "s3cret"), ("other\x1b.toml", "s3cret"):
        (folder / name).write_text(text)
    klock.hold("n", "-m", "\x1b[2J")
    done = klock.run("run", "--dry-run", *options, "--unless", ": s3cret", "n", "-c", ": s3cret", env={"KLOCK_URI": "s3cret", "KLOCK_TTL": "1m"})
    assert done.status == 0 and "KLOCK_URI" in done.out and f"{folder}/other" in done.out and "s3cret" not in done.err
    for text in "s3cret", "\x1b", "KLOCK_TTL", f"{folder}/klock.toml", f"{folder}/login":
        assert text not in done.out


def test_the_variables_of_libpq_are_named_for_postgresql(on_postgres, on_local):
    env = {"PGDATABASE": "other", "PGPASSWORD": "x"}
    assert [dry(klock, "n", env=env)["unread_variables"][1:] for klock in (on_postgres, on_local)] == [["PGDATABASE"], []]
