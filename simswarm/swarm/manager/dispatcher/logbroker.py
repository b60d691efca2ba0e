"""The log broker: subscribes clients to the logs of tasks, wherever these run.

    subscribe ─▶ tasks ─▶ their nodes ─Subscription─▶ PublishLogs … ─▶ LogLines … ─▶ LogsEnded

Without `follow`, tasks that don't run yet have no log. The answer ends when every node has sent all
its lines or can't; missing logs are listed in the error that ends it. With `follow` the answer
doesn't end. A node that gets a matching task later is then asked, too, and a node that returns is
asked for what was printed since.

Invariants:
    I1. A subscription ends with its client or with this leadership.
    I2. Lines are attributed to the node whose session they came by, and accepted only for its
        tasks.
    I3. The store is watched only while a client follows logs.

Source: swarmkit manager/logbroker (broker.go, subscription.go). There a node that returns sends
everything again.
Not here: reading the logs (`agent/logs.py`), permissions (`wire/access.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from simswarm.swarm.base.effects import Address, Channel, Outbox
from simswarm.swarm.base.engine import LogLine
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.dispatcher.sessions import Sessions
from simswarm.swarm.manager.routing import Answers, CallerRef, send_to_agent
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.store import Change, Deleted, Store, by_service
from simswarm.swarm.wire.control import CallFailed, Result
from simswarm.swarm.wire.logs import (
    LogLines,
    LogSelector,
    LogsEnded,
    PublishLogs,
    SubscribeLogs,
    Subscription,
    Unsubscribe,
)

STOPPED_TEXT = "context canceled"
"""Sent to clients when this manager loses leadership."""
LATEST: Instant = 2**63 - 1
"""Docker's own timestamps end here, in 2262."""
INCOMPLETE_TEXT = (
    "warning: incomplete log stream. some logs could not be retrieved for the following reasons: "
)


@dataclass(slots=True, eq=False, repr=False)
class _LogSubscription:
    """One client's subscription."""

    id: int
    caller: CallerRef
    request: SubscribeLogs
    answers: Answers
    nodes: dict[str, Instant]
    """Nodes that have more lines to send, with the time from which on they are needed."""
    unplaced: dict[str, None] = field(default_factory=dict)
    """Ids of tasks without a node."""
    problems: list[str] = field(default_factory=list)

    def add_task(self, task: Task) -> bool:
        """Include a task. True: its node has to be asked."""
        if not task.node_id:
            self.unplaced[task.id] = None
            return False
        self.unplaced.pop(task.id, None)
        if task.node_id in self.nodes:
            return False
        self.nodes[task.node_id] = self.request.options.since
        return True

    def record_missing(self, node_id: str, problem: str) -> None:
        """Record that a node can't send all. With `follow` it is asked again when it returns."""
        if not self.request.options.follow:
            del self.nodes[node_id]
            self.problems.append(problem)

    def end(self) -> Result:
        """Return the message that ends the answer."""
        unplaced = [f"task {task_id} has not been scheduled" for task_id in self.unplaced]
        missing = ", ".join([*self.problems, *unplaced])
        return CallFailed("unknown", INCOMPLETE_TEXT + missing) if missing else LogsEnded()


class LogBroker:
    """All subscriptions of one leadership."""

    def __init__(self, store: Store, out: Outbox, sessions: Sessions) -> None:
        self._store = store
        self._out = out
        self._sessions = sessions
        self._open: dict[int, _LogSubscription] = {}
        self._last = 0
        self._watching = False

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def subscribe(self, caller: CallerRef, request: SubscribeLogs, answers: Answers) -> None:
        """Start a subscription.

        Raises:
            InvalidSpec: the selector is empty.
        """
        if request.selector == LogSelector():
            raise InvalidSpec("log selector must not be empty")
        self._last += 1
        nodes = dict.fromkeys(request.selector.nodes, request.options.since)
        subscription = _LogSubscription(self._last, caller, request, answers, nodes)
        self._open[self._last] = subscription
        answers.send_part(caller, LogLines())
        for task in self._matching_tasks(subscription):
            subscription.add_task(task)
        for node_id in tuple(subscription.nodes):
            self._subscribe(subscription, node_id)
        self._end_if_complete(subscription)
        self._watch_if_followed()

    def forget(self, caller: CallerRef) -> None:
        """End the subscription of a client that is gone."""
        for subscription in tuple(self._open.values()):
            if subscription.caller == caller:
                self._close(subscription)

    def peer_lost(self, via: Address) -> None:
        """End the subscriptions of clients behind a manager to which the connection broke."""
        for subscription in tuple(self._open.values()):
            if subscription.caller.via == via:
                self._close(subscription)

    def stop(self) -> None:
        for subscription in tuple(self._open.values()):
            self._close(subscription)
            subscription.answers.answer(subscription.caller, CallFailed("canceled", STOPPED_TEXT))

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def published(self, node_id: str, message: PublishLogs) -> None:
        """Forward lines that a node has sent in its session. Without lines, the node has
        finished."""
        subscription = self._open.get(message.subscription)
        if subscription is None or node_id not in subscription.nodes:
            return  # the subscription has ended
        if not message.lines:
            if not subscription.request.options.follow:
                del subscription.nodes[node_id]
                self._end_if_complete(subscription)
            return
        task = self._store.get(Task, message.task_id)
        if task is None or task.node_id != node_id or not _is_plausible(message.lines):
            return
        subscription.nodes[node_id] = max(subscription.nodes[node_id], message.lines[-1].at + 1)
        lines = LogLines(node_id, task.service_id, task.id, task.slot, message.lines)
        subscription.answers.send_part(subscription.caller, lines)

    def node_joined(self, node_id: str) -> None:
        """Ask a node that has registered for logs that are followed."""
        for subscription in self._open.values():
            if node_id in subscription.nodes:
                self._subscribe(subscription, node_id)

    def node_lost(self, node_id: str) -> None:
        """Record that a node's session has ended."""
        for subscription in tuple(self._open.values()):
            if node_id in subscription.nodes:
                subscription.record_missing(node_id, f"node {node_id} disconnected unexpectedly")
                self._end_if_complete(subscription)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Ask nodes that got a matching task."""
        for change in changes:
            task = change.object
            if not isinstance(task, Task) or isinstance(change, Deleted):
                continue
            for subscription in self._open.values():
                followed = (
                    subscription.request.options.follow
                    and subscription.request.selector.matches(task)
                )
                if followed and subscription.add_task(task):
                    self._subscribe(subscription, task.node_id)

    # ── internals ────────────────────────────────────────────────────────────────────────────

    def _matching_tasks(self, subscription: _LogSubscription) -> Iterator[Task]:
        selector = subscription.request.selector
        for task_id in selector.tasks:
            task = self._store.get(Task, task_id)
            if task is not None:
                yield task
        for service_id in selector.services:
            for task in self._store.find(Task, by_service(service_id)):
                if subscription.request.options.follow or task.status.state >= TaskState.RUNNING:
                    yield task

    def _subscribe(self, subscription: _LogSubscription, node_id: str) -> None:
        session = self._sessions.by_node.get(node_id)
        if session is None or not session.session_id or session.broken:
            subscription.record_missing(node_id, f"node {node_id} is not available")
            return
        asked, since = subscription.request, subscription.nodes[node_id]
        heard = since > asked.options.since
        options = replace(asked.options, since=since, tail=None if heard else asked.options.tail)
        message = Subscription(session.session_id, subscription.id, asked.selector, options)
        send_to_agent(self._out, session.route, message, Channel.CONTROL)

    def _end_if_complete(self, subscription: _LogSubscription) -> None:
        if not subscription.nodes and not subscription.request.options.follow:
            self._close(subscription)
            subscription.answers.answer(subscription.caller, subscription.end())

    def _close(self, subscription: _LogSubscription) -> None:
        """End a subscription, and tell the nodes that still send lines for it."""
        del self._open[subscription.id]
        self._watch_if_followed()
        for node_id in subscription.nodes:
            session = self._sessions.by_node.get(node_id)
            if session is not None and session.session_id and not session.broken:
                message = Unsubscribe(session.session_id, subscription.id)
                send_to_agent(self._out, session.route, message, Channel.CONTROL)

    def _watch_if_followed(self) -> None:
        followed = any(subscription.request.options.follow for subscription in self._open.values())
        if followed and not self._watching:
            self._store.watch(self)
        elif self._watching and not followed:
            self._store.unwatch(self)
        self._watching = followed


def _is_plausible(lines: tuple[LogLine, ...]) -> bool:
    """True if all timestamps are valid. A node could send anything."""
    return all(0 <= line.at < LATEST for line in lines)
