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
from simswarm.live.compare.steps import Step

ENDED = frozenset({"complete", "shutdown", "failed", "rejected", "remove", "orphaned"})
STOPPING = frozenset({"shutdown", "remove"})
"""Desired states of a task that should end."""
UPDATE_IN_PROGRESS = frozenset({"updating", "rollback_started"})
Source = Literal["simulated", "recorded", "live", "docker"]
"""The origin of a run: `live` is simswarm's nodes in real time, `docker` Docker's own swarm."""


@dataclass(frozen=True)
class TaskChange:
    """The state of a task from `t` on."""

    t: float
    state: str
    desired: str
    error: str = ""
    exit: int | None = None
    node: str = ""
    late: float = 0.0
    """The change may have happened up to this many seconds earlier, as polling saw it late."""


@dataclass(frozen=True)
class TaskHistory:
    """One task, from its creation."""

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
        """The task's node; empty if it never had one."""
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
        """Return when the task first had one of these states."""
        return next((change.t for change in self.changes if change.state in states), None)

    @property
    def running(self) -> float | None:
        """The time at which it started running."""
        return self.first("running")

    @property
    def ended(self) -> float | None:
        """The time at which it ended."""
        return self.first(*ENDED)

    @property
    def _stop(self) -> TaskChange | None:
        return next((change for change in self.changes if change.desired in STOPPING), None)

    @property
    def stop_requested(self) -> float | None:
        """The time at which its desired state became one that stops it."""
        return None if self._stop is None else self._stop.t

    @property
    def earliest_stop_request(self) -> float | None:
        """The earliest time at which it may have been told to stop."""
        return None if self._stop is None else self._stop.t - self._stop.late

    @property
    def start_requested(self) -> float | None:
        """The time at which its desired state became `running`, if it was created with `ready`."""
        if not self.changes or self.changes[0].desired != "ready":
            return None
        return next((change.t for change in self.changes if change.desired == "running"), None)


@dataclass(frozen=True)
class NodeChange:
    """The state of a node from `t` on."""

    t: float
    node: str
    status: str
    message: str = ""


@dataclass(frozen=True)
class UpdateChange:
    """The state of a service's update from `t` on."""

    t: float
    service: str
    state: str
    message: str = ""


@dataclass(frozen=True)
class History:
    """All events of a run, in order of time."""

    name: str
    steps: tuple[Step, ...]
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
    """Services that may stand for a recording's clients: global ones, and sources of traffic."""
    source: Source = "simulated"

    @property
    def is_played(self) -> bool:
        """True if simswarm has played a scenario in real time for this run."""
        return self.source in ("live", "docker")

    def leader(self, t: float) -> str:
        """Return the leader at a time, as far as known."""
        return next((name for at, name in reversed(self.leaders) if at <= t), "")

    def role(self, node: str, t: float) -> str:
        """Return a node's role at a time: leader, manager or worker."""
        if node == self.leader(t):
            return "leader"
        return "manager" if node in self.managers else "worker"

    def statuses(self, t: float) -> dict[str, str]:
        """Return every node's state at a time."""
        return {change.node: change.status for change in self.nodes if change.t <= t}

    def nodes_by_label(self, t: float) -> dict[str, frozenset[str]]:
        """Return the nodes by `label=value` at a time."""
        held: dict[tuple[str, str], str] = {}
        for at, node, label, value in self.labels:
            if at <= t and value is not None:
                held[node, label] = value
            elif at <= t:
                held.pop((node, label), None)
        found: dict[str, set[str]] = {}
        for (node, label), value in held.items():
            found.setdefault(f"{label}={value}", set()).add(node)
        return {name: frozenset(nodes) for name, nodes in sorted(found.items())}


def leader_changes(seen: Iterable[tuple[float, str]]) -> Iterator[tuple[float, str]]:
    """Return the sequence of leaders as seen from outside: the re-election of the same manager
    doesn't show."""
    leader = ""
    for t, node in seen:
        if node != leader:
            leader = node
            yield t, node
