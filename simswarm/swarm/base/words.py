"""Put counts into words, for messages."""

from __future__ import annotations


def plural(count: int, word: str, several: str = "") -> str:
    """Format a count: `1 worker`, `3 workers`. `several`: the plural, unless it just adds an s."""
    return f"1 {word}" if count == 1 else f"{count:,} {several or f'{word}s'}"
