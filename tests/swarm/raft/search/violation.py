"""The way in which a law is stated, and its violation is reported."""

from __future__ import annotations


class Violation(Exception):
    """A violation of the law that the message states."""


def require(holds: bool, law: str) -> None:
    """Raise `Violation` unless the law holds."""
    if not holds:
        raise Violation(law)
