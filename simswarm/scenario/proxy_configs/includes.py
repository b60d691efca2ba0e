"""Puts included files in the place of the lines that include them, because scopes span files."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

_MAX_LINES = 200_000
"""The limit for a whole configuration, whose files can include each other many times."""
MAX_DEPTH = 50
"""The limit for nested includes, and for nested blocks."""


class ConfigFile(NamedTuple):
    """A file of a proxy's configuration."""

    path: str
    text: str
    includes: Mapping[str, Sequence[str]] = {}
    """The paths of the files that it includes, by the pattern that it uses for them."""


class Line(NamedTuple):
    """A statement, or the beginning or end of a block."""

    words: Sequence[str]
    path: str
    included: Sequence[str] = ()
    """The names of the parts that follow it."""


def inline_includes(
    parts: Mapping[str, Sequence[Line]], files: Sequence[ConfigFile]
) -> list[Line] | None:
    """Return the lines of a whole configuration, or None if it is too large.

    Args:
        parts: The lines of each file by its path, and those of any snippets by their names.
        files: The files. One that another includes counts only where it is included.
    """
    lines: list[Line] = []
    visited = set()
    steps_left = _MAX_LINES

    def visit(name: str, chain: tuple[str, ...]) -> bool:
        nonlocal steps_left
        steps_left -= 1
        if name in chain:
            return True
        steps_left -= len(parts.get(name, ()))
        if steps_left < 0 or len(chain) > MAX_DEPTH:
            return False
        visited.add(name)
        for line in parts.get(name, ()):
            lines.append(line)
            if not all(visit(other, (*chain, name)) for other in line.included):
                return False
        return True

    nested = {path for file in files for paths in file.includes.values() for path in paths}
    for file in sorted(files, key=lambda file: file.path in nested):
        if file.path not in visited and not visit(file.path, ()):
            return None
    return lines
