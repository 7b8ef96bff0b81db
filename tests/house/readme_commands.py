# SPDX-License-Identifier: MIT
"""The README wraps its prose, and links every manual page; its klock commands work, and print what it shows. The commands that
build and install, and the steps of the move to a server, are run by other tests. No command is left out.

--self-test: a wrong command, a wrong output, a command that nothing runs, and a line that is too wide are found."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

import surfaces

sys.path.insert(0, str(surfaces.ROOT / "tests/e2e"))
sys.path.insert(0, str(surfaces.ROOT / "tests/support"))
from postgres import Postgres  # noqa: E402
from support.proc import wait_until  # noqa: E402
from support.readme import steps_of_move  # noqa: E402
from support.servers import RedisServer  # noqa: E402
from support.shapes import shape  # noqa: E402

WIDEST_PROSE = 120

# Commands that take too long for this test: the file that runs each, and its words there.
ELSEWHERE = {
    "packaging/quickstart": ("tests/package/packages.py", 'said_by("packaging/quickstart")'),
    "sudo cmake --install build/release": ("tests/package/packages.py", '"cmake", "--install", "build/release"'),
    "man klock": ("tests/package/packages.py", '"man", "klock"'),
    "tests/run": (".ci/run", "\ntests/run\n"),
}


def bare(line):
    """A command without its prompt, schedule, comment, backslashes and what puts it into the background."""
    return re.sub(r"^(\$ |([\d*/]+ ){5}|exec (?=klock))| +#.*|\\", "", line).rstrip(" &")


def commands(text):
    """All that the README has: each line of a block except output and settings, and what calls klock, man or cmake in backquotes."""
    lines = []
    for block in re.findall(r"(?<=\n\n)(?:    .*\n)+|(?<=\n```sh\n)(?:[^`].*\n)+", text):
        lines += re.findall(r"^ *(\$ .*)" if block.lstrip().startswith("$") else r"^ *(?!\w+=\S*$|#)(\S.*)", block, re.M)
    lines += [span for span in re.findall(r"`([^`\n]+)`", text) if re.search(r"(?<![\w/])klock |^man |^packaging/|cmake ", span)]
    return set(map(bare, lines)) - {"klock run", "klock each"}  # names of subcommands


class Reader:
    """Types the README's lines, with /etc/klock and /var/lock in a directory of its own."""

    def __init__(self, directory, url, database_url):
        self.directory, self.url, self.jobs, self.typed = directory, url, [], set()
        self.local_url = f"local:{directory}/locks"
        self.env = {"PATH": f"{os.path.dirname(os.environ['KLOCK'])}:/usr/bin:/bin", "HOME": str(directory),
                    "KLOCK_CONFIG": f"{directory}/klock.toml", "DATABASE_URL": database_url}
        for name in ("import", "sync", "report", "backup", "job", "manage"):
            script = directory / (name + (".py" if name == "manage" else ".sh"))
            script.write_text(f"#!/bin/sh\necho >>{name}.ran\n" + ("test -e repaired || exec sleep 1000\n" if name == "import" else ""))
            script.chmod(0o755)
        (directory / "load.sh").write_text('#!/bin/sh\ngrep -q , "$1" || { echo line 7: no such customer; exit 1; }\n'
                                           '! grep -q long "$1" || exec sleep 1000\n')
        (directory / "load.sh").chmod(0o755)
        (directory / "in").mkdir()
        for month, text in ("March", "broken"), ("April", "1,2"), ("August", "3,4"), ("May", "long,1"), ("June", "long,2"):
            (directory / f"in/Orders {month}.csv").write_text(text)

    def start(self, line):
        self.typed.add(bare(line))
        for shown, ours in (("sudo ", ""), ("/var/lock", ".")):
            line = line.replace(shown, ours)
        script = self.directory / f"line{len(self.jobs)}"  # A line may call its own script.
        script.write_text(f"#!/bin/sh\n{line}\n")
        script.chmod(0o755)
        self.jobs.append(subprocess.Popen([script], cwd=self.directory, env=self.env, text=True,
                                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        return self.jobs[-1]

    def run(self, line):
        job = self.start(line)
        return job.communicate(timeout=60)[0], job.returncode

    def runs_of(self, name):
        path = self.directory / f"{name}.ran"
        return len(path.read_text()) if path.exists() else 0


def set_up(reader, text):
    """A store without a server, and the night before the examples."""
    (reader.directory / "klock.toml").write_text(f'url = "{reader.local_url}"\nrecord-output = true\n')  # as the default store does
    yield from cron_lines(reader, text)
    reader.run('klock run --output backup.log backup -c '
               '"echo pg_dump: error: could not write to output file: No space left on device >&2; exit 1"')


def terminal(reader, text):
    examples = re.findall(r"^    \$ (.*?) *(?:#.*)?\n((?:    [^$].*\n)*)", text, re.M)
    assert len(examples) >= 5
    for line, shown in examples:
        if " each " in line:
            reader.start(line)
            # The marks wait for a flush of the disks, so the first report may lack them.
            wait_until(lambda: re.search("2 of 5 done.*has done 2 items", reader.run("klock status import")[0], re.S),
                       timeout=90, what="the batch reports its marks", pause=0.1)
        elif line.endswith("&"):
            reader.start("exec " + line[:-1])
            wait_until(lambda: reader.runs_of("import"), timeout=30, what="the job runs")
        elif shape(output := reader.run(line)[0]) != shape(re.sub("(?m)^    ", "", shown)):
            yield f"{line} prints:\n{output}"


def silent_lines(reader, lines):
    for line in lines:
        end = reader.run(line.replace("\\", ""))
        if end != ("", 0):
            yield f"{line}: {end}"


def cron_lines(reader, text):
    return silent_lines(reader, re.findall(r"^    (?:[\d*/]+ ){5}(klock .*)$", text, re.M))


def repair(reader, text):
    """Two jobs hang, and a start by cron waits for one of them."""
    lines = ["run nightly ./import.sh", "run feed:a sleep 1000", "run nightly touch cron.ran"]
    jobs = []
    for line, state in zip(lines, ["held by", "feed:a: held", "waiting"]):
        jobs.append(reader.start(f"exec klock {line}"))
        wait_until(lambda shown=state: shown in reader.run("klock status nightly feed:a")[0], timeout=30, what=state)
    wait_until(lambda: reader.runs_of("import") == 2, timeout=30, what="the job runs")
    (reader.directory / "repaired").touch()
    for line in re.findall(r"^    (klock .*)$", text, re.M):
        if (end := reader.run(line))[1] != 0:
            yield f"{line}: {end}"
    if (ends := [job.wait(60) for job in jobs], reader.runs_of("import")) != ([79, 79, 75], 3):
        yield f"the repair has ended the jobs with {ends}"


def many_hosts(reader, text):
    (reader.directory / "klock.toml").write_text(f'url = "{reader.url}"\n')
    yield from cron_lines(reader, text)


def other_tools(reader, text):
    yield from silent_lines(reader, re.findall(r"^\|.* \| `([^`]*klock [^`]*)`", text, re.M))
    if (runs := [reader.runs_of(name) for name in ("sync", "report", "job", "manage")]) != [1, 1, 4, 1]:
        yield f"the jobs ran {runs} times"


def in_sentences(reader, text):
    for line in re.findall(r"`((?:sudo )?klock [a-z]+ [^`]*)`", re.sub(r"(?m)^\|.*", "", text)):
        output, status = reader.run(line)
        if status != int("status" in line):  # that lock is free
            yield f"{line}: {output}"


def left_out(reader, text):
    elsewhere = {line for line, (file, words) in ELSEWHERE.items() if words in (surfaces.ROOT / file).read_text()}
    # tests/e2e/local_store/test_readme_move.py runs these.
    elsewhere |= {bare(line) for step in steps_of_move(text) for line in step}
    for line in sorted(commands(text) - reader.typed - elsewhere):
        yield f"no test runs: {line}"


def faults(text):
    found = [f"{page.name} is not linked" for page in (surfaces.ROOT / "man").iterdir() if f"(man/{page.name})" not in text]
    found += [f"not wrapped: {line}" for line in text.splitlines() if len(line) > WIDEST_PROSE and not line.startswith(("    ", "|"))]
    with tempfile.TemporaryDirectory() as scratch, Postgres() as database:
        server = RedisServer(pathlib.Path(scratch))
        reader = Reader(pathlib.Path(scratch), server.url, database.url)
        try:
            without_server, with_server = text.partition("## Many hosts")[0], text.partition("### Jobs on a server")[2]
            return [*found, *set_up(reader, without_server), *terminal(reader, text), *repair(reader, without_server),
                    *many_hosts(reader, with_server), *other_tools(reader, text), *in_sentences(reader, text), *left_out(reader, text)]
        finally:
            reader.run(f"klock force-release --url {reader.local_url} import --yes")
            for job in reader.jobs:
                job.terminate()
                job.wait(60)
            server.kill()


def main():
    text = (surfaces.ROOT / "README.md").read_text()
    if "--self-test" in sys.argv:
        wrong = text.replace("has ended", "is over").replace("acquire -n", "acquire -N") + "word " * WIDEST_PROSE
        return len(faults(wrong + "\n\n    make install\n\nor `klock watch`\n")) != 5
    found = faults(text)
    print("\n".join(found))
    return bool(found)


if __name__ == "__main__":
    sys.exit(main())
