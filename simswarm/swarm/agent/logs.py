"""Publish the logs of this node's containers to subscribers.

    Subscription ─▶ one `ReadLog` for each matching task ─▶ PublishLogs … ─▶ PublishLogs (no lines)

With `follow`, tasks that get a container later are read as well, and the subscription stays open.

Invariants:
    I1. Each task is read at most once per subscription.
    I2. Subscriptions end with the session.

Source: swarmkit agent/worker.go (Subscribe), agent/task.go; moby
daemon/cluster/executor/container/controller.go (Logs). Without `follow`, moby waits for containers
that don't run yet; here they have an empty log.
The nodes that receive a subscription are chosen in `manager/dispatcher/logbroker.py`.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from simswarm.swarm.agent.session import Session
from simswarm.swarm.base.effects import Channel, Outbox
from simswarm.swarm.base.engine import ContainerLogBatch, LogLine, ReadLog
from simswarm.swarm.model.objects import Task
from simswarm.swarm.wire.logs import PublishLogs, Subscription

LOGS_OWNER = "logs"


@dataclass(slots=True, eq=False, repr=False)
class _SubscriptionState:
    """The state of a log subscription: its matching tasks and its running log read commands."""

    subscription: Subscription
    tasks: dict[str, None] = field(default_factory=dict)
    commands: dict[int, None] = field(default_factory=dict)
    """The ids of the `ReadLog` commands that are still running."""


@dataclass(slots=True, eq=False, repr=False)
class LogPublisher:
    """Streams container logs to the log subscriptions of the current session."""

    _out: Outbox
    _node_id: str
    _session: Session
    _subscriptions: dict[int, _SubscriptionState] = field(default_factory=dict)
    _commands: dict[int, _SubscriptionState] = field(default_factory=dict)

    @property
    def has_follow_subscription(self) -> bool:
        """True if any subscription uses `follow`, and so must include new containers."""
        return any(state.subscription.options.follow for state in self._subscriptions.values())

    def subscribe(self, message: Subscription, tasks: Collection[Task]) -> None:
        """Start a log subscription, and begin reading the logs of all tasks that match it."""
        self.unsubscribe(message.id)
        state = self._subscriptions[message.id] = _SubscriptionState(message)
        for task in tasks:
            self._start_reading_log(state, task)
        self._end_subscription_if_complete(state)

    def unsubscribe(self, id: int) -> None:
        """Stop a subscription and its engine commands."""
        state = self._subscriptions.pop(id, None)
        if state is not None:
            for command in state.commands:
                del self._commands[command]
                self._out.cancel_engine(command)

    def on_session_lost(self) -> None:
        """End all log subscriptions, because the session with the manager has ended."""
        for id in tuple(self._subscriptions):
            self.unsubscribe(id)

    def on_task(self, task: Task) -> None:
        """Start reading a task's log for all `follow` subscriptions, once it has a container."""
        for state in self._subscriptions.values():
            if state.subscription.options.follow:
                self._start_reading_log(state, task)

    def on_container_output(self, printed: ContainerLogBatch) -> None:
        state = self._subscriptions.get(printed.reader)
        if state is not None:
            self._publish_lines(state, printed.task, printed.lines)

    def on_result(self, command: int) -> None:
        """Handle the completion of a `ReadLog` command."""
        state = self._commands.pop(command, None)
        if state is not None:
            del state.commands[command]
            self._end_subscription_if_complete(state)

    def _start_reading_log(self, state: _SubscriptionState, task: Task) -> None:
        container = task.status.container
        subscription = state.subscription
        if container is None or not container.id or task.id in state.tasks:
            return
        if subscription.selector.matches(task):
            options = subscription.options
            read = ReadLog(
                container.id, task.id, subscription.id, options.tail, options.since, options.follow
            )
            command = self._out.run_engine(read, LOGS_OWNER)
            state.tasks[task.id] = state.commands[command] = None
            self._commands[command] = state

    def _end_subscription_if_complete(self, state: _SubscriptionState) -> None:
        if not state.commands and not state.subscription.options.follow:
            del self._subscriptions[state.subscription.id]
            self._publish_lines(state)

    def _publish_lines(
        self, state: _SubscriptionState, task_id: str = "", lines: tuple[LogLine, ...] = ()
    ) -> None:
        session = self._session
        id = state.subscription.id
        message = PublishLogs(self._node_id, session.id, id, task_id, lines)
        self._out.send(session.target, message, Channel.CONTROL)
