"""Format counts with singular or plural nouns, for messages."""

from __future__ import annotations


def plural(count: int, word: str, plural_form: str = "") -> str:
    """Format a count: `1 worker`, `3 workers`. Pass `plural_form` for an irregular plural."""
    return f"1 {word}" if count == 1 else f"{count:,} {plural_form or f'{word}s'}"
