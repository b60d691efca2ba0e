"""Detects rescheduled tasks that start without the volume data of the tasks that they replace.

    task.data: a container starts on another node than the last task of its slot

Volumes of the local driver and bind mounts belong to one node. Swarm copies neither, and Docker
creates an empty volume where there is none. Tasks of global services never move.

Only trace records are used. `scenario/programs/service_data.py` defines which mounts hold data.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TypeAlias

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.committed import ServiceSpecChanged
from simswarm.swarm.base.trace.nodes import TaskDataOpened, VolumeExisted
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import join_names

Slot: TypeAlias = tuple[str, int]
"""A service name and the slot number of one of its replicas."""


class LeftBehindData(Value, frozen=True):
    """A finding that a task started without the volume data written by the task it replaced."""

    t: Instant
    service: str
    slot: int
    node: str
    """The node that the task runs on now."""
    volumes: tuple[str, ...]
    """The names of the affected volumes, or else the paths in the container."""
    folders: tuple[str, ...]
    left_on: tuple[str, ...]
    """The nodes that still have the data; empty for anonymous volumes."""
    message: str


class LeftBehindDataFinder:
    """Tracks which nodes hold data of each replica, to detect data that is left behind."""

    def __init__(self) -> None:
        self._places: dict[Slot, dict[str, list[str]]] = {}
        """Slot → volume or directory → the nodes that hold its data, most recently used last."""
        self._replicas: dict[str, int] = {}
        self._jobs: dict[str, None] = {}
        """Replicated jobs, whose first slot has no number in records."""
        self._existing: dict[str, list[str]] = {}
        """Volume → the nodes that had data of it before the scenario began."""
        self._reported: dict[str, None] = {}
        """Services whose anonymous volumes or unmounted directories have already been reported."""

    def on_record(self, record: TraceRecord) -> LeftBehindData | None:
        """Process a trace record. Return a finding if a task started without its volume data."""
        match record:
            case ServiceSpecChanged():
                self._replicas[record.service] = record.replicas or 0
                if record.mode == "replicated-job":
                    self._jobs[record.service] = None
            case VolumeExisted():
                self._existing.setdefault(record.volume, []).append(record.node)
            case TaskDataOpened() if record.slot or record.service in self._jobs:
                return self._on_container_start(record)
        return None

    def _on_container_start(self, data: TaskDataOpened) -> LeftBehindData | None:
        t, node, service, slot = data.t_ns, data.node, data.service, data.slot or 0
        volumes, folders, unnamed = data.volumes, data.folders, data.unnamed
        is_new = (service, slot) not in self._places
        places = self._places.setdefault((service, slot), {})
        if is_new:
            known = self._existing.items()
            places |= {name: list(nodes) for name, nodes in known if node not in nodes}
        moved = [mount for mount in (*volumes, *folders) if places.get(mount, [node])[-1] != node]
        missing = [mount for mount in moved if node not in places[mount]]
        left: dict[str, None] = {}
        for mount in missing or moved:
            # A task that returns to a node has newer data on the nodes that it used in between.
            since = 0 if missing else places[mount].index(node) + 1
            left.update(dict.fromkeys(places[mount][since:]))
        for mount in (*volumes, *folders):
            places[mount] = [*(place for place in places.get(mount, ()) if place != node), node]
        name = service if self._replicas.get(service) == 1 else f"{service}.{slot}"
        if (unmounted := data.unmounted) and not is_new and service not in self._reported:
            self._reported[service] = None
            message = f"each new container of {service} starts without the data in "
            message += f"{join_names(unmounted)}, because none of its volumes holds that directory"
            return LeftBehindData(t, service, slot, node, unmounted, (), (), message)
        if moved:
            volumes = tuple(volume for volume in volumes if volume in (missing or moved))
            folders = tuple(folder for folder in folders if folder in (missing or moved))
            if missing:
                verb = "is running on" if is_new else "has moved to"
                message = (
                    f"{name} {verb} {node}; {_describe_missing_data(node, volumes, folders, left)}"
                )
            else:
                message = f"{name} is back on {node} with its earlier data in "
                message += (
                    f"{join_names((*volumes, *folders))}; newer data is on {join_names(left)}"
                )
        elif unnamed and not is_new and service not in self._reported:
            self._reported[service] = None
            volumes = unnamed
            folders = ()
            message = f"each new container of {service} gets an empty volume at "
            message += f"{join_names(unnamed)}, because the volume is anonymous"
        else:
            return None
        return LeftBehindData(t, service, slot, node, volumes, folders, tuple(left), message)


def _describe_missing_data(
    node: str, volumes: Sequence[str], folders: Sequence[str], left: Iterable[str]
) -> str:
    """Describe the volumes and directories whose data was left on the nodes in `left`."""
    parts = []
    if volumes:
        many = len(volumes) > 1
        what = f"volumes {join_names(volumes)} are" if many else f"volume {volumes[0]} is"
        parts.append(f"its {what} on {join_names(left)}")
    if folders:
        parts.append(f"it now mounts {join_names(folders)} on {node} instead of {join_names(left)}")
    return ", and ".join(parts)


def find_left_behind_data(records: Iterable[TraceRecord]) -> list[LeftBehindData]:
    """Return every task of a run that has started without its predecessor's data."""
    finder = LeftBehindDataFinder()
    findings = (finder.on_record(record) for record in records)
    return [finding for finding in findings if finding is not None]
