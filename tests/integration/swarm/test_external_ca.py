"""Scenarios in which an external CA signs the certificates."""

from __future__ import annotations

import pytest

from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.model.objects import NodeState

HERE, NOWHERE = (
    f"swarm update --external-ca protocol=cfssl,url=https://ca.{end}/api/v1/cfssl/sign"
    for end in ("example", "invalid")
)


def ready(*orders: str) -> set[str]:
    """Run one command a minute (`join NAME`, or docker's); return the nodes that are ready."""
    events = [
        {"at": f"{minute}m", "join": order.removeprefix("join ")}
        if order.startswith("join ")
        else {"at": f"{minute}m", "docker": order}
        for minute, order in enumerate(orders, 1)
    ]
    shape = {"cluster": {"managers": 1, "workers": 1}, "events": events, "until": "6m"}
    runner = ScenarioRunner(load_scenario("simswarm: 1\nname: signers\n", shape, runnable=True))
    runner.form()
    runner.play()
    assert not [
        violation
        for invariant in runner.simulation.invariants
        for violation in invariant.violations
    ]
    nodes = runner.simulation.view.committed.nodes.values()
    return {facts.node.name for facts in nodes if facts.node.status.state is NodeState.READY}


@pytest.mark.parametrize(
    ("orders", "is_in"),
    [
        ([HERE], True),
        ([NOWHERE], False),
        ([NOWHERE, HERE], True),
        (["swarm ca --rotate", HERE], True),
    ],
)
def test_crt38_no_node_joins_while_the_external_ca_is_unavailable(
    orders: list[str], is_in: bool
) -> None:
    assert ready(*orders, "join n1") == {"m1", "w1", *(["n1"] if is_in else [])}


def test_a_signer_keeps_the_key_that_it_was_given() -> None:
    orders = (HERE, "join n1", "swarm ca --rotate", "join n2")
    assert ready(*orders) == {"m1", "w1", "n1"}
