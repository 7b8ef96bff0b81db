# SPDX-License-Identifier: MIT
"""The cookbook's timer for tokens. Real servers stand in for the cloud services, and scripts for their tools. The test starts the
service's command as systemd would."""
import re
import shlex
import stat

import pytest
from support.certificates import Authority
from support.cookbook import Kitchen, blocks, section_of
from support.doctor import examine
from support.proc import wait_until
from support.renewals import ADMIN, PostgresLogin, RedisLogin, new_password


@pytest.mark.parametrize("number, kind", enumerate(["postgres", "redis", "postgres", "redis"]),
                         ids=["rds", "elasticache", "azure-postgres", "azure-redis"])
def test_a_job_outlives_its_tokens_and_a_failed_renewal(make_klock, make_postgres, make_redis, tmp_path, number, kind):
    script, unit, timer, settings, others = blocks("A token as the password")
    service = section_of(unit, "Service")
    program, path, *of_rds = shlex.split(service["ExecStart"])
    assert path == f"/run/{service['RuntimeDirectory']}/password" and service["RuntimeDirectoryPreserve"] == "yes"
    assert section_of(timer, "Timer")["OnCalendar"] == "*:0/2", "more often than the five minutes of Azure"
    tool = [of_rds, *map(shlex.split, re.findall(r"^[^#].*", others.replace("\\\n", " "), re.M))][number]

    file, issued, authority = tmp_path / "password", tmp_path / "issued", Authority(tmp_path / "authority")
    certificate = authority.sign("server")
    if kind == "postgres":
        server = make_postgres(tls=certificate, hba=["hostssl app all 127.0.0.1/32 scram-sha-256"])
        login = PostgresLogin(issued, server)
        settings = settings.replace("batch@db.example.com", f"{login.user}@127.0.0.1:{server.port}")
    else:
        server = make_redis("--requirepass", ADMIN, tls=authority.options("server"))
        login = RedisLogin(issued, [server])
        settings = re.sub('postgres://[^"]*', server.tls_url.replace("//", f"//{login.user}@"), settings)
    config = tmp_path / "klock.toml"
    config.write_text(settings.replace(path, str(file)).replace("/etc/klock/rds-ca.pem", str(authority.ca)))
    kitchen = Kitchen(make_klock(), tmp_path / "kitchen")
    kitchen.klock.env["KLOCK_CONFIG"] = str(config)
    kitchen.program("renew-token", script)

    def fire(tool_does):
        kitchen.program(tool[0], tool_does)
        return kitchen.run(program.removeprefix("/usr/local/bin/"), str(file), *tool).status

    assert kitchen.shell("klock doctor").status == 78
    assert fire(f"cat {issued}") == 0 and stat.S_IMODE(file.stat().st_mode) == 0o640
    assert "password" not in examine(kitchen.klock)
    job = kitchen.klock.hold("n", "--ttl", "1m", command="until test -e go; do sleep 0.02; done")
    for expiries in 1, 2:
        token = new_password()
        assert fire(f"echo '{token}'") == 0
        assert [fire(fault) for fault in ("echo half; exit 3", "true", "echo")] == [3, 1, 1]
        login.accept(token)
        login.cut()
        wait_until(lambda count=expiries: login.refusals() == count, 30, "the old token is refused")
    kitchen.klock.let("go")
    assert (job.wait(), job.err) == (0, "") and kitchen.klock.is_free("n")
    assert not kitchen.left_out("A token as the password")
