"""Nodes exchange the names and addresses of their tasks by gossip."""

from __future__ import annotations

import cProfile
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

import simswarm
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.discovery import Endpoint
from simswarm.swarm.gossip.networkdb import Change, Key
from simswarm.swarm.node.networks import ENDPOINTS, EndpointRow, NodeNetworks
from tests.paths import ROOT

SCENARIOS = ROOT / "scenarios" / "teaching"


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
    actions = [record.get("action") for record in swarm.trace.records("engine.container")]
    assert "stop" not in actions


def test_names_of_a_lost_node_vanish_when_gossip_declares_it_dead(swarm):
    swarm.crash("w3", lose="unsynced")
    swarm.advance("3s")
    assert len(names(swarm, "w1", "tasks.web")) == 4, "nobody knows yet"
    swarm.advance("10s")
    assert len(names(swarm, "w1", "tasks.web")) == 3


@pytest.mark.parametrize("gossip", [False, True])
def test_code_of_gossip_runs_only_if_it_is_on(gossip):
    swarm = simswarm.Cluster(managers=1, workers=2, seed=1, gossip=gossip)
    with cProfile.Profile(builtins=False) as profile:
        swarm.docker("service create --name web -p 8080:80 nginx")
        swarm.advance("2s")
    # Python 3.14 lists some built-in functions by name, even with `builtins=False`.
    functions = [entry.code for entry in profile.getstats() if not isinstance(entry.code, str)]
    files = {Path(function.co_filename).as_posix() for function in functions}
    for part in ("simswarm/swarm/gossip/", "node/networks.py", "check/gossip.py"):
        assert any(part in file for file in files) == gossip


@pytest.mark.slow
@pytest.mark.parametrize("name", ["02-worker-crash", "04-drain"])
def test_gossip_changes_nothing_in_the_control_plane(name):
    # Without `until`, only one of the runs would wait for gossip to spread.
    variants = [{"cluster.gossip": on, "until": "2m"} for on in (False, True)]
    runs = [
        play(load_scenario(SCENARIOS / f"{name}.yaml", keys, runnable=True)) for keys in variants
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


@pytest.fixture
def rotating(monkeypatch) -> simswarm.Cluster:
    """Return a swarm that rotates its keys every 40 s, and in which w2 can't reach the manager."""
    monkeypatch.setattr("simswarm.swarm.manager.ca.rotation.KEY_ROTATION", 40 * SECOND)
    swarm = simswarm.Cluster(managers=1, workers=2, seed=1, gossip=True)
    swarm.docker("network create -d overlay front")
    swarm.docker("service create --name web --mode global --network front nginx")
    swarm.advance(until="converged")
    swarm.act(partition={"groups": [["w2"]], "only": "raft"})
    return swarm


def test_a_node_that_missed_one_rotation_of_keys_stays_in_the_group(rotating):
    rotating.advance("65s")
    assert {record.node for record in rotating.trace.records("gossip.keys")} == {"m1", "w1"}
    assert len(names(rotating, "w1", "tasks.web")) == 3
    assert not list(rotating.trace.records("gossip.unreadable"))


@pytest.mark.parametrize("remedy", ["rotation", "restart"])
def test_a_node_that_missed_two_rotations_is_isolated_even_with_a_manager(rotating, remedy):
    rotating.advance("82s")
    rotating.heal()
    rotating.advance("25s")
    assert "w2" in {record.node for record in rotating.trace.records("gossip.keys")}
    assert [len(names(rotating, node, "tasks.web")) for node in ("w1", "w2")] == [2, 1]
    unreadable = [
        (record.node, record.get("source"))
        for record in rotating.trace.records("gossip.unreadable")
    ]
    assert sorted(unreadable) == [("m1", "w2"), ("w1", "w2"), ("w2", "m1"), ("w2", "w1")]
    if remedy == "restart":
        rotating.crash("w2")
        rotating.restart("w2")
    rotating.advance("15s" if remedy == "restart" else "50s")
    assert [len(names(rotating, node, "tasks.web")) for node in ("w1", "w2")] == [3, 3]


def attached(tables: NodeNetworks, network: str, address: str | None):
    """Tell a node that it has this address on a network, or none."""
    attachments = tuple(
        replace(attachment, addresses=(address,))
        if attachment.network_id == network
        else attachment
        for attachment in tables.attachments
        if address or attachment.network_id != network
    )
    tables.on_session(SimpleNamespace(attachments=attachments), ())


@pytest.mark.parametrize(("address", "kept"), [(None, []), ("10.0.1.99/24", ["10.0.1.99"])])
def test_a_node_keeps_its_address_on_a_network_until_its_last_container_has_ended(
    swarm, address, kept
):
    tables = networks(swarm, "w1")
    (front,) = {network for network, _ in tables.discovery.names}
    before, overlay = tables.get_source_address(front), tables.overlays[front]
    attached(tables, front, address)
    assert tables.get_source_address(front) == before
    tables.sync_endpoints(())
    assert [peer for peer in overlay.peers if overlay.host_of(peer) == ""] == kept
    assert tables.get_source_address(front) == "".join(kept)


@pytest.mark.parametrize(
    ("change", "is_disabled", "old", "fixed"),
    [(Change.CREATE, True, 1, 0), (Change.UPDATE, False, 0, 1)],
)
def test_a_first_record_counts_by_its_content_once_that_is_fixed(change, is_disabled, old, fixed):
    endpoint = Endpoint("task", "front", "api.1", "10.0.1.9", "api", "api-id")
    value = msgspec.json.encode(EndpointRow(endpoint, "front", is_disabled)).decode()
    for engine, expected in (("28", old), ("29", fixed)):
        swarm = simswarm.Cluster(managers=1, workers=0, gossip=True, engine=engine)
        own = networks(swarm, "m1")
        own.on_entry(change, Key("front", ENDPOINTS, "task"), value)
        assert len(own.discovery.resolve("front", "api")) == expected
