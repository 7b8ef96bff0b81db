# SPDX-License-Identifier: MIT
"""The lines of klock-each(1), and the changelog's steps for adopting --changed, run as they stand there."""
import gzip
import pathlib
import re
import shutil

import pytest
from support.cookbook import BLOCK, PAGE, Kitchen
from support.proc import wait_until
from support.shapes import shape

TEXT = PAGE.with_name("klock-each.1.md").read_text()
EQUIVALENTS = [tuple(line.replace("\\|", "|") for line in row) for row in re.findall(r"^\| `((?:xargs|parallel) .*)` \| `(.*)` \|$", TEXT, re.M)]


@pytest.fixture
def kitchen(on_local, tmp_path):
    return Kitchen(on_local, tmp_path / "kitchen")


def example(word):
    (block,) = [block for block in BLOCK.findall(TEXT) if word in block]
    return block


def effects(kitchen, line, folder):
    """Runs the line in a new folder. Returns whether it has succeeded, what its commands got, and the files that it has made."""
    (folder / "in").mkdir(parents=True)
    (folder / "out").mkdir()
    items = ["in/a,1.gz", "in/bad,2.gz", "in/$(x);,3.v2.gz", "in/c,4,5.gz", "in/*,6.gz"]
    for item in items:
        (folder / item).write_bytes(gzip.compress(item.encode() + b"\n"))
    (folder / "list").write_text("".join(item + ("\0" if " -0 " in line else "\n") for item in items))
    kitchen.log.write_text("")
    status = kitchen.run("bash", "-c", f'shell_function() {{ load "$@"; }}; export -f shell_function; cd {folder}; {line}').status
    return status == 0, sorted(kitchen.logged()), {path.relative_to(folder) for path in folder.rglob("*") if path.name != "log"}


def test_the_table_has_all_its_rows():
    assert len(EQUIVALENTS) == len(re.findall(r"^\| `.* \| `.*klock each", TEXT, re.M)) == 11


@pytest.mark.parametrize("theirs, ours", EQUIVALENTS)
def test_a_line_of_the_table_does_what_xargs_or_parallel_does(kitchen, tmp_path, theirs, ours):
    assert shutil.which(theirs.split()[0])
    kitchen.logs("load", 'test "$1" != in/bad,2.gz')
    kitchen.logs("convert", 'touch "$2"')
    kitchen.program("psql", f"cat >>{kitchen.log}")
    kitchen.program("klock", f'#!/bin/bash\nexec {kitchen.klock.path} "$@"')  # dash would drop the exported function
    expected = effects(kitchen, theirs, tmp_path / "theirs")
    assert effects(kitchen, ours, tmp_path / "ours") == expected and expected != effects(kitchen, "true", tmp_path / "nothing")


def test_the_pipeline_of_the_table_fails_for_a_broken_file(kitchen):
    (line,) = [ours for _, ours in EQUIVALENTS if "psql" in ours]
    kitchen.program("psql", "cat")
    assert kitchen.shell("echo text >a.gz; echo a.gz >list; " + line).status == 123


def test_each_picture_and_each_database_gets_a_file_of_its_own(kitchen):
    kitchen.program("convert", 'cp "$1" "$2"')
    kitchen.program("pg_dump", 'echo "$1"')
    done = kitchen.shell("mkdir backup; touch 'a b.png'; echo 'my app' >databases; " + example("webp") + "ls *.webp; zcat 'backup/my app.gz'")
    assert (done.status, done.out, done.err) == (0, "a b.webp\nmy app\n", "")


def test_the_lines_with_max_args_do_each_item(kitchen):
    kitchen.shell("seq 600 >ids; printf 'a b\\nc\\n' >files; printf '#!/bin/sh\\necho $#\\n' >reindex; cp /bin/echo thumb; chmod +x reindex")
    done = kitchen.shell(example("reindex") + example("thumbs"))
    assert (done.status, done.out, done.err) == (0, "500\n100\na b\nc\n", "")


def test_the_table_of_placeholders_is_true(kitchen):
    rows = re.findall(r"^\| `(\{.*\})` \| .* \| `(.*)` \|$", TEXT, re.M)
    assert len(rows) == 5
    assert kitchen.shell("echo in/a.tar.gz | klock each n echo " + " ".join(row[0] for row in rows)).out.split() == [row[1] for row in rows]


def test_the_nightly_list_is_due_once_on_each_day(kitchen):
    kitchen.logs(pathlib.Path(kitchen.klock.directory, "dump"))
    kitchen.shell("echo app >databases")
    for day, dumps in ("2027-01-01", 1), ("2027-01-01", 1), ("2027-01-02", 2):
        kitchen.program("date", f"echo {day}")
        assert kitchen.shell(example("./dump")).status == 0 and len(kitchen.logged()) == dumps


def test_only_march_is_done_again(kitchen):
    kitchen.program(pathlib.Path(kitchen.klock.directory, "fill"), 'echo "$1"')
    assert kitchen.shell("printf '%s\\n' 2026-02-28 2026-03-01 2026-03-31 2026-04-01 | tee days | klock each backfill true").status == 0
    assert kitchen.shell(example("--clear backfill")).out == "cleared 2 of 2 items\n2026-03-01\n2026-03-31\n"


def test_the_lines_with_retries_and_columns_do_each_item(kitchen):
    for name in "push", "fetch":
        kitchen.program(pathlib.Path(kitchen.klock.directory, name), 'test $KLOCK_ATTEMPT = 2 && echo "$1"')
    done = kitchen.shell(f"echo 7 >ids; echo u >urls; printf 'ids\\ta b\\n' >pairs; {example('./push')} {example('./fetch')} {example('<pairs')} cat 'a b'")
    assert (done.status, done.out, done.err) == (0, "7\nu\n7\n", "")


def test_the_migration_ends_at_the_first_failed_tenant(kitchen):
    kitchen.program(pathlib.Path(kitchen.klock.directory, "migrate"), 'echo "$1"; test "$1" != 2')
    done = kitchen.shell("seq 5 >tenants; " + example("./migrate"))
    assert (done.status, done.out) == (123, "1\n2\n")


def test_the_sample_of_a_running_batch_is_what_status_prints(on_redis, tmp_path):
    kitchen = Kitchen(on_redis, tmp_path / "kitchen")
    command, _, shown = example("about 4m10s to go").partition("\n")
    kitchen.program("load.sh", 'case $1 in in/empty.csv) exit 3;; *March*) exec sleep 1000;; esac')
    kitchen.start("sh", "-c", "printf '%s\\n' a in/empty.csv b 'in/Orders March.csv' c >list; exec klock each import load.sh <list")
    wait_until(lambda: on_redis.state("import")["batch"], timeout=30, what="the batch has a report")
    assert shape(kitchen.shell(command.removeprefix("$ ")).out) == shape(shown)


def test_the_sample_of_a_failed_item_is_what_each_and_status_print(kitchen, tmp_path):
    (tmp_path / "klock.toml").write_text("record-output = true\n")  # as in the default store
    kitchen.program(pathlib.Path(kitchen.klock.directory, "load.sh"), 'test "$1" != in/a.csv || { echo line 7: no such customer; exit 3; }')
    kitchen.shell("printf '%s\\n' in/a.csv in/b.csv >files")
    steps = re.findall(r"^\$ (.*)\n((?:[^$].*\n)+)", example("no such customer"), re.M)
    assert len(steps) == 2
    for command, shown in steps:
        assert shape(kitchen.shell(command + " 2>&1", KLOCK_CONFIG=str(tmp_path / "klock.toml")).out) == shape(shown)


def test_after_the_adoption_of_changed_only_new_and_changed_files_are_loaded(kitchen):
    text = (PAGE.parents[1] / "CHANGELOG.md").read_text().partition("### Batches")[2]
    listing, marking = BLOCK.findall(text)[:2]
    kitchen.program(pathlib.Path(kitchen.klock.directory, "load.sh"), 'echo "$1"')
    # Like the marks of earlier releases, those of names without a file have no note.
    assert kitchen.shell("printf '%s\\n' 'in/Orders March.csv' in/corrected.csv | klock each import true").status == 0
    done = kitchen.shell(f"mkdir in; touch -d @2 'in/Orders March.csv' in/corrected.csv in/new.csv; {listing} sed -i /corrected/d loaded; {marking} {example('-mmin')}")
    assert (done.status, sorted(done.out.split())) == (0, ["in/corrected.csv", "in/new.csv"])
