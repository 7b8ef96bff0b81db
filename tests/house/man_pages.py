# SPDX-License-Identifier: MIT
"""The manual pages that packaging/man-page makes: mandoc and man(1) have no complaint, all but code fits 80 columns, and no
word of the Markdown is lost. Their version is that of klock.

--self-test: the converter's output for each construct, and that each kind of fault is found."""

import collections
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import surfaces


def run(*command, text=None):
    env = {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8", "MANWIDTH": "80"}
    return subprocess.run(command, input=text, env=env, capture_output=True, encoding="utf8", timeout=60)


def converted(path):
    done = run(surfaces.ROOT / "packaging/man-page", path)
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return done.stdout


def words(text):
    return collections.Counter(re.findall(r"[A-Za-z0-9]+", text))


def check(path):
    """Its faults, and the page as man prints it."""
    source, roff = path.read_text(), converted(path)
    shown = run("man", "--warnings", "--local-file", "-", text=roff)
    lint = run("mandoc", "-T", "lint", "-W", "warning", text=roff)
    found = (shown.stderr + lint.stdout + lint.stderr).splitlines()
    name, section, _ = path.name.split(".")
    if not re.match(rf"# {name}\({section}\)\n\n## NAME\n\n{name}(, klock-[a-z-]+)* - .*\n\n## ", source):
        found.append("does not begin with its title and NAME")
    blocks = r"^ *```.*?\n(.*?)^ *```"
    code = {line.strip() for block in re.findall(blocks, source, re.M | re.S) for line in block.splitlines()}
    lines = shown.stdout.splitlines()
    found += [f"not printed as written: {line}" for line in sorted(code - {"", *map(str.strip, lines)})]
    prose = [line for line in lines if line.strip() not in code]
    found += [f"too wide: {line}" for line in prose if len(line) > 80]
    found += [f"Markdown is left: {line}" for line in prose if re.search(r"\]\(|\.\d\.md|^ *\| ---|^ *• -[-\w]+(,? \S+){0,2}:", line)]
    spans = re.findall(r"`[^`]*`", re.sub(blocks, "", source, flags=re.M | re.S))
    if "".join(prose).count("*") > "".join(spans).count("*"):
        found.append("Markdown is left: a * outside code")
    text = re.sub(r"\]\([^)]*\)|<!--.*?-->|^ *```.*|^# .*|^ *\d+\. ", " ", source, flags=re.M)
    text = re.sub(r"^\|.*\n\| ?:?---.*", " ", text, flags=re.M)  # a table that becomes a list needs no head
    if lost := words(text) - words(shown.stdout):
        found.append(f"words are lost: {' '.join(lost)}")
    return [f"{path.name}: {fault}" for fault in found], shown.stdout


SAMPLE = f"""# klock-x(1)

## NAME

klock-x, klock-y - a sample

## OPTIONS

- `-w`, `--wait` *time*: See [klock(1)](klock.1.md#options), and see [fences](klock-z.7.md#fences).
- A [hold](klock-z.7.md#holds) ends.
- A plain `item`: no_tag_here.

```sh
## it's -a \\
```

| short | long |
| --- | --- |
| `a \\| b` | {"word " * 30}|

| first | second | third |
| --- | --- | --- |
| {"a" * 30} | {"b" * 30} | {"c" * 30} |
"""


def self_test():
    with tempfile.TemporaryDirectory() as scratch:
        path = pathlib.Path(scratch, "klock-x.1.md")
        path.write_text(SAMPLE)
        found, shown = check(path)
        assert not found, found
        for part in ("KLOCK-X(1) ", "\nOPTIONS\n       -w, --wait time\n              See klock(1), and see fences in klock-z(7).\n",
                     "• A hold (see klock-z(7)) ends.\n",
                     "• A plain item: no_tag_here.\n", "\n       a | b  word word", f"third: {'c' * 30}\n"):
            assert part in shown, (part, shown)
        assert "\\fB\\-\\-wait\\fR" in converted(path) and "it\\(aqs \\-a \\e" in converted(path)
        for wrong, fault in (("x" * 90, "too wide"), ("x" * 90, "break line"), ("a <lost> b", "lost: lost"),
                             ("`[a](b)`", "Markdown is left"), ("*a", "a * outside"), ("a\x01b", "mandoc")):
            path.write_text(f"{SAMPLE}\n{wrong}\n")
            assert fault in "".join(check(path)[0]), (fault, check(path)[0])
        path.write_text(SAMPLE.replace("(1)", "(7)", 1))
        assert len(check(path)[0]) == 1


def main():
    if "--self-test" in sys.argv:
        self_test()
        return 0
    checked = {path.stem: check(path) for path in surfaces.page_files()}
    found = [fault for faults, _ in checked.values() for fault in faults]
    version = run(os.environ["KLOCK"], "--version").stdout.strip()
    if f"\n{version} " not in checked["klock.1"][1]:
        found.append(f"the latest version in CHANGELOG.md is not that of {version}")
    print("\n".join(found))
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
