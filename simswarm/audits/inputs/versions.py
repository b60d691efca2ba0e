"""Reads the stacks that the arguments of an audit stand for, and their older versions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.own_names import name_misaddressed_networks
from simswarm.audits.inputs.paths import StackPaths, build_search_paths, list_files
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.inputs.shared_files import (
    describe_shared_files,
    locate_referenced_files,
)
from simswarm.audits.inputs.stack_selection import (
    OldStacks,
    adopt_stack_name,
    select_old_stacks,
    select_stacks,
)
from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.quoting import format_path
from simswarm.scenario.loading.stack_arguments import StackArgument
from simswarm.scenario.text.files import SearchPaths
from simswarm.swarm.base.errors import ScenarioError

_WAY_OUT = "to audit only the new version, omit --against"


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
) -> Versions:
    """Read the current stacks and, unless `against` is None, their older versions.

    Raises:
        ScenarioError: A file or a name is invalid, or a file is outside the project.
    """
    arguments = adopt_stack_name(arguments, options.on)
    stacks = select_stacks(arguments, options)
    files = list_files(stacks)
    old = None
    current = _add_given_name(read_audit_input(stacks, options), arguments)
    current = _add_task_hosts(current, options, current.origins[0].given_name)
    current = name_misaddressed_networks(current, current.origins[0].given_name)
    if against is not None:
        with _attribute_errors_to_old_version():
            older = select_old_stacks(against, arguments, options)
        renamed = {
            change.new if isinstance(stacks, Mapping) else "": change
            for change in older.name_changes
        }
        scope = list(_describe_scope(older, stacks))
        current = replace(
            current, is_comparison=True, comparison_scope=scope, renamed_stacks=renamed
        )
        if older.matched:
            with _attribute_errors_to_old_version():
                old = _add_given_name(read_audit_input(older.matched, options, stacks), against)
            name = old.origins[0].given_name or current.origins[0].given_name
            old = name_misaddressed_networks(_add_task_hosts(old, options, name), name)
            old_files = _locate_files(old, build_search_paths(older.matched, stacks))
            shared = describe_shared_files(old_files, _locate_files(current, {}))
            compared = tuple(map(format_path, list_files(older.matched)))
            current = replace(current, compared_files=compared, comparison_scope=[*scope, *shared])
    return Versions(current, old, files)


def _locate_files(audit_input: AuditInput, search_paths: SearchPaths) -> dict[Path, str]:
    """Return the config, secret and env files of all stacks, as `locate_referenced_files` does."""
    located: dict[Path, str] = {}
    for stack, origin in zip(audit_input.scenario.stack, audit_input.origins, strict=True):
        first = Path(origin.files[0])
        located |= locate_referenced_files(stack, search_paths.get(first, [first.parent]))
    return located


def _add_given_name(audit_input: AuditInput, arguments: Sequence[StackArgument]) -> AuditInput:
    """Record the name in `NAME=FILE` for a single stack, which is simulated without a name."""
    origin, *others = audit_input.origins
    names = {argument.name for argument in arguments}
    if others or origin.name or len(names) != 1:
        return audit_input
    return replace(audit_input, origins=[replace(origin, given_name=names.pop())])


def _add_task_hosts(audit_input: AuditInput, options: InputOptions, given_name: str) -> AuditInput:
    """Record where the tasks run. If a single stack has a given name, only its services count."""
    prefix = f"{given_name}_" if given_name else ""
    hosts = {
        name.removeprefix(prefix): host
        for name, host in options.task_hosts.items()
        if name.startswith(prefix)
    }
    return replace(audit_input, task_hosts=hosts)


@contextmanager
def _attribute_errors_to_old_version() -> Iterator[None]:
    """Make errors say that they concern the old version, which the user may be unable to edit."""

    def attribute(problem: Problem) -> Problem:
        if not problem.is_error:
            return problem
        hint = "; ".join(filter(None, (problem.hint, _WAY_OUT)))
        return problem._replace(message=f"in the old version: {problem.message}", hint=hint)

    try:
        yield
    except ScenarioErrors as errors:
        raise ScenarioErrors(map(attribute, errors.problems)) from None
    except ScenarioError as error:
        raise ScenarioError(f"in the old version: {error.message}; {_WAY_OUT}") from None


def _describe_scope(old: OldStacks, current: StackPaths) -> Iterator[str]:
    if not old.matched:
        yield "no older version: all findings are new"
    elif isinstance(current, Mapping) and isinstance(old.matched, Mapping):
        added = [name for name in current if name not in old.matched]
        yield from (f"no older version of {name}: all its findings are new" for name in added)
    for change in old.name_changes:
        yield f"assumed: the stack {change.old} is removed before {change.new} is deployed"
    if old.unmatched:
        files = ", ".join(map(str, old.unmatched))
        yield f"old stacks without a new version, so not audited: {files}"
