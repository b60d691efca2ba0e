"""After a rest, a healed fault doesn't change how long the next failover takes."""

from statistics import median

import pytest

import simswarm

pytestmark = pytest.mark.slow
SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 0, node: {boot: 1s}}
events:
  - {at: 1s, FIRST}
  - {id: second, at: 150s, crash: leader}
expect:
  - leader_elected: {after: second, within: 90s}
"""
SHORTEST_ROUND = 10
"""The seconds that a lost vote adds to an election, at least."""


def measure_failover(first_event: str) -> float:
    """Return the median seconds until a new leader, which ignores occasional split votes."""
    runs = (simswarm.run(SCENARIO.replace("FIRST", first_event), seed=seed) for seed in range(1, 8))
    return median(run.result["expectations"][0]["measured"] for run in runs)


@pytest.fixture(scope="module")
def first_failover() -> float:
    return measure_failover("note: no fault")


@pytest.mark.parametrize(
    "fault",
    [
        "crash: leader",
        "crash: m2",
        "crash: {target: leader, graceful: true}",
        "partition: [[leader]]",
    ],
)
def test_a_healed_fault_does_not_cost_the_next_election_a_round(fault, first_failover):
    assert abs(measure_failover(f"{fault}, for: 45s") - first_failover) < SHORTEST_ROUND / 2
