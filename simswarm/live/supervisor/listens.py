"""Keep a container's `engine.listen` after its `start`.

The guest agent reports the one, and simswarm's node the other. A busy node may be the later one.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Field
from simswarm.worlds.live.traces import Observed


class EarlyListens:
    """The records of listening containers whose start isn't recorded yet."""

    def __init__(self) -> None:
        self._started: set[Field] = set()
        self._held: dict[Field, list[Observed]] = {}
        """Both are by task."""

    def in_order(self, entry: Observed) -> list[Observed]:
        """Return what to record when an entry arrives."""
        if entry.kind not in ("engine.container", "engine.listen"):
            return [entry]
        fields = dict(entry.fields)
        task = fields.get("task")
        if entry.kind == "engine.listen" and task not in self._started:
            self._held.setdefault(task, []).append(entry)
            return []
        if fields.get("action") == "start":
            self._started.add(task)
            return [entry, *self._held.pop(task, ())]
        if fields.get("action") == "remove":
            self._started.discard(task)
        return [entry]
