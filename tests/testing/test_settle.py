"""The deadline for convergence in generated scenarios."""

from hypothesis import given, settings

from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import MILLISECOND
from simswarm.testing import faults, scenarios


@given(scenarios(managers=3, workers=0, max_services=0, faults=[faults.partition], settle="1s"))
@settings(max_examples=5)
def test_an_explicit_deadline_counts_from_the_end_of_the_last_fault(scenario):
    *partitions, healed = load_scenario(str(scenario)).events

    assert healed.at == max(event.at + event.undo_after for event in partitions) + MILLISECOND
