"""The coverage goals of generated scenarios, in addition to those that any hunt has.

A test fails if a change to the generators makes one of them unreachable.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.hunt.swarm.states import (
    FAULT_PATTERNS,
    FAULT_STATES,
    RecordPattern,
    find_reached_states,
)
from simswarm.swarm.base.trace import TraceRecord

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
ALL_STATES = (*FAULT_STATES, *GENERATED_SCENARIO_PATTERNS, *MOMENTS)
_SUDDEN_FAULTS = ("process.crash", "process.pause", "network.partition")


def find_all_reached_states(trace: Iterable[TraceRecord]) -> list[str]:
    """Return those of `ALL_STATES` that a run reached, ignoring the swarm's initial formation."""
    records = [record for record in trace if record.t_ns > 0]
    reached = find_reached_states(records, FAULT_PATTERNS | GENERATED_SCENARIO_PATTERNS)
    return [*reached, *sorted(set(_find_fault_timing_goals(records)))]


def _find_fault_timing_goals(records: Iterable[TraceRecord]) -> Iterator[str]:
    """Yield a coverage goal for each sudden fault during an update, election or snapshot."""
    updating: dict[str, bool] = {}
    last: dict[str, int] = {}
    for record in records:
        if record.kind == "service.update":
            updating[record.get("service")] = record.get("to") in ("updating", "rollback_started")
        elif record.kind == "raft.snapshot":
            last[DURING_SNAPSHOT] = record.t_ns
        elif record.kind == "raft.role" and record.get("role") != "follower":
            last[DURING_ELECTION] = record.t_ns
        elif record.kind in _SUDDEN_FAULTS:
            yield from (moment for moment, at in last.items() if at == record.t_ns)
            if any(updating.values()):
                yield DURING_UPDATE
