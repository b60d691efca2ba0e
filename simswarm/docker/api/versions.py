"""The versions of the Engine API: which an engine accepts, and the fields and errors of each.

Two versions decide on an answer: the one in the request's path, and the newest that the engine has.
dockerd hides only some of its new fields from older clients. A version is written as its second
number: 51 is API 1.51.

Source: moby api/common.go and daemon/config/config.go at each tag, api/docs/CHANGELOG.md, and the
version checks in api/server/router; compared with Engine 20.10.24 and 28.5.2.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from simswarm.docker.api.errors import ApiError
from simswarm.docker.errors import FROM_DAEMON
from simswarm.swarm.model.versions import OLDEST, Version, release, version

_ACCEPTED: Mapping[Version, tuple[int, int]] = {
    OLDEST: (24, 41),
    (23, 0): (24, 42),
    (24, 0): (24, 43),
    (25, 0): (24, 44),
    (26, 0): (24, 45),
    (27, 0): (24, 46),
    (27, 2): (24, 47),
    (28, 0): (24, 48),
    (28, 1): (24, 49),
    (28, 2): (24, 50),
    (28, 3): (24, 51),
    (29, 0): (44, 52),
    (29, 2): (44, 53),
    (29, 3): (40, 54),
    (29, 6): (40, 55),
}
"""The oldest and newest API from each engine on. Before 25, dockerd also accepts 1.12 to 1.23."""
_ANY = range(1000)


class Api(NamedTuple):
    """The versions in which one request is answered."""

    release: str
    """The engine's full version, such as `28.5.2`."""
    oldest: int
    newest: int
    asked: int


@lru_cache(maxsize=64)
def api_of(engine: str) -> Api:
    """Return the versions for a request whose path names none."""
    known = max(version(release(engine)) or OLDEST, OLDEST)
    oldest, newest = _ACCEPTED[max(since for since in _ACCEPTED if since <= known)]
    return Api(release(engine), oldest, newest, newest)


def negotiate(engine: str, asked: str) -> Api:
    """Return the versions for a request whose path names `asked`, such as `1.44`, or nothing.

    Raises:
        ApiError: the engine doesn't accept that version.
    """
    api = api_of(engine)
    numbers = tuple(map(int, asked.split("."))) if asked else (1, api.newest)
    if numbers > (1, api.newest):
        limit = f"Maximum supported API version is 1.{api.newest}"
        raise ApiError(400, f"client version {asked} is too new. {limit}")
    if numbers < (1, api.oldest):
        limit = f"Minimum supported API version is 1.{api.oldest}"
        hint = "please upgrade your client to a newer version"
        text = f"client version {asked} is too old. {limit}, {hint}"
        raise ApiError(400, text, is_plain=numbers < (1, 24))
    return api._replace(asked=numbers[1])


# ── fields ───────────────────────────────────────────────────────────────────────────────────


class Fields(NamedTuple):
    """Fields that exist only for some engines (by their newest API) and requested versions."""

    parent: str
    """A path with dots, which passes through lists. `*` stands for every key."""
    names: str
    engines: range = _ANY
    asked: range = _ANY


def _since(first: int) -> range:
    return range(first, _ANY.stop)


def _before(end: int) -> range:
    return range(end)


_TASK, _CONTAINER = "TaskTemplate", "TaskTemplate.ContainerSpec"
SERVICE_SPEC = (
    Fields(_CONTAINER, "Sysctls", asked=_since(40)),
    Fields(f"{_TASK}.Placement", "MaxReplicas", asked=_since(40)),
    Fields(_CONTAINER, "CapabilityAdd CapabilityDrop Ulimits", asked=_since(41)),
    Fields(f"{_TASK}.Resources.Limits", "Pids", asked=_since(41)),
    Fields("Mode", "ReplicatedJob GlobalJob", asked=_since(41)),
    Fields(f"{_CONTAINER}.Healthcheck", "StartInterval", asked=_since(44)),
    Fields(f"{_CONTAINER}.Privileges", "Seccomp AppArmor NoNewPrivileges", asked=_since(44)),
    Fields(f"{_CONTAINER}.Mounts.TmpfsOptions", "Options", asked=_since(46)),
    Fields(_CONTAINER, "OomScoreAdj", asked=_since(46)),
    Fields(f"{_TASK}.Resources", "SwapBytes MemorySwappiness", asked=_since(52)),
)
"""The fields of a request that dockerd drops for older clients."""

_COMMITS = ("ContainerdCommit", "RuncCommit", "InitCommit")
_NONDISTRIBUTABLE = "AllowNondistributableArtifactsCIDRs AllowNondistributableArtifactsHostnames"
_INFO = (
    Fields("", "KernelMemory", asked=_before(42)),
    Fields("", "KernelMemoryTCP", asked=_before(52)),
    Fields("", "CDISpecDirs", engines=_since(44)),
    Fields("", "Containerd", asked=_since(46)),
    Fields("", "FirewallBackend", asked=_since(49)),
    Fields("", "BridgeNfIptables BridgeNfIp6tables", asked=_before(50)),
    Fields("Runtimes.*", "status", asked=_since(44)),
    Fields("RegistryConfig", _NONDISTRIBUTABLE, engines=_before(52), asked=_before(47)),
    *(Fields(commit, "Expected", asked=_before(49)) for commit in _COMMITS),
)
_ENDPOINTS = (
    Fields("NetworkSettings.Networks.*", "DNSNames", engines=_since(44)),
    Fields("NetworkSettings.Networks.*", "GwPriority", engines=_since(48)),
)
_CONTAINER_DETAILS = (
    *_ENDPOINTS,
    Fields("HostConfig", "KernelMemory KernelMemoryTCP", engines=_before(42)),
    Fields("GraphDriver.Data", "ID", engines=_since(48)),
    Fields("Config", "OnBuild", engines=_before(52)),
    Fields(
        "NetworkSettings",
        "Bridge HairpinMode LinkLocalIPv6Address LinkLocalIPv6PrefixLen SecondaryIPAddresses "
        "SecondaryIPv6Addresses",
        engines=_before(52),
    ),
    Fields(
        "NetworkSettings",
        "EndpointID Gateway GlobalIPv6Address GlobalIPv6PrefixLen IPAddress IPPrefixLen "
        "IPv6Gateway MacAddress",
        asked=_before(52),
    ),
)
_ANSWERS: Mapping[str, Sequence[Fields]] = {
    r"/info": _INFO,
    r"/containers/json": (*_ENDPOINTS, Fields("", "Health", asked=_since(52))),
    r"/containers/.+/json": _CONTAINER_DETAILS,
    r"/networks(/.*)?": (Fields("", "EnableIPv4", engines=_since(48)),),
    r"/tasks(/[^/]+)?": (Fields("", "Volumes", engines=_since(42)),),
    r"/system/df": (
        Fields("", "BuilderSize", asked=_before(42)),
        Fields("Images", "VirtualSize", asked=_before(44)),
    ),
}
"""By the path of a GET request. Its handler returns the fields of all versions."""
EVENT = (Fields("", "status id from", asked=_before(52)),)


def in_version(value: Any, fields: Iterable[Fields], api: Api) -> Any:
    """Return JSON without the fields that these versions don't have. `value` isn't changed."""
    for parent, names, engines, asked in fields:
        if api.newest not in engines or api.asked not in asked:
            value = _without(value, parent.split(".") if parent else [], names.split())
    return value


def answer_in_version(value: Any, path: str, api: Api) -> Any:
    """Apply `in_version` to the answer of a GET request."""
    found = (fields for pattern, fields in _ANSWERS.items() if re.fullmatch(pattern, path))
    return in_version(value, next(found, ()), api)


def _without(value: Any, path: Sequence[str], names: Sequence[str]) -> Any:
    if isinstance(value, list):
        return [_without(item, path, names) for item in value]
    if not isinstance(value, dict):
        return value
    if not path:
        return {key: item for key, item in value.items() if key not in names}
    return {
        key: _without(item, path[1:], names) if path[0] in (key, "*") else item
        for key, item in value.items()
    }


# ── errors ───────────────────────────────────────────────────────────────────────────────────

_STATES = "created, running, paused, restarting, removing, exited, dead"
_START = f"(?:^|(?<={FROM_DAEMON}))"
"""Matches where the engine's text begins, also inside an error of the client."""
_REWORDED = (
    (42, rf"{_START}Invalid filter '", "invalid filter '"),
    (42, rf"{_START}Unrecognised filter value for health: (.*)", r"invalid filter 'health=\1'"),
    (44, r"Container (\w+ is not running)$", r"container \1"),
    (45, rf"{_START}Cannot kill container", "cannot kill container"),
    (48, rf"{_START}invalid name: \s*$", "invalid name: name is empty"),
    (
        50,
        rf"{_START}invalid filter 'status=(.*)'$",
        rf"\g<0>: invalid value for state (\1): must be one of {_STATES}",
    ),
    (
        50,
        rf"{_START}invalid filter 'health=(.*)'$",
        r"\g<0>: invalid value for health (\1): must be one of none, starting, healthy, unhealthy",
    ),
)
"""The newest API of the first engine with a new text, the old text, and its replacement."""


def error_in_version(error: ApiError, api: Api) -> ApiError:
    """Convert an error in the words of Engine 20.10 to those of another engine."""
    return ApiError(error.status, reword_engine_error(error.message, api))


def reword_engine_error(message: str, api: Api) -> str:
    """Convert a message of Engine 20.10, alone or quoted by the client, to another engine's."""
    for since, old, new in _REWORDED:
        if api.newest >= since:
            message = re.sub(old, new, message)
    return message
