"""The complete agent: assignments, recovery at boot, status reports, and a crash at every write."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import RunEngine, Send, Write
from simswarm.swarm.base.engine import (
    ContainerDied,
    ContainerInfo,
    Failed,
    ListContainers,
    PullImage,
    RemoveContainer,
    StopContainer,
)
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import ContainerStatus, Node, NodeDescription, TaskStatus
from simswarm.swarm.model.objects import TaskState as S
from simswarm.swarm.model.specs import NodeSpec
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignTask,
    OpenAssignments,
    OpenSession,
    RemoveTask,
    SessionMessage,
)
from tests.swarm.agent.harness import COMPLETE, INCREMENTAL, WorkerHarness, build_task

# ── boot ─────────────────────────────────────────────────────────────────────────────────────


def test_boot_lists_containers_first_and_looks_for_a_manager():
    worker = WorkerHarness()
    assert list(worker.commands.values()) == [ListContainers()]
    (opened,) = worker.take(OpenSession)
    assert opened.description.hostname == "w1"


def test_assignments_wait_for_the_list():
    worker = WorkerHarness()
    worker.register()
    worker.assign(COMPLETE, build_task())
    assert list(worker.commands.values()) == [ListContainers()]
    worker.complete_command()
    assert list(worker.commands.values()) == [PullImage("web:1", "t1")]


def test_list_that_fails_is_asked_for_again_after_a_second():
    worker = WorkerHarness()
    worker.complete_command(Failed("engine not up"))
    (key,) = [key for key in worker.timers if key.name == "list"]
    assert worker.timers[key] == worker.out.now.mono + 1 * SECOND
    worker.agent.on_timer(key)
    worker.step()
    assert list(worker.commands.values()) == [ListContainers()]


def test_lost_containers_fail_their_tasks_after_a_reboot():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    assert worker.status().state == S.RUNNING
    again = WorkerHarness(worker.image(), {"t1": ContainerInfo("c-t1", "t1", False, 255)}, boot=2)
    again.complete_all_commands()
    again.register()
    assert again.accept_all() == [("t1", again.status())]
    status = again.status()
    assert (status.state, status.error) == (S.FAILED, "task: non-zero exit (255)")
    assert status.container == ContainerStatus("c-t1", 7, 255)


def test_running_container_continues_after_a_reboot():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    again = WorkerHarness(worker.image(), worker.containers, boot=2)
    again.complete_all_commands()
    assert again.status().state == S.RUNNING
    again.agent.on_engine_event(ContainerDied("c-t1", "t1", 1))
    again.step()
    assert again.status().state == S.FAILED


def test_own_status_wins_over_the_managers_older_one():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.agent.session.close("test")
    worker.step()
    worker.agent.on_timer(next(key for key in worker.timers if key.name == "session"))
    worker.step()
    worker.register()
    worker.assign(COMPLETE, build_task(state=S.ASSIGNED))
    assert worker.status().state == S.RUNNING
    assert worker.commands == {}


def test_container_without_a_task_is_removed_with_the_first_complete_set():
    worker = WorkerHarness(containers={"t9": ContainerInfo("c9", "t9", True)})
    worker.complete_command()
    worker.register()
    assert worker.commands == {}
    worker.assign(COMPLETE)
    assert list(worker.commands.values()) == [RemoveContainer("c9", "t9")]
    worker.assign(COMPLETE)
    assert len(worker.commands) == 1


def test_task_whose_database_was_lost_adopts_its_container():
    running = TaskStatus(S.RUNNING, 1, "started", "", ContainerStatus("c1", 7))
    worker = WorkerHarness(containers={"t1": ContainerInfo("c1", "t1", True)})
    worker.complete_command()
    worker.register()
    worker.assign(COMPLETE, build_task(status=running))
    assert worker.commands == {}
    assert worker.status() == running


# ── assignments ──────────────────────────────────────────────────────────────────────────────


def test_agt06_complete_set_removes_what_is_not_in_it():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task("t1"), build_task("t2"))
    worker.complete_all_commands()
    worker.assign(COMPLETE, build_task("t2"))
    assert list(worker.commands.values()) == [StopContainer("c-t1", "t1", 10 * SECOND)]
    worker.complete_all_commands()
    assert list(worker.containers) == ["t2"]
    assert list(worker.agent._database.tasks) == ["t2"]


def test_agt06_removal_takes_the_container_and_the_record():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.assign(INCREMENTAL, RemoveTask("t1"))
    worker.complete_all_commands()
    assert worker.containers == {}
    assert WorkerHarness(worker.image(), boot=2).agent._database.tasks == {}


def test_changes_of_one_message_are_made_before_its_removals():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task("t1"))
    worker.complete_all_commands()
    worker.assign(INCREMENTAL, RemoveTask("t1"), build_task("t2"))
    kinds = [type(command) for command in worker.commands.values()]
    assert kinds == [PullImage, StopContainer]


def test_task_assigned_again_while_it_is_removed_begins_when_that_is_over():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.assign(INCREMENTAL, RemoveTask("t1"))
    worker.assign(INCREMENTAL, build_task())
    assert [type(c) for c in worker.commands.values()] == [StopContainer]
    worker.complete_command()
    worker.complete_command()
    assert [type(c) for c in worker.commands.values()] == [PullImage]
    worker.complete_all_commands()
    assert worker.status().state == S.RUNNING


def test_task_that_ended_is_remembered_and_left_alone():
    worker = WorkerHarness().start()
    worker.assign(COMPLETE, build_task(state=S.FAILED, desired=S.SHUTDOWN))
    assert worker.commands == {}
    assert worker.status().state == S.FAILED


def test_event_of_another_container_is_ignored():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.agent.on_engine_event(ContainerDied("other", "t1", 1))
    worker.agent.on_engine_event(ContainerDied("c-t9", "t9", 1))
    worker.step()
    assert worker.status().state == S.RUNNING


def test_temporary_failure_is_tried_again_after_a_second():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_command()
    worker.complete_command(Failed("busy", temporary=True))
    (key,) = [key for key in worker.timers if key.owner == "task"]
    assert worker.timers[key] == worker.out.now.mono + 1 * SECOND
    worker.agent.on_timer(key)
    worker.step()
    worker.complete_all_commands()
    assert worker.status().state == S.RUNNING


# ── reports ──────────────────────────────────────────────────────────────────────────────────


def test_report_is_sent_after_the_write_of_its_status():
    worker = WorkerHarness().start()
    worker.agent.deliver(
        "m1", Assignments("s1", INCREMENTAL, "1", "2", (AssignTask(build_task()),))
    )
    effects = worker.drain()
    kinds = [type(effect) for effect in effects if isinstance(effect, Write | Send | RunEngine)]
    assert kinds == [RunEngine, Write, Send]
    (write,) = [effect for effect in effects if isinstance(effect, Write)]
    (send,) = [effect for effect in effects if isinstance(effect, Send)]
    assert send.after == write.token != 0


def test_every_state_reaches_the_managers_in_order():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    seen = worker.accept_all()
    while worker.commands:
        worker.complete_command()
        seen += worker.accept_all()
    states = [status.state for _, status in seen]
    assert states == [S.PREPARING, S.STARTING, S.RUNNING]


def test_all_tasks_are_reported_after_each_registration():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task("t1"), build_task("t2"))
    worker.complete_all_commands()
    worker.accept_all()
    worker.agent.session.close("test")
    worker.agent.on_timer(next(key for key in worker.timers if key.name == "session"))
    worker.step()
    worker.take()
    worker.register()
    assert [id for id, _ in worker.accept_all()] == ["t1", "t2"]


def test_report_without_response_ends_the_session():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.agent.on_timer(next(key for key in worker.timers if key.name == "report"))
    worker.step()
    assert worker.agent.session.phase.name == "WAITING"
    assert not [key for key in worker.timers if key.name == "report"]


def test_status_of_a_removed_task_is_not_reported():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.accept_all()
    worker.assign(INCREMENTAL, RemoveTask("t1"))
    worker.agent.on_engine_event(ContainerDied("c-t1", "t1", 0))
    worker.step()
    worker.complete_all_commands()
    assert worker.accept_all() == []


# ── managers ─────────────────────────────────────────────────────────────────────────────────


def test_agt03_managers_that_are_not_listed_are_forgotten():
    worker = WorkerHarness()
    node = Node("n1", NodeSpec(name="w1"))
    worker.deliver(SessionMessage("s1", node, (("m2", 10), ("m3", 10))))
    assert list(worker.agent._remotes.weights) == ["m2", "m3"]
    assert worker.agent.node == node


def test_agt02_changed_description_is_registered_with_a_new_session():
    worker = WorkerHarness().start()
    worker.agent.update_description(NodeDescription("w1", engine_version="24.0"))
    worker.step()
    worker.agent.on_timer(next(key for key in worker.timers if key.name == "session"))
    worker.step()
    (opened,) = worker.take(OpenSession)
    assert (opened.session_id, opened.description.engine_version) == ("s1", "24.0")


def test_tasks_continue_without_any_manager():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.agent.session.close("gone")
    worker.step()
    worker.complete_all_commands()
    assert worker.status().state == S.RUNNING


def test_agt01_an_agent_that_leaves_stops_cleanly():
    worker = WorkerHarness().start()
    worker.assign(INCREMENTAL, build_task())
    worker.complete_all_commands()
    worker.accept_all()
    worker.take()
    worker.agent.leave()
    worker.step()
    assert not worker.agent.has_left, "its container is still running"
    worker.complete_all_commands()
    worker.complete_writes()
    assert worker.agent.has_left
    assert (worker.containers, worker.timers) == ({}, {})

    worker.deliver(SessionMessage("s2", Node("n1", NodeSpec(name="w1")), ()))
    worker.assign(COMPLETE, build_task("t2"))
    assert not worker.agent.is_registered
    assert (worker.commands, worker.take()) == ({}, [])


# ── a crash at every write ───────────────────────────────────────────────────────────────────


def life(worker: WorkerHarness) -> None:
    """Two tasks: one is shut down and removed, one fails."""
    worker.start()
    worker.assign(INCREMENTAL, build_task("t1"), build_task("t2"))
    worker.complete_all_commands()
    worker.assign(INCREMENTAL, replace(build_task("t1"), desired_state=S.SHUTDOWN))
    worker.complete_all_commands()
    worker.containers["t2"] = ContainerInfo("c-t2", "t2", False, 1)
    worker.agent.on_engine_event(ContainerDied("c-t2", "t2", 1))
    worker.step()
    worker.assign(INCREMENTAL, RemoveTask("t1"))
    worker.complete_all_commands()


def writes_of_a_life() -> int:
    worker = WorkerHarness()
    life(worker)
    return len(worker.writes)


@pytest.mark.parametrize("lost", range(writes_of_a_life() + 1))
@pytest.mark.parametrize("containers", ["kept", "dead", "gone"])
def test_crash_at_any_write_leaves_a_node_that_recovers(lost, containers):
    """The last `lost` writes never became durable; the engine is further on than the database."""
    worker = WorkerHarness()
    life(worker)
    durable = worker.writes[: len(worker.writes) - lost]
    left = {
        "kept": dict(worker.containers),
        "dead": {
            task: replace(info, running=False, exit_code=255)
            for task, info in worker.containers.items()
        },
        "gone": {},
    }[containers]
    again = WorkerHarness(worker.image(durable), left, boot=2)
    again.complete_all_commands()
    remembered = {id: task.status.state for id, task in again.agent._database.tasks.items()}
    again.register()
    again.take(OpenAssignments)
    again.assign(COMPLETE, replace(build_task("t2"), status=TaskStatus(S.RUNNING)))
    again.complete_all_commands()
    assert list(again.agent._database.tasks) == ["t2"]
    assert set(again.containers) <= {"t2"}
    after = again.status("t2")
    assert after.state >= remembered.get("t2", S.NEW)
    if "t2" in again.containers and again.containers["t2"].running:
        assert after.state == S.RUNNING
    else:
        assert after.state == S.FAILED
