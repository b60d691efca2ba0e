"""Ends a run at the first violation of an invariant.

Not here: the invariants (`oracles.py`, `recovery.py`, `clients.py`).
"""

from __future__ import annotations

from typing import NoReturn

from simswarm.check.history import Operation
from simswarm.check.invariant import Invariant, Violation


class InvariantViolated(Exception):
    """An invariant is violated."""

    def __init__(self, invariant: str, message: str, wrong_answer: Operation | None = None) -> None:
        super().__init__(f"{invariant}: {message}")
        self.invariant = invariant
        self.message = message
        self.wrong_answer = wrong_answer


def violated(invariant: str, message: str) -> NoReturn:
    """Raise a violation."""
    raise InvariantViolated(invariant, message)


def raise_violation(invariant: Invariant, violation: Violation) -> None:
    """Raise a violation that an `Invariant` has found."""
    raise InvariantViolated(invariant.name, violation.message)
