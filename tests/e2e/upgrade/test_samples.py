# SPDX-License-Identifier: MIT
"""What earlier versions have stored opens, whole. tests/make-sample has made each folder of samples/ with that version's binary.

The wall clocks of klock and of the servers are set back to the time of the sample, so nothing in it ever expires."""
import json
import pathlib
import re
import shutil
import tempfile
import time

import pytest
from support import dumps, snapshots
from support.stored_facts import FACTS

SAMPLES = pathlib.Path(__file__).with_name("samples")
STORES = {f"{path.parent.name}-{path.stem}": {"kind": path.stem, **json.loads(path.read_text())} for path in sorted(SAMPLES.glob("*/*.json"))}

pytestmark = pytest.mark.every_case


@pytest.fixture
def store_at(request, wrong_clock):
    """store_at(kind, seconds) -> an empty store whose clocks show that Unix time."""
    with tempfile.TemporaryDirectory(dir="/tmp") as shared:  # Other users may not enter pytest's directory.
        pathlib.Path(shared).chmod(0o755)

        def make(kind, seconds):
            env = wrong_clock(seconds - int(time.time()))
            copies = {name: shutil.copy(env[name], shared) for name in ("LD_PRELOAD", "KLOCK_FAULT_CLOCK")}
            return snapshots.open_store(request, kind, {**env, **copies})

        yield make


def entries_in_this_boot(sample):
    """A reboot ends the holds of the local store, so they get the id and the clock of the present boot."""
    shift = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - sample["boot_ns"]
    text = json.dumps(sample["entries"]).replace('"' + sample["boot_id"], '"' + snapshots.boot_id())
    return json.loads(re.sub(r'(?<=_ns\\":)\d+', lambda number: str(int(number[0]) + shift), text))


def facts_with(check, sample):
    return {FACTS[name]: made for name, made in sample["facts"].items() if hasattr(FACTS[name], check)}


@pytest.mark.parametrize("sample", STORES.values(), ids=STORES)
def test_each_fact_of_a_sample_is_found(store_at, sample):
    store = store_at(sample["kind"], sample["time"])
    store.load(entries_in_this_boot(sample))
    facts = facts_with("check", sample)
    assert facts
    for fact, made in facts.items():
        fact.check(store, made)
    for subcommand in "list", "log", "stats", "jobs":
        done = store.klock.run(subcommand, "--json")
        assert (done.status, done.err) == (0, "") and "damaged" not in done.out, subcommand


# These are about what a dump leaves out, or about the host and its users.
NOT_DUMPED = {"LogAndStatistics", "LogOfItems", "Results", "MaintenanceHold", "UsersOfAHost", "Witness", "MemoOfAServer"}
MOVES = [pytest.param(sample, kind, id=f"{name}-to-{kind}", marks=[] if name.startswith("0.7.0") else [pytest.mark.deep])
         for name, sample in STORES.items() for kind in snapshots.KINDS]


def check_restore(store_at, sample, text, kind):
    target = store_at(kind, sample["time"])
    target.other_users = ()
    target.klock.env["KLOCK_PREFIX"] = "moved:"
    dumps.restore(target.klock, text)
    facts = facts_with("check", sample)
    for fact, made in facts.items():
        if fact.__name__ not in NOT_DUMPED:
            fact.check(target, made)
    assert FACTS["MaintenanceHold"] not in facts or not target.klock.is_free("shop")


@pytest.mark.parametrize("sample, kind", MOVES)
def test_the_work_of_a_sample_stays_done_after_a_dump_and_a_restore(store_at, sample, kind):
    store = store_at(sample["kind"], sample["time"])
    store.load(entries_in_this_boot(sample))
    check_restore(store_at, sample, dumps.dump(store.klock, "--record-output"), kind)


@pytest.mark.parametrize("path", sorted(SAMPLES.glob("*/redis.jsonl")), ids=lambda path: path.parent.name)
def test_the_dump_in_a_sample_is_restored(store_at, path):
    check_restore(store_at, STORES[f"{path.parent.name}-redis"], path.read_text(), "redis")


@pytest.mark.parametrize("sample, fact, made", [pytest.param(sample, fact, made, id=f"{name}-{fact.__name__}") for name, sample in STORES.items()
                                                for fact, made in facts_with("check_under_way", sample).items() if sample["kind"] != "default"])
def test_a_process_under_way_obeys_the_request_in_a_sample(store_at, sample, fact, made):
    store = store_at(sample["kind"], sample["time"] - 600)  # The process begins before the request.

    def load(pattern, changes):
        (text,) = [text for text in map(json.dumps, sample["entries"]) if re.search(pattern, text)]
        for old, new in changes.items():
            text = text.replace(old, new)
        store.load([json.loads(text)])

    fact.check_under_way(store, made, load)


@pytest.mark.parametrize("path", sorted(SAMPLES.glob("*/klock.toml")), ids=lambda path: path.parent.name)
def test_each_setting_of_a_sample_is_in_effect(on_local, path):
    done = on_local.run("run", "-v", "--config", str(path), "--once", "k", "n", "true")
    assert done.status == 0, done.err
    for number, line in enumerate(path.read_text().splitlines(), 1):
        setting = line.replace(" = true", " on").replace(" = ", " ").replace('"', "")
        assert f"klock: {setting} ({path}:{number})\n" in done.err


@pytest.mark.parametrize("kind", snapshots.KINDS)
def test_each_fact_is_in_some_sample(kind):
    assert {name for sample in STORES.values() if sample["kind"] == kind for name in sample["facts"]} == set(FACTS)
