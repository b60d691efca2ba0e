"""Guesses the names under which several stacks are deployed; a stack file doesn't contain it."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from simswarm.analysis.audit.inputs.stack_directory import parse_stack_file
from simswarm.docker.compose.stacks import DEFAULT_NETWORK
from simswarm.swarm.base.errors import ScenarioError

STACK_NAME = re.compile(r"[A-Za-z0-9]+([-_]+[A-Za-z0-9]+)*")
"""The stack names with which Docker accepts the names of the services."""
_GENERIC_WORDS = frozenset({"docker", "compose", "stack", "swarm", "deploy", "services"})
_MAX_LENGTH = 24
"""The limit for a guessed name. With its prefix, a service's name may have 63 characters."""


class StackArgument(NamedTuple):
    """The files of one stack, as the user specified them."""

    paths: tuple[Path, ...]
    name: str = ""
    """The stack's name, or "" if the user didn't give one."""


class NameChange(NamedTuple):
    """The different names of two versions of a stack."""

    old: str
    new: str
    is_certain: bool
    """True if the user gave both names; False if at least one is guessed."""


def choose_stack_names(stacks: Sequence[StackArgument]) -> list[str]:
    """Return a distinct name for each stack: the given one, or that of its file or directory.

    Raises:
        ScenarioError: A given name is invalid, or is used twice.
    """
    given = [stack.name for stack in stacks if stack.name]
    for name in given:
        if name == "services":  # In a scenario, it would be taken for the key of an inline stack.
            raise ScenarioError("the audit doesn't support the stack name 'services'")
        if not STACK_NAME.fullmatch(name):
            raise ScenarioError(f"'{name}' is not a stack name; use letters, digits, - and _")
        if given.count(name) > 1:
            raise ScenarioError(f"two stacks are named '{name}'; to merge files, write a.yml,b.yml")
    candidates = [[stack.name] if stack.name else _list_names(stack.paths[0]) for stack in stacks]
    names = [options[0] for options in candidates]
    for level in range(1, max(map(len, candidates), default=0)):
        names = [
            options[level] if names.count(name) > 1 and level < len(options) else name
            for name, options in zip(names, candidates, strict=True)
        ]
    for index, name in enumerate(names):
        if not stacks[index].name and name in (*names[:index], *given):
            numbered = (f"{name}-{number}" for number in count(2))
            names[index] = next(other for other in numbered if other not in names)
    return names


def read_service_keys(paths: Sequence[Path]) -> set[str]:
    """Return the services that the files of a stack define, without the stack's prefix."""
    return {key for path in paths for key in _get_section(parse_stack_file(path) or {}, "services")}


def _list_names(file: Path) -> list[str]:
    """Return the possible names of a stack, best first; the later ones resolve collisions."""
    path = Path(os.path.abspath(file))
    stem = _extract_name(path.stem)
    directories = [name for parent in path.parents if (name := _extract_name(parent.name))]
    names = [stem, *directories[:1]]
    if directories:
        names.append("-".join([directories[0], stem] if stem else directories[1::-1]))
    return [name for name in names if name] or ["stack"]


def _extract_name(text: str) -> str:
    """Return `wiki` for `docker-compose.wiki`, and "" for `docker-compose`."""
    words = [word for word in re.split("[^A-Za-z0-9_]+", text) if STACK_NAME.fullmatch(word)]
    name = "-".join(word for word in words if word.lower() not in _GENERIC_WORDS)
    return name[:_MAX_LENGTH].rstrip("-_")


def adopt_names_from_networks(stacks: Sequence[StackArgument], names: Sequence[str]) -> list[str]:
    """Rename the stacks whose real names follow from the external networks of the others.

    If a stack needs the network `traefik_public`, and only one other stack creates a network
    `public`, then that stack is deployed as `traefik`.
    """
    files = [parse_stack_file(stack.paths[0]) or {} for stack in stacks]
    networks = [_read_networks(data) for data in files]
    result = list(names)
    for wanted in dict.fromkeys(name for own in networks for name in own.external):
        if any(wanted in own.named for own in networks):
            continue
        creators = [
            (index, wanted.removesuffix(f"_{key}"))
            for index, own in enumerate(networks)
            for key in own.prefixed
            if wanted.endswith(f"_{key}") and wanted not in own.external
        ]
        if wanted.endswith(f"_{DEFAULT_NETWORK}"):  # which any stack may have
            creators = [
                (i, name) for i, name in creators if name in _get_section(files[i], "services")
            ]
        if len(creators) != 1:
            continue
        ((index, name),) = creators
        is_referenced = any(
            f"{result[index]}_{key}" in own.external
            for key in networks[index].prefixed
            for own in networks
        )
        is_free = STACK_NAME.fullmatch(name) is not None and name not in (*result, "services")
        if is_free and not (stacks[index].name or is_referenced):
            result[index] = name
    return result


class _Networks(NamedTuple):
    """The top-level networks of a stack file."""

    external: list[str]
    named: list[str]
    """The names of the networks that the stack creates without its prefix."""
    prefixed: list[str]
    """The keys of the networks that the stack creates with its prefix."""


def _read_networks(data: Mapping[str, Any]) -> _Networks:
    networks = _Networks([], [], [])
    declared = {DEFAULT_NETWORK: None, **_get_section(data, "networks")}
    for key in declared:
        settings = _get_section(declared, key)
        name = _get_section(settings, "external").get("name") or settings.get("name")
        if settings.get("external"):
            networks.external.append(str(name or key))
        elif name:
            networks.named.append(str(name))
        else:
            networks.prefixed.append(str(key))
    return networks


def _get_section(data: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    section = data.get(key)
    return section if isinstance(section, Mapping) else {}
