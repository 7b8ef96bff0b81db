# SPDX-License-Identifier: MIT
"""A new setting is one entry in src/config/settings.def: a klock that is built with one more has it in --help, on the
command line, in the file, in the environment and in the three completions."""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import completions
import surfaces

SOURCE = surfaces.ROOT / "src"
BUILD = Path(os.environ["KLOCK"]).parent

ENTRY = """
KLOCK_CHOICES(Flavour, plain, sweet, sour)
KLOCK_SETTING(Flavour, flavour,
  .name = "flavour", .letter = 'F', .value = a_choice(k_choices<Flavour>, "HOW"), .preset = "sweet",
  .variable = "KLOCK_FLAVOUR",
  .uses = {{"run, list", Heading::output, k_at_the_end, "how it tastes [roughly] (default: {})"}})
"""

# What `klock list` runs of the code that knows the members of Settings. The rest comes from the built modules, where
# Settings is a member short: so no other subcommand may be run.
COMPILED = ("config/setting_table.cpp", "config/settings.cpp", "config/sources.cpp", "app/context.cpp",
            "app/jobs/lock_pattern.cpp", "commands/list.cpp")


def link_command():
    """That of klock, as the build has it."""
    of_make = BUILD / "src/CMakeFiles/klock.dir/link.txt"
    if of_make.exists():
        return shlex.split(of_make.read_text()), BUILD / "src"
    line = subprocess.check_output(["ninja", "-t", "commands", "-s", "klock"], cwd=BUILD, text=True, timeout=60)
    return shlex.split(line.split("&&")[1]), BUILD


def build(scratch):
    """Makes bin/klock. The copy of the table is found before the real one, and what is compiled here before the modules."""
    for directory in "config", "bin":
        (scratch / directory).mkdir()
    rows, end, rest = (SOURCE / "config/settings.def").read_text().partition("#undef")
    (scratch / "config/settings.def").write_text(rows + ENTRY + end + rest)
    (scratch / "new.cpp").write_text("".join(f'#include "{file}"\n' for file in COMPILED))
    commands = json.loads((BUILD / "compile_commands.json").read_text())
    usual = shlex.split(next(one["command"] for one in commands if "/klock_commands.dir/" in one["command"]))
    compiler, *flags = usual[:usual.index("-o")]
    flags += ["-g0"]
    subprocess.run([compiler, "-I.", *flags, "-c", "new.cpp"], cwd=scratch, check=True, timeout=300)
    (linker, *words), directory = link_command()
    words[words.index("-o") + 1] = scratch / "bin/klock"
    subprocess.run([linker, scratch / "new.o", *words, "-Wl,--strip-all,--allow-multiple-definition"],
                   cwd=directory, check=True, timeout=300)


def expect(env, line, status, *texts):
    ran = subprocess.run(line.split(), env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=30)
    assert ran.returncode == status and all(text in ran.stdout for text in texts), (texts, ran)


def check_program(env, file):
    expect(env, f"{os.environ['KLOCK']} list --flavour sour", 64, "unknown option")
    expect(env, "klock run --help", 0, "-F, --flavour HOW", "how it tastes [roughly] (default: sweet)", "KLOCK_FLAVOUR")
    expect(env, "klock status --flavour sour", 64, "unknown option")
    expect(env, "klock list --flavor sour", 64, "did you mean '--flavour'?")
    expect(env, "klock list --flavour hot", 64, "--flavour: 'hot' is not 'plain', 'sweet' or 'sour'")
    file.write_text("flavour = 'sour'\n")
    env = {**env, "KLOCK_CONFIG": str(file)}
    expect(env, "klock list -v", 0, f"flavour sour ({file}:1)")
    env["KLOCK_FLAVOUR"] = "plain"
    expect(env, "klock list -v", 0, "flavour plain (KLOCK_FLAVOUR)")
    expect(env, "klock list -vF sour", 0, "flavour sour (--flavour)")


def check_completions(env):
    for ask in completions.ask_bash, completions.ask_zsh, completions.ask_fish:
        assert "--flavour" in ask("klock run --", env), ask
        assert "--flavour" not in ask("klock status --", env), ask
        assert ask("klock list -F ", env) == {"plain", "sweet", "sour"}, ask


def main():
    with tempfile.TemporaryDirectory() as scratch:
        build(Path(scratch))
        env = completions.environment(f"local:{scratch}/locks", scratch)
        check_program(env, Path(scratch) / "klock.toml")
        check_completions(env)
    return 0


if __name__ == "__main__":
    sys.exit(main())
