"""Defines the coverage goals of full-swarm fuzzing, and detects them in a run's trace.

A search that never reached a state hasn't tested the corresponding code. The summary of a search
lists such states, and a test fails if a change to the generators makes a state unreachable.

Source: Antithesis's "sometimes" assertions.
The coverage goals of managers-only hunts are in `raft/states.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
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
GENERATED_SCENARIO_PATTERNS = {
    "snapshot made": RecordPattern("raft.snapshot", {"action": "made"}),
    "snapshot restored": RecordPattern("raft.snapshot", {"action": "installed"}),
    "manager promoted": RecordPattern("node.manager", {"action": "start"}),
    "manager demoted": RecordPattern("node.manager", {"action": "stop"}),
    "node joined": RecordPattern("node.state", {"from": None}),
    "node left": RecordPattern("node.left"),
    "node removed": RecordPattern("node.removed"),
    "node drained": RecordPattern("node.availability", {"to": "drain"}),
    "node shut down": RecordPattern("node.stopping"),
    "certificate renewed": RecordPattern("node.renewed"),
    "root rotation began": RecordPattern("ca.rotation"),
    "gossip keys rotated": RecordPattern("gossip.keys"),
    "update completed": RecordPattern("service.update", {"to": "completed"}),
    "update paused": RecordPattern("service.update", {"to": "paused"}),
    "rollback completed": RecordPattern("service.update", {"to": "rollback_completed"}),
    "task failed": RecordPattern("task.state", {"to": "failed"}),
    "task rejected": RecordPattern("task.state", {"to": "rejected"}),
    "task completed": RecordPattern("task.state", {"to": "complete"}),
    "task orphaned": RecordPattern("task.state", {"to": "orphaned"}),
    "task found no node": RecordPattern("task.message", {"state": "pending"}),
    "container unhealthy": RecordPattern("engine.health", {"healthy": False}),
    "container killed": RecordPattern("engine.container", {"action": "die", "exit_code": 137}),
    "secret withdrawn": RecordPattern("secret.removed"),
    "volume unpublished": RecordPattern("volume.plugin", {"action": "unpublish"}),
    "network left": RecordPattern("overlay.network", {"action": "leave"}),
    "request failed": RecordPattern("request.failed"),
}
"""States that need certain settings, services or commands."""
DURING_UPDATE, DURING_ELECTION, DURING_SNAPSHOT = MOMENTS = (
    "fault during an update",
    "fault during a change of leader",
    "fault during a snapshot",
)
FAULT_STATES = tuple(FAULT_PATTERNS)
ALL_STATES = (*FAULT_STATES, *GENERATED_SCENARIO_PATTERNS, *MOMENTS)
_SUDDEN_FAULTS = ("process.crash", "process.pause", "network.partition")


def find_reached_states(trace: Iterable[TraceRecord]) -> list[str]:
    """Return the coverage goals that a run reached, ignoring the swarm's initial formation."""
    records = [record for record in trace if record.t > 0]
    patterns: dict[str, list[tuple[str, RecordPattern]]] = {}
    for state, pattern in (FAULT_PATTERNS | GENERATED_SCENARIO_PATTERNS).items():
        patterns.setdefault(pattern.kind, []).append((state, pattern))
    reached_states = set(_find_fault_timing_goals(records))
    for record in records:
        for state, pattern in patterns.get(record.kind, ()):
            if all(record.get(name) == value for name, value in pattern.fields.items()):
                reached_states.add(state)
    return [state for state in ALL_STATES if state in reached_states]


def _find_fault_timing_goals(records: Iterable[TraceRecord]) -> Iterator[str]:
    """Yield a coverage goal for each sudden fault during an update, election or snapshot."""
    updating: dict[str, bool] = {}
    last: dict[str, int] = {}
    for record in records:
        if record.kind == "service.update":
            updating[record.get("service")] = record.get("to") in ("updating", "rollback_started")
        elif record.kind == "raft.snapshot":
            last[DURING_SNAPSHOT] = record.t
        elif record.kind == "raft.role" and record.get("role") != "follower":
            last[DURING_ELECTION] = record.t
        elif record.kind in _SUDDEN_FAULTS:
            yield from (moment for moment, at in last.items() if at == record.t)
            if any(updating.values()):
                yield DURING_UPDATE
