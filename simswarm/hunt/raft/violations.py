"""Counts the invariant checks of a fuzzing run, and raises an exception at the first violation.

The invariants are checked in `oracles.py`, `recovery.py` and `clients.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NoReturn

from simswarm.check.history import Operation
from simswarm.check.invariant import Invariant, Violation
from simswarm.report.padding import omit_padding


class InvariantViolated(Exception):
    """Raised to end a fuzzing run when an invariant is violated."""

    def __init__(
        self,
        invariant: str,
        message: str,
        wrong_response: Operation | None = None,
        *,
        cause: str = "",
        entry: int | None = None,
        values: Iterable[object] = (),
        assertion: AssertionError | None = None,
    ) -> None:
        self.invariant = invariant
        self.message = omit_padding(message)
        super().__init__(f"{invariant}: {self.message}")
        self.wrong_response = wrong_response
        self.cause = cause
        self.entry = entry
        self.assertion = assertion
        self.values = tuple(
            omit_padding(value) for value in values if isinstance(value, str) and value
        )


class Checks:
    """Counts how often each of a set of invariants was checked, and raises on violations."""

    def __init__(self, *invariants: str) -> None:
        self.counts = dict.fromkeys(invariants, 0)

    def count(self, *invariants: str) -> None:
        """Increment the check counter of each of the named invariants."""
        for invariant in invariants:
            self.counts[invariant] += 1

    def require(
        self,
        invariant: str,
        holds: bool,
        message: str,
        *arguments: object,
        entry: int | None = None,
        values: Iterable[object] = (),
    ) -> None:
        """Count a check of an invariant, and raise if it failed.

        `message` is a format string with a `{}` for each of the `arguments`. `entry` and
        `values` are the log index and the register values that the check concerns.

        Raises:
            InvariantViolated: `holds` is False.
        """
        self.counts[invariant] += 1
        if not holds:
            raise InvariantViolated(
                invariant, message.format(*arguments), entry=entry, values=values
            )


def violated(invariant: str, message: str, entry: int | None = None) -> NoReturn:
    """Raise `InvariantViolated` for the named invariant."""
    raise InvariantViolated(invariant, message, entry=entry)


def raise_violation(invariant: Invariant, violation: Violation) -> None:
    """Raise `InvariantViolated` for a violation that an invariant checker has reported."""
    raise InvariantViolated(invariant.name, violation.message, entry=violation.entry)
