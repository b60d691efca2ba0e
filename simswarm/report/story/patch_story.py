"""Summarises the `patch` action (rolling maintenance) in three story sentences per node.

These replace the usual sentences about that node. Elections, failing tasks and failing requests are
still reported by the rest of the story.
"""

from __future__ import annotations

from simswarm.swarm.base.trace import committed, consensus, faults, gossip, scenario
from simswarm.swarm.base.trace.record import TraceRecord

_AVAILABILITY: dict[committed.AvailabilityName, str] = {
    "active": "accepts tasks again",
    "pause": "is paused again",
    "drain": "stays drained",
}


class PatchNarrator:
    """Describes the progress of rolling node maintenance (the `patch` action) for the story."""

    def __init__(self) -> None:
        self.nodes: set[str] = set()
        self._shutting_down: set[str] = set()

    def describe_step(self, record: scenario.PatchAdvanced) -> str:
        """Return the sentence for a `patch.step` record, or an empty string if it needs none."""
        node = record.node
        match record.step:
            case "drain":
                self.nodes.add(node)
                return f"patch: {node} is drained"
            case "shutdown":
                self._shutting_down.add(node)
                downtime = record.down or 0
                return f"patch: {node} has no tasks left, and is powered off for {downtime:g} s"
            case "back":
                self._shutting_down.discard(node)
                return f"patch: {node} is back and {_AVAILABILITY[record.availability or 'active']}"
            case "skipped":
                return f"patch: {node} is {record.message}, and is skipped"
            case "complete":
                return "the patch is complete"
            case "done" | "stopped":
                self.nodes.discard(node)
                self._shutting_down.discard(node)
        return record.message or ""

    def is_redundant(self, record: TraceRecord) -> bool:
        """Return True if a record is a routine effect of patching that needs no line of its own."""
        match record:
            case faults.ProcessCrashed(reason="shutdown"):
                return record.node in self.nodes
            case consensus.RaftRoleChanged(role="leader"):
                return False
            case (
                faults.PowerSwitched(on=True)
                | faults.ProcessRestarted()
                | consensus.RaftRoleChanged()
            ):
                return record.node in self._shutting_down
            case committed.NodeStateChanged():
                return record.subject in self._shutting_down
            case committed.NodeAvailabilityChanged() | gossip.MemberStateChanged():
                return record.subject in self.nodes
        return False
