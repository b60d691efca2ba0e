"""Defines `Remark`, the type of everything that a run reports next to its verdict."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from simswarm.runner.results import schema
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.assumptions import Assumption
from simswarm.swarm.base.values import Value


class Remark(Value, frozen=True):
    """A statement that qualifies the verdict of a run."""

    code: str
    """The kind of the remark, such as `no-quorum`. Programs select remarks by it."""
    effect: Literal["note", "assumption", "undecided"]
    """`undecided` keeps the run from passing; the others don't change the verdict."""
    message: str
    """The text for the user. Its wording may change."""
    details: UnmetPremise | Assumption | None = None
    """The values that the message of a premise or an assumption is made of."""

    @classmethod
    def from_premise(cls, premise: UnmetPremise) -> Remark:
        """Return the remark for an unmet premise. Its code is the premise's cause."""
        return cls(premise.cause, "undecided", str(premise), premise)


def serialize_remarks(remarks: Sequence[Remark]) -> list[schema.Remark]:
    """Return the `remarks` of a result."""
    return [
        {"code": remark.code, "effect": remark.effect, "message": remark.message}
        for remark in remarks
    ]


def serialize_warnings(remarks: Sequence[Remark]) -> list[str]:
    """Return the `warnings` of a result."""
    return [remark.message for remark in remarks if remark.effect == "note"]


def serialize_unmet_premises(remarks: Sequence[Remark]) -> list[schema.UnmetPremise]:
    """Return the `unmet_premises` of a result."""
    return [
        {
            "name": premise.name,
            "cause": premise.cause,
            "message": premise.message,
            "event": premise.event,
            "line": premise.line,
            "may_be_intended": premise.may_be_intended,
        }
        for remark in remarks
        if isinstance(premise := remark.details, UnmetPremise)
    ]
