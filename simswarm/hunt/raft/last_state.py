"""Captures the state in which a Raft fuzzing run has ended, for the report of a failure.

The state is printed by `report/viewer/narrative.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from simswarm.hunt.raft.clients import Clients, Exchange
from simswarm.hunt.raft.kv_state_machine import APPEND, WRITE
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import member_name
from simswarm.hunt.raft.responses import describe_response
from simswarm.report.viewer.steps import DOWN, NodeState
from simswarm.swarm.raft import Raft, Role
from simswarm.swarm.wire.summaries import summarize_membership
from simswarm.worlds.sim.world import SimulatedWorld


@dataclass(frozen=True)
class LastState:
    """The state of the members and clients when a run ended."""

    members: Mapping[str, NodeState] = field(default_factory=dict)
    """The role, term and log of each member that was ever started."""
    details: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Further lines about each running member, such as its voters."""
    response: str | None = None
    """A description of the last response that a client got, if there was one."""


def capture_last_state(world: SimulatedWorld, clients: Clients) -> LastState:
    """Read the state from the members themselves: the trace lacks a step that has raised."""
    members = {}
    details = {}
    for name, host in world.hosts.items():
        if isinstance(host.node, HuntNode):
            raft = host.node.raw.raft
            terms = tuple(entry.term for entry in raft.log.entries())
            role = raft.role.name.lower()
            members[name] = NodeState(role, raft.term, terms, raft.commit, raft.log.compacted_index)
            details[name] = tuple(_describe_member(raft))
        elif host.boot_number:
            members[name] = NodeState(DOWN)
    response = _describe_exchange(clients.exchanges[-1]) if clients.exchanges else None
    return LastState(members, details, response)


def _describe_member(raft: Raft) -> Iterator[str]:
    parts = [f"applied up to {raft.applied}", summarize_membership(raft.membership, member_name)]
    if raft.transferee:
        parts.append(f"transferring leadership to {member_name(raft.transferee)}")
    elif raft.leader and raft.role is not Role.LEADER:
        parts.append(f"follows {member_name(raft.leader)}")
    yield "; ".join(parts)
    followers = [
        f"{member_name(id)} {progress.match} ({progress.state.name.lower()})"
        for id, progress in raft.progress.items()
        if id != raft.id
    ]
    if raft.role is Role.LEADER and followers:
        yield f"match indexes: {', '.join(followers)}"


def _describe_exchange(exchange: Exchange) -> str:
    command = exchange.command
    result = describe_response(exchange.response, has_output=command.op not in (WRITE, APPEND))
    request = f"{command.op} {command.key}".rstrip()
    return f"at {exchange.t / 1e9:.3f}s, '{request}' to {exchange.member} {result}"
