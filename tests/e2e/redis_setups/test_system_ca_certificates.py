# SPDX-License-Identifier: MIT
"""The system's authorities are found where each distribution has them. Needs root."""
import subprocess

import pytest
from support.certificates import Authority
from support.mounts import after_mounts

BUNDLES = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
           "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/pki/tls/cacert.pem", "/etc/ssl/cert.pem"]
DIRECTORIES = ["/etc/ssl/certs", "/etc/pki/tls/certs"]


@pytest.fixture
def system_with(make_klock, make_redis, tmp_path):
    """system_with(path) is a klock that has the server's authority there, nothing else in /etc, and no /usr/lib/ssl."""
    authority = Authority(tmp_path / "authority")
    authority.sign("server")
    server = make_redis(tls=authority.options())

    def make(path):
        place = tmp_path / path.lstrip("/")
        place.parent.mkdir(parents=True)
        place.write_bytes(authority.ca.read_bytes())
        if place.name == "own.pem":
            subprocess.run(["openssl", "rehash", place.parent], check=True)
        klock = make_klock(server.tls_url)
        klock.through = after_mounts(f"mount -t tmpfs none /usr/lib/ssl && mount --bind {tmp_path}/etc /etc")
        return klock

    return make


@pytest.mark.parametrize("path", BUNDLES + [f"{directory}/own.pem" for directory in DIRECTORIES])
def test_the_system_certificates_are_found(system_with, path):
    done = system_with(path).run("run", "n", "echo", "ran")
    assert (done.status, done.out, done.err) == (0, "ran\n", "")


def test_an_empty_variable_is_no_choice(system_with):
    assert system_with(BUNDLES[0]).run("run", "n", "true", env={"SSL_CERT_FILE": "", "SSL_CERT_DIR": ""}).status == 0


@pytest.mark.parametrize("name", ["cert.pem", "certs/own.pem"])
def test_an_empty_variable_leaves_openssls_own_places(system_with, tmp_path, name):
    klock = system_with(f"/etc/openssl/{name}")
    klock.through = after_mounts(f"mount --bind {tmp_path}/etc/openssl /usr/lib/ssl && mount --bind {tmp_path}/etc /etc")
    assert klock.run("run", "n", "true", env={"SSL_CERT_FILE": "", "SSL_CERT_DIR": ""}).status == 0


def test_a_dot_at_the_end_of_the_name_is_in_no_certificate(system_with):
    assert system_with(BUNDLES[0]).run("run", "--tls-server-name", "localhost.", "n", "true").status == 0


def test_other_places_do_not_count(system_with):
    done = system_with("/etc/ssl/other.pem").run("run", "n", "true")
    assert done.status == 77 and "ca-certificates" in done.err


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "SSL_CERT_DIR", "KLOCK_TLS_CA"])
def test_a_choice_takes_their_place(system_with, tmp_path, variable):
    other = Authority(tmp_path / "other")
    done = system_with(BUNDLES[1]).run("run", "n", "true", env={variable: str(other.ca)})
    assert done.status == 77 and "not signed by a trusted CA" in done.err
