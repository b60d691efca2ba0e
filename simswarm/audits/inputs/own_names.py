"""Distinguishes a stack's own volumes, networks, secrets and configs from those with full names.

Docker calls the volume `data` of the stack `shop` `shop_data`, but a simulation deploys a single
stack without a name. A version that only makes `data` external would seem to keep the volume.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from simswarm.audits.inputs.audit_input import AuditInput, list_stack_files
from simswarm.audits.inputs.origin import is_older_format
from simswarm.docker.compose.stacks import DEFAULT_NETWORK, add_stack_prefix
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik.backends import select_traefik_labels
from simswarm.scenario.programs.traefik.settings import read_provider
from simswarm.swarm.base.json_types import JsonObject

_SECTIONS = ("volumes", "networks", "secrets", "configs")
_VERSION_WITH_NAMES = "3.5"
"""The first Compose file version in which every kind of object can have a `name`."""


class ObjectName(NamedTuple):
    """The key or the full name of an object, with the section of the stack that declares it."""

    section: str
    name: str


class NamedVersions(NamedTuple):
    """Two versions of a stack in which equal names refer to the same object."""

    old: AuditInput
    new: AuditInput
    assumed_stack_name: str | None
    """The guessed name of the stack, if the versions share an object only under that name."""


def name_own_objects(old: AuditInput, new: AuditInput) -> NamedVersions:
    """Give a full name to each object that could be confused with another, or be another."""
    declared = [*_list_objects(old), *_list_objects(new)]
    full_names = {ObjectName(key.section, name) for key, name in declared if name}
    own = [key for key, name in declared if not name]

    def is_spelled_out(key: ObjectName, stack: str) -> bool:
        return ObjectName(key.section, add_stack_prefix(stack, key.name)) in full_names

    given = new.origins[0].given_name or old.origins[0].given_name
    # A stack is usually named after its file or its directory.
    likely = (new.name, Path(new.locate_key(None).file).absolute().parent.name)
    guesses = (name for name in likely if any(is_spelled_out(key, name) for key in own))
    assumed = None if given else next(guesses, None)
    prefix = given or assumed or "STACK"
    names = {
        key: add_stack_prefix(prefix, key.name)
        for key in own
        if key in full_names or is_spelled_out(key, prefix)
    }
    return NamedVersions(_write_names(old, names), _write_names(new, names), assumed)


def name_volumes_of_renamed_stacks(
    old: AuditInput, new: AuditInput
) -> tuple[AuditInput, AuditInput]:
    """Give the own volumes of each renamed stack the full names that they have in each version."""
    for stack, change in new.renamed_stacks.items():
        old, new = _name_volumes(old, stack, change.old), _name_volumes(new, stack, change.new)
    return old, new


def name_misaddressed_networks(audit_input: AuditInput, stack_name: str) -> AuditInput:
    """Give its full name to each network that Traefik's settings prefix with another stack's name.

    A single stack is simulated without a name, so any prefix would otherwise match.
    """
    if not stack_name:
        return audit_input
    services = Services(audit_input.scenario)
    names = {}
    for wanted in _list_traefik_networks(services):
        key = services.match_network(wanted, services.stack_networks)
        if key is not None and wanted not in (key, add_stack_prefix(stack_name, key)):
            names[key] = add_stack_prefix(stack_name, key)
    if not names:
        return audit_input
    stacks = _copy_stacks_for_names(audit_input)
    data = deepcopy(audit_input.data)
    if DEFAULT_NETWORK in names:  # It need not be declared.
        for _, file in list_stack_files(stacks):
            file["networks"] = {DEFAULT_NETWORK: {}, **(file.get("networks") or {})}
    _set_names(stacks, {ObjectName("networks", key): name for key, name in names.items()})
    for name, application in audit_input.scenario.applications.items():
        written = application.resolve and application.resolve.network
        if written and (key := services.match_network(written, names)):
            data["applications"][name]["resolve"]["network"] = names[key]
    return replace(audit_input, stacks=stacks, data=data)


def _list_traefik_networks(services: Services) -> Iterator[str]:
    """Yield the network names in Traefik's settings and in the labels of its backends."""
    for service in services:
        labels = select_traefik_labels(service.spec.labels)
        for label in ("traefik.docker.network", "traefik.swarm.network"):
            if label in labels:
                yield labels[label]
        if proxies.detect_proxy_program(service) == "traefik":
            provider = read_provider(service.spec.task.container, service.configs)
            if provider.network:
                yield provider.network


def _name_volumes(audit_input: AuditInput, stack: str, prefix: str) -> AuditInput:
    if stack not in audit_input.stacks:
        return audit_input
    stacks = _copy_stacks_for_names(audit_input)
    # Read the files, because among several stacks every loaded volume already has a full name.
    volumes = [
        (key, settings or {})
        for _, file in list_stack_files({stack: stacks[stack]})
        for key, settings in (file.get("volumes") or {}).items()
    ]
    named = {key for key, settings in volumes if settings.get("name") or settings.get("external")}
    names = {
        ObjectName("volumes", key): add_stack_prefix(prefix, key)
        for key, _ in volumes
        if key not in named
    }
    _set_names({stack: stacks[stack]}, names)
    return replace(audit_input, stacks=stacks)


def _list_objects(audit_input: AuditInput) -> Iterator[tuple[ObjectName, str]]:
    """Yield the key of each declared object with its full name, which is empty if it has none."""
    for stack in audit_input.scenario.stack:
        for section in _SECTIONS:
            for key, item in getattr(stack.config, section):
                yield ObjectName(section, key), item.name


def _write_names(audit_input: AuditInput, names: dict[ObjectName, str]) -> AuditInput:
    unnamed = [key for key, name in _list_objects(audit_input) if key in names and not name]
    if not unnamed:
        return audit_input
    stacks = _copy_stacks_for_names(audit_input)
    _set_names(stacks, {key: names[key] for key in unnamed})
    return replace(audit_input, stacks=stacks)


def _copy_stacks_for_names(audit_input: AuditInput) -> dict[str, JsonObject]:
    """Return a copy of the stacks, in a Compose file version that allows names."""
    stacks = deepcopy(dict(audit_input.stacks))
    for stack in audit_input.scenario.stack:
        if is_older_format(stack.config.version, _VERSION_WITH_NAMES):
            for _, file in list_stack_files({stack.name: stacks[stack.name]}):
                file["version"] = _VERSION_WITH_NAMES
    return stacks


def _set_names(stacks: Mapping[str, JsonObject], names: Mapping[ObjectName, str]) -> None:
    for _, file in list_stack_files(stacks):
        for key, name in names.items():
            objects = file.get(key.section) or {}
            if key.name in objects:
                objects[key.name] = {**(objects[key.name] or {}), "name": name}
