"""Completes and orders the trace records about the containers of a live swarm.

The guest agent reports `engine.listen` and simswarm's node reports `start`, so a busy node's record
may arrive second. A host that loses its power reports nothing, so the end of its containers is
recorded here, as the simulated engine records it.
"""

from __future__ import annotations

from simswarm.swarm.base.trace.containers import ContainerChanged, ListeningChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.worlds.live.traces import Observed
from simswarm.worlds.sim.machine.containers import LOST


class ContainerRecords:
    """Buffers `engine.listen` until its container starts, and adds `die` records after a crash."""

    def __init__(self) -> None:
        self._started: set[str] = set()
        self._buffered: dict[str, list[Observed]] = {}
        """The buffered records, by task id."""
        self._running: dict[str, dict[str, ContainerChanged]] = {}
        """The `start` record of each running container, by node and task id."""

    def count_running(self, node: str) -> int:
        """Count the containers that run on a node."""
        return len(self._running.get(node, ()))

    def complete_entry(self, node: str, entry: Observed) -> list[Observed]:
        """Buffer a trace entry if necessary, and return the entries that can now be recorded."""
        running = self._running.setdefault(node, {})
        match record := entry.record:
            case ProcessCrashed(containers="die"):
                starts = self._running.pop(node).values()
                return [entry, *(Observed(entry.at, _build_end(start)) for start in starts)]
            case ListeningChanged() if record.task not in self._started:
                self._buffered.setdefault(record.task, []).append(entry)
                return []
            case ContainerChanged(action="start"):
                self._started.add(record.task)
                running[record.task] = record
                return [entry, *self._buffered.pop(record.task, ())]
            case ContainerChanged(action="die"):
                running.pop(record.task, None)
            case ContainerChanged(action="remove"):
                self._started.discard(record.task)
                running.pop(record.task, None)
        return [entry]


def _build_end(start: ContainerChanged) -> ContainerChanged:
    """Return the record of a container's death with its node."""
    return ContainerChanged(
        task=start.task,
        service=start.service,
        slot=start.slot,
        image=start.image,
        action="die",
        exit_code=LOST,
    )
