"""Messages that carry container logs from their nodes to a client.

    client ──SubscribeLogs──> leader ──Subscription──> nodes that have matching tasks
    client <──── LogLines ─── leader <──PublishLogs─── …

A subscription belongs to a node's session and ends with it.

Source: swarmkit api/logbroker.proto. There a node listens on a separate stream, and log messages
state their node, which has to be checked.
"""

from __future__ import annotations

from simswarm.swarm.base.engine import LogLine
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import Task


class LogSelector(Value, frozen=True):
    """The selected logs: of these services, these tasks, and all tasks of these nodes; by id."""

    services: tuple[str, ...] = ()
    tasks: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()

    def matches(self, task: Task) -> bool:
        """True if the selector includes a task."""
        return (
            task.service_id in self.services or task.id in self.tasks or task.node_id in self.nodes
        )


class LogOptions(Value, frozen=True):
    """The part of each task's log to send."""

    follow: bool = False
    """Continue with new lines until the client disconnects."""
    tail: int | None = None
    """Number of lines from the end of the existing log; None: all."""
    since: Instant = 0
    """By the nodes' wall clocks."""


class SubscribeLogs(Value, frozen=True, tag=53):
    """Subscribe to logs. Answer: many `LogLines`, then `LogsEnded`."""

    selector: LogSelector
    options: LogOptions = LogOptions()


class LogLines(Value, frozen=True, tag=72):
    """Lines of one task. The first answer has none and confirms the subscription."""

    node_id: str = ""
    service_id: str = ""
    task_id: str = ""
    slot: int = 0
    lines: tuple[LogLine, ...] = ()


class LogsEnded(Value, frozen=True, tag=73):
    """Every node has sent its whole log."""


class Subscription(Value, frozen=True, tag=123):
    """Tell a node to publish the logs of its matching tasks."""

    session_id: str
    id: int
    selector: LogSelector
    options: LogOptions


class Unsubscribe(Value, frozen=True, tag=124):
    """Tell a node to stop publishing."""

    session_id: str
    id: int


class PublishLogs(Value, frozen=True, tag=125):
    """Lines of one of the node's tasks. Without lines: the node has sent everything."""

    node_id: str
    session_id: str
    subscription: int
    task_id: str = ""
    lines: tuple[LogLine, ...] = ()
