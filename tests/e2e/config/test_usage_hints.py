# SPDX-License-Identifier: MIT
"""What people type first works, or the message has the right word."""
import pathlib
import re
import shlex

import pytest
from support import shells


def refusal(klock, line):
    done = klock.run(*shlex.split(line))
    assert done.status == 64 and done.err.count("\n") == 1, (done.status, done.err)
    assert "s3cret" not in done.err
    return done.err


@pytest.mark.parametrize("duration, means", [("1h30m", "90m"), ("12m04s", "724s"), ("2d03h", "51h")])
def test_durations_as_klock_prints_them(on_local, duration, means):
    done = on_local.run("run", "-v", "-w", duration, "n", "true")
    assert done.status == 0 and f"wait {means} " in done.err


def test_busy_names_what_was_typed(on_local, tmp_path):
    on_local.hold("n")
    for typed, named in ("-n", "-n"), ("-xn", "-n"), ("--nonblock", "--nonblock"), ("-w0", "-w"), ("--wait=0", "--wait"):
        assert f"without {named} it waits" in on_local.run("run", typed, "n", "true").err
    file = tmp_path / "klock.toml"
    for key, value in ("nonblock", "true"), ("wait", "0"):
        file.write_text(f"{key} = {value}\n")
        assert f"'{key}' in {file}:1" in on_local.run("run", "--config", file, "n", "true").err


@pytest.mark.parametrize("options, text", [
    ("-w soon", " -w: 'soon'"), ("-n -w 5", " -n and -w 5"), ("--key a{", "braces in --key"),
    ("--prefix a{", "braces in the prefix")])
def test_a_mistake_names_what_was_typed(on_local, options, text):
    assert text in refusal(on_local, f"run {options} n true")


@pytest.mark.parametrize("option, word", [
    ("--wiat 5", "'--wait'"), ("--timeout 5", "--wait"), ("--timout 5", "--max-hold"), ("--nonb", "'--nonblock'"),
    ("--nb", "--nonblock"), ("-e", "--exclusive"), ("-o", "klock flock"), ("--command x", "-c '"), ("--TTL 5", "'--ttl'"),
    ("-timeout=5s", "--wait"), ("-wait 5", "'--wait'"), ("-n=3", "--slots"), ("-shell=false", "-c '"),
    ("-child-exit-code", "leave it out"), ("-token=s3cret", "'-token'"), ("--endpoints=x", "--url"), ("-j4", "--slots"),
    ("--id x", "NAME"), ("--fg", "leave it out"), ("-p 1", "--url"), ("-as3cret", "KLOCK_PASSWORD_FILE"),
    ("--password=s3cret", "KLOCK_PASSWORD_FILE"), ("--tls", "rediss://"), ("--for 1h", "'klock acquire'")])
def test_unknown_option_of_run(on_local, option, word):
    assert word in refusal(on_local, f"run {option} n true")


@pytest.mark.parametrize("line, word", [
    ("release --force n", "force-release"), ("force-release -f n", "--yes"), ("wait -n n", "-w 0"),
    ("status --timeout 1", "--store-timeout"), ("list --since 1h", "'klock log'"), ("-V", "--version"),
    ("--ttl 5 run n true", "klock run --ttl"), ("--timeout 5 run n true", "--wait"), ("--list", "'klock list'"),
    ("-n x.lock git status", "klock flock -n"), ("x.lock true", "klock flock x.lock"), ("unlock n", "klock release"),
    ("unlock n", "klock force-release"), ("lock n true", "klock run"), ("ls", "klock list"), ("ps", "klock status"),
    ("stauts", "'status'"), ("rnu n true", "'run'"), ("nightly ./job.sh", "klock run nightly"),
    ("test ./job.sh", "klock run test"), ("nightly status", "klock status nightly"), ("help stores", "man klock-stores"),
    ("renew n 30s", "--ttl 30s"), ("wait n 5", "--wait 5"), ("acquire n 1h", "--for 1h"),
    ("run ls -a", "'-a'; 'ls' was taken as the lock's name"),
    ("version", "--version"), ("once n true", "run --once"), ("acquire n true", "klock run"),
    ("redis://:s3cret@ list", "--url"), ("doctor redis://:s3cret@", "--url")])
def test_a_wrong_command_line_is_told_the_right_word(on_local, line, word):
    assert word in refusal(on_local, line)


@pytest.mark.parametrize("line", ["help help", "help --help", "-help", "run -nqx -mmax n -ctrue"])
def test_unusual_but_valid_command_lines_work(on_local, line):
    assert on_local.run(*line.split()).status == 0


@pytest.mark.parametrize("line", [
    "sudo -n id -un", "sudo true", "sudo true -- x", "-q /usr/bin/sudo true", "sudo -u ann -- true", "su -c true",
    "su - ann", "doas true", "env A=s3cret true", "env -i true", "nice -n 10 true", "nice -10 true", "timeout 5 true",
    "timeout -k 1 1.5m true", "sh -ec true", "/bin/bash --login x", "ionice -c3 true"])
def test_forgotten_name(on_local, local_directory, line):
    assert "no name given?" in refusal(on_local, f"run {line}")
    assert not list(local_directory.iterdir())


@pytest.mark.parametrize("line", [
    "sudo -- true", "sudo -n -- true", "-- sudo -- true", "su -c true --", "/var/lock/sudo true", "sudoers true", "env true",
    "env true A=1", "sh -c true", "sh -c A=1", "nice -n true", "timeout -w 5 true", "n env A=1 true"])
def test_a_name_may_be_that_of_a_program(on_local, line):
    done = on_local.run("run", *line.split())
    assert (done.status, done.err) == (0, "")


def test_log_takes_the_times_that_it_prints(store):
    def log(*words):
        done = store.run("log", *words, env={"TZ": "XXX-5:30"})
        assert done.status == 0, done.err
        return done.out

    store.run("run", "n", "true")
    everything = log()
    first, last = (line[:19] for line in everything.splitlines())
    assert log("--since", first, "--until", last) == everything
    assert log("--follow", "--until", last) == everything
    for since in "yesterday", first[:10], first[11:16], "1969-01-01":
        assert log("--since", since) == everything
    assert log("--until", "1h") == log("--since", "2999-01-01") == ""


@pytest.mark.parametrize("options, word", [
    ("--since soon", "yesterday"), ("--until 25:00", "22:00"), ("--since 2026-12-23 22:00", "quotes"),
    ("--since 1h --until 2h", "later"), ("--since 2026-12-23 --until 2026-12-23", "00:00:00")])
def test_wrong_times(on_local, options, word):
    assert word in refusal(on_local, f"log {options}")


def test_the_examples_of_help_work_and_are_in_the_manual(on_local):
    pathlib.Path(on_local.directory, "job.sh").symlink_to("/bin/sh")
    examples = re.findall(r"^  klock (.*?)  ", on_local.run("--help").out, re.M)
    assert [on_local.run(*example.split()).status for example in examples] == [0, 0, 1]
    manual = (pathlib.Path(__file__).parents[3] / "man/klock.1.md").read_text()
    assert all(f"```sh\nklock {example}\n" in manual for example in examples)


@pytest.mark.deep
def test_the_help_of_a_subcommand_leads_with_examples_that_work(on_local):
    pathlib.Path(on_local.directory, "job.sh").symlink_to("/bin/true")
    env = {"PATH": f"{pathlib.Path(on_local.path).parent}:{on_local.env['PATH']}"}
    held = 'lock=$(klock acquire nightly) && eval "$lock" || exit; '
    before = {"renew": held, "check": held, "release": held, "once": "klock run --once 2026-12-25 nightly true; ",
              "jobs": "klock run --expect 1h nightly true; ", "resume": "klock pause mailing --for 1h; "}
    after = {"watch": " --once", "force-release": " --yes"}  # they want a terminal
    says_no = ("klock status", "klock force-release", "klock each --drain")  # the lock is free
    subcommands = re.findall(r"^  ([a-z-]+)  ", on_local.run("--help").out, re.M)
    assert len(subcommands) > 10
    for subcommand in subcommands:
        _, examples, *rest = on_local.run(subcommand, "--help").out.split("\n\n")
        assert examples.startswith("Examples:\n")
        options = [part for part in rest if re.search(r"^ +-", part, re.M)]
        assert options[-1].startswith("Common options") and options[-1].count("\n") <= 5
        for line in examples.splitlines()[1:]:
            example = line.strip().split("  ")[0].replace("/var/lock/", "./")
            assert f"klock {subcommand}" in example
            script = before.get(subcommand, "") + example + after.get(subcommand, "")
            done = on_local.start_program("fish" if "fish" in example else "bash", "-c", script, env=env)
            assert done.wait() == int(example.startswith(says_no)), (example, done.err)


@pytest.mark.parametrize("words, status, advice", [
    ("sleep 5", 127, "no name given?"), ("-n 3 no-such true", 127, "--slots 3"),
    ("flock -n ./f true", 127, "klock flock")])
def test_a_word_that_became_the_name(on_local, words, status, advice):
    done = on_local.run("run", *words.split())
    assert done.status == status and advice in done.err


@pytest.mark.every_case
@pytest.mark.parametrize("option, advice", [
    ("-i", "write {} for the item"), ("--replace=%", "use -I STR"), ("-0n10", "--max-args N"),
    ("-L 1", "--max-args N"), ("-a list", "<FILE"), ("--halt now,fail=1", "--max-failures"),
    ("--joblog log", "the store keeps the marks"), ("--resume", "the same line again"), ("--jobs 4", "-P N"), ("--force", "--clear")])
def test_an_option_of_xargs_or_parallel_gets_advice_before_and_after_the_name(on_local, option, advice):
    for words in [*option.split(), "n"], ["n", *option.split()]:
        done = on_local.run("each", *words, "echo")
        assert done.status == 64 and advice in done.err and "klock each NAME COMMAND" in done.err and "password" not in done.err
    assert advice not in on_local.run("run", *option.split(), "n", "echo").err


@pytest.mark.every_case
@pytest.mark.parametrize("option, word", [("-I {}", "{}"), ("-I%", "%"), ("-r", "{}"), ("-j4", "{}")])
def test_an_option_that_each_shares_with_xargs_or_parallel_works_before_and_after_the_name(on_local, option, word):
    for item, words in ("a", f"{option} n"), ("b", f"n {option}"):
        done = shells.run(on_local, f"echo {item} | klock each {words} echo {word}.txt")
        assert (done.status, done.out, done.err) == (0, f"{item}.txt\n", "")
