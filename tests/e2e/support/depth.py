# SPDX-License-Identifier: MIT
"""pytest plugin: gives the mark `deep` to the tests that `tests/run` leaves out, and `ci` to those of them that
`.ci/run` adds. CONTRIBUTING.md has the rules."""
import re

import pytest

COMMON = {"local", "redis", "postgres", "bash", "dash"}
OTHER = {"unix", "tls", "sentinel", "sentinels", "cluster", "redlock", "pgbouncer", "zsh", "mksh", "ksh93", "fish", "busybox"}


def pytest_addoption(parser):
    parser.addini("deep_folders", "the folders that have only deep tests", type="args")
    parser.addini("ci_folders", "likewise, but .ci/run has the first case of each test", type="args")


@pytest.hookimpl(tryfirst=True)  # The option -m must see the marks.
def pytest_collection_modifyitems(config, items):
    covered = {}  # For each test function, the stores and shells of its quick cases.
    in_ci = set()
    for item in items:
        if item.get_closest_marker("deep") or item.get_closest_marker("heavy"):
            continue
        if item.path.parent.name in config.getini("ci_folders"):
            item.add_marker("deep")
            if item.function not in in_ci:
                item.add_marker("ci")
                in_ci.add(item.function)
            continue
        words = set(re.findall(r"[a-z0-9]+", item.name))
        is_variant = item.function in covered and words & COMMON <= covered[item.function]
        if (item.path.parent.name in config.getini("deep_folders") or words & OTHER or
                (is_variant and not item.get_closest_marker("every_case"))):
            item.add_marker("deep")
        else:
            covered.setdefault(item.function, set()).update(words & COMMON)


def pytest_sessionfinish(session):
    """ctest asks each file for its quick tests and for its deep ones, and a file may have only one kind."""
    if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and session.config.option.markexpr:
        session.exitstatus = pytest.ExitCode.OK
