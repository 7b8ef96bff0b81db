# SPDX-License-Identifier: MIT
"""The plan comes from the seed alone, and each fault in it stands in the tables of tolerances.py."""
import itertools

import tolerances
import faults
import plan
import pytest
from fault import STORES, scripts  # fault.py knows where their imports are

KNOWN = tolerances.STORE_FAULTS | tolerances.NETWORK_FAULTS | tolerances.PROCESS_FAULTS


def first(iterator):
    return list(itertools.islice(iterator, 200))


def test_the_same_seed_is_the_same_plan():
    assert first(plan.steps(7, 3)) == first(plan.steps(7, 3))
    assert first(plan.steps(7, 3)) != first(plan.steps(8, 3)) != first(plan.steps(8, 4))
    assert first(plan.faults(7, faults.WEIGHTS, faults.LENGTHS)) == first(plan.faults(7, faults.WEIGHTS, faults.LENGTHS))


def test_a_lease_is_longer_than_what_a_slow_machine_needs():
    assert all(step.ttl_ms >= 1000 for contender in range(plan.CONTENDERS) for step in first(plan.steps(1, contender)))


@pytest.mark.parametrize("store", STORES.values())
def test_each_fault_can_be_brought_about_and_stands_in_the_table(store):
    assert set(faults.WEIGHTS) == tolerances.PROCESS_FAULTS and all(f"_{kind}" in dir(faults) for kind in faults.WEIGHTS)
    assert set(store.weights) <= KNOWN and set(store.on_hosts) <= set(store.weights)
    assert all(hasattr(store, f"begin_{kind}") for kind in store.weights if kind != "fade")


def test_scripts_come_in_every_shell_and_form():
    planned = {step.script for contender in range(plan.CONTENDERS) for step in first(plan.script_steps(1, contender))}
    assert planned == set(itertools.product(plan.SHELLS, scripts.STEPS, (False, True)))
    assert set(scripts.WEIGHTS) <= tolerances.PROCESS_FAULTS
    assert all(hasattr(scripts.Prey, f"_{kind}") for kind in scripts.WEIGHTS if kind != "force")
