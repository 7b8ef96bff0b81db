# SPDX-License-Identifier: MIT
"""Reads the options out of --help, the manual pages and README.md. An option is "-w" or "--wait"; each reader returns
{option: whether it takes a value}."""

import os
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUBCOMMANDS = (
    "run", "each", "flock", "acquire", "renew", "check", "release", "wait", "status", "list", "watch", "force-release", "log", "stats",
    "jobs", "pause", "resume", "once", "dump", "restore", "doctor", "completion"
)
# Parsed everywhere, but offered only where they mean something.
NOT_OFFERED = {
    "--json": {"acquire", "renew", "check", "release", "wait", "watch", "force-release", "pause", "resume", "dump", "restore", "completion"},
    "--key": {"each", "flock", "list", "watch", "stats", "jobs", "restore", "doctor", "completion"},
}


def offered(options, subcommand):
    return {option: value for option, value in options.items() if subcommand not in NOT_OFFERED.get(option, ())}


def help_text(subcommand=None):
    command = [os.environ["KLOCK"]] + ([subcommand] if subcommand else []) + ["--help"]
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=30).stdout


def parse_spec(spec):
    """ "-w, --wait D" -> {"-w": True, "--wait": True} """
    options = re.findall(r"(?<![\w-])(--?[A-Za-z0][\w-]*)", spec)
    rest = re.sub(r"(?<![\w-])--?[A-Za-z0][\w-]*", "", spec)
    takes_value = bool(re.search(r"\w", rest))
    return {option: takes_value for option in options}


def help_options(text):
    """Those that are explained, one in a line, and the common ones, several in a line."""
    options = {}
    for paragraph in text.split("\n\n"):
        for line in re.findall(r"^ +(-.*)", paragraph, re.M):
            specs = re.split(r"\s{2,}", line)
            for spec in specs if paragraph.startswith("Common options") else specs[:1]:
                options.update(parse_spec(spec))
    return options


def page_files():
    return sorted((ROOT / "man").iterdir())


def man_pages():
    """{"klock-renew(1)": source}: a page is there under each of its names."""
    pages = {}
    for path in page_files():
        source = path.read_text()
        for name in man_section(source, "NAME").strip().split(" - ")[0].split(", "):
            pages[f"{name}({path.suffixes[0][1:]})"] = source
    return pages


def man_section(source, heading, level="##"):
    """The text under a heading, with its sub-sections; empty if there is none."""
    found = re.search(rf"^{level} {heading}$(.*?)(^#{{2,{len(level)}}} |\Z)", source, re.M | re.S)
    return found.group(1) if found else ""


def man_options(source, subcommand=None):
    """Those under OPTIONS; of a page for several subcommands those under `### klock SUBCOMMAND` there. Without such headings,
    they all belong to the subcommand in the page's title."""
    part = man_section(source, "OPTIONS")
    if re.search(r"^### klock ", part, re.M):
        part = man_section(part, f"klock {subcommand}", "###")
    elif subcommand and not source.startswith(f"# klock-{subcommand}("):
        part = ""
    options = {}
    for item in re.findall(r"^- (`-.*?[`*]):\s", part, re.M):
        options.update(parse_spec(re.sub(r"[`*]", "", item)))
    return options


def table_rows(text):
    """The cells of each row of its tables, without the heads."""
    tables = re.findall(r"^\|[-:| ]+\|\n((?:\|.*\n)+)", text, re.M)
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", row)[1:-1]] for table in tables for row in table.splitlines()]


def readme_options(text):
    """Those in its klock commands, and those that stand alone in backquotes."""
    quoted = re.findall(r"(?<![\w/])klock [a-z][^`#\n]*|`-[^`]*`", text)
    return {option for words in quoted for option in parse_spec(words.partition(" -- ")[0])}


def header_statuses():
    source = (ROOT / "src/util/exit_status.hpp").read_text()
    return {int(value) for value in re.findall(r"k_exit_\w+ = (\d+)", source)}


def man_statuses(source):
    cells = [row[0] for row in table_rows(man_section(source, "EXIT STATUS"))]
    return {int(value) for cell in cells for value in re.findall(r"\d+", cell)}
