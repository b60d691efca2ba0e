"""Placement by a function: what it receives, and that every leader uses it."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any

import pytest

import simswarm
from simswarm import EligibleNode, PendingTask


def last(task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
    return nodes[-1]


def list_nodes(swarm: simswarm.Cluster, service: str) -> list[str | None]:
    return [task["node"] for task in swarm.services[service]["tasks"]]


def test_a_function_sees_the_eligible_nodes_and_the_earlier_placements() -> None:
    calls: list[tuple[PendingTask, Sequence[EligibleNode]]] = []

    def record(task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
        calls.append((task, nodes))
        return nodes[0]

    size = {"cpus": 2, "memory": "1g"}
    swarm = simswarm.Cluster(1, 2, strategy=record, node=size, zones=["a"])
    swarm.docker("service create --name agent --mode global nginx")
    swarm.advance(2)
    swarm.docker(
        "service create --name web --replicas 5 --label tier=front --reserve-cpu 0.5 "
        "--reserve-memory 512m --constraint node.role==worker nginx"
    )
    swarm.advance(5)
    names = [[node.name for node in nodes] for _, nodes in calls]
    assert names == [["w1", "w2"], ["w1", "w2"], ["w2"], ["w2"]]
    task, nodes = calls[1]
    assert task == PendingTask("web", 2, {"tier": "front"}, 0.5, 2**29, task.random)
    tasks = {"agent": 1, "web": 1}
    assert nodes[0] == EligibleNode("w1", "worker", {"zone": "a"}, 2, 2**30, 1.5, 2**29, tasks)
    assert len({task.random for task, _ in calls if 0 <= task.random < 1}) == 4
    assert "insufficient resources on" in swarm.services["web"]["tasks"][4]["error"]
    node: Any = nodes[0]
    with pytest.raises(dataclasses.FrozenInstanceError):
        node.free_memory = 0
    with pytest.raises(TypeError):
        node.tasks["web"] = 0


def test_a_promoted_and_restarted_latecomer_uses_the_function_as_leader() -> None:
    swarm = simswarm.Cluster(1, 2, strategy=last)
    swarm.act(join="w3")
    swarm.advance(10)
    swarm.docker("node promote w3")
    swarm.advance(10)
    swarm.docker("node demote m1")
    swarm.advance(30)
    swarm.crash("w3")
    swarm.advance(1)
    swarm.restart("w3")
    swarm.advance(120)
    assert swarm.leader == "w3"
    swarm.docker("service create --name web --replicas 3 nginx")
    swarm.advance(until="converged")
    assert list_nodes(swarm, "web") == ["w3"] * 3
    assert not swarm.violations
    assert swarm.replay(swarm.scenario())[1]


def test_the_function_survives_a_failover() -> None:
    swarm = simswarm.Cluster(3, 1, strategy=last)
    swarm.crash("leader")
    swarm.advance(60)
    swarm.docker("service create --name web --replicas 3 nginx")
    swarm.advance(5)
    assert list_nodes(swarm, "web") == ["w1"] * 3


def test_a_swarm_does_not_continue_after_its_function_has_failed() -> None:
    swarm = simswarm.Cluster(1, 0, strategy=lambda task, nodes: nodes[1])
    swarm.docker("service create --name web nginx")
    for _ in range(2):
        with pytest.raises(simswarm.StrategyError, match="IndexError"):
            swarm.advance(5)


@pytest.mark.parametrize("strategy", ["spread", "binpack", "random", last])
def test_only_spread_must_spread_evenly(strategy: Any) -> None:
    run = simswarm.run("fragmentation", strategy=strategy, until="10s")
    names = [invariant.name for invariant in run.invariants]
    assert ("tasks are spread evenly" in names) == (strategy == "spread")
    assert not any(invariant.violations for invariant in run.invariants)


def test_binpack_trades_availability_for_utilization() -> None:
    run = simswarm.run("fragmentation", strategy="binpack")
    assert [result.verdict for result in run.expectations] == ["fail", "fail"]


def test_a_function_that_is_named_like_a_built_in_strategy_is_still_called() -> None:
    def spread(task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
        return nodes[-1]

    run = simswarm.run("fragmentation", strategy=spread, until="10s")
    assert run.digest == simswarm.run("fragmentation", strategy=last, until="10s").digest
    with pytest.raises(simswarm.StrategyError, match="--strategy FILE:spread"):
        simswarm.run(run.lock())
