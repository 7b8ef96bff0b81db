# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7) for builds and deploys."""
from support.cookbook import Kitchen, blocks
from support.proc import wait_until

UNTIL_GO = "until test -e {}/go; do sleep 0.02; done"


def test_a_deploy_needs_its_server_says_for_whom_it_waits_and_yields_to_a_newer_one(make_klock, redis, tmp_path):
    (script,) = blocks("A deploy lock in CI")
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")
    kitchen.program("deploy-site", f'echo "$CI_JOB_URL" >>{kitchen.log}; ' + UNTIL_GO.format(tmp_path))
    refused = kitchen.shell(script)
    assert refused.status != 0 and "KLOCK_URL" in refused.err and not kitchen.logged()

    def deploy(number):
        return kitchen.start("sh", "-c", script, KLOCK_URL=redis.url, CI_JOB_URL=f"ci/{number}")

    deploys = [deploy(1)]
    wait_until(kitchen.logged, what="the first deploy runs")
    for number in 2, 3:
        deploys.append(deploy(number))
        wait_until(lambda: "waiting for" in deploys[-1].err and "ci/1" in deploys[-1].err, what="it says for whom it waits")
    (tmp_path / "go").touch()
    assert [one.wait() for one in deploys] == [0, 90, 0] and kitchen.logged() == ["ci/1", "ci/3"]
    assert not kitchen.left_out("A deploy lock in CI")


def test_the_work_trees_of_a_repository_take_turns_but_another_repository_does_not(on_redis, tmp_path):
    (lines,) = blocks("One build at a time in a repository")
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    kitchen.program("make", f'echo "${{PWD##*/}}" >>{kitchen.log}; ' + UNTIL_GO.format(tmp_path))
    assert kitchen.shell("git init -q other && git init -q 'my shop' && cd 'my shop' && mkdir src && "
                         "git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m first && "
                         "git worktree add -q ../fix").status == 0

    def build(directory):
        return kitchen.start("sh", "-c", f"cd '{directory}' && {lines}")

    builds = [build("my shop/src")]
    wait_until(kitchen.logged, what="the first build runs")
    builds += [build("fix"), build("other")]
    url = f"local:{on_redis.directory}/my shop/.git/klock"
    wait_until(lambda: on_redis.state("build", "--url", url)["waiters"] and kitchen.logged() == ["src", "other"], what="one waits")
    (tmp_path / "go").touch()
    assert [one.wait() for one in builds] == [0] * 3 and kitchen.logged()[2:] == ["fix"]
    assert kitchen.shell(f"cd / && {lines}").status != 0 and len(kitchen.logged()) == 3
    assert not kitchen.left_out("One build at a time in a repository")
