"""Divides a search that expects to find nothing between the regular suites and `make soak`.

The regular suites keep a quarter of such a search. A case that has ever found a bug stays in them.
"""

from __future__ import annotations

import math
import os

import pytest

IS_SOAK = bool(os.environ.get("SIMSWARM_LONG"))
STRIDE = 4
"""The regular suites run one of this many cases."""


def sample(cases, *, pinned=(), first=0):
    """Return a test's parameters, of which all but every fourth are marked `soak`.

    Args:
        cases: The plain values of one parameter, without `pytest.param`.
        pinned: Further cases for the regular suites, such as those that have found a bug.
        first: The index of the first case that they keep, from 0 to 3.
    """
    cases = list(cases)
    if first not in range(limit := min(STRIDE, len(cases))):
        raise ValueError(f"expected `first` to be at least 0 and below {limit}, found {first}")
    return keep(cases, [*cases[first::STRIDE], *pinned])


def keep(cases, pinned):
    """Return a test's parameters, of which all but the `pinned` ones are marked `soak`."""
    if unknown := [case for case in pinned if case not in cases]:
        raise ValueError(f"expected each pinned case to be a case of the search, found {unknown}")
    return [pytest.param(case, marks=() if case in pinned else pytest.mark.soak) for case in cases]


def sizes(count):
    """Return two values for a search's size: a quarter of `count`, and `count` for the soak."""
    return [_quarter(count), pytest.param(count, marks=pytest.mark.soak)]


def scale_examples(count):
    """Return the `max_examples` of a property test that the soak runs with `count` examples.

    The soak selects only tests that have `@given` themselves. If an inner function has it, give the
    test a parameter with `sizes` instead.
    """
    return count if IS_SOAK else _quarter(count)


def _quarter(count):
    return math.ceil(count / STRIDE)
