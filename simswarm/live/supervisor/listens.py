"""Reorder trace records so that a container's `engine.listen` follows its `start`.

The guest agent reports `engine.listen` and simswarm's node reports `start`, so a busy node's record
may arrive second.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Field
from simswarm.worlds.live.traces import Observed


class ListenRecordBuffer:
    """Buffers `engine.listen` records until the start of their container is recorded."""

    def __init__(self) -> None:
        self._started: set[Field] = set()
        self._buffered: dict[Field, list[Observed]] = {}
        """The buffered records, by task id."""

    def reorder_entry(self, entry: Observed) -> list[Observed]:
        """Buffer a trace entry if necessary, and return the entries that can now be recorded."""
        if entry.kind not in ("engine.container", "engine.listen"):
            return [entry]
        fields = dict(entry.fields)
        task = fields.get("task")
        if entry.kind == "engine.listen" and task not in self._started:
            self._buffered.setdefault(task, []).append(entry)
            return []
        if fields.get("action") == "start":
            self._started.add(task)
            return [entry, *self._buffered.pop(task, ())]
        if fields.get("action") == "remove":
            self._started.discard(task)
        return [entry]
