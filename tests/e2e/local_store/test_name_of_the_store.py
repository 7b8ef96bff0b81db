# SPDX-License-Identifier: MIT
"""What people and programs are told of the default store."""
import json
import re

import pytest
from support import each, shells


def test_no_text_shows_a_url_that_is_another_store(host):
    klock = host.root
    klock.run("run", "--expect", "1ms", "late", "false")
    klock.hold("n")
    for line in "status n", "run -n n true", "jobs --check", "stats --expect 1h", "once show n k", "force-release --yes m":
        done = klock.run(*line.split())
        assert "(this host)" in done.out + done.err, line
    assert "(this host)" in each.run(klock, "a", "false", name="b").err
    for line in "watch --once", "run --dry-run n true", "doctor", "run -v m true":
        done = klock.run(*line.split())
        assert "this host" in done.out + done.err and "local:/run" not in done.out + done.err, line


def test_programs_get_the_url_of_the_lock_directory(host):
    klock, url = host.root, "local:/run/lock/klock"
    assert klock.run("run", "--audit-file", "audit", "--once", "k", "n", "true").status == 0
    assert klock.state("n")["store"] == url and json.loads((host.work / "audit").read_text().splitlines()[0])["store"] == url
    for line in "once show --json n k", "run --dry-run --json n true":
        assert json.loads(klock.run(*line.split()).out)["store"] == url
    for subcommand in "jobs", "stats":
        assert f'store="{url}"' in klock.run(subcommand, "--prometheus").out


def test_a_chosen_directory_is_shown_by_its_url(host):
    assert "(local:/run/lock/klock)" in host.root.run("status", "--url", "local:/run/lock/klock", "n").out


@pytest.mark.every_case
@pytest.mark.parametrize("damage, line", [
    ("chmod 755 /run/lock", "run n true"), ("chmod 755 /run/lock", "run --dry-run n true"), ("chmod 755 /run/lock", "pause n --for 1h"),
    ("mkdir /run/lock/klock-65534", "status n"), ("install -d -o nobody -m 500 /run/lock/klock-65534", "acquire --for 1h n"),
    ("chmod 755 /var/lib/work", "run --once k n true")])
def test_an_unusable_default_store_advises_KLOCK_URL_first(host, damage, line):
    assert shells.run(host.root, damage).status == 0
    done = host.nobody.run(*line.split())
    assert done.status == 77 and re.search(r"\(this host\); name a server in KLOCK_URL; or \w", done.err), done.err
    assert done.err.count("KLOCK_URL") == 1


def test_an_unusable_chosen_directory_does_not(host):
    done = host.nobody.run("run", "--url", "local:/var/lib/locks", "n", "true")
    assert done.status == 77 and "KLOCK_URL" not in done.err
