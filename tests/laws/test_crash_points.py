"""A swarm recovers from a crash at any disk write of an operation that changes durable state."""

from __future__ import annotations

import pytest

from simswarm.swarm.node import swarm_lifecycle
from tests.laws.crash_points import CrashPoint, Trial, list_crash_points
from tests.laws.durable_operations import CASES, ROTATE_KEY, Case
from tests.searches import sample

CASES_BY_NAME = {str(case): case for case in CASES}
SAMPLE_SIZE = 5
"""The approximate number of a case's crash points that the longer suite tries."""
PAST_FINDINGS = (
    "init-autolock-none-crash-n",
    "join-manager-locked-m1-crash-n",
    "promote-locked-m1-crash-n",
    "leave-worker-m1-crash-n",
    "leave-manager-n-crash-n",
    "leave-manager-locked-n-crash-n",
    "leave-manager-m1+m2+n-crash-n",
)
"""The cases in which a crash has left a disk unlocked, locked forever or partly deleted."""

pytestmark = pytest.mark.slow


def check_crash_points(case: Case, points: list[CrashPoint]) -> None:
    outcomes = []
    for point in points:
        try:
            outcomes.append(Trial(case, point).run())
        except Exception as error:
            error.add_note(f"{case}, {point}")
            raise
    assert outcomes.count("passed") > len(points) / 2


@pytest.mark.parametrize("name", sample(CASES_BY_NAME, pinned=PAST_FINDINGS))
def test_a_swarm_recovers_from_a_sample_of_crash_points(name):
    case = CASES_BY_NAME[name]
    points = list(list_crash_points(case))
    # With an odd stride, isolated and connected restarts alternate.
    stride = len(points) // SAMPLE_SIZE | 1
    check_crash_points(case, points[::stride])


@pytest.mark.soak
@pytest.mark.parametrize("case", CASES, ids=str)
def test_a_swarm_recovers_from_every_crash_point(case):
    check_crash_points(case, list(list_crash_points(case)))


def test_a_manager_that_forgets_its_previous_unlock_key_is_detected(monkeypatch):
    monkeypatch.setattr(swarm_lifecycle, "select_unlock_key", lambda disk, keys: keys[-1])
    case = Case(ROTATE_KEY, ("n",), "n", has_autolock=True)
    with pytest.raises(AssertionError, match="no key of the swarm unlocks n"):
        check_crash_points(case, list(list_crash_points(case)))
