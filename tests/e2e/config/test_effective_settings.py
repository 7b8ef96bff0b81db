# SPDX-License-Identifier: MIT
"""A setting does what the manual says, and -v shows those that count."""
import pathlib
import re
import signal
import time

import pexpect
import pytest

SETTINGS = pathlib.Path(__file__).parents[3] / "src/config/settings.def"
SAMPLE = pathlib.Path(__file__).parents[3] / "packaging/klock.toml"


@pytest.fixture
def config(tmp_path):
    """config(text) -> the option for a file with it."""
    def write(text):
        (tmp_path / "klock.toml").write_text(text)
        return f"--config={tmp_path}/klock.toml"
    return write


def shown(klock, *words):
    return dict(re.findall(r"^klock: ([a-z-]+) (.*) \(.*\)$", klock.run("-v", *words).err, re.M))


def test_without_a_lease_the_ttl_does_not_limit_kill_after(on_local):
    assert on_local.run("run", "-k", "10", "n", "true").status == 0
    # A third of the ttl would not be enough to clean up.
    slow = "trap 'sleep 0.3; echo clean; exit' TERM; sleep 1000 & wait"
    assert on_local.run("run", "--ttl", "200ms", "--max-hold", "1s", "n", "-c", slow).out == "clean\n"


def test_the_defaults_of_the_sample_file_change_nothing(on_redis, config):
    defaults = dict(re.findall(r'\.name = "([a-z-]+)",(?:(?!\.name).)*?\.preset = "(.*?)"', SETTINGS.read_text(), re.S))
    lines = [f"{key} = {value}\n" for key, value in re.findall(r"^#([a-z-]+) = (.*)", SAMPLE.read_text(), re.M)
             if value.strip('"') in (defaults.get(key), "false")]
    lines.remove('kill-after = "5s"\n')
    written = config("".join(lines))
    with_file, without = (on_redis.run("run", *file, "--dry-run", "--json", "--ttl", "6", "n", "true") for file in ([written], []))
    assert len(lines) > 10 and (with_file.status, with_file.out) == (0, without.out)


def test_kill_after_of_five_seconds_in_a_file_counts_as_set(on_redis, config):
    written = config('kill-after = "5s"\n')
    done = on_redis.run("run", written, "--ttl", "6", "n", "true")
    assert done.status == 64 and "more than a third of the lease" in done.err
    holder = on_redis.hold("n", written, command="trap '' TERM; exec sleep 1000")
    holder.send(signal.SIGTERM)
    assert holder.wait() == 137


def test_shown_is_what_counts(on_local, config):
    file = config('wait = "7m"\nconflict-exit-code = 0\ntree = false\nrecord-command = "name"\nmax-hold = "1h"\n')
    assert shown(on_local, file, "run", "n", "true").items() >= {("wait", "7m"), ("tree", "off"), ("record-command", "name")}
    for words in ["wait", "n"], ["force-release", "-y", "n"]:
        assert shown(on_local, file, *words).keys() == {"url"}
    assert shown(on_local, file, "acquire", "--for", "1h", "n").keys() == {"url", "wait"}
    assert shown(on_local, file, "list").keys() == {"url"}


def test_nonblock_leaves_a_silent_server_its_time(on_redis, redis):
    redis.freeze()
    done = on_redis.run("run", "-n", "--store-timeout", "1s", "n", "true")
    assert done.status == 69 and done.seconds >= 1


def test_a_hold_of_one_second_is_not_over_when_it_begins(store):
    before = time.time()
    until = int(re.search(r"KLOCK_UNTIL='?(\d+)", store.run("acquire", "--for", "1", "n").out)[1])
    assert before < until <= time.time() + 1


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM])
def test_with_tree_a_daemon_gets_what_asks_for_the_end(on_local, signal_log, number):
    holder = on_local.hold("n", "--tree", command=f"setsid -f {' '.join(signal_log.command)}; exec cat", stdin=-1)
    signal_log.wait_ready()
    holder.send(number)
    signal_log.wait_for(number)
    signal_log.end()
    holder.popen.stdin.close()
    holder.wait()
    assert signal_log.count(number) == 1


def test_with_tree_a_daemon_gets_ctrl_c(on_local, signal_log):
    script = f"setsid -f {' '.join(signal_log.command)}; trap '' INT; echo ready; read x"
    tty = pexpect.spawn(on_local.path, ["run", "--tree", "n", "-c", script], env=on_local.env, timeout=60)
    tty.expect("ready")
    signal_log.wait_ready()
    tty.sendintr()
    signal_log.wait_for(signal.SIGINT)
    signal_log.end()
    tty.sendline()
    tty.expect(pexpect.EOF)
    assert tty.wait() == 0 and signal_log.count(signal.SIGINT) == 1


def test_with_tree_the_command_of_an_inner_run_gets_a_signal_once(on_local, signal_log):
    holder = on_local.start("run", "--tree", "n", "--", on_local.path, "run", "m", "--", *signal_log.command)
    signal_log.wait_ready()
    for number in (signal.SIGHUP, signal.SIGUSR1):  # the second comes through both, and so after all
        holder.send(number)
        signal_log.wait_for(number)
    signal_log.end()
    assert holder.wait() == 0 and signal_log.count(signal.SIGHUP) == 1
