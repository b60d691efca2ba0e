"""Read the logs of containers on one simulated engine.

    ReadLog ─▶ ContainerLogBatch with the existing lines ─▶ Done
                             └─ follow: ContainerLogBatch … until the container exits ─▶ Done

The log lines themselves are generated in `containers.py`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from simswarm.swarm.base.engine import (
    ContainerLogBatch,
    Done,
    EngineOutcome,
    Failed,
    LogLine,
    ReadLog,
)
from simswarm.worlds.sim.machine.containers import Container, EngineSink
from simswarm.worlds.sim.machine.node_images import LOOKUP_TIME
from simswarm.worlds.sim.machine.processor import Processor


@dataclass(slots=True, eq=False, repr=False)
class _LogReader:
    """A command that reads a log."""

    command: ReadLog
    seen_lines: int = -1
    """Number of log lines processed so far, or −1 before the first read."""


@dataclass(slots=True, eq=False, repr=False)
class LogReaders:
    """The active `ReadLog` commands of one engine."""

    _env: Processor
    _containers: Mapping[str, Container]
    _sink: EngineSink
    _open: dict[int, _LogReader] = field(default_factory=dict)

    def begin(self, id: int, command: ReadLog) -> None:
        self._open[id] = _LogReader(command)
        self._env.call_in(LOOKUP_TIME, self._read_existing_lines, id)

    def cancel(self, id: int) -> None:
        self._open.pop(id, None)

    def clear(self) -> None:
        """Drop all readers, because the node went down."""
        self._open.clear()

    def on_log_output(self, container: Container) -> None:
        """Send a container's new log lines to the readers that follow its log."""
        if self._open:
            self._env.call_in(0, self._read_new_lines, container.id)

    def _read_existing_lines(self, id: int) -> None:
        reader = self._open.get(id)
        if reader is not None:
            self._send_new_lines(id, reader)

    def _read_new_lines(self, container: str) -> None:
        for id, reader in tuple(self._open.items()):
            if reader.seen_lines >= 0 and reader.command.container == container:
                self._send_new_lines(id, reader)

    def _send_new_lines(self, id: int, reader: _LogReader) -> None:
        command = reader.command
        container = self._containers.get(reader.command.container)
        if container is None:
            self._finish_reader(id, Failed(f"No such container: {command.container}", missing=True))
            return
        log = container.log()
        seen = max(0, reader.seen_lines)
        fresh = [LogLine(self._sink.wall(at), text, is_error) for at, text, is_error in log[seen:]]
        chosen = _filter_lines(fresh, command, is_following=reader.seen_lines >= 0)
        reader.seen_lines = len(log)
        if chosen:
            printed = ContainerLogBatch(container.id, command.task, command.reader, chosen)
            self._sink.on_engine_event(printed)
        if not command.follow or (container.ran and not container.running):
            self._finish_reader(id, Done(container=container.id))

    def _finish_reader(self, id: int, outcome: EngineOutcome) -> None:
        if self._open.pop(id, None) is not None:
            self._sink.on_engine_result(id, outcome)


def _filter_lines(
    lines: Sequence[LogLine], command: ReadLog, *, is_following: bool
) -> tuple[LogLine, ...]:
    """Filter log lines by `since` and, unless `is_following` is set, by `tail`."""
    wanted = [line for line in lines if line.at >= command.since]
    if is_following or command.tail is None:
        return tuple(wanted)
    return tuple(wanted[max(0, len(wanted) - command.tail) :])
