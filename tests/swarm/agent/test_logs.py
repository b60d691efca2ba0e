"""Agents publish the logs of their containers to the log broker."""

from __future__ import annotations

import pytest

from simswarm.swarm.agent.logs import LogPublisher
from simswarm.swarm.base.engine import ContainerLogBatch, LogLine, ReadLog
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import ContainerStatus, Task, TaskState
from simswarm.swarm.wire.logs import LogOptions, LogSelector, PublishLogs, Subscription
from tests.swarm.agent.harness import AgentHarness, build_task

WEB = LogSelector(services=("svc",))
HELLO = (LogLine(5, "hello"),)


class Session:
    """As much of a session as a publisher needs."""

    id, target = "s1", "m1"


@pytest.fixture
def harness() -> AgentHarness:
    return AgentHarness()


@pytest.fixture
def publisher(harness: AgentHarness) -> LogPublisher:
    return LogPublisher(harness.out, "n1", Session())


def with_container(id: str, **fields) -> Task:
    task = build_task(id, TaskState.RUNNING, **fields)
    return replace(task, status=replace(task.status, container=ContainerStatus(f"c-{id}", 1)))


def wanted(selector: LogSelector = WEB, **options) -> Subscription:
    return Subscription("s1", 7, selector, LogOptions(**options))


def test_agt11_a_node_reads_the_containers_of_matching_tasks(harness, publisher):
    tasks = [with_container("t1"), with_container("t2"), build_task("t3")]
    publisher.subscribe(wanted(LogSelector(tasks=("t2", "t3")), tail=4, since=9), tasks)
    harness.drain()
    assert list(harness.commands.values()) == [ReadLog("c-t2", "t2", 7, 4, 9, False)]


def test_agt11_lines_are_published_and_the_end_after_the_last_of_them(harness, publisher):
    publisher.subscribe(wanted(), [with_container("t1"), with_container("t2")])
    harness.drain()
    one, other = harness.commands
    publisher.on_container_output(ContainerLogBatch("c-t1", "t1", 7, HELLO))
    publisher.on_result(one)
    harness.drain()
    assert harness.take() == [PublishLogs("n1", "s1", 7, "t1", HELLO)]
    publisher.on_result(other)
    harness.drain()
    assert harness.take() == [PublishLogs("n1", "s1", 7)]


def test_a_node_without_matching_containers_reports_that_at_once(harness, publisher):
    publisher.subscribe(wanted(), [build_task("t1")])
    harness.drain()
    assert harness.take() == [PublishLogs("n1", "s1", 7)]


def test_a_followed_task_is_read_once_it_has_a_container(harness, publisher):
    publisher.subscribe(wanted(follow=True), [build_task("t1")])
    publisher.on_task(build_task("t1", TaskState.PREPARING))
    publisher.on_task(with_container("t1"))
    publisher.on_task(with_container("t1"))
    harness.drain()
    assert [command.task for command in harness.commands.values()] == ["t1"]
    assert harness.take() == []


@pytest.mark.parametrize("end", ["unsubscribe", "on_session_lost"])
def test_without_subscribers_nothing_is_read(harness, publisher, end):
    publisher.subscribe(wanted(follow=True), [with_container("t1")])
    harness.drain()
    (command,) = harness.commands
    publisher.unsubscribe(7) if end == "unsubscribe" else publisher.on_session_lost()
    harness.drain()
    assert [cancelled.task for cancelled in harness.cancelled] == ["t1"]
    assert not publisher.has_follow_subscription
    publisher.on_result(command)
    publisher.on_container_output(ContainerLogBatch("c-t1", "t1", 7, HELLO))
    harness.drain()
    assert harness.take() == []
