"""Reads from a trace which node knew which task, and when that was wrong.

A node *lists* a task on a network while its names and load balancers lead there. A listing is
*stale* if the task's container has ended. A task is *missing* on a node of its network while its
own node lists it and this one doesn't.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from math import inf
from typing import Any, Literal, TypeAlias

Record: TypeAlias = Mapping[str, Any]
Status: TypeAlias = Literal["listed", "stale", "missing"]
KINDS = ("overlay.record", "overlay.network", "engine.container", "process.crash")
"""The kinds of records that are used."""


@dataclass(slots=True)
class Periods:
    """The periods in which something was true."""

    changes: list[float] = field(default_factory=list)
    """Starts and ends in turn, in seconds."""

    def set(self, t: float, value: bool) -> None:
        """Record the value from this time on."""
        if value != bool(len(self.changes) % 2):
            self.changes.append(t)

    def covers(self, t: float) -> bool:
        """Return True if the time lies in a period."""
        return bool(sum(change <= t for change in self.changes) % 2)

    @property
    def starts(self) -> list[float]:
        """The start of each period."""
        return self.changes[::2]

    @property
    def ends(self) -> list[float]:
        """The end of each period that has one."""
        return self.changes[1::2]


@dataclass(slots=True)
class ListedTask:
    """A task on one network."""

    id: str
    name: str
    """`web.3.ID`."""
    service: str
    network: str
    node: str
    listed: dict[str, Periods] = field(default_factory=dict)
    """By node, its own included."""


class Knowledge:
    """The listings of all nodes in one run."""

    def __init__(self, records: Iterable[Record]) -> None:
        self.tasks: dict[tuple[str, str], ListedTask] = {}
        """By network and task id."""
        self.attached: dict[str, dict[str, Periods]] = {}
        """By network and node."""
        self.ended: dict[str, float] = {}
        """By task id: the end of its container."""
        for record in records:
            t, node = record["t"], record["node"]
            match record["kind"]:
                case "overlay.record":
                    network, id = record["network"], record["task"]
                    # A task's own node lists it first.
                    new = ListedTask(id, record["name"], record["service"], network, node)
                    listed = self.tasks.setdefault((network, id), new).listed
                    listed.setdefault(node, Periods()).set(t, record["action"] == "add")
                case "overlay.network" if record["action"] == "join":
                    nodes = self.attached.setdefault(record["network"], {})
                    nodes.setdefault(node, Periods()).set(t, True)
                case "overlay.network":
                    self._detach(t, node, record["network"])
                case "engine.container" if record["action"] == "die":
                    self.ended.setdefault(record["task"], t)
                case "process.crash":
                    self._crash(t, node, containers_die=record.get("containers") is None)

    def _crash(self, t: float, node: str, *, containers_die: bool) -> None:
        for network in self.attached:
            self._detach(t, node, network)
        for task in self.tasks.values():
            if containers_die and task.node == node:
                self.ended.setdefault(task.id, t)

    def _detach(self, t: float, node: str, network: str) -> None:
        if node in self.attached[network]:
            self.attached[network][node].set(t, False)
        for task in self.tasks.values():
            if task.network == network and node in task.listed:
                task.listed[node].set(t, False)

    def status(self, task: ListedTask, node: str, t: float) -> Status | None:
        """Return a node's view of a task; None if it rightly doesn't list it."""
        if node in task.listed and task.listed[node].covers(t):
            return "stale" if t >= self.ended.get(task.id, inf) else "listed"
        attached = self.attached[task.network].get(node, Periods())
        return "missing" if attached.covers(t) and task.listed[task.node].covers(t) else None

    def changes(self, task: ListedTask, node: str) -> list[float]:
        """Return all times at which `status` may change."""
        times = [
            *task.listed.get(node, Periods()).changes,
            *task.listed[task.node].changes,
            *self.attached[task.network][node].changes,
        ]
        return sorted([*times, self.ended[task.id]] if task.id in self.ended else times)
