"""Completes and orders the trace records about the containers of a live swarm.

The guest agent reports `engine.listen` and simswarm's node reports `start`, so a busy node's record
may arrive second. A host that loses its power reports nothing, so the end of its containers is
recorded here, as the simulated engine records it.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Field
from simswarm.worlds.live.traces import Observed
from simswarm.worlds.sim.machine.containers import LOST

_IDENTITY = ("task", "service", "slot", "image")


class ContainerRecords:
    """Buffers `engine.listen` until its container starts, and adds `die` records after a crash."""

    def __init__(self) -> None:
        self._started: set[Field] = set()
        self._buffered: dict[Field, list[Observed]] = {}
        """The buffered records, by task id."""
        self._running: dict[str, dict[Field, Observed]] = {}
        """The `start` record of each running container, by node and task id."""

    def complete_entry(self, node: str, entry: Observed) -> list[Observed]:
        """Buffer a trace entry if necessary, and return the entries that can now be recorded."""
        if entry.kind not in ("engine.container", "engine.listen", "process.crash"):
            return [entry]
        fields = dict(entry.fields)
        if entry.kind == "process.crash":
            return (
                [entry] if "containers" in fields else [entry, *self._end_containers(node, entry)]
            )
        task = fields.get("task")
        running = self._running.setdefault(node, {})
        if entry.kind == "engine.listen" and task not in self._started:
            self._buffered.setdefault(task, []).append(entry)
            return []
        match fields.get("action"):
            case "start":
                self._started.add(task)
                running[task] = entry
                return [entry, *self._buffered.pop(task, ())]
            case "die":
                running.pop(task, None)
            case "remove":
                self._started.discard(task)
                running.pop(task, None)
        return [entry]

    def _end_containers(self, node: str, crash: Observed) -> list[Observed]:
        """Return a `die` record for each container that was running on a crashed node."""
        ends = []
        for start in self._running.pop(node, {}).values():
            identity = [(name, value) for name, value in start.fields if name in _IDENTITY]
            fields = (*identity, ("action", "die"), ("exit_code", LOST))
            ends.append(Observed(crash.at, "engine.container", fields))
        return ends
