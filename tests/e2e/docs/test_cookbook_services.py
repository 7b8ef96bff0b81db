# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7) for systemd and containers. The tests read each unit, Dockerfile and manifest, and start its
command line as systemd or the container engine would."""
import json
import os
import re
import shlex
import signal

import pytest
import yaml
from support.cookbook import PAGE, Kitchen, blocks, inline_commands, section_of, sections
from support.mounts import need_mount_namespace
from support.proc import children, wait_until

AS_PROCESS_1 = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]


@pytest.fixture
def kitchen(store, tmp_path):
    return Kitchen(store, tmp_path / "kitchen")


def service_of(unit):
    """Its section [Service], and the words of ExecStart with the kitchen's programs."""
    service = section_of(unit, "Service")
    words = shlex.split(service["ExecStart"])
    assert words[0] == "/usr/bin/klock" and words[-1].startswith("/usr/local/bin/")
    return service, ["klock", *words[1:-1], words[-1].removeprefix("/usr/local/bin/")]


def test_timer(kitchen):
    unit, sandbox = blocks("A systemd timer")
    hardened = (PAGE.parents[1] / "packaging/examples/klock-hardened.service").read_text()
    assert {line.split("=")[0] for line in sandbox.splitlines()} <= {line.split("=")[0] for line in hardened.splitlines()}
    service, command = service_of(unit)
    kitchen.logs("nightly-report")
    assert kitchen.run(*command).status == 0 and kitchen.logged() == ["nightly-report"]
    kitchen.klock.hold("report")
    assert kitchen.run(*command).status == int(service["SuccessExitStatus"])
    assert kitchen.logged() == ["nightly-report"]
    assert not kitchen.left_out("A systemd timer")


def test_standby(on_redis, redis, tmp_path):
    (unit,) = blocks("A standby daemon")
    (status,) = inline_commands(sections()["A standby daemon"])
    service, command = service_of(unit)
    assert service["Restart"] == "always"
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    kitchen.logs("scheduler", "exec sleep 1000")
    redis.kill()
    active = kitchen.start(*command, KLOCK_CONFIG=settings(tmp_path, 'store-timeout = "200ms"\nverbose = true'))
    wait_until(lambda: "unreachable" in active.err or "refused" in active.err, what="the server is missed")
    redis.start()
    wait_until(kitchen.logged, timeout=10, what="the daemon starts when the server is there")
    standby = kitchen.start(*command)
    wait_until(lambda: on_redis.waiters("scheduler"), what="the standby waits")

    redis.restart()  # without its data
    wait_until(lambda: f"pid {active.pid} " in kitchen.shell(status).out and on_redis.waiters("scheduler"), timeout=15,
               what="both have their places again")
    assert (active.status, standby.status, len(kitchen.logged())) == (None, None, 1)

    active.send(signal.SIGTERM)
    assert active.wait() == 128 + signal.SIGTERM
    wait_until(lambda: len(kitchen.logged()) == 2, what="the standby takes over")
    assert not kitchen.left_out("A standby daemon")


def settings(directory, text):
    (directory / "klock.toml").write_text(text + "\n")
    return str(directory / "klock.toml")


def test_migrations(make_klock, postgres, tmp_path):
    (code,) = blocks("Migrations")
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")
    kitchen.klock.env["DATABASE_URL"] = postgres.url
    schema = tmp_path / "schema"
    kitchen.program("entry", code)
    kitchen.logs("serve-application", f"test -e {schema}")
    kitchen.program("migrate-database", "exit 5")
    assert kitchen.run("entry").status == 5 and not kitchen.logged()
    kitchen.program("migrate-database", f"test -e {schema} || {{ echo migrating >>{kitchen.log}; touch {schema}; }}")
    assert [container.wait() for container in [kitchen.start("entry") for _ in range(4)]] == [0] * 4
    assert kitchen.logged() == ["migrating"] + ["serve-application"] * 4
    assert postgres.psql("SELECT lock FROM klock.locks") == "klock:schema"

    def deploy_after_a_rollback():
        schema.unlink()
        return kitchen.run("entry").status

    assert deploy_after_a_rollback() == 0
    kitchen.program("entry", code.replace("klock run", "klock run --once v2"))
    assert [deploy_after_a_rollback() for _ in range(2)] == [0, 1]
    assert not kitchen.left_out("Migrations")


def test_containers(make_klock, make_redis, tmp_path):
    dockerfile, manifest = blocks("A job in a container")
    need_mount_namespace()
    server = make_redis("--requirepass", "secret")
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")

    lines = dict(line.split(None, 1) for line in dockerfile.splitlines())
    command = json.loads(lines["ENTRYPOINT"]) + json.loads(lines["CMD"])
    assert lines["COPY"].split() == ["klock", command[-1], "/usr/local/bin/"]
    env = {"KLOCK_URL": server.url, "REDISCLI_AUTH": "secret"}
    kitchen.logs("nightly-report", "exec sleep 1000")
    refused = kitchen.run(*AS_PROCESS_1, *command)
    assert refused.status != 0 and "KLOCK_URL" in refused.err and not kitchen.logged()
    first = kitchen.start(*AS_PROCESS_1, *command, **env)
    wait_until(kitchen.logged, what="the job runs")
    assert kitchen.run(*AS_PROCESS_1, *command, **env).status == 0 and len(kitchen.logged()) == 1
    (process_1,) = children(first.pid)
    os.kill(process_1.pid, signal.SIGTERM)
    assert first.wait() == 128 + signal.SIGTERM

    job = yaml.safe_load(manifest)["spec"]["jobTemplate"]["spec"]
    (container,) = job["template"]["spec"]["containers"]
    env = {entry["name"]: entry.get("value", "secret") for entry in container["env"]}
    assert env["KLOCK_URL"] == "redis://redis.example.com"
    env["KLOCK_URL"] = server.url
    kitchen.logs("nightly-report", "exit 3")
    assert [kitchen.run(*AS_PROCESS_1, *container["command"], **env).status for _ in range(2)] == [3, 0]
    assert job["backoffLimit"] == 0  # or that retry would hide the failure
    assert len(kitchen.logged()) == 2
    assert not kitchen.left_out("A job in a container")


@pytest.mark.parametrize("kind", ["redis", "postgres"])
def test_a_pod_waits_for_a_late_server_but_not_for_a_busy_lock(request, make_klock, tmp_path, kind):
    manifest = yaml.safe_load(blocks("A job in a container")[1])
    usual = manifest["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["command"]
    (option,) = re.findall(r"`(--if-unavailable, .*?)`", sections()["A job in a container"])
    command = [*usual[:2], *yaml.safe_load(f"[{option}]"), *usual[2:]]
    server = request.getfixturevalue(kind)
    kitchen = Kitchen(make_klock(server.url), tmp_path / "kitchen")
    kitchen.logs("nightly-report")
    server.kill() if kind == "redis" else server.stop()
    assert kitchen.run(*usual).status == 69
    assert kitchen.run(*("2s" if word == "5m" else word for word in command)).status == 69

    pod = kitchen.start(*command)
    wait_until(lambda: "waiting for it" in pod.err, what="the pod waits")
    server.start()
    assert pod.wait(20) == 0 and kitchen.run(*command).status == 0 and kitchen.logged() == ["nightly-report"]
