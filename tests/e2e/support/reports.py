# SPDX-License-Identifier: MIT
"""What others see of the batch n."""
from .each import GATED
from .proc import wait_until

# An item that begins with "bad" fails, one that begins with "slow" waits for a file of its name, and others succeed.
WORK = ["-c", f"case $KLOCK_ITEM in bad*) exit 3;; slow*) {GATED};; esac"]


def batch(klock):
    return klock.state("n")["batch"]


def counts(klock):
    """(done, items, failed), or None."""
    found = batch(klock)
    return found and (found["done"], found["items"], found["failed"])


def failed_items(klock):
    return [failure["item"] for failure in batch(klock)["failures"]]


def await_counts(klock, *wanted):
    """A change takes up to 15 seconds to reach a call, and ten more to reach its report."""
    wait_until(lambda: counts(klock) == wanted, timeout=30, what=f"the counts {wanted}", pause=0.1)


def result(klock):
    """The cell RESULT of `klock jobs`."""
    head, row = klock.run("jobs", "n").out.splitlines()
    return row[head.index("RESULT"):head.index("LAST SUCCESS")].strip()


def below_row(klock):
    return [line.strip() for line in klock.run("jobs", "--failed").out.splitlines()[2:]]
