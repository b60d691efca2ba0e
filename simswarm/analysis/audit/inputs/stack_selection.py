"""Turns the arguments of an audit into stacks, and matches their older versions to them."""

from __future__ import annotations

import os
import posixpath
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple, TypeAlias

from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.paths import StackPaths
from simswarm.analysis.audit.inputs.stack_directory import find_stack_files, is_empty_directory
from simswarm.analysis.audit.inputs.stack_names import (
    NameChange,
    StackArgument,
    adopt_names_from_networks,
    choose_stack_names,
    read_service_keys,
)
from simswarm.analysis.audit.inputs.stray_overrides import reject_stray_overrides
from simswarm.analysis.audit.inputs.untrusted import build_file_allowlist
from simswarm.files.userfiles import real_path
from simswarm.scenario.loading.stack_files import FOLDER
from simswarm.scenario.loading.stacks import NamespacedFiles
from simswarm.scenario.secrets_configs import Namespace
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.errors import ScenarioError

Warn = Callable[[str], None]
Files: TypeAlias = str | Path | Sequence[str | Path]
Stacks: TypeAlias = Files | Mapping[str, Files]
"""The stacks in a Python call: a file or directory, files to merge, or the files by stack name."""


class OldStacks(NamedTuple):
    """The stacks given with `--against`."""

    matched: StackPaths
    """The older versions of the current stacks; empty if there is none."""
    unmatched: Sequence[Path] = ()
    """The first file of each old stack that has no current version."""
    name_changes: Sequence[NameChange] = ()
    """The matched stacks whose two versions have different names."""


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


def list_stack_arguments(stacks: Stacks) -> list[StackArgument]:
    """Convert the stacks in a Python call to arguments."""
    arguments = []
    for name, files in stacks.items() if isinstance(stacks, Mapping) else [("", stacks)]:
        if isinstance(files, str):
            paths = split_file_list(files)
        else:
            paths = (files,) if isinstance(files, Path) else tuple(map(Path, files))
        if not paths:
            raise ScenarioError("expected a stack file, but the list of files is empty")
        arguments.append(StackArgument(paths, name))
    return arguments


def select_stacks(
    arguments: Sequence[StackArgument], options: InputOptions, warn: Warn
) -> StackPaths:
    """Return the stacks that arguments stand for. A single stack is simulated without a name.

    Raises:
        ScenarioError: A file or a name is invalid, or a directory contains no stack.
    """
    stacks = _expand_directories(arguments, options, warn)
    if len(stacks) == 1:
        return stacks[0].paths
    reject_stray_overrides(stacks)
    names = adopt_names_from_networks(stacks, choose_stack_names(stacks))
    # Stacks share a relative bind mount exactly if it is the same directory in the checkout.
    directories = [Path(os.path.abspath(stack.paths[0])).parent for stack in stacks]
    root = os.path.commonpath(directories)
    selected = {}
    for name, stack, directory in zip(names, stacks, directories, strict=True):
        simulated = posixpath.join(FOLDER, *directory.relative_to(root).parts)
        selected[name] = NamespacedFiles(stack.paths, Namespace(name=name, directory=simulated))
    return selected


def select_old_stacks(
    arguments: Sequence[StackArgument],
    current: StackPaths,
    options: InputOptions,
    warn: Warn,
    given_names: Sequence[str] = (),
) -> OldStacks:
    """Return the older versions of the `current` stacks, with the names and directories of those.

    Stacks are matched by name, and the remaining ones by their position and services. An empty file
    or directory stands for one that didn't exist yet. `given_names` are the names that the user
    gave to current stacks.

    Raises:
        ScenarioError: A file or a name is invalid, or no old stack matches a current one.
    """
    filled = [
        argument for argument in arguments if not all(map(is_empty_directory, argument.paths))
    ]
    if arguments and not filled:
        return OldStacks(())
    stacks = _expand_directories(filled, options, warn)
    if not any(_drop_empty_files(stack.paths) for stack in stacks):
        return OldStacks(())
    old = dict(zip(choose_stack_names(stacks), stacks, strict=True))
    if isinstance(current, Mapping):
        files = {name: tuple(stack.paths) for name, stack in current.items()}
    else:
        only = StackArgument(tuple(current), next(iter(given_names), ""))
        files = {choose_stack_names([only])[0]: only.paths}
    # The name of a single old file, such as `old.yml`, says nothing about the stack.
    is_single_file = len(files) == len(old) == 1 and not os.path.isdir(filled[0].paths[0])
    matched = dict(zip(files, old, strict=True)) if is_single_file else _match_stacks(old, files)
    older, name_changes = {}, []
    for name in files:
        if name not in matched or not (paths := _drop_empty_files(old[matched[name]].paths)):
            continue
        older[name] = paths
        is_certain = name in given_names and bool(old[matched[name]].name)
        is_same_file = len(files) == 1 and paths[0].name == files[name][0].name
        if name != matched[name] and (is_certain or not (is_single_file or is_same_file)):
            name_changes.append(NameChange(matched[name], name, is_certain))
    unmatched = _list_unmatched(old, matched.values())
    if not isinstance(current, Mapping):
        return OldStacks(next(iter(older.values()), ()), unmatched, name_changes)
    named = {name: replace(current[name], paths=paths) for name, paths in older.items()}
    return OldStacks(named, unmatched, name_changes)


def _match_stacks(
    old: Mapping[str, StackArgument], current: Mapping[str, tuple[Path, ...]]
) -> dict[str, str]:
    """Map the names of current stacks to the names of their older versions."""
    matched = _match_by_name(old, current)
    spare = {
        name: read_service_keys(stack.paths)
        for name, stack in old.items()
        if name not in matched.values()
    }
    added = {
        name: read_service_keys(paths) for name, paths in current.items() if name not in matched
    }
    if len(spare) == len(added):
        for name, old_name in list(zip(added, spare, strict=True)):
            # A file without services is empty, or has an error that reading it will report.
            if added[name] & spare[old_name] or not spare[old_name]:
                matched[name] = old_name
                del added[name], spare[old_name]
    for name, services in added.items():
        similar = [old_name for old_name in spare if spare[old_name] & services]
        if len(similar) == 1 and sum(bool(spare[similar[0]] & own) for own in added.values()) == 1:
            matched[name] = similar[0]
    if len(old) != len(current):
        _require_match(matched, old, list(current))
    return matched


def _drop_empty_files(paths: Sequence[Path]) -> tuple[Path, ...]:
    return tuple(path for path in paths if read_text(path)[0].strip())


def _list_unmatched(old: Mapping[str, StackArgument], matched: Collection[str]) -> list[Path]:
    return [
        stack.paths[0]
        for name, stack in old.items()
        if name not in matched and _drop_empty_files(stack.paths)
    ]


def _match_by_name(
    old: Mapping[str, StackArgument], current: Mapping[str, tuple[Path, ...]]
) -> dict[str, str]:
    """Match the stacks that have the same name, or whose files have."""
    matched = {name: name for name in current if name in old}
    # A current stack may be named by the user or after a network, and its old file may not be.
    file_names = choose_stack_names([StackArgument(paths) for paths in current.values()])
    for name, file_name in zip(current, file_names, strict=True):
        if file_name in old and not old[file_name].name and file_name not in matched.values():
            matched.setdefault(name, file_name)
    return matched


def _require_match(
    matched: Collection[str], old: Collection[str], current: Collection[str]
) -> None:
    if not matched:
        raise ScenarioError(
            f"none of the older stacks ({', '.join(old)}) has the name of a current one "
            f"({', '.join(current)}); name each, as in: --against {next(iter(current))}=FILE"
        )


def _expand_directories(
    arguments: Sequence[StackArgument], options: InputOptions, warn: Warn
) -> list[StackArgument]:
    """Replace each directory by its stacks, and drop the stacks that are listed twice."""
    stacks = []
    for argument in arguments:
        first = argument.paths[0]
        if argument.paths[1:] or not os.path.isdir(first):
            stacks.append(argument)
            continue
        files = find_stack_files(first, warn, allow_outside_files=options.allow_outside_files)
        if argument.name and files[1:]:
            raise ScenarioError(f"{first} contains several stacks, so it can't be given one name")
        stacks += [StackArgument((file,), argument.name) for file in files]
    if not stacks:
        raise ScenarioError("expected at least one stack file")
    if not options.allow_outside_files:  # refuse links out of the project before anything is read
        build_file_allowlist((), [path for stack in stacks for path in stack.paths])
    unique: dict[object, StackArgument] = {}
    for stack in stacks:
        unique.setdefault((stack.name, *map(real_path, stack.paths)), stack)
    return list(unique.values())
