"""Property-based tests of certificates and membership during crashes and partitions.

Roots and tokens are rotated, and machines join, change their role or are removed. No schedule may
leave a node with privileges that it must not have, or lock out a legitimate member. Each test
generates commands and faults, heals and starts everything, and lets the swarm settle. No invariant
may be violated. If there is a leader in the end, every connected node must have the certificate of
its role, and trust only the swarm's root.
"""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simswarm.hunt.mutants.patch import Patch
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.model.objects import NodeState
from simswarm.swarm.node.enrolment import Enrolment
from tests.integration.swarm.storms import events

CALM = 60
REST = 300
"""Seconds at the end: who could not renew its certificate tries again ever more seldom."""
NODES = ["m1", "m2", "m3", "w1", "w2"]
ORDERS = st.one_of(
    st.sampled_from(
        [
            {"docker": "swarm ca --rotate"},
            {"docker": "--host m2 swarm ca --rotate"},
            {"docker": "swarm join-token --rotate worker"},
            {"docker": "swarm join-token --rotate manager"},
            {"docker": "swarm update --autolock=true"},
            {"docker": "node rm --force w1"},
        ]
    ),
    st.builds(lambda node: {"promote": node}, st.sampled_from(["w1", "w2", "m3"])),
    st.builds(lambda node: {"demote": node}, st.sampled_from(["m1", "m2", "m3", "leader"])),
    st.builds(
        lambda node, role: {"join": {"node": node, "role": role}},
        st.sampled_from(["n1", "n2"]),
        st.sampled_from(["manager", "worker"]),
    ),
)
EVENTS = events(NODES, ORDERS, ["w1", "w2"], orders_until=50, faults_until=40, max_events=10)


def played(seed: int, events: list[dict[str, Any]], rest: int = REST) -> ScenarioRunner:
    """A swarm after such a storm, and a rest."""
    convergence = [{"at": f"{CALM}s", "heal": "all"}, {"at": f"{CALM}s", "restart": "all"}]
    storm = {
        "until": f"{CALM + rest}s",
        "cluster": {"managers": 3, "workers": 2},
        "stack": {"services": {"web": {"image": "web", "deploy": {"replicas": 3}}}},
        "events": [*events, *convergence],
    }
    runner = ScenarioRunner(
        load_scenario("simswarm: 1\nname: storm\n", storm, runnable=True), RunOptions(seed=seed)
    )
    runner.form()
    runner.play()
    return runner


def left_behind(runner: ScenarioRunner) -> list[str]:
    """Describe ready nodes with an outdated role or root certificate, and an endless rotation."""
    facts = runner.simulation.view.committed
    assert facts.cluster is not None
    root_ca = facts.cluster.root_ca
    assert root_ca is not None
    machines = {host.node.node_id: host.node for host in runner.world.hosts.values() if host.up}
    found = []
    states = []
    for id, known in facts.nodes.items():
        node, machine = known.node, machines.get(id)
        states.append(node.status.state)
        if node.status.state is not NodeState.READY or machine is None:
            continue
        own = machine.credentials
        if own.role is not node.role:
            found.append(f"{node.name} has a certificate for another role")
        if own.trust != root_ca.trust:
            found.append(f"{node.name} believes in other roots")
    if root_ca.rotation is not None and all(state is NodeState.READY for state in states):
        found.append("the new root is never the root")
    return found


def check(seed: int, events: list[dict[str, Any]]) -> None:
    runner = played(seed, events)
    assert [
        invariant.name for invariant in runner.simulation.invariants if not invariant.holds
    ] == []
    if runner.simulation.view.has_working_leader():
        assert left_behind(runner) == []


DRAWN = given(st.integers(0, 2**32), EVENTS)
QUICK = settings(max_examples=6, deadline=None, suppress_health_check=[HealthCheck.too_slow])
LONG = settings(QUICK, max_examples=40)


@pytest.mark.slow
@QUICK
@DRAWN
def test_no_node_is_locked_out_or_overprivileged(seed, events):
    check(seed, events)


test_nobody_is_locked_out_or_has_too_much_at_length = pytest.mark.soak(LONG(DRAWN(check)))

TURN = [{"at": "5s", "docker": "swarm ca --rotate"}, {"at": "20s", "demote": "m3"}]


@pytest.mark.slow
def test_without_faults_all_nodes_follow_their_swarm_without_a_rest():
    assert left_behind(played(1, TURN, rest=0)) == []


@pytest.mark.parametrize(
    ("name", "what"),
    [
        ("renew", "m3 has a certificate for another role"),
        ("set_trust", "w1 believes in other roots"),
    ],
)
@pytest.mark.slow
def test_a_node_that_does_not_follow_its_swarm_is_detected(name, what):
    patch = Patch()
    patch.attribute(Enrolment, name, lambda *_: None)
    try:
        assert what in left_behind(played(1, TURN, rest=0))
    finally:
        patch.undo()
