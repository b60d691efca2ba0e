"""The deadline for convergence, in generated scenarios and in those that a machine saves."""

import pytest
from hypothesis import given, settings

import simswarm
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.testing import SwarmMachine, faults, scenarios
from simswarm.testing.failures import CheckFailed


@given(scenarios(managers=3, workers=0, max_services=0, faults=[faults.partition], settle="1s"))
@settings(max_examples=5)
def test_an_explicit_deadline_counts_from_the_end_of_the_last_fault(scenario):
    *partitions, healed = load_scenario(str(scenario)).events

    assert healed.at == max(event.at + event.undo_after for event in partitions) + MILLISECOND


def reboot_a_follower(deadline: str) -> SwarmMachine:
    class Machine(SwarmMachine):
        managers, workers, settle = 3, 0, deadline

    machine = Machine()
    machine.form(seed=1)
    machine.do(crash="m2")
    machine.advance("1s")
    return machine


def test_the_scenario_of_a_machine_without_services_fails_as_the_machine_did():
    machine = reboot_a_follower("2s")

    with pytest.raises(CheckFailed, match="m2 is still booting"):
        machine.teardown()

    assert simswarm.run(machine.scenario_text()).verdict == "fail"


def test_the_scenario_of_a_machine_without_services_passes_as_the_machine_did():
    machine = reboot_a_follower("10m")

    machine.teardown()

    assert simswarm.run(machine.scenario_text()).verdict == "pass"


def test_a_misspelled_cluster_size_is_refused():
    with pytest.raises(InvalidSpec, match="did you mean 'managers'"):
        type("Machine", (SwarmMachine,), {"manager": 5})
