"""Describes the stacks that a command is given as `[NAME=]FILE[,FILE...]`."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from simswarm.swarm.base.errors import ScenarioError

STACK_NAME = re.compile(r"[A-Za-z0-9]+([-_]+[A-Za-z0-9]+)*")
"""The stack names with which Docker accepts the names of the services."""
NAMED_FORM = "NAME=FILE, as in: wiki=wiki.yml forum=forum.yml"


class StackArgument(NamedTuple):
    """The files of one stack, as the user specified them."""

    paths: tuple[Path, ...]
    name: str = ""
    """The stack's name, or "" if the user didn't give one."""


def split_file_list(text: str) -> tuple[Path, ...]:
    """Split `a.yml,b.yml` into its files, as Docker does for the value of `-c`.

    Raises:
        ScenarioError: A file name is empty.
    """
    if os.path.exists(text):
        return (Path(text),)
    names = text.split(",")
    if not all(name.strip() for name in names):
        raise ScenarioError(
            f"'{text}' contains an empty file name; to merge files, join them with a comma and "
            "no space: a.yml,b.yml"
        )
    return tuple(map(Path, names))


def require_valid_names(stacks: Sequence[StackArgument], *, is_name_needed: bool) -> None:
    """Raise `ScenarioError` if the name of a stack is invalid, repeated, or needed but missing."""
    names = [stack.name for stack in stacks]
    for paths, name in stacks:
        if not name and is_name_needed:
            raise ScenarioError(
                f"{paths[0]} needs a stack name, since there are several stacks; write "
                f"{NAMED_FORM}. To merge files into one stack, join them with a comma: a.yml,b.yml"
            )
        if name == "services":  # In a scenario, it would be taken for the key of an inline stack.
            raise ScenarioError("simswarm doesn't support the stack name 'services'")
        if name and not STACK_NAME.fullmatch(name):
            raise ScenarioError(f"'{name}' is not a stack name; use letters, digits, - and _")
        if name and names.count(name) > 1:
            raise ScenarioError(f"two stacks are named '{name}'; to merge files, write a.yml,b.yml")
