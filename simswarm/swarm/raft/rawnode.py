"""`RawNode`, the application's interface to one Raft member.

    tick() step(m) propose(d) ──> Raft ──> has_ready() ready() ──> caller: write, send, apply
                                    ^                                │
                                    └──────── persisted(t, i) <──────┘ write completed

The application's loop, after every call:

    while node.has_ready():
        ready = node.ready()
        …write ready.entries, then .hard_state; send ready.messages; apply .committed…

and `persisted(entries[-1].term, entries[-1].index)` for each batch with entries, in the order of
the batches, when its write has completed.

Invariants:
    I1. Every change is returned in exactly one batch, and the application must process every batch.
    I2. `persisted` has no effect for an entry that has been overwritten in the meantime.

Source: etcd-io/raft rawnode.go, doc.go.

`raftmember/consensus.py` connects a `RawNode` to the disk, the network and a state machine.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.raft import candidate, leader, reads, reconfigure
from simswarm.swarm.raft.config import RaftConfig
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    Entry,
    HardState,
    Index,
    RaftID,
    RaftMessage,
    Snapshot,
    Term,
)
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Ready, Role, SoftState
from simswarm.swarm.raft.step import step


class RawNode:
    """A member of a Raft group that performs no I/O, like etcd's `RawNode`.

    The application drives the node with `tick`, `step` and `propose`. After each call it must
    process `ready()` while `has_ready()` is True, and report completed writes with `persisted`.
    """

    __slots__ = ("_soft", "_stored", "raft")

    def __init__(
        self,
        config: RaftConfig,
        entropy: Entropy,
        *,
        hard_state: HardState | None = None,
        entries: Sequence[Entry] = (),
        applied: Index = 0,
        snapshot: Snapshot | None = None,
    ) -> None:
        """Create a new member, or restart one from its stored state.

        Args:
            config: The member's configuration.
            entropy: The source of randomized election timeouts.
            hard_state: The last stored `HardState`, or None for a new member.
            entries: All stored entries from index 1 on. With a snapshot, they may begin at any
                index up to the one after the snapshot's.
            applied: The last index that the state machine already contains. Only later entries are
                returned to be applied.
            snapshot: The latest stored snapshot. The application must load it into the state
                machine.

        Raises:
            InvalidSpec: The configuration is invalid.
            StorageCorrupt: The entries don't form a valid log.
        """
        config.validate()
        stored = hard_state if hard_state is not None else HardState(0, 0, 0)
        log = Log(entries, stored.commit, applied, snapshot)
        self.raft = Raft(config, entropy, log, hard_state)
        self._stored = stored
        if snapshot is not None:
            self.raft.snapshot = snapshot
            self.raft.adopt(snapshot.membership)
        if config.dynamic:
            reconfigure.recover(self.raft)
        self._soft = SoftState(self.raft.role, self.raft.leader, self.raft.term)

    def tick(self) -> None:
        """Advance the clock by one tick."""
        if self.raft.role is Role.LEADER:
            leader.tick(self.raft)
        else:
            candidate.tick(self.raft)

    def campaign(self) -> None:
        """Start an election now, without waiting for the election timeout.

        Ignored by a leader and, with lease reads, by a member that may have granted a lease.
        """
        raft = self.raft
        if raft.role is not Role.LEADER and not (raft.uses_leases and raft.in_lease):
            candidate.campaign(raft)

    def step(self, message: RaftMessage) -> None:
        """Process a message from a peer. An invalid message is dropped, and never raises.

        Args:
            message: The received message.
        """
        step(self.raft, message)

    def propose(self, data: bytes) -> Index | None:
        """Propose to append data to the log.

        An accepted proposal can still be lost in a leader change, so the application must wait for
        the entry to be committed.

        Args:
            data: The command for the state machine. It must not be empty, which denotes a no-op.

        Returns:
            The index of the new entry, or None if the proposal is refused: this member is not the
            leader, is transferring leadership, is no longer a voter, or has reached
            `max_uncommitted_bytes`.
        """
        assert data, "data must not be empty: empty entries are reserved for no-ops"
        raft = self.raft
        if raft.role is not Role.LEADER or raft.transferee or raft.steps_down_at:
            return None
        if raft.config.max_uncommitted_bytes and not leader.reserve_bytes(raft, len(data)):
            return None
        return leader.append(raft, data)

    def propose_conf_change(self, change: ConfChange) -> Index | None:
        """Propose a configuration change. It takes effect when a `Ready` returns it as committed.

        Args:
            change: The change to propose.

        Returns:
            The index of the new entry, or None if the change is refused. `conf_change_refusal`
            returns the reason.
        """
        return reconfigure.propose(self.raft, change)

    def conf_change_refusal(self, change: ConfChange) -> str:
        """Return the reason why a change would be refused now, or "" if it would be accepted.

        Args:
            change: The change to check. It is not proposed.
        """
        return reconfigure.get_refusal_reason(self.raft, change)

    def step_down(self) -> None:
        """Become a follower without a leader, in the same term."""
        self.raft.become_follower(self.raft.term, NO_LEADER)

    def force_new_cluster(self) -> bool:
        """Remove all other members without a quorum, to recover from the loss of a majority.

        Entries that this member doesn't know to be committed are lost. The application must tell
        the other members nothing except that they are removed, because they may still form a
        majority of their own.

        Returns:
            True on success, or False if this member is not a voter or the configuration is joint.
        """
        return reconfigure.force_new_cluster(self.raft)

    def make_snapshot(self, data: bytes) -> Snapshot:
        """Create a snapshot at the applied index, for followers that need compacted entries.

        Args:
            data: The serialized state machine, after applying every committed entry that `ready`
                has returned so far.

        Returns:
            The snapshot, which the application must persist.
        """
        raft = self.raft
        log = self.raft.log
        assert log.applied > 0, "cannot snapshot before an entry is applied"
        assert raft.pending_snapshot is None, "the leader's pending snapshot must be loaded first"
        term = log.term_at(log.applied)
        assert term is not None
        raft.snapshot = Snapshot(log.applied, term, raft.membership, data)
        return raft.snapshot

    def keep_snapshot(self, snapshot: Snapshot) -> None:
        """Register a snapshot, to be sent to followers that need compacted log entries.

        Args:
            snapshot: A snapshot at an applied index. It is ignored unless it is newer than the
                current snapshot.
        """
        raft = self.raft
        assert snapshot.index <= raft.log.applied, "a snapshot cannot exceed the applied index"
        if raft.snapshot is None or snapshot.index > raft.snapshot.index:
            raft.snapshot = snapshot

    def compact(self, index: Index) -> None:
        """Discard log entries from memory.

        Args:
            index: The last index to discard. Entries that the latest snapshot doesn't cover are
                kept.
        """
        raft = self.raft
        if raft.snapshot is not None:
            index = min(index, raft.snapshot.index)
            if index > raft.log.compacted_index:
                raft.log.compact(index)

    def report_snapshot(self, peer: RaftID, *, arrived: bool) -> None:
        """Report the result of sending a snapshot, so that the leader resumes probing the peer.

        Args:
            peer: The id of the follower.
            arrived: True if the snapshot was delivered, False if the transfer failed.
        """
        if self.raft.role is Role.LEADER and peer in self.raft.peers:
            leader.report_snapshot(self.raft, peer, arrived)

    def transfer_leadership(self, target: RaftID) -> bool:
        """Start to transfer leadership to another voter.

        Proposals are refused until another member becomes leader or an election timeout has passed.
        A second call replaces the target.

        Args:
            target: The id of the next leader. This member's own id has no effect.

        Returns:
            False if this member is not the leader, or if `target` is another member that is not a
            voter; otherwise True.
        """
        raft = self.raft
        if raft.role is not Role.LEADER:
            return False
        if target == raft.id:
            return True
        if target not in raft.voter_peers:
            return False
        leader.transfer(raft, target)
        return True

    def read_index(self, request: int) -> bool:
        """Start a linearizable read. The result is a `ReadState` in a later `Ready`.

        The request or its response may be lost without notice, so the application needs a timeout.

        Args:
            request: An id for the read. Never reuse an id, even after a restart, because an old
                response may still be in flight.

        Returns:
            True if the read was started, or False if no leader is known.
        """
        return reads.start_read(self.raft, request)

    @property
    def has_lease(self) -> bool:
        """True if this member is a leader that can serve reads without contacting a quorum."""
        return reads.has_lease(self.raft)

    def report_missed_ticks(self, ticks: int) -> None:
        """Report ticks that were skipped because the process was suspended.

        With lease reads, the application must call this before any other method after a pause,
        because the lease may have expired in the meantime.

        Args:
            ticks: The number of skipped ticks.
        """
        self.raft.reads.missed_ticks += ticks

    def forget_leader(self) -> bool:
        """Forget the current leader, because the application has detected that it is down.

        A follower with an active leader rejects pre-votes. After this call it grants them
        immediately instead of after its election timeout. If the leader is alive after all, the
        follower accepts its next message as before.

        Returns:
            True if the leader was forgotten. False if this member is the leader or has no leader,
            or if lease reads are enabled, because this member may have granted a lease.
        """
        raft = self.raft
        if raft.role is Role.LEADER or raft.leader == NO_LEADER or raft.uses_leases:
            return False
        raft.leader = NO_LEADER
        return True

    def report_unreachable(self, peer: RaftID) -> None:
        """Report that messages to a peer were lost, so that the leader resumes probing it.

        Args:
            peer: The id of the unreachable member.
        """
        if self.raft.role is Role.LEADER and peer in self.raft.peers:
            leader.report_unreachable(self.raft, peer)

    def persisted(self, term: Term, index: Index) -> None:
        """Report that the entries of a `Ready` batch, and all earlier writes, are durable.

        Call this once for each `Ready` that has entries or a snapshot, in the order of the batches.
        A leader counts its own entries toward a quorum only after this call.

        Args:
            term: The term of the last entry written or, without entries, of the snapshot.
            index: The index of that entry or snapshot.
        """
        raft = self.raft
        raft.log.on_persisted(term, index)
        if raft.role is Role.LEADER:
            leader.on_persisted(raft)

    def has_ready(self) -> bool:
        """Return True if `ready` has work for the application."""
        raft = self.raft
        if raft.messages or raft.append_due:
            return True
        log = raft.log
        return (
            log.applied != log.committed
            or log.submitted_index != log.last_index
            or raft.needs_slow_path
            or self._has_state_changed()
        )

    def _has_state_changed(self) -> bool:
        raft = self.raft
        stored = self._stored
        return (
            raft.term != stored.term
            or raft.vote != stored.vote
            or raft.role is not self._soft.role
            or raft.leader != self._soft.leader
        )

    def ready(self) -> Ready:
        """Return the pending work as one batch, which the application must process completely."""
        raft = self.raft
        log = raft.log
        snapshot = self._run_slow_path() if raft.needs_slow_path else None
        committed: tuple[Entry, ...] = ()
        if log.applied != log.committed:
            committed = log.take_committed(raft.config.max_apply_bytes)
            if raft.inspects_entries:
                self._on_entries_committed(committed)
        if raft.append_due:
            # Applying these entries may lead to a proposal at once, which can then carry the commit
            # index: hold it back until the next batch.
            leader.replicate(raft, send_commit=not committed)
        entries = log.take_unwritten()
        messages = tuple(raft.messages)
        raft.messages = []
        hard_state = self._take_hard_state(entries)
        soft = self._take_soft_state()
        if raft.needs_slow_path or (raft.has_confirmed_reads and committed):
            raft.needs_slow_path = False
            states = reads.take_finished_reads(raft)
            return Ready(hard_state, entries, messages, committed, soft, snapshot, states)
        return Ready(hard_state, entries, messages, committed, soft)

    def _on_entries_committed(self, committed: tuple[Entry, ...]) -> None:
        raft = self.raft
        if raft.config.max_uncommitted_bytes:
            raft.unapplied_bytes -= sum(len(entry.data) for entry in committed)
        if raft.config.dynamic:
            reconfigure.apply(raft, committed)

    def _run_slow_path(self) -> Snapshot | None:
        raft = self.raft
        reconfigure.leave_joint(raft)
        if raft.role is Role.LEADER:
            reads.confirm_waiting_reads(raft)
        snapshot = raft.pending_snapshot
        raft.pending_snapshot = None
        if snapshot is not None:
            raft.log.submit_snapshot(snapshot)
        return snapshot

    def _take_hard_state(self, entries: tuple[Entry, ...]) -> HardState | None:
        raft = self.raft
        stored = self._stored
        commit = raft.log.committed
        # A higher commit index is written along with entries, never on its own.
        if (
            (entries and commit != stored.commit)
            or raft.term != stored.term
            or raft.vote != stored.vote
        ):
            self._stored = HardState(raft.term, raft.vote, commit)
            return self._stored
        return None

    def _take_soft_state(self) -> SoftState | None:
        raft = self.raft
        before = self._soft
        self._soft = SoftState(raft.role, raft.leader, raft.term)
        return None if self._soft == before else self._soft

    def check_invariants(self) -> None:
        """Assert the invariants that must hold between calls."""
        self.raft.check_invariants()
        assert self.raft.term >= self._stored.term
