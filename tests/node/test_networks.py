"""Nodes tell each other by gossip which names and addresses their tasks have."""

from __future__ import annotations

from pathlib import Path

import pytest

import simswarm
from simswarm.node.networks import NodeNetworks
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios" / "teaching"


def networks(swarm: simswarm.Cluster, name: str) -> NodeNetworks:
    found = swarm._runner.world.host(name).node.lifecycle.networks
    assert found is not None
    return found


@pytest.fixture
def swarm() -> simswarm.Cluster:
    swarm = simswarm.Cluster(managers=1, workers=3, seed=1, gossip=True)
    swarm.docker("network create -d overlay front")
    swarm.docker("service create --name web --replicas 4 --network front -p 8080:80 nginx")
    swarm.advance(until="converged")
    swarm.advance("3s")
    return swarm


def names(swarm: simswarm.Cluster, node: str, name: str) -> list[str]:
    """Return the addresses that a container on `front` gets for a name."""
    discovery = networks(swarm, node).discovery
    (network,) = {network for network, _ in discovery.names}
    return discovery.resolve(network, name)


def test_every_node_knows_names_and_hosts_of_the_tasks_of_others(swarm):
    for node in ("m1", "w1", "w2", "w3"):
        assert len(names(swarm, node, "tasks.web")) == 4
        assert len(names(swarm, node, "web")) == 1, "the virtual IP"
        own = networks(swarm, node)
        assert [port.published for port in own.discovery.open_ports] == [8080]
        assert all(overlay.reachable for overlay in own.overlays.values())


def test_a_stopping_task_loses_its_name_before_it_is_stopped(swarm):
    swarm.docker("service scale --detach web=3")
    swarm.advance("2s")
    assert len(names(swarm, "w1", "tasks.web")) == 3
    actions = [one.get("action") for one in swarm.trace.records("engine.container")]
    assert "stop" not in actions


def test_names_of_a_lost_node_vanish_when_gossip_declares_it_dead(swarm):
    swarm.crash("w3", lose="unsynced")
    swarm.advance("3s")
    assert len(names(swarm, "w1", "tasks.web")) == 4, "nobody knows yet"
    swarm.advance("10s")
    assert len(names(swarm, "w1", "tasks.web")) == 3


@pytest.mark.parametrize("name", ["02-worker-crash", "04-drain"])
def test_gossip_changes_nothing_in_the_control_plane(name):
    runs = [
        play(load_scenario(SCENARIOS / f"{name}.yaml", {"cluster.gossip": on}, runnable=True))
        for on in (False, True)
    ]
    without, others = [
        [record for record in run.trace if not record.kind.startswith(("gossip.", "overlay."))]
        for run in runs
    ]
    assert without == others
    assert len(runs[1].trace) > len(others)


def test_a_node_that_restarts_before_its_old_name_is_dead_stays_on_its_networks(swarm):
    swarm.crash("w3", lose="nothing")
    swarm.restart("w3")
    swarm.advance("15s")
    assert len(names(swarm, "w3", "tasks.web")) == 4
    swarm.docker("service rm web")
    swarm.advance("10s")
    assert networks(swarm, "w3").discovery.names == []


@pytest.mark.parametrize(("graceful", "members"), [("true", 2), ("false", 3)])
def test_only_a_graceful_stop_is_noticed_at_once(graceful, members):
    run = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 2}}
events: [{{at: 3s, crash: {{target: w1, graceful: {graceful}}}}}]
until: 4s
expect: [{{at_end: nodes.m1.gossip_members == {members} && !nodes.w1.up}}]
""")
    assert run.verdict == "pass"
