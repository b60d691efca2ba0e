"""The time that a real host needs to boot is part of the scenario's boot time."""

from __future__ import annotations

import pytest

from simswarm.runner.bootstrap import build_world
from simswarm.runner.events.boots import BootTracker
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND


@pytest.mark.parametrize(
    ("node", "starts_after", "held_for"),
    [({}, 2, 3), ({"boot": "0s"}, 0, 0), ({"boot": "2s"}, 0, 2), ({"boot": "10s"}, 7, 3)],
)
def test_a_host_that_needs_three_seconds_is_started_that_much_earlier(
    monkeypatch, node, starts_after, held_for
):
    scenario = Scenario.model_validate({"simswarm": 1, "name": "x", "cluster": {"node": node}})
    world, begun = build_world(scenario, 1), []
    world.expected_boot_duration = 3 * SECOND
    monkeypatch.setattr(world, "begin_boot", lambda name, rest: begun.append((world.t, rest)))
    world.mark_origin()
    boots = BootTracker(world, scenario.cluster, lambda name: None)
    boots.set_powered_off("w1", is_off=True)
    boots.switch_on("w1")
    world.run(60 * SECOND)
    assert begun == [(starts_after * SECOND, held_for * SECOND)]
    assert [record.kind for record in world.trace] == ["process.power"]
