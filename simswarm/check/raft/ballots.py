"""Follows the votes of all members of a Raft group: one per member and term, also across crashes.

    a vote is sent ──after its write──> cast ──> voters(term, candidate)
    term and vote are written ──durable──> the next boot must read them

Invariants:
    I1. A vote that waits for its write is never cast if the member crashes first.
    I2. Term and vote are checked when they are written. So a member that forgets its vote is found
        without a second candidate, or a crash at the right moment.

Source: PAPER 5.2, figure 2.
Not here: whether a vote is durable when it is sent (`check/raft/durability.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from simswarm.swarm.base.effects import Send, Token
from simswarm.swarm.raft.messages import HardState, RequestVote, RequestVoteReply
from simswarm.swarm.wire import codec

NOTHING = HardState(0, 0, 0)


class Ballot(NamedTuple):
    """A vote, and the write that it waits for."""

    term: int
    candidate: int
    after: Token


@dataclass(slots=True)
class _Stored:
    """Term and vote on a member's disk: as last written, and as last durable."""

    written: HardState = NOTHING
    durable: HardState = NOTHING
    token: Token = 0


class Ballots:
    """Follows the votes of all members."""

    def __init__(
        self, broken: Callable[[str, str], None], name_of: Callable[[int], str] = "m{}".format
    ) -> None:
        """`broken` is called with an invariant and a message; `name_of` returns a member's name by
        its id."""
        self._broken = broken
        self._name_of = name_of
        self._cast: dict[tuple[str, int], int] = {}
        self._voters: dict[tuple[int, int], dict[str, None]] = {}
        """(Term, candidate) → members whose votes were sent."""
        self._waiting: dict[str, list[Ballot]] = {}
        self._promised: dict[str, int] = {}
        """The highest term in which each member has voted."""
        self._stored: dict[str, _Stored] = {}
        self.compared = 0
        """The number of times that a member's term and vote were compared with earlier ones."""

    def wrote(self, member: str, state: HardState, token: Token) -> None:
        """Check a term and vote that a member writes."""
        stored = self._stored.setdefault(member, _Stored())
        self._compare(member, stored.written, state, "writes")
        stored.written, stored.token = state, token

    def booted(self, member: str, term: int, vote: int) -> None:
        """Check the term and vote that a member has read at boot."""
        if term < self._promised.get(member, 0):
            message = f"{member} starts in term {term}, and has voted in a later one"
            self._broken("terms never decrease", message)
        stored = self._stored.setdefault(member, _Stored())
        state = HardState(term, vote, 0)
        self._compare(member, stored.durable, state, "starts with")
        stored.written, stored.token = state, 0

    def sent(self, member: str, send: Send, durable: Token) -> None:
        """Record the vote in a message: a granted vote, or the sender's own in a request for votes.
        `durable`: the member's last durable write."""
        message = codec.decode(send.frame)
        if isinstance(message, RequestVote):
            ballot = Ballot(message.term, message.source, send.after)
        elif isinstance(message, RequestVoteReply) and message.granted:
            ballot = Ballot(message.term, message.target, send.after)
        else:
            return
        self.asked(member, ballot, durable)

    def asked(self, member: str, ballot: Ballot, durable: Token) -> None:
        """Count a vote, or keep it until the write that it rests on is durable."""
        if ballot.after <= durable:
            self._count(member, ballot)
        else:
            self._waiting.setdefault(member, []).append(ballot)

    def written(self, member: str, durable: Token) -> None:
        """Count the votes that have waited for this write."""
        stored = self._stored.get(member)
        if stored is not None and stored.token <= durable:
            stored.durable = stored.written
        waiting = self._waiting.get(member)
        if not waiting:
            return
        self._waiting[member] = [ballot for ballot in waiting if ballot.after > durable]
        for ballot in waiting:
            if ballot.after <= durable:
                self._count(member, ballot)

    def voters(self, term: int, candidate: int) -> dict[str, None]:
        """Return the members whose votes for a candidate were sent."""
        return self._voters.get((term, candidate), {})

    def crashed(self, member: str) -> None:
        """Forget the votes that were not sent."""
        self._waiting.pop(member, None)

    def _count(self, member: str, ballot: Ballot) -> None:
        term, candidate, _ = ballot
        self._voters.setdefault((term, candidate), {})[member] = None
        self._promised[member] = max(term, self._promised.get(member, 0))
        first = self._cast.setdefault((member, term), candidate)
        if first != candidate:
            message = (
                f"{member} voted for {self._name_of(first)} and for {self._name_of(candidate)}"
            )
            self._broken("one vote per term", f"{message} in term {term}")

    def _compare(self, member: str, before: HardState, after: HardState, does: str) -> None:
        """Check that terms never decrease, and that a vote stays the same within its term."""
        self.compared += 1
        if after.term < before.term:
            message = f"{member} {does} term {after.term}, and was in term {before.term}"
            self._broken("terms never decrease", message)
        elif after.term == before.term and before.vote and after.vote != before.vote:
            vote = f"a vote for {self._name_of(after.vote)}" if after.vote else "no vote"
            message = f"{member} {does} {vote} in term {after.term}"
            self._broken(
                "one vote per term", f"{message}, and had voted for {self._name_of(before.vote)}"
            )
