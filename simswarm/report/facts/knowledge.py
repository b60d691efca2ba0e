"""Reconstructs from a trace which tasks each node had in its service discovery tables, and when.

A node *lists* a task on a network while its DNS records and load balancers point to that task. A
listing is *stale* if the task's container has exited. A task is *missing* on a node of its network
while the task's own node lists it and that node doesn't.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from math import inf
from typing import Literal, TypeAlias

from simswarm.report.facts.history import MemorySpan, RunHistory
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import OverlayMembershipChanged, ServiceRecordChanged
from simswarm.swarm.base.trace.record import TraceRecord

Status: TypeAlias = Literal["listed", "stale", "missing"]
ListingRecord: TypeAlias = (
    ServiceRecordChanged | OverlayMembershipChanged | ContainerChanged | ProcessCrashed
)
"""The trace records that this module reads."""


@dataclass(slots=True)
class Periods:
    """The time intervals during which a boolean condition was true."""

    changes: list[float] = field(default_factory=list)
    """The start and end times of the intervals, alternating, in seconds."""

    def set(self, t: float, value: bool) -> None:
        """Record that the condition has this value from time `t` on."""
        if value != bool(len(self.changes) % 2):
            self.changes.append(t)

    def add_span(
        self, span: MemorySpan[ServiceRecordChanged] | MemorySpan[OverlayMembershipChanged]
    ) -> None:
        """Record that the condition was true in an interval that follows all earlier ones."""
        self.set(span.record.t, True)
        if span.end is not None:
            self.set(span.end / 1e9, False)

    def covers(self, t: float) -> bool:
        """Return True if the condition was true at time `t`."""
        return bool(sum(change <= t for change in self.changes) % 2)

    @property
    def starts(self) -> list[float]:
        """The start time of each interval, in seconds."""
        return self.changes[::2]

    @property
    def ends(self) -> list[float]:
        """The end time of each interval, except for an interval that is still open."""
        return self.changes[1::2]


@dataclass(slots=True)
class ListedTask:
    """A task on an overlay network, and when each node had a service discovery entry for it."""

    id: str
    name: str
    """The task's full name, such as `web.3.ID`."""
    service: str
    network: str
    node: str
    is_ingress: bool
    listed: dict[str, Periods] = field(default_factory=dict)
    """Maps each node to the intervals in which it had a service discovery entry for this task."""


class TaskListings:
    """The history of all nodes' service discovery entries during a run."""

    def __init__(self, records: Iterable[TraceRecord]) -> None:
        self.tasks: dict[tuple[str, str], ListedTask] = {}
        """The listed tasks, keyed by network and task id."""
        self.attached: dict[str, dict[str, Periods]] = {}
        """The periods in which a node was attached to a network, keyed by network and node."""
        self.ended: dict[str, float] = {}
        """Maps a task id to the time at which its container stopped."""
        relevant = [record for record in records if isinstance(record, ListingRecord)]
        history = RunHistory(relevant)
        for span in history.attachments:
            nodes = self.attached.setdefault(span.record.network, {})
            nodes.setdefault(span.record.node, Periods()).add_span(span)
        for listing in history.listings:
            self._add_listing(listing)
        for record in relevant:
            if isinstance(record, ContainerChanged) and record.action == "die":
                self.ended.setdefault(record.task, record.t)

    def _add_listing(self, span: MemorySpan[ServiceRecordChanged]) -> None:
        record = span.record
        # A task's own node lists it first.
        new = ListedTask(
            record.task, record.name, record.service, record.network, record.node, record.ingress
        )
        listed = self.tasks.setdefault((record.network, record.task), new).listed
        listed.setdefault(record.node, Periods()).add_span(span)

    def get_entry_status(self, task: ListedTask, node: str, t: float) -> Status | None:
        """Return the status of a node's service discovery entry for a task at time `t`.

        The result is "listed", "stale" or "missing", or None if the node has no entry and needs
        none.
        """
        if node in task.listed and task.listed[node].covers(t):
            return "stale" if t >= self.ended.get(task.id, inf) else "listed"
        attached = self.attached[task.network].get(node, Periods())
        return "missing" if attached.covers(t) and task.listed[task.node].covers(t) else None

    def find_change_times(self, task: ListedTask, node: str) -> list[float]:
        """Return the times at which the status of a node's entry for a task may have changed."""
        times = [
            *task.listed.get(node, Periods()).changes,
            *task.listed[task.node].changes,
            *self.attached[task.network][node].changes,
        ]
        return sorted([*times, self.ended[task.id]] if task.id in self.ended else times)
