"""The history of a swarm, simulated or recorded: steps, tasks, nodes, updates, leaders.

Times are seconds since the start of the record. Simulated times are exact; recorded ones come from
polling on a busy machine. Two events have an order only if they are more than `precision` apart.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Literal

from simswarm.live.compare.networks import Networks
from simswarm.live.compare.steps import ScenarioStep

ENDED = frozenset({"complete", "shutdown", "failed", "rejected", "remove", "orphaned"})
STOPPING = frozenset({"shutdown", "remove"})
"""The desired states which mean that a task has been asked to stop."""
UPDATE_IN_PROGRESS = frozenset({"updating", "rollback_started"})
Source = Literal["simulated", "recorded", "live", "docker"]
"""The kind of run that a history comes from.

`live` means simswarm's nodes running in real time, and `docker` means real Docker Swarm.
"""


@dataclass(frozen=True)
class TaskChange:
    """A change of a task's state at time `t`."""

    t: float
    state: str
    desired: str
    error: str = ""
    exit: int | None = None
    node: str = ""
    late: float = 0.0
    """The maximum polling delay in seconds: the change may have happened this much earlier."""


@dataclass(frozen=True)
class TaskHistory:
    """The state changes of one task, from its creation to its deletion."""

    service: str
    slot: str
    """The slot's number, or the node for global services."""
    image: str
    created: float
    changes: tuple[TaskChange, ...]
    gone: float | None = None
    id: str = ""

    @cached_property
    def node(self) -> str:
        """The node to which the task was assigned; empty if it was never assigned."""
        return next((change.node for change in self.changes if change.node), "")

    @cached_property
    def _times(self) -> list[float]:
        return [change.t for change in self.changes]

    def at(self, t: float) -> TaskChange | None:
        """Return the task's state at a time; None before its creation and after its deletion."""
        if t < self.created or (self.gone is not None and t >= self.gone) or not self.changes:
            return None
        return self.changes[max(0, bisect_right(self._times, t) - 1)]

    def first(self, *states: str) -> float | None:
        """Return the time at which the task first entered any of `states`, or None if never."""
        return next((change.t for change in self.changes if change.state in states), None)

    @property
    def running(self) -> float | None:
        """The time at which the task started running, if it did."""
        return self.first("running")

    @property
    def ended(self) -> float | None:
        """The time at which the task reached a terminal state, if it did."""
        return self.first(*ENDED)

    @property
    def _stop(self) -> TaskChange | None:
        return next((change for change in self.changes if change.desired in STOPPING), None)

    @property
    def stop_requested(self) -> float | None:
        """The time at which the task's desired state became `shutdown` or `remove`."""
        return None if self._stop is None else self._stop.t

    @property
    def earliest_stop_request(self) -> float | None:
        """The earliest possible time of the stop request, allowing for polling delay."""
        return None if self._stop is None else self._stop.t - self._stop.late

    @property
    def start_requested(self) -> float | None:
        """The time at which the task's desired state changed from `ready` to `running`, if any."""
        if not self.changes or self.changes[0].desired != "ready":
            return None
        return next((change.t for change in self.changes if change.desired == "running"), None)


@dataclass(frozen=True)
class NodeChange:
    """A change of a node's status at time `t`."""

    t: float
    node: str
    status: str
    message: str = ""


@dataclass(frozen=True)
class UpdateChange:
    """A change of a service's update status at time `t`."""

    t: float
    service: str
    state: str
    message: str = ""


@dataclass(frozen=True)
class History:
    """All events of a run, in order of time."""

    name: str
    steps: tuple[ScenarioStep, ...]
    tasks: tuple[TaskHistory, ...]
    nodes: tuple[NodeChange, ...]
    updates: tuple[UpdateChange, ...]
    leaders: tuple[tuple[float, str], ...]
    managers: frozenset[str]
    end: float
    precision: float = 0.0
    labels: tuple[tuple[float, str, str, str | None], ...] = field(default=())
    """(t, node, label, value)."""
    networks: Networks = field(default_factory=Networks)
    clients: frozenset[str] = frozenset()
    """The services that may act as clients in a recording: global services and traffic sources."""
    source: Source = "simulated"

    @property
    def is_real_time(self) -> bool:
        """True if the run was executed in real time, on simswarm's nodes or on Docker Swarm."""
        return self.source in ("live", "docker")

    def leader(self, t: float) -> str:
        """Return the last known Raft leader at time `t`."""
        return next((name for at, name in reversed(self.leaders) if at <= t), "")

    def role(self, node: str, t: float) -> str:
        """Return a node's role at a time: leader, manager or worker."""
        if node == self.leader(t):
            return "leader"
        return "manager" if node in self.managers else "worker"

    def get_node_statuses(self, t: float) -> dict[str, str]:
        """Return the status of every node at time `t`."""
        return {change.node: change.status for change in self.nodes if change.t <= t}

    def group_nodes_by_label(self, t: float) -> dict[str, frozenset[str]]:
        """Return the nodes grouped by their `label=value` pairs at time `t`."""
        current: dict[tuple[str, str], str] = {}
        for at, node, label, value in self.labels:
            if at <= t and value is not None:
                current[node, label] = value
            elif at <= t:
                current.pop((node, label), None)
        members: dict[str, set[str]] = {}
        for (node, label), value in current.items():
            members.setdefault(f"{label}={value}", set()).add(node)
        return {name: frozenset(nodes) for name, nodes in sorted(members.items())}


def leader_changes(elections: Iterable[tuple[float, str]]) -> Iterator[tuple[float, str]]:
    """Yield the changes of leader, omitting re-elections of the same manager."""
    leader = ""
    for t, node in elections:
        if node != leader:
            leader = node
            yield t, node
