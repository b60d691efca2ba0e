"""Strategies refuse arguments that they would ignore or can't satisfy."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.testing import faults, scenarios

STACK = {"services": {"web": {"image": "nginx"}}}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"managers": [3], "cluster": {"managers": 5}}, "use the argument managers"),
        ({"cluster": {"workers": 5}}, "use the argument workers"),
        ({"stack": STACK, "max_services": 3}, "max_services"),
        ({"env": {"TAG": "7"}}, "env"),
        ({"managers": []}, "managers: expected"),
        ({"managers": [1], "workers": 0, "faults": [faults.partition]}, "1 manager and 0 workers"),
        ({"managers": [2], "workers": 0, "faults": [faults.disk_loss]}, "disk_loss"),
    ],
)
def test_conflicting_arguments_are_refused(arguments, message):
    with pytest.raises(InvalidSpec, match=message):
        scenarios(**arguments)


def test_a_fault_needs_to_be_possible_in_only_one_of_the_sizes():
    scenarios(managers=[1, 3], workers=0, faults=[faults.partition])
    scenarios(managers=1, workers=0, faults=[faults.partition], min_events=0)


def test_a_list_of_impossible_faults_is_refused():
    with pytest.raises(InvalidSpec, match="disk_loss"):
        faults(["m1"], [faults.disk_loss])
