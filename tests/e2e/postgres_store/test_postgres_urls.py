# SPDX-License-Identifier: MIT
"""PostgreSQL's URLs as people paste them, the job's PG* variables, and what klock says about a wrong server."""
import pytest
from postgres import Postgres
from support.ports import free_port
from support.servers import FalseServer


@pytest.fixture(scope="module")
def server():
    with Postgres() as made:
        made.psql("CREATE DATABASE latin OWNER app ENCODING 'LATIN1' TEMPLATE template0")
        yield made


def test_every_form_names_the_same_lock(server, make_klock):
    klock = make_klock(server.url)
    klock.hold("forms")
    place, socket = f"127.0.0.1:{server.port}", str(server.directory).replace("/", "%2F")
    for url in (f"postgresql://app@localhost:{server.port}/app", f"postgresql+psycopg2://app@{place}/app", f"postgres://app@{place}",
                f"jdbc:postgresql://{place}/app?user=app", server.socket_url, f"postgres://app@{socket}:{server.port}/app",
                f"postgres://app@127.0.0.1:{free_port()},{place}/app?target_session_attrs=read-write",
                f"postgres://app@not.looked.up.test:{server.port}/app?hostaddr=127.0.0.1",
                server.url_of(schema="public", pgbouncer="true", connection_limit=1, application_name="web", sslnegotiation="direct")):
        done = klock.run("run", "-n", "forms", "true", env={"KLOCK_URL": url})
        assert done.status == 75, (url, done.err)


def test_the_variables_of_the_job_reach_the_job_and_not_klock(server, make_klock):
    variables = {"PGHOST": "/nowhere", "PGHOSTADDR": "127.0.0.2", "PGPORT": "1", "PGDATABASE": "other", "PGUSER": "other",
                 "PGOPTIONS": "-c default_transaction_read_only=on", "PGSSLMODE": "require", "PGCHANNELBINDING": "require",
                 "PGTARGETSESSIONATTRS": "standby", "PGSERVICE": "missing", "PGTZ": "Nowhere/Land", "PGCLIENTENCODING": "none"}
    done = make_klock(server.url_of(database="", sslmode="prefer")).run("run", "variables", "env", env=variables)
    assert (done.status, done.err) == (0, "")
    assert {f"{name}={value}" for name, value in variables.items()} <= set(done.out.splitlines())


def test_a_wrong_parameter_is_refused_by_name(server, make_klock):
    done = make_klock(server.url_of("app:s3kr1t", ssl_mode="require")).run("run", "n", "true")
    assert done.status == 78 and "unknown parameter 'ssl_mode'" in done.err and "did you mean sslmode?" in done.err
    assert "s3kr1t" not in done.err


@pytest.mark.parametrize("url", ["postgres://app:s3kr1t@127.0.0.1:{}/app", "postgres://app@127.0.0.1:{}/app?password=s3kr1t"])
def test_the_password_is_neither_shown_nor_passed_on(server, make_klock, tmp_path, url):
    url, klock = url.format(server.port), make_klock()
    refused = klock.run("run", "--url", url, "n", "true")
    assert refused.status == 64 and "a password on the command line" in refused.err and "s3kr1t" not in refused.err
    (tmp_path / "klock.toml").write_text(f'url = "{url}"\n')
    done = klock.run("run", "-v", "--config", str(tmp_path / "klock.toml"), "secret", "--", "sh", "-c", f"env; {klock.path} check secret")
    assert done.status == 0 and "KLOCK_HELD" in done.out and "***" in done.err
    assert "s3kr1t" not in done.out + done.err


def test_no_encoding_changes_a_name_or_a_message(server, make_klock, make_pgbouncer):
    klock = make_klock(server.url_of(database="latin"))
    klock.hold("€-été", "-m", "日本語")
    pooled = make_klock(make_pgbouncer(server).url_of(database="latin"))
    assert "日本語" in pooled.run("status", "€-été").out
    assert pooled.run("run", "-n", "€-été", "true").status == 75


def test_only_a_server_that_does_not_answer_is_unavailable(server, make_klock, redis):
    def web(connection):
        connection.recv(100)
        connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    def outcome(url, *options):
        done = make_klock(url).run("run", "--if-unavailable", "run", *options, "n", "echo", "ran")
        return done.status, done.out, done.err

    with FalseServer(web) as other:
        status, out, err = outcome(f"postgres://app@127.0.0.1:{other.port}/app")
    assert (status, out) == (69, "") and "does not speak the PostgreSQL protocol but HTTP" in err
    status, out, err = outcome(f"postgres://app@127.0.0.1:{redis.port}/app", "--store-timeout", "2s")
    assert (status, out) == (69, "") and "but Redis" in err and "use redis://" in err
    status, out, err = outcome(server.url_of(sslmode="require"))
    assert (status, out) == (69, "") and "does not offer TLS" in err
    status, out, err = outcome(server.url_of(database="other"))
    assert (status, out) == (77, "") and "no such database" in err
    status, out, err = outcome(f"postgres://app@127.0.0.1:{free_port()}/app")
    assert (status, out) == (0, "ran\n") and "cannot connect: Connection refused" in err


def test_a_full_server_is_not_unavailable(server, make_klock):
    server.psql("CREATE ROLE limited LOGIN CONNECTION LIMIT 0")
    done = make_klock(server.url_of("limited")).run("run", "--if-unavailable", "run", "--store-timeout", "1s", "n", "echo", "ran")
    assert (done.status, done.out) == (69, "") and "too many connections" in done.err


def test_a_pooler_that_keeps_the_login_waiting_is_not_unavailable(server, make_pgbouncer, make_klock):
    server.psql("CREATE ROLE pooled LOGIN CONNECTION LIMIT 0")
    pooler = make_pgbouncer(server, {"server_login_retry": 100}, {"pooled": "pw"})
    klock = make_klock(pooler.url_of("pooled:pw"))
    for _ in range(2):  # only the first client hears why the server has refused
        done = klock.run("run", "--if-unavailable", "run", "--store-timeout", "1s", "n", "echo", "ran")
        assert (done.status, done.out) == (69, "")
