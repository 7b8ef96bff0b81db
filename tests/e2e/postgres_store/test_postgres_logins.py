# SPDX-License-Identifier: MIT
"""Logging in to PostgreSQL: where the password comes from, TLS, and what klock says when it is refused."""
import os
import pathlib
import shutil
import subprocess

import pytest
from postgres import Postgres
from support.certificates import Authority
from support.mounts import after_mounts
from support.runner import NOBODY

PASSWORD = "it's a \\ s3kr1t"
IN_URL = "app:it's%20a%20%5C%20s3kr1t"
PUBLIC_AUTHORITIES = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls") / "authority")


@pytest.fixture(scope="module")
def stranger(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls") / "stranger")


@pytest.fixture(scope="module")
def server(authority):
    hba = ["hostssl app carl 127.0.0.1/32 cert", "host app kim 127.0.0.1/32 gss", "hostssl app tess 127.0.0.1/32 scram-sha-256",
           "host app app 127.0.0.1/32 scram-sha-256"]
    with Postgres({"log_connections": "on"}, hba, {name: PASSWORD for name in ("app", "carl", "kim", "tess")},
                  (*authority.sign("server", "DNS:localhost"), authority.ca)) as made:
        made.psql("GRANT app TO carl, tess")
        yield made


@pytest.fixture
def klock(make_klock, server):
    return make_klock(server.url)


def says(klock, url, *options, **variables):
    """The status of a command that only logs in and reads, and its message."""
    done = klock.run("list", *map(str, options), env={"KLOCK_URL": url, **variables})
    assert "s3kr1t" not in done.err
    return done.status, done.err


def refusal(klock, url, *options, status=77, **variables):
    got, message = says(klock, url, *options, **variables)
    assert got == status and message.count("\n") == 1, message
    return message


FINE = (0, "")


def test_the_sources_of_the_password_in_their_order(klock, server, tmp_path):
    right, wrong, config = tmp_path / "right", tmp_path / "wrong", tmp_path / "klock.toml"
    right.write_text(PASSWORD + "\n")
    wrong.write_text("wrong\n")
    passfile = pathlib.Path(klock.env["HOME"]) / ".pgpass"
    assert "the server wants a password" in refusal(klock, server.url, REDISCLI_AUTH=PASSWORD)
    passfile.write_text(f"127.0.0.1:{server.port}:app:app:" + PASSWORD.replace("\\", "\\\\") + "\n")
    passfile.chmod(0o644)
    assert "mode 0600" in refusal(klock, server.url)
    passfile.chmod(0o600)
    assert says(klock, server.url) == FINE
    assert "did not accept the user or the password" in refusal(klock, server.url, PGPASSWORD="wrong")
    line = passfile.read_text()
    passfile.write_text(line + "#" * 2**20)
    assert "larger than 1 MiB" in refusal(klock, server.url)
    passfile.write_text(line)
    for encoding in "utf-8-sig", "utf-16":
        passfile.write_text(line, encoding=encoding)
        assert "without a byte order mark" in refusal(klock, server.url)
    passfile.unlink()
    assert says(klock, server.url, PGPASSWORD=PASSWORD) == FINE
    config.write_text(f'password-file = "{right}"\n')
    assert says(klock, server.url, "--config", config, PGPASSWORD="wrong") == FINE
    config.write_text(f'password-file = "{wrong}"\n')
    assert says(klock, server.url, "--config", config, KLOCK_PASSWORD_FILE=str(right)) == FINE
    assert says(klock, server.url_of(IN_URL), KLOCK_PASSWORD_FILE=str(wrong)) == FINE


def test_a_password_file_is_only_for_its_own_url(klock, server, tmp_path):
    (tmp_path / "password").write_text(PASSWORD + "\n")
    config = tmp_path / "klock.toml"
    for meant, status in ((server.url, 0), (server.url_of(sslmode="require"), 77), (server.url_of(host="db.test"), 77),
                          (f"redis://127.0.0.1:{server.port}", 77)):
        config.write_text(f'url = "{meant}"\npassword-file = "password"\n')
        assert says(klock, server.url, "--config", config)[0] == status, meant


def test_a_refused_login_is_explained(klock, server, make_pgbouncer):
    assert "pg_hba.conf does not let us in" in refusal(klock, server.url_of("other"))
    assert "pg_hba.conf" in refusal(klock, server.url_of("tess", sslmode="disable"), PGPASSWORD=PASSWORD)
    # libpq tries with and without TLS, and pg_hba.conf refuses one of the two.
    for mode in "prefer", "allow":
        assert "the user or the password" in refusal(klock, server.url_of("tess", sslmode=mode), PGPASSWORD="wrong")
    assert "a kind of login that klock does not have" in refusal(klock, server.url_of("kim"))
    assert "cannot bind the login" in refusal(klock, server.url_of(IN_URL, sslmode="disable", channel_binding="require"))
    pooler = make_pgbouncer(server, users={"app": PASSWORD})
    assert says(klock, pooler.url_of(IN_URL)) == FINE
    assert "the user or the password" in refusal(klock, pooler.url, PGPASSWORD="wrong")


def test_sslmode_means_what_it_means_in_libpq(klock, server, authority, stranger):
    def url(host="localhost", **parameters):
        return server.url_of(IN_URL, host=host, **parameters)

    assert says(klock, url(sslmode="require", channel_binding="require")) == FINE
    assert says(klock, url(sslmode="verify-full", sslrootcert=authority.ca)) == FINE
    assert says(klock, url("127.0.0.1", sslmode="verify-ca", sslrootcert=authority.ca)) == FINE
    logins = server.log().count("connection authenticated")
    assert "is not for 127.0.0.1, but for localhost" in refusal(klock, url("127.0.0.1", sslmode="verify-full", sslrootcert=authority.ca))
    for mode in "require", "verify-ca", "verify-full":
        assert "not signed by a trusted CA" in refusal(klock, url(sslmode=mode, sslrootcert=stranger.ca))
    assert "not signed by a trusted CA" in refusal(klock, url(sslmode="verify-full"))
    assert server.log().count("connection authenticated") == logins > 0
    assert "needs the certificate of a CA" in refusal(klock, url(sslmode="verify-ca"), status=78)
    default = pathlib.Path(klock.env["HOME"]) / ".postgresql/root.crt"
    default.parent.mkdir()
    default.write_bytes(authority.ca.read_bytes())
    assert says(klock, url(sslmode="verify-full")) == FINE
    assert "not signed by a trusted CA" in refusal(klock, url(sslrootcert="system"))


def test_the_tls_options_verify_the_server(klock, server, authority, stranger, tmp_path):
    by_name, by_address = server.url_of(IN_URL, host="localhost"), server.url_of(IN_URL)
    bundle, directory = tmp_path / "bundle.pem", tmp_path / "hashed"
    bundle.write_bytes(PUBLIC_AUTHORITIES.read_bytes() + authority.ca.read_bytes())
    directory.mkdir()
    (directory / "own.pem").write_bytes(authority.ca.read_bytes())
    subprocess.run(["openssl", "rehash", directory], check=True)
    for trusted in authority.ca, bundle, directory:
        assert says(klock, by_name, "--tls-ca", trusted) == FINE
    assert says(klock, by_name + "?sslrootcert=system", SSL_CERT_FILE=str(bundle)) == FINE
    assert says(klock, by_address, "--tls-ca", authority.ca, "--tls-server-name", "localhost") == FINE
    assert "is not for 127.0.0.1" in refusal(klock, by_address, KLOCK_TLS_CA=str(authority.ca))
    for other in stranger.ca, PUBLIC_AUTHORITIES:
        assert "not signed by a trusted CA" in refusal(klock, by_name, "--tls-ca", other)
    assert "cannot read it" in refusal(klock, by_name, "--tls-ca", tmp_path / "missing", status=78)
    assert "is for a URL with TLS" in refusal(klock, by_name + "?sslmode=prefer", "--tls-ca", authority.ca, status=64)


def test_the_bundle_of_another_distribution_is_found(klock, server, authority, tmp_path):
    """Needs root."""
    bundle = tmp_path / "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
    bundle.parent.mkdir(parents=True)
    bundle.write_bytes(PUBLIC_AUTHORITIES.read_bytes() + authority.ca.read_bytes())
    (tmp_path / "etc/hosts").write_text("127.0.0.1 db.klock.test\n")
    klock.through = after_mounts(f"mount -t tmpfs none /usr/lib/ssl && mount --bind {tmp_path}/etc /etc")
    assert says(klock, server.url_of(IN_URL, host="db.klock.test", sslrootcert="system"), "--tls-server-name", "localhost") == FINE
    assert "the URL has no user" in refusal(klock, server.url_of(""), status=78)


def test_a_client_certificate(klock, server, authority, stranger):
    url, trust = server.url_of("carl", host="localhost"), ("--tls-ca", authority.ca)
    certificate, key = authority.sign("carl")
    assert says(klock, url, *trust, "--tls-cert", certificate, "--tls-key", key) == FINE
    assert says(klock, f"{url}?sslmode=require&sslcert={certificate}&sslkey={key}") == FINE
    assert "certificate from us" in refusal(klock, url, *trust)
    assert "cannot read it" in refusal(klock, url, *trust, "--tls-cert", "missing", "--tls-key", key, status=78)
    key.chmod(0o644)
    assert "tls-key cannot be used" in refusal(klock, url, *trust, "--tls-cert", certificate, "--tls-key", key, status=78)
    certificate, key = stranger.sign("carl")
    assert "does not accept our certificate" in refusal(klock, url, *trust, "--tls-cert", certificate, "--tls-key", key)


def test_the_advice_on_the_mode_of_a_key_is_whole_and_true(klock, server, authority, as_nobody):
    if os.geteuid() != 0:
        pytest.skip("needs root")
    secret = pathlib.Path(klock.directory, "secret" * 40)
    secret.mkdir()
    certificate, key = (shutil.copy(file, secret) for file in authority.sign("carl"))
    os.chown(key, 0, NOBODY)
    os.chmod(certificate, 0o644)
    env = {"KLOCK_URL": server.url_of("carl", sslmode="require", sslcert=certificate, sslkey=key)}
    os.chmod(key, 0o644)
    refused = as_nobody(klock, "list", env=env)
    assert refused.wait() == 78 and "(0640) or less if owned by root (postgres://" in refused.err
    os.chmod(key, 0o640)
    accepted = as_nobody(klock, "list", env=env)
    assert (accepted.wait(), accepted.err) == FINE


def test_a_keeper_logs_in_again_from_another_directory(klock, server, authority):
    (pathlib.Path(klock.directory) / "ca.crt").write_bytes(authority.ca.read_bytes())
    url = server.url_of(IN_URL, host="localhost", sslmode="verify-full", sslrootcert="ca.crt")
    script = klock.start_program("sh", "-c", f'eval "$({klock.path} acquire kept)" && {klock.path} check kept', env={"KLOCK_URL": url})
    assert (script.wait(), script.err) == (0, "")
    assert klock.run("wait", "-w", "5", "kept", env={"KLOCK_URL": url}).status == 0
    assert "could not receive data" not in server.log()
