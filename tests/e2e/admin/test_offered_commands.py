# SPDX-License-Identifier: MIT
"""A command that a message offers reaches the store of that message, also in a shell that has another store."""
import pathlib
import re

import pytest
from support import shells
from support.ports import free_port
from support.proc import wait_until
from support.records import jobs
from support.rights import KEYS


def offered(done, subcommand):
    found = re.search(f"klock {subcommand}[^'\n]*", done.err + done.out)
    assert found, done.err
    return found[0]


@pytest.fixture(params=["url", "prefix", "config"])
def elsewhere(request, on_local, tmp_path):
    """The options for another store than that of on_local."""
    other = tmp_path / "other"
    other.mkdir()
    pathlib.Path(on_local.directory, "other.toml").write_text('prefix = "other:"\n')
    return {"url": ["--url", f"local:{other}"], "prefix": ["--prefix", "other:"], "config": ["--config", "other.toml"]}[request.param]


@pytest.mark.every_case
@pytest.mark.parametrize("line", ["pause nightly --for 1h -w 0", "force-release --yes nightly", "run -n --overdue 1ms db true"])
def test_the_advice_stops_the_job_that_was_meant_and_no_namesake(on_local, elsewhere, line):
    namesake, meant = on_local.hold("db"), on_local.hold("db", *elsewhere, "--job", "nightly")
    wait_until(lambda: "nightly" in on_local.run("jobs", *elsewhere).out, what="the start is recorded")
    subcommand, *words = line.split()
    advice = offered(on_local.run(subcommand, *elsewhere, *words), "force-release")
    assert shells.run(on_local, f"cd / && {advice} --yes").status == 0
    assert (meant.wait(), namesake.status) == (79, None)


def test_the_advice_to_pause_keeps_the_store_and_the_key(on_local, tmp_path):
    (tmp_path / "other").mkdir()
    elsewhere = ["--url", f"local:{tmp_path}/other"]
    on_local.hold("n", *elsewhere, "--key", "k")
    waiter = on_local.start("run", *elsewhere, "--key", "k", "n", "true")
    wait_until(lambda: on_local.state("n", *elsewhere, "--key", "k")["waiters"], what="it waits")
    advice = offered(on_local.run("force-release", *elsewhere, "--yes", "--key", "k", "n"), "pause")
    assert waiter.wait() == 0 and shells.run(on_local, advice).status == 0
    assert [on_local.run("run", *where, "--key", "k", "n", "true").status for where in (elsewhere, [])] == [75, 0]


def test_the_advice_for_a_name_that_looks_like_an_option_can_be_pasted(on_local):
    holder = on_local.start("run", "--job", "nightly", "--", "-db", "sleep", "1000")
    wait_until(lambda: jobs(on_local), what="the start is recorded")
    advice = offered(on_local.run("force-release", "--yes", "nightly"), "force-release")
    assert shells.run(on_local, advice.replace("force-release", "force-release --yes")).status == 0 and holder.wait() == 79


@pytest.mark.every_case
@pytest.mark.parametrize("script, subcommand", [
    ("klock pause $P n --for 1h; klock run $P n true", "resume"), ("klock pause $P 'x*' --for 1h", "jobs"),
    ("klock jobs $P --forget x", "jobs"), ("klock stats $P --expect 1h x", "stats"),
    ("klock run $P n klock pause $P -v n --for 1h", "force-release"), ("echo a | klock each $P n -c 'klock pause $P n --for 1h'; "
                                                                       "echo b | klock each $P n true", "resume"),
    ('eval "$(klock acquire $P n)"; klock acquire $P n', "release"), ("klock release $P n", "force-release")])
def test_each_offered_command_has_the_prefix(on_local, script, subcommand):
    done = shells.run(on_local, f"export P='--prefix other:'; {script}")
    assert offered(done, subcommand).startswith(f"klock {subcommand} --prefix other:")


def test_the_hint_of_a_store_keeps_the_user_and_has_no_password(make_klock, redis, client):
    client.execute_command("ACL", "SETUSER", "u", "on", ">s3cret", *KEYS, "+ping")
    url = redis.url.replace("//", "//u@")
    done = make_klock().run("status", "--url", url, "n", env={"REDISCLI_AUTH": "s3cret"})
    assert done.status == 77 and f"klock doctor --url {url} shows" in done.err and "s3cret" not in done.err


def test_after_a_fallback_the_advice_is_for_the_lock_of_this_host(host):
    klock = host.nobody
    holder = klock.hold("n")
    klock.env["KLOCK_URL"] = f"redis://127.0.0.1:{free_port()}"
    done = klock.run("run", "--if-unavailable", "local", "--overdue", "1ms", "n", "true")
    assert done.status == 76 and shells.run(klock, offered(done, "force-release") + " --yes").status == 0 and holder.wait() == 79
