# SPDX-License-Identifier: MIT
"""packaging/install-packages in a clean Debian root: it leaves no new service enabled, and the others as they are."""

import shutil

import pytest

from debian_root import DebianRoot
from packages import TOP


@pytest.fixture
def root():
    with DebianRoot() as clean:
        clean.share_network()
        clean.file("/packaging").mkdir()
        shutil.copy(TOP / "packaging/install-packages", clean.file("/packaging"))
        clean.file("/packaging/fetch-libpq").symlink_to("/bin/true")
        clean.file("/packaging/debian-packages").write_text("test redis-server\ntest postgresql\n")
        yield clean


def starts_of_clusters(root):
    return [path.read_text().split()[-1] for path in root.file("/etc/postgresql").glob("*/*/start.conf")]


def test_new_servers_are_disabled_even_after_their_upgrade(root):
    before = root.enabled_services()
    root.run("/packaging/install-packages", "test", timeout=900)
    assert root.file("/usr/bin/redis-server").exists() and starts_of_clusters(root) == ["auto"]
    assert root.enabled_services() == before
    assert not root.file("/usr/sbin/policy-rc.d").exists()
    root.run("apt-get", "-q", "-y", "reinstall", "redis-server", "postgresql-common", timeout=900)
    assert root.enabled_services() == before


def test_servers_that_were_there_stay_enabled_but_start_no_new_cluster(root):
    root.run("apt-get", "-q", "update", timeout=900)
    root.run("apt-get", "-q", "-y", "--no-install-recommends", "install", "postgresql-common", timeout=900)
    root.file("/etc/systemd/system/redis-server.service").write_text("[Service]\nExecStart=/opt/redis\n[Install]\nWantedBy=multi-user.target\n")
    root.run("systemctl", "--root=/", "enable", "redis-server.service")
    before = root.enabled_services()
    assert {"postgresql.service", "redis-server.service"} <= before
    root.run("/packaging/install-packages", "test", timeout=900)
    assert root.enabled_services() == before
    assert starts_of_clusters(root) == ["manual"]
