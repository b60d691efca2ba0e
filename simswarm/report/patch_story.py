"""Tells the action `patch` in three sentences a node, in place of the usual ones about that node.

Not here: elections, failing tasks and failing requests, which are told as always (`story.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.trace import TraceRecord

_AVAILABILITY = {
    "active": "takes tasks again",
    "pause": "is paused again",
    "drain": "stays drained",
}


class PatchTelling:
    """Follows the nodes that are being patched."""

    def __init__(self) -> None:
        self.nodes: set[str] = set()
        self._shutting_down: set[str] = set()

    def sentence(self, record: TraceRecord) -> str:
        """Return the sentence for a record of the kind `patch.step`; empty if it needs none."""
        node = record.node
        match record.get("step"):
            case "drain":
                self.nodes.add(node)
                return f"patch: {node} is drained"
            case "shutdown":
                self._shutting_down.add(node)
                return f"patch: {node} is empty, and is switched off for {record.get('down'):g} s"
            case "back":
                self._shutting_down.discard(node)
                return f"patch: {node} is back and {_AVAILABILITY[record.get('availability')]}"
            case "skipped":
                return f"patch: {node} is {record.get('message')}, and is left out"
            case "complete":
                return "the patch is complete"
            case "done" | "stopped":
                self.nodes.discard(node)
                self._shutting_down.discard(node)
        return str(record.get("message", ""))

    def implies(self, record: TraceRecord) -> bool:
        """True if a record says only what the sentences of a patch imply."""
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
