# SPDX-License-Identifier: MIT
"""For tests that find more the more they do."""
import pytest


def sizes(parameter, usual, heavy):
    """A decorator: `parameter` is `usual` beside other tests, and `heavy` when the test runs alone."""
    return pytest.mark.parametrize(parameter, [usual, pytest.param(heavy, marks=pytest.mark.heavy)])
