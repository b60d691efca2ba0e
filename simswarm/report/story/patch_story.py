"""Summarises the `patch` action (rolling maintenance) in three story sentences per node.

These replace the usual sentences about that node. Elections, failing tasks and failing requests are
still reported by the rest of the story.
"""

from __future__ import annotations

from simswarm.swarm.base.trace import TraceRecord

_AVAILABILITY = {
    "active": "accepts tasks again",
    "pause": "is paused again",
    "drain": "stays drained",
}


class PatchNarrator:
    """Describes the progress of rolling node maintenance (the `patch` action) for the story."""

    def __init__(self) -> None:
        self.nodes: set[str] = set()
        self._shutting_down: set[str] = set()

    def describe_step(self, record: TraceRecord) -> str:
        """Return the sentence for a `patch.step` record, or an empty string if it needs none."""
        node = record.node
        match record.get("step"):
            case "drain":
                self.nodes.add(node)
                return f"patch: {node} is drained"
            case "shutdown":
                self._shutting_down.add(node)
                downtime = record.get("down")
                return f"patch: {node} has no tasks left, and is powered off for {downtime:g} s"
            case "back":
                self._shutting_down.discard(node)
                return f"patch: {node} is back and {_AVAILABILITY[record.get('availability')]}"
            case "skipped":
                return f"patch: {node} is {record.get('message')}, and is skipped"
            case "complete":
                return "the patch is complete"
            case "done" | "stopped":
                self.nodes.discard(node)
                self._shutting_down.discard(node)
        return str(record.get("message", ""))

    def is_redundant(self, record: TraceRecord) -> bool:
        """Return True if a record is a routine effect of patching that needs no line of its own."""
        match record.kind:
            case "process.crash":
                return record.node in self.nodes and record.get("reason") == "shutdown"
            case "process.power":
                return record.node in self._shutting_down and bool(record.get("on"))
            case "process.restart" | "raft.role":
                return record.node in self._shutting_down and record.get("role", None) != "leader"
            case "node.state":
                return record.get("subject") in self._shutting_down
            case "node.availability" | "gossip.member":
                return record.get("subject") in self.nodes
        return False
