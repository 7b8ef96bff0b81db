# SPDX-License-Identifier: MIT
"""The table of limits in klock(1): a value at the limit works, and one far beyond it is refused with little memory."""
import re

import pytest
from support.cookbook import sections
from support.mounts import after_mounts


def also(count):
    return [f"--also=n{number}" for number in range(count - 1)]


# For each row: the words for a value of that size, and the limit.
REFUSED = {
    "a lock's name, or the value of --group or --once": [
        (lambda n: ["run", "n" * n, "true"], 200),
        (lambda n: ["run", "--group", "g" * n, "n", "true"], 200),
        (lambda n: ["run", "--once", "k" * n, "n", "true"], 200)],
    "prefix": [(lambda n: ["run", "--prefix", "p" * n, "n", "true"], 100)],
    "duration, except --once-ttl": [(lambda n: ["run", "-w", f"{n}d", "n", "true"], 365)],
    "--once-ttl": [(lambda n: ["run", "--once", "k", "--once-ttl", f"{n}d", "n", "true"], 3653)],
    "--since, --until": [(lambda n: ["log", "--since", f"{n * 365}d"], 100)],
    "--slots": [(lambda n: ["run", "--slots", str(n), "n", "true"], 10_000)],
    "locks of one run": [(lambda n: ["run", *also(n), "n", "true"], 64)],
    "locks in the list of --one-of": [(lambda n: ["run", "--one-of", f"1-{n}", "n", "true"], 256)],
}
FILES = {"configuration, password, token or certificate file": "#" * (1 << 20) + "\n",
         "dots in klock.toml, outside strings and comments": "a." * 100_000 + "a = 1\n"}


@pytest.fixture
def bounded(on_local):
    on_local.through = ["prlimit", "--as=500000000"]
    return on_local


def test_each_refusal_of_the_table_is_tried():
    rows = re.findall(r"^\| (.*) \| .* \|$", sections("klock.1.md")["LIMITS"].replace("`", ""), re.M)[2:]
    assert set(rows) == {*REFUSED, *FILES, "lease"}


@pytest.mark.parametrize("row", REFUSED)
def test_a_limit_of_the_command_line(bounded, row):
    for words, limit in REFUSED[row]:
        assert bounded.run(*words(limit)).status == 0
        for size in limit + 1, 100 * limit:
            done = bounded.run(*words(size))
            assert done.status == 64 and done.err.count("\n") == 1 and len(done.err) < 1000, done.err[:1000]


@pytest.mark.parametrize("row", FILES)
def test_a_limit_of_a_file(bounded, tmp_path, row):
    (tmp_path / "klock.toml").write_text(FILES[row])
    done = bounded.run("run", "n", "true", env={"KLOCK_CONFIG": str(tmp_path / "klock.toml")})
    assert done.status == 78 and len(done.err) < 1000


def test_the_limit_of_a_token_or_certificate_file(bounded, tmp_path):
    large = tmp_path / "large"
    large.write_text("a" * (1 << 20) + "\n")
    for words in (["check", "--token-file", large, "n"],
                  ["list", "--url", "rediss://127.0.0.1:1", "--tls-cert", large, "--tls-key", large]):
        done = bounded.run(*words)
        assert done.status != 0 and "too large" in done.err, done.err


def test_the_shortest_lease(bounded):
    assert [bounded.run("run", "--ttl", ttl, "n", "true").status for ttl in ("200ms", "199ms")] == [0, 64]


def test_a_full_run_lock_refuses_holds_without_a_process(make_klock):
    """With a tenth of Debian's 5 MiB."""
    klock = make_klock()
    klock.through = after_mounts("mount -t tmpfs -o size=512k,mode=1777 none /run/lock && mount -t tmpfs none /var/lib")
    done = klock.start_program("sh", "-c", f"""n=0; while {klock.path} acquire --for 1h n$n >/dev/null || ! echo $? $n
        do n=$((n + 1)); done; {klock.path} run other echo ran""")
    assert done.wait(30) == 0
    status, count, ran = done.out.split()
    assert (status, ran) == ("71", "ran") and 60 <= int(count) <= 64 and "No space" in done.err
