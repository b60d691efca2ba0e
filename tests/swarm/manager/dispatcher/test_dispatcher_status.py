"""Status reports are accepted at once, written in batches, and never lower a task's state."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.errors import NotLeader
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.model.objects import TaskState, TaskStatus
from simswarm.swarm.wire.dispatcher import SessionRefused, TaskStatusAccepted, UpdateTaskStatus
from tests.swarm.manager.dispatcher.harness import DispatcherHarness, build_node, build_task

BATCH = 100 * MILLISECOND


def status(state: TaskState, message: str = "", **fields) -> TaskStatus:
    return TaskStatus(state, 5, message, **fields)


def report(
    harness: DispatcherHarness, session: str, *updates: tuple[str, TaskStatus], request: int = 1
) -> None:
    harness.receive("w1", UpdateTaskStatus("id-w1", session, request, updates))


def opened(*tasks) -> tuple[DispatcherHarness, str]:
    harness = DispatcherHarness(build_node("m1"), build_node("w1"), build_node("w2"), *tasks)
    return harness, harness.register("w1")


def writes(harness: DispatcherHarness) -> list[int]:
    return [changes for name, changes in harness.proposer.log if name == "dispatcher.update"]


def test_dis18_report_is_accepted_at_once_and_written_with_the_next_flush():
    harness, session = opened(build_task("t1", "w1"))
    report(harness, session, ("t1", status(TaskState.RUNNING, "started")), request=9)
    assert harness.take() == [TaskStatusAccepted(session, 9)]
    assert harness.task("t1").status.state == TaskState.ASSIGNED
    harness.run(BATCH)
    stored = harness.task("t1").status
    assert (stored.state, stored.message, stored.timestamp) == (TaskState.RUNNING, "started", 5)
    assert stored.applied_by == "id-m1"
    assert stored.applied_at == harness.out.now.wall


def test_dis18_report_without_a_session_is_refused():
    harness, _ = opened(build_task("t1", "w1"))
    report(harness, "", ("t1", status(TaskState.RUNNING)), request=4)
    assert harness.take() == [SessionRefused("", "invalid argument", "session invalid", 4)]


def test_dis18_report_on_a_task_of_another_node_is_denied_as_a_whole():
    harness, session = opened(build_task("t1", "w1"), build_task("t2", "w2"))
    running = status(TaskState.RUNNING)
    report(harness, session, ("t1", running), ("t2", running), request=2)
    assert harness.take() == [
        SessionRefused(
            session, "permission denied", "cannot update a task not assigned this node", 2
        )
    ]
    harness.run(BATCH)
    assert harness.task("t1").status.state == TaskState.ASSIGNED
    assert harness.task("t2").status.state == TaskState.ASSIGNED


def test_report_on_a_task_that_is_gone_is_taken_and_ignored():
    harness, session = opened()
    report(harness, session, ("t1", status(TaskState.RUNNING)))
    assert harness.take() == [TaskStatusAccepted(session, 1)]
    harness.run(BATCH)
    assert harness.take() == []


def test_dis18_lower_state_than_stored_is_dropped():
    harness, session = opened(build_task("t1", "w1", TaskState.SHUTDOWN))
    report(harness, session, ("t1", status(TaskState.RUNNING)))
    harness.run(BATCH)
    assert harness.task("t1").status == TaskStatus(TaskState.SHUTDOWN)


def test_equal_state_with_other_content_is_written():
    harness, session = opened(build_task("t1", "w1", TaskState.RUNNING))
    report(harness, session, ("t1", status(TaskState.RUNNING, "again")))
    harness.run(BATCH)
    assert harness.task("t1").status.message == "again"


def test_identical_report_writes_nothing():
    harness, session = opened(build_task("t1", "w1"))
    for _ in range(3):
        report(harness, session, ("t1", status(TaskState.RUNNING, "started")))
        harness.run(BATCH)
    version = harness.task("t1").meta.version
    report(harness, session, ("t1", status(TaskState.RUNNING, "started")))
    harness.run(BATCH)
    assert harness.task("t1").meta.version == version


def test_reports_within_one_flush_interval_are_one_write_and_the_last_wins():
    harness, session = opened(build_task("t1", "w1"), build_task("t2", "w1"))
    before = len(writes(harness))
    for state in (TaskState.ACCEPTED, TaskState.PREPARING):
        report(harness, session, ("t1", status(state)), ("t2", status(state)))
    harness.run(BATCH)
    assert writes(harness)[before:] == [2]
    assert harness.task("t1").status.state == TaskState.PREPARING


def test_flush_is_split_into_writes_of_200():
    tasks = [build_task(f"t{n:03}", "w1") for n in range(450)]
    harness, session = opened(*tasks)
    before = len(writes(harness))
    report(harness, session, *((task.id, status(TaskState.RUNNING)) for task in tasks))
    harness.run(BATCH)
    assert writes(harness)[before:] == [200, 200, 50]


def test_next_flush_waits_for_the_one_in_flight():
    harness, session = opened(build_task("t1", "w1"))
    harness.proposer.holding = True
    report(harness, session, ("t1", status(TaskState.ACCEPTED)))
    harness.run(BATCH)
    before = len(writes(harness))
    report(harness, session, ("t1", status(TaskState.RUNNING)))
    harness.run(10 * BATCH)
    assert len(writes(harness)) == before
    harness.proposer.release()
    harness.drain()
    assert harness.task("t1").status.state == TaskState.ACCEPTED
    harness.run(BATCH)
    assert harness.task("t1").status.state == TaskState.RUNNING


def test_flush_timer_runs_only_while_reports_are_pending():
    harness, session = opened(build_task("t1", "w1"))
    assert "updates" not in harness.timers
    report(harness, session, ("t1", status(TaskState.RUNNING)))
    assert "updates" in harness.timers
    harness.run(BATCH)
    assert "updates" not in harness.timers


def test_lost_leadership_drops_pending_reports():
    harness, session = opened(build_task("t1", "w1"))
    report(harness, session, ("t1", status(TaskState.RUNNING)))
    harness.lose_leadership(NotLeader("lost"))
    harness.proposer.leading = True
    harness.store.pump()
    harness.run(10 * BATCH)
    assert harness.task("t1").status.state == TaskState.ASSIGNED


@given(st.lists(st.tuples(st.sampled_from([*TaskState]), st.booleans()), max_size=30))
def test_state_never_falls_whatever_is_reported(reports):
    harness, session = opened(build_task("t1", "w1"))
    highest = TaskState.ASSIGNED
    for state, beat in reports:
        report(harness, session, ("t1", status(state)))
        if beat:
            before = harness.task("t1").status.state
            harness.run(BATCH)
            after = harness.task("t1").status.state
            assert after >= before
            highest = max(highest, after)
    assert harness.task("t1").status.state == highest
