# SPDX-License-Identifier: MIT
"""klock under sudo refuses to run when it lacks the settings of sudo's caller."""
import pytest

# Like sudo, it stays as the parent, and gives its command a new environment.
SUDO = '#!/bin/sh\nenv -u KLOCK_URL -u KLOCK_PREFIX -u KLOCK_CONFIG SUDO_UID=4711 "$@"\nexit $?\n'
URL = "redis://:secret@127.0.0.1:1"


@pytest.fixture
def sudo(host):
    (host.work / "sudo").write_text(SUDO)
    (host.work / "sudo").chmod(0o755)
    (host.work / "server.toml").write_text(f'url = "{URL}"\n')

    def run(*options, env=None):
        """Returns the refusal, or "" if the command has run."""
        done = host.root.start_program("sudo", "klock", "run", *options, "n", "echo", "ran", env=env)
        assert (done.wait(), done.out) == ((78, "") if done.err else (0, "ran\n")) and "secret" not in done.err
        return done.err

    return run


@pytest.mark.parametrize("variable, value, harmless", [("KLOCK_URL", URL, "local:"), ("KLOCK_PREFIX", "app:", "klock:"),
                                                       ("KLOCK_CONFIG", "server.toml", "/dev/null")])
def test_a_dropped_variable_is_refused_by_name(sudo, variable, value, harmless):
    assert f"sudo has dropped {variable}" in sudo(env={variable: value})
    assert (sudo(env={variable: harmless}), sudo("--url", "local:", env={variable: value})) == ("", "")


def test_a_skipped_file_of_the_caller_is_refused_by_name(host, sudo):
    (host.work / "passwd").write_text("root:x:0:0::/var/lib/work/home0:\nann:x:4711:4711::/var/lib/work/ann:\n")
    assert host.root.start_program("mount", "--bind", "passwd", "/etc/passwd").wait() == 0
    assert sudo() == ""
    (host.work / "ann/.config/klock").mkdir(parents=True)
    (host.work / "server.toml").rename(host.work / "ann/.config/klock/klock.toml")
    assert "does not read /var/lib/work/ann/.config/klock/klock.toml" in sudo()


def test_a_dropped_prefix_is_refused_also_if_a_url_is_set(sudo, host, redis):
    (host.work / "own.toml").write_text(f'url = "{redis.url}"\n')
    for options in ["--config", "own.toml"], ["--url", redis.url]:
        assert "sudo has dropped KLOCK_PREFIX" in sudo(*options, env={"KLOCK_PREFIX": "app:"})
        assert (sudo(*options, "--prefix", "klock:", env={"KLOCK_PREFIX": "app:"}), sudo(*options, env={"KLOCK_URL": URL})) == ("", "")
        assert sudo(*options, "--key", "k", env={"KLOCK_PREFIX": "app:"}) == ""
