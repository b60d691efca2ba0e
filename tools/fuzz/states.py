"""The coverage goals of generated scenarios, in addition to those that any hunt has.

A test fails if a change to the generators makes one of them unreachable.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Literal, TypeAlias, get_args

from simswarm.hunt.swarm.states import FAULT_STATES, find_reached_states
from simswarm.swarm.base.trace.committed import (
    NodeAvailabilityChanged,
    NodeRemoved,
    NodeStateChanged,
    TaskMessageChanged,
    TaskStateChanged,
    UpdateStateChanged,
)
from simswarm.swarm.base.trace.consensus import RaftRoleChanged, SnapshotStored
from simswarm.swarm.base.trace.containers import ContainerChanged, HealthChanged
from simswarm.swarm.base.trace.faults import NetworkPartitioned, ProcessCrashed, ProcessPaused
from simswarm.swarm.base.trace.gossip import GossipKeysRotated, OverlayMembershipChanged
from simswarm.swarm.base.trace.nodes import (
    CertificateRenewed,
    ManagerSwitched,
    NodeLeft,
    NodeStopping,
    RootRotating,
    SecretRemoved,
    VolumePluginAsked,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import RequestFailed

GeneratedState: TypeAlias = Literal[
    "snapshot made",
    "snapshot restored",
    "manager promoted",
    "manager demoted",
    "node joined",
    "node left",
    "node removed",
    "node drained",
    "node shut down",
    "certificate renewed",
    "root rotation began",
    "gossip keys rotated",
    "update completed",
    "update paused",
    "rollback completed",
    "task failed",
    "task rejected",
    "task completed",
    "task orphaned",
    "task found no node",
    "container unhealthy",
    "container killed",
    "secret withdrawn",
    "volume unpublished",
    "network left",
    "request failed",
]
"""States that need certain settings, services or commands."""
GENERATED_STATES: tuple[GeneratedState, ...] = get_args(GeneratedState)
DURING_UPDATE, DURING_ELECTION, DURING_SNAPSHOT = MOMENTS = (
    "fault during an update",
    "fault during a change of leader",
    "fault during a snapshot",
)
ALL_STATES = (*FAULT_STATES, *GENERATED_STATES, *MOMENTS)


def find_all_reached_states(trace: Iterable[TraceRecord]) -> list[str]:
    """Return those of `ALL_STATES` that a run reached, ignoring the swarm's initial formation."""
    records = [record for record in trace if record.t_ns > 0]
    reached = set(map(_identify_state, records))
    return [
        *find_reached_states(records),
        *(state for state in GENERATED_STATES if state in reached),
        *sorted(set(_find_fault_timing_goals(records))),
    ]


def _identify_state(record: TraceRecord) -> GeneratedState | None:
    match record:
        case SnapshotStored(action="made"):
            return "snapshot made"
        case SnapshotStored(action="installed"):
            return "snapshot restored"
        case ManagerSwitched(action="start"):
            return "manager promoted"
        case ManagerSwitched(action="stop"):
            return "manager demoted"
        case NodeStateChanged(previous=None):
            return "node joined"
        case NodeLeft():
            return "node left"
        case NodeRemoved():
            return "node removed"
        case NodeAvailabilityChanged(to="drain"):
            return "node drained"
        case NodeStopping():
            return "node shut down"
        case CertificateRenewed():
            return "certificate renewed"
        case RootRotating():
            return "root rotation began"
        case GossipKeysRotated():
            return "gossip keys rotated"
        case UpdateStateChanged(to="completed"):
            return "update completed"
        case UpdateStateChanged(to="paused"):
            return "update paused"
        case UpdateStateChanged(to="rollback_completed"):
            return "rollback completed"
        case TaskStateChanged(to="failed"):
            return "task failed"
        case TaskStateChanged(to="rejected"):
            return "task rejected"
        case TaskStateChanged(to="complete"):
            return "task completed"
        case TaskStateChanged(to="orphaned"):
            return "task orphaned"
        case TaskMessageChanged(state="pending"):
            return "task found no node"
        case HealthChanged(healthy=False):
            return "container unhealthy"
        case ContainerChanged(action="die", exit_code=137):
            return "container killed"
        case SecretRemoved():
            return "secret withdrawn"
        case VolumePluginAsked(action="unpublish"):
            return "volume unpublished"
        case OverlayMembershipChanged(action="leave"):
            return "network left"
        case RequestFailed():
            return "request failed"
    return None


def _find_fault_timing_goals(records: Iterable[TraceRecord]) -> Iterator[str]:
    """Yield a coverage goal for each sudden fault during an update, election or snapshot."""
    updating: dict[str, bool] = {}
    last: dict[str, int] = {}
    for record in records:
        match record:
            case UpdateStateChanged(service=service, to=state):
                updating[service] = state in ("updating", "rollback_started")
            case SnapshotStored():
                last[DURING_SNAPSHOT] = record.t_ns
            case RaftRoleChanged() if record.role != "follower":
                last[DURING_ELECTION] = record.t_ns
            case ProcessCrashed() | ProcessPaused() | NetworkPartitioned():
                yield from (moment for moment, at in last.items() if at == record.t_ns)
                if any(updating.values()):
                    yield DURING_UPDATE
