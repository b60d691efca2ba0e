"""Immutable records that can be hashed, compared and encoded.

Messages, effects and store objects are all `Value`s. They encode as arrays (`array_like`), so
that the bytes don't contain field names. New fields must be added at the end, with a default.

Creating one is about ten times faster than creating a frozen dataclass with slots.

The tag registry and the codec are in `wire/codec.py`.
"""

from __future__ import annotations

from typing import Any, TypeVar

import msgspec

ValueT = TypeVar("ValueT", bound="Value")

Labels = tuple[tuple[str, str], ...]
"""Pairs of key and value, sorted by key. Messages contain no dicts."""


class Value(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class of immutable records. Copying one returns the value itself."""

    def __copy__(self: ValueT) -> ValueT:
        return self

    def __deepcopy__(self: ValueT, memo: dict[int, Any]) -> ValueT:
        return self


replace = msgspec.structs.replace
"""`replace(value, field=new)` returns a copy of a value with some fields changed."""


def labels(pairs: dict[str, str]) -> Labels:
    """Convert a dict to labels: pairs sorted by key."""
    return tuple(sorted(pairs.items()))


def label(pairs: Labels, key: str) -> str | None:
    """Return the value of a label, or None if there is no such label."""
    for name, value in pairs:
        if name == key:
            return value
    return None


def select_by_prefix(pairs: Labels, prefix: str) -> dict[str, str]:
    """Return the pairs whose keys start with `prefix`, and remove that prefix from the keys."""
    return {key.removeprefix(prefix): value for key, value in pairs if key.startswith(prefix)}
