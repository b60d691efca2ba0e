"""Detects a leader that can't commit, although it hasn't stepped down, and the loss of managers.

Only the trace is used, so a link that is merely slow or lossy counts as working.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import TypeAlias

from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.links import FaultyLinks, LinkRecord
from simswarm.swarm.base.trace.consensus import RaftMembershipChanged, RaftRoleChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed, ProcessPaused, ProcessResumed
from simswarm.swarm.base.trace.nodes import ManagerSwitched, NodeFailed, NodeLeft
from simswarm.swarm.base.trace.record import TraceRecord

_Outage: TypeAlias = ProcessCrashed | ProcessPaused | NodeFailed
QuorumRecord: TypeAlias = (LinkRecord | _Outage | ProcessResumed | ManagerSwitched | NodeLeft) | (
    RaftRoleChanged | RaftMembershipChanged
)
"""The records after which a leader may have lost or regained the ability to commit."""


class QuorumTracker:
    """Tracks which Raft members can acknowledge the entries of a leader."""

    def __init__(self, history: RunHistory) -> None:
        self._history = history
        self._links = FaultyLinks()
        self._observed: set[str] = set()
        """The members that have reported a role. In a real swarm, a follower may never do so."""

    def on_record(self, record: TraceRecord) -> None:
        """Process a record, which the history must have processed already."""
        if isinstance(record, LinkRecord):
            self._links.on_record(record)
        elif isinstance(record, RaftRoleChanged):
            self._observed.add(record.node)

    def explain_stall(
        self, leader: str, voters: Collection[str], absent: Collection[str] = ()
    ) -> str | None:
        """Return the reason why a leader can't commit, or None if it can.

        Args:
            leader: A manager that considers itself the leader.
            voters: The voters of its group, or nothing if they are unknown. A machine that has
                joined again is listed twice, but has one vote.
            absent: The voters that have moved to another group.
        """
        if outage := self._history.outages.get(leader):
            is_frozen = isinstance(outage, ProcessPaused) and outage.machine
            return f"{leader} is {'frozen' if is_frozen else 'paused'}"
        votes = sum(
            self._can_acknowledge(voter, leader) for voter in set(voters).difference(absent)
        )
        return f"{leader} has no quorum" if voters and 2 * votes <= len(voters) else None

    def _can_acknowledge(self, voter: str, leader: str) -> bool:
        if voter in self._history.outages or self._links.is_raft_blocked(voter, leader):
            return False
        roles = self._history.current_roles
        if voter not in roles:
            return voter not in self._observed
        # A member with a higher term rejects the leader's entries.
        return leader not in roles or roles[voter].term <= roles[leader].term


def find_lost_roles(records: Iterable[TraceRecord]) -> Iterator[str]:
    """Yield the Raft role of each manager that stopped, froze, was cut off or stepped down."""
    history = RunHistory()
    links = FaultyLinks()
    roles = history.current_roles
    for record in records:
        if isinstance(record, LinkRecord):
            links.on_record(record)
            for leader in history.leaders:
                if cut_off := sum(links.is_raft_blocked(node, leader) for node in roles):
                    yield "follower" if 2 * cut_off < len(roles) else "leader"
        elif isinstance(record, _Outage) and record.node in roles and record.t_ns >= 0:
            yield roles[record.node].role
        history.on_record(record)
    if any(span.role == "leader" and (span.end or 0) > 0 for span in history.roles):
        yield "leader"
