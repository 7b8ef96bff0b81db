# SPDX-License-Identifier: MIT
"""What people type first works, or the message has the right word."""
import shlex

import pytest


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
