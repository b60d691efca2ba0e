"""Checks the duties of a Raft leader in the step in which they arise.

    leaders commit what a quorum stores   as soon as they know it, for an entry of their own term
    leaders step down for a reason        in its own term, a voter gives up the leadership only
                                          after an election timeout without a quorum; with
                                          CheckQuorum, it must then do so

The next write or the next election would repair these lapses, so a later check wouldn't see it.

Source: PAPER figure 2 (leaders); THESIS 6.2.
The duties of followers and candidates are checked in `member_checks.py`.
"""

from __future__ import annotations

from simswarm.check.raft.rules import is_quorum
from simswarm.hunt.raft.plan import raft_id
from simswarm.hunt.raft.violations import Checks
from simswarm.swarm.base.effects import Deliver, Input
from simswarm.swarm.raft import AppendEntriesReply, LeaderHeartbeatReply, Raft, RaftID, Role
from simswarm.swarm.raft.messages import ReadProbeReply
from simswarm.swarm.wire.codec import decode_term, tags

_COMMITS = "leaders commit what a quorum stores"
_STEPS_DOWN = "leaders step down for a reason"
LEADER_RULES = (_COMMITS, _STEPS_DOWN)
_RESPONSES = tags(AppendEntriesReply, LeaderHeartbeatReply, ReadProbeReply)


class LeaderChecker:
    """Checks how one member commits entries and steps down, whenever it is the leader."""

    def __init__(self, name: str, checks: Checks) -> None:
        self._name = name
        self._require = checks.require
        self._term = 0
        """The term in which the member was the leader after its last step, or 0 if it wasn't."""
        self._ticks = 0
        """The leader's tick count after its last step."""
        self._heard: dict[RaftID, int] = {}
        """The tick at which the leader last heard from each member, or first knew of it."""
        self._had_quorum = 0
        """The last tick at which the leader had heard a quorum within an election timeout."""

    def on_boot(self) -> None:
        """Forget the leadership that a crash has ended."""
        self._term = 0

    def check(self, raft: Raft, input: Input, tag: int) -> None:
        """Check the duties after the member has handled one input.

        `tag` is the type of the received message, or 0 if the input is not a message.

        Raises:
            InvariantViolated: The member has neglected a duty.
        """
        if raft.role is Role.LEADER:
            has_ticked = (raft.term, raft.ticks) != (self._term, self._ticks)
            self._record_contacts(raft, input, tag)
            self._check_commit_index(raft)
            if has_ticked and raft.config.check_quorum:
                self._check_staying(raft, tag)
        elif self._term:
            # A removed or demoted leader must step down, and so must one that sees a later term.
            if raft.term == self._term and raft.is_voter:
                self._check_stepping_down(raft)
            self._term = 0

    def _record_contacts(self, raft: Raft, input: Input, tag: int) -> None:
        if self._term != raft.term:
            self._term = raft.term
            self._heard.clear()
        self._ticks = raft.ticks
        for id in raft.progress:
            if id not in self._heard:
                self._heard[id] = raft.ticks
        if type(input) is Deliver and tag in _RESPONSES and decode_term(input.frame) == raft.term:
            self._heard[raft_id(input.source)] = raft.ticks

    def _check_commit_index(self, raft: Raft) -> None:
        log = raft.log
        index = log.committed + 1
        # Entries of earlier terms are committed only together with one of the leader's own term.
        while index <= log.last_index and log.term_at(index) != raft.term:
            index += 1
        stores = [id for id, progress in raft.progress.items() if progress.match >= index]
        if stores:
            text = "{} knows that a quorum stores entry {}, but hasn't committed it"
            self._require(_COMMITS, not is_quorum(raft.membership, stores), text, self._name, index)

    def _check_staying(self, raft: Raft, tag: int) -> None:
        timeout = raft.config.election_ticks
        active = [
            raft.id,
            *(id for id, tick in self._heard.items() if tick >= raft.ticks - timeout),
        ]
        if is_quorum(raft.membership, active):
            self._had_quorum = raft.ticks
        # A leader checks its quorum once per election timeout, when `election_elapsed` restarts.
        is_due = raft.election_elapsed == 0 or raft.ticks - self._had_quorum > timeout
        # After an overdue tick, a message in the same step may have changed the membership.
        if is_due and not tag:
            text = "{} remains the leader after an election timeout without a quorum"
            self._require(_STEPS_DOWN, self._had_quorum == raft.ticks, text, self._name)

    def _check_stepping_down(self, raft: Raft) -> None:
        # Stepping down has reset `raft.ticks`. It takes a tick, so the clock was one tick further.
        since = self._ticks + 1 - raft.config.election_ticks
        active = [raft.id, *(id for id, tick in self._heard.items() if tick > since)]
        text = "{} stepped down, although it hadn't waited an election timeout for a quorum"
        self._require(_STEPS_DOWN, not is_quorum(raft.membership, active), text, self._name)
