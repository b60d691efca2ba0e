"""Tells apart the node objects that have the same name.

A machine that joins the swarm again gets a new node object, and its old one remains until
`docker node rm`. Trace records have only the name, so the object is inferred from the change.
"""

from __future__ import annotations

from simswarm.swarm.base.trace import TraceRecord

_KINDS = ("node.state", "node.role", "node.availability", "node.removed")
_RETIRING = ("down", "unknown", "worker")
"""The new values that are attributed to the oldest matching object rather than to the newest."""


class NodeObjects:
    """Tracks the node objects of each name, record by record."""

    def __init__(self) -> None:
        self._objects: dict[str, list[dict[str, str]]] = {}
        """Name → its objects, oldest first. Each maps a record kind to the latest value."""

    def on_record(self, record: TraceRecord) -> bool:
        """Apply a record, and return True if it is about an object that a newer one replaced."""
        if record.kind not in _KINDS:
            return False
        kind, objects = record.kind, self._objects.setdefault(record.get("subject"), [])
        if not objects or (kind == "node.state" and record.get("from") is None):
            objects.append({})
        newest = len(objects) - 1
        if kind == "node.removed":
            del objects[0]
            return newest > 0
        before, after = record.get("from"), record.get("to")
        matches = [index for index, values in enumerate(objects) if values.get(kind) == before]
        index = newest
        if matches:
            index = matches[0] if after in _RETIRING else matches[-1]
        objects[index][kind] = after
        return index != newest

    def count(self, name: str) -> int:
        """Return the number of node objects with this name."""
        return len(self._objects.get(name, ()))
