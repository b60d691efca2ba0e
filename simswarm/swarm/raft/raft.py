"""The state of one member and its role changes. Each role's rules are in a file of its own.

                election timeout             majority grants
    FOLLOWER ───────────────────> CANDIDATE ────────────────> LEADER
        ^  ^                       │   │  ^                      │
        │  └─ leader of this term ─┘   └──┘ election timeout     │
        └───────────── higher term, or quorum out of touch ──────┘

With pre-vote, PRECANDIDATE comes before CANDIDATE: the same question, asked in the old term.

Invariants:
    I1. The term never falls; within a term, a vote once given never changes.
    I2. A leader's `leader` is itself; a candidate has voted for itself and knows no leader.
    I3. A vote request, a vote or an acknowledgement leaves only after the state that it depends on
        is durable.

Source: PAPER figure 2 (state); etcd-io/raft raft.go (reset, become*).
Not here: the rules of followers, candidates and leaders (files of these names), terms and dispatch
(`step`), the owner's interface (`rawnode`).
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
    """One member. Only functions of this package change it."""

    # Without slots, Python is slow to read from objects with over 30 attributes (5 % of a commit).
    __slots__ = (
        "_entropy", "append_due", "config", "election_elapsed", "election_timeout", "fatal_error",
        "heartbeat_elapsed", "holds_reads", "id", "ignored", "is_voter", "leader", "leader_elapsed",
        "log", "membership", "messages", "outgoing_voting", "peers", "pending_change",
        "pending_snapshot", "progress", "quorum_checked", "rare_output_due", "reads", "reads_busy",
        "role", "sent_timeout_now", "snapshot", "steps_down_at", "term", "term_unwritten", "ticks",
        "transfer_ends", "transferee", "unapplied_bytes", "uses_leases", "vote", "voter_peers",
        "votes", "voting", "watches_entries",
    )  # fmt: skip

    def __init__(
        self, config: RaftConfig, entropy: Entropy, log: Log, hard_state: HardState | None
    ) -> None:
        self.config = config
        self.id = config.id
        self.membership: Membership
        """The configuration in force: that of the last entry handed out to be applied."""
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
        self._restore(hard_state)
        self.role = Role.FOLLOWER
        self.leader: RaftID
        self.votes: dict[RaftID, bool] = {}
        """Voters' answers in the current election, one each."""
        self.snapshot: Snapshot | None = None
        """The newest snapshot, for followers that need compacted entries."""
        self.pending_snapshot: Snapshot | None = None
        """A leader's snapshot that the owner hasn't been given yet."""
        self.reads = Reads()
        self.reads_busy = config.lease_reads
        """`reads` needs attention: at each heartbeat of a leader, and when the term or role
        changes.
        """
        self.holds_reads = False
        """Confirmed reads wait for entries to be applied."""
        self.uses_leases = config.lease_reads
        self.leader_elapsed = 0
        """Ticks since a leader was last heard, in any term; or since the start."""
        self.watches_entries = config.dynamic or config.max_uncommitted_bytes > 0
        """Committed entries must be inspected before they are handed out to be applied."""
        self.rare_output_due = False
        """The next `Ready` may contain a snapshot or the results of reads."""
        self.messages: list[Outgoing] = []
        self.ticks: int
        """Ticks since the last role change or new term."""
        self.election_elapsed: int
        """Ticks since a leader was heard, a vote was granted or an election was started."""
        self.heartbeat_elapsed: int
        self.election_timeout: int
        self.ignored = 0
        """Number of dropped messages: from unknown members, or that no correct member sends."""
        self.fatal_error = ""
        """The reason why this member can't continue: a leader contradicts entries committed here.
        The owner then stops the member. Empty if all is well.
        """
        self._create_leader_state()
        self._reset(self.term)
        self.adopt(Membership(tuple(sorted(config.members))))

    def _create_leader_state(self) -> None:
        """Create the state that only a leader uses; `_reset` clears it and sets the rest."""
        self.progress: dict[RaftID, Progress] = {}
        """The leader's record of each member."""
        self.voting: tuple[Progress, ...]
        """The voters' records; their majority decides."""
        self.outgoing_voting: tuple[Progress, ...]
        """In a joint configuration: the records of the outgoing voters, whose majority decides
        too.
        """
        self.pending_change: Index = 0
        """No change of membership may be proposed before this index is applied."""
        self.term_unwritten: bool
        """This leader was elected by its own vote alone, and that vote isn't durable yet."""
        self.steps_down_at: Index
        """This leader has no vote any more and steps down once this index is applied. 0: it has
        one.
        """
        self.sent_timeout_now: bool
        """This leader has sent TimeoutNow, so another member may start an election at any time."""
        self.unapplied_bytes = 0
        """Size of the proposed data in this leader's log that isn't applied yet, if that is
        limited.
        """
        self.append_due: bool
        """Some follower hasn't been sent all entries or the newest commit index."""
        self.quorum_checked: int
        """The leader's tick count when it last checked that it hears a quorum."""
        self.transferee: RaftID
        """The target of a leadership transfer; while it lasts, proposals are refused."""
        self.transfer_ends = 0
        """The leader's tick count at which it gives up the transfer."""

    @property
    def commit(self) -> Index:
        """Return the highest index known to be committed."""
        return self.log.committed

    @property
    def applied(self) -> Index:
        """Return the highest index handed out to be applied."""
        return self.log.applied

    @property
    def last_index(self) -> Index:
        """Return the index of the last entry."""
        return self.log.last_index

    @property
    def in_lease(self) -> bool:
        """True if a leader was heard within the minimum election timeout (PAPER section 6).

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
        """Follow `leader` (0: not known yet) in `term`."""
        assert term >= self.term
        self._reset(term)
        self.role = Role.FOLLOWER
        self.leader = leader

    def become_precandidate(self) -> None:
        """Start a pre-vote. Term and vote stay; the leader is forgotten."""
        assert self.role is not Role.LEADER, "a leader doesn't campaign"
        self._reset(self.term)
        self.role = Role.PRECANDIDATE
        self.votes[self.id] = True

    def become_candidate(self) -> None:
        """Start an election in the next term, with this member's own vote."""
        assert self.role is not Role.LEADER, "a leader doesn't campaign"
        self._reset(self.term + 1)
        self.role = Role.CANDIDATE
        self.vote = self.id
        # Counted at once although it isn't durable yet: the vote requests wait for the same write,
        # so no other vote can arrive before it.
        self.votes[self.id] = True

    def become_leader(self) -> None:
        """Lead this term, and find out for each follower where its log agrees."""
        assert self.role is Role.CANDIDATE, "only a candidate is elected"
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
        """Put a configuration in force."""
        self.membership = membership
        self.peers = tuple(id for id in members.member_ids(membership) if id != self.id)
        voters = frozenset(membership.voters + membership.outgoing)
        self.voter_peers = tuple(id for id in self.peers if id in voters)
        self.is_voter = self.id in voters

    def track_members(self) -> None:
        """Keep a progress record for each member of the configuration in force, no others."""
        following = self.log.last_index + 1
        window = self.config.max_inflight
        before, self.progress = self.progress, {}
        for id in sorted((self.id, *self.peers)):
            known = before.get(id)
            if known is None:
                known = Progress(following, window)
                if before:
                    # A new member's silence counts only after a whole election timeout.
                    known.heard = self.ticks
            self.progress[id] = known
        halves = self.membership
        for id in halves.learners:
            learner = self.progress[id]
            if not learner.round_end:
                learner.begin_round(following - 1, self.ticks)
        self.voting = tuple(self.progress[id] for id in halves.voters)
        self.outgoing_voting = tuple(self.progress[id] for id in halves.outgoing)

    def _reset(self, term: Term) -> None:
        """Begin a term, or a role within it."""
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
        if self.reads_busy:
            self.reads.drop(self.id)
            self.reads_busy = self.uses_leases
            self.rare_output_due = True
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        # Drawn again each time, so that split votes don't repeat (PAPER 5.2).
        ticks = self.config.election_ticks
        self.election_timeout = self._entropy.integer(ticks, 2 * ticks - 1)
        self.votes.clear()
        self.progress.clear()
        self.voting = self.outgoing_voting = ()
        self.append_due = False

    def _restore(self, hard_state: HardState | None) -> None:
        if hard_state is not None:
            self.term = hard_state.term
            self.vote = hard_state.vote
        # A torn write may have kept entries of a term and lost the term itself. This member hasn't
        # sent anything in that term yet, so it hasn't voted in it.
        if self.log.last_term > self.term:
            self.term = self.log.last_term
            self.vote = NO_VOTE

    def send(self, message: RaftMessage) -> None:
        """Send a message that promises nothing about this member's disk."""
        self.messages.append(Outgoing(message, self.term_unwritten))

    def send_durable(self, message: RaftMessage) -> None:
        """Send a message once all state that it may depend on is durable."""
        self.messages.append(Outgoing(message, True))

    def record_vote(self, voter: RaftID, granted: bool) -> quorum.VoteResult:
        """Count a voter's first answer and return the state of the election."""
        self.votes.setdefault(voter, granted)
        return quorum.tally(self.votes, self.membership)

    def check_invariants(self) -> None:
        """Assert the invariants above and those of the parts; cheap enough for every step."""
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
