"""Hypothesis profiles for the test suite.

The default profile is deterministic, so that `main` has the same result for everybody. The long
profile (SIMSWARM_LONG=1, `make soak`) generates different examples in every run.
"""

from __future__ import annotations

import gc
import importlib
import os
import signal
import sys

import pytest
from hypothesis import HealthCheck, settings

from simswarm.cli.state import state

# a suite started in the background inherits an ignored SIGINT, and so would every process it starts
signal.signal(signal.SIGINT, signal.default_int_handler)

# Reports are wrapped to COLUMNS, which shells and the library readline may have set.
os.environ.pop("COLUMNS", None)
os.unsetenv("COLUMNS")

# With Python's default of 700, garbage collection takes a fifth of the time before the first test.
gc.set_threshold(50_000)

REAL_TIME_TESTS = ("tests/worlds/live/", "tests/live/test_")
"""The paths of `REAL_TIME` in the Makefile."""
PROCESS_TESTS = "tests/lab/process/"

_SLOW = [HealthCheck.too_slow, HealthCheck.data_too_large]
settings.register_profile(
    "default", deadline=None, derandomize=True, print_blob=True, suppress_health_check=_SLOW
)
settings.register_profile(
    "long", deadline=None, print_blob=True, max_examples=1000, suppress_health_check=_SLOW
)
settings.load_profile("long" if os.environ.get("SIMSWARM_LONG") else "default")


def pytest_itemcollected(item: pytest.Item) -> None:
    """Assign searches and tests of processes to the longer suite, and skip what needs Linux."""
    is_real_time = item.nodeid.startswith(REAL_TIME_TESTS)
    if is_real_time or item.nodeid.startswith(PROCESS_TESTS) or item.get_closest_marker("soak"):
        item.add_marker("slow")
    if is_real_time and sys.platform != "linux":
        item.add_marker(pytest.mark.skip(reason="the live backend needs Linux"))


def pytest_collection_finish() -> None:
    """Keep the imported modules and the collected tests out of later searches for garbage."""
    gc.freeze()


def pytest_runtest_setup() -> None:
    """Keep the flags of an earlier test's command, such as `--format json`, out of this test."""
    state.reset()


@pytest.fixture
def swarm_mutants():
    """Register the planted bugs of the control plane and of gossip in this process."""
    importlib.import_module("tests.hunt.swarm_mutants")


@pytest.fixture
def raft_mutants():
    """Register the planted Raft bugs that aren't installed with simswarm in this process."""
    importlib.import_module("tests.hunt.raft_mutants")
