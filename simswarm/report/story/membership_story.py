"""Adds the membership changes of a managers-only run to the story, with the number of voters.

Unlike a swarm's Raft group, such a group has learners and joint configurations. Voters are counted
in the newest configuration; while it is joint, the old voters still vote as well.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.consensus import MembershipAction, RaftMembershipChanged
from simswarm.swarm.base.words import plural

SetText = Callable[[str], None]


class MembershipNarrator:
    """Converts the `raft.member` records of a managers-only run to story lines."""

    def __init__(self, scenario: Scenario, add_line: Callable[[Instant], SetText]) -> None:
        """Store the callback `add_line`, which adds a line and returns a setter for its text."""
        self._add_line = add_line
        self._requests = [event.raft for event in scenario.events if event.raft is not None]
        self._votes: dict[str, bool | None] = {}
        """Member → whether it is a voter, or None if that is unknown."""
        self._changed_at: Instant = -1
        self._lines: list[tuple[SetText, str]] = []
        """The lines about the latest change, which may affect several members."""

    @property
    def voters(self) -> list[str]:
        """The voters of the newest configuration; empty if any member's status is unknown."""
        if None in self._votes.values():
            return []
        return [member for member, is_voter in self._votes.items() if is_voter]

    def on_record(self, record: RaftMembershipChanged) -> None:
        """Add a line for a member whose status has changed."""
        subject = record.subject
        if record.action == "add" and record.node == subject:
            # Initial members announce themselves, again if they restart with an empty log.
            if record.t_ns == 0:
                self._votes[subject] = True
            return
        before = dict(self._votes)
        change = self._apply_change(subject, record.action)
        if self._votes == before:  # A new leader may report its predecessor's last change again.
            return
        if record.t_ns != self._changed_at:
            self._changed_at = record.t_ns
            self._lines = []
        self._lines.append((self._add_line(record.t_ns), f"{subject} {change}"))
        votes = list(self._votes.values())
        count = "" if None in votes else f": {plural(votes.count(True), 'voter')}"
        for set_text, text in self._lines:
            set_text(text + count)

    def _apply_change(self, member: str, action: MembershipAction) -> str:
        """Update the status of a member, and describe the change."""
        match action:
            case "add":
                votes = self._votes.setdefault(member, self._joins_as_voter(member))
                role = {True: " as a voter", False: " as a learner", None: ""}[votes]
                return f"joins the Raft group{role}"
            case "promote":
                self._votes[member] = True
                return "is promoted"
            case "demote":
                self._votes[member] = False
                return "has no vote in the new configuration"
            case "remove":
                self._votes.pop(member, None)
                return "leaves the Raft group"

    def _joins_as_voter(self, member: str) -> bool | None:
        """Return whether a new member is a voter, or None if the scenario asks for both roles.

        The trace records the addition of a voter and of a learner in the same way.
        """
        roles = {
            request.do != "learn"
            for request in self._requests
            if request.by == member
            or (request.do in ("add", "learn") and Named(member) in request.target)
        }
        return roles.pop() if len(roles) == 1 else None
