"""Running nodes are promoted, demoted, expelled from Raft, and removed."""

from __future__ import annotations

from typing import Any

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.raft_membership import RaftMembership
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.objects import Node as NodeObject
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.wire.control import (
    ForceNewCluster,
    Info,
    ListNodes,
    NodeList,
    NodeResult,
    UpdateNode,
)
from simswarm.swarm.wire.raft_join import JoinRaft
from tests.swarm.node.swarm import Swarm


def nodes(swarm: Swarm, via: str) -> dict[str, NodeObject]:
    answer = swarm.call(via, ListNodes())
    assert isinstance(answer, NodeList), answer
    return {node.name: node for node in answer.nodes}


def members(swarm: Swarm, via: str) -> dict[str, int]:
    return {status.name: status.raft_id for status in swarm.call(via, ListNodes()).managers}


def want(swarm: Swarm, via: str, name: str, role: NodeRole) -> Any:
    node = nodes(swarm, via)[name]
    return swarm.call(via, UpdateNode(node.id, node.meta.version, replace(node.spec, role=role)))


def up(**size: int) -> Swarm:
    swarm = Swarm(**size)
    count = len(swarm.machines)
    swarm.run_until(lambda: leading(swarm) and len(nodes(swarm, leading(swarm))) == count)
    return swarm


def leading(swarm: Swarm) -> str:
    for name, machine in swarm.machines.items():
        manager = None if machine.node is None else machine.node.manager
        if manager is not None and manager.is_leader:
            return name
    return ""


def is_manager(swarm: Swarm, name: str) -> bool:
    return swarm.node(name).manager is not None


def test_mgr08_promoted_worker_joins_raft_and_gets_the_full_state():
    swarm = up(managers=1, workers=2)
    assert isinstance(want(swarm, "m1", "w1", NodeRole.MANAGER), NodeResult)
    took = swarm.run_until(lambda: is_manager(swarm, "w1"))
    assert took >= SECOND // 2
    swarm.run(3 * SECOND)
    assert members(swarm, "w1") == {"m1": 1, "w1": 2}
    assert nodes(swarm, "w1")["w1"].role is NodeRole.MANAGER
    own = swarm.node("w1").manager
    assert own is not None
    assert own.store.index == swarm.node("m1").manager.store.index


def test_mgr07_demoted_manager_becomes_a_worker_and_forgets_the_log():
    swarm = up(managers=3, workers=1)
    assert isinstance(want(swarm, "m1", "m3", NodeRole.WORKER), NodeResult)
    swarm.run_until(lambda: not is_manager(swarm, "m3"))
    swarm.run_until(lambda: nodes(swarm, "m1")["m3"].role is NodeRole.WORKER)
    swarm.run(3 * SECOND)
    assert members(swarm, "m1") == {"m1": 1, "m2": 2}
    assert sorted(swarm["m3"].disk) == ["contacts", "identity", "membership"]


def test_mgr07_demoted_leader_hands_over_and_may_come_back_under_another_raft_id():
    swarm = up(managers=3, workers=1)
    assert isinstance(want(swarm, "m1", "m1", NodeRole.WORKER), NodeResult)
    swarm.run_until(lambda: not is_manager(swarm, "m1"))
    leader = leading(swarm)
    assert leader in ("m2", "m3")
    swarm.run_until(lambda: nodes(swarm, leader)["m1"].role is NodeRole.WORKER)
    assert isinstance(want(swarm, leader, "m1", NodeRole.MANAGER), NodeResult)
    swarm.run_until(lambda: is_manager(swarm, "m1"))
    swarm.run(3 * SECOND)
    assert members(swarm, leader) == {"m1": 4, "m2": 2, "m3": 3}


def test_mgr11_the_last_manager_forces_a_new_cluster_with_all_committed_entries():
    swarm = up(managers=3, workers=1)
    swarm.run(3 * SECOND)
    before = nodes(swarm, "m2")
    index = swarm.node("m2").manager.replica.consensus.raw.raft.commit
    swarm.crash("m1")
    swarm.crash("m3")
    swarm.run(30 * SECOND)
    info = swarm.call("m2", ForceNewCluster())
    assert info == Info(before["m2"].id, "m2", controls=True)
    assert members(swarm, "m2") == {"m2": 2}
    assert nodes(swarm, "m2").keys() == before.keys()
    assert swarm.node("m2").manager.replica.consensus.raw.raft.commit > index


def ask_for_a_seat(swarm: Swarm, node_id: str, name: str, address: str) -> None:
    """As if that node had asked; what comes of it leaves with the leader's next step."""
    manager = swarm.node("m1").manager
    assert manager is not None
    manager._membership.on_request("w1", JoinRaft(node_id, name, address))
    swarm.run(10 * SECOND)


def test_mgr12_a_node_that_is_unreachable_at_its_address_does_not_become_a_member():
    swarm = up(managers=1, workers=1)
    ask_for_a_seat(swarm, "x", "x", "nowhere")
    assert members(swarm, "m1") == {"m1": 1}
    want(swarm, "m1", "w1", NodeRole.MANAGER)
    swarm.run(5 * SECOND)
    assert members(swarm, "m1") == {"m1": 1, "w1": 2}


def test_mgr02_a_rejoining_member_keeps_its_id_with_the_new_address():
    swarm = up(managers=1, workers=2)
    want(swarm, "m1", "w1", NodeRole.MANAGER)
    swarm.run_until(lambda: is_manager(swarm, "w1"))
    want(swarm, "m1", "w2", NodeRole.MANAGER)
    swarm.run_until(lambda: is_manager(swarm, "w2"))
    before = members(swarm, "m1")
    ask_for_a_seat(swarm, nodes(swarm, "m1")["w2"].id, "w2", "elsewhere")
    listed = swarm.call("m1", ListNodes()).managers
    assert {one.name: one.raft_id for one in listed} == before
    assert [one.address for one in listed if one.name == "w2"] == ["elsewhere"]


def up_with_three_managers() -> tuple[Swarm, RaftMembership, Member]:
    """Return a swarm, the membership handler of its leader m1, and the member m3."""
    swarm = up(managers=3, workers=1)
    swarm.run(3 * SECOND)
    manager = swarm.node("m1").manager
    assert manager is not None
    membership = manager._membership
    return swarm, membership, next(peer for peer in membership.members if peer.name == "m3")


def test_a_change_of_address_is_confirmed_only_once_it_is_applied(monkeypatch):
    swarm, membership, member = up_with_three_managers()
    accepted = []
    monkeypatch.setattr(membership, "_accept_join", lambda _, new: accepted.append(new.address))
    # The calls below are outside of a step, where no timer can be set.
    monkeypatch.setattr(membership, "_schedule_retry", lambda _: None)
    membership.on_request("w1", JoinRaft(member.node_id, "m3", "elsewhere"))
    membership.on_members_changed()
    assert accepted == []
    swarm.run(3 * SECOND)
    assert accepted == ["elsewhere"]


def test_a_change_of_address_is_refused_if_the_member_is_removed_first(monkeypatch):
    swarm, membership, member = up_with_three_managers()
    refused = []
    monkeypatch.setattr(membership, "_refuse_join", lambda requester, *_: refused.append(requester))
    membership.remove(member)
    membership.on_request("w1", JoinRaft(member.node_id, "m3", "elsewhere"))
    swarm.run(3 * SECOND)
    assert refused == ["w1"]
