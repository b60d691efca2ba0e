"""The log broker: subscriptions of nodes, delivery to the client, and the end of a stream.

A client of this manager is `CallerRef(1)`, one that reads through m2 is `CallerRef(1, "m2")`.
"""

from __future__ import annotations

import pytest

from simswarm.swarm.base.engine import LogLine
from simswarm.swarm.base.errors import InvalidSpec, NotLeader
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.objects import TaskState
from simswarm.swarm.wire.control import CallFailed, Result
from simswarm.swarm.wire.dispatcher import OpenSession
from simswarm.swarm.wire.logs import (
    LogLines,
    LogOptions,
    LogSelector,
    LogsEnded,
    PublishLogs,
    SubscribeLogs,
    Subscription,
    Unsubscribe,
)
from tests.swarm.manager.dispatcher.harness import (
    DispatcherHarness,
    build_description,
    build_node,
    build_task,
)

WEB = LogSelector(services=("svc",))
FOLLOW = LogOptions(follow=True)
READER = CallerRef(1)
HELLO = (LogLine(5, "hello"),)


class Swarm(DispatcherHarness):
    """A dispatcher whose nodes w1, w2 and w3 have sessions, and a client that reads."""

    def __init__(self, *tasks) -> None:
        super().__init__(*[build_node(name) for name in ("w1", "w2", "w3")], *tasks)
        self.sessions = {name: self.register(name) for name in ("w1", "w2", "w3")}
        self.read: list[Result] = []
        self.end: Result | None = None
        self.take()

    def respond(self, ticket: CallerRef, result: Result) -> None:
        assert self.end is None, "an answer after the last"
        self.end = result

    def send_part(self, ticket: CallerRef, part: Result) -> None:
        assert self.end is None, "a part after the last"
        self.read.append(part)

    def subscribe(
        self,
        selector: LogSelector = WEB,
        options: LogOptions = LogOptions(),  # noqa: B008  a frozen value
        ticket: CallerRef = READER,
    ) -> dict[str, Subscription]:
        """Ask for logs; who is asked for them then, and what."""
        self.dispatcher.logs.subscribe(ticket, SubscribeLogs(selector, options), self)
        return self.asked()

    def asked(self) -> dict[str, Subscription]:
        """Return the subscriptions sent since the last call, by node."""
        self.drain()
        sent, self.sent = self.sent, []
        return {to: message for to, message in sent if isinstance(message, Subscription)}

    def publish(self, name: str, subscription: int, task: str = "", lines=()) -> None:
        """A node says something in its session."""
        session = self.sessions[name]
        self.receive(name, PublishLogs(f"id-{name}", session, subscription, task, lines))


def running(id: str, node: str):
    return build_task(id, node, TaskState.RUNNING)


def test_agt11_only_nodes_with_tasks_of_the_service_are_asked_for_logs():
    swarm = Swarm(running("t1", "w1"), running("t2", "w2"), running("t3", "w2"))
    asked = swarm.subscribe(options=LogOptions(tail=3, since=7))
    assert list(asked) == ["w1", "w2"]
    assert asked["w2"].selector == WEB
    assert asked["w2"].options == LogOptions(tail=3, since=7)
    assert swarm.read == [LogLines()], "the subscription stands"


def test_agt11_logs_end_when_every_node_has_finished():
    swarm = Swarm(running("t1", "w1"), running("t2", "w2"))
    id = swarm.subscribe()["w1"].id
    swarm.publish("w1", id, "t1", HELLO)
    swarm.publish("w1", id)
    assert swarm.end is None
    swarm.publish("w2", id, "t2", HELLO)
    swarm.publish("w2", id)
    assert swarm.end == LogsEnded()
    assert swarm.read[1:] == [
        LogLines("id-w1", "svc", "t1", 1, HELLO),
        LogLines("id-w2", "svc", "t2", 1, HELLO),
    ]


def test_logs_without_matching_tasks_end_at_once():
    swarm = Swarm(build_task("t1", "w1", TaskState.STARTING))
    assert swarm.subscribe() == {}
    assert swarm.end == LogsEnded()


def test_agt11_a_task_without_a_node_is_named_at_the_end():
    swarm = Swarm(build_task("t1", "", TaskState.PENDING))
    swarm.subscribe(LogSelector(tasks=("t1",)))
    assert isinstance(swarm.end, CallFailed)
    assert swarm.end.message == (
        "warning: incomplete log stream. some logs could not be retrieved for the following "
        "reasons: task t1 has not been scheduled"
    )


def test_agt11_absent_or_departing_nodes_are_named_at_the_end():
    swarm = Swarm(build_node("w4"), running("t1", "w1"), running("t2", "w4"))
    id = swarm.subscribe()["w1"].id
    swarm.publish("w1", id, "t1", HELLO)
    swarm.dispatcher.on_peer_lost("w1")
    assert isinstance(swarm.end, CallFailed)
    assert swarm.end.message.endswith(
        "reasons: node id-w4 is not available, node id-w1 disconnected unexpectedly"
    )


def test_agt11_a_node_that_gets_a_followed_task_later_is_subscribed_then():
    swarm = Swarm(running("t1", "w1"), build_task("t2", "", TaskState.PENDING))
    id = swarm.subscribe(options=FOLLOW)["w1"].id
    swarm.put(build_task("t2", "w2"))
    assert swarm.asked()["w2"].id == id
    swarm.put(build_task("t3", "w2"))
    assert swarm.asked() == {}, "asked once for all its tasks"
    swarm.publish("w1", id)
    assert swarm.end is None, "following never ends by itself"


def test_agt11_no_node_is_asked_for_logs_without_a_reader():
    swarm = Swarm(running("t1", "w1"))
    swarm.subscribe(options=FOLLOW)
    assert len(swarm.store.watchers) == 2
    swarm.dispatcher.logs.forget(READER)
    swarm.drain()
    assert swarm.take(Unsubscribe, "w1") != []
    assert len(swarm.store.watchers) == 1
    swarm.put(running("t2", "w2"))
    assert swarm.asked() == {}


def test_a_returning_node_is_asked_for_the_lines_since_it_left():
    swarm = Swarm(running("t1", "w1"))
    id = swarm.subscribe(options=LogOptions(follow=True, tail=10))["w1"].id
    swarm.publish("w1", id, "t1", HELLO)
    swarm.dispatcher.on_peer_lost("w1")
    swarm.run(SECOND)
    swarm.receive("w1", OpenSession("id-w1", "", build_description("w1")))
    swarm.run(SECOND)
    again = swarm.asked()["w1"]
    assert again.options == LogOptions(follow=True, tail=None, since=HELLO[-1].at + 1)


def test_a_node_cannot_publish_logs_as_another_node():
    swarm = Swarm(running("t1", "w1"), running("t2", "w2"))
    id = swarm.subscribe()["w1"].id
    swarm.publish("w1", id, "t2", HELLO)
    swarm.publish("w3", id, "t1", HELLO)
    swarm.publish("w3", id)
    assert swarm.read == [LogLines()]
    assert swarm.end is None


@pytest.mark.parametrize("at", [-1, 2**64 - 1])
def test_lines_with_invalid_timestamps_are_dropped(at):
    swarm = Swarm(running("t1", "w1"))
    id = swarm.subscribe(options=FOLLOW)["w1"].id
    swarm.publish("w1", id, "t1", (LogLine(at, "hello"),))
    assert swarm.read == [LogLines()]


def test_logs_end_with_the_leadership():
    swarm = Swarm(running("t1", "w1"))
    swarm.subscribe(options=FOLLOW)
    swarm.lose_leadership(NotLeader("lost"))
    assert swarm.end == CallFailed("canceled", "context canceled")


def test_a_client_of_a_lost_manager_is_unsubscribed():
    swarm = Swarm(running("t1", "w1"))
    swarm.subscribe(options=FOLLOW, ticket=CallerRef(1, "m2"))
    swarm.dispatcher.on_peer_lost("m2")
    swarm.drain()
    assert swarm.take(Unsubscribe, "w1") != []
    assert swarm.end is None, "nobody is there to be told"


def test_a_request_without_a_selector_is_refused():
    with pytest.raises(InvalidSpec, match="log selector must not be empty"):
        Swarm().subscribe(LogSelector())
