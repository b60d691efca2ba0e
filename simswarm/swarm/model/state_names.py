"""The lower-case names that the states of nodes and updates have in the trace."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.base.trace.committed import (
    AvailabilityName,
    NodeRoleName,
    NodeStateName,
    UpdateStateName,
)
from simswarm.swarm.model.objects import NodeState, UpdateState
from simswarm.swarm.model.specs import Availability, NodeRole

NODE_STATE_NAMES: Mapping[NodeState, NodeStateName] = {
    NodeState.UNKNOWN: "unknown",
    NodeState.DOWN: "down",
    NodeState.READY: "ready",
    NodeState.DISCONNECTED: "disconnected",
}
AVAILABILITY_NAMES: Mapping[Availability, AvailabilityName] = {
    Availability.ACTIVE: "active",
    Availability.PAUSE: "pause",
    Availability.DRAIN: "drain",
}
NODE_ROLE_NAMES: Mapping[NodeRole, NodeRoleName] = {
    NodeRole.WORKER: "worker",
    NodeRole.MANAGER: "manager",
}
UPDATE_STATE_NAMES: Mapping[UpdateState, UpdateStateName] = {
    UpdateState.UNKNOWN: "unknown",
    UpdateState.UPDATING: "updating",
    UpdateState.PAUSED: "paused",
    UpdateState.COMPLETED: "completed",
    UpdateState.ROLLBACK_STARTED: "rollback_started",
    UpdateState.ROLLBACK_PAUSED: "rollback_paused",
    UpdateState.ROLLBACK_COMPLETED: "rollback_completed",
}
