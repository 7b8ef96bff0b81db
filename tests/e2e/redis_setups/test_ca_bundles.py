# SPDX-License-Identifier: MIT
"""klock loads the system's bundle only if a hashed directory is not enough. It must trust what OpenSSL trusts with both."""
import datetime
import os
import pathlib
import subprocess

import pytest
from support.certificates import CONFIG, HERE, KEY, openssl

SYSTEM = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")

# name: (subject, key, issuer, hours until it expires). A root is its own issuer.
CERTIFICATES = {
    "root": ("Our Root", "root", "root", 24), "expired root": ("Our Root", "root", "expired root", -1),
    "namesake": ("Our Root", "other", "namesake", 24), "respelt root": ("OUR  root", "root", "respelt root", 24),
    "old root": ("Old Root", "old", "old root", 24), "expired old root": ("Old Root", "old", "expired old root", -1),
    "cross-signed": ("Our Root", "root", "old root", 24), "intermediate": ("Our Intermediate", "middle", "root", 24),
    "server": ("server", "server", "intermediate", 24)}

# What the server sends after its own certificate, what the bundle has besides the system's, and whether that is trusted.
CASES = {
    "intermediate": (["intermediate"], ["root"], True),
    "intermediate in the bundle": ([], ["intermediate", "root"], True),
    "intermediate missing": ([], ["root"], False),
    "removed": (["intermediate"], [], False),
    "removed, but sent": (["intermediate", "root"], [], False),
    "expired": (["intermediate"], ["expired root"], False),
    "renewed": (["intermediate"], ["expired root", "root"], True),
    "two roots of one name": (["intermediate"], ["namesake", "root"], True),
    "only the namesake": (["intermediate"], ["namesake"], False),
    "another spelling": (["intermediate"], ["respelt root"], True),
    "cross-signed": (["intermediate", "cross-signed"], ["old root"], True),
    "cross-signed in the bundle": ([], ["old root", "cross-signed", "intermediate"], True),
    "cross-signed by an expired root": (["intermediate", "cross-signed"], ["expired old root", "root"], True),
    "only the expired signer": (["intermediate", "cross-signed"], ["expired old root"], False)}


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """The directory with NAME.crt for each of CERTIFICATES, and KEY.key."""
    home = tmp_path_factory.mktemp("chains")
    (home / "index.txt").touch()
    (home / "ca.cnf").write_text(CONFIG.format(home), encoding="ascii")
    now = datetime.datetime.now(datetime.timezone.utc)
    for name, (subject, key, issuer, end) in CERTIFICATES.items():
        path = home / f"{key}.key"
        extensions = [f"subjectAltName={HERE}"] if name == "server" else ["basicConstraints=critical,CA:TRUE"]
        openssl("req", "-new", *(["-key", path] if path.exists() else [*KEY, "-keyout", path]), "-out", home / "csr",
                "-subj", f"/CN={subject}", "-addext", *extensions)
        signer = ["-selfsign"] if issuer == name else ["-cert", home / f"{issuer}.crt"]
        dates = [(now + datetime.timedelta(hours=hours)).strftime("%Y%m%d%H%M%SZ") for hours in (-48, end)]
        openssl("ca", "-batch", "-notext", "-config", home / "ca.cnf", *signer, "-keyfile", home / f"{CERTIFICATES[issuer][1]}.key",
                "-in", home / "csr", "-out", home / f"{name}.crt", "-startdate", dates[0], "-enddate", dates[1])
    return home


def joined(made, names):
    return "".join((made / f"{name}.crt").read_text() for name in names)


def klock_for(make_klock, make_redis, made, tmp_path, sent):
    (tmp_path / "chain.pem").write_text(joined(made, ["server", *sent]))
    options = ["--tls-cert-file", str(tmp_path / "chain.pem"), "--tls-key-file", str(made / "server.key"), "--tls-auth-clients", "no"]
    return make_klock(make_redis(tls=options).tls_url)


@pytest.mark.parametrize("case", CASES)
def test_a_large_bundle_is_trusted_as_openssl_trusts_it(make_klock, make_redis, made, tmp_path, case):
    sent, trusted, is_accepted = CASES[case]
    klock = klock_for(make_klock, make_redis, made, tmp_path, sent)
    bundle = tmp_path / "bundle.pem"
    bundle.write_text(SYSTEM.read_text() + joined(made, trusted))
    whole = subprocess.run(["openssl", "verify", "-CAfile", bundle, "-untrusted", tmp_path / "chain.pem", made / "server.crt"],
                           capture_output=True, check=False)
    assert (whole.returncode == 0) == is_accepted, whole.stderr
    for variable in "SSL_CERT_FILE", "KLOCK_TLS_CA":
        done = klock.run("run", "n", "true", env={variable: str(bundle)})
        assert done.status == (0 if is_accepted else 77), done.err


def hashed_directory(made, tmp_path, name):
    (tmp_path / "certs").mkdir()
    (tmp_path / "certs/own.pem").write_text(joined(made, [name]))
    openssl("rehash", tmp_path / "certs")
    return str(tmp_path / "certs")


def test_the_bundle_is_not_opened_if_a_hashed_directory_has_the_authority(make_klock, make_redis, made, tmp_path):
    klock = klock_for(make_klock, make_redis, made, tmp_path, ["intermediate"])
    os.mkfifo(tmp_path / "bundle.pem")  # Opening it would block.
    env = {"SSL_CERT_DIR": hashed_directory(made, tmp_path, "root"), "SSL_CERT_FILE": str(tmp_path / "bundle.pem")}
    assert klock.run("run", "n", "true", env=env).status == 0


@pytest.mark.parametrize("stale", ["expired root", "namesake"])
def test_a_stale_authority_in_a_hashed_directory_does_not_hide_that_of_the_bundle(make_klock, make_redis, made, tmp_path, stale):
    klock = klock_for(make_klock, make_redis, made, tmp_path, ["intermediate"])
    env = {"SSL_CERT_DIR": hashed_directory(made, tmp_path, stale)}
    assert klock.run("run", "n", "true", env=env).status == 77
    done = klock.run("run", "n", "true", env={**env, "SSL_CERT_FILE": str(made / "root.crt")})
    assert (done.status, done.err) == (0, "")


def test_a_named_certificate_in_a_large_bundle_needs_no_root(make_klock, make_redis, made, tmp_path):
    klock = klock_for(make_klock, make_redis, made, tmp_path, [])
    bundle = tmp_path / "bundle.pem"
    for name in "server", "intermediate":
        bundle.write_text(SYSTEM.read_text() + joined(made, [name]))
        assert klock.run("run", "--tls-ca", str(bundle), "n", "true").status == 0
        assert klock.run("run", "n", "true", env={"SSL_CERT_FILE": str(bundle)}).status == 77


@pytest.mark.parametrize("change, status", [
    (lambda text: text.replace("\n", "\r\n"), 0), (lambda text: "# Our Root\n" + text, 0), (lambda text: text.rstrip(), 0),
    (lambda text: "".join(f"#{line}\n" for line in text.splitlines()), 77), (lambda text: text[:200], 78),
    (lambda text: text[:100] + "!" + text[101:], 78)])
def test_a_large_bundle_as_people_save_it(make_klock, make_redis, made, tmp_path, change, status):
    klock = klock_for(make_klock, make_redis, made, tmp_path, ["intermediate"])
    (tmp_path / "bundle.pem").write_bytes((SYSTEM.read_text() + change(joined(made, ["root"]))).encode())
    assert klock.run("run", "--tls-ca", str(tmp_path / "bundle.pem"), "n", "true").status == status
