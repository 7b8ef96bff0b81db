# SPDX-License-Identifier: MIT
"""A wrong URL or klock.toml: the message says what is right, and shows no password."""
import pytest
from support.servers import FalseServer


@pytest.fixture(scope="module")
def listener():
    with FalseServer() as server:
        yield server


def check(done, text):
    assert done.status == 78 and text in done.err and done.err.count("\n") == 1, done.err
    assert "s3" not in done.err.rpartition("klock.toml:")[2]


@pytest.mark.parametrize("url, text", [
    ("redis:{h}", "redis://HOST"), ("redis//{h}", "'://'"), ("redis::s3cret@{h}", "redis://HOST"), ("{h}", "redis://HOST"),
    ("tcp://{h}", "redis://HOST"), ("tls://{h}", "rediss://HOST"), ("redis+sentinel://{h}", "/MASTER"),
    ("unix:{path}", "unix:///PATH"), ("redis://{path}", "unix:///PATH"), ("{path}", "local:/DIR"), ("local{path}", "':'"),
    ("redis://{h}?db=2", "redis://HOST/2"), ("rediss://:s3cret@{h}?db=2", "rediss://HOST/2"),
    ("redis://{h}?DB=3", "redis://HOST/3"), ("redis://{h}?socket_timeout=5&db=3&protocol=2", "redis://HOST/3"),
    ("redis://{h}?Password=s3cret", "password-file"), ("redis-sentinel://{h}/m?sentinelPassword=s3cret", "KLOCK_SENTINEL_PASSWORD_FILE"),
    ("redis://{h}?password=s3cret", "password-file"), ("redis://{h}?ssl=true", "rediss://"),
    ("redis-sentinel://{h}?sentinelMasterId=m", "HOST/MASTER"), ("redis-sentinel://{h}/0#m", "HOST/MASTER"),
    ("\u201credis://{h}\u201d", "typographic quote"), ("redis://{h}\u00a0", "no-break space"),
    ("VALKEY://:s3cret@{h}/x", "/DB"), ("unix://u:s3cret@host{path}", "absolute"),
    ("redis://{h},{h}", "redis-cluster://"), ('"redis://{h}"', "quote"), ("redis://{h} -a s3cret", "HOST[:PORT]")])
def test_url(on_local, listener, tmp_path, url, text):
    check(on_local.run("list", env={"KLOCK_URL": url.format(h=f"127.0.0.1:{listener.port}", path=tmp_path)}), text)


@pytest.mark.parametrize("line, text", [
    ("url = redis://h/2", 'quotes: url = "redis://h/2"'), ("url=redis://:s3cret@h", 'url = "redis://:***@h"'),
    ("ttl = 30s", 'ttl = "30s"'), ("on-lost = warn", 'on-lost = "warn"'), ("tree = yes", "true or false"),
    ("password-file = /x", "quotes"), ("url: redis://:s3cret@h", 'key = "value"'), ("s3cret==", 'key = "value"'),
    ("export KLOCK_URL=redis://h", "'url'"), ("password = ts3cret", "password-file"),
    ('password = "s3cret"', "password-file"), ('host = "h"', "url = "), ("timeout = 5", "'wait'"), ("wiat = 5", "'wait'"),
    ("[klock]", "no [sections]"), ("slots = 2", "command line"), ("ttl = 1\nttl = 2", "redefine")])
def test_file(on_local, tmp_path, line, text):
    file = tmp_path / "klock.toml"
    file.write_text(f"# first line\n{line}\n")
    check(on_local.run("list", "--config", file), text)
