"""Finds tasks that start without the data of their predecessor, from trace records alone.

    task.data: a container is created with volumes of its node
        └──> engine.container: it starts, on another node than the last task of its slot

Volumes of the local driver and bind mounts belong to one node. Swarm copies neither, and Docker
creates an empty volume where there is none. Tasks of global services never move.

Not here: which mounts hold data of a node (`model/volumes.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, TypeAlias

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import Value

Slot: TypeAlias = tuple[str, int]
"""A service's name, and the number of one of its replicas."""


class LeftData(Value, frozen=True):
    """A task that has started without data that an earlier task of its slot wrote."""

    t: Instant
    service: str
    slot: int
    node: str
    """The node that the task runs on now."""
    volumes: tuple[str, ...]
    """Names of volumes; targets of those without a name."""
    folders: tuple[str, ...]
    left_on: tuple[str, ...]
    """The nodes that have the data; empty for volumes without a name."""
    message: str

    def to_json(self) -> dict[str, Any]:
        """Return it as JSON."""
        return {
            "at": self.t / 1e9,
            "service": self.service,
            "slot": self.slot,
            "node": self.node,
            "volumes": list(self.volumes),
            "folders": list(self.folders),
            "left_on": list(self.left_on),
            "message": self.message,
        }


class LeftDataFinder:
    """Follows which nodes have data of which replica."""

    def __init__(self) -> None:
        self._created: dict[str, TraceRecord] = {}
        """Task → its `task.data` record, until its container starts."""
        self._places: dict[Slot, dict[str, list[str]]] = {}
        """Slot → volume or folder → the nodes with data of it, the latest at the end."""
        self._replicas: dict[str, int] = {}
        self._jobs: dict[str, None] = {}
        """Replicated jobs, whose first slot has no number in records."""
        self._existing: dict[str, list[str]] = {}
        """Volume → the nodes that had data of it before the scenario began."""
        self._reported: dict[str, None] = {}
        """Services whose unnamed volumes were reported."""

    def on_record(self, record: TraceRecord) -> LeftData | None:
        """Follow a record; return which data its task lacks, if any."""
        match record.kind:
            case "service.spec":
                service = str(record.get("service"))
                self._replicas[service] = record.get("replicas") or 0
                if record.get("mode") == "replicated-job":
                    self._jobs[service] = None
            case "volume.existing":
                self._existing.setdefault(str(record.get("volume")), []).append(record.node)
            case "task.data":
                self._created[str(record.get("task"))] = record
            case "engine.container" if record.get("action") == "start":
                data = self._created.pop(str(record.get("task")), None)
                if data is not None and (data.get("slot") or data.get("service") in self._jobs):
                    return self._on_start(record.t, record.node, data)
        return None

    def _on_start(self, t: Instant, node: str, data: TraceRecord) -> LeftData | None:
        service, slot = str(data.get("service")), int(data.get("slot") or 0)
        volumes, folders, unnamed = (
            tuple(data.get(field, ())) for field in ("volumes", "folders", "unnamed")
        )
        is_new = (service, slot) not in self._places
        places = self._places.setdefault((service, slot), {})
        if is_new:
            known = self._existing.items()
            places |= {name: list(nodes) for name, nodes in known if node not in nodes}
        moved = [one for one in (*volumes, *folders) if places.get(one, [node])[-1] != node]
        lacking = [one for one in moved if node not in places[one]]
        left: dict[str, None] = {}
        for one in lacking or moved:
            # what a returning task finds is older than its data on the nodes it used since
            since = 0 if lacking else places[one].index(node) + 1
            left.update(dict.fromkeys(places[one][since:]))
        for one in (*volumes, *folders):
            places[one] = [*(place for place in places.get(one, ()) if place != node), node]
        name = service if self._replicas.get(service) == 1 else f"{service}.{slot}"
        if moved:
            volumes = tuple(volume for volume in volumes if volume in (lacking or moved))
            folders = tuple(folder for folder in folders if folder in (lacking or moved))
            if lacking:
                verb = "runs on" if is_new else "has moved to"
                message = f"{name} {verb} {node}; {_describe_missing(node, volumes, folders, left)}"
            else:
                message = f"{name} is back on {node} with its earlier data in "
                message += (
                    f"{_join_names((*volumes, *folders))}; newer data is on {_join_names(left)}"
                )
        elif unnamed and not is_new and service not in self._reported:
            self._reported[service] = None
            volumes, folders = unnamed, ()
            message = f"each new container of {service} gets an empty volume at "
            message += f"{_join_names(unnamed)}, because that volume has no name"
        else:
            return None
        return LeftData(t, service, slot, node, volumes, folders, tuple(left), message)


def _describe_missing(
    node: str, volumes: Sequence[str], folders: Sequence[str], left: Iterable[str]
) -> str:
    """Say which data of a task isn't on its node, but on those in `left`."""
    parts = []
    if volumes:
        many = len(volumes) > 1
        what = f"volumes {_join_names(volumes)} are" if many else f"volume {volumes[0]} is"
        parts.append(f"its {what} on {_join_names(left)}")
    if folders:
        parts.append(f"it uses {_join_names(folders)} of {node}, not of {_join_names(left)}")
    return ", and ".join(parts)


def _join_names(names: Iterable[str]) -> str:
    """Return `a`, `a and b`, or `a, b and c`."""
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def left_data(records: Iterable[TraceRecord]) -> list[LeftData]:
    """Return every task of a run that has started without its predecessor's data."""
    finder = LeftDataFinder()
    found = (finder.on_record(record) for record in records)
    return [one for one in found if one is not None]
