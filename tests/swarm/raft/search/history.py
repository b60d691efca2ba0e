"""Records the global history of a Raft group, which survives the crashes of members."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import Entry, Index, Membership, RaftID, Term
from tests.swarm.raft.search.host import MemberState


class Commit(Value, frozen=True):
    """A committed entry."""

    entry: Entry
    term: Term
    """The term of the leader that committed the entry."""
    membership: Membership
    """The configuration after the entry."""


class Election(Value, frozen=True):
    """The winner of an election, and its state when it won."""

    leader: RaftID
    state: MemberState


class History:
    """Every commit, election, vote and acknowledgement of a run."""

    def __init__(self, founders: tuple[RaftID, ...]) -> None:
        self.step = 0
        """The logical time, which advances with every call to a member."""
        self.transitions = 0
        """The number of changes to any member's role or configuration."""
        self.commits = [Commit(Entry(0, 0, b""), 0, Membership(founders))]
        """The committed entries by their index, with a placeholder at index 0."""
        self.elections: dict[Term, Election] = {}
        self.entries: dict[Term, dict[Index, tuple[Entry, Term | None]]] = defaultdict(dict)
        """Every entry that was in any log, with the term of the entry before it."""
        self.votes: dict[tuple[Term, RaftID], RaftID] = {}
        """The candidate for which each member has voted in each term."""
        self.acknowledged: dict[tuple[Term, RaftID], Index] = defaultdict(int)
        """The highest index that each member has acknowledged in each term."""
        self.served_reads: set[int] = set()

    @property
    def commit(self) -> Index:
        """The highest index that any member has committed."""
        return len(self.commits) - 1

    @property
    def membership(self) -> Membership:
        """The newest committed configuration."""
        return self.commits[-1].membership

    def get_leader(self, term: Term) -> RaftID | None:
        election = self.elections.get(term)
        return election.leader if election else None


def is_quorum(membership: Membership, ids: Container[RaftID]) -> bool:
    """Return True if the members are a quorum. Raft's own arithmetic is under test, so avoid it."""
    for voters in membership.voters, membership.outgoing:
        present = [id for id in voters if id in ids]
        if voters and 2 * len(present) <= len(voters):
            return False
    return True
