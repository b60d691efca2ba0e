"""Defines the coverage goals of full-swarm fuzzing, and detects them in a run's trace.

A search that never reached a state hasn't tested the corresponding code. The summary of a search
lists such states.

Source: Antithesis's "sometimes" assertions.
The coverage goals of managers-only hunts are in `raft/states.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from simswarm.swarm.base.trace import TraceRecord


class RecordPattern(NamedTuple):
    """A pattern that matches the trace records showing that a coverage goal was reached."""

    kind: str
    fields: Mapping[str, object] = {}
    """The field values that a matching record must have."""


FAULT_PATTERNS = {
    "leader changed": RecordPattern("raft.role", {"role": "leader"}),
    "node went down": RecordPattern("node.state", {"to": "down"}),
    "node came back": RecordPattern("node.state", {"from": "down", "to": "ready"}),
    "session closed": RecordPattern("agent.session", {"to": "closed"}),
    "member suspected": RecordPattern("gossip.member", {"to": "suspect"}),
    "suspicion refuted": RecordPattern("gossip.member", {"from": "suspect", "to": "alive"}),
    "member declared dead": RecordPattern("gossip.member", {"to": "dead"}),
    "dead member returned": RecordPattern("gossip.member", {"from": "dead", "to": "alive"}),
}
"""States that random faults can cause in any scenario."""
FAULT_STATES = tuple(FAULT_PATTERNS)


def find_reached_states(
    trace: Iterable[TraceRecord], goals: Mapping[str, RecordPattern] = FAULT_PATTERNS
) -> list[str]:
    """Return the coverage goals that a run reached, ignoring the swarm's initial formation."""
    patterns: dict[str, list[tuple[str, RecordPattern]]] = {}
    for state, pattern in goals.items():
        patterns.setdefault(pattern.kind, []).append((state, pattern))
    reached_states = set()
    for record in trace:
        for state, pattern in patterns.get(record.kind, ()):
            fields = pattern.fields.items()
            if record.t_ns > 0 and all(record.get(name) == value for name, value in fields):
                reached_states.add(state)
    return [state for state in goals if state in reached_states]
