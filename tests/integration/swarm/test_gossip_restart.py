"""A node that restarts its agent without a reboot is a new member of the gossip group."""

from __future__ import annotations

import pytest

from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.state.gossip_tables import describe_first_difference
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.node.networks import NodeNetworks

SWARM = """
simswarm: 1
seed: 4
until: 80s
begin: converged
cluster: {managers: 1, workers: 1, gossip: on}
stack: {services: {web: {image: nginx, ports: ["80:80"], deploy: {mode: global}}}}
"""
RESTARTS = {
    "rejoin": ("w1", [{"at": "1s", "leave": "w1"}, {"at": "25s", "join": "w1"}]),
    "new cluster": ("m1", [{"at": "1s", "docker": "swarm init --force-new-cluster"}]),
}


def get_tables(runner: ScenarioRunner, node: str) -> NodeNetworks:
    tables = runner.simulation.view.gossip_tables(node)
    assert tables is not None
    return tables


@pytest.mark.slow
@pytest.mark.parametrize("restart", RESTARTS)
def test_a_restarted_agent_leaves_and_returns_under_a_new_name(restart):
    node, events = RESTARTS[restart]
    other = "m1" if node == "w1" else "w1"
    runner = ScenarioRunner(load_scenario(SWARM, {"events": events}, runnable=True))
    runner.form()
    old_name = get_tables(runner, node).gossip.name
    # The only manager has no bootstrap address; the worker contacts it again after a minute.
    runner.advance(80 * SECOND)

    assert get_tables(runner, node).gossip.name != old_name
    assert get_tables(runner, other).gossip.db.nodes[old_name].state.name == "LEFT"
    for name in (node, other):
        assert describe_first_difference(runner.simulation.view, name) == ""
