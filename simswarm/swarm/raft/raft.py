"""The state of one Raft member, and its transitions between roles.

                election timeout             majority grants
    FOLLOWER ───────────────────> CANDIDATE ────────────────> LEADER
        ^  ^                       │   │  ^                      │
        │  └─ leader of this term ─┘   └──┘ election timeout     │
        └───────────── higher term, or quorum unreachable ───────┘

With pre-vote, PRECANDIDATE comes before CANDIDATE: a trial election that doesn't change the term.

Invariants:
    I1. The term never falls; within a term, a vote once given never changes.
    I2. A leader's `leader` is itself; a candidate has voted for itself and knows no leader.
    I3. A vote request, a vote or an acknowledgement is sent only after the state that it depends on
        is durable.

Source: PAPER figure 2 (state); etcd-io/raft raft.go (reset, become*).

The rules of each role are in `follower.py`, `candidate.py` and `leader.py`. Term handling and
message dispatch are in `step.py`, and the application's interface is in `rawnode.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft import quorum
from simswarm.swarm.raft.config import RaftConfig
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    HardState,
    Index,
    Membership,
    RaftID,
    RaftMessage,
    Snapshot,
    Term,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.ready import Outgoing, Reads, Role

NO_VOTE: RaftID = 0


class Raft:
    """The state of one Raft member, available as `RawNode.raft`.

    Applications may read its attributes, but must change it only through `RawNode`.

    Args:
        config: The member's validated configuration.
        entropy: The source of randomized election timeouts.
        log: The log, restored from storage.
        hard_state: The last persisted `HardState`, or None for a new member.

    Attributes:
        id: The id of this member.
        role: The member's `Role`.
        term: The current term.
        vote: The id of the member that got this member's vote in this term, or 0.
        leader: The id of the leader of this term, or 0 if it is unknown.
        log: The member's `Log`.
        membership: The active configuration, with the ids of the voters and learners.
        progress: On a leader, the replication progress of each member by id, such as its `match`
            index. Empty in other roles.
    """

    # Without slots, Python is slow to read from objects with over 30 attributes (5 % of a commit).
    __slots__ = (
        "_entropy",
        "append_due",
        "config",
        "election_elapsed",
        "election_timeout",
        "fatal_error",
        "has_confirmed_reads",
        "heartbeat_elapsed",
        "id",
        "ignored",
        "inspects_entries",
        "is_voter",
        "leader",
        "leader_elapsed",
        "log",
        "membership",
        "messages",
        "needs_slow_path",
        "outgoing_voting",
        "peers",
        "pending_change",
        "pending_snapshot",
        "progress",
        "quorum_checked",
        "reads",
        "reads_active",
        "role",
        "sent_timeout_now",
        "snapshot",
        "steps_down_at",
        "term",
        "term_unwritten",
        "ticks",
        "transfer_ends",
        "transferee",
        "unapplied_bytes",
        "uses_leases",
        "vote",
        "voter_peers",
        "votes",
        "voting",
    )  # fmt: skip

    def __init__(
        self, config: RaftConfig, entropy: Entropy, log: Log, hard_state: HardState | None
    ) -> None:
        self.config = config
        self.id = config.id
        self.membership: Membership
        """The active configuration, as of the last entry returned to be applied."""
        self.peers: tuple[RaftID, ...]
        """The other members."""
        self.voter_peers: tuple[RaftID, ...]
        """The other voters."""
        self.is_voter: bool
        self._entropy = entropy
        self.log = log
        self.term: Term = 0
        self.vote: RaftID = NO_VOTE
        """The member that got this member's vote in this term."""
        self._restore_hard_state(hard_state)
        self.role = Role.FOLLOWER
        self.leader: RaftID
        self.votes: dict[RaftID, bool] = {}
        """The first response of each voter in the current election."""
        self.snapshot: Snapshot | None = None
        """The newest snapshot, for followers that need compacted entries."""
        self.pending_snapshot: Snapshot | None = None
        """A snapshot from the leader that has not been returned in a `Ready` yet."""
        self.reads = Reads()
        self.reads_active = config.lease_reads
        """True if `reads` must be processed at each heartbeat and at a change of term or role."""
        self.has_confirmed_reads = False
        """True if confirmed reads are waiting for entries to be applied."""
        self.uses_leases = config.lease_reads
        self.leader_elapsed = 0
        """Ticks since the last message from a leader of any term, or since startup."""
        self.inspects_entries = config.dynamic or config.max_uncommitted_bytes > 0
        """True if committed entries must be inspected before they are returned to be applied."""
        self.needs_slow_path = False
        """True if the next `Ready` may contain a snapshot or read states, or leave a joint
        configuration.
        """
        self.messages: list[Outgoing] = []
        self.ticks: int
        """Ticks since the last role change or new term."""
        self.election_elapsed: int
        """Ticks since the last message from the leader, granted vote or start of an election."""
        self.heartbeat_elapsed: int
        self.election_timeout: int
        self.ignored = 0
        """The number of dropped messages that were invalid or came from unknown members."""
        self.fatal_error = ""
        """The reason why this member can't continue, such as a leader that contradicts locally
        committed entries; normally empty. If it is set, the application must stop the member.
        """
        self._create_leader_state()
        self._reset(self.term)
        self.adopt(Membership(tuple(sorted(config.members))))

    def _create_leader_state(self) -> None:
        """Initialize the attributes that are used only while this member is the leader.

        `_reset` clears these attributes and sets all others.
        """
        self.progress: dict[RaftID, Progress] = {}
        """The replication progress of each member."""
        self.voting: tuple[Progress, ...]
        """The progress of the voters, from which the commit index is computed."""
        self.outgoing_voting: tuple[Progress, ...]
        """The progress of the outgoing voters; empty unless the configuration is joint."""
        self.pending_change: Index = 0
        """No change of membership may be proposed before this index is applied."""
        self.term_unwritten: bool
        """True if this leader won with only its own vote, and that vote isn't durable yet."""
        self.steps_down_at: Index
        """The applied index at which a removed or demoted leader steps down; 0 for a voter."""
        self.sent_timeout_now: bool
        """True if this leader has sent TimeoutNow, so an election may start at any time."""
        self.unapplied_bytes = 0
        """Size of the proposed data in this leader's log that isn't applied yet, if that is
        limited.
        """
        self.append_due: bool
        """True if a follower hasn't been sent all entries or the newest commit index."""
        self.quorum_checked: int
        """The leader's tick count when it last checked that a quorum is active."""
        self.transferee: RaftID
        """The target of a leadership transfer; while it lasts, proposals are refused."""
        self.transfer_ends = 0
        """The leader's tick count at which it aborts the transfer."""

    @property
    def commit(self) -> Index:
        """The highest index known to be committed."""
        return self.log.committed

    @property
    def applied(self) -> Index:
        """The highest index returned to the application to be applied."""
        return self.log.applied

    @property
    def last_index(self) -> Index:
        """The index of the last log entry."""
        return self.log.last_index

    @property
    def in_lease(self) -> bool:
        """True if a leader made contact within the minimum election timeout (PAPER section 6).

        Such a member ignores elections: it neither votes nor adopts the candidate's term. With
        lease reads this holds in any term, and after a restart too.
        """
        if self.uses_leases:
            return self.role is Role.LEADER or self.leader_elapsed < self.config.election_ticks
        return (
            self.config.check_quorum
            and self.leader != NO_LEADER
            and self.election_elapsed < self.config.election_ticks
        )

    def become_follower(self, term: Term, leader: RaftID) -> None:
        """Become a follower.

        Args:
            term: The new term. It must not be lower than the current term.
            leader: The id of the leader, or 0 if it is unknown.
        """
        assert term >= self.term
        self._reset(term)
        self.role = Role.FOLLOWER
        self.leader = leader

    def become_precandidate(self) -> None:
        """Become a pre-candidate. This clears `leader`, but changes neither term nor vote."""
        assert self.role is not Role.LEADER, "a leader cannot start an election"
        self._reset(self.term)
        self.role = Role.PRECANDIDATE
        self.votes[self.id] = True

    def become_candidate(self) -> None:
        """Start an election in the next term, with this member's own vote."""
        assert self.role is not Role.LEADER, "a leader cannot start an election"
        self._reset(self.term + 1)
        self.role = Role.CANDIDATE
        self.vote = self.id
        # Counted at once although it isn't durable yet: the vote requests wait for the same write,
        # so no other vote can arrive before it.
        self.votes[self.id] = True

    def become_leader(self) -> None:
        """Become the leader of the current term, with every follower in state PROBE."""
        assert self.role is Role.CANDIDATE, "only a candidate can become leader"
        self._reset(self.term)
        self.role = Role.LEADER
        self.leader = self.id
        self.track_members()
        # Entries that aren't durable here don't count yet.
        self.progress[self.id].match = self.log.persisted
        # Any entry that isn't applied yet may be a change of membership.
        self.pending_change = self.log.last_index
        if self.config.max_uncommitted_bytes:
            waiting = self.log.entries(self.log.applied + 1)
            self.unapplied_bytes = sum(len(entry.data) for entry in waiting)

    def adopt(self, membership: Membership) -> None:
        """Make `membership` the active Raft configuration of this member.

        Args:
            membership: The new configuration. A leader must call `track_members` afterwards.
        """
        self.membership = membership
        self.peers = tuple(id for id in members.member_ids(membership) if id != self.id)
        voters = frozenset(membership.voters + membership.outgoing)
        self.voter_peers = tuple(id for id in self.peers if id in voters)
        self.is_voter = self.id in voters

    def track_members(self) -> None:
        """Create and delete `Progress` records so that they match the active configuration."""
        next_index = self.log.last_index + 1
        window = self.config.max_inflight
        old_progress = self.progress
        self.progress = {}
        for id in sorted((self.id, *self.peers)):
            progress = old_progress.get(id)
            if progress is None:
                progress = Progress(next_index, window)
                if old_progress:
                    # Treat a new member as active until it has had time to respond.
                    progress.last_contact = self.ticks
            self.progress[id] = progress
        membership = self.membership
        for id in membership.learners:
            learner = self.progress[id]
            if not learner.round_end:
                learner.begin_catch_up_round(next_index - 1, self.ticks)
        self.voting = tuple(self.progress[id] for id in membership.voters)
        self.outgoing_voting = tuple(self.progress[id] for id in membership.outgoing)

    def _reset(self, term: Term) -> None:
        """Reset the state for a new term, or for a new role in the same term."""
        if term > self.term:
            self.term = term
            self.vote = NO_VOTE
        self.leader = NO_LEADER
        self.ticks = 0
        self.quorum_checked = 0
        self.transferee = NO_LEADER
        self.steps_down_at = 0
        self.sent_timeout_now = False
        self.term_unwritten = False
        if self.reads_active:
            self.reads.drop(self.id)
            self.reads_active = self.uses_leases
            self.needs_slow_path = True
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        # Drawn again each time, so that split votes don't repeat (PAPER 5.2).
        ticks = self.config.election_ticks
        self.election_timeout = self._entropy.integer(ticks, 2 * ticks - 1)
        self.votes.clear()
        self.progress.clear()
        self.voting = self.outgoing_voting = ()
        self.append_due = False

    def _restore_hard_state(self, hard_state: HardState | None) -> None:
        if hard_state is not None:
            self.term = hard_state.term
            self.vote = hard_state.vote
        # A torn write may have kept entries of a term and lost the term itself. This member hasn't
        # sent anything in that term yet, so it hasn't voted in it.
        if self.log.last_term > self.term:
            self.term = self.log.last_term
            self.vote = NO_VOTE

    def send(self, message: RaftMessage) -> None:
        """Queue a message that doesn't depend on durable state.

        Args:
            message: The message, which is returned in the next `Ready`.
        """
        self.messages.append(Outgoing(message, self.term_unwritten))

    def send_durable(self, message: RaftMessage) -> None:
        """Queue a message that may be sent only after all pending writes are durable.

        Args:
            message: The message, which is returned in the next `Ready` with `durable_first` set.
        """
        self.messages.append(Outgoing(message, True))

    def record_vote(self, voter: RaftID, granted: bool) -> quorum.VoteResult:
        """Record a vote. Only the first response of each voter counts.

        Args:
            voter: The id of the member that responded.
            granted: True if the member granted its vote.

        Returns:
            The state of the election: `PENDING`, `WON` or `LOST`.
        """
        self.votes.setdefault(voter, granted)
        return quorum.tally(self.votes, self.membership)

    def check_invariants(self) -> None:
        """Assert the invariants of the member, its log and its progress records.

        This is cheap enough to call after every step.
        """
        log = self.log
        log.check_invariants()
        assert log.compacted_index <= (self.snapshot.index if self.snapshot is not None else 0)
        assert log.last_term <= self.term
        if self.role is Role.LEADER:
            assert self.leader == self.id
            assert self.vote == self.id
            assert self.progress[self.id].match == log.persisted
            assert self.is_voter or self.steps_down_at > 0
            for peer in self.peers:
                progress = self.progress[peer]
                progress.check_invariants()
                assert progress.match <= log.last_index
        else:
            assert self.leader != self.id
            assert not self.progress
            assert not self.append_due
            assert self.transferee == NO_LEADER
            if self.role is not Role.FOLLOWER:
                assert self.leader == NO_LEADER
                assert self.vote == self.id or self.role is Role.PRECANDIDATE
