"""Engine API version negotiation, and the fields and error messages that differ between versions.

A response depends on two versions: the version in the request path, and the newest version that the
engine supports, because dockerd hides only some of its new fields from older clients. A version is
represented by its minor number: 51 means API 1.51.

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

_SUPPORTED_RANGES: Mapping[Version, tuple[int, int]] = {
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
"""The range of API versions that Docker Engine supports, by engine release.

Each range (oldest, newest) is listed under the first release that has it.
"""
_ANY = range(1000)


class Api(NamedTuple):
    """A request's API version, and the range of API versions that the engine supports."""

    release: str
    """The engine's full version, such as `29.8.2`."""
    oldest: int
    newest: int
    requested: int


@lru_cache(maxsize=64)
def get_default_api(engine: str) -> Api:
    """Return the API versions for a request without a version prefix in its path."""
    known = max(version(release(engine)) or OLDEST, OLDEST)
    oldest, newest = _SUPPORTED_RANGES[max(since for since in _SUPPORTED_RANGES if since <= known)]
    return Api(release(engine), oldest, newest, newest)


def negotiate_api_version(engine: str, requested: str) -> Api:
    """Return the API versions to use for a request.

    `requested` is the requested version, such as `1.44`, or an empty string for the newest version.

    Raises:
        ApiError: The engine does not support the requested version.
    """
    api = get_default_api(engine)
    numbers = tuple(map(int, requested.split("."))) if requested else (1, api.newest)
    if numbers > (1, api.newest):
        limit = f"Maximum supported API version is 1.{api.newest}"
        raise ApiError(400, f"client version {requested} is too new. {limit}")
    if numbers < (1, api.oldest):
        limit = f"Minimum supported API version is 1.{api.oldest}"
        hint = "please upgrade your client to a newer version"
        text = f"client version {requested} is too old. {limit}, {hint}"
        raise ApiError(400, text, is_plain=numbers < (1, 24))
    return api._replace(requested=numbers[1])


# ── fields ───────────────────────────────────────────────────────────────────────────────────


class VersionedFields(NamedTuple):
    """JSON fields that exist only for some engines and some requested API versions."""

    parent: str
    """The dotted path of the enclosing object. Lists are traversed, and `*` matches every key."""
    names: str
    engines: range = _ANY
    """The engines that have the fields, identified by their newest API version."""
    requested: range = _ANY


def _versions_since(first: int) -> range:
    return range(first, _ANY.stop)


def _versions_before(end: int) -> range:
    return range(end)


_TASK = "TaskTemplate"
_CONTAINER = "TaskTemplate.ContainerSpec"
SERVICE_SPEC = (
    VersionedFields(_CONTAINER, "Sysctls", requested=_versions_since(40)),
    VersionedFields(f"{_TASK}.Placement", "MaxReplicas", requested=_versions_since(40)),
    VersionedFields(
        _CONTAINER, "CapabilityAdd CapabilityDrop Ulimits", requested=_versions_since(41)
    ),
    VersionedFields(f"{_TASK}.Resources.Limits", "Pids", requested=_versions_since(41)),
    VersionedFields("Mode", "ReplicatedJob GlobalJob", requested=_versions_since(41)),
    VersionedFields(f"{_CONTAINER}.Healthcheck", "StartInterval", requested=_versions_since(44)),
    VersionedFields(
        f"{_CONTAINER}.Privileges",
        "Seccomp AppArmor NoNewPrivileges",
        requested=_versions_since(44),
    ),
    VersionedFields(f"{_CONTAINER}.Mounts.TmpfsOptions", "Options", requested=_versions_since(46)),
    VersionedFields(_CONTAINER, "OomScoreAdj", requested=_versions_since(46)),
    VersionedFields(
        f"{_TASK}.Resources", "SwapBytes MemorySwappiness", requested=_versions_since(52)
    ),
)
"""The service spec fields that dockerd ignores if the request uses an older API version."""

_COMMITS = ("ContainerdCommit", "RuncCommit", "InitCommit")
_NONDISTRIBUTABLE = "AllowNondistributableArtifactsCIDRs AllowNondistributableArtifactsHostnames"
_INFO = (
    VersionedFields("", "KernelMemory", requested=_versions_before(42)),
    VersionedFields("", "KernelMemoryTCP", requested=_versions_before(52)),
    VersionedFields("", "CDISpecDirs", engines=_versions_since(44)),
    VersionedFields("", "Containerd", requested=_versions_since(46)),
    VersionedFields("", "FirewallBackend", requested=_versions_since(49)),
    VersionedFields("", "BridgeNfIptables BridgeNfIp6tables", requested=_versions_before(50)),
    VersionedFields("Runtimes.*", "status", requested=_versions_since(44)),
    VersionedFields(
        "RegistryConfig",
        _NONDISTRIBUTABLE,
        engines=_versions_before(52),
        requested=_versions_before(47),
    ),
    *(VersionedFields(commit, "Expected", requested=_versions_before(49)) for commit in _COMMITS),
)
_ENDPOINTS = (
    VersionedFields("NetworkSettings.Networks.*", "DNSNames", engines=_versions_since(44)),
    VersionedFields("NetworkSettings.Networks.*", "GwPriority", engines=_versions_since(48)),
)
_CONTAINER_DETAILS = (
    *_ENDPOINTS,
    VersionedFields("HostConfig", "KernelMemory KernelMemoryTCP", engines=_versions_before(42)),
    VersionedFields("GraphDriver.Data", "ID", engines=_versions_since(48)),
    VersionedFields("Config", "OnBuild", engines=_versions_before(52)),
    VersionedFields(
        "NetworkSettings",
        "Bridge HairpinMode LinkLocalIPv6Address LinkLocalIPv6PrefixLen SecondaryIPAddresses "
        "SecondaryIPv6Addresses",
        engines=_versions_before(52),
    ),
    VersionedFields(
        "NetworkSettings",
        "EndpointID Gateway GlobalIPv6Address GlobalIPv6PrefixLen IPAddress IPPrefixLen "
        "IPv6Gateway MacAddress",
        requested=_versions_before(52),
    ),
)
_RESPONSE_FIELDS: Mapping[str, Sequence[VersionedFields]] = {
    r"/info": _INFO,
    r"/containers/json": (
        *_ENDPOINTS,
        VersionedFields("", "Health", requested=_versions_since(52)),
    ),
    r"/containers/.+/json": _CONTAINER_DETAILS,
    r"/networks(/.*)?": (VersionedFields("", "EnableIPv4", engines=_versions_since(48)),),
    r"/tasks(/[^/]+)?": (VersionedFields("", "Volumes", engines=_versions_since(42)),),
    r"/system/df": (
        VersionedFields("", "BuilderSize", requested=_versions_before(42)),
        VersionedFields("Images", "VirtualSize", requested=_versions_before(44)),
    ),
}
"""Version-dependent response fields, by GET path. Handlers return the fields of all versions."""
EVENT = (VersionedFields("", "status id from", requested=_versions_before(52)),)


def drop_fields_not_in_version(value: Any, fields: Iterable[VersionedFields], api: Api) -> Any:
    """Return JSON without the `fields` that don't exist in `api`. `value` is not modified."""
    for parent, names, engines, requested in fields:
        if api.newest not in engines or api.requested not in requested:
            value = _remove_fields(value, parent.split(".") if parent else [], names.split())
    return value


def adapt_response_to_version(value: Any, path: str, api: Api) -> Any:
    """Return the response to `GET path` without the fields that don't exist in `api`."""
    matches = (
        fields for pattern, fields in _RESPONSE_FIELDS.items() if re.fullmatch(pattern, path)
    )
    return drop_fields_not_in_version(value, next(matches, ()), api)


def _remove_fields(value: Any, path: Sequence[str], names: Sequence[str]) -> Any:
    if isinstance(value, list):
        return [_remove_fields(item, path, names) for item in value]
    if not isinstance(value, dict):
        return value
    if not path:
        return {key: item for key, item in value.items() if key not in names}
    return {
        key: _remove_fields(item, path[1:], names) if path[0] in (key, "*") else item
        for key, item in value.items()
    }


# ── errors ───────────────────────────────────────────────────────────────────────────────────

_STATES = "created, running, paused, restarting, removing, exited, dead"
_START = f"(?:^|(?<={FROM_DAEMON}))"
"""A regex for the start of a daemon error message, with or without the Docker CLI's prefix."""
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
"""Regex substitutions for error messages that changed between Docker Engine releases.

Each entry is (API version of the first affected release, pattern, replacement).
"""


def adapt_error_to_version(error: ApiError, api: Api) -> ApiError:
    """Rewrite an error from the wording of Engine 20.10 to that of the engine in `api`."""
    return ApiError(error.status, reword_engine_error(error.message, api))


def reword_engine_error(message: str, api: Api) -> str:
    """Rewrite an error message of Docker Engine 20.10 as the engine version in `api` words it.

    The message may be embedded in an error message of the Docker CLI.
    """
    for since, old, new in _REWORDED:
        if api.newest >= since:
            message = re.sub(old, new, message)
    return message
