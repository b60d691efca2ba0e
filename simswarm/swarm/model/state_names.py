"""The lower-case names that the states of nodes and updates have in the trace."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.base.trace import committed
from simswarm.swarm.model.objects import NodeState, UpdateState
from simswarm.swarm.model.specs import Availability, NodeRole

NODE_STATE_NAMES: Mapping[NodeState, committed.NodeStateName] = {
    NodeState.UNKNOWN: "unknown",
    NodeState.DOWN: "down",
    NodeState.READY: "ready",
    NodeState.DISCONNECTED: "disconnected",
}
AVAILABILITY_NAMES: Mapping[Availability, committed.AvailabilityName] = {
    Availability.ACTIVE: "active",
    Availability.PAUSE: "pause",
    Availability.DRAIN: "drain",
}
NODE_ROLE_NAMES: Mapping[NodeRole, committed.NodeRoleName] = {
    NodeRole.WORKER: "worker",
    NodeRole.MANAGER: "manager",
}
UPDATE_STATE_NAMES: Mapping[UpdateState, committed.UpdateStateName] = {
    UpdateState.UNKNOWN: "unknown",
    UpdateState.UPDATING: "updating",
    UpdateState.PAUSED: "paused",
    UpdateState.COMPLETED: "completed",
    UpdateState.ROLLBACK_STARTED: "rollback_started",
    UpdateState.ROLLBACK_PAUSED: "rollback_paused",
    UpdateState.ROLLBACK_COMPLETED: "rollback_completed",
}
