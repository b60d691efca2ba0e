"""A `RawNode` that checks each of its own steps against the rules of the protocol."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from simswarm.hunt.raft.steps import (
    elections,
    followers,
    leaders,
    membership,
    reads,
    terms,
    transfers,
    votes,
)
from simswarm.hunt.raft.steps.ledger import Ledger
from simswarm.hunt.raft.steps.recording import record_step
from simswarm.hunt.raft.steps.rule import Occasion, Rule
from simswarm.hunt.raft.steps.step import (
    LEADER,
    LEADER_MESSAGES,
    Batch,
    Campaign,
    CompletedWrite,
    DeliveryReport,
    Detachment,
    Input,
    MissedTicks,
    Outdated,
    Proposal,
    Read,
    Step,
    Stray,
    Tick,
    Transfer,
    capture_state,
    is_member,
)
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.swarm.raft import (
    AppendEntries,
    ConfChange,
    Index,
    InstallSnapshot,
    Outgoing,
    PreVote,
    RaftID,
    RaftMessage,
    RawNode,
    Ready,
    RequestVote,
    Term,
    TimeoutNow,
)

RULES: tuple[Rule, ...] = (
    *terms.RULES,
    *votes.RULES,
    *followers.RULES,
    *elections.RULES,
    *leaders.RULES,
    *transfers.RULES,
    *membership.RULES,
    *reads.RULES,
)
"""All rules. If a step breaks several, the first one is reported."""

_REQUESTS = (*LEADER_MESSAGES, PreVote, RequestVote, TimeoutNow)


@cache
def _select_rules(occasion: Occasion) -> tuple[Rule, ...]:
    return tuple(rule for rule in RULES if rule.applies_to(occasion))


@dataclass(slots=True)
class _Tally:
    """The rules for one kind of step, and the number of such steps."""

    rules: tuple[Rule, ...]
    steps: int = 0


class CheckedNode(RawNode):
    """A `RawNode` that records the first rule that it breaks in `violation`.

    It doesn't raise, so that the caller can finish the step and trace it. `force_new_cluster`
    breaks the protocol on purpose, and must not be called.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.violation: InvariantViolated | None = None
        self._tallies: dict[Occasion, _Tally] = {}
        self._ledger = Ledger()
        self._state = capture_state(self.raft)
        """The state after the last step."""
        self._queued = 0
        """The number of messages from earlier steps that wait for the next batch."""

    def count_checks(self) -> dict[str, int]:
        """Return how often each rule was checked, by its name."""
        counts = {rule.name: 0 for rule in RULES}
        for tally in self._tallies.values():
            for rule in tally.rules:
                counts[rule.name] += tally.steps
        return counts

    def step(self, message: RaftMessage) -> None:
        before = self._state
        # A request may come from a member whose addition isn't applied here yet (THESIS 4.1).
        may_be_new = self.raft.config.dynamic and type(message) in _REQUESTS
        if not (is_member(before.membership, message.source) or may_be_new):
            super().step(message)
            self._check(Stray(message))
        elif message.term < before.term:
            bookkeeping = self._capture_bookkeeping()
            super().step(message)
            self._check(Outdated(message, self._capture_bookkeeping() != bookkeeping))
        else:
            old_terms = self._capture_terms(message)
            super().step(message)
            is_adopted = before.term < message.term <= self.raft.term
            term = message.term if is_adopted and not terms.is_hypothetical(message) else None
            self._check(message, term, old_terms)

    def tick(self) -> None:
        super().tick()
        self._check(Tick())

    def report_missed_ticks(self, ticks: int) -> None:
        super().report_missed_ticks(ticks)
        self._check(MissedTicks(ticks))

    def campaign(self) -> None:
        super().campaign()
        self._check(Campaign())

    def step_down(self) -> None:
        super().step_down()
        self._check(Detachment())

    def forget_leader(self) -> bool:
        is_forgotten = super().forget_leader()
        self._check(Detachment())
        return is_forgotten

    def propose(self, data: bytes) -> Index | None:
        index = super().propose(data)
        self._check(Proposal(index is not None))
        return index

    def propose_conf_change(self, change: ConfChange) -> Index | None:
        index = super().propose_conf_change(change)
        self._check(Proposal(index is not None, is_change=True))
        return index

    def transfer_leadership(self, target: RaftID) -> bool:
        is_accepted = super().transfer_leadership(target)
        self._check(Transfer(target, is_accepted))
        return is_accepted

    def read_index(self, request: int) -> bool:
        is_started = super().read_index(request)
        self._check(Read(request))
        return is_started

    def persisted(self, term: Term, index: Index) -> None:
        super().persisted(term, index)
        self._check(CompletedWrite())

    def report_unreachable(self, peer: RaftID) -> None:
        super().report_unreachable(peer)
        self._check(DeliveryReport())

    def report_snapshot(self, peer: RaftID, *, arrived: bool) -> None:
        super().report_snapshot(peer, arrived=arrived)
        self._check(DeliveryReport())

    def ready(self) -> Ready:
        ready = super().ready()
        has_news = ready.read_states or len(ready.messages) != self._queued
        if has_news or capture_state(self.raft) != self._state:
            self._check(Batch(ready), outbox=ready.messages)
        else:  # Most batches only hand over what earlier steps did, and those are checked.
            self._queued = len(self.raft.messages)
        return ready

    def _capture_bookkeeping(self) -> object:
        """Return a value that changes when the member counts a vote, a contact or a response."""
        raft = self.raft
        peers = [(peer.match, peer.next, peer.last_contact) for peer in raft.progress.values()]
        return dict(raft.votes), raft.leader_elapsed, peers

    def _capture_terms(self, message: RaftMessage) -> Sequence[Term | None]:
        """Return `Step.old_terms` for a message that is about to be handled."""
        term_at = self.raft.log.term_at
        if type(message) is AppendEntries:
            first = message.previous_index
            return list(map(term_at, range(first, first + len(message.entries) + 1)))
        return [term_at(message.snapshot.index)] if type(message) is InstallSnapshot else ()

    def _check(
        self,
        input: Input,
        adopted_term: Term | None = None,
        old_terms: Sequence[Term | None] = (),
        outbox: Sequence[Outgoing] | None = None,
    ) -> None:
        """Record the step that has just ended, and apply the rules to it."""
        if self.violation is not None:
            return
        raft = self.raft
        before = self._state
        after = self._state = capture_state(raft)
        sent: Sequence[RaftMessage] = ()
        kinds: tuple[type, ...] = ()
        if new := (outbox or raft.messages)[self._queued :]:
            sent = [outgoing.message for outgoing in new]
            kinds = tuple(map(type, sent))
        self._queued = len(raft.messages)
        term = adopted_term or before.term
        has_voted_for_itself = after.term > term and after.vote == raft.id
        is_campaign = has_voted_for_itself or RequestVote in kinds or PreVote in kinds
        is_leading = after.role is LEADER or (before.role is LEADER and after.term == before.term)
        step = Step(
            input, before, after, sent, term, is_campaign, old_terms,
            raft.id, raft.config, raft.log, self, self._ledger,
        )  # fmt: skip
        record_step(step, is_leading=is_leading)
        is_transition = (
            after.term != before.term
            or after.vote != before.vote
            or after.role is not before.role
            or after.leader != before.leader
        )
        occasion = Occasion(type(input), is_leading, is_campaign, is_transition, kinds)
        tally = self._tallies.get(occasion)
        if tally is None:
            tally = self._tallies[occasion] = _Tally(_select_rules(occasion))
        tally.steps += 1
        for rule in tally.rules:
            if mistake := rule.check(step):
                self.violation = InvariantViolated(rule.name, f"m{raft.id} {mistake}")
                return
