"""Checks the types of the arguments of the lab's public functions."""

from __future__ import annotations

from collections.abc import Iterable
from types import UnionType
from typing import Any

from simswarm.swarm.base.errors import InvalidSpec


class LabError(InvalidSpec):
    """An error in what was passed to the lab. In a traceback, its message starts with `lab:`.

    Attributes:
        for_command_line: The message, with options in place of Python arguments.
    """

    def __init__(self, message: str, *, for_command_line: str = "") -> None:
        super().__init__(message)
        self.for_command_line = for_command_line or message

    def __str__(self) -> str:
        return f"lab: {self.message}"


def require_type(name: str, value: object, kind: type | UnionType, expected: str) -> None:
    """Raise `InvalidSpec` if the argument `name` is not a `kind`, which `expected` describes."""
    if not isinstance(value, kind):
        raise LabError(f"{name} must be {expected}, not {value!r:.200}")


def parse_cluster_sizes(name: str, sizes: object) -> list[int]:
    """Return a cluster size, or several of them, as a list.

    Raises:
        InvalidSpec: A size is not a positive integer.
    """
    listed: list[Any] = list(sizes) if isinstance(sizes, Iterable) else [sizes]
    if not all(isinstance(size, int) for size in listed):
        raise LabError(f"{name} must be a number or a list of numbers, not {sizes!r:.200}")
    if any(size < 1 for size in listed):
        raise LabError(f"a cluster needs at least one member, found {name}={sizes!r}")
    return listed
