"""Lists the states that a search of a whole swarm must reach, and finds them in a run's trace.

A search that never reached a state hasn't tested the code for it. Its summary says so, and a test
fails if a change of the generators loses a state.

Source: Antithesis's "sometimes" assertions.
Not here: the same for managers alone (`raft/states.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from simswarm.swarm.base.trace import TraceRecord


class Sign(NamedTuple):
    """The trace record that shows a state."""

    kind: str
    fields: Mapping[str, object] = {}
    """The values that it must have."""


OF_FAULTS = {
    "leader changed": Sign("raft.role", {"role": "leader"}),
    "node went down": Sign("node.state", {"to": "down"}),
    "node came back": Sign("node.state", {"from": "down", "to": "ready"}),
    "session closed": Sign("agent.session", {"to": "closed"}),
    "member suspected": Sign("gossip.member", {"to": "suspect"}),
    "suspicion refuted": Sign("gossip.member", {"from": "suspect", "to": "alive"}),
    "member declared dead": Sign("gossip.member", {"to": "dead"}),
    "dead member returned": Sign("gossip.member", {"from": "dead", "to": "alive"}),
}
"""States that random faults can cause in any scenario."""
OF_GENERATED_SCENARIOS = {
    "snapshot made": Sign("raft.snapshot", {"action": "made"}),
    "snapshot restored": Sign("raft.snapshot", {"action": "installed"}),
    "manager promoted": Sign("node.manager", {"action": "start"}),
    "manager demoted": Sign("node.manager", {"action": "stop"}),
    "node joined": Sign("node.state", {"from": None}),
    "node left": Sign("node.left"),
    "node removed": Sign("node.removed"),
    "node drained": Sign("node.availability", {"to": "drain"}),
    "node shut down": Sign("node.stopping"),
    "certificate renewed": Sign("node.renewed"),
    "root rotation began": Sign("ca.rotation"),
    "gossip keys rotated": Sign("gossip.keys"),
    "update completed": Sign("service.update", {"to": "completed"}),
    "update paused": Sign("service.update", {"to": "paused"}),
    "rollback completed": Sign("service.update", {"to": "rollback_completed"}),
    "task failed": Sign("task.state", {"to": "failed"}),
    "task rejected": Sign("task.state", {"to": "rejected"}),
    "task completed": Sign("task.state", {"to": "complete"}),
    "task orphaned": Sign("task.state", {"to": "orphaned"}),
    "task found no node": Sign("task.message", {"state": "pending"}),
    "container unhealthy": Sign("engine.health", {"healthy": False}),
    "container killed": Sign("engine.container", {"action": "die", "exit_code": 137}),
    "secret withdrawn": Sign("secret.removed"),
    "volume unpublished": Sign("volume.plugin", {"action": "unpublish"}),
    "network left": Sign("overlay.network", {"action": "leave"}),
    "request failed": Sign("request.failed"),
}
"""States that need certain settings, services or commands."""
DURING_UPDATE, DURING_ELECTION, DURING_SNAPSHOT = MOMENTS = (
    "fault during an update",
    "fault during a change of leader",
    "fault during a snapshot",
)
FAULT_STATES = tuple(OF_FAULTS)
ALL_STATES = (*FAULT_STATES, *OF_GENERATED_SCENARIOS, *MOMENTS)
_SUDDEN_FAULTS = ("process.crash", "process.pause", "network.partition")


def reached(trace: Iterable[TraceRecord]) -> list[str]:
    """Return the states that a run has reached after its swarm was up."""
    records = [record for record in trace if record.t > 0]
    signs: dict[str, list[tuple[str, Sign]]] = {}
    for state, sign in (OF_FAULTS | OF_GENERATED_SCENARIOS).items():
        signs.setdefault(sign.kind, []).append((state, sign))
    found = set(_moments_of_faults(records))
    for record in records:
        for state, sign in signs.get(record.kind, ()):
            if all(record.get(name) == value for name, value in sign.fields.items()):
                found.add(state)
    return [state for state in ALL_STATES if state in found]


def _moments_of_faults(records: Iterable[TraceRecord]) -> Iterator[str]:
    """Yield the moments at which crashes, pauses and partitions began."""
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
