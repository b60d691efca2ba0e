"""The log broker, which streams task logs from the nodes to clients (`docker service logs`).

    subscribe ─▶ tasks ─▶ their nodes ─Subscription─▶ PublishLogs … ─▶ LogLines … ─▶ LogsEnded

Without `follow`, tasks that are not running yet have no log. The stream ends when every node has
either sent all its lines or become unavailable; missing logs are listed in a final error. With
`follow` the stream doesn't end. A node that gets a matching task later is subscribed too, and a
node that reconnects is asked for the lines written in the meantime.

Invariants:
    I1. A subscription ends when its client disconnects or this manager loses leadership.
    I2. Lines are attributed to the node whose session delivered them, and accepted only for that
        node's tasks.
    I3. The store is watched only while a client follows logs.

Source: swarmkit manager/logbroker (broker.go, subscription.go). There a node that reconnects sends
all lines again.
Reading the logs is implemented in `agent/logs.py`, and permissions in `wire/access.py`.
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
from simswarm.swarm.manager.routing import CallerRef, Responder, send_to_agent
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
"""The largest timestamp that Docker can represent: int64 nanoseconds, in the year 2262."""
INCOMPLETE_TEXT = (
    "warning: incomplete log stream. some logs could not be retrieved for the following reasons: "
)


@dataclass(slots=True, eq=False, repr=False)
class _LogSubscription:
    """A client's subscription to the logs of services or tasks."""

    id: int
    caller: CallerRef
    request: SubscribeLogs
    responder: Responder
    nodes: dict[str, Instant]
    """Maps each node that still has log lines to send to the timestamp at which to resume."""
    unplaced: dict[str, None] = field(default_factory=dict)
    """Ids of tasks without a node."""
    problems: list[str] = field(default_factory=list)

    def add_task(self, task: Task) -> bool:
        """Add a task to the subscription. Return True if its node must be newly subscribed."""
        if not task.node_id:
            self.unplaced[task.id] = None
            return False
        self.unplaced.pop(task.id, None)
        if task.node_id in self.nodes:
            return False
        self.nodes[task.node_id] = self.request.options.since
        return True

    def record_missing_logs(self, node_id: str, problem: str) -> None:
        """Record that a node's logs are incomplete. With `follow`, wait for it to reconnect."""
        if not self.request.options.follow:
            del self.nodes[node_id]
            self.problems.append(problem)

    def build_final_response(self) -> Result:
        """Return the final message of the log stream: an error if any logs are missing."""
        unplaced = [f"task {task_id} has not been scheduled" for task_id in self.unplaced]
        missing = ", ".join([*self.problems, *unplaced])
        return CallFailed("unknown", INCOMPLETE_TEXT + missing) if missing else LogsEnded()


class LogBroker:
    """Relays log subscriptions from clients to nodes, and log lines back, while this node leads."""

    def __init__(self, store: Store, out: Outbox, sessions: Sessions) -> None:
        self._store = store
        self._out = out
        self._sessions = sessions
        self._open: dict[int, _LogSubscription] = {}
        self._last_id = 0
        self._watching = False

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def subscribe(self, caller: CallerRef, request: SubscribeLogs, responder: Responder) -> None:
        """Start a subscription.

        Raises:
            InvalidSpec: the selector is empty.
        """
        if request.selector == LogSelector():
            raise InvalidSpec("log selector must not be empty")
        self._last_id += 1
        nodes = dict.fromkeys(request.selector.nodes, request.options.since)
        subscription = _LogSubscription(self._last_id, caller, request, responder, nodes)
        self._open[self._last_id] = subscription
        responder.send_part(caller, LogLines())
        for task in self._find_matching_tasks(subscription):
            subscription.add_task(task)
        for node_id in tuple(subscription.nodes):
            self._subscribe_node(subscription, node_id)
        self._end_subscription_if_complete(subscription)
        self._update_store_watch()

    def forget(self, caller: CallerRef) -> None:
        """End the subscription of a client that has disconnected."""
        for subscription in tuple(self._open.values()):
            if subscription.caller == caller:
                self._close_subscription(subscription)

    def on_peer_lost(self, via: Address) -> None:
        """End the log subscriptions of all clients that are proxied by a disconnected manager."""
        for subscription in tuple(self._open.values()):
            if subscription.caller.via == via:
                self._close_subscription(subscription)

    def stop(self) -> None:
        for subscription in tuple(self._open.values()):
            self._close_subscription(subscription)
            subscription.responder.respond(
                subscription.caller, CallFailed("canceled", STOPPED_TEXT)
            )

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def on_logs_published(self, node_id: str, message: PublishLogs) -> None:
        """Forward a node's log lines to the client. An empty message ends the node's logs."""
        subscription = self._open.get(message.subscription)
        if subscription is None or node_id not in subscription.nodes:
            return  # the subscription has ended
        if not message.lines:
            if not subscription.request.options.follow:
                del subscription.nodes[node_id]
                self._end_subscription_if_complete(subscription)
            return
        task = self._store.get(Task, message.task_id)
        if task is None or task.node_id != node_id or not _has_valid_timestamps(message.lines):
            return
        subscription.nodes[node_id] = max(subscription.nodes[node_id], message.lines[-1].at + 1)
        lines = LogLines(node_id, task.service_id, task.id, task.slot, message.lines)
        subscription.responder.send_part(subscription.caller, lines)

    def on_node_joined(self, node_id: str) -> None:
        """Resend the open subscriptions to a node that has just registered."""
        for subscription in self._open.values():
            if node_id in subscription.nodes:
                self._subscribe_node(subscription, node_id)

    def on_node_lost(self, node_id: str) -> None:
        """Record that a node's session has ended."""
        for subscription in tuple(self._open.values()):
            if node_id in subscription.nodes:
                subscription.record_missing_logs(
                    node_id, f"node {node_id} disconnected unexpectedly"
                )
                self._end_subscription_if_complete(subscription)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Subscribe the nodes that were assigned a task whose logs a client is following."""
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
                    self._subscribe_node(subscription, task.node_id)

    # ── internals ────────────────────────────────────────────────────────────────────────────

    def _find_matching_tasks(self, subscription: _LogSubscription) -> Iterator[Task]:
        selector = subscription.request.selector
        for task_id in selector.tasks:
            task = self._store.get(Task, task_id)
            if task is not None:
                yield task
        for service_id in selector.services:
            for task in self._store.find(Task, by_service(service_id)):
                if subscription.request.options.follow or task.status.state >= TaskState.RUNNING:
                    yield task

    def _subscribe_node(self, subscription: _LogSubscription, node_id: str) -> None:
        session = self._sessions.by_node.get(node_id)
        if session is None or not session.session_id or session.broken:
            subscription.record_missing_logs(node_id, f"node {node_id} is not available")
            return
        request = subscription.request
        since = subscription.nodes[node_id]
        is_resuming = since > request.options.since
        options = replace(
            request.options, since=since, tail=None if is_resuming else request.options.tail
        )
        message = Subscription(session.session_id, subscription.id, request.selector, options)
        send_to_agent(self._out, session.route, message, Channel.CONTROL)

    def _end_subscription_if_complete(self, subscription: _LogSubscription) -> None:
        if not subscription.nodes and not subscription.request.options.follow:
            self._close_subscription(subscription)
            subscription.responder.respond(subscription.caller, subscription.build_final_response())

    def _close_subscription(self, subscription: _LogSubscription) -> None:
        """End a subscription, and unsubscribe the nodes that are still sending lines for it."""
        del self._open[subscription.id]
        self._update_store_watch()
        for node_id in subscription.nodes:
            session = self._sessions.by_node.get(node_id)
            if session is not None and session.session_id and not session.broken:
                message = Unsubscribe(session.session_id, subscription.id)
                send_to_agent(self._out, session.route, message, Channel.CONTROL)

    def _update_store_watch(self) -> None:
        followed = any(subscription.request.options.follow for subscription in self._open.values())
        if followed and not self._watching:
            self._store.watch(self)
        elif self._watching and not followed:
            self._store.unwatch(self)
        self._watching = followed


def _has_valid_timestamps(lines: tuple[LogLine, ...]) -> bool:
    """Return True if all timestamps are in range. Input from nodes is not trusted."""
    return all(0 <= line.at < LATEST for line in lines)
