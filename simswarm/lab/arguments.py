"""Checks the types of the arguments of the lab's public functions."""

from __future__ import annotations

from collections.abc import Iterable
from types import UnionType
from typing import Any

from simswarm.swarm.base.errors import InvalidSpec


def require_type(name: str, value: object, kind: type | UnionType, expected: str) -> None:
    """Raise `InvalidSpec` if the argument `name` is not a `kind`, which `expected` describes."""
    if not isinstance(value, kind):
        raise InvalidSpec(f"lab: {name} must be {expected}, not {value!r:.200}")


def parse_cluster_sizes(name: str, sizes: object) -> list[int]:
    """Return a cluster size, or several of them, as a list.

    Raises:
        InvalidSpec: A size is not a positive integer.
    """
    listed: list[Any] = list(sizes) if isinstance(sizes, Iterable) else [sizes]
    if not all(isinstance(size, int) for size in listed):
        raise InvalidSpec(f"lab: {name} must be a number or a list of numbers, not {sizes!r:.200}")
    if any(size < 1 for size in listed):
        raise InvalidSpec(f"lab: a cluster needs at least one member, found {name}={sizes!r}")
    return listed
