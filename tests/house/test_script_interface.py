# SPDX-License-Identifier: MIT
"""A mistake on either side of src/store/redis/scripts/interface.cmake stops the build, and luacheck finds an undefined name."""
import os
import re
import shutil
import subprocess

import pytest

import surfaces

SOURCE = surfaces.ROOT / "src"


class Scripts:
    """A copy of the scripts, which a test may change."""

    def __init__(self, top):
        self.top = top
        shutil.copytree(SOURCE / "store/redis/scripts", top / "scripts")
        (top / "embed.cmake").write_text(f'cmake_minimum_required(VERSION 3.22)\ninclude("{SOURCE}/cmake/Scripts.cmake")\n'
                                         f'klock_embed_scripts("{top}/scripts" "{top}/store/redis/schema")\n')

    def replace(self, name, old, new):
        path = self.top / "scripts" / name
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new))

    def errors_of(self, *command, given=""):
        """What the command says if it fails, on one line; None if it succeeds."""
        ran = subprocess.run(command, input=given, cwd=self.top, capture_output=True, text=True, timeout=120)
        return " ".join((ran.stdout + ran.stderr).split()) if ran.returncode else None

    def embed(self):
        return self.errors_of("cmake", "-P", "embed.cmake")

    def compile(self, members):
        assert self.embed() is None
        code = f'#include "store/redis/schema/scripts.hpp"\nconst klock::redis::scripts::HoldOn call{{{members}}};\n'
        return self.errors_of(os.environ.get("CXX", "c++"), "-std=c++20", "-w", "-fsyntax-only", "-I.", f"-I{SOURCE}", "-xc++", "-",
                              given=code)

    def lint(self):
        """Only a whole script shows which names are defined. The codes are those of syntax errors and of global variables."""
        assert self.embed() is None
        texts = dict(re.findall(r'k_(\w+)_text\[\] = R"lua\((.*?)\)lua"', (self.top / "store/redis/schema/scripts.hpp").read_text(), re.S))
        for name, text in texts.items():
            (self.top / name).write_text(text)
        return self.errors_of("luacheck", *texts, "--no-color", "--std", "lua51", "--only", "0..", "1..",
                              "--read-globals", "redis", "cjson", "cmsgpack", "KEYS", "ARGV")


@pytest.fixture
def scripts(tmp_path):
    return Scripts(tmp_path)


@pytest.mark.parametrize("name, old, new, error", [
    ("renew.lua", "Arg.token", "Arg.tokens", "renew.lua uses Arg.tokens"),
    ("renew.lua", "Arg.token", "Args.token", "renew.lua uses Args.token"),
    ("short_release.lua", "Arg.token", "Arg.ttl", "short_release.lua uses Arg.ttl"),  # an argument of other scripts
    ("holds.lua", "HoldState.cooldown", "HoldState.cooling", "holds.lua uses HoldState.cooling"),
    ("renew.lua", "Arg.token", "ARGV[1]", "renew.lua uses ARGV"),
    ("settle.lua", "Arg.job", "''", "settle never reads Arg.job"),
    ("interface.cmake", "FAST_PATH short_release", "FAST_PATH short_relase", "short_relase.lua"),
    ("interface.cmake", "FAST_PATH short_release", "FAST short_release", "unknown words: FAST"),
])
def test_a_wrong_name_in_a_script_stops_the_build(scripts, name, old, new, error):
    scripts.replace(name, old, new)
    assert error in scripts.embed()


def test_a_call_with_all_arguments_compiles(scripts):
    assert scripts.compile('.token = "t", .ttl = "1"') is None


@pytest.mark.parametrize("members", ['.token = "t"', '.ttl = "1"', '.token = "t", .life = "1"', '.token = "t", .ttl = std::to_string(1)'])
def test_a_missing_misnamed_or_temporary_argument_does_not_compile(scripts, members):
    assert "error" in scripts.compile(members)


def test_the_scripts_use_only_defined_names(scripts):
    assert scripts.lint() is None


def test_a_missing_part_leaves_names_undefined(scripts):
    scripts.replace("interface.cmake", "holds restore", "holds")
    assert "undefined variable 'may_restore'" in scripts.lint()
