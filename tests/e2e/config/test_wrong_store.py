# SPDX-License-Identifier: MIT
"""klock does not lock this host if it can see that a server was meant. test_sudo.py has the cases of sudo."""
import json

import pytest
from support import shells

USUAL = 'mkdir -p $HOME/.config/klock; unset XDG_CONFIG_HOME; echo "{}" >$HOME/.config/klock/klock.toml; : >other.toml; '
URL = USUAL.format("url = 'unix:///no.sock'")
PREFIX = USUAL.format("prefix = 'app:'")
# Each case: a script whose last words start klock, a part of the message, and the option that states the intention.
CASES = [
    ("KLOCK_URL= klock", "KLOCK_URL is empty", "--url local:"),
    (URL + "klock --config other.toml", "other.toml replaces it", "--url local:"),
    (URL + "KLOCK_CONFIG=other.toml klock", "other.toml replaces it", "--url local:"),
    (URL + "XDG_CONFIG_HOME=/nonexistent klock", "XDG_CONFIG_HOME", "--url local:"),
    (URL + "mkdir -p x/klock; : >x/klock/klock.toml; XDG_CONFIG_HOME=$PWD/x klock", "XDG_CONFIG_HOME", "--url local:"),
    (PREFIX + "klock --config other.toml", "sets the prefix", "--prefix klock:"),
    (PREFIX + "KLOCK_URL=local: XDG_CONFIG_HOME=/nonexistent klock", "sets the prefix", "--prefix klock:"),
    ("klock --config <(false)", "empty pipe", "--url local:"),
    ("mkdir -p etc/klock; chmod 0 etc/klock; mount --bind etc /etc; klock", "/etc/klock", "--url local:"),
    ("KLOCK_PASSWORD_FILE=/dev/null klock", "a password file", "--url local:"),
    ("KLOCK_SENTINEL_PASSWORD_FILE=/dev/null klock", "a password file", "--url local:"),
    ("KLOCK_TLS_SERVER_NAME=db klock", "TLS or Sentinel", "--url local:"),
    ("klock --sentinel-user ann", "TLS or Sentinel", "--url local:"),
    ("KLOCK_PREFIX='\"app:\"' klock", "begins with a quote", "--prefix app:"),
    ("KLOCK_URL='local:/var/lib/locks # ours' klock", "contains a comment", "--url local:"),
]


@pytest.mark.every_case
@pytest.mark.parametrize("start, message, statement", CASES)
def test_a_lost_setting_is_refused_until_an_option_states_the_intention(host, start, message, statement):
    refused = shells.run(host.root, f"{start} run n echo ran")
    assert (refused.status, refused.out, refused.err.count("\n")) == (78, "", 1) and message in refused.err
    doctor = shells.run(host.root, f"{start} doctor --json")
    assert doctor.status == 2 and any(message in str(finding) and finding["severity"] == "danger" for finding in json.loads(doctor.out))
    stated = shells.run(host.root, f"{start} run {statement} n echo ran")
    assert (stated.status, stated.out) == (0, "ran\n")


@pytest.mark.every_case
@pytest.mark.parametrize("words", ["status n", "list", "jobs", "log", "stats", "watch --once", "wait n", "once show n k", "pause --for 1h n",
                                   "resume n", "force-release -y n", "acquire n", "release --token 0 n", "each n true", "flock f true"])
def test_every_subcommand_is_refused(host, words):
    done = host.root.run(*words.split(), env={"KLOCK_URL": ""})
    assert done.status == 78 and "KLOCK_URL is empty" in done.err


@pytest.mark.every_case
@pytest.mark.parametrize("script", [
    URL + "klock run --config /dev/null n echo ran",
    URL + "KLOCK_URL=local: klock run --config other.toml n echo ran",
    USUAL.format("url = 'local:'") + "KLOCK_URL= klock run n echo ran",
    USUAL.format("url = 'local:'") + "klock run --config other.toml n echo ran",
    USUAL.format("ttl = '5m'") + "XDG_CONFIG_HOME=/nonexistent klock run n echo ran",
    "KLOCK_URL= klock run --url local: n klock run n echo ran",
    "KLOCK_URL= klock run --url local:/var/lib/locks n klock run n echo ran",
    'export KLOCK_URL=; eval "$(klock acquire --url local: n)"; klock check n && klock release n && echo ran'])
def test_a_line_that_has_lost_nothing_runs_silently(host, script):
    done = shells.run(host.root, script)
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


def test_a_nested_run_of_another_lock_inherits_nothing_and_is_refused(host):
    assert shells.run(host.root, "KLOCK_URL= klock run --url local: n klock run m true").status == 78


def test_a_postgres_url_without_user_and_database_is_refused_even_as_an_option(make_klock, postgres):
    klock = make_klock()
    done = klock.run("run", "--url", f"postgres://127.0.0.1:{postgres.port}", "n", "echo", "ran")
    assert (done.status, done.out) == (78, "") and "neither a user nor a database" in done.err
    assert klock.run("doctor", "--url", f"postgres://127.0.0.1:{postgres.port}").status == 2


def test_a_setting_for_tls_is_refused_beside_a_url_without_tls_from_the_same_source(on_redis, redis, tmp_path):
    (tmp_path / "ca.toml").write_text('tls-ca = "/etc/ssl/certs"\n')
    before = redis.client().info()["total_connections_received"]
    done = on_redis.run("run", "n", "echo", "ran", env={"KLOCK_TLS_CA": "/etc/ssl/certs"})
    assert (done.status, done.out) == (78, "") and "rediss://" in done.err
    assert redis.client().info()["total_connections_received"] == before + 1
    for words, env in (["--config", tmp_path / "ca.toml"], {}), ([], {"KLOCK_TLS_CA": "/etc/ssl/certs", "KLOCK_URL": redis.unix_url}):
        done = on_redis.run("run", *words, "n", "true", env=env)
        assert (done.status, done.err) == (0, "")
