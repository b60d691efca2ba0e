"""A rule of the protocol, and the steps to which it applies."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, TypeAlias

from simswarm.hunt.raft.steps.step import Step
from simswarm.swarm.base.values import Value

Check: TypeAlias = Callable[[Step[Any]], str | None]
"""Returns what the member did wrong, as a sentence without its subject, or None."""


class Occasion(Value, frozen=True):
    """The facts about a step that decide which rules apply to it."""

    input: type
    is_leading: bool
    """True if the member leads the term in which the step ends, or did so when the step began."""
    is_campaign: bool
    is_transition: bool
    """True if the term, the vote, the role or the leader has changed."""
    sent: tuple[type, ...]


class Rule(Value, frozen=True):
    """A named check, with the conditions that `rule` describes."""

    name: str
    check: Check
    inputs: Collection[type]
    sends: Collection[type]
    leading: bool | None
    campaign: bool | None
    transition: bool

    def applies_to(self, occasion: Occasion) -> bool:
        """Return True if a step meets all of the rule's conditions."""
        return (
            (not self.inputs or occasion.input in self.inputs)
            and (not self.sends or any(kind in self.sends for kind in occasion.sent))
            and self.leading in (None, occasion.is_leading)
            and self.campaign in (None, occasion.is_campaign)
            and (occasion.is_transition or not self.transition)
        )


def rule(
    name: str,
    *inputs: type,
    sends: Collection[type] = (),
    leading: bool | None = None,
    campaign: bool | None = None,
    transition: bool = False,
) -> Callable[[Check], Rule]:
    """Turn a check into a rule. Without conditions, it applies to every step.

    Args:
        name: The name under which a violation is reported.
        inputs: Apply it only to steps with one of these inputs.
        sends: Apply it only to steps that send one of these messages.
        leading: Apply it only to the steps of leaders, or only to those of other members.
        campaign: Apply it only to steps that start an election or a pre-vote, or only to others.
        transition: Apply it only to steps that change the term, the vote, the role or the leader.
    """
    return lambda check: Rule(name, check, inputs, sends, leading, campaign, transition)
