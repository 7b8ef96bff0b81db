# SPDX-License-Identifier: MIT
"""For each row of src/app/gate/gate.cpp: `run`, `each`, `flock` and --dry-run agree, the manual has the row, and `jobs` shows the refusal."""
import dataclasses
import os
import pathlib
import pty
import re

import pytest
from support import each
from support.accounts import ACCOUNTS, account, does, state_of, with_env
from support.hosts import other_node
from support.independent import Independent
from support.records import jobs
from support.runner import NOBODY
from support.servers import evict
from support.users import shell

TOP = pathlib.Path(__file__).parents[4]
LINES = {"run": "klock run {dry} --once k {options} n {command}",
         "each": "{list} klock each {dry} {options} n {command}",
         "flock": "klock flock {dry} --job n {options} {file} {command}"}


def reasons_of_gate():
    return list(dict.fromkeys(re.findall(r'^    \{"(.*)",$', (TOP / "src/app/gate/gate.cpp").read_text(), re.M)))


def statuses_in_manual():
    section = (TOP / "man/klock-run.1.md").read_text().split("## WHAT KLOCK CHECKS")[1].split("\n## ")[0]
    return {reason.replace("`", ""): [int(one) for one in statuses.split(",")]
            for reason, statuses in re.findall(r"^\| (.*?) \| ([0-9, ]+) \| .+ \|$", section, re.M)}


class Place:
    """A host on which `user` has the healthy job n. A scene changes it, and the parts of the line."""

    def __init__(self, host, request, form):
        self.host, self.fixture, self.form = host, request.getfixturevalue, form
        self.parts = {"options": "", "command": "/bin/echo ran", "list": "echo a |", "file": "f"}
        self.stdin = None
        does(host.root, "run", "first", "true")
        self.local = self.become(host.nobody)

    def become(self, user):
        self.user = self.watcher = user
        does(user, "run", "n", "true")
        return user

    def move_to_redis(self):
        self.become(with_env(self.local, KLOCK_URL=self.fixture("redis").url))
        return self.fixture("redis")

    def start(self, dry=""):
        line = LINES[self.form].format(dry=dry, **self.parts)
        call = self.user.start_program("bash", "-c", line, stdin=self.stdin)
        call.wait(30)
        return call

    def do_the_work(self):
        assert self.start().out.startswith("ran")


@dataclasses.dataclass
class Scene:
    reason: str
    forms: str
    prepare: object
    says: str
    is_recorded: bool
    is_foreseen: bool


SCENES = []


def scene(reason, forms, says, is_recorded=True, is_foreseen=True):
    return lambda prepare: SCENES.append(Scene(reason, forms, prepare, says, is_recorded, is_foreseen))


def with_parts(reason, forms, says, is_recorded=True, is_foreseen=True, **parts):
    scene(reason, forms, says, is_recorded, is_foreseen)(lambda place: place.parts.update(parts))


ALL = "run each flock"
with_parts("the options cannot be parsed", ALL, "no-such", False, options="--no-such-option")
with_parts("the file of flock cannot be opened or locked", "flock", "cannot open lock file", file="missing/f")
with_parts("a setting is wrong, or has got lost", ALL, "missing.toml", False, options="--config missing.toml")
with_parts("the command's placeholders are wrong", "each", "{#}", command="/bin/echo ran '{#}'")
with_parts("the string of -c cannot get pipefail", "run each", "grep -q", command="-c 'ls | grep -q x; echo ran | cat'")
with_parts("a name or the value of an option is not valid", ALL, "no such signal", False, options="--signal NONE")
with_parts("the options do not fit each other or the store", "run", "--latest", options="--latest -n")


@scene("the options do not fit each other or the store", "run each", "does not go with")
def store_without_marks(place):
    site = Independent(place.fixture("tmp_path"), 3)
    place.fixture("request").addfinalizer(site.end)
    place.become(with_env(place.local, KLOCK_URL=site.url))


with_parts("the next start would empty the file of >", "run each", "results.csv", is_foreseen=False, command="/bin/echo ran >results.csv")


@scene("the job is another user's", "run each", "a job of the user nobody", is_recorded=False)
def root_starts_the_line(place):
    place.user = place.watcher = place.host.root
    place.parts["options"] = "--expect 1h"


with_parts("the command cannot be run", "run flock", "cannot run", command="./missing", options="--output out")


@scene("the list would come from a terminal", "each", "terminal")
def no_list(place):
    ends = pty.openpty()
    place.fixture("request").addfinalizer(lambda: [os.close(end) for end in ends])
    place.parts["list"], place.stdin = "", ends[1]


with_parts("the list is unreadable, too large or ambiguous", "each", "NUL", list=r"printf 'a\0' |")
with_parts("the place of --output or --output-dir cannot be created", ALL, "cannot open", options="--output missing/out")
with_parts("the place of --output or --output-dir cannot be created", "each", "cannot create", options="--output-dir /usr/a/b")


@scene("another host runs the batch with the same state directory", "each", "another host", is_foreseen=False)
def shared_home(place):
    each.await_output(each.start(other_node(place.host), "b", "-c", each.GATED), "b")
    place.fixture("request").addfinalizer(place.user.end_all)


@scene("the job is paused in the default store, and the server does not know it", ALL, "wrong prices", is_recorded=False)
def unmoved_pause(place):
    place.move_to_redis().client().flushdb()
    does(place.local, "pause", "n", "--for", "1h", "-m", "wrong prices")
    place.parts["options"] = "--expect 1h"


@scene("Redis has lost the marks that this host has seen there", "run each", "lost the marks")
def lost_marks(place):
    server = place.move_to_redis()
    place.do_the_work()
    server.client().flushdb()
    place.parts["options"] = "--expect 1h"


@scene("the work is marked in the default store, but not on the server", "run each", "in the default store")
def unmoved_marks(place):
    place.do_the_work()
    place.move_to_redis()


@scene("the work is marked in the default store, but not on the server", "each", "in the default store")
def unmoved_items_beside_a_witness(place):
    place.do_the_work()
    place.move_to_redis()
    assert each.run(place.user, "z", "true").status == 0


@scene("the work is marked on a server, but the line has no URL", "run each", "has no URL")
def lost_url(place):
    place.move_to_redis()
    place.do_the_work()
    place.user = place.watcher = place.local


@scene("the store refuses the login, a permission or its directory", ALL, "password", is_recorded=False)
def wrong_password(place):
    server = place.move_to_redis()
    server.client().execute_command("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")
    place.user = with_env(place.user, KLOCK_URL=server.url.replace("//", "//app:wrong@"))


@scene("the store refuses the login, a permission or its directory", "run", "forbids")
def missing_permission(place):
    server = place.move_to_redis()
    server.client().execute_command("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-set")
    place.user = with_env(place.user, KLOCK_URL=server.url.replace("//", "//app:secret@"))


@scene("Redis evicts keys", ALL, "evicted")
def eviction(place):
    evict(place.move_to_redis())


@scene("the lock is held in a way that does not fit, or the URL does not fit the server", "slots", "slots")
def other_number_of_slots(place):
    place.user.hold("other", "--slots", "2")
    place.fixture("request").addfinalizer(place.user.end_all)


@scene("another --job has marked the key", "run", "the job other")
def mark_of_another_job(place):
    does(place.user, "run", "--once", "k", "--job", "other", "n", "true")
    place.parts["options"] = "--job n"


@scene("a mark could not be stored", "run each", "klock/once")
def marks_without_a_place(place):
    shell(place.user, f"mkdir -m 500 {state_of(NOBODY)}/once")


@scene("a mark could not be stored", "run each", "state directory", is_recorded=False)
def read_only_state_directory(place):
    shell(place.user, f"chmod -R a-w {state_of(NOBODY)}")


@scene("a sandbox denies the flush", "run each", "syncfs")
def denied_flush(place):
    place.user = with_env(place.user)
    place.user.through = [place.fixture("deny")("syncfs"), *place.user.through]


@scene("the account has marks under an earlier number", "run each", "another number")
def new_number(place):
    place.become(account(place.host, 7302))
    does(account(place.host, 7301), "run", "--once", "k", "other", "true")
    shell(place.host.root, f"chown -R 7302 {ACCOUNTS}/7301")


def mark_in_other_directory(place):
    place.user = with_env(place.local, XDG_STATE_HOME="/var/lib/work/shell")
    place.do_the_work()
    place.user = place.local


scene("the work is marked in another state directory", "run", "other state directory", is_recorded=False)(mark_in_other_directory)
scene("the work is marked in another state directory", "each", "other state directory")(mark_in_other_directory)
with_parts("no file of the list exists", "each", "no listed file", options="--changed")

LINES["slots"] = "klock run {dry} --job n --slots 3 other {command}"


def test_the_manual_and_the_scenes_have_the_rows_of_the_gate_in_their_order():
    assert len(reasons_of_gate()) > 20
    assert list(statuses_in_manual()) == reasons_of_gate() == list(dict.fromkeys(one.reason for one in SCENES))


def results(user):
    return {(job.get("user"), name): job["runs"] for name, job in jobs(user).items()}


@pytest.mark.every_case
@pytest.mark.parametrize("one, form", [pytest.param(one, form, id=f"{form}: {one.reason}") for one in SCENES for form in one.forms.split()])
def test_a_failed_check_has_one_status_for_the_line_and_its_dry_run_and_fails_the_job(host, request, one, form):
    place = Place(host, request, form)
    one.prepare(place)
    before = results(place.watcher)
    dry = place.start("--dry-run")
    assert results(place.watcher) == before
    real = place.start()
    statuses = [69] if form == "flock" and 127 in statuses_in_manual()[one.reason] else statuses_in_manual()[one.reason]
    assert real.status in statuses and one.says in real.err and "ran" not in real.out, real.err
    assert (dry.status, one.says in dry.err) == ((real.status, True) if one.is_foreseen else (0, False)), dry.err
    if not one.is_recorded:
        assert results(place.watcher) == before
        return
    shown = does(place.watcher, "jobs", "--failed", "n").out
    assert one.says in shown or one.reason in shown, shown
    assert not jobs(place.watcher)["n"]["runs"][0]["succeeded"]
