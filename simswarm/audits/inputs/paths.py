"""The files that an audit reads: those of one stack, or those of several stacks on one swarm."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TypeAlias

from simswarm.quoting import format_path
from simswarm.scenario.loading.stacks import NamespacedFiles
from simswarm.scenario.text.files import SearchPaths

StackPaths: TypeAlias = Sequence[Path] | Mapping[str, NamespacedFiles]
"""Like the key `stack` of a scenario: files that are merged, or several stacks by name."""


def list_files(stacks: StackPaths) -> list[Path]:
    """Return the files of all stacks."""
    if isinstance(stacks, Mapping):
        return [path for files in stacks.values() for path in files.paths]
    return list(stacks)


def list_first_files(stacks: StackPaths) -> list[Path]:
    """Return the first file of each stack, to which the paths in all its files are relative."""
    if isinstance(stacks, Mapping):
        return [files.paths[0] for files in stacks.values()]
    return list(stacks[:1])


def build_search_paths(old: StackPaths, current: StackPaths) -> SearchPaths:
    """Return the directories in which older stack files find the files that they refer to.

    An older file with the name of the current one is taken to be part of another checkout, whose
    files come first. Any other is a lone copy, so its paths are relative to the current file.
    """
    if isinstance(old, Mapping) and isinstance(current, Mapping):
        current = {name: current[name] for name in old}
    return {
        before: [before.parent, now.parent] if before.name == now.name else [now.parent]
        for before, now in zip(list_first_files(old), list_first_files(current), strict=False)
    }


def make_absolute(stacks: StackPaths) -> StackPaths:
    """Return the same stacks with absolute paths."""
    if isinstance(stacks, Mapping):
        return {
            name: replace(files, paths=tuple(path.absolute() for path in files.paths))
            for name, files in stacks.items()
        }
    return [path.absolute() for path in stacks]


def build_stack_setting(stacks: StackPaths) -> list[str] | dict[str, NamespacedFiles]:
    """Return the value for the key `stack` of a scenario."""
    return dict(stacks) if isinstance(stacks, Mapping) else [format_path(path) for path in stacks]
