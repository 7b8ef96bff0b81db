# SPDX-License-Identifier: MIT
"""The set-ups that users have, and their floors: a server with TLS, a host name that needs a lookup, and PostgreSQL."""
import contextlib
import pathlib
import ssl
import subprocess
import tempfile
from collections.abc import Iterator

from postgres import Postgres
from support.certificates import Authority, openssl
from support.servers import RedisServer
from tools import HERE, Bench


def name_of_loopback() -> str | None:
    """A name for 127.0.0.1 in /etc/hosts. klock knows "localhost" without a lookup, so that name does not count."""
    lines = (line.partition("#")[0].split() for line in pathlib.Path("/etc/hosts").read_text(encoding="utf-8").splitlines())
    return next((name for words in lines if words[:1] == ["127.0.0.1"] for name in words[1:] if name != "localhost"), None)


@contextlib.contextmanager
def tls_server(bench: Bench) -> Iterator[tuple[RedisServer, str]]:
    """A server with TLS, and the file of its authority. Meanwhile the system's authorities include that authority."""
    place = pathlib.Path(tempfile.mkdtemp(dir=bench.directory)) / "tls"
    authority = Authority(place)
    authority.sign("server")
    bundle = place / "system.pem"
    bundle.write_bytes(pathlib.Path(ssl.get_default_verify_paths().cafile).read_bytes() + authority.ca.read_bytes())
    # As after update-ca-certificates, the authority is both in the bundle and in a hashed directory.
    (place / "certs").mkdir()
    (place / "certs/own.pem").write_bytes(authority.ca.read_bytes())
    openssl("rehash", place / "certs")
    server = RedisServer(place, tls=authority.options())
    bench.env.update(SSL_CERT_FILE=str(bundle), SSL_CERT_DIR=f"{place}/certs:{ssl.get_default_verify_paths().capath}")
    try:
        yield server, str(authority.ca)
    finally:
        del bench.env["SSL_CERT_FILE"], bench.env["SSL_CERT_DIR"]
        server.kill()


@contextlib.contextmanager
def postgres_server(bench: Bench, **settings: int) -> Iterator[Postgres]:
    """A server that flushes its commits, as etcd does, and has the floors' tables. Meanwhile its password is set."""
    with Postgres({"fsync": "on", **settings}, hba=["local all all trust", "host all app 127.0.0.1/32 scram-sha-256"],
                  roles={"app": "bench"}) as server:
        server.psql("CREATE TABLE floor (name text PRIMARY KEY, token text, ends timestamptz)",
                    "CREATE TABLE floor_queue (ticket bigserial PRIMARY KEY, holds boolean)", user="app")
        bench.env["PGPASSWORD"] = "bench"
        try:
            yield server
        finally:
            del bench.env["PGPASSWORD"]


def logins(database: Postgres) -> int:
    """Of klock's role so far. The server needs log_connections."""
    return database.log().count("connection authorized: user=app")


def build_floor(bench: Bench, name: str, *options: str) -> str:
    floor = str(bench.directory / name)
    # The output is hidden, because the linker warns about name lookups in a static program, which a floor does not make.
    built = subprocess.run(["cc", "-O2", "-static", "-o", floor, HERE / f"{name}.c", *options, "-lssl", "-lcrypto"],
                           capture_output=True, text=True, check=False)
    assert built.returncode == 0, built.stderr
    return floor


def tls_floor(bench: Bench) -> str:
    return build_floor(bench, "tls_floor")


def postgres_floor(bench: Bench, name: str) -> str:
    """It takes libpq's archives from where the release takes them (src/cmake/Libpq.cmake)."""
    places = [HERE / "../../build/libpq", *pathlib.Path("/usr/lib/postgresql").glob("*/lib")]
    # Debian has no static Kerberos, and this login calls neither that nor LDAP.
    return build_floor(bench, name, *bench.output("pkg-config", "--cflags", "libpq").split(), *(f"-L{place}" for place in places),
                       "-lpq", "-lpgcommon_shlib", "-lpgport_shlib", "-Wl,--unresolved-symbols=ignore-all")
