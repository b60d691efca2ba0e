"""Reads the stacks that the arguments of an audit stand for, and their older versions."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from simswarm.analysis.audit.inputs.audit_input import AuditInput
from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.paths import StackPaths, list_files
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.analysis.audit.inputs.stack_directory import list_yaml_files
from simswarm.analysis.audit.inputs.stack_names import StackArgument
from simswarm.analysis.audit.inputs.stack_selection import (
    OldStacks,
    Warn,
    select_old_stacks,
    select_stacks,
)
from simswarm.files.userfiles import real_path


class Versions(NamedTuple):
    """The versions of the stacks in one audit."""

    current: AuditInput
    old: AuditInput | None
    """The older version, or None if there is none to compare with."""
    files: list[Path]
    """The files of the current version."""


def read_versions(
    arguments: Sequence[StackArgument],
    against: Sequence[StackArgument] | None,
    options: InputOptions,
    warn: Warn,
) -> Versions:
    """Read the current stacks and, unless `against` is None, their older versions.

    Raises:
        ScenarioError: A file or a name is invalid, or a file is outside the project.
    """
    stacks = select_stacks(arguments, options, warn)
    files, old = list_files(stacks), None
    current = read_audit_input(stacks, options)
    current = replace(current, skipped_files=_list_skipped_files(arguments, files))
    if against is not None:
        older = select_old_stacks(against, stacks, options, warn)
        current = replace(current, comparison_scope=list(_describe_scope(older, stacks)))
        if older.matched:
            old = read_audit_input(older.matched, options, stacks)
    return Versions(current, old, files)


def _list_skipped_files(arguments: Sequence[StackArgument], audited: Sequence[Path]) -> list[str]:
    directories = [argument.paths[0] for argument in arguments if os.path.isdir(argument.paths[0])]
    known = set(map(real_path, audited))
    files = (
        file for directory in dict.fromkeys(directories) for file in list_yaml_files(directory)
    )
    return [str(file) for file in files if real_path(file) not in known]


def _describe_scope(old: OldStacks, current: StackPaths) -> Iterator[str]:
    if not old.matched:
        yield "no older version: all findings are new"
    else:
        files = ", ".join(map(str, list_files(old.matched)))
        yield f"compared with {files}: only new findings fail"
        if isinstance(current, Mapping) and isinstance(old.matched, Mapping):
            added = [name for name in current if name not in old.matched]
            yield from (f"no older version of {name}: all its findings are new" for name in added)
    if old.unmatched:
        files = ", ".join(map(str, old.unmatched))
        yield f"old stacks without a new version, so not audited: {files}"
