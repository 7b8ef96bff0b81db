# SPDX-License-Identifier: MIT
"""Servers with TLS and a host name, as managed ones have."""

import contextlib
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "e2e"))
sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "support"))
from postgres import Postgres  # noqa: E402
from support.certificates import Authority  # noqa: E402
from support.servers import RedisServer  # noqa: E402

HOST = "redis.klock.test"
# A run and a shell's hold, in any POSIX shell. It prints RAN.
TRIAL = """klock run job -- echo ran && eval "$(klock acquire job)" && env -i "$(command -v klock)" status --url "$KLOCK_URL" job |
grep -q held && klock release job && klock wait -w 5 job && echo released"""
RAN = "ran\nreleased\n"


@contextlib.contextmanager
def tls_server():
    """Its URL, and the file with its authority."""
    with tempfile.TemporaryDirectory() as name:
        authority = Authority(pathlib.Path(name) / "authority")
        authority.sign("server", f"DNS:{HOST}")
        server = RedisServer(name, tls=authority.options())
        try:
            yield f"rediss://{HOST}:{server.tls_port}", authority.ca
        finally:
            server.kill()


@contextlib.contextmanager
def tls_postgres():
    """As tls_server(), with a PostgreSQL that wants a password."""
    with tempfile.TemporaryDirectory() as name:
        authority = Authority(pathlib.Path(name) / "authority")
        with Postgres(tls=authority.sign("server", f"DNS:{HOST}"), roles={"app": "secret"},
                      hba=["hostssl app app 127.0.0.1/32 scram-sha-256"]) as server:
            yield server.url_of(host=HOST, sslrootcert="system", channel_binding="require"), authority.ca
