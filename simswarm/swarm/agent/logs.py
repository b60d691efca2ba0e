"""Publish the logs of this node's containers to subscribers.

    Subscription ─▶ one `ReadLog` for each matching task ─▶ PublishLogs … ─▶ PublishLogs (no lines)

With `follow`, tasks that get a container later are read as well, and the subscription stays open.

Invariants:
    I1. Each task is read at most once per subscription.
    I2. Subscriptions end with the session.

Source: swarmkit agent/worker.go (Subscribe), agent/task.go; moby
daemon/cluster/executor/container/controller.go (Logs). Without `follow`, moby waits for containers
that don't run yet; here they have an empty log.
Not here: the choice of nodes (`manager/dispatcher/logbroker.py`).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from simswarm.swarm.agent.session import Session
from simswarm.swarm.base.effects import Channel, Outbox
from simswarm.swarm.base.engine import ContainerPrinted, LogLine, ReadLog
from simswarm.swarm.model.objects import Task
from simswarm.swarm.wire.logs import PublishLogs, Subscription

LOGS_OWNER = "logs"


@dataclass(slots=True, eq=False, repr=False)
class _Reading:
    """One subscription: the tasks that are read for it, and the engine commands that read them."""

    subscription: Subscription
    tasks: dict[str, None] = field(default_factory=dict)
    commands: dict[int, None] = field(default_factory=dict)
    """Commands that have not ended."""


@dataclass(slots=True, eq=False, repr=False)
class LogPublisher:
    """The subscriptions of the current session."""

    _out: Outbox
    _node_id: str
    _session: Session
    _open: dict[int, _Reading] = field(default_factory=dict)
    _commands: dict[int, _Reading] = field(default_factory=dict)

    @property
    def follows(self) -> bool:
        """True if a subscription needs to know about new containers."""
        return any(reading.subscription.options.follow for reading in self._open.values())

    def subscribe(self, message: Subscription, tasks: Collection[Task]) -> None:
        """Start to read the logs of all matching tasks."""
        if message.id in self._open:
            self.unsubscribe(message.id)
        reading = self._open[message.id] = _Reading(message)
        for task in tasks:
            self._read(reading, task)
        self._end_if_complete(reading)

    def unsubscribe(self, id: int) -> None:
        """Stop a subscription and its engine commands."""
        reading = self._open.pop(id, None)
        if reading is not None:
            for command in reading.commands:
                del self._commands[command]
                self._out.cancel_engine(command)

    def session_lost(self) -> None:
        """End all subscriptions."""
        for id in tuple(self._open):
            self.unsubscribe(id)

    def on_task(self, task: Task) -> None:
        """Read a task's log if a subscription follows new tasks and it has a container now."""
        for reading in self._open.values():
            if reading.subscription.options.follow:
                self._read(reading, task)

    def on_printed(self, printed: ContainerPrinted) -> None:
        reading = self._open.get(printed.reader)
        if reading is not None:
            self._publish(reading, printed.task, printed.lines)

    def on_result(self, command: int) -> None:
        """Handle the end of a log."""
        reading = self._commands.pop(command, None)
        if reading is not None:
            del reading.commands[command]
            self._end_if_complete(reading)

    def _read(self, reading: _Reading, task: Task) -> None:
        container, subscription = task.status.container, reading.subscription
        if container is None or not container.id or task.id in reading.tasks:
            return
        if subscription.selector.matches(task):
            options = subscription.options
            read = ReadLog(
                container.id, task.id, subscription.id, options.tail, options.since, options.follow
            )
            command = self._out.run_engine(read, LOGS_OWNER)
            reading.tasks[task.id] = reading.commands[command] = None
            self._commands[command] = reading

    def _end_if_complete(self, reading: _Reading) -> None:
        if not reading.commands and not reading.subscription.options.follow:
            del self._open[reading.subscription.id]
            self._publish(reading)

    def _publish(
        self, reading: _Reading, task_id: str = "", lines: tuple[LogLine, ...] = ()
    ) -> None:
        session, id = self._session, reading.subscription.id
        message = PublishLogs(self._node_id, session.id, id, task_id, lines)
        self._out.send(session.target, message, Channel.CONTROL)
