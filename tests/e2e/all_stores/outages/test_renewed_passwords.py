# SPDX-License-Identifier: MIT
"""After a refused login, every process of klock reads its password's file again."""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import uuid

import pytest
from support import each, shells
from support.every_kind import on, sites_of
from support.proc import SLOW, alive, marked, memory_of, wait_until
from support.renewals import ADMIN, MAKERS, SECRET, PostgresLogin, RedisLogin, new_password, replace
from support.runner import SHORT_LEASE, SHORT_TTL, let_go
from support.screens import ScreenTerminal

LEASE = ("--ttl", f"{3 * SLOW:g}s")
LONG_LEASE = ("--ttl", "10m")
UNTIL_GO = "until test -e go; do sleep 0.02; done"
ABOUT_LOGINS = f"{SECRET}|login|password"
on_both = on("redis", "postgres")


@pytest.fixture(scope="module")
def sites(tmp_path_factory):
    with sites_of(MAKERS, tmp_path_factory) as site:
        yield site


@pytest.fixture
def klock(kind, sites, make_klock):
    """klock with the relative name of a password file. `login` renews that password, and `admin` has a lasting one."""
    site = sites("redis" if kind == "plain" else kind)
    made = make_klock()
    file = pathlib.Path(made.directory, "password")
    if kind == "postgres":
        made.login = PostgresLogin(file, site)
    else:
        made.login = RedisLogin(file, getattr(site, "servers", [site]), ["-@scripting"] * (kind == "plain"))

    def url_of(login):
        return re.sub("//([^@]*@)?", f"//{login}@", site.url) + "/3" * (kind == "redis")

    made.admin = make_klock(url_of(f"app:{ADMIN}" if kind == "postgres" else f":{ADMIN}"))
    made.env.update(KLOCK_URL=url_of(made.login.user), KLOCK_PASSWORD_FILE="password")
    made.logins = [made.login]
    if kind == "sentinel":
        made.logins.append(RedisLogin(file.with_name("of-sentinels"), site.sentinels))
        made.env.update(KLOCK_SENTINEL_PASSWORD_FILE="of-sentinels")
        replace(file.with_name("klock.toml"), f'sentinel-user = "{made.logins[1].user}"\n')
        made.env["KLOCK_CONFIG"] = str(file.with_name("klock.toml"))
        replace(pathlib.Path(made.admin.directory, "of-sentinels"), ADMIN)
        made.admin.env["KLOCK_SENTINEL_PASSWORD_FILE"] = "of-sentinels"
    prefix = f"{uuid.uuid4().hex}:"
    for one in made, made.admin:
        one.env["KLOCK_PREFIX"], one.patience = prefix, 40
    assert made.admin.run("run", "first", "true").status == 0
    yield made
    assert not any(SECRET in one.out + one.err for one in made.started)


def renew(klock):
    for login in klock.logins:
        login.renew()
    for process in marked(klock.mark):
        assert SECRET.encode() not in memory_of(process.pid, "cmdline") + memory_of(process.pid, "environ")


def await_renewal(klock, name="n"):
    """Until a lease that began after this call is seen, as the time that is left has grown."""
    def left():
        (holder,) = klock.admin.state(name)["holders"]
        return holder["expires_in_ms"]

    seen = [left()]
    wait_until(lambda: seen.append(left()) or seen[-1] > min(seen) + 100, 10, "the lease is renewed")


def await_free(klock, name="n"):
    wait_until(lambda: klock.admin.is_free(name), 10, f"{name} is released")


def queue(klock, **options):
    waiting = klock.start("run", "n", "true", **options)
    wait_until(lambda: klock.admin.waiters("n"), 10, "queued")
    return waiting


def held(klock):
    return json.loads(klock.admin.run("list", "--json").out)


def holder(klock):
    run = klock.hold("n", *LEASE, command=UNTIL_GO)
    for _ in range(2):
        renew(klock)
        await_renewal(klock)
    klock.let("go")
    assert (run.wait(), run.err) == (0, "") and klock.admin.is_free("n")


def holder_at_its_release(klock):
    run = klock.hold("n", *LONG_LEASE, command=UNTIL_GO)
    command = run.command
    run.send(signal.SIGSTOP)
    renew(klock)
    klock.let("go")
    wait_until(lambda: not alive(command), what="the command has ended")
    run.send(signal.SIGCONT)
    assert (run.wait(), run.err) == (0, "") and klock.admin.is_free("n")


def wait_out_a_holder(klock, *words):
    """Not every store has a queue, so only the line on a terminal shows that the wait has begun."""
    leader = klock.admin.hold("n")
    with contextlib.closing(ScreenTerminal(klock, klock.path, *words)) as terminal:
        terminal.wait_for("waiting")
        renew(klock)
        let_go(leader)
        assert terminal.wait_end(20) == 0 and not re.search(ABOUT_LOGINS.encode(), terminal.raw)


def waiter(klock):
    wait_out_a_holder(klock, "run", "--if-unavailable", "wait", "n", "touch", "ran")
    assert pathlib.Path(klock.directory, "ran").exists()


def guard(klock):
    run = klock.hold("n", *LONG_LEASE)
    renew(klock)
    run.send(signal.SIGKILL)
    await_free(klock)


def keeper(klock):
    script = shells.hold(klock, f"{' '.join(LEASE)} n")
    renew(klock)
    await_renewal(klock)
    assert (shells.finish(script), script.err) == (0, "")
    await_free(klock)


def keeper_of_a_file(klock):
    script = shells.start(klock, f"exec 9>f; klock flock {' '.join(LONG_LEASE)} 9 || exit; echo up; read x; :")
    wait_until(lambda: script.out or script.err, 10, "the script holds")
    assert held(klock)
    renew(klock)
    assert (shells.finish(script), script.err) == (0, "")
    wait_until(lambda: not held(klock), 10, "the file's name is released")


def each_call(klock):
    call = each.start(klock, "abc", *LEASE, "-c", each.GATED)
    for started in "a", "ab":
        each.await_output(call, started)
        renew(klock)
        await_renewal(klock)
        klock.let(started[-1])
    wait_until(lambda: (klock.admin.state("n")["batch"] or {}).get("done") == 2, 30, "the report is stored again")
    klock.let("c")
    assert (call.wait(20), call.err) == (0, "") and each.states(klock.admin, "abc") == ["done"] * 3


def guard_of_a_call(klock):
    call = each.await_output(each.start(klock, ".a", *LONG_LEASE, "-c", each.GATED), ".a")
    renew(klock)
    call.send(signal.SIGKILL)
    await_free(klock, "n:a")
    call.wait(20)
    assert not re.search(ABOUT_LOGINS, call.err)


def wait(klock):
    wait_out_a_holder(klock, "wait", "n")


def watch(klock):
    klock.admin.hold("before")
    with contextlib.closing(ScreenTerminal(klock, klock.path, "watch", "--interval", "100ms")) as terminal:
        terminal.wait_for("before")
        renew(klock)
        klock.admin.hold("after")
        terminal.wait_for("after")
        terminal.send("q")
        assert terminal.wait_end() == 0 and not re.search(ABOUT_LOGINS.encode(), terminal.raw)


def log_follow(klock):
    log = klock.start("log", "-f")
    wait_until(lambda: "first" in log.out, 10, "the log is shown")
    renew(klock)
    assert klock.admin.run("run", "second", "true").status == 0
    wait_until(lambda: "second" in log.out or log.status is not None, 20, "the new event is shown")
    assert (log.status, log.err) == (None, "")


# The guard of a keeper never logs in.
PROCESSES = [holder, holder_at_its_release, waiter, guard, keeper, keeper_of_a_file, wait, watch, log_follow]
OF_EACH = [each_call, guard_of_a_call]
TABLE = {"redis": PROCESSES + OF_EACH, "postgres": PROCESSES + OF_EACH, "sentinel": PROCESSES + OF_EACH, "cluster": PROCESSES + OF_EACH,
         "redlock": PROCESSES, "plain": [holder_at_its_release, waiter, guard]}


@pytest.mark.every_case
@pytest.mark.parametrize("kind, process", [(kind, process) for kind, processes in TABLE.items() for process in processes])
def test_a_process_logs_in_with_the_renewed_password(klock, process):
    process(klock)
    assert all(login.refusals() > 0 for login in klock.logins)


@on_both
def test_only_a_refusal_makes_klock_read_the_file_and_the_new_password_is_kept(klock):
    run = klock.hold("n", *LEASE)
    replace(klock.login.file, "not yet valid\n")
    klock.login.cut()
    await_renewal(klock)
    assert klock.login.refusals() == 0
    renew(klock)
    await_renewal(klock)
    klock.login.file.unlink()
    klock.login.cut()
    await_renewal(klock)
    let_go(run)
    assert (klock.login.refusals(), run.err) == (1, "")


@on_both
@pytest.mark.parametrize("state", ["missing", "empty", "directory"])
def test_without_a_usable_file_the_password_stays_and_outlasts_a_refusal(klock, state):
    run = klock.hold("n", "--ttl", "1m", command=UNTIL_GO)
    klock.login.file.unlink()
    {"missing": lambda: None, "empty": klock.login.file.touch, "directory": klock.login.file.mkdir}[state]()
    klock.login.accept(new_password())
    klock.login.cut()
    wait_until(lambda: klock.login.refusals() >= 2, 20, "the login is refused")
    klock.login.accept(klock.login.password)
    klock.let("go")
    assert run.wait() == 0 and "did not accept" in run.err and klock.admin.is_free("n")


@on_both
@pytest.mark.parametrize("text, words", [(None, "did not accept"), ("{} \n", "the password ends with a space")],
                         ids=["unchanged", "stray"])
def test_a_file_without_the_right_password_gives_the_refusal(klock, text, words):
    klock.admin.hold("n")
    waiting = queue(klock)
    password = new_password()
    if text:
        replace(klock.login.file, text.format(password))
    klock.login.accept(password)
    klock.login.cut()
    assert waiting.wait(20) == 77 and words in waiting.err


@on("redis")
def test_a_replaced_link_and_a_file_from_windows_count_for_password_file(klock):
    """Kubernetes replaces the link to the directory that has the files of a secret."""
    here = pathlib.Path(klock.directory)

    def mount(version, password):
        (here / version).mkdir()
        (here / version / "token").write_bytes(f"\ufeff{password}\r\n".encode())
        (here / "link").symlink_to(version)
        (here / "link").replace(here / "..data")
        klock.login.accept(password)
        klock.login.cut()

    mount("..1", new_password())
    (here / "token").symlink_to("..data/token")
    (here / "klock.toml").write_text('password-file = "token"\n')
    del klock.env["KLOCK_PASSWORD_FILE"]
    run = klock.hold("n", "--config", "klock.toml", *LEASE)
    mount("..2", new_password())
    await_renewal(klock)
    let_go(run)
    assert (klock.login.refusals(), run.err) == (1, "")


@on("redis")
@pytest.mark.parametrize("name", ["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0", "/proc/self/cwd/password", "link", "pipe"])
def test_a_descriptor_or_a_pipe_is_read_only_once(klock, name):
    here = pathlib.Path(klock.directory)
    (here / "link").symlink_to("/dev/stdin")
    os.mkfifo(here / "pipe")
    klock.admin.hold("n")
    with open(here / "pipe", "r+b", buffering=0) as pipe, open(klock.login.file, "r+b", buffering=0) as file:
        pipe.write(f"{klock.login.password}\n".encode())
        waiting = queue(klock, env={"KLOCK_PASSWORD_FILE": name}, stdin=file)
        password = new_password()
        pipe.write(f"{password}\n".encode())
        os.pwrite(file.fileno(), f"{password}\n".encode(), 0)
        klock.login.accept(password)
        klock.login.cut()
        assert waiting.wait(20) == 77 and "did not accept" in waiting.err


@on("redlock")
def test_servers_that_still_have_the_old_password_keep_getting_it(klock):
    run = klock.hold("n", *LEASE)
    password = new_password()
    replace(klock.login.file, password + "\n")
    klock.login.accept(password, klock.login.clients[:1])
    for _ in range(2):
        klock.login.cut()
        await_renewal(klock)
    let_go(run)
    assert (klock.login.refusals(), run.err) == (1, "")


@on("postgres")
@pytest.mark.parametrize("name, parameter", [("home/.pgpass", ""), ("mine", "?passfile=mine")], ids=["pgpass", "passfile"])
def test_libpq_reads_its_own_file_at_each_login(klock, name, parameter):
    def renew_passfile():
        password = new_password()
        replace(pathlib.Path(klock.directory, name), "*:*:*:*:" + password.replace(":", "\\:") + "\n")
        klock.login.accept(password)
        klock.login.cut()

    del klock.env["KLOCK_PASSWORD_FILE"]
    klock.env["KLOCK_URL"] += parameter
    renew_passfile()
    script = shells.hold(klock, f"{' '.join(LEASE)} n")
    await_renewal(klock)  # or the keeper's first login could fall between the new file and the server's new password
    renew_passfile()
    await_renewal(klock)
    assert (shells.finish(script), script.err, klock.login.refusals()) == (0, "", 0)


@on("postgres")
def test_a_renewed_password_is_used_through_pgbouncer(klock, make_pgbouncer):
    server, user = klock.login.server, klock.login.user
    pooler = make_pgbouncer(server, users={user: klock.login.password})
    run = klock.hold("n", *LEASE, env={"KLOCK_URL": pooler.url_of(user)})
    pooler.stop()
    klock.login.renew()
    pooler.write("users", f'"{user}" "{klock.login.password}"\n')
    pooler.start()
    await_renewal(klock)
    let_go(run)
    assert "did not accept" not in run.err and "authentication failed" in pooler.log()


@pytest.mark.deep
@on_both
@pytest.mark.parametrize("line", ["klock run {} n -- sh -c 'echo $$; exec sleep 1000'",
                                  "eval \"$(klock acquire {} n)\"; sh -c 'echo $$; exec sleep 1000'; echo next"], ids=["run", "script"])
def test_while_the_read_hangs_the_job_is_stopped_before_its_lock_passes_on(klock, line):
    here = pathlib.Path(klock.directory)
    password = new_password()
    replace(here / "slow", password + "\n")
    klock.through = ["strace", "-f", "-o", here / "trace", "-P", here / "slow", "-e", "trace=read",
                     "-e", f"inject=read:delay_exit={3 * SHORT_TTL}s:when=1"]
    job = shells.start(klock, line.format(" ".join(SHORT_LEASE)), stdin=subprocess.DEVNULL, env={"ASAN_OPTIONS": "detect_leaks=0"})
    successor = klock.admin.next_holder_sees(int(wait_until(lambda: job.out, 20, "the job runs")))
    (here / "link").symlink_to("slow")
    (here / "link").replace(klock.login.file)
    klock.login.accept(password)
    klock.login.cut()
    assert (successor.wait(20), successor.out) == (0, "") and "DELAYED" in (here / "trace").read_text()
    assert job.wait(30) in (79, 143) and "next" not in job.out


@on_both
def test_a_call_goes_on_if_the_file_is_renewed_late(klock):
    call = each.await_output(each.start(klock, "a.", "-c", each.GATED), "a")
    password = new_password()
    klock.login.accept(password)
    klock.login.cut()
    klock.let("a")
    wait_until(lambda: klock.login.refusals() >= 6 or call.status is not None, 20, "the old password is refused several times")
    replace(klock.login.file, password + "\n")
    assert (call.wait(30), call.out, each.states(klock.admin, "a.")) == (0, "a\n.\n", ["done"] * 2), call.err
