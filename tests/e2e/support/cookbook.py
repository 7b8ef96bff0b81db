# SPDX-License-Identifier: MIT
"""The recipes of klock-cookbook(7) and of other pages, and a place to run them that knows which of their commands have run."""
import configparser
import pathlib
import re

PAGE = pathlib.Path(__file__).parents[3] / "man/klock-cookbook.7.md"
BLOCK = re.compile(r"^```\w*\n(.*?)^```$", re.M | re.S)


def sections(page=PAGE.name):
    """{heading: text}"""
    return dict(re.findall(r"^###? ([^\n]*)$(.*?)(?=^###? |\Z)", PAGE.with_name(page).read_text(), re.M | re.S))


def blocks(heading, page=PAGE.name):
    return BLOCK.findall(sections(page)[heading])


def inline_commands(text):
    return [" ".join(span.split()) for span in re.findall(r"`([^`]*)`", BLOCK.sub("", text)) if re.match(r"klock\s", span)]


def signature(words):
    """Of the words after `klock`: the subcommand and its options."""
    own = words[:words.index("--")] if "--" in words else words
    return words[0], frozenset(word for word in own if re.match(r"--?[A-Za-z]", word))


def klock_commands(text):
    """The signature of each call of klock, in a shell's syntax or as a list."""
    code = "\n".join(BLOCK.findall(text) + inline_commands(text)).replace("\\\n", " ").replace(",\n", ", ")
    code = re.sub(r"""\$\(date.*?\)|(?<=-c) +'.*?'|[",]|^COPY .*""", " ", code, flags=re.M)
    return {signature(words.split()) for words in re.findall(r"(?<![\w.-])klock +([a-z][^\n|&>)\]]*)", code)}


def cron_command(line):
    return line.split(None, 5)[5].replace("\\%", "%")


def section_of(unit, name):
    """A section of a systemd unit."""
    parsed = configparser.ConfigParser(interpolation=None)
    parsed.read_string(unit.replace("\\\n", " "))
    return parsed[name]


class Kitchen:
    """A directory of programs: klock, the recipes, and what they call."""

    def __init__(self, klock, directory):
        self.klock, self.directory = klock, directory
        directory.mkdir()
        self.log, self.calls = directory / "log", directory / "calls"
        self.calls.touch()
        self.program("klock", f'(IFS=\1; printf "%s\\0" "$*") >>{self.calls}\nexec {klock.path} "$@"')

    def program(self, name, text):
        path = self.directory / name
        path.write_text(text if text.startswith("#!") else "#!/bin/sh\n" + text)
        path.chmod(0o755)

    def logs(self, name, then=""):
        """A program that writes its name and its words to the log."""
        self.program(name, f'echo {name} "$@" >>{self.log}\n{then}')

    def start(self, *argv, **env):
        path = f"{self.directory}:{self.klock.env['PATH']}"
        return self.klock.start_program(*argv, env={"PATH": path, **env})

    def run(self, *argv, **env):
        started = self.start(*argv, **env)
        started.wait()
        return started

    def shell(self, line, **env):
        return self.run("sh", "-c", line, **env)

    def logged(self):
        return self.log.read_text().splitlines() if self.log.exists() else []

    def left_out(self, heading, page=PAGE.name):
        """The calls of klock under that heading that have not been made here."""
        made = {signature(call.split("\1")) for call in self.calls.read_text().split("\0")[:-1]}
        return klock_commands(sections(page)[heading]) - made
