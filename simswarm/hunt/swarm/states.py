"""Defines the coverage goals of full-swarm fuzzing, and detects them in a run's trace.

A search that never reached a state hasn't tested the corresponding code. The summary of a search
lists such states.

Source: Antithesis's "sometimes" assertions.
The coverage goals of managers-only hunts are in `raft/states.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal, TypeAlias, get_args

from simswarm.swarm.base.trace.committed import NodeStateChanged
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.gossip import MemberStateChanged
from simswarm.swarm.base.trace.nodes import SessionChanged
from simswarm.swarm.base.trace.record import TraceRecord

NodeState: TypeAlias = Literal[
    "leader changed", "node went down", "node came back", "session closed"
]
"""States that random faults can cause in any scenario."""
GossipState: TypeAlias = Literal[
    "member suspected", "suspicion refuted", "member declared dead", "dead member returned"
]
NODE_STATES: tuple[NodeState, ...] = get_args(NodeState)
FAULT_STATES: tuple[NodeState | GossipState, ...] = (*NODE_STATES, *get_args(GossipState))


def find_reached_states(trace: Iterable[TraceRecord]) -> list[str]:
    """Return the coverage goals that a run reached, ignoring the swarm's initial formation."""
    reached = {_identify_state(record) for record in trace if record.t_ns > 0}
    return [state for state in FAULT_STATES if state in reached]


def _identify_state(record: TraceRecord) -> NodeState | GossipState | None:
    match record:
        case RaftRoleChanged(role="leader"):
            return "leader changed"
        case NodeStateChanged(to="down"):
            return "node went down"
        case NodeStateChanged(previous="down", to="ready"):
            return "node came back"
        case SessionChanged(to="closed"):
            return "session closed"
        case MemberStateChanged(to="suspect"):
            return "member suspected"
        case MemberStateChanged(previous="suspect", to="alive"):
            return "suspicion refuted"
        case MemberStateChanged(to="dead"):
            return "member declared dead"
        case MemberStateChanged(previous="dead", to="alive"):
            return "dead member returned"
    return None
