"""Defines `Remark`, the type of everything that a run reports next to its verdict."""

from __future__ import annotations

from typing import Literal

from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.assumptions import Assumption
from simswarm.swarm.base.values import Value


class Remark(Value, frozen=True):
    """A statement that qualifies the verdict of a run."""

    code: str
    """The kind of the remark, such as `no-quorum`. Programs select remarks by it."""
    effect: Literal["note", "assumption", "undecided", "hint"]
    """`undecided` keeps the run from passing; the others don't change the verdict."""
    message: str
    """The text for the user. Its wording may change."""
    details: UnmetPremise | Assumption | None = None
    """The values that the message of a premise or an assumption is made of."""

    @classmethod
    def from_premise(cls, premise: UnmetPremise) -> Remark:
        """Return the remark for an unmet premise. Its code is the premise's cause."""
        return cls(premise.cause, "undecided", str(premise), premise)
