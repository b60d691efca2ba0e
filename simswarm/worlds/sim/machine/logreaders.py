"""Read the logs of containers on one simulated engine.

    ReadLog ─▶ ContainerPrinted with the existing lines ─▶ Done
                             └─ follow: ContainerPrinted … until the container exits ─▶ Done

Not here: the content of logs (`containers.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.swarm.base.engine import ContainerPrinted, Done, Failed, LogLine, Outcome, ReadLog
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.containers import Container, EngineSink

READ_TIME: Duration = 20 * MILLISECOND
"""The same as for any look-up."""


class _Reader:
    """A command that reads a log."""

    __slots__ = ("command", "seen_lines")

    def __init__(self, command: ReadLog) -> None:
        self.command = command
        self.seen_lines = -1
        """Number of lines it has seen; −1: none were read yet."""


class LogReaders:
    """The readers of one engine's containers."""

    def __init__(
        self, env: SimEnvironment, containers: Mapping[str, Container], sink: EngineSink
    ) -> None:
        self._env = env
        self._containers = containers
        self._sink = sink
        self._open: dict[int, _Reader] = {}

    def begin(self, id: int, command: ReadLog) -> None:
        self._open[id] = _Reader(command)
        self._env.call_in(READ_TIME, self._read_existing, id)

    def cancel(self, id: int) -> None:
        self._open.pop(id, None)

    def clear(self) -> None:
        """Drop all readers, because the node went down."""
        self._open.clear()

    def printed(self, container: Container) -> None:
        """Pass new lines of a container to the readers that follow it."""
        if self._open:
            self._env.call_in(0, self._read_new, container.id)

    def _read_existing(self, id: int) -> None:
        reader = self._open.get(id)
        if reader is not None:
            self._send_new(id, reader)

    def _read_new(self, container: str) -> None:
        for id, reader in tuple(self._open.items()):
            if reader.seen_lines >= 0 and reader.command.container == container:
                self._send_new(id, reader)

    def _send_new(self, id: int, reader: _Reader) -> None:
        command, container = reader.command, self._containers.get(reader.command.container)
        if container is None:
            self._end(id, Failed(f"No such container: {command.container}", missing=True))
            return
        log, seen = container.log(), max(0, reader.seen_lines)
        fresh = [LogLine(self._sink.wall(at), text, is_error) for at, text, is_error in log[seen:]]
        chosen = _chosen(fresh, command, is_following=reader.seen_lines >= 0)
        reader.seen_lines = len(log)
        if chosen:
            printed = ContainerPrinted(container.id, command.task, command.reader, chosen)
            self._sink.engine_event(printed)
        if not command.follow or (container.ran and not container.running):
            self._end(id, Done(container=container.id))

    def _end(self, id: int, outcome: Outcome) -> None:
        if self._open.pop(id, None) is not None:
            self._sink.engine_result(id, outcome)


def _chosen(
    lines: Sequence[LogLine], command: ReadLog, *, is_following: bool
) -> tuple[LogLine, ...]:
    """Select the lines that a reader asked for; `is_following`: they were printed while it
    followed."""
    wanted = [line for line in lines if line.at >= command.since]
    if is_following or command.tail is None:
        return tuple(wanted)
    return tuple(wanted[max(0, len(wanted) - command.tail) :])
