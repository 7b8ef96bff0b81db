# SPDX-License-Identifier: MIT
"""--help, the manual pages, README.md and the sample configuration agree on options, exit statuses and keys. The README and
the sample may leave out options, but name none that does not exist.

--self-test: the comparison finds a difference in each direction."""

import os
import re
import subprocess
import sys
import tempfile

import surfaces


def differences(left, left_name, right, right_name):
    found = []
    for here, here_name, there, there_name in ((left, left_name, right, right_name), (right, right_name, left, left_name)):
        found += [f"{item}: in {here_name}, not in {there_name}" for item in sorted(set(here) - set(there), key=str)]
    if isinstance(left, dict) and isinstance(right, dict):
        found += [
            f"{item}: takes a value in only one of {left_name} and {right_name}"
            for item in sorted(set(left) & set(right))
            if left[item] != right[item]
        ]
    return found


def inventions(part, part_name, whole, whole_name):
    """differences() but for what `part` leaves out."""
    named = {item: whole[item] for item in whole if item in part} if isinstance(whole, dict) else whole & part
    return differences(part, part_name, named, whole_name)


def options_of(pages, subcommand):
    """Those that the page of a subcommand describes. One without a page of its own has none."""
    return surfaces.man_options(pages.get(f"klock-{subcommand}(1)", ""), subcommand)


def compare_help_with_man(helps, pages):
    """helps: {subcommand or None: options}; pages: {name: source}."""
    everywhere = surfaces.man_options(pages["klock(1)"])
    found = differences(helps[None], "klock --help", everywhere, "klock(1)")
    for subcommand, options in helps.items():
        if subcommand is None:
            continue
        if subcommand != "completion":  # which has no store
            common = {option: value for option, value in options.items() if option in helps[None]}
            found += differences(common, f"klock {subcommand} --help", surfaces.offered(helps[None], subcommand), "klock --help")
        own = {option: value for option, value in options.items() if option not in helps[None]}
        described = options_of(pages, subcommand)
        found += differences(own, f"klock {subcommand} --help", described, f"klock-{subcommand}(1)")
    return found


def compare_readme(helps, readme):
    everything = {option for options in helps.values() for option in options}
    return inventions(surfaces.readme_options(readme), "README.md", everything, "the --help texts")


def compare_statuses(man):
    return differences(surfaces.header_statuses(), "exit_status.hpp", surfaces.man_statuses(man), "klock(1)")


def compare_subcommands(top_help, pages):
    """klock(1) lists all; each has a page, or is described there."""
    in_help = set(re.findall(r"^  ([a-z-]+)  ", top_help, re.M))
    listed = set(re.findall(r"^\| \[klock-([a-z-]+)\(1\)\]", pages["klock(1)"], re.M))
    described = set(re.findall(r"^`klock ([a-z-]+)` [a-z]", pages["klock(1)"], re.M))
    named = {name[len("klock-"):-len("(1)")] for name in pages if re.fullmatch(r"klock-.*\(1\)", name)}
    return differences(in_help, "klock --help", listed | described, "klock(1)") + differences(
        listed, "klock(1)", named, "the names of the pages"
    )


def sample_configuration(text):
    """Every line of the sample, uncommented, except one of two that exclude each other; and its keys."""
    lines = [line[1:] for line in text.splitlines() if re.match(r"#[a-z-]+ = ", line)]
    return lines, {line.split(" = ")[0] for line in lines}


# Keys that are refused one without the other.
PAIRS = {"tls-cert": "tls-key", "tls-key": "tls-cert"}


def list_with(configuration):
    """Runs `klock list` with a file of that text."""
    with tempfile.TemporaryDirectory() as scratch:
        path = f"{scratch}/klock.toml"
        with open(path, "w", encoding="utf8") as out:
            out.write(configuration + "\n")
        return subprocess.run(
            [os.environ["KLOCK"], "list", "--config", path, "--url", f"local:{scratch}/locks"],
            capture_output=True, text=True, timeout=30, env={"PATH": "/usr/bin:/bin", "HOME": scratch},
        )


def check_configuration(helps, man):
    names = {option[2:] for options in helps.values() for option in options if option.startswith("--")}
    names |= {"password-file", "sync"}  # the only keys that are not options
    known = {name for name in names if "unknown key" not in list_with(f"{name} = []").stderr}
    section = surfaces.man_section(man, "KEYS")
    described = {key for _, keys in surfaces.table_rows(section) for key in re.findall(r"`([^`]+)`", keys)}
    found = differences(known, "the keys that klock knows", described, "klock-config(5), KEYS")
    lines, keys = sample_configuration((surfaces.ROOT / "packaging/klock.toml").read_text())
    found += inventions(keys, "packaging/klock.toml", known, "the keys that klock knows")
    for line in lines:
        other = PAIRS.get(line.split(" = ")[0])
        ran = list_with("\n".join([line] + [one for one in lines if one.split(" = ")[0] == other]))
        if ran.returncode != 0:
            found.append(f"packaging/klock.toml: {line}: {ran.stderr.strip()}")
    return found


def compare_keys():
    """The parts of a lock in Redis: those in the code, and those in INTERNALS.md."""
    code = (surfaces.ROOT / "src/store/redis/schema/keys.cpp").read_text()
    section = surfaces.man_section((surfaces.ROOT / "src/INTERNALS.md").read_text(), "The other keys", "###")
    described = {name.split(":")[0] for row in surfaces.table_rows(section) for name in re.findall(r"`([^`]+)`", row[0])}
    return differences(set(re.findall(r'base \+ "(\w+)', code)), "keys.cpp", described, "INTERNALS.md")


def compare_all():
    texts = {subcommand: surfaces.help_text(subcommand) for subcommand in (None,) + surfaces.SUBCOMMANDS}
    helps = {subcommand: surfaces.help_options(text) for subcommand, text in texts.items()}
    pages = surfaces.man_pages()
    readme = (surfaces.ROOT / "README.md").read_text()
    return (
        compare_help_with_man(helps, pages)
        + compare_readme(helps, readme)
        + compare_statuses(pages["klock(1)"])
        + compare_subcommands(texts[None], pages)
        + check_configuration(helps, pages["klock-config(5)"])
        + compare_keys()
    )


def self_test():
    pages = surfaces.man_pages()
    top = surfaces.help_options("  -q, --quiet   less\n      --url URL   the store\n")
    assert top == {"-q": False, "--quiet": False, "--url": True}, top
    common = surfaces.help_options("Lock:\n  -x   not  -y\n\nCommon options:\n  --url URL  -q, --quiet\n")
    assert common == {"-x": False, **top}, common
    assert options_of(pages, "run")["--wait"] is True
    assert options_of(pages, "run")["-n"] is False
    assert not options_of(pages, "once")
    assert set(options_of(pages, "check")) == {"--left", "--token", "--token-file"}
    assert surfaces.readme_options("`flock -a`, `--now`\n    klock run -E 0 x  # -b\n") == {"-E", "--now"}
    assert differences({"-a": True}, "l", {}, "r") == ["-a: in l, not in r"]
    assert differences({}, "l", {"-a": True}, "r") == ["-a: in r, not in l"]
    assert len(differences({"-a": True}, "l", {"-a": False}, "r")) == 1
    assert inventions({"a", "b"}, "l", {"b", "c"}, "r") == ["a: in l, not in r"]
    assert len(inventions({"-a": True, "-b": True}, "l", {"-b": False, "-c": True}, "r")) == 2
    helps = {None: surfaces.man_options(pages["klock(1)"])}
    for subcommand in surfaces.SUBCOMMANDS:
        helps[subcommand] = {**surfaces.offered(helps[None], subcommand), **options_of(pages, subcommand)}
    assert not compare_help_with_man(helps, pages)
    del helps["run"]["--ttl"]
    helps["list"]["--new"] = False
    helps["completion"]["--new"] = False
    del helps["status"]["--url"]
    helps["each"]["--key"] = True
    assert len(compare_help_with_man(helps, pages)) == 5
    top_help = "".join(f"  {subcommand}  x\n" for subcommand in surfaces.SUBCOMMANDS)
    assert not compare_subcommands(top_help, pages)
    assert len(compare_subcommands(top_help + "  new  x\n", pages)) == 1
    assert len(compare_subcommands(top_help, {**pages, "klock-new(1)": ""})) == 1
    assert len(compare_subcommands(top_help, {name: pages[name] for name in pages if name != "klock-list(1)"})) == 1
    statuses = surfaces.man_statuses(pages["klock(1)"])
    assert len(differences(statuses - {79}, "l", statuses, "r")) == 1


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    found = compare_all()
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
