"""Adds and removes members of the Raft group, and changes the roles of nodes; runs on the leader.

    JoinRaft ──member already──> its membership again
         └─new──> connect to its address ──within 5 s──> queue ─┐
    remove(member) ─────────────────────────────────────> queue ─┴─> propose ──> applied: response

A change is proposed when Raft accepts one: no other change is in progress, and the leader has
committed an entry of its own term.

Invariants:
    I1. A Raft id is never reused: each new one is higher than all that the log has ever contained.
    I2. A member is added only after a health check at its address has succeeded.
    I3. Every request gets a response, unless the requester's stream to the leader breaks.
    I4. A node whose desired role is worker is not added, even if its certificate still names a
        manager. A member that soon leaves could cost the others their quorum.

Source: swarmkit manager/state/raft/raft.go (Join, checkHealth, CanRemoveMember, RemoveMember,
TransferLeadership). There ids are random.
The requester's side is implemented in `node/membership_client.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from functools import partial

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.replica import LOST_LEADERSHIP, Replica
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.config import Member, RaftMemberConfig
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.raft import RaftID
from simswarm.swarm.raft.membership import add_voter, member_ids, remove
from simswarm.swarm.store import Change, Deleted, NamedWrite, Tx
from simswarm.swarm.wire.raft_join import JoinRaft, JoinRaftRefused, MemberHealthCheck, RaftJoined

MEMBERSHIP_TIMER = "raft members"
_RETRY = TimerKey(MEMBERSHIP_TIMER, 0, "retry")
RETRY_DELAY: Duration = 100 * MILLISECOND
PROBE_TIMEOUT: Duration = 5 * SECOND
"""Source: swarmkit manager/state/raft/raft.go (checkHealth)."""
UNREACHABLE_TEXT = (
    "could not connect to prospective new cluster member using its advertised address: "
    "rpc error: code = DeadlineExceeded desc = context deadline exceeded"
)
DEMOTED_TEXT = "raft: this node is to be a worker"
REMOVED_TEXT = "raft: member was removed from the cluster"
NOT_LEADER_TEXT = "raft: node is not the leader"


class _MembershipChange(Value, frozen=True):
    """A Raft membership change that is queued or in progress."""

    raft_id: RaftID
    new_member: Member | None = None
    """The member to add, or None if the change removes the member `raft_id`."""
    requester: Address = ""


class RaftMembership:
    """Handles join requests and removals, and proposes Raft membership changes one at a time."""

    def __init__(self, out: Outbox, replica: Replica, founders: tuple[Member, ...]) -> None:
        self._out = out
        self._replica = replica
        self._founders = founders
        self._probed: dict[Address, tuple[Address, JoinRaft]] = {}
        """Address being checked → requester and request."""
        self._changes: deque[_MembershipChange] = deque()
        self._is_in_flight = False
        """True if the first queued change has been proposed and is in the log."""
        self._retrying = False

    # ── adding members ───────────────────────────────────────────────────────────────────────

    def on_request(self, source: Address, request: JoinRaft) -> None:
        """Handle a node's request to join the Raft group."""
        if not self._replica.is_leading:
            leader = self._replica.consensus.remote_leader or ""
            self._refuse_join(source, "failed precondition", NOT_LEADER_TEXT, leader)
            return
        existing = next(
            (member for member in self.members if member.node_id == request.node_id), None
        )
        if existing is not None and existing.address == request.address:
            self._accept_join(source, existing)
        elif existing is not None:
            moved = Member(existing.raft_id, existing.name, request.address, existing.node_id)
            self._queue_change(_MembershipChange(existing.raft_id, moved, source))
        elif self._is_demoted(request.node_id):
            self._refuse_join(source, "failed precondition", DEMOTED_TEXT)
        elif not any(change.requester == source for change in self._changes):
            self._probed[request.address] = (source, request)
            self._out.send(request.address, MemberHealthCheck(), Channel.CONTROL)
            self._out.set_timer(_make_probe_timer_key(request.address), PROBE_TIMEOUT)

    def on_health_check_passed(self, address: Address) -> None:
        """Queue the addition of a new member whose health check has succeeded."""
        source, request = self._probed.pop(address, ("", None))
        if request is None:
            return
        self._out.cancel_timer(_make_probe_timer_key(address))
        new_member = Member(self._next_raft_id(), request.name, address, request.node_id)
        self._queue_change(_MembershipChange(new_member.raft_id, new_member, source))

    def _is_demoted(self, node_id: str) -> bool:
        node = self._replica.store.get(Node, node_id)
        return node is not None and node.spec.role is NodeRole.WORKER

    def _refuse_join(self, requester: Address, code: str, text: str, leader: Address = "") -> None:
        self._out.send(requester, JoinRaftRefused(code, text, leader), Channel.CONTROL)

    def _next_raft_id(self) -> RaftID:
        group = self._replica.consensus.group
        waiting = [change.raft_id for change in self._changes]
        return max([0, *group.members, *group.removed, *waiting]) + 1

    def _accept_join(self, requester: Address, member: Member) -> None:
        joined = RaftMemberConfig(member.raft_id, self._founders, self.members, member.node_id)
        self._out.send(requester, RaftJoined(joined), Channel.CONTROL)

    # ── members and removals ─────────────────────────────────────────────────────────────────

    @property
    def members(self) -> tuple[Member, ...]:
        """All members of the Raft group, in order of Raft id."""
        return self._replica.consensus.group.list_members()

    def find_raft_member(self, node: Node) -> Member | None:
        """Return a node's Raft member, if any. Bootstrap members are looked up by node name."""
        by_name = None
        for member in self.members:
            if member.node_id == node.id:
                return member
            if not member.node_id and member.name == (node.spec.name or node.name):
                by_name = member
        return by_name

    def is_local_member(self, member: Member) -> bool:
        return member.raft_id == self._replica.consensus.raw.raft.id

    def can_remove(self, member: Member) -> bool:
        """Return True if a majority of the remaining members is reachable."""
        others = [peer for peer in self.members if peer.raft_id != member.raft_id]
        reachable = sum(self._replica.consensus.is_reachable(other.raft_id) for other in others)
        return reachable >= len(others) // 2 + 1

    def remove(self, member: Member) -> None:
        """Queue the removal of a member."""
        if all(change.raft_id != member.raft_id for change in self._changes):
            self._queue_change(_MembershipChange(member.raft_id))

    def transfer_leadership(self) -> bool:
        """Start a leadership transfer. Return False if no transfer could be started."""
        return self._replica.transfer_leadership() is not None

    # ── queue of changes ─────────────────────────────────────────────────────────────────────

    def on_members_changed(self) -> None:
        """Respond to the request whose change was applied, and schedule the next change."""
        if not self._changes:
            return
        change = self._changes[0]
        if self._is_applied(change):
            self._changes.popleft()
            self._is_in_flight = False
            if change.new_member is not None:
                self._accept_join(change.requester, change.new_member)
        # later, because Raft accepts the next change only after this entry's whole batch is applied
        self._schedule_retry(0)

    def _is_applied(self, change: _MembershipChange) -> bool:
        is_member = change.raft_id in member_ids(self._replica.consensus.membership)
        if change.new_member is None:
            return not is_member
        # A member whose address is about to change is in the group already.
        return is_member and change.new_member in self.members

    def on_timer(self, name: str) -> None:
        """Retry the next membership change, or refuse a join whose health check timed out."""
        if name == _RETRY.name:
            self._retrying = False
            self._propose_next_change()
            return
        source, request = self._probed.pop(name.partition("/")[2], ("", None))
        if request is not None:
            self._refuse_join(source, "unavailable", UNREACHABLE_TEXT)

    def stop(self) -> None:
        """Refuse all requests, because leadership is lost."""
        requesters = [source for source, _ in self._probed.values()]
        requesters += [change.requester for change in self._changes if change.requester]
        for requester in requesters:
            self._refuse_join(requester, "unavailable", LOST_LEADERSHIP)
        for address in self._probed:
            self._out.cancel_timer(_make_probe_timer_key(address))
        self._probed.clear()
        self._changes.clear()
        self._is_in_flight = False

    def _queue_change(self, change: _MembershipChange) -> None:
        self._changes.append(change)
        self._propose_next_change()

    def _propose_next_change(self) -> None:
        if not self._changes or self._is_in_flight:
            return
        change = self._changes[0]
        new_member = change.new_member
        if new_member is not None and (refusal := self._find_refusal(new_member)):
            self._changes.popleft()
            self._refuse_join(change.requester, "failed precondition", refusal)
            self._propose_next_change()
            return
        if new_member is None:
            index = self._replica.consensus.propose_change(remove(change.raft_id))
        else:
            conf_change = add_voter(change.raft_id)
            index = self._replica.consensus.propose_change(conf_change, (new_member,))
        self._is_in_flight = index is not None
        if index is None:
            self._schedule_retry(RETRY_DELAY)

    def _find_refusal(self, new_member: Member) -> str | None:
        """Return the reason why a queued addition or change of address is no longer possible."""
        if self._is_demoted(new_member.node_id):
            return DEMOTED_TEXT
        if new_member.raft_id in self._replica.consensus.group.removed:
            return REMOVED_TEXT
        return None

    def _schedule_retry(self, delay: Duration) -> None:
        if self._changes and not self._retrying:
            self._retrying = True
            self._out.set_timer(_RETRY, delay)


def _make_probe_timer_key(address: Address) -> TimerKey:
    return TimerKey(MEMBERSHIP_TIMER, 0, f"probe/{address}")


RECONCILE_INTERVAL: Duration = 5 * SECOND
"""Source: swarmkit manager/role_manager.go roleReconcileInterval."""
TRANSFER_TIMEOUT: Duration = 25 * SECOND
"""Source: swarmkit manager/state/raft/raft.go (reqTimeout): 5 s and two election timeouts."""


def set_observed_role(node_id: str, role: NodeRole, tx: Tx) -> None:
    """Set a node's observed role, unless it has that role already or its desired role changed."""
    node = tx.get(Node, node_id)
    if node is not None and node.spec.role is role and node.role is not role:
        tx.update(replace(node, role=role))


class RoleManager(ControlLoop):
    """Promotes and demotes nodes to their desired roles, and keeps the Raft membership in sync.

        desired MANAGER, is WORKER ──> role := MANAGER         (the node then joins the Raft group)
        desired WORKER, is MANAGER ──> is it a Raft member? ──no──> role := WORKER
                                           └─yes──> would its removal lose the majority? wait
                                                    is it this leader? transfer leadership first
                                                    else: remove the member; then change the role

    A node is checked when its object changes, and every 5 s while a change is pending.

    Invariants:
        I1. A member of the Raft group keeps the role of a manager. A worker that has joined the
            group (it asked before it learned of its demotion) is removed from it.
        I2. A member is never removed if the remaining reachable members would not form a quorum.

    Source: swarmkit manager/role_manager.go.
    """

    owner = "roles"

    def __init__(self, leadership: Leadership, membership: RaftMembership) -> None:
        super().__init__(leadership)
        self._membership = membership
        self._pending: dict[str, None] = {}
        """Nodes to be demoted that are still members of the Raft group."""
        self._gone: dict[Member, None] = {}
        """Members whose nodes were deleted or are workers."""
        self._transferring_since: Instant | None = None
        """Time at which this manager began to transfer its leadership before its demotion."""
        self._ticking = False

    def start(self) -> None:
        """Reconcile the roles of all nodes, and remove the Raft members of deleted nodes.

        Members from the bootstrap configuration may have no node object yet.
        """
        for node in self._store.find(Node):
            self._reconcile_role(node)
        for member in self._membership.members:
            if member.node_id and self._store.get(Node, member.node_id) is None:
                self._remove_obsolete_member(member)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            node = change.object
            if type(node) is not Node:
                continue
            if not isinstance(change, Deleted):
                self._reconcile_role(node)
                continue
            self._pending.pop(node.id, None)
            member = self._membership.find_raft_member(node)
            if member is not None:
                self._remove_obsolete_member(member)

    def on_timer(self, name: str) -> None:
        self._ticking = False
        for node_id in tuple(self._pending):
            node = self._store.get(Node, node_id)
            assert node is not None, "a node with a pending role change is missing from the store"
            self._reconcile_role(node)
        gone = self._gone
        self._gone = {}
        for member in gone:
            node = self._store.get(Node, member.node_id) if member.node_id else None
            is_manager = node is not None and node.spec.role is NodeRole.MANAGER
            if member in self._membership.members and not is_manager:
                self._remove_obsolete_member(member)

    def stop(self) -> None:
        self._out.cancel_timer(self._make_timer_key("reconcile"))
        self._pending.clear()
        self._gone.clear()

    def _reconcile_role(self, node: Node) -> None:
        """Promote or demote a node to its desired role, or take the next step towards that role."""
        if node.role is node.spec.role:
            self._pending.pop(node.id, None)
            if node.role is NodeRole.WORKER:
                self._remove_worker(node)
            return
        if node.spec.role is NodeRole.MANAGER:
            self._set_role(node, NodeRole.MANAGER)
            return
        member = self._membership.find_raft_member(node)
        if member is None:
            self._set_role(node, NodeRole.WORKER)
            return
        self._pending[node.id] = None
        self._remove_member(member)
        self._schedule_reconciliation()

    def _set_role(self, node: Node, role: NodeRole) -> None:
        self._store.update(NamedWrite("roles.set_role", partial(set_observed_role, node.id, role)))

    def _remove_worker(self, node: Node) -> None:
        """Remove a worker from the Raft group.

        Members without a node id are ignored: another machine may have had the same name before.
        """
        for member in self._membership.members:
            if member.node_id == node.id:
                self._remove_obsolete_member(member)

    def _remove_member(self, member: Member) -> None:
        if not self._membership.can_remove(member):
            return
        if self._membership.is_local_member(member):
            now = self._out.now.mono
            if self._transferring_since is None and self._membership.transfer_leadership():
                self._transferring_since = now
            if (
                self._transferring_since is not None
                and now - self._transferring_since < TRANSFER_TIMEOUT
            ):
                return
        self._membership.remove(member)

    def _remove_obsolete_member(self, member: Member) -> None:
        """Remove the Raft member of a deleted or demoted node, retrying later if necessary."""
        self._gone[member] = None
        self._remove_member(member)
        self._schedule_reconciliation()

    def _schedule_reconciliation(self) -> None:
        if not self._ticking:
            self._ticking = True
            self._out.set_timer(self._make_timer_key("reconcile"), RECONCILE_INTERVAL)
