"""Finds the addresses in a stack that are empty only because a variable has no value.

    DATABASE_URL: ${DATABASE_URL}        command: serve --redis redis://${CACHE}:6379

Each such variable is replaced by a marker, and `host_names.py` tells whether that is then a host.
The service probably makes a call that the stack doesn't show.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.docker.compose.variables import (
    find_variable_uses,
    interpolate,
    list_unset_variables,
    replace_unset_variables,
)
from simswarm.scenario.host_names import (
    find_host_mentions,
    is_address_key,
    is_needless_key,
    normalize_key,
)
from simswarm.swarm.model.networks import extract_service_name
from simswarm.swarm.model.specs import ContainerSpec

_MARKER = re.compile("unset[0-9]+marker")
_NO_CALLEE_KEY = re.compile(
    r"^HOST(_?NAME)?$|DOMAIN|FQDN|(^|_)(PORT|PATH|DIR|FILE|KEY|PREFIX|SCHEME|PROTO(COL)?|TIMEOUT)$"
)
"""Variables with the service's own public name, or with another part of an address."""


class EmptyAddress(NamedTuple):
    """A setting of a service that lacks its host."""

    place: str
    """The name of the container's variable, or `command`."""
    variable: str
    """The variable that has no value."""


class Values(NamedTuple):
    """The variables with which a stack or an env file is read."""

    known: Mapping[str, str]
    lacking: Mapping[str, str]
    """Maps each of `known` that is empty or has no host to the unset variable that caused it."""


def find_empty_addresses(
    contents: Sequence[Mapping[str, Any]], values: Values
) -> dict[str, tuple[EmptyAddress, ...]]:
    """Return the empty addresses of each service that has any, in the valid files of a stack."""
    variables: dict[str, dict[str, str]] = {}
    commands: dict[str, dict[str, str]] = {}
    for content in contents:
        for name, service in _list_services(content):
            variables.setdefault(name, {}).update(_read_environment(service, values))
            commands.setdefault(name, {}).update(_read_commands(service))
    found = {
        name: _find_in_container(variables[name], [*commands[name].values()], values, variables)
        for name in variables
    }
    return {name: addresses for name, addresses in found.items() if addresses}


def find_lacking_host(name: str, template: str, values: Values) -> str | None:
    """Return the unset variable for lack of which a line of an env file has no host, if any."""
    addresses = _find_in_container({name: template}, (), values, ())
    return addresses[0].variable if addresses else None


def _list_services(content: Mapping[str, Any]) -> list[tuple[str, Mapping[str, Any]]]:
    """Return the services of a file, except where an unset variable stands for a whole section."""
    services = content.get("services")
    entries = services.items() if isinstance(services, Mapping) else ()
    return [(name, service) for name, service in entries if isinstance(service, Mapping)]


def _read_environment(service: Mapping[str, Any], values: Values) -> Iterator[tuple[str, str]]:
    """Yield the name and the uninterpolated value of each of a service's variables."""
    written = service.get("environment") or {}
    if not isinstance(written, Mapping):
        entries = (str(entry).partition("=") for entry in written)
        written = {name: value if has_value else None for name, has_value, value in entries}
    for name, value in written.items():
        is_valid = re.fullmatch(r"[A-Za-z_]\w*", str(name), re.ASCII) is not None
        # Docker takes the value of an empty variable from the variable of the same name.
        text = replace_unset_variables(str(value), values.known, lambda _: "")
        is_filled = not interpolate(text, values.known) and name in values.known
        if is_valid and (value is None or is_filled):
            yield name, f"${{{name}}}"
        elif value is not None:
            yield str(name), str(value)


def _read_commands(service: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key in ("entrypoint", "command"):
        if written := service.get(key):
            yield key, written if isinstance(written, str) else " ".join(map(str, written))


def _find_in_container(
    variables: Mapping[str, str], command: Sequence[str], values: Values, services: Collection[str]
) -> tuple[EmptyAddress, ...]:
    """Return the empty addresses in uninterpolated variables and parts of a command."""
    markers: dict[str, str] = {}
    container = ContainerSpec(
        image="",
        args=tuple(_insert_markers(part, values, markers) for part in command),
        env=tuple(f"{key}={_insert_markers(variables[key], values, markers)}" for key in variables),
    )
    found = []
    for mention in find_host_mentions(container) if markers else ():
        host = extract_service_name(mention.host)
        name = next((markers[marker] for marker in markers if marker in host), None)
        # A name with a dot is outside the swarm, and one that is complete anyway is a known call.
        if name is None or "." in host or _MARKER.sub("", host) in services:
            continue
        keys = [normalize_key(key) for key in (mention.place, name)]
        if any(is_needless_key(key) or _NO_CALLEE_KEY.search(key) for key in keys):
            continue
        # In `CACHE_BACKEND=${KIND}`, the bare word is more likely a kind of program.
        if is_address_key(keys[0]) or f"{mention.place}={mention.host}" not in container.env:
            found.append(EmptyAddress(mention.place, values.lacking.get(name, name)))
    return tuple(dict.fromkeys(found))


def _insert_markers(text: str, values: Values, markers: dict[str, str]) -> str:
    """Interpolate a text with a marker for each unset variable, and add those to `markers`."""
    names = [use.name for use in find_variable_uses(text)]
    # A variable that is looked up counts as used, and is then stored in bundles.
    known = {name: values.known[name] for name in names if name in values.known}
    complete = {name: known[name] for name in known if name not in values.lacking}
    for name in list_unset_variables(text, complete):
        marker = f"unset{len(markers)}marker"
        markers[marker] = name
        # With a port, the marker is a host wherever it stands.
        is_address = is_address_key(normalize_key(name)) or bool(known.get(name))
        complete[name] = f"{marker}:80" if is_address else marker
    return str(interpolate(text, complete))
