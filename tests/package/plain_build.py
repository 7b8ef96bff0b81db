# SPDX-License-Identifier: MIT
"""The ordinary CMake build, with each file compiled alone: once installed, it takes a lock on every kind of store."""

import contextlib
import os
import pathlib
import re
import sys
import tempfile

from packages import TOP, said_by

sys.path.insert(0, str(TOP / "tests/e2e"))
sys.path.insert(0, str(TOP / "tests/support"))
from postgres import Postgres  # noqa: E402
from support.servers import RedisServer  # noqa: E402

BUILD = TOP / "build/plain"
# klock itself reads the password, and no parameter of libpq overrides the others.
OBEYED = {b"PGPASSWORD", b"PGSERVICE", b"PGTZ", b"PGDATESTYLE", b"PGGEQO"}


def install(prefix):
    # Optimising would take much of the time.
    said_by("cmake", "-B", BUILD, "-G", "Unix Makefiles", "-DCMAKE_UNITY_BUILD=OFF", "-DCMAKE_CXX_FLAGS=-O0",
            "-DCMAKE_DISABLE_FIND_PACKAGE_GTest=ON")
    said_by("cmake", "--build", BUILD, "--parallel", str(len(os.sched_getaffinity(0))), timeout=3400)
    said_by("ctest", "--test-dir", BUILD, "--no-tests=error", "--output-on-failure")
    said_by("cmake", "--install", BUILD, "--prefix", prefix)
    assert (prefix / "share/man/man1/klock.1.gz").exists()
    return prefix / "bin/klock"


def check_link(klock):
    command = (BUILD / "src/CMakeFiles/klock.dir/link.txt").read_text()
    assert not re.search(r"--wrap|-static|-no-pie|--gc-sections|,-T", command), command
    dynamic = said_by("readelf", "--dynamic", klock)
    assert {"hiredis", "md", "pq", "ssl", "stdc++", "utf8proc", "xxhash"} <= set(re.findall(r"\[lib(.+)\.so", dynamic)), dynamic
    assert "PATH" not in dynamic, dynamic


def check_lock(klock, url):
    """The command runs, and meanwhile the store shows the hold to another process."""
    said = said_by("env", "-i", "-C", "/", klock, "run", "--url", url, "job", "--", klock, "status", "--url", url, "job")
    assert said.startswith("job: held, exclusive"), said
    said_by("env", "-i", klock, "run", "-n", "--url", url, "job", "--", "true")


@contextlib.contextmanager
def redis_url(directory):
    server = RedisServer(directory)
    try:
        yield server.url
    finally:
        server.kill()


def check_variables_are_ignored(klock, url):
    """With the system's libpq, and with version 18 if tests/fetch-servers has it, the job's PG* variables change no login."""
    libraries = [*pathlib.Path("/usr/lib").glob("*/libpq.so.5"), *TOP.glob("build/servers/postgres-18/root/lib/libpq.so.5")]
    for library in libraries:
        names = set(re.findall(rb"\0(PG[A-Z]+)(?=\0)", library.read_bytes())) - OBEYED
        assert b"PGSSLMODE" in names, names
        variables = [name.decode() + "=nonsense" for name in names]
        said_by("env", "-i", f"LD_LIBRARY_PATH={library.parent}", *variables, klock, "run", "--url", url, "job", "--", "/bin/true")
    assert libraries


def main():
    with tempfile.TemporaryDirectory() as name:
        klock = install(pathlib.Path(name) / "prefix")
        check_link(klock)
        check_lock(klock, f"local:{name}")
        with redis_url(name) as url:
            check_lock(klock, url)
        with Postgres(roles={"app": "secret"}, hba=["host app app 127.0.0.1/32 scram-sha-256"]) as database:
            url = database.url_of(passfile=password_file(pathlib.Path(name)))
            check_lock(klock, url)
            check_variables_are_ignored(klock, url + "&sslmode=prefer")  # without an sslmode, klock itself reads PGSSLMODE


def password_file(directory):
    path = directory / "pgpass"
    path.touch(0o600)
    path.write_text("*:*:*:app:secret\n")
    return path


if __name__ == "__main__":
    main()
