"""Adds to the story when gossip declares nodes dead, and when they rejoin.

A partition makes each side declare the other dead, node by node. It gets one line for all of these
declarations, and one for the rejoining.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.report.facts.history import FaultSpan, RunHistory
from simswarm.report.sentences import format_time
from simswarm.report.story.lines import Line, StoryWriter
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.faults import NetworkPartitioned
from simswarm.swarm.base.trace.gossip import GossipUnreadable, MemberStateChanged
from simswarm.swarm.base.words import join_names

MAX_NAMES = 4


@dataclass
class _Split:
    """The nodes that were declared dead across one partition, and their lines."""

    dead: dict[str, None] = field(default_factory=dict)
    rejoined: dict[str, None] = field(default_factory=dict)
    death_line: Line | None = None
    rejoin_line: Line | None = None


class GossipNarrator:
    """Converts the changes of the gossip group's members to story lines."""

    def __init__(self, writer: StoryWriter, history: RunHistory) -> None:
        self._writer = writer
        self._history = history
        self._dropped: dict[str, set[str]] = {}
        """Node → the nodes that have dropped it from their gossip group."""
        self._splits: dict[Instant, _Split] = {}
        """The splits, by the start of their partition."""
        self._split_of: dict[str, _Split] = {}
        """Node → the split in which it is dead."""

    def on_crash(self, node: str) -> None:
        """Forget the members that a node had dropped."""
        for dropped_by in self._dropped.values():
            dropped_by.discard(node)

    def on_member_change(self, record: MemberStateChanged) -> None:
        """Report when the first node declares a peer dead, and when all have readmitted it."""
        dropped_by = self._dropped.setdefault(record.subject, set())
        if record.to in ("dead", "left"):
            if not dropped_by and record.to == "dead":
                self._report_death(record)
            dropped_by.add(record.node)
        elif record.node in dropped_by:
            dropped_by.remove(record.node)
            if not dropped_by:
                self._report_rejoining(record)

    def on_undecryptable_message(self, record: GossipUnreadable) -> None:
        """Report that two nodes have different keys."""
        source = record.source
        text = f"gossip: {record.node} can't decrypt messages from {source}; their keys differ"
        self._writer.add_line_with_repeat_limit(record.t_ns, "gossip keys", text, "")

    def _report_death(self, record: MemberStateChanged) -> None:
        subject, t = record.subject, record.t_ns
        text = f"gossip: {record.node} declares {subject} dead and stops routing to it"
        self._split_of.pop(subject, None)
        partition = self._find_partition(record.node, subject)
        if partition is None:
            self._writer.add_line_with_repeat_limit(t, f"gossip {subject}", text, "")
            return
        split = self._split_of[subject] = self._splits.setdefault(partition.start, _Split())
        split.dead[subject] = None
        if (line := split.death_line) is None:
            split.death_line = self._add_line(t, text)
        elif len(split.dead) > 1:
            line.without_outcome = line.without_outcome or line.text
            line.outcome_at = t
            line.text = (
                f"gossip: by {format_time(t, self._writer.run_length)}, {_name_nodes(split.dead)} "
                "are declared dead across the partition, which stops the routing to them"
            )

    def _report_rejoining(self, record: MemberStateChanged) -> None:
        subject, t = record.subject, record.t_ns
        text = f"gossip: {subject} has rejoined the gossip group"
        split = self._split_of.pop(subject, None)
        if split is None:
            self._writer.add_line_with_repeat_limit(t, f"gossip {subject}", text, "")
            return
        split.rejoined[subject] = None
        if split.rejoin_line is not None:
            self._writer.remove_line(split.rejoin_line.t, split.rejoin_line.text)
        if len(split.rejoined) > 1:
            text = f"gossip: {_name_nodes(split.rejoined)} have rejoined the gossip group"
        split.rejoin_line = self._add_line(t, text)

    def _add_line(self, t: Instant, text: str) -> Line:
        line = Line(t, text)
        if self._writer.has_begun:
            self._writer.insert(line)
        return line

    def _find_partition(self, node: str, peer: str) -> FaultSpan | None:
        """Return the latest active partition that separates two nodes."""
        for fault in reversed(self._history.active_faults.values()):
            record = fault.record
            if isinstance(record, NetworkPartitioned):
                sides = [group for group in record.groups if {node, peer} & {*group.split(",")}]
                if len(sides) > 1:
                    return fault
        return None


def _name_nodes(nodes: dict[str, None]) -> str:
    return f"{len(nodes)} nodes" if len(nodes) > MAX_NAMES else join_names(sorted(nodes))
