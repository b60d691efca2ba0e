"""Relates the services of an audit to the stack files that define them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

from simswarm.files.problems import Place
from simswarm.scenario.loading.option_mask import mask_excerpts
from simswarm.scenario.loading.stack_files import LoadedStack, Source, count_existing_path_keys
from simswarm.scenario.model.stack import Stack

ValueT = TypeVar("ValueT")
OVERRIDE_HEADER = "Written by simswarm audit: the fixes for"
"""The beginning of the first comment in a generated override file."""


@dataclass(frozen=True)
class StackOrigin:
    """One stack of an audit, as the user wrote it."""

    name: str
    """The stack name that prefixes its services, or "" if they have the names in its files."""
    sources: Sequence[Source]
    keys: Mapping[str, str]
    """The key of each service in the files, by the service's name in the audit."""
    version: str | None
    """The `version` of its first file, as written."""
    loaded_version: str
    """The format in which Docker reads its files, such as `3.13` for `version: "3"`."""
    variables: frozenset[str]
    """The names of the variables that its files use."""
    given_name: str = ""
    """The name that the user gave to a single stack. Unlike `name`, it prefixes no service."""

    @property
    def deployed_name(self) -> str:
        """The stack's name in a Docker command, or a placeholder if it is unknown."""
        return self.name or self.given_name or "STACK"

    @property
    def missing_prefix(self) -> str:
        """The prefix that a service has in a Docker command, but not in the audit."""
        return "" if self.name else f"{self.deployed_name}_"

    @property
    def files(self) -> list[str]:
        """The paths of its files, in the order in which they are merged."""
        return list(dict.fromkeys(source.document.file for source in self.sources))

    def select(self, by_service: Mapping[str, ValueT]) -> dict[str, ValueT]:
        """Return the entries for the services of this stack, under their keys in its files."""
        return {self.keys[name]: value for name, value in by_service.items() if name in self.keys}

    def locate_key(self, service: str | None, *keys: str) -> Place:
        """Return the source location of a service's key, or of the service if the key is absent."""
        path = ("services", *([self.keys.get(service, service)] if service else []), *keys)
        # Of the files that have the whole path the last one counts, but it only adds to a service.
        ordered = self.sources[::-1] if keys else self.sources
        if keys[-1:] == ("labels",):
            # Labels are merged, and the one that a generated override adds has been tested.
            ordered = sorted(ordered, key=lambda own: OVERRIDE_HEADER in own.document.first_line)
        source = max(
            ordered,
            key=lambda candidate: count_existing_path_keys(
                candidate.document.data, (*candidate.base, *path)
            ),
        )
        full_path = (*source.base, *path)
        if keys and count_existing_path_keys(source.document.data, full_path) < len(full_path):
            return self.locate_key(service)
        return source.document.place(full_path, key=True)

    def read_line(self, place: Place) -> tuple[tuple[int, str], ...]:
        """Return the number and the text of the line at a place, unless it is in another file."""
        for document in (source.document for source in self.sources):
            if document.file == place.file:
                return mask_excerpts([document.problem("", "", place)], [document])[0].excerpt[-1:]
        return ()

    def locate_item(self, service: str, keys: Sequence[str], item: str) -> Place:
        """Return the source location of an item in a service's list, or else of the list."""
        for source in self.sources:
            path = (*source.base, "services", self.keys[service], *keys)
            items = source.document.data
            for key in path:
                items = items.get(key) if isinstance(items, Mapping) else None
            if isinstance(items, list) and item in items:
                return source.document.place((*path, items.index(item)))
        return self.locate_key(service, *keys)


def build_stack_origin(stack: Stack, loaded: LoadedStack) -> StackOrigin:
    """Return the origin of one of a scenario's initial stacks."""
    written = stack.content.get("version")
    return StackOrigin(
        name="" if loaded.namespace is None else loaded.namespace.name,
        sources=loaded.sources,
        keys={spec.name: spec.name.removeprefix(loaded.prefix) for spec in stack.services},
        version=None if written is None else str(written),
        loaded_version=stack.config.version,
        variables=stack.variables,
    )


def find_origin(origins: Sequence[StackOrigin], service: str | None) -> StackOrigin:
    """Return the stack of a service, or the first stack for a finding about the swarm itself."""
    return next((origin for origin in origins if service in origin.keys), origins[0])


def is_older_format(loaded_version: str, needed: str | None) -> bool:
    """Return True if the format `3.N` that the loader has chosen is older than `needed`, if any."""
    if needed is None:
        return False
    return int(loaded_version.removeprefix("3.")) < int(needed.removeprefix("3."))
