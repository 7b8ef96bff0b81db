# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7), and the examples of klock-run(1) and klock-flock(1), taken from their pages and run as they
stand there."""
import http.server
import json
import os
import pathlib
import re
import threading
import time

import pytest
from support import shells
from support.cookbook import BLOCK, Kitchen, blocks, cron_command, inline_commands, klock_commands, sections
from support.proc import wait_until, wipe_out
from support.records import jobs
from support.runner import SHORT_LEASE

UNTIL_GO = "until test -e go; do sleep 0.02; done"
RUN, FLOCK = "klock-run.1.md", "klock-flock.1.md"


@pytest.fixture
def kitchen(store, tmp_path):
    return Kitchen(store, tmp_path / "kitchen")


@pytest.fixture
def redis_kitchen(on_redis, tmp_path):
    return Kitchen(on_redis, tmp_path / "kitchen")


def test_every_recipe_is_tested():
    """A test unpacks all blocks of its recipe, and ends by asking which calls of klock it has left out."""
    source = "".join(path.read_text() for path in pathlib.Path(__file__).parent.glob("test_cookbook*.py"))
    with_blocks = {heading for heading, text in sections().items() if BLOCK.search(text)}
    with_klock = {heading for heading, text in sections().items() if klock_commands(text)}
    assert set(re.findall(r'[\w)] = blocks\("([^"]*)"\)$', source, re.M)) == with_blocks
    assert set(re.findall(r'^    assert not \w+\.left_out\("(.*?)"\)$', source, re.M)) == with_klock
    assert len(with_klock) == 35 and with_blocks - with_klock == {"DESCRIPTION"}


def test_a_command_that_is_left_out_is_found(on_local, tmp_path):
    kitchen = Kitchen(on_local, tmp_path / "kitchen")
    kitchen.shell("klock acquire -w 1 backup; klock check backup")
    assert kitchen.left_out("A script of several steps") == {("check", frozenset({"--left"})), ("release", frozenset())}


def test_settings(make_klock, redis, tmp_path):
    (settings,) = blocks("DESCRIPTION")
    (tmp_path / "klock.toml").write_text(settings.replace("redis://redis.example.com", redis.url))
    report = make_klock().run("doctor", "--config", str(tmp_path / "klock.toml")).out
    assert "Redis" in report and "survives 100s" in report


def test_a_payment_that_has_succeeded_is_skipped(kitchen):
    (code,) = blocks("Skip a payment that has succeeded")
    kitchen.program("pay", code)
    kitchen.program("charge", "exit 3")
    assert kitchen.run("pay", "4711").status == 3
    kitchen.logs("charge")
    for payer in [kitchen.start("pay", "4711") for _ in range(8)]:
        assert payer.wait() == 0 and payer.out + payer.err == ""
    (charged,) = kitchen.logged()
    assert re.fullmatch(r"charge --order 4711 --fence \d+", charged)
    assert kitchen.run("pay", "4712").status == 0 and len(kitchen.logged()) == 2
    show, clear = inline_commands(sections()["Skip a payment that has succeeded"])
    assert kitchen.shell(show).status == 0 and kitchen.shell(clear).status == 0
    assert kitchen.run("pay", "4711").status == 0 and len(kitchen.logged()) == 3
    assert not kitchen.left_out("Skip a payment that has succeeded")


def test_of_racing_payers_only_one_acts_even_if_it_is_killed(kitchen):
    (code,) = blocks("Pay or send at most once")
    kitchen.program("pay", code)
    kitchen.logs("charge", 'test "$2" != 4711 || exec sleep 1000')
    payers = [kitchen.start("pay", "4711", KLOCK_TTL=SHORT_LEASE[1]) for _ in range(6)]
    wait_until(lambda: kitchen.logged() and kitchen.klock.waiters("order:4711") == 5, timeout=20, what="one acts, and five wait")
    (holder,) = kitchen.klock.state("order:4711")["holders"]
    (actor,) = [payer for payer in payers if payer.pid == holder["pid"]]
    wipe_out(actor)
    assert [payer.wait(20) for payer in payers if payer is not actor] == [1] * 5
    assert [kitchen.run("pay", order).status for order in ("4711", "4712", "4712")] == [1, 0, 1]
    assert kitchen.logged() == ["charge --order 4711", "charge --order 4712"]
    assert not kitchen.left_out("Pay or send at most once")


def test_a_payer_without_a_store_or_without_its_mark_does_not_act(make_klock, on_redis, redis, tmp_path):
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")
    kitchen.program("pay", *blocks("Pay or send at most once"))
    kitchen.logs("charge")
    redis.kill()
    assert kitchen.run("pay", "1", KLOCK_URL=on_redis.url, KLOCK_IF_UNAVAILABLE="run", KLOCK_STORE_TIMEOUT="200ms").status == 69
    # The limit is too small for a mark, and for the logs of this test too.
    kitchen.program("klock", f'exec prlimit --fsize=20 {kitchen.klock.path} "$@"')
    kitchen.program("charge", "exit 42")
    assert kitchen.run("pay", "1", KLOCK_URL=f"local:{tmp_path}/locks").status == 74


def test_flock(kitchen):
    everywhere, here, part, rest, itself = blocks("Crontab lines and scripts", FLOCK)
    for name in ("backup-this-host", "nightly-report"):
        kitchen.program(name, "klock list --names | grep -c ^flock:; env -u FLOCKER job; echo second: $?")
    for code in cron_command(here), part, rest, itself:
        kitchen.program("job", code.replace("/var/lock/", "./").replace("local:", f"local:{kitchen.directory}/locks"))
        for _ in range(2):
            done = kitchen.run("job")
            assert (done.status, done.out, done.err) == (0, f"{int('--url' not in code)}\nsecond: 1\n", ""), code
        wait_until(lambda: not kitchen.klock.run("list", "--names").out, what="the lock is released")
    kitchen.logs("nightly-report")
    line = cron_command(everywhere).replace("/var/lock/", "./")
    assert [kitchen.shell(line).status for _ in range(2)] == [0, 1] and kitchen.logged() == ["nightly-report"]
    assert not kitchen.left_out("Crontab lines and scripts", FLOCK)


def test_host_by_host(redis_kitchen):
    doctor, status, listing = inline_commands(sections(FLOCK)["Host by host"])
    assert redis_kitchen.shell(doctor).status in (0, 1)  # a server that has just started gets a warning
    redis_kitchen.program("nightly-report", f"{status.replace('/var/lock/', './')} && {listing}")
    done = redis_kitchen.shell(cron_command(blocks("Crontab lines and scripts", FLOCK)[0]).replace("/var/lock/", "./"))
    assert done.status == 0 and "held by" in done.out and done.out.count("/report.lock") >= 2, done.out
    assert not redis_kitchen.left_out("Host by host", FLOCK)


def test_cron(kitchen):
    first, second, dry_run = blocks("A cron job on one of several hosts")
    kitchen.logs("nightly-report")
    assert "would run now" in kitchen.shell(dry_run).out and not kitchen.logged()
    for host in [kitchen.start("sh", "-c", cron_command(first)) for _ in range(4)]:
        assert host.wait() == 0 and host.out == "" and (host.err == "" or "busy" in host.err)
    assert kitchen.run("sh", "-c", cron_command(first)).status == 0
    assert kitchen.logged() == ["nightly-report"]
    again = cron_command(second).replace(" report ", " other ")
    for host in [kitchen.start("sh", "-c", again) for _ in range(4)]:
        assert host.wait() == 0 and host.out + host.err == ""
    assert kitchen.logged() == ["nightly-report"] * 2
    assert not kitchen.left_out("A cron job on one of several hosts")


def test_maintenance(kitchen):
    (script,) = blocks("Maintenance")
    (hold,) = inline_commands(sections()["Maintenance"])
    kitchen.logs("load-orders", f"{UNTIL_GO}; echo loaded >>{kitchen.log}")
    kitchen.logs("replace-disks", "klock run import true; echo $?")
    job = kitchen.start("sh", "-c", "klock run import load-orders")
    wait_until(kitchen.logged, what="the import runs")
    maintenance = kitchen.start("sh", "-c", script)
    wait_until(lambda: "paused" in kitchen.klock.state("import"), what="the pause")
    kitchen.klock.let("go")
    assert (job.wait(), maintenance.wait()) == (0, 0)
    assert maintenance.out == "75\n" and "ask Eva" in maintenance.err
    assert kitchen.logged() == ["load-orders", "loaded", "replace-disks"]
    assert kitchen.shell(hold).status == 0 and not kitchen.klock.is_free("import")
    assert not kitchen.left_out("Maintenance")


def test_every_n_hours(kitchen):
    after_success, after_start = blocks("Every N hours")
    kitchen.logs("fetch-feeds", "exit 3")
    assert [kitchen.shell(cron_command(after_success)).status for _ in range(2)] == [3, 3]
    assert [kitchen.shell(cron_command(after_start), KLOCK_PREFIX="second:").status for _ in range(2)] == [3, 0]
    kitchen.logs("fetch-feeds")
    assert [kitchen.shell(cron_command(after_success)).status for _ in range(2)] == [0, 0]
    assert len(kitchen.logged()) == 4
    soon = cron_command(after_success).replace("6h", "200ms")
    wait_until(lambda: kitchen.shell(soon, KLOCK_PREFIX="third:") and len(kitchen.logged()) == 6, what="the mark expires")
    assert not kitchen.left_out("Every N hours")


def test_once_more_afterwards(kitchen):
    (line,) = blocks("Run once more afterwards")
    kitchen.logs("build-site", UNTIL_GO)
    first = kitchen.start("sh", "-c", line)
    wait_until(kitchen.logged, what="the first build")
    second = kitchen.start("sh", "-c", line)
    wait_until(lambda: kitchen.klock.waiters("site"), what="the second call waits")
    for further in [kitchen.start("sh", "-c", line) for _ in range(4)]:
        assert (further.wait(), further.err) == (0, "")
    assert len(kitchen.logged()) == 1
    kitchen.klock.let("go")
    assert (first.wait(), second.wait(), len(kitchen.logged())) == (0, 0, 2)
    assert not kitchen.left_out("Run once more afterwards")


def test_deploy_the_newest(kitchen):
    line, _ = blocks("THE NEWEST WINS", RUN)
    kitchen.logs("deploy", UNTIL_GO)
    pushes = [kitchen.start("sh", "-c", line, VERSION="v1")]
    wait_until(kitchen.logged, what="the first deploy")
    for version in ("v2", "v3", "v4"):
        pushes.append(kitchen.start("sh", "-c", "exec " + line, VERSION=version))
        wait_until(lambda: pushes[-1].pid in [one["pid"] for one in kitchen.klock.state("deploy")["waiters"]], what="it waits")
    kitchen.klock.let("go")
    assert [(push.wait(), push.err) for push in pushes] == [(0, "")] * 4
    assert kitchen.logged() == ["deploy v1", "deploy v4"]


def test_restart_a_preview(kitchen):
    _, line = blocks("THE NEWEST WINS", RUN)
    kitchen.logs("build-preview", UNTIL_GO)
    old = kitchen.start("sh", "-c", line, BRANCH="main")
    wait_until(kitchen.logged, what="the first build")
    new = kitchen.start("sh", "-c", line, BRANCH="main")
    assert old.wait() == 79
    kitchen.klock.let("go")
    assert (new.wait(), kitchen.logged()) == (0, ["build-preview main"] * 2)


def test_one_of_several_gpus(kitchen):
    job, maintenance = blocks("ONE LOCK OF A POOL", RUN)
    kitchen.program("train", f"echo $CUDA_VISIBLE_DEVICES >>{kitchen.log}; {UNTIL_GO}")
    assert kitchen.shell(maintenance).status == 0
    jobs = [kitchen.start("sh", "-c", job) for _ in range(4)]
    wait_until(lambda: len(kitchen.logged()) == 3 and kitchen.klock.waiters("gpu:3"), what="three run, and one waits")
    assert sorted(kitchen.logged()) == ["1", "2", "3"]
    kitchen.klock.let("go")
    assert [one.wait() for one in jobs] == [0] * 4


def test_ssh(kitchen):
    (line,) = blocks("A job over ssh")
    # As with sshd, the words go to a shell in another session that is no child of the client.
    kitchen.program("ssh", """shift
        setsid -f sh -c 'sh -c "$0"; echo $? >status.$1' "$*" $$
        until test -s status.$$; do sleep 0.02; done; exit "$(cat status.$$)" """)
    kitchen.logs("dump-database", "exit 4")
    assert kitchen.shell(line).status == 4
    kitchen.logs("dump-database", UNTIL_GO)
    client = kitchen.start("sh", "-c", "exec " + line)
    wait_until(lambda: len(kitchen.logged()) == 2, what="the job runs")
    client.popen.kill()
    client.wait()
    assert kitchen.shell(line).status == 75
    kitchen.klock.let("go")
    wait_until(lambda: kitchen.klock.is_free("dump"), what="the job ends")
    assert not kitchen.left_out("A job over ssh")


@pytest.fixture
def monitor():
    """A web server; `paths` are the requests that it has had, and `texts` what they have posted."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            server.paths.append(self.path)
            self.send_response(server.answer)
            self.end_headers()

        def do_POST(self):
            assert self.headers["Content-Type"] == "application/json"
            server.texts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
            self.do_GET()

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.paths, server.texts, server.answer = [], [], 200
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


def test_pings(kitchen, monitor):
    script, line = blocks("Ping a monitoring service")
    kitchen.program("pinged", script)
    kitchen.logs("nightly-report", "exit 3")
    command = cron_command(line).replace("https://monitor.example.com", f"http://127.0.0.1:{monitor.server_port}")
    assert [kitchen.shell(command).status for _ in range(2)] == [3, 0]
    assert monitor.paths == ["/report/start", "/report/3"]
    monitor.answer = 503
    kitchen.logs("nightly-report")
    assert kitchen.shell(command, KLOCK_PREFIX="next:").status == 0 and len(kitchen.logged()) == 2
    assert monitor.paths[2:] == ["/report/start", "/report/0"]
    assert not kitchen.left_out("Ping a monitoring service")


def test_a_webhook_hears_once_of_a_problem_and_again_after_some_time(host, redis, monitor, tmp_path):
    (script,) = blocks("An alert by webhook")
    kitchen = Kitchen(host.root, tmp_path / "kitchen")
    (host.work / "klock.toml").write_text(f'url = "{redis.url}"\n')
    host.root.env["KLOCK_CONFIG"] = "/var/lib/work/klock.toml"

    def alerts(life="6h"):
        kitchen.program("alert", script.replace("6h", life))
        before = len(monitor.texts)
        kitchen.run("alert", f"http://127.0.0.1:{monitor.server_port}/hook")
        return monitor.texts[before:]

    def report(command):
        host.root.run("run", "--expect", "26h", "report", command)

    report("true")
    assert alerts() == []
    report("false")
    monitor.answer = 503
    assert len(alerts()) == 1
    monitor.answer = 200
    assert alerts()[0].startswith("report: failed") and alerts() == []
    assert "alert" not in host.root.run("doctor").out
    report("true")
    assert alerts() == []
    redis.kill()
    assert redis.url in alerts("1ms")[0]
    (host.work / "klock.toml").write_text("url = \n")
    assert "klock.toml" in alerts()[0] and alerts() == []
    assert not kitchen.left_out("An alert by webhook")


def test_import(kitchen):
    (code,) = blocks("A long import with a time limit")
    kitchen.program("import", code)
    kitchen.logs("load-orders", "exit 4")
    assert kitchen.run("import", "today").status == 4 and kitchen.logged() == ["load-orders today"]
    kitchen.program("import", code.replace("10m", "100ms").replace("6h", "300ms"))
    kitchen.program("load-orders", "exec sleep 1000")
    stopped = kitchen.run("import", "today")
    assert stopped.status == 124 and "check today" in stopped.err
    kitchen.klock.hold("import")
    busy = kitchen.run("import", "today")
    assert busy.status == 75 and "left for later" in busy.err
    assert not kitchen.left_out("A long import with a time limit")


def test_script(kitchen):
    (code,) = blocks("A script of several steps")
    kitchen.program("backup", code)
    for name in ("make-snapshot", "publish-snapshot", "clean-up"):
        kitchen.logs(name)
    done = kitchen.run("backup")
    assert done.status == 0, done.err
    assert [line.split()[0] for line in kitchen.logged()] == ["make-snapshot", "publish-snapshot", "clean-up"]
    kitchen.log.unlink()
    kitchen.logs("make-snapshot", "klock force-release --yes --now backup 2>/dev/null")
    lost = kitchen.start("backup")
    assert lost.wait() in (1, 79)
    assert [line.split()[0] for line in kitchen.logged()] == ["make-snapshot"]
    wait_until(lambda: not shells.keepers(kitchen.klock), what="the keeper ends")
    assert not kitchen.left_out("A script of several steps")


def test_script_that_is_told(kitchen):
    (code,) = blocks("A script of several steps")
    kitchen.program("backup", code)
    kitchen.logs("make-snapshot", 'kill -s TERM "$PPID"')
    done = kitchen.run("backup")
    assert done.status == 79 and "lost the lock" in done.err
    assert kitchen.logged() == ["make-snapshot"]


@pytest.fixture
def inbox(kitchen, tmp_path):
    script, _ = blocks("An inbox")
    folder = tmp_path / "inbox"
    folder.mkdir()
    kitchen.program("load-inbox", script.replace("/srv/inbox", str(folder)))
    kitchen.program("mountpoint", "true")
    kitchen.logs("load-orders")
    return folder


def upload(path, text="", age=600):
    path.write_text(text)
    os.utime(path, (time.time() - age,) * 2)


@pytest.mark.parametrize("fault", ["mountpoint", "find"])
def test_the_inbox_records_no_success_without_its_folder_or_its_listing(kitchen, inbox, fault):
    if fault == "mountpoint":
        (kitchen.directory / fault).unlink()
    else:
        kitchen.program(fault, "echo find: Stale file handle >&2; exit 1")
    done = kitchen.run("load-inbox")
    assert (done.status, done.err.count("\n")) == (1, 1) and "inbox" not in jobs(kitchen.klock)


def test_the_inbox_has_one_call_on_each_host(kitchen, inbox):
    kitchen.logs("load-orders", UNTIL_GO)
    for number in range(5):
        upload(inbox / f"{number}.csv")
    first = kitchen.start("load-inbox")
    wait_until(lambda: len(kitchen.logged()) == 4, what="four loads run")
    assert kitchen.run("load-inbox").status == 0 and len(kitchen.logged()) == 4
    (inbox / "go").touch()
    assert first.wait() == 0 and len(kitchen.logged()) == 5


def test_the_loader_of_the_inbox_replaces_the_rows_of_a_file_or_changes_nothing(kitchen, inbox, postgres):
    _, loader = blocks("An inbox")
    kitchen.program("load-orders", loader.replace("psql", f"psql {postgres.url}"))
    postgres.psql("CREATE TABLE orders (file text, id bigint, amount numeric); GRANT ALL ON orders TO app")
    upload(inbox / "other.csv", "id,amount\n9,1\n")
    for rows, status, stored in ("1,5\n2,6\n", 0, "1 2 9"), ("3,7\n", 0, "3 9"), ("4,8\nbroken\n", 123, "3 9"):
        upload(inbox / "O'Brien.csv", "id,amount\n" + rows)
        assert kitchen.run("load-inbox").status == status
        assert postgres.psql("SELECT id FROM orders ORDER BY id").split() == stored.split()


def test_the_inbox_loads_each_complete_file_once_and_leaves_a_busy_one_silently(kitchen, inbox):
    for name in "Orders March.csv", "busy.csv", "stalled.csv.part":
        upload(inbox / name)
    upload(inbox / "growing.csv", age=0)
    kitchen.klock.hold("inbox:busy.csv")
    for _ in range(2):
        done = kitchen.run("load-inbox")
        assert (done.status, done.err) == (0, "") and kitchen.logged() == ["load-orders ./Orders March.csv"]
    assert not kitchen.left_out("An inbox")
