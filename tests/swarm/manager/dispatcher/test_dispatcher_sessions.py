"""The dispatcher's sessions, heartbeats and handling of silent nodes, with manual timers."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.errors import NotLeader
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND
from simswarm.swarm.manager.routing import Route
from simswarm.swarm.model.objects import NodeState, NodeStatus, TaskState
from simswarm.swarm.wire.dispatcher import (
    Heartbeat,
    HeartbeatReply,
    OpenAssignments,
    OpenSession,
    RemoveTask,
    SessionMessage,
    SessionRefused,
    UpdateTaskStatus,
)
from tests.swarm.manager.dispatcher.harness import (
    DispatcherHarness,
    build_cluster,
    build_description,
    build_node,
    build_task,
)

UNKNOWN = 'Node moved to "unknown" state due to leadership change in cluster'
PERIODS = (4_500 * MILLISECOND, 5_500 * MILLISECOND)
"""The drawn heartbeat period is within these."""


def down(message: str = "heartbeat failure") -> NodeStatus:
    return NodeStatus(NodeState.DOWN, message)


def keep_alive(harness: DispatcherHarness, name: str, session: str, seconds: int) -> None:
    for _ in range(seconds // 4):
        harness.run(4 * SECOND)
        harness.send_heartbeat(name, session)


# ── a new leader ─────────────────────────────────────────────────────────────────────────────


def test_new_leader_marks_every_node_unknown_that_is_not_down():
    harness = DispatcherHarness(
        build_node("w1", status=NodeStatus(NodeState.READY)), build_node("w2", status=down("gone"))
    )
    assert harness.node("w1").status == NodeStatus(NodeState.UNKNOWN, UNKNOWN)
    assert harness.node("w2").status == down("gone")


def test_unknown_marks_are_written_in_transactions_of_200():
    harness = DispatcherHarness(*(build_node(f"w{n:03}") for n in range(450)))
    writes = [entry for entry in harness.proposer.log if entry[0] == "dispatcher.unknown"]
    assert [changes for _, changes in writes] == [200, 200, 50]


def test_unknown_node_goes_down_after_six_periods():
    harness = DispatcherHarness(build_node("w1"))
    harness.run(6 * PERIODS[0] - 1)
    assert harness.node("w1").status.state == NodeState.UNKNOWN
    harness.run(6 * (PERIODS[1] - PERIODS[0]) + 101 * MILLISECOND)
    assert harness.node("w1").status == down('heartbeat failure for node in "unknown" state')


def test_down_node_is_orphaned_a_day_after_the_new_leader_began():
    harness = DispatcherHarness(
        build_node("w1", status=down()), build_task("t1", "w1", TaskState.RUNNING)
    )
    harness.run(24 * HOUR - 1)
    assert harness.task("t1").status.state == TaskState.RUNNING
    harness.run(1)
    assert harness.task("t1").status.state == TaskState.ORPHANED


# ── registration ─────────────────────────────────────────────────────────────────────────────


def test_dis20_registration_is_answered_once_ready_is_committed():
    harness = DispatcherHarness(build_node("w1"))
    harness.proposer.holding = True
    harness.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    harness.run(1 * SECOND)
    assert harness.take() == []
    harness.proposer.release()
    harness.drain()
    (message,) = harness.take(SessionMessage, "w1")
    assert message.node == harness.node("w1")
    assert message.node.status == NodeStatus(NodeState.READY, "", "w1")
    assert message.managers == harness.managers


def test_registration_is_written_within_100_ms():
    harness = DispatcherHarness(build_node("w1"))
    harness.run(30 * MILLISECOND)
    harness.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    harness.run(70 * MILLISECOND - 1)
    assert harness.node("w1").status.state == NodeState.UNKNOWN
    harness.run(1)
    assert harness.node("w1").status.state == NodeState.READY


def test_description_of_the_registration_is_stored():
    harness = DispatcherHarness(build_node("w1"))
    description = build_description("w1")
    changed = type(description)(hostname="w1", engine_version="20.10.24")
    harness.receive("w1", OpenSession("id-w1", "", changed))
    harness.run(100 * MILLISECOND)
    assert harness.node("w1").description == changed


def test_dis01_registering_twice_gives_a_new_session_id():
    harness = DispatcherHarness(build_node("w1"))
    first = harness.register("w1")
    second = harness.register("w1")
    assert first
    assert second
    assert first != second
    harness.send_heartbeat("w1", first)
    assert [m.message for m in harness.take(SessionRefused)] == ["session invalid"]


def test_valid_session_id_is_kept_and_not_rate_limited():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1")
    for _ in range(10):
        assert harness.register("w1", session) == session


def test_session_id_of_another_leader_means_a_new_registration():
    harness = DispatcherHarness(build_node("w1"))
    assert harness.register("w1", "stale") != "stale"


def test_dis02_fourth_registration_within_8_seconds_is_refused():
    harness = DispatcherHarness(build_node("w1"))
    for _ in range(3):
        harness.register("w1")
    harness.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    (refused,) = harness.take(SessionRefused, "w1")
    assert refused.code == "unavailable"
    assert refused.message == "node id-w1 exceeded rate limit count of registrations"
    harness.run(8 * SECOND)
    assert harness.register("w1")


def test_first_registration_of_a_node_new_to_the_dispatcher_does_not_count():
    harness = DispatcherHarness()
    harness.put(build_node("w9"))
    for _ in range(4):
        harness.register("w9")
    harness.receive("w9", OpenSession("id-w9", "", build_description("w9")))
    (refused,) = harness.take(SessionRefused, "w9")
    assert refused.code == "unavailable"


def test_unknown_node_is_refused():
    harness = DispatcherHarness()
    harness.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    assert harness.take() == [SessionRefused("", "unknown", "node not found")]


def test_node_deleted_while_its_registration_waits_is_refused():
    harness = DispatcherHarness(build_node("w1"))
    harness.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    harness.delete("Node", "id-w1")
    harness.run(100 * MILLISECOND)
    assert [m.message for m in harness.take(SessionRefused)] == ["node not found"]


@pytest.mark.parametrize("identity", [Identity(""), Identity("w2"), Identity("w1", "id-w2")])
def test_dis03_dis20_caller_that_does_not_own_the_node_is_denied(identity):
    harness = DispatcherHarness(build_node("w1"), build_node("w2"))
    message = OpenSession("id-w1", "", build_description("w1"))
    harness.dispatcher.receive(Route("w1"), identity, message)
    harness.drain()
    assert [m.code for m in harness.take(SessionRefused)] == ["permission denied"]


@pytest.mark.parametrize("identity", [Identity(""), Identity("w2", "id-w2")])
def test_dis05_dis17_dis19_session_of_another_node_cannot_be_used(identity):
    harness = DispatcherHarness(build_node("w1"), build_node("w2"), build_task("t1", "w1"))
    session = harness.register("w1")
    messages = (
        Heartbeat("id-w1", session),
        OpenAssignments("id-w1", session),
        UpdateTaskStatus("id-w1", session, 3, ()),
    )
    for message in messages:
        harness.dispatcher.receive(Route("w2"), identity, message)
        harness.drain()
    refused = harness.take()
    assert [m.code for m in refused] == ["permission denied"] * 3
    assert refused[2].request == 3


def test_responses_take_the_route_of_the_request():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1", via="m2")
    harness.send_heartbeat("w1", session)
    assert harness.take(HeartbeatReply, "w1")


def test_messages_on_an_old_route_change_nothing():
    harness = DispatcherHarness(build_node("w1"), build_task("t1", "w1"))
    session = harness.register("w1", via="m2")
    harness.register("w1", session, via="m3")
    harness.open_assignments("w1", session, via="m3")
    harness.take()
    harness.open_assignments("w1", session, via="m2")
    assert [m.message for m in harness.take()] == ["session invalid"]
    harness.send_heartbeat("w1", session)
    assert harness.take(HeartbeatReply, "w1")


def test_a_session_that_an_old_request_misrouted_is_reopened():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1", via="m2")
    harness.register("w1", session, via="m3")
    harness.receive("w1", OpenSession("id-w1", session, build_description("w1")), "m2")
    harness.run(SECOND)
    harness.take()
    harness.send_heartbeat("w1", session)
    assert [m.message for m in harness.take(SessionRefused)] == ["session invalid"]


# ── heartbeats ───────────────────────────────────────────────────────────────────────────────


def test_dis04_dis23_heartbeat_is_answered_with_a_period_within_epsilon():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1")
    for _ in range(200):
        harness.send_heartbeat("w1", session)
    replies = harness.take(HeartbeatReply, "w1")
    assert len(replies) == 200
    assert all(PERIODS[0] <= reply.period <= PERIODS[1] for reply in replies)
    assert len({reply.period for reply in replies}) > 150


def test_dis06_dis24_node_goes_down_exactly_three_drawn_periods_after_its_last_heartbeat():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1")
    keep_alive(harness, "w1", session, 60)
    harness.send_heartbeat("w1", session)
    reply = harness.take(HeartbeatReply, "w1")[-1]
    assert harness.timers["expiry/id-w1"] == harness.out.now.mono + 3 * reply.period
    harness.run(3 * reply.period - 1)
    assert harness.node("w1").status.state == NodeState.READY
    harness.run(100 * MILLISECOND + 1)
    assert harness.node("w1").status == NodeStatus(NodeState.DOWN, "heartbeat failure", "w1")


def test_dis24_heartbeats_keep_a_node_ready():
    harness = DispatcherHarness(build_node("w1"))
    keep_alive(harness, "w1", harness.register("w1"), 120)
    assert harness.node("w1").status.state == NodeState.READY


def test_dis07_heartbeat_without_a_session_is_refused():
    harness = DispatcherHarness(build_node("w1"))
    harness.send_heartbeat("w1", "")
    harness.send_heartbeat("w2", "")
    assert harness.take() == [
        SessionRefused("", "invalid argument", "session invalid"),
        SessionRefused("", "not found", "node not registered"),
    ]


def test_dis24_node_that_was_down_registers_again_without_a_limit():
    harness = DispatcherHarness(build_node("w1"))
    for _ in range(3):
        session = harness.register("w1")
    harness.run(17 * SECOND)
    assert harness.node("w1").status.state == NodeState.DOWN
    harness.send_heartbeat("w1", session)
    assert [m.message for m in harness.take(SessionRefused)] == ["node not registered"]
    assert harness.register("w1", session)
    assert harness.node("w1").status == NodeStatus(NodeState.READY, "", "w1")


def test_dis24_changed_period_counts_from_the_next_heartbeat():
    harness = DispatcherHarness(build_node("w1"), build_cluster(5 * SECOND))
    session = harness.register("w1")
    harness.put(build_cluster(20 * SECOND))
    harness.send_heartbeat("w1", session)
    (reply,) = harness.take(HeartbeatReply)
    assert abs(reply.period - 20 * SECOND) <= 500 * MILLISECOND


def test_period_shorter_than_epsilon_stays_positive():
    harness = DispatcherHarness(build_node("w1"), build_cluster(100 * MILLISECOND))
    session = harness.register("w1")
    for _ in range(50):
        harness.send_heartbeat("w1", session)
    assert all(reply.period >= 50 * MILLISECOND for reply in harness.take(HeartbeatReply))


def test_node_whose_registration_waits_for_a_commit_is_not_declared_down():
    harness = DispatcherHarness(build_node("w1"))
    session = harness.register("w1")
    harness.proposer.holding = True
    harness.receive("w1", OpenSession("id-w1", session, build_description("w1")))
    harness.run(60 * SECOND)
    harness.proposer.release()
    harness.drain()
    harness.run(10 * SECOND)
    assert harness.node("w1").status.state == NodeState.READY
    assert harness.take(SessionMessage, "w1")[-1].session_id == session


def test_orphaning_is_cancelled_when_the_node_comes_back():
    harness = DispatcherHarness(build_node("w1"), build_task("t1", "w1", TaskState.RUNNING))
    harness.register("w1")
    harness.run(17 * SECOND)
    assert harness.node("w1").status.state == NodeState.DOWN
    assert "orphan/id-w1" in harness.timers
    harness.register("w1")
    assert "orphan/id-w1" not in harness.timers


def test_only_tasks_that_may_have_made_progress_are_orphaned():
    states = (TaskState.PENDING, TaskState.ASSIGNED, TaskState.RUNNING, TaskState.REJECTED)
    tasks = [build_task(f"t{state:d}", "w1", state) for state in states]
    harness = DispatcherHarness(build_node("w1"), *tasks)
    harness.register("w1")
    harness.run(24 * HOUR + 17 * SECOND)
    after = [harness.task(task.id).status.state for task in tasks]
    assert after == [
        TaskState.PENDING,
        TaskState.ORPHANED,
        TaskState.ORPHANED,
        TaskState.REJECTED,
    ]


# ── session messages ─────────────────────────────────────────────────────────────────────────


def test_dis21_change_of_the_own_node_object_is_sent():
    harness = DispatcherHarness(build_node("w1"), build_node("w2"))
    session = harness.register("w1")
    harness.register("w2")
    harness.take()
    changed = harness.node("w1")
    spec = type(changed.spec)(name="w1", labels=(("zone", "a"),))
    harness.put(type(changed)(changed.id, spec, description=changed.description))
    (message,) = harness.take()
    assert message == SessionMessage(session, harness.node("w1"), harness.managers)


def test_dis21_changed_manager_list_is_sent_to_every_node_once():
    harness = DispatcherHarness(build_node("w1"), build_node("w2"), build_node("w3"))
    harness.register("w1")
    harness.register("w2")
    harness.take()
    harness.managers = (*harness.managers, ("m3", 10))
    harness.dispatcher.on_managers_changed()
    harness.dispatcher.on_managers_changed()
    harness.drain()
    told = harness.take(SessionMessage)
    assert [message.node.id for message in told] == ["id-w1", "id-w2"]
    assert all(message.managers == harness.managers for message in told)


def test_removed_node_still_receives_updates_of_its_tasks():
    harness = DispatcherHarness(build_node("w1"), build_task("t1", "w1"))
    harness.open_assignments("w1", harness.register("w1"))
    harness.take()
    harness.delete("Node", "id-w1")
    harness.delete("Task", "t1")
    harness.run(100 * MILLISECOND)
    (message,) = harness.take()
    assert message.changes == (RemoveTask("t1"),)
    harness.run(17 * SECOND)
    assert not harness.timers


# ── the end ──────────────────────────────────────────────────────────────────────────────────


def test_lost_leadership_ends_sessions_and_leaves_no_timer():
    harness = DispatcherHarness(build_node("w1"), build_node("w2"), build_node("w3", status=down()))
    session = harness.register("w1")
    harness.receive("w2", OpenSession("id-w2", "", build_description("w2")))
    harness.take()
    harness.lose_leadership(NotLeader("lost"))
    assert harness.take() == [
        SessionRefused(session, "aborted", "dispatcher is stopped"),
        SessionRefused("", "aborted", "dispatcher is stopped"),
    ]
    assert harness.timers == {}


def test_session_on_a_broken_route_is_refused_until_opened_again():
    harness = DispatcherHarness(build_node("w1"), build_node("w2"))
    one, two = harness.register("w1", via="m2"), harness.register("w2")
    harness.open_assignments("w1", one, via="m2")
    harness.dispatcher.on_peer_lost("m2")
    harness.drain()
    harness.take()
    harness.send_heartbeat("w1", one)
    harness.send_heartbeat("w2", two)
    refused, reply = harness.take()
    assert refused == SessionRefused(one, "invalid argument", "session invalid")
    assert isinstance(reply, HeartbeatReply)
    assert harness.register("w1", one, via="m3") == one
    harness.send_heartbeat("w1", one)
    assert harness.take(HeartbeatReply, "w1")
