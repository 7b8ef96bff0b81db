# SPDX-License-Identifier: MIT
"""Root is told when it cannot see the jobs of other users."""
from support.accounts import ACCOUNTS, does
from support.users import shell


def test_root_is_told_while_other_users_cannot_announce_their_jobs(host):
    assert does(host.root, "jobs").err == "" and ACCOUNTS not in does(host.root, "jobs", "--check", status=1).out
    does(host.nobody, "run", "--expect", "1h", "backup", "false", status=1)
    assert does(host.nobody, "jobs").err == does(host.root, "jobs", "--user", "root").err == ""
    for words in ["jobs", "--failed"], ["dump"]:
        assert "other users" in does(host.root, *words).err
    assert "other users" in does(host.root, "jobs", "--check", "*", status=1).out
    assert "other users" not in does(host.root, "jobs", "--check", "own", status=1).out
    assert "other users" in does(host.root, "doctor", status=1).out
    message = does(host.root, "pause", "*", "--for", "1h", status=1).err
    shell(host.root, message.partition("as root: ")[2].partition(";")[0])
    does(host.nobody, "run", "backup", "false", status=1)
    seen = does(host.root, "jobs", "--failed")
    assert "backup" in seen.out and seen.err == ""


def test_roots_dump_names_the_users_whose_jobs_it_leaves_out(host):
    does(host.root, "run", "own", "true")
    assert does(host.root, "dump").err == ""
    does(host.nobody, "run", "backup", "true")
    assert "nobody" in does(host.root, "dump").err
    assert does(host.root, "dump", "own").err == does(host.root, "dump", "-q").err == does(host.nobody, "dump").err == ""
