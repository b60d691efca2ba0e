"""Parses the routers, load balancers and middlewares that one service's labels define.

Source: Traefik 3.7, pkg/provider/configuration.go. Names are case-sensitive, and settings aren't.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from enum import Enum
from typing import NamedTuple, TypeAlias

from simswarm.scenario.secret_key import HIDDEN_PREFIX
from simswarm.scenario.unset_variables import PLACEHOLDER_PREFIX
from simswarm.swarm.base.values import Labels

_LABEL = re.compile(
    r"traefik\.(http|tcp|udp)\.(routers|services|middlewares)\.([^.]*)\.(.+)", re.IGNORECASE
)
_GAP = re.compile(rf"{PLACEHOLDER_PREFIX}|{HIDDEN_PREFIX}[0-9a-f]{{6}}|^[-_]|--|[-_]$|^$")
"""What an unset or secret variable leaves in a name: a placeholder, or a separator on its own."""

Settings: TypeAlias = Mapping[str, str]
"""The settings of one router, load balancer or middleware, by their lowercase path."""


class Kind(Enum):
    """The kind of a definition, by its section in the labels."""

    ROUTER = "routers"
    LOAD_BALANCER = "services"
    MIDDLEWARE = "middlewares"


class Key(NamedTuple):
    """The identity of a definition, which is the same in all services and stacks."""

    protocol: str
    kind: Kind
    name: str

    def refer_to(self, kind: Kind, name: str) -> Key:
        """Return the key that a name in this definition's settings stands for."""
        return Key(self.protocol, kind, name)


class Definitions(NamedTuple):
    """The definitions in the labels of one service."""

    service: str
    settings: Mapping[Key, Settings]
    """A router that names no load balancer has the service's own, if there is exactly one."""

    def list_keys(self, kind: Kind) -> list[Key]:
        """Return the keys of the definitions of one kind."""
        return [key for key in self.settings if key.kind is kind]


def parse_definitions(service: str, labels: Labels) -> Definitions:
    """Return the definitions in a service's labels."""
    settings: dict[Key, dict[str, str]] = {}
    spellings: dict[Key, Key] = {}
    for label, value in sorted(labels):
        if match := _LABEL.fullmatch(label):
            key = Key(match[1].lower(), Kind(match[2].lower()), match[3])
            # Within one service, Traefik keeps the first spelling of a name.
            key = spellings.setdefault(key._replace(name=key.name.lower()), key)
            settings.setdefault(key, {})[match[4].lower()] = value
    definitions = Definitions(service, settings)
    balancers = definitions.list_keys(Kind.LOAD_BALANCER)
    for router in definitions.list_keys(Kind.ROUTER):
        own = [key.name for key in balancers if key.protocol == router.protocol]
        if len(own) == 1 and not settings[router].get("service"):
            settings[router]["service"] = own[0]
    return definitions


def split_names(text: str) -> list[str]:
    """Return the entries of a comma-separated list."""
    return [name for name in map(str.strip, text.split(",")) if name]


def has_unknown_part(name: str) -> bool:
    """Return True if a name seems to contain a variable whose real value isn't known."""
    return _GAP.search(name) is not None


def are_different(first: Settings, second: Settings) -> bool:
    """Return True if Traefik is sure to refuse to merge two definitions of one name."""
    left, right = _normalize(first), _normalize(second)
    pairs = ((left.get(path, ""), right.get(path, "")) for path in left | right)
    return any(are_different_values(*pair) for pair in pairs)


def are_different_values(first: str, second: str) -> bool:
    """Return True if two values differ, and no unset variable could make them equal."""
    return first != second and PLACEHOLDER_PREFIX not in first + second


def _normalize(settings: Settings) -> dict[str, str]:
    """Return the settings that decide equality, in one spelling."""
    normal = {}
    for path, text in settings.items():
        value = text if path == "rule" else ",".join(split_names(text))
        if value.lower() in ("true", "false"):
            value = value.lower()
        # A section such as `tls` is also enabled by any of its settings.
        is_implied = any(other.startswith(f"{path}.") for other in settings)
        default = "true" if is_implied or path == "loadbalancer.passhostheader" else ""
        # The servers of load balancers with one name are joined.
        if value != default and not path.startswith("loadbalancer.server."):
            normal[path] = value
    return normal
