"""Adds and removes members of the Raft group, and changes the roles of nodes; runs on the leader.

    JoinRaft ──member already──> its membership again
         └─new──> connect to its address ──within 5 s──> queue ─┐
    remove(member) ─────────────────────────────────────> queue ─┴─> propose ──> applied: answered

A change is proposed when Raft accepts one: no other change is in progress, and the leader has
committed an entry of its own term.

Invariants:
    I1. A Raft id is never reused: each new one is higher than all that the log has ever contained.
    I2. A new member could be reached at its address.
    I3. Every request is answered, or the requester's stream breaks with the leader.
    I4. A node that is to be a worker is not added, even if its certificate still names a manager. A
        member that soon leaves would cost the others their majority.

Source: swarmkit manager/state/raft/raft.go (Join, checkHealth, CanRemoveMember, RemoveMember,
TransferLeadership). There ids are random.
Not here: the requester's side (`node/membership_client.py`).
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
NOT_LEADER_TEXT = "raft: node is not the leader"


class _Change(Value, frozen=True):
    """A change that is queued or in progress."""

    raft_id: RaftID
    new_member: Member | None = None
    """None: the member is removed."""
    requester: Address = ""


class RaftMembership:
    """The members of the Raft group, and changes to them."""

    def __init__(self, out: Outbox, replica: Replica, founders: tuple[Member, ...]) -> None:
        self._out = out
        self._replica = replica
        self._founders = founders
        self._probed: dict[Address, tuple[Address, JoinRaft]] = {}
        """Address being checked → requester and request."""
        self._changes: deque[_Change] = deque()
        self._under_way = False
        """The first change is in the log."""
        self._retrying = False

    # ── adding members ───────────────────────────────────────────────────────────────────────

    def on_request(self, source: Address, request: JoinRaft) -> None:
        """Add a machine to the group, or refuse it."""
        if not self._replica.is_leading:
            leader = self._replica.consensus.remote_leader or ""
            self._refuse(source, "failed precondition", NOT_LEADER_TEXT, leader)
            return
        known = next((member for member in self.members if member.node_id == request.node_id), None)
        if known is not None and known.address == request.address:
            self._grant(source, known)
        elif known is not None:
            moved = Member(known.raft_id, known.name, request.address, known.node_id)
            self._queue(_Change(known.raft_id, moved, source))
        elif self._is_demoted(request.node_id):
            self._refuse(source, "failed precondition", DEMOTED_TEXT)
        elif not any(change.requester == source for change in self._changes):
            self._probed[request.address] = (source, request)
            self._out.send(request.address, MemberHealthCheck(), Channel.CONTROL)
            self._out.set_timer(_probe_key(request.address), PROBE_TIMEOUT)

    def on_probed(self, address: Address) -> None:
        """Queue the new member whose address has answered."""
        source, request = self._probed.pop(address, ("", None))
        if request is None:
            return
        self._out.cancel_timer(_probe_key(address))
        new_member = Member(self._next_id(), request.name, address, request.node_id)
        self._queue(_Change(new_member.raft_id, new_member, source))

    def _is_demoted(self, node_id: str) -> bool:
        node = self._replica.store.get(Node, node_id)
        return node is not None and node.spec.role is NodeRole.WORKER

    def _refuse(self, requester: Address, code: str, text: str, leader: Address = "") -> None:
        self._out.send(requester, JoinRaftRefused(code, text, leader), Channel.CONTROL)

    def _next_id(self) -> RaftID:
        group = self._replica.consensus.group
        waiting = [change.raft_id for change in self._changes]
        return max([0, *group.members, *group.removed, *waiting]) + 1

    def _grant(self, requester: Address, member: Member) -> None:
        joined = RaftMemberConfig(member.raft_id, self._founders, self.members, member.node_id)
        self._out.send(requester, RaftJoined(joined), Channel.CONTROL)

    # ── members and removals ─────────────────────────────────────────────────────────────────

    @property
    def members(self) -> tuple[Member, ...]:
        """Return all members, in order of Raft id."""
        return self._replica.consensus.group.in_order()

    def member_of(self, node: Node) -> Member | None:
        """Return a node's member. Members from the bootstrap configuration are found by name."""
        by_name = None
        for member in self.members:
            if member.node_id == node.id:
                return member
            if not member.node_id and member.name == (node.spec.name or node.name):
                by_name = member
        return by_name

    def is_own(self, member: Member) -> bool:
        return member.raft_id == self._replica.consensus.raw.raft.id

    def can_remove(self, member: Member) -> bool:
        """True if the reachable ones of the remaining members are a majority."""
        others = [peer for peer in self.members if peer.raft_id != member.raft_id]
        reachable = sum(self._replica.consensus.reachable(other.raft_id) for other in others)
        return reachable >= len(others) // 2 + 1

    def remove(self, member: Member) -> None:
        """Queue the removal of a member."""
        if all(change.raft_id != member.raft_id for change in self._changes):
            self._queue(_Change(member.raft_id))

    def transfer_leadership(self) -> bool:
        """Transfer leadership to another member. False: none is suitable."""
        return self._replica.hand_over() is not None

    # ── queue of changes ─────────────────────────────────────────────────────────────────────

    def on_members_changed(self) -> None:
        """Answer the request whose change has been applied."""
        if not self._changes:
            return
        change = self._changes[0]
        is_member = change.raft_id in member_ids(self._replica.consensus.membership)
        if is_member == (change.new_member is not None):
            self._changes.popleft()
            self._under_way = False
            if change.new_member is not None:
                self._grant(change.requester, change.new_member)
        # later, because Raft accepts the next change only after this entry's whole batch is applied
        self._retry(0)

    def on_timer(self, name: str) -> None:
        """Try the next change again, or refuse a machine whose address doesn't answer."""
        if name == _RETRY.name:
            self._retrying = False
            self._propose()
            return
        source, request = self._probed.pop(name.partition("/")[2], ("", None))
        if request is not None:
            self._refuse(source, "unavailable", UNREACHABLE_TEXT)

    def stop(self) -> None:
        """Refuse all requests, because leadership is lost."""
        requesters = [source for source, _ in self._probed.values()]
        requesters += [change.requester for change in self._changes if change.requester]
        for requester in requesters:
            self._refuse(requester, "unavailable", LOST_LEADERSHIP)
        for address in self._probed:
            self._out.cancel_timer(_probe_key(address))
        self._probed.clear()
        self._changes.clear()
        self._under_way = False

    def _queue(self, change: _Change) -> None:
        self._changes.append(change)
        self._propose()

    def _propose(self) -> None:
        if not self._changes or self._under_way:
            return
        change = self._changes[0]
        new_member = change.new_member
        if new_member is not None and self._is_demoted(new_member.node_id):
            self._changes.popleft()
            self._refuse(change.requester, "failed precondition", DEMOTED_TEXT)
            self._propose()
            return
        if new_member is None:
            index = self._replica.consensus.propose_change(remove(change.raft_id))
        else:
            wanted = add_voter(change.raft_id)
            index = self._replica.consensus.propose_change(wanted, (new_member,))
        self._under_way = index is not None
        if index is None:
            self._retry(RETRY_DELAY)

    def _retry(self, delay: Duration) -> None:
        if self._changes and not self._retrying:
            self._retrying = True
            self._out.set_timer(_RETRY, delay)


def _probe_key(address: Address) -> TimerKey:
    return TimerKey(MEMBERSHIP_TIMER, 0, f"probe/{address}")


ROLES_OWNER = "roles"
RECONCILE_INTERVAL: Duration = 5 * SECOND
"""Source: swarmkit manager/role_manager.go roleReconcileInterval."""
TRANSFER_TIMEOUT: Duration = 25 * SECOND
"""Source: swarmkit manager/state/raft/raft.go (reqTimeout): 5 s and two election timeouts."""


def set_role(node_id: str, role: NodeRole, tx: Tx) -> None:
    """Give a node the role that its spec asks for, unless either has changed meanwhile."""
    node = tx.get(Node, node_id)
    if node is not None and node.spec.role is role is not node.role:
        tx.update(replace(node, role=role))


class RoleManager(ControlLoop):
    """Changes the roles of nodes to what their specs ask for, together with the Raft group.

        desired MANAGER, is WORKER ──> role := MANAGER         (the node then joins the Raft group)
        desired WORKER, is MANAGER ──> is it a Raft member? ──no──> role := WORKER
                                           └─yes──> would its removal lose the majority? wait
                                                    is it this leader? transfer leadership first
                                                    else: remove the member; then change the role

    A node is checked when its object changes, and every 5 s while something is left to do.

    Invariants:
        I1. A member of the Raft group keeps the role of a manager. A worker that has joined the
            group (it asked before it learned of its demotion) is removed from it.
        I2. A member is never removed if the remaining reachable members are no majority.

    Source: swarmkit manager/role_manager.go.
    """

    owner = ROLES_OWNER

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
        """Check all nodes, and remove members whose nodes are gone.

        Members from the bootstrap configuration may have no node object yet.
        """
        for node in self._store.find(Node):
            self._check(node)
        for member in self._membership.members:
            if member.node_id and self._store.get(Node, member.node_id) is None:
                self._remove_gone(member)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            node = change.object
            if type(node) is not Node:
                continue
            if not isinstance(change, Deleted):
                self._check(node)
                continue
            self._pending.pop(node.id, None)
            member = self._membership.member_of(node)
            if member is not None:
                self._remove_gone(member)

    def on_timer(self, name: str) -> None:
        self._ticking = False
        for node_id in tuple(self._pending):
            node = self._store.get(Node, node_id)
            assert node is not None, "deleted nodes are not pending"
            self._check(node)
        gone, self._gone = self._gone, {}
        for member in gone:
            node = self._store.get(Node, member.node_id) if member.node_id else None
            wanted = node is not None and node.spec.role is NodeRole.MANAGER
            if member in self._membership.members and not wanted:
                self._remove_gone(member)

    def stop(self) -> None:
        self._out.cancel_timer(self._key("reconcile"))
        self._pending.clear()
        self._gone.clear()

    def _check(self, node: Node) -> None:
        """Change a node's role, or take the next step towards that."""
        if node.role is node.spec.role:
            self._pending.pop(node.id, None)
            if node.role is NodeRole.WORKER:
                self._remove_worker(node)
            return
        if node.spec.role is NodeRole.MANAGER:
            self._set_role(node, NodeRole.MANAGER)
            return
        member = self._membership.member_of(node)
        if member is None:
            self._set_role(node, NodeRole.WORKER)
            return
        self._pending[node.id] = None
        self._remove(member)
        self._check_again()

    def _set_role(self, node: Node, role: NodeRole) -> None:
        self._store.update(NamedWrite("roles.set_role", partial(set_role, node.id, role)))

    def _remove_worker(self, node: Node) -> None:
        """Remove a worker from the Raft group.

        Members without a node id are ignored: another machine may have had the same name before.
        """
        for member in self._membership.members:
            if member.node_id == node.id:
                self._remove_gone(member)

    def _remove(self, member: Member) -> None:
        if not self._membership.can_remove(member):
            return
        if self._membership.is_own(member):
            now = self._out.now.mono
            if self._transferring_since is None and self._membership.transfer_leadership():
                self._transferring_since = now
            if (
                self._transferring_since is not None
                and now - self._transferring_since < TRANSFER_TIMEOUT
            ):
                return
        self._membership.remove(member)

    def _remove_gone(self, member: Member) -> None:
        """Remove a member whose node is deleted or a worker, now or later."""
        self._gone[member] = None
        self._remove(member)
        self._check_again()

    def _check_again(self) -> None:
        if not self._ticking:
            self._ticking = True
            self._out.set_timer(self._key("reconcile"), RECONCILE_INTERVAL)
