# SPDX-License-Identifier: MIT
"""However a hold ends, its run says how, and the log has one end for it."""
import json
import signal

import pytest
from support.proc import wait_until


def ends(klock):
    events = [json.loads(line) for line in klock.run("log", "--json").out.splitlines()]
    return [(event["event"], event.get("reason")) for event in events if event["event"] != "acquired"]


def force_from_within(klock, *how):
    """The command ends right after the request."""
    done = klock.run("run", "n", "--", klock.path, "force-release", "-q", "--yes", "--reason", "too late", *how, "n")
    assert done.status == 79 and "too late" in done.err, done.err


HOW = pytest.mark.parametrize("how", [("-w", "0"), ("--now",)], ids=["asked", "removed"])


@HOW
def test_a_request_is_found_at_the_release(store, how):
    # Not to be stopped before it has written the log.
    force = f'trap "" TERM; exec "{store.path}" force-release -q --yes --reason "too late" {" ".join(how)} n'
    done = store.run("run", "n", "-c", force)
    assert done.status == 79 and "too late" in done.err, done.err
    assert ends(store) == [("forced", "too late")]


@HOW
def test_a_request_is_found_at_the_release_of_a_redlock(make_klock, make_redis, how):
    force_from_within(make_klock("redlock://" + ",".join(f"127.0.0.1:{make_redis().port}" for _ in range(3))), *how)
