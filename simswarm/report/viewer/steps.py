"""Data classes that describe the steps of any protocol for the sequence diagram viewer.

The lab builds steps from a student's nodes, and `raft_trace.py` builds them from the trace of
simswarm's own Raft.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from simswarm.swarm.base.time import Instant

DOWN = "down"
"""The role of a node between its crash and its restart."""


@dataclass(frozen=True, slots=True)
class NodeState:
    """A node's role, term and log."""

    role: str
    term: int = 0
    log: tuple[int, ...] = ()
    """The term of each log entry that has not been compacted into a snapshot."""
    commit: int = 0
    compacted: int = 0
    """The last index that a snapshot has replaced."""
    membership: str = ""
    """A description of the node's voters and learners; empty if they are unknown."""
    config_entries: tuple[tuple[int, str], ...] = ()
    """The index of each configuration entry in `log`, and a description of its change."""

    @property
    def last_index(self) -> int:
        return self.compacted + len(self.log)


@dataclass(frozen=True, slots=True)
class SentMessage:
    """A message sent during a step. Its `id` is unique within the run."""

    id: int
    target: str
    text: str
    dropped: str = ""
    """The reason why the network dropped it, if that is known."""


@dataclass(frozen=True, slots=True)
class ProtocolStep:
    """One node's reaction to one input, or a fault."""

    t: Instant
    node: str
    """The node that took the step; empty for a network fault."""
    text: str
    """A description of the step's trigger, such as a message, `election timeout` or a fault."""
    state: NodeState | None = None
    """The node's state after the step; None if it is unchanged or unknown."""
    received: int | None = None
    """The id of the message that the node received."""
    sent: tuple[SentMessage, ...] = ()
    fault: bool = False
    notable: bool = False
    """True to show the step even if it changes no state, such as a response to a client."""
    details: tuple[str, ...] = ()
    """Descriptions of the step's disk writes, timers and changed variables, if available."""
    responses: tuple[str, ...] = ()
    """Descriptions of the responses that the step sends to clients."""

    @property
    def full_text(self) -> str:
        """The step's trigger, followed by its responses."""
        return "; ".join((self.text, *self.responses))


def describe_state_changes(steps: Sequence[ProtocolStep]) -> list[str]:
    """Return a description of each step's state change; an empty string if there was none."""
    states: dict[str, NodeState] = {}
    changes = []
    for step in steps:
        before = states.get(step.node, NodeState(DOWN))
        after = states[step.node] = step.state or before
        changes.append("" if after.role == DOWN else _describe_node_state_change(before, after))
    return changes


def find_key_steps(steps: Sequence[ProtocolStep]) -> list[int]:
    """Return the indexes of the steps that the page shows without collapsing them.

    These are faults, notable steps, state changes and the last step, plus the steps that sent the
    messages they received. If no node exposes its state, all steps are returned.
    """
    if all(step.state is None or step.fault for step in steps):
        return list(range(len(steps)))
    senders = {sent.id: number for number, step in enumerate(steps) for sent in step.sent}
    chosen = set()
    for number, (step, change) in enumerate(zip(steps, describe_state_changes(steps), strict=True)):
        if change or step.fault or step.notable or number == len(steps) - 1:
            chosen.add(number)
            if step.received in senders:
                chosen.add(senders[step.received])
    return sorted(chosen)


def _describe_node_state_change(before: NodeState, after: NodeState) -> str:
    if before.role == DOWN:
        log = f"entries up to {after.last_index}" if after.last_index else "an empty log"
        return f"starts as {after.role} in term {after.term} with {log}"
    parts = []
    if before.role != after.role:
        parts.append(f"becomes {after.role} in term {after.term}")
    elif before.term != after.term:
        parts.append(f"enters term {after.term}")
    if after.compacted > before.compacted:
        parts.append(f"has a snapshot up to {after.compacted}")
    if before.log is not after.log:
        kept = _last_common_index(before, after)
        if kept < before.last_index:
            parts.append(f"deletes {_format_log_entry_range(kept + 1, before.last_index)}")
        if kept < after.last_index:
            parts.append(f"appends {_describe_entries_from(kept + 1, after)}")
    if after.commit > before.commit:
        parts.append(f"commits up to {after.commit}")
    elif after.commit < before.commit:
        parts.append(f"lowers its commit index from {before.commit} to {after.commit}")
    if after.membership != before.membership:
        parts.append(f"now has {after.membership}")
    return ", ".join(parts)


def _describe_entries_from(first: int, state: NodeState) -> str:
    """Name the entries up to the end of the log, and the membership changes among them."""
    entries = _format_log_entry_range(first, state.last_index)
    changes = [
        text if first == state.last_index else f"{index}: {text}"
        for index, text in state.config_entries
        if index >= first
    ]
    return f"{entries} ({'; '.join(changes)})" if changes else entries


def _last_common_index(before: NodeState, after: NodeState) -> int:
    start = max(before.compacted, after.compacted)
    old, new = before.log[start - before.compacted :], after.log[start - after.compacted :]
    length = min(len(old), len(new))
    if old[:length] == new[:length]:
        return start + length
    return start + next(offset for offset in range(length) if old[offset] != new[offset])


def _format_log_entry_range(first: int, last: int) -> str:
    return f"entry {first}" if first == last else f"entries {first}–{last}"
