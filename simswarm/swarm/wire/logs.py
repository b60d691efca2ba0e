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
    """Selects the tasks whose logs are read, by service id, task id or node id."""

    services: tuple[str, ...] = ()
    tasks: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()

    def matches(self, task: Task) -> bool:
        """Return True if the selector includes a task."""
        return (
            task.service_id in self.services or task.id in self.tasks or task.node_id in self.nodes
        )


class LogOptions(Value, frozen=True):
    """Options that select which log lines of each task are sent."""

    follow: bool = False
    """Continue with new lines until the client disconnects."""
    tail: int | None = None
    """Number of lines from the end of the existing log; None: all."""
    since: Instant = 0
    """The earliest timestamp of the lines to send, on each node's wall clock."""


class SubscribeLogs(Value, frozen=True, tag=53):
    """Subscribe to logs. Response: many `LogLines`, then `LogsEnded`."""

    selector: LogSelector
    options: LogOptions = LogOptions()


class LogLines(Value, frozen=True, tag=72):
    """A batch of one task's log lines, sent to a subscribed client.

    The first response has no lines, and only confirms the subscription.
    """

    node_id: str = ""
    service_id: str = ""
    task_id: str = ""
    slot: int = 0
    lines: tuple[LogLine, ...] = ()


class LogsEnded(Value, frozen=True, tag=73):
    """The final response to a log subscription, sent after every node has sent all of its logs."""


class Subscription(Value, frozen=True, tag=123):
    """Tell a node to publish the logs of its matching tasks."""

    session_id: str
    id: int
    selector: LogSelector
    options: LogOptions


class Unsubscribe(Value, frozen=True, tag=124):
    """Tell a node to stop publishing logs for a subscription."""

    session_id: str
    id: int


class PublishLogs(Value, frozen=True, tag=125):
    """A batch of one task's log lines, sent by the task's node.

    A message without lines means that the node has sent all of its logs.
    """

    node_id: str
    session_id: str
    subscription: int
    task_id: str = ""
    lines: tuple[LogLine, ...] = ()
