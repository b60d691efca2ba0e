"""Counts the checks of a hunt, and ends it at the first violation of an invariant.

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


class Checks:
    """Some invariants, and the number of times that each was checked."""

    def __init__(self, *invariants: str) -> None:
        self.counts = dict.fromkeys(invariants, 0)

    def count(self, *invariants: str) -> None:
        """Count one check of each of these invariants."""
        for invariant in invariants:
            self.counts[invariant] += 1

    def require(self, invariant: str, holds: bool, message: str, *values: object) -> None:
        """Count one check. `message` has a `{}` for each value.

        Raises:
            InvariantViolated: the invariant doesn't hold.
        """
        self.counts[invariant] += 1
        if not holds:
            raise InvariantViolated(invariant, message.format(*values))


def violated(invariant: str, message: str) -> NoReturn:
    """Raise a violation."""
    raise InvariantViolated(invariant, message)


def raise_violation(invariant: Invariant, violation: Violation) -> None:
    """Raise a violation that an `Invariant` has found."""
    raise InvariantViolated(invariant.name, violation.message)
