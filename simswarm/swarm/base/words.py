"""Formats counts and lists of names, for messages."""

from __future__ import annotations

from collections.abc import Iterable


def plural(count: int, word: str, plural_form: str = "") -> str:
    """Format a count: `1 worker`, `3 workers`. Pass `plural_form` for an irregular plural."""
    return f"1 {word}" if count == 1 else f"{count:,} {plural_form or f'{word}s'}"


def join_names(names: Iterable[str], conjunction: str = "and") -> str:
    """Return `a`, `a and b`, or `a, b and c`. There must be at least one name."""
    *others, last = names
    return f"{', '.join(others)} {conjunction} {last}" if others else last
