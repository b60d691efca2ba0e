"""A removed node is refused, although it still has a valid certificate."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Cluster, NodeDescription
from simswarm.swarm.raft import LeaderHeartbeat, RequestVote
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import GetRoot
from simswarm.swarm.wire.control import ListNodes
from simswarm.swarm.wire.dispatcher import (
    Heartbeat,
    OpenAssignments,
    OpenSession,
    SessionRefused,
    UpdateTaskStatus,
)
from simswarm.swarm.wire.forward import ForwardCall, FromLeader, NotLeading, ToLeader
from tests.swarm.manager.dispatcher.harness import PutObjects
from tests.swarm.manager.manager_group import ManagerGroup, identity

OF_AGENTS = (
    OpenSession("id-w1", "s", NodeDescription("w1")),
    Heartbeat("id-w1", "s"),
    OpenAssignments("id-w1", "s"),
    UpdateTaskStatus("id-w1", "s", 1, ()),
)
OF_MANAGERS = (
    RequestVote(99, 3, 1, 1000, 99),
    LeaderHeartbeat(99, 3, 1, 0),
    ToLeader("w2", identity("w2"), codec.encode(OF_AGENTS[1])),
    FromLeader("w2", b""),
    ForwardCall(1, Identity("client"), codec.encode(ListNodes())),
    NotLeading("w2"),
)


@pytest.fixture(scope="module")
def managers() -> ManagerGroup:
    """m3 and w1 have been removed."""
    managers = ManagerGroup()
    blacklisted = (("id-m3", 2**60), ("id-w1", 2**60))
    cluster = replace(managers.manager("m1").store.find(Cluster)[0], blacklisted=blacklisted)
    managers.step(
        "m1",
        lambda m: (m.store.update(PutObjects((cluster,))), m.replica.consensus.process_ready()),
    )
    managers.settle()
    return managers


@pytest.mark.parametrize("message", OF_AGENTS, ids=lambda value: type(value).__name__)
@pytest.mark.parametrize("via", ["m1", "m2"])
def test_every_message_of_a_removed_node_is_refused(managers, message, via):
    managers.sent.clear()
    managers.send_message("w1", via, message)
    told = [codec.decode(send.frame) for _, send in managers.sent if send.target == "w1"]
    text = "node id-w1 was removed from swarm"
    assert told == [SessionRefused("s", "permission denied", text)]
    assert managers["m1"].loops[-1].received == []


@pytest.mark.parametrize("message", OF_MANAGERS, ids=lambda value: type(value).__name__)
def test_a_removed_manager_is_ignored(managers, message):
    raft = managers.manager("m1").replica.consensus.raw.raft
    before = (raft.term, raft.role, raft.ticks)
    managers.sent.clear()
    frame = codec.encode(message)
    managers.step("m1", lambda m: m.deliver("m3", identity("m3"), codec.decode(frame), frame))
    assert [send for name, send in managers.sent if name == "m1"] == []
    assert (raft.term, raft.role, raft.ticks) == before


def test_a_removed_node_may_join_again_like_any_other(managers):
    managers["m1"].trace.clear()
    managers.send_message("w1", "m1", GetRoot())
    assert [kind for kind, _ in managers["m1"].trace] == []
