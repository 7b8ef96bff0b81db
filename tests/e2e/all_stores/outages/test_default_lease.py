# SPDX-License-Identifier: MIT
"""With nothing but a URL, a hold survives a server that restarts, and a script never goes on without its lock."""
import os
import signal

import pytest
from support import every_kind, shells
from support.every_kind import on
from support.plain_user import WITHOUT_SCRIPTS, without_scripts
from support.proc import SLOW, holds_for, wait_until
from support.runner import SHORT_LEASE, let_go

sites, anywhere = every_kind.sites, every_kind.anywhere
UNTIL_GO = "until [ -e go ]; do sleep 0.02; done"
servers = pytest.mark.parametrize("name, away", [("redis", "kill"), ("postgres", "crash")])
IS_FILE_LOCKED = "flock -n f true || echo locked"


@pytest.mark.deep
@servers
def test_a_job_survives_a_restart_of_twelve_seconds(request, make_klock, name, away):
    server = request.getfixturevalue(name)
    klock = make_klock(server.url)
    job = klock.hold("n", command=UNTIL_GO)
    (waiter,) = klock.queue("n", 1, "test", "-e", "go")
    getattr(server, away)()
    assert holds_for(lambda: job.status is None, 12)
    server.start()
    wait_until(lambda: "renewed again" in job.err, timeout=10, what="the holder is back")
    assert klock.run("run", "-n", "n", "true").status == 75
    klock.let("go")
    assert (job.wait(), waiter.wait(20)) == (0, 0)


@pytest.mark.parametrize("user", ["scripts", "plain"])
@pytest.mark.parametrize("options, is_kept", [((), True), (("--key", "klock:n"), False), (("--key", "klock:n", "--on-gone", "reclaim"), True)])
def test_a_forgotten_hold_is_taken_back_except_with_a_key(make_redis, make_klock, user, options, is_kept):
    server = make_redis(*WITHOUT_SCRIPTS)
    job = make_klock(without_scripts(server) if user == "plain" else server.url).hold("n", *SHORT_LEASE, *options)
    server.client().flushall()
    if is_kept:
        wait_until(lambda: "has been restored" in job.err, what="the hold is back")
        let_go(job)
    else:
        assert job.wait() == 79


@on(*every_kind.KINDS, "postgres")
def test_a_forced_hold_is_not_taken_back(anywhere):
    job = anywhere.hold("n", "--ttl", "20s", "-k", "0")
    job.send(signal.SIGSTOP)
    assert anywhere.admin.run("force-release", "--yes", "--now", "n").status == 0
    job.send(signal.SIGCONT)
    assert job.wait(20) == 79 and "restored" not in job.err and anywhere.admin.is_free("n")


def test_a_hold_is_not_taken_back_if_only_the_log_remembers_that_it_was_forced(on_redis, client):
    job = on_redis.hold("n", "--ttl", f"{6 * SLOW}s", "-k", "0")
    job.send(signal.SIGSTOP)
    assert on_redis.run("force-release", "--yes", "--now", "n").status == 0
    assert client.delete("{klock:n}:requests") == 1
    job.send(signal.SIGCONT)
    assert job.wait(20) == 79 and "restored" not in job.err


@servers
def test_a_bare_flock_9_waits_for_the_store(request, make_klock, name, away):
    server = request.getfixturevalue(name)
    klock = make_klock(server.url)
    getattr(server, away)()
    scripts = [shells.start(klock, "exec 9>f; klock flock 9; mkdir inside && sleep 0.1 && rmdir inside") for _ in range(2)]
    wait_until(lambda: any("waiting for it" in script.err for script in scripts), timeout=10, what="it says why it waits")
    assert holds_for(lambda: all(script.status is None for script in scripts), 0.5)
    server.start()
    assert [script.wait(20) for script in scripts] == [0, 0]


@pytest.mark.every_case
@pytest.mark.parametrize("line, printed", [
    ("KLOCK_URL= klock flock 9", "78\nlocked\n"),
    ("KLOCK_URL=$WRONG_LOGIN klock flock 9", "77\nlocked\n"),
    ("KLOCK_URL=$AWAY klock flock --if-unavailable fail 9", "69\nlocked\n"),
    ("KLOCK_URL=$AWAY klock flock -n 9", "69\n"),
    ("KLOCK_URL=$AWAY klock flock -w 0.1 9", "69\n")])
def test_a_bare_flock_9_that_fails_leaves_the_file_locked(on_redis, redis, line, printed):
    urls = {"WRONG_LOGIN": redis.url.replace("//", "//nobody:wrong@"), "AWAY": f"unix://{on_redis.directory}/no.sock"}
    assert shells.run(on_redis, f"exec 9>f; {line}; echo $?; {IS_FILE_LOCKED}", env=urls).out == printed


@pytest.mark.parametrize("line, status", [("KLOCK_URL= klock flock 9", 78), ("klock flock --config overdue.toml 9", 76)])
def test_a_bare_flock_9_that_fails_waits_for_the_file(on_redis, line, status):
    holder = shells.start(on_redis, f"echo 'overdue = 0.001' >overdue.toml; klock flock f -c 'echo up; {UNTIL_GO}'")
    wait_until(lambda: holder.out, what="the file is locked")
    script = shells.start(on_redis, f"exec 9>f; {line}; echo $?; {IS_FILE_LOCKED}")
    wait_until(lambda: script.err, what="the message")
    assert holds_for(lambda: not script.out, 0.3)
    on_redis.let("go")
    assert (script.wait(), script.out) == (0, f"{status}\nlocked\n")


@on("local", "redis", "postgres", "plain", "redlock")
def test_term_to_the_keeper_stops_the_script_before_the_release(anywhere):
    script = shells.hold(anywhere, "n")
    waiter = anywhere.start("run", "n", "-c", f"! grep -qs '^State:.[^ZX]' /proc/{script.pid}/status")
    os.kill(shells.keeper(anywhere), signal.SIGTERM)
    assert (script.wait(), waiter.wait()) == (143, 0) and "the keeper was sent TERM" in script.err


@on("local", "redis", "postgres", "plain", "redlock")
@pytest.mark.parametrize("first, renewal, seconds", [("--for 2h", "klock renew", 7200), ("--for 2h", "KLOCK_TTL=1m klock renew", 7200),
                                                     ("--for 30s", "klock renew", 120), ("--for 2h", "klock renew --ttl 1m", 60)])
def test_only_a_renew_with_ttl_shortens_a_hold(anywhere, first, renewal, seconds):
    done = shells.run(anywhere, f'eval "$(klock acquire {first} n)"; {renewal} n')
    assert (done.status, done.err) == (0, "")
    assert seconds - 20 < anywhere.admin.state("n")["holders"][0]["expires_in_ms"] / 1000 <= seconds
