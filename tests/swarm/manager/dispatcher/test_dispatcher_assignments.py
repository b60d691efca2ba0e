"""Assignments: the complete set, batches of changes, and changes that are not sent."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.dispatcher.assignments import AssignmentStream
from simswarm.swarm.model.objects import TaskState, TaskStatus
from simswarm.swarm.store.tables import Tables
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignTask,
    RemoveTask,
    SessionRefused,
)
from tests.swarm.manager.dispatcher.harness import (
    DispatcherHarness,
    build_node,
    build_task,
    check_stream,
)

BATCH = 100 * MILLISECOND


def opened(*tasks) -> tuple[DispatcherHarness, str]:
    harness = DispatcherHarness(build_node("w1"), *tasks)
    session = harness.register("w1")
    harness.open_assignments("w1", session)
    return harness, session


def ids(message: Assignments) -> list[str]:
    return [c.task.id if isinstance(c, AssignTask) else "-" + c.task_id for c in message.changes]


def test_dis08_assignments_without_a_session_are_refused():
    harness = DispatcherHarness(build_node("w1"))
    harness.open_assignments("w1", "")
    assert [m.code for m in harness.take(SessionRefused)] == ["invalid argument"]


def test_dis09_first_message_is_complete_and_holds_tasks_from_assigned_on():
    states = (TaskState.NEW, TaskState.PENDING, TaskState.ASSIGNED, TaskState.FAILED)
    harness, session = opened(*(build_task(f"t{n}", "w1", s) for n, s in enumerate(states)))
    (message,) = harness.take(Assignments)
    assert (message.kind, message.applies_to, message.results_in) == (
        AssignmentsKind.COMPLETE,
        "",
        "1",
    )
    assert message.session_id == session
    assert ids(message) == ["t2", "t3"]


def test_node_without_tasks_gets_an_empty_complete_set():
    harness, _ = opened()
    (message,) = harness.take(Assignments)
    assert message.changes == ()


def test_dis13_change_is_sent_100_ms_after_the_latest_of_a_burst():
    harness, _ = opened(
        build_task("t1", "w1", TaskState.PENDING), build_task("t2", "w1", TaskState.PENDING)
    )
    harness.take()
    harness.put(build_task("t1", "w1"))
    harness.run(60 * MILLISECOND)
    harness.put(build_task("t2", "w1"))
    harness.run(BATCH - 1)
    assert harness.take(Assignments) == []
    harness.run(1)
    (message,) = harness.take(Assignments)
    assert (message.kind, message.applies_to, message.results_in) == (
        AssignmentsKind.INCREMENTAL,
        "1",
        "2",
    )
    assert ids(message) == ["t1", "t2"]


def test_hundred_changes_are_sent_at_once():
    tasks = [build_task(f"t{n:03}", "w1", TaskState.PENDING) for n in range(150)]
    harness, _ = opened(*tasks)
    harness.take()
    assigned = [replace(task, status=TaskStatus(TaskState.ASSIGNED)) for task in tasks]
    harness.put(*assigned)
    assert [len(m.changes) for m in harness.take(Assignments)] == [100]
    harness.run(BATCH)
    assert [len(m.changes) for m in harness.take(Assignments)] == [50]


def test_dis12_status_that_the_agent_reported_is_not_sent_back():
    harness, _ = opened(build_task("t1", "w1"))
    harness.take()
    for state in (TaskState.ACCEPTED, TaskState.RUNNING, TaskState.FAILED):
        harness.put(build_task("t1", "w1", state))
    harness.run(BATCH)
    assert harness.take(Assignments) == []


def test_desired_state_is_sent_whatever_the_state():
    harness, _ = opened(build_task("t1", "w1", TaskState.RUNNING))
    harness.take()
    harness.put(build_task("t1", "w1", TaskState.RUNNING, desired_state=TaskState.SHUTDOWN))
    harness.run(BATCH)
    (message,) = harness.take(Assignments)
    assert message.changes[0].task.desired_state == TaskState.SHUTDOWN


def test_dis13_added_and_removed_in_one_batch_is_only_a_removal():
    harness, _ = opened(build_task("t1", "w1", TaskState.PENDING))
    harness.take()
    harness.put(build_task("t1", "w1"))
    harness.delete("Task", "t1")
    harness.run(BATCH)
    (message,) = harness.take(Assignments)
    assert message.changes == (RemoveTask("t1"),)


def test_task_that_was_never_sent_is_not_removed():
    harness, _ = opened(build_task("t1", "w1", TaskState.PENDING))
    harness.take()
    harness.delete("Task", "t1")
    harness.run(BATCH)
    assert harness.take(Assignments) == []


def test_tasks_of_other_nodes_are_not_sent():
    harness, _ = opened(build_task("t1", "w2", TaskState.PENDING))
    harness.take()
    harness.put(build_task("t1", "w2"))
    harness.run(BATCH)
    assert harness.take(Assignments) == []


def test_opening_again_starts_from_a_complete_set():
    harness, session = opened(build_task("t1", "w1"))
    harness.put(build_task("t1", "w1", desired_state=TaskState.SHUTDOWN))
    harness.open_assignments("w1", session)
    complete = harness.take(Assignments)[-1]
    assert (complete.kind, complete.results_in) == (AssignmentsKind.COMPLETE, "1")
    harness.run(BATCH)
    assert harness.take(Assignments) == []


@given(
    st.lists(
        st.tuples(
            st.sampled_from(["t1", "t2", "t3"]),
            st.sampled_from([*TaskState]),
            st.sampled_from([TaskState.READY, TaskState.RUNNING, TaskState.SHUTDOWN, None]),
            st.booleans(),
        ),
        max_size=40,
    )
)
def test_agent_that_applies_every_message_matches_the_store(steps):
    """Model: an agent's set after all messages, against the tasks at ASSIGNED or beyond."""
    stream = AssignmentStream("s", Tables(), "id-w1")
    store: dict[str, object] = {}
    agent: dict[str, object] = {}
    expected = ""
    for id, state, desired, send in steps:
        old = store.get(id)
        if desired is None:
            if old is not None:
                del store[id]
                stream.remove(id)
        elif old is None or old.status.state <= state:
            store[id] = build_task(id, "w1", state, desired_state=desired)
            stream.put(store[id])
        check_stream(stream)
        if send and (stream.modifications or not expected):
            message = stream.build_message()
            assert message.applies_to == expected
            expected = message.results_in
            for change in message.changes:
                if isinstance(change, AssignTask):
                    agent[change.task.id] = change.task
                else:
                    agent.pop(change.task_id, None)
    for change in stream.build_message().changes:
        if isinstance(change, AssignTask):
            agent[change.task.id] = change.task
        else:
            agent.pop(change.task_id, None)
    wanted = {
        id: task.desired_state
        for id, task in store.items()
        if task.status.state >= TaskState.ASSIGNED
    }
    assert {id: task.desired_state for id, task in agent.items()} == wanted


def test_an_old_request_for_the_same_session_that_comes_last_ends_no_assignments():
    waiting = build_task("t1", "w1", TaskState.PENDING)
    harness, session = opened(waiting)
    harness.take(Assignments)
    harness.register("w1", session)
    harness.put(replace(waiting, status=TaskStatus(TaskState.ASSIGNED)))
    harness.run(BATCH)
    (message,) = harness.take(Assignments)
    assert (message.kind, ids(message)) == (AssignmentsKind.INCREMENTAL, ["t1"])
