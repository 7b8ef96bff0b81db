# SPDX-License-Identifier: MIT
"""The URLs that frameworks document, none of which may weaken TLS; and PGSSLMODE beside libpq's passwords."""
import pathlib

import pytest
from postgres import Postgres
from support.certificates import Authority
from support.ports import free_port

FINE = (0, "")


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls") / "authority")


@pytest.fixture(scope="module")
def server(authority):
    hba = ["local all all scram-sha-256", "host app app 127.0.0.1/32 scram-sha-256", "hostnossl app plain 127.0.0.1/32 scram-sha-256"]
    with Postgres({}, hba, {"app": "pw", "plain": "pw"}, authority.sign("server")) as made:
        yield made


@pytest.fixture
def says(make_klock):
    klock = make_klock()

    def log_in(url, **variables):
        done = klock.run("list", env={"KLOCK_URL": url, **variables})
        return done.status, done.err

    return log_in


def test_prismas_sslcert_is_the_authority(says, server, authority, tmp_path):
    stranger = Authority(tmp_path / "stranger")
    for more in {}, {"sslmode": "prefer"}, {"sslmode": "require", "sslaccept": "strict"}:
        assert says(server.url_of("app:pw", sslcert=authority.ca, **more)) == FINE
        assert says(server.url_of("app:pw", sslcert=stranger.ca, **more))[0] == 77
        assert says(server.url_of("plain:pw", sslcert=authority.ca, **more))[0] == 77
    assert says(server.url_of("app:pw", sslcert=stranger.ca, sslrootcert=authority.ca))[0] == 78


def test_jdbc(says, server):
    url = f"jdbc:postgresql://127.0.0.1:{server.port}/app?user=app&password=pw&stringtype=unspecified&"
    for binding in "channelBinding=require", "channel_binding=require&channelBinding=disable", "channelBinding=require&channel_binding=prefer":
        assert says(url + binding) == FINE
        assert "cannot bind" in says(url + binding + "&sslmode=disable")[1]


def test_djangos_socket_path(says, server):
    directory = server.directory / "project:region:instance"
    directory.symlink_to(".")
    assert says(f"postgres://app:pw@/{directory}/app?port={server.port}") == FINE


def test_sqlalchemys_hosts(says, server):
    up, down = f"host=127.0.0.1:{server.port}", f"host=127.0.0.1:{free_port()}"
    for hosts in up, f"{up}&{down}", f"{down}&{up}":
        assert says(f"postgresql+psycopg2://app:pw@/app?{hosts}") == FINE
    # The first host would refuse this login, so libpq's choice of the last one must stand.
    assert says(f"postgres://plain:pw@:{server.port}/postgres?host=127.0.0.1&host={server.directory}") == FINE


def test_celerys_ssl_cert_reqs(says, make_redis, authority):
    authority.sign("redis")
    redis = make_redis(tls=authority.options("redis"))
    for value in "required", "CERT_REQUIRED":
        assert says(f"{redis.tls_url}/0?ssl_cert_reqs={value}", KLOCK_TLS_CA=str(authority.ca)) == FINE
    assert says(f"{redis.tls_url}?ssl_cert_reqs=required")[0] == 77
    status, message = says(f"{redis.tls_url}?ssl_cert_reqs=none")
    assert status == 78 and "always verifies" in message
    assert says(f"{redis.url}?ssl_cert_reqs=required")[0] == 78


@pytest.mark.parametrize("source", ["PGPASSWORD", "HOME"])
def test_a_login_that_would_be_weaker_than_pgsslmode_is_refused(says, server, tmp_path, source):
    pathlib.Path(tmp_path, ".pgpass").write_text("*:*:*:*:pw\n")
    pathlib.Path(tmp_path, ".pgpass").chmod(0o600)
    password = {source: "pw" if source == "PGPASSWORD" else str(tmp_path)}
    for user, mode, cause in [("plain", "require", "pg_hba.conf"), ("app", "verify-full", "not signed by a trusted CA"),
                              ("app:pw", "verify-full", "not signed by a trusted CA")]:
        assert says(server.url_of(user), **password) == FINE
        status, message = says(server.url_of(user), PGSSLMODE=mode, **password)
        assert (status, message.count("\n")) == (77, 1) and cause in message
    assert says(server.url, PGSSLMODE="require", **password) == FINE
    for url in server.url_of(sslmode="require"), server.socket_url:
        assert says(url, PGSSLMODE="verify-full", **password) == FINE


def test_variables_for_tls_that_libpq_refuses_are_refused_unless_the_url_has_an_sslmode(says, server):
    for variables in {"PGSSLMODE": "verify_full"}, {"PGSSLMODE": "prefer", "PGSSLROOTCERT": "system"}:
        status, message = says(server.url_of("app:pw"), **variables)
        assert status == 78 and "PGSSLMODE" in message
        assert says(server.url_of("app:pw", sslmode="prefer"), **variables) == FINE
    status, message = says(server.url_of("app:pw"), PGSSLROOTCERT="system")
    assert status == 77 and "not signed by a trusted CA" in message
    assert says(server.url_of("app:pw"), PGSSLMODE="") == FINE
