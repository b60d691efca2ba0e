"""Finds the values in which two JSON documents differ, such as two results or two scenarios."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from simswarm.printable import escape_for_single_line

MAX_SHOWN_CHANGES = 8
MAX_VALUE_LENGTH = 100


class ChangedValue(NamedTuple):
    """A value that differs between two documents; None stands for a missing value."""

    path: tuple[str, ...]
    old: object
    new: object

    def describe(self, old_source: str, new_source: str) -> str:
        """Return the path and both values, each with the name of its document."""
        old, new = _format_value(self.old), _format_value(self.new)
        return f"{'.'.join(self.path)}: {old} in {old_source}, {new} in {new_source}"


def find_changes(old: object, new: object, path: tuple[str, ...] = ()) -> Iterator[ChangedValue]:
    """Yield the leaf values that differ between two JSON documents, ignoring key order."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            yield from find_changes(old.get(key), new.get(key), (*path, str(key)))
    elif isinstance(old, list | tuple) and isinstance(new, list | tuple):
        for index, (old_item, new_item) in enumerate(zip_longest(old, new)):
            yield from find_changes(old_item, new_item, (*path, str(index)))
    elif old != new:
        yield ChangedValue(path, old, new)


def format_changes(descriptions: Sequence[str]) -> str:
    """Format the first few change descriptions as indented lines, with a count of the rest."""
    lines = list(descriptions[:MAX_SHOWN_CHANGES])
    if omitted := len(descriptions) - len(lines):
        lines.append(f"and {omitted} more")
    return "\n".join(f"  {escape_for_single_line(line)}" for line in lines)


def _format_value(value: object) -> str:
    text = "not set" if value is None else json.dumps(value, ensure_ascii=False, default=str)
    return text if len(text) <= MAX_VALUE_LENGTH else text[: MAX_VALUE_LENGTH - 1] + "…"
