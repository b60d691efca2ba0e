"""The interface of one Raft member: ticks and messages in, batches of work out.

    tick() step(m) propose(d) ──> Raft ──> has_ready() ready() ──> owner: write, send, apply
                                    ^                                │
                                    └──────── persisted(t, i) <──────┘ write ended

The owner's loop, after every call:

    while node.has_ready():
        ready = node.ready()
        …write ready.entries, then .hard_state; send ready.messages; apply .committed…

and `persisted(entries[-1].term, entries[-1].index)` for each batch with entries, in the order of
the batches, when its write has ended.

Invariants:
    I1. Every change leaves in exactly one batch, and the owner must carry out each batch it takes.
    I2. `persisted` has no effect for an entry that has been overwritten in the meantime.

Source: etcd-io/raft rawnode.go, doc.go.
Not here: disk, network and state machine (`raftmember/consensus.py`).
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
    """A member of a Raft group, without any IO."""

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
        """Create a member, from its disk's content if it isn't new.

        Args:
            config: settings and members; validated here.
            entropy: source of the random election timeouts.
            hard_state: the last one stored.
            entries: all stored entries from index 1 on; with a snapshot, from any index up to the
                one after it.
            applied: last index that the state machine already contains; it gets only later entries.
            snapshot: the newest one stored. The state machine already contains it.

        Raises:
            InvalidSpec, Unsupported: the configuration can't work.
            StorageCorrupt: the entries don't form a log.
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
        """Handle a message from a peer. Never raises, whatever the message contains."""
        step(self.raft, message)

    def propose(self, data: bytes) -> Index | None:
        """Append an entry if this member leads; return its index, or None. It may still get lost.

        A leader refuses while it transfers leadership, after it has lost its vote, and when
        `max_uncommitted_bytes` is reached.
        """
        assert data, "empty data is the no-op's"
        raft = self.raft
        if raft.role is not Role.LEADER or raft.transferee or raft.steps_down_at:
            return None
        if raft.config.max_uncommitted_bytes and not leader.reserve_bytes(raft, len(data)):
            return None
        return leader.append(raft, data)

    def propose_conf_change(self, change: ConfChange) -> Index | None:
        """Append a change of membership; return its index, or None if it is refused.

        The change comes into force when its entry is handed out to be applied.
        """
        return reconfigure.propose(self.raft, change)

    def conf_change_refusal(self, change: ConfChange) -> str:
        """Return why `propose_conf_change` would refuse this change; empty if it wouldn't."""
        return reconfigure.refusal(self.raft, change)

    def step_down(self) -> None:
        """Become a follower without a leader, in the same term."""
        self.raft.become_follower(self.raft.term, NO_LEADER)

    def force_new_cluster(self) -> bool:
        """Make this member the only one, after the majority is lost for good; False if it can't.

        Entries that only the others have committed are lost. The others must learn nothing from
        this member except that they are removed, for they may still form a majority of their own.
        """
        return reconfigure.force_new_cluster(self.raft)

    def make_snapshot(self, data: bytes) -> Snapshot:
        """Make a snapshot after the last entry handed out so far; `data` is the state machine then.

        Followers that need compacted entries get the newest snapshot.
        """
        raft, log = self.raft, self.raft.log
        assert log.applied > 0, "nothing was applied yet"
        assert raft.pending_snapshot is None, "a leader's snapshot is to be loaded first"
        term = log.term_at(log.applied)
        assert term is not None
        raft.snapshot = Snapshot(log.applied, term, raft.membership, data)
        return raft.snapshot

    def keep_snapshot(self, snapshot: Snapshot) -> None:
        """Use a snapshot that the owner has built itself, at an entry handed out earlier.

        Followers that need compacted entries get this one from now on. Ignored if it is older than
        the current snapshot.
        """
        raft = self.raft
        assert snapshot.index <= raft.log.applied, "only what is applied is in a snapshot"
        if raft.snapshot is None or snapshot.index > raft.snapshot.index:
            raft.snapshot = snapshot

    def compact(self, index: Index) -> None:
        """Remove entries up to `index` from memory, as far as the newest snapshot covers them."""
        raft = self.raft
        if raft.snapshot is not None:
            index = min(index, raft.snapshot.index)
            if index > raft.log.compacted_index:
                raft.log.compact(index)

    def report_snapshot(self, peer: RaftID, *, arrived: bool) -> None:
        """Report that a snapshot was delivered to this peer's host, or could not be."""
        if self.raft.role is Role.LEADER and peer in self.raft.peers:
            leader.report_snapshot(self.raft, peer, arrived)

    def transfer_leadership(self, target: RaftID) -> bool:
        """Begin to transfer leadership to another member; False if that is impossible.

        Proposals are refused until another member leads or an election timeout has passed. A second
        call replaces the target; a transfer to this member itself changes nothing.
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
        """Begin a linearizable read; False if no leader is known.

        The answer is a `ReadState` with this number. Never use a number twice, not even after a
        restart: an old answer may still be on its way. An answer that the network loses never
        comes, so the owner needs a timeout.
        """
        return reads.start_read(self.raft, request)

    @property
    def has_lease(self) -> bool:
        """True if this leader can answer reads without asking a majority."""
        return reads.has_lease(self.raft)

    def report_missed_ticks(self, ticks: int) -> None:
        """Report ticks that were due but never came, because the process was suspended.

        With lease reads, the owner must report them before it does anything else.
        """
        self.raft.reads.missed_ticks += ticks

    def forget_leader(self) -> bool:
        """Forget the leader, which the owner knows to be gone; False if that changes nothing.

        A follower that hears a leader refuses pre-votes. After this call it grants them at once
        instead of after its election timeout. If the leader is alive after all, the follower
        accepts its next message as before. Refused with lease reads: this member may have granted a
        lease.
        """
        raft = self.raft
        if raft.role is Role.LEADER or raft.leader == NO_LEADER or raft.uses_leases:
            return False
        raft.leader = NO_LEADER
        return True

    def report_unreachable(self, peer: RaftID) -> None:
        """Report that messages to this peer were lost: a leader goes back to probing it."""
        if self.raft.role is Role.LEADER and peer in self.raft.peers:
            leader.report_unreachable(self.raft, peer)

    def persisted(self, term: Term, index: Index) -> None:
        """Report that the write that ended with this entry, and all before it, are durable."""
        raft = self.raft
        raft.log.on_persisted(term, index)
        if raft.role is Role.LEADER:
            leader.on_persisted(raft)

    def has_ready(self) -> bool:
        """True if there is work for the owner."""
        raft = self.raft
        if raft.messages or raft.append_due:
            return True
        log = raft.log
        return (
            log.applied != log.committed
            or log.submitted_index != log.last_index
            or raft.rare_output_due
            or self._is_state_new()
        )

    def _is_state_new(self) -> bool:
        raft, stored = self.raft, self._stored
        return (
            raft.term != stored.term
            or raft.vote != stored.vote
            or raft.role is not self._soft.role
            or raft.leader != self._soft.leader
        )

    def ready(self) -> Ready:
        """Return all pending work as one batch."""
        raft = self.raft
        log = raft.log
        snapshot = self._prepare_rare_output() if raft.rare_output_due else None
        committed: tuple[Entry, ...] = ()
        if log.applied != log.committed:
            committed = log.take_committed(raft.config.max_apply_bytes)
            if raft.watches_entries:
                self._watch(committed)
        if raft.append_due:
            # Applying these entries may lead to a proposal at once, which can then carry the commit
            # index: hold it back until the next batch.
            leader.replicate(raft, tell_commit=not committed)
        entries = log.take_unwritten()
        messages, raft.messages = tuple(raft.messages), []
        hard_state, soft = self._take_hard_state(entries), self._take_soft_state()
        if raft.rare_output_due or (raft.holds_reads and committed):
            raft.rare_output_due = False
            states = reads.take_results(raft)
            return Ready(hard_state, entries, messages, committed, soft, snapshot, states)
        return Ready(hard_state, entries, messages, committed, soft)

    def _watch(self, committed: tuple[Entry, ...]) -> None:
        raft = self.raft
        if raft.config.max_uncommitted_bytes:
            raft.unapplied_bytes -= sum(len(entry.data) for entry in committed)
        if raft.config.dynamic:
            reconfigure.apply(raft, committed)

    def _prepare_rare_output(self) -> Snapshot | None:
        raft = self.raft
        reconfigure.leave_joint(raft)
        if raft.role is Role.LEADER:
            reads.serve(raft)
        snapshot, raft.pending_snapshot = raft.pending_snapshot, None
        if snapshot is not None:
            raft.log.submit_snapshot(snapshot)
        return snapshot

    def _take_hard_state(self, entries: tuple[Entry, ...]) -> HardState | None:
        raft, stored = self.raft, self._stored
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
        before, self._soft = self._soft, SoftState(raft.role, raft.leader, raft.term)
        return None if self._soft == before else self._soft

    def check_invariants(self) -> None:
        """Assert everything that must hold between two calls."""
        self.raft.check_invariants()
        assert self.raft.term >= self._stored.term
