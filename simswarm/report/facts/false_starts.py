"""Detects the race in which a start-first update stops an old task for a new one that has ended.

    the new container exits with 0 before it is healthy ──> RUNNING ──> COMPLETE
                                                               └──> the updater stops the old task

Only trace records are used, so this also works for runs on Docker's own swarm.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.committed import TaskStateChanged
from simswarm.swarm.base.trace.containers import ContainerChanged, HealthChanged
from simswarm.swarm.base.trace.record import TraceRecord

REACTION_TIME: Duration = 3 * SECOND
"""The longest time from a container's exit until the updater's reaction is observed."""
_Slot = tuple[str, int | str]
"""A service, and the number of a slot or the node of a global task."""


class FalseStart(NamedTuple):
    """A healthy task that an update has stopped, because its broken successor seemed to run."""

    t: Instant
    service: str
    old_task: TaskStateChanged


class FalseStartFinder:
    """Follows the containers that aren't healthy yet, and the tasks that they should replace."""

    def __init__(self) -> None:
        self._starting: set[str] = set()
        self._running: dict[str, Instant] = {}
        """The tasks that run and are meant to, with the time since which they do."""
        self._exits: dict[_Slot, ContainerChanged] = {}
        """The last container of each slot, if it exited with 0 before it was healthy."""

    def on_record(self, record: TraceRecord) -> FalseStart | None:
        """Process a record, and return the false start that it completes, if any."""
        match record:
            case ContainerChanged(action="start"):
                self._exits.pop((record.service, record.slot or record.node), None)
                if record.healthy is False:
                    self._starting.add(record.task)
            case HealthChanged(healthy=True):
                self._starting.discard(record.task)
            case ContainerChanged(action="die"):
                if record.task in self._starting and record.exit_code == 0:
                    self._exits[record.service, record.slot or record.node] = record
                self._starting.discard(record.task)
            case TaskStateChanged(to="running", desired="running"):
                self._running.setdefault(record.task, record.t_ns)
            case TaskStateChanged() if record.task in self._running:
                return self._on_task_ended(record, self._running.pop(record.task))
        return None

    def _on_task_ended(self, record: TaskStateChanged, since: Instant) -> FalseStart | None:
        exit = self._exits.get((record.service, record.slot or record.assigned or ""))
        is_stopped = record.to == "running" and record.desired == "shutdown"
        if exit is None or exit.task == record.task or not is_stopped:
            return None
        is_reaction = since < exit.t_ns <= record.t_ns <= exit.t_ns + REACTION_TIME
        return FalseStart(record.t_ns, record.service, record) if is_reaction else None


def find_false_starts(records: Iterable[TraceRecord]) -> list[FalseStart]:
    """Return all false starts in a trace."""
    return list(filter(None, map(FalseStartFinder().on_record, records)))
