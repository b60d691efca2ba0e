"""Tracks the volumes and directories on each node, so that a page can show where the data is."""

from __future__ import annotations

from collections import defaultdict

from simswarm.report.facts.left_data import LeftBehindDataFinder
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import TaskDataOpened, VolumeExisted
from simswarm.swarm.base.trace.record import TraceRecord

StoredData = tuple[tuple[str, str], ...]
"""The names of a node's volumes and directories, each with a warning or an empty string."""


class NodeData:
    """The data that tasks have written to the disk of each node."""

    def __init__(self) -> None:
        self._finder = LeftBehindDataFinder()
        self._warnings: dict[str, dict[str, str]] = defaultdict(dict)
        """The warning about each volume or directory, by node."""

    def on_record(self, record: TraceRecord) -> dict[str, StoredData]:
        """Process the next record, and return the data of each node that it has affected."""
        left = self._finder.on_record(record)
        match record:
            case VolumeExisted():
                names = [record.volume]
            case TaskDataOpened():
                names = [*record.volumes, *record.folders]
            case ProcessCrashed(lose="disk"):
                self._warnings.pop(record.node, None)
                return {record.node: ()}
            case _:
                return {}
        for name in names:
            self._warnings[record.node].setdefault(name, "")
        affected = [record.node]
        if left is not None and left.left_on:
            affected += left.left_on
            for name in (*left.volumes, *left.folders):
                self._warnings[record.node][name] = "empty or outdated"
                for node in left.left_on:
                    if name in self._warnings[node]:
                        self._warnings[node][name] = "left behind"
        return {node: tuple(self._warnings[node].items()) for node in affected}
