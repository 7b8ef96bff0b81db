# SPDX-License-Identifier: MIT
"""What `klock stats` and `klock log` say."""
import json

from prometheus_client.parser import text_string_to_metric_families

ENDS = ("released", "forced", "lost", "expired")


def groups(klock, *words, **options):
    done = klock.run("stats", "--json", *words, **options)
    assert done.status == 0, done.err
    return {group["group"]: group for group in json.loads(done.out)}


def results(klock):
    """{group: (succeeded, failed)}"""
    return {name: (group["succeeded"], group["failed"]) for name, group in groups(klock).items()}


def metric(klock, name, *words):
    """{group: value}"""
    done = klock.run("stats", "--prometheus", *words)
    assert (done.status, done.err) == (0, "")
    return {sample.labels["group"]: sample.value for family in text_string_to_metric_families(done.out)
            for sample in family.samples if sample.name == name}


def ends(klock, name="n"):
    done = klock.run("log", "--json", name)
    assert done.status == 0, done.err
    return [kind for kind in (json.loads(line)["event"] for line in done.out.splitlines()) if kind in ENDS]
