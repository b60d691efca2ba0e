"""Finds the config, secret and env files that the old and the new version of a stack both read.

A change to such a file is invisible, although Docker refuses new content in a config or secret.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from simswarm.files.userfiles import real_path
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.scenario.model.stack import Stack


def locate_referenced_files(stack: Stack, directories: Sequence[Path]) -> dict[Path, str]:
    """Map the real path of each existing file that a stack refers to, to its path as written.

    A file is taken from the first of `directories` that has it.
    """
    located = {}
    for names in stack.content.get(LOCKED, {}).get("files", {}).values():
        for name in names:
            candidates = (directory / name for directory in directories)
            if path := next(filter(os.path.exists, candidates), None):
                located[real_path(path)] = name
    return located


def describe_shared_files(old: Iterable[Path], new: Mapping[Path, str]) -> Iterator[str]:
    """Yield the assumption that the files which both versions read haven't changed."""
    if names := dict.fromkeys(new[path] for path in old if path in new):
        yield (
            f"assumed unchanged, since both versions read the same file: {', '.join(names)}; to "
            "compare the contents, take the old version from a checkout that has its own copy "
            "(git worktree add)"
        )
