"""Replaces the variables of a stack file that are not set, so that a fresh checkout can be audited.

Each use of a variable is replaced on its own, with something that is valid in its position:

- In text, such as a label or a name, `${DOMAIN}` becomes `unset-domain`.
- In an image, it makes the image an unknown one.
- In the source of a mount, it makes the source a node-local directory, unless it completes the name
  of a declared volume.
- In a constraint, it stands for a host name or the value of a label.
- In a port, the variable becomes a number.
- Any other setting is omitted, so that Docker's default applies.

Invariant: a placeholder depends only on names in the file, so that two versions of a stack get the
same placeholders. It is written into the stack's content, and never becomes a variable.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum, auto
from typing import Any

from simswarm.docker.compose.model import StackRefusal
from simswarm.docker.compose.variables import (
    interpolate,
    list_unset_variables,
    replace_unset_variables,
)
from simswarm.docker.compose.yaml import NonStringKeyMapping
from simswarm.scenario.programs.mount_contents import classify_path
from simswarm.scenario.unset_variables import PLACEHOLDER_PREFIX, Effect, Keys, UnsetVariable
from simswarm.swarm.model.constraints import parse_label_key

_MAX_NAME_LENGTH = 18
"""The longest variable name that a placeholder spells out. Object names have 63 characters."""
_PORTS = range(20_000, 30_000)
"""The placeholder ports. Swarm assigns ports above this range itself."""
_TEXT_KEYS = (
    ("environment",), ("labels",), ("deploy", "labels"), ("command",), ("entrypoint",),
    ("healthcheck", "test"), ("env_file",), ("hostname",), ("logging", "options"),
)  # fmt: skip
_INDIVISIBLE_KEYS = ("ulimits", "preferences", "generic_resources", "credential_spec", "ipam")
"""The keys whose values are invalid without one of their parts."""
_REGISTRY_VARIABLE = re.compile("REGISTRY|MIRROR|PROXY", re.IGNORECASE)
_MACHINE_KEYS = ("node.hostname", "node.id", "node.ip")
_LOCAL_NETWORKS = ("host", "bridge", "none")
_GAP = "\0"
"""Marks the position of an unset variable in a string."""


class _Omitted(Enum):
    """The replacement of a value that is removed from the file."""

    VALUE = auto()


def fill_unset_variables(
    contents: Sequence[Mapping[str, Any]], environment: Mapping[str, str], stack: str | None
) -> tuple[list[Mapping[str, Any]], list[UnsetVariable]]:
    """Return the files of a stack without unset variables, and the uses that were replaced.

    Malformed parts of the files are left for the loader to report. The name `stack` keeps the
    published ports apart from those of other stacks.
    """
    filler = _Filler(contents, environment, stack)
    return [filler.fill(content, ()) for content in contents], filler.uses


def _format_placeholder(variable: str) -> str:
    if variable.upper().endswith("PORT"):
        return str(_choose_port(variable))
    name = variable.lower().replace("_", "-").strip("-")
    if not 0 < len(name) <= _MAX_NAME_LENGTH:
        name = f"{name[:9]}{zlib.crc32(variable.encode()):08x}"
    return PLACEHOLDER_PREFIX + name


def _format_directory(variable: str) -> str:
    # In capitals, a name such as NFS_DIR isn't taken for evidence of shared storage.
    return PLACEHOLDER_PREFIX + variable.upper()


def _choose_port(name: str) -> int:
    return _PORTS[zlib.crc32(name.encode()) % len(_PORTS)]


def _split_outside_variables(text: str, separator: str) -> list[str]:
    """Split a string at a character, except within `${…}`."""
    parts = [""]
    for token in re.findall(r"\$\{[^}$]*\}|.", text, re.DOTALL):
        if token == separator:
            parts.append("")
        else:
            parts[-1] += token
    return parts


def _list_entries(contents: Sequence[Mapping[str, Any]], section: str) -> list[tuple[str, Any]]:
    """Return the entries of a top-level section in all files; an empty entry becomes `{}`."""
    return [
        (name, entry if isinstance(entry, dict) else {})
        for content in contents
        if isinstance(content.get(section), dict)
        for name, entry in content[section].items()
    ]


class _Filler:
    """Copies the files of one stack, and records each unset variable that it replaces."""

    def __init__(
        self,
        contents: Sequence[Mapping[str, Any]],
        environment: Mapping[str, str],
        stack: str | None,
    ) -> None:
        self._environment = environment
        self._stack = stack
        self.uses: list[UnsetVariable] = []
        self._networks = [
            str(name)
            for name, network in _list_entries(contents, "networks")
            if network.get("name", name) not in _LOCAL_NETWORKS
        ]
        volumes = _list_entries(contents, "volumes")
        self._volumes = [str(name) for name, _ in volumes]
        self._untyped_volumes = {name for name, volume in volumes if self._is_type_unset(volume)}

    def fill(self, value: Any, path: Keys) -> Any:
        """Return a copy of the value at `path` without unset variables, or `_Omitted.VALUE`."""
        match path, value:
            case ("services", _, "volumes"), list():
                mounts = (self._fill_mount(mount, path) for mount in value)
                return [mount for mount in mounts if mount is not _Omitted.VALUE]
            case ("volumes", name, "driver" | "driver_opts"), _ if name in self._untyped_volumes:
                return self._omit(value, path, Effect.MOUNT)
            case _ if len(path) > 2 and not self._list_unset(value):
                return value
            case ("services", _, "networks"), list():
                return self._fill_networks(value, path)
            case ("services", _, "secrets" | "configs"), {"source": source} if self._list_unset(
                source
            ):
                return self._omit(value, path)
            case (*_, key), _ if key in _INDIVISIBLE_KEYS and len(path) > 2:
                return self._omit(value, path)
            case _, dict() if not isinstance(value, NonStringKeyMapping):
                return self._fill_mapping(value, path)
            case _, list():
                items = (self.fill(item, path) for item in value)
                return [item for item in items if item is not _Omitted.VALUE]
            case _, str() if self._list_unset(value):
                return self._fill_string(value, path)
        return value

    def _fill_mapping(self, mapping: Mapping[str, Any], path: Keys) -> dict[str, Any]:
        items = ((key, self.fill(item, (*path, key))) for key, item in mapping.items())
        filled = {key: item for key, item in items if item is not _Omitted.VALUE}
        is_external_unset = "external" in mapping and "external" not in filled
        if is_external_unset and filled.keys() <= {"name"}:
            filled["external"] = True  # The stack doesn't say how to create the object.
        return filled

    def _fill_string(self, text: str, path: Keys) -> str | int | _Omitted:
        match path:
            case ("services", _, "image"):
                return self._fill_image(text, path)
            case ("services", service, "ports"):
                self._record(text, path, Effect.TEXT)
                return self._fill_port_mapping(text, service)
            case ("services", service, "ports", "published" | "target"):
                self._record(text, path, Effect.TEXT)
                return _choose_port(f"{self._stack} {service} {text}")
            case ("services", _, "deploy", "placement", "constraints"):
                return self._fill_constraint(text, path)
            case ("services", _, "command" | "entrypoint") if self._mark_gaps(text) == _GAP:
                return self._omit(text, path)
            case ("services", _, "networks", _, "aliases"):
                return self._fill_text(text, path)
            case ("services", _, *keys) if any(
                tuple(keys[: len(prefix)]) == prefix for prefix in _TEXT_KEYS
            ):
                return self._fill_text(text, path)
            case (_, _, "name" | "file") | (_, _, "external", "name"):
                return self._fill_text(text, path)
            case ("volumes", _, "driver_opts", "device") if ":" not in self._mark_gaps(text):
                return self._fill_directory(text, path)
            case ("volumes", _, "driver_opts", _):
                return self._fill_text(text, path)
        return self._omit(text, path)

    def _fill_text(self, text: str, path: Keys) -> str:
        # A list has `KEY=VALUE` where a mapping has the value below the key.
        assignment = self._mark_gaps(text if "=" in text else f"{path[-1]}={text}")
        key, _, value = assignment.partition("=")
        self._record(text, path, Effect.TEXT)
        if value == _GAP and _GAP not in key:
            if path[2] == "environment":  # An image ignores an empty variable, such as PGDATA.
                return self._replace(text, "")
            if key.endswith(".enable"):
                return self._replace(text, "true")
        if value == _GAP and key.endswith(".port"):
            return replace_unset_variables(
                text, self._environment, lambda name: str(_choose_port(name))
            )
        return replace_unset_variables(text, self._environment, _format_placeholder)

    def _fill_image(self, text: str, path: Keys) -> str:
        reference, *digest = _split_outside_variables(text, "@")
        *prefixes, last = _split_outside_variables(reference, "/")
        name, *tag = _split_outside_variables(last, ":")
        # In `${REGISTRY}postgres`, the variable ends with a slash or is empty.
        variables = self._list_unset(name)
        marked = self._mark_gaps(name)
        is_prefixed = re.fullmatch(f"{_GAP}[a-z][^{_GAP}]*", marked) is not None
        if is_prefixed and _REGISTRY_VARIABLE.search(variables[0]):
            name = self._replace(name, "")
        self._record(name, path, Effect.IMAGE)
        self._record(text, path, Effect.TEXT)

        def fill_part(part: str) -> str:
            unset = self._list_unset(part)
            return _format_placeholder(unset[0]) if unset else part

        image = "/".join(map(fill_part, (*prefixes, name)))
        if not any(map(self._list_unset, digest)):
            return "@".join((":".join((image, *map(fill_part, tag))), *digest))
        return ":".join((image, *map(fill_part, tag or digest)))

    def _fill_port_mapping(self, text: str, service: str) -> str:
        """Fill `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, dropping the unused address."""
        mapping, *protocol = _split_outside_variables(text, "/")
        *published, target = _split_outside_variables(mapping, ":")[-2:]
        if self._list_unset(published):
            is_range = "-" in self._mark_gaps(target) and not self._list_unset(target)
            port = _choose_port(f"{self._stack} {service} {text}")
            published = [] if is_range else [str(port)]
        if unset := self._list_unset(target):
            target = str(_choose_port(unset[0]))
        known_protocol = [] if self._list_unset(protocol) else protocol
        return "/".join((":".join((*published, target)), *known_protocol))

    def _fill_networks(self, names: Sequence[Any], path: Keys) -> list[Any]:
        """Attach a service to every network that a name with an unset variable could mean."""
        self._record(names, path, Effect.TEXT)
        filled = [name for name in names if not self._list_unset(name)]
        for name in names:
            if isinstance(name, str) and self._list_unset(name):
                filled += [key for key in self._match(name, self._networks) if key not in filled]
        return filled

    def _match(self, text: str, names: Sequence[str]) -> list[str]:
        """Return the names that a text with an unset variable could mean."""
        prefix, *_, suffix = self._mark_gaps(text).split(_GAP)
        unique = dict.fromkeys(names)
        return [name for name in unique if name.startswith(prefix) and name.endswith(suffix)]

    def _fill_constraint(self, text: str, path: Keys) -> str | _Omitted:
        """Fill the value of a constraint on a machine or a label, and omit any other constraint."""
        key, *comparison = re.split("([=!]=)", self._mark_gaps(text), maxsplit=1)
        key = "node.hostname" if key.strip().lower() in _MACHINE_KEYS else key.strip()
        if not comparison or _GAP in key or not (key in _MACHINE_KEYS or parse_label_key(key)):
            return self._omit(text, path)
        names = self._list_unset(text)
        # Without the variables that are set, the file and the loaded service have the same text.
        value = re.sub(r"\$\{.*?\}", "", comparison[1]).strip()
        constraint = f"{key} {comparison[0]} {value.replace(_GAP, _format_placeholder(names[0]))}"
        self.uses += [
            UnsetVariable(name, Effect.CONSTRAINT, path[1], path[2:], constraint) for name in names
        ]
        return constraint

    def _fill_mount(self, mount: Any, path: Keys) -> Any:
        """Fill a mount in the short syntax, `[SOURCE:]TARGET[:MODE]`, or in the long one."""
        if not self._list_unset(mount):
            return mount
        if isinstance(mount, str):
            source, *rest = _split_outside_variables(mount, ":")
            if not rest:  # The variable may stand for the whole mount.
                target = self._fill_target(source, path)
                is_whole = self._mark_gaps(source) == _GAP
                return f"{self._fill_directory(source, path)}:{target}" if is_whole else target
            target, *modes = rest
            modes = [mode for mode in modes if self.fill(mode, (*path, "mode")) == mode]
            source = self._fill_source(source, target, path)
            return ":".join((source, self._fill_target(target, path), *modes))
        if not isinstance(mount, dict):
            return self._omit(mount, path)
        source, target = str(mount.get("source", "")), str(mount.get("target", ""))
        paths = {"target": self._fill_target(target, path)}
        if self._list_unset([source, mount.get("type")]):
            if mount.get("type") == "bind" and self._list_unset(source):
                paths["source"] = self._fill_directory(source, path, target)
            else:
                paths["source"] = self._fill_source(source, target, path)
            is_volume = paths["source"] in ("", *self._volumes)
            paths["type"] = "volume" if is_volume else "bind"
            self._record(mount.get("type"), path, Effect.TEXT)
            mount = {key: mount[key] for key in mount if key != ("bind" if is_volume else "volume")}
        return self._fill_mapping(mount | paths, path)

    def _fill_source(self, source: str, target: str, path: Keys) -> str:
        if not self._list_unset(source):
            return source
        volumes = self._match(source, self._volumes) if self._mark_gaps(source) != _GAP else []
        if not volumes:
            return self._fill_directory(source, path, target)
        self._record(source, path, Effect.TEXT)
        return volumes[0]

    def _fill_directory(self, text: str, path: Keys, target: str = "") -> str:
        """Fill the path of a host directory, which is mounted at `target` if that is known."""
        if classify_path(target) == "system":  # such as the Docker socket
            self._record(text, path, Effect.TEXT)
            return self._fill_target(target, path)
        self._record(text, path, Effect.MOUNT)
        filled = replace_unset_variables(text, self._environment, _format_directory)
        with suppress(StackRefusal):  # The loader reports a malformed variable.
            if not interpolate(filled, self._environment).startswith(("/", ".", "~")):
                return f"/{filled}"
        return filled

    def _fill_target(self, text: str, path: Keys) -> str:
        self._record(text, path, Effect.TEXT)
        filled = replace_unset_variables(text, self._environment, _format_directory)
        return f"/{filled}" if self._mark_gaps(text).startswith(_GAP) else filled

    def _is_type_unset(self, volume: Mapping[str, Any]) -> bool:
        """Return True if a variable decides whether a volume is stored on its node."""
        options = volume.get("driver_opts")
        kind = options.get("type") if isinstance(options, dict) else None
        return bool(self._list_unset([volume.get("driver"), kind]))

    def _omit(self, value: Any, path: Keys, effect: Effect = Effect.SETTING) -> _Omitted:
        self._record(value, path, effect)
        return _Omitted.VALUE

    def _record(self, value: Any, path: Keys, effect: Effect) -> None:
        service, keys = (path[1], path[2:]) if path[0] == "services" and path[1:] else (None, ())
        self.uses += [
            UnsetVariable(name, effect, service, keys) for name in self._list_unset(value)
        ]

    def _list_unset(self, value: Any) -> list[str]:
        """Return the unset variables anywhere in a value."""
        match value:
            case str():
                return list_unset_variables(value, self._environment)
            case dict():
                return self._list_unset(list(value.values()))
            case list():
                return [name for item in value for name in self._list_unset(item)]
        return []

    def _replace(self, text: str, replacement: str) -> str:
        return replace_unset_variables(text, self._environment, lambda _: replacement)

    def _mark_gaps(self, text: str) -> str:
        return self._replace(text, _GAP)
