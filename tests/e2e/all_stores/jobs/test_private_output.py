# SPDX-License-Identifier: MIT
"""The output of a failure reaches a store that others can read only with --record-output."""
import pytest
from support import each, every_kind, shells
from support.every_kind import on
from support.records import jobs

sites, anywhere = every_kind.sites, every_kind.anywhere
shared = on("local", "redis", "postgres", "sentinel", "cluster")
FAIL = "echo zero; echo ERROR: s3cret; echo; echo DETAIL: two; echo CONTEXT: three; exit 1"
LINES = ["ERROR: s3cret", "DETAIL: two", "CONTEXT: three"]


def shown(klock, *words):
    return klock.run(*words).out


@on("local", "redis", "postgres", "plain", "cluster", "redlock")
@pytest.mark.parametrize("line", ["run --output log n", "flock --job n --output ./log f"])
def test_a_shared_store_gets_the_path_in_place_of_the_text(anywhere, line):
    assert anywhere.run(*line.split(), "-c", FAIL).status == 1
    (run,) = jobs(anywhere)["n"]["runs"]
    assert (run["output"], run["output_file"]) == (None, f"{anywhere.directory}/log")
    for words in ("jobs", "--failed"), ("jobs", "--check", "--failed"), ("status", "n"):
        text = shown(anywhere, *words)
        assert f"{run['host']}:{anywhere.directory}/log" in text and "s3cret" not in text


@shared
def test_a_failed_item_has_the_path_in_place_of_the_text(anywhere):
    assert each.run(anywhere, ["a b"], "--output-dir", "logs", "-c", FAIL).status == 123
    (failure,) = anywhere.state("n")["batch"]["failures"]
    assert (failure["output"], failure["output_file"]) == (None, f"{anywhere.directory}/logs/a%20b.log")
    for words in ("jobs", "--failed"), ("status", "n"):
        text = shown(anywhere, *words)
        assert f"{failure['host']}:{failure['output_file']}" in text and "s3cret" not in text


def test_no_file_of_a_shared_directory_has_the_text(on_local, local_directory):
    on_local.run("run", "--output", "log", "job", "-c", FAIL)
    each.run(on_local, "a", "--output-dir", "logs", "-c", FAIL)
    files = [path for path in local_directory.iterdir() if path.is_file()]
    assert files and not any(b"s3cret" in path.read_bytes() for path in files)


@on("default", "local", "redis", "postgres")
def test_the_default_store_or_record_output_keeps_the_text_and_three_lines_of_an_item(anywhere, kind):
    setting = "" if kind == "default" else "record-output = true"
    shells.run(anywhere, f"echo '{setting}' >t; klock run --config t --output log job -c '{FAIL}';"
                         f"echo a | klock each --config t --output-dir logs n -c '{FAIL}'")
    (run,) = jobs(anywhere)["job"]["runs"]
    (failure,) = anywhere.state("n")["batch"]["failures"]
    assert run["output"].endswith(LINES[-1]) and failure["output"].splitlines() == LINES
    assert "output_file" not in run and "output_file" not in failure
    for words in ("jobs", "--failed", "n"), ("status", "n"):
        assert [line.strip() for line in shown(anywhere, *words).splitlines() if line.strip() in ("zero", *LINES)] == LINES
