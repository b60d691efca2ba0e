"""Turns the arguments of an audit into stacks, and matches their older versions to them."""

from __future__ import annotations

import os
import posixpath
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple, TypeAlias

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.paths import StackPaths
from simswarm.audits.inputs.untrusted import build_file_allowlist
from simswarm.docker.compose.client import NEWEST_CLIENT, client
from simswarm.docker.compose.yaml import StackDocument
from simswarm.files.problems import ScenarioErrors
from simswarm.files.yamltext import Document
from simswarm.scenario.loading.stack_arguments import (
    NAMED_FORM,
    StackArgument,
    require_valid_names,
    split_file_list,
)
from simswarm.scenario.loading.stack_files import FOLDER
from simswarm.scenario.loading.stacks import NamespacedFiles
from simswarm.scenario.secrets_configs import Namespace
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.errors import ScenarioError

Files: TypeAlias = str | Path | Sequence[str | Path]
Stacks: TypeAlias = Files | Mapping[str, Files]
"""The stacks in a Python call: a file, files to merge, or the files by stack name."""


class NameChange(NamedTuple):
    """The different names that the user gave to two versions of a stack."""

    old: str
    new: str


class OldStacks(NamedTuple):
    """The stacks given with `--against`."""

    matched: StackPaths
    """The older versions of the current stacks; empty if there is none."""
    unmatched: Sequence[Path] = ()
    """The first file of each old stack that has no current version."""
    name_changes: Sequence[NameChange] = ()
    """The matched stacks whose two versions have different names."""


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


def select_stacks(stacks: Sequence[StackArgument], options: InputOptions) -> StackPaths:
    """Return the stacks that arguments stand for.

    A single stack is simulated without a name, unless the scenario of `--on` gives it that name.

    Raises:
        ScenarioError: A path is a directory, or a name is invalid or missing.
    """
    _require_files(stacks, options)
    require_valid_names(stacks, is_name_needed=len(stacks) > 1)
    if len(stacks) == 1 and stacks[0].name not in _list_stack_names(options.on):
        return stacks[0].paths
    # Stacks share a relative bind mount exactly if it is the same directory in the checkout.
    directories = [Path(os.path.abspath(stack.paths[0])).parent for stack in stacks]
    root = os.path.commonpath(directories)
    selected = {}
    for (paths, name), directory in zip(stacks, directories, strict=True):
        simulated = posixpath.join(FOLDER, *directory.relative_to(root).parts)
        selected[name] = NamespacedFiles(paths, Namespace(name=name, directory=simulated))
    return selected


def adopt_stack_name(stacks: Sequence[StackArgument], on: Path | None) -> Sequence[StackArgument]:
    """Give a single stack without a name the name that it has in the scenario of `--on`.

    Raises:
        ScenarioError: That scenario has several stacks.
    """
    names = _list_stack_names(on)
    if not names or len(stacks) != 1 or stacks[0].name:
        return stacks
    require_valid_names(stacks, is_name_needed=len(names) > 1)
    return [stacks[0]._replace(name=names[0])]


def _list_stack_names(scenario: Path | None) -> list[str]:
    with suppress(ScenarioErrors):  # It is reported when the scenario is loaded.
        match scenario and Document(*read_text(scenario)).data:
            case {"stack": dict(stacks)} if "services" not in stacks:
                return list(stacks)
    return []


def select_old_stacks(
    arguments: Sequence[StackArgument], current: Sequence[StackArgument], options: InputOptions
) -> OldStacks:
    """Return the older versions of the `current` stacks, with the names and directories of those.

    An empty file stands for one that didn't exist yet.

    Raises:
        ScenarioError: A path is a directory, or a name is invalid or missing.
    """
    _require_files(arguments, options)
    filled = (stack._replace(paths=_drop_empty_files(stack.paths)) for stack in arguments)
    old = [stack for stack in filled if stack.paths]
    if not old:
        return OldStacks(())
    is_single = len(arguments) == len(current) == 1
    require_valid_names(old, is_name_needed=not is_single)
    require_valid_names(current, is_name_needed=not is_single)
    older = {current[0].name: old[0]} if is_single else _match_stacks(old, current)
    unmatched = [stack.paths[0] for stack in old if stack not in older.values()]
    name_changes = [
        NameChange(stack.name, name)
        for name, stack in older.items()
        if name and stack.name and name != stack.name
    ]
    selected = select_stacks(current, options)
    if not isinstance(selected, Mapping):
        return OldStacks(older[current[0].name].paths if older else (), unmatched, name_changes)
    matched = {name: replace(selected[name], paths=stack.paths) for name, stack in older.items()}
    return OldStacks(matched, unmatched, name_changes)


def _match_stacks(
    old: Sequence[StackArgument], current: Sequence[StackArgument]
) -> dict[str, StackArgument]:
    """Return the older version of each current stack that has one.

    A stack with a new name would start with empty volumes, so it is matched by its services.
    """
    by_name = {stack.name: stack for stack in old}
    names = {stack.name for stack in current}
    spare = {stack: _read_service_keys(stack) for stack in old if stack.name not in names}
    matched = {}
    for stack in current:
        if stack.name in by_name:
            matched[stack.name] = by_name[stack.name]
        elif spare:
            services = _read_service_keys(stack)
            common = {other: len(keys & services) for other, keys in spare.items()}
            if common[closest := max(common, key=common.__getitem__)]:
                matched[stack.name] = closest
                del spare[closest]
    return matched


def _read_service_keys(stack: StackArgument) -> set[str]:
    files = (StackDocument(*read_text(path), client(NEWEST_CLIENT)).data for path in stack.paths)
    sections = (file.get("services") for file in files if isinstance(file, Mapping))
    return {key for section in sections if isinstance(section, Mapping) for key in section}


def _drop_empty_files(paths: Sequence[Path]) -> tuple[Path, ...]:
    return tuple(path for path in paths if read_text(path)[0].strip())


def _require_files(stacks: Sequence[StackArgument], options: InputOptions) -> None:
    paths = [path for stack in stacks for path in stack.paths]
    if not paths:
        raise ScenarioError("expected at least one stack file")
    if not options.allow_outside_files:  # refuse links out of the project before anything is read
        build_file_allowlist((), paths)
    if directory := next(filter(os.path.isdir, paths), None):
        raise ScenarioError(
            f"{directory} is a directory; give a stack file, or each of several as {NAMED_FORM}"
        )
