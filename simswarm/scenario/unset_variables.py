"""Describes the variables without a value in a stack, and the placeholders that replace them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from enum import Enum, auto
from typing import Any, NamedTuple

Keys = tuple[str, ...]
PLACEHOLDER_PREFIX = "unset-"
"""The start of the text that replaces an unset variable."""


class Effect(Enum):
    """The information that a stack loses with an unset variable."""

    TEXT = auto()
    """Only a name, a number or a text, for which a placeholder serves as well."""
    SETTING = auto()
    """The value of a setting, which is omitted."""
    IMAGE = auto()
    """The program that a service runs."""
    MOUNT = auto()
    """The place where a service stores its data."""
    CONSTRAINT = auto()
    """The nodes on which a service can run."""


class UnsetVariable(NamedTuple):
    """A use of a variable that has neither a value nor a default."""

    name: str
    effect: Effect
    service: str | None = None
    keys: Keys = ()
    """The path of the use below the service, without list indexes."""
    constraint: str = ""
    """With `Effect.CONSTRAINT`, the constraint with its placeholder."""


FillVariables = Callable[
    [Sequence[Mapping[str, Any]], Mapping[str, str], str | None],
    tuple[list[Mapping[str, Any]], list[UnsetVariable]],
]
"""Takes a stack's files, variables and name; returns the filled files and the replaced uses."""


def describe_empty_variables(names: Sequence[str]) -> str:
    """Return a warning that names the variables without a value, and says how to set them."""
    return (
        f"no value, so empty: {', '.join(names)}; use --env {names[0]}=…, 'env' in the scenario, "
        f"or a default: ${{{names[0]}:-…}}"
    )
