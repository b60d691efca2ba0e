"""Finds the start and end of each fault in a trace, to draw the faults on the time axis."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.report.story import SENTENCES, describe_crash, describe_disk
from simswarm.report.viewer.links import FaultyLinks
from simswarm.report.viewer.tracks import to_milliseconds
from simswarm.swarm.base.trace import TraceRecord


class FaultSpan(NamedTuple):
    """The period of one fault, in milliseconds."""

    start: int
    end: int | None
    """Equal to `start` for an instantaneous fault; None while the fault lasts."""
    text: str


class FaultSpans:
    """The faults of a run, in the order in which they started."""

    def __init__(self) -> None:
        self.spans: list[FaultSpan] = []
        self._active: dict[tuple[str, str | int], int] = {}
        """The position in `spans` of each active fault, by its kind and its target or id."""
        self._links = FaultyLinks()
        self._now = 0

    def on_record(self, record: TraceRecord) -> None:
        """Start or end the faults that a record describes."""
        self._now, node = to_milliseconds(record.t), record.node
        match record.kind:
            case "process.crash":
                self._end("pause", node)
                self._start("crash", node, describe_crash(record))
            case "process.restart":
                self._end("crash", node)
            case "process.pause":
                self._start("pause", node, _describe(record))
            case "process.resume":
                self._end("pause", node)
            case "switch.crash":
                self._start("switch", record.get("targets")[0], _describe(record))
            case "switch.restart":
                self._end("switch", record.get("targets")[0])
            case "network.partition" | "network.link":
                self._links.on_record(record)
                self._start("network", record.get("fault"), _describe(record))
            case "network.heal":
                active_before = self._links.list_active_faults()
                self._links.on_record(record)
                for fault in active_before - self._links.list_active_faults():
                    self._end("network", fault)
            case "process.slow":
                self._on_setting(record, is_faulty=bool(record.get("service_time")))
            case "memory.fault":
                self._on_setting(record, is_faulty=bool(record.get("used")))
            case "process.late":
                self._on_setting(record, is_faulty=bool(record.get("lateness")))
            case "disk.fault" if not record.get("corrupt"):
                self._on_setting(record, is_faulty=describe_disk(record) != "is healthy")
            case "clock.fault" if record.get("drift") is not None:
                self._on_setting(record, is_faulty=bool(record.get("drift")))
            case "disk.fault" | "clock.fault" | "network.reset" if text := _describe(record):
                self.spans.append(FaultSpan(self._now, self._now, text))

    def _on_setting(self, record: TraceRecord, *, is_faulty: bool) -> None:
        """Handle a record that replaces a node's previous setting of the same kind."""
        if is_faulty:
            self._start(record.kind, record.node, _describe(record))
        else:
            self._end(record.kind, record.node)

    def _start(self, kind: str, target: str | int, text: str) -> None:
        self._end(kind, target)
        self._active[kind, target] = len(self.spans)
        self.spans.append(FaultSpan(self._now, None, text))

    def _end(self, kind: str, target: str | int) -> None:
        position = self._active.pop((kind, target), None)
        if position is not None:
            self.spans[position] = self.spans[position]._replace(end=self._now)


def _describe(record: TraceRecord) -> str:
    return SENTENCES[record.kind](record)
