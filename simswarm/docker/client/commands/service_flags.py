"""Defines the flags of `docker service create` and `update`, and converts them to a change.

Both commands have the same settings; for lists, `update` has an `-add` and an `-rm` flag.

Container runtime options (user, capabilities, DNS, ulimits, logging) do not affect a running
simulated container. They are validated and displayed, and changing them replaces the tasks.

The resulting specs are built in `new_services.py` and `spec_changes.py`.

Source: docker/cli cli/command/service/opts.go (addServiceFlags), create.go, update.go.
"""

from __future__ import annotations

import ipaddress
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any

from simswarm.docker import values
from simswarm.docker.api.object_json import dashed_enum_name
from simswarm.docker.client.spec_changes import (
    GENERIC,
    HEALTH,
    NETWORKS,
    OPTIONS,
    ListChange,
    ServiceChange,
    without_none,
)
from simswarm.docker.flags import (
    DETACH,
    QUIET,
    BadRequest,
    BadValue,
    Flag,
    Kind,
    ParsedArguments,
    UsageError,
    go_quote,
    make_choice_parser,
)
from simswarm.docker.shell_words import split_shell_words
from simswarm.swarm.base.engine import Ulimit
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.secrets_configs import KINDS, Reference
from simswarm.swarm.model.specs import (
    EndpointMode,
    FailureAction,
    Mount,
    RestartCondition,
    UpdateOrder,
)
from simswarm.swarm.model.volumes import CLUSTER

_DOMAIN = re.compile(
    r"([a-z0-9]([a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)\.?\s*", re.I | re.A
)
_ULIMITS = (
    "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc",
    "rss", "rtprio", "rttime", "sigpending", "stack",
)  # fmt: skip


def _parse_network_flag(text: str) -> NetworkReference:
    """Parse `--network`: `front`, or `name=front,alias=shop`. Docker lowercases the long form."""
    if not values.LONG_FORM.search(text):
        return NetworkReference(text)
    name = ""
    aliases = list[str]()
    options = dict[str, str]()
    for part in values.split_comma_separated(text):
        key, equals, value = (piece.strip().lower() for piece in part.partition("="))
        if not equals:
            raise BadValue(f"invalid field {part}")
        match key:
            case "name":
                name = value
            case "alias":
                aliases.append(value)
            case "driver-opt":
                key, equals, value = (piece.strip() for piece in value.partition("="))
                if not equals:
                    raise BadValue("invalid key value pair format in driver options")
                options[key] = value
            case "ip" | "ip6":
                pass  # these apply only to standalone containers
            case _:
                raise BadValue(f"invalid field key {key}")
    if not name:
        raise BadValue("network name/id is not specified")
    return NetworkReference(name, tuple(aliases), labels(options))


def _parse_extra_host(text: str) -> str:
    """Convert `name:address` or `name=address` to the engine's `address name`."""
    name, separator, address = text.partition("=" if "=" in text else ":")
    if not separator or not name or ":" in name:
        raise BadValue(f"bad format for add-host: {go_quote(text)}")
    address = re.sub(r"^\[(.+)\]$", r"\1", address)
    if address != "host-gateway" and _normalize_ip(address) is None:
        raise BadValue(f"invalid IP address in add-host: {go_quote(address)}")
    return f"{address} {name}"


def _parse_mount(text: str) -> Mount:
    mount = values.parse_mount(text)
    if mount.kind not in (*values.MOUNT_KINDS, CLUSTER):  # the swarm may still refuse CLUSTER
        raise BadRequest(f'Error response from daemon: invalid MountType: "{mount.kind}"')
    propagation = dict(mount.options).get("bind.propagation", "")
    if propagation and propagation not in values.PROPAGATIONS:
        raise BadRequest(f'Error response from daemon: invalid MountPropagation: "{propagation}"')
    if mount.source.startswith("."):  # as clients since 23 do; the working directory is the root
        return replace(mount, source=posixpath.normpath(f"/{mount.source}"))
    return mount


def _parse_address(text: str) -> str:
    address = _normalize_ip(text)
    if address is None:
        raise BadValue(f"{text} is not an ip address")
    return address


def _normalize_ip(text: str) -> str | None:
    """Return an IP address in canonical form, or None if `text` is not an IP address."""
    try:
        address = ipaddress.ip_address(text.strip())
    except ValueError:
        return None
    return None if "%" in text else str(getattr(address, "ipv4_mapped", None) or address)


def _parse_domain_name(text: str) -> str:
    text = text.strip(" ")
    match = _DOMAIN.fullmatch(text)
    if text == ".":
        return text
    if match is None or not re.search("[a-zA-Z]", text) or len(match[1]) >= 255:
        raise BadValue(f"{text} is not a valid domain")
    return match[1]


def _parse_credential_spec(text: str) -> str:
    if text and not text.startswith(("config://", "file://", "registry://")):
        raise BadValue(
            "invalid credential spec: value must be prefixed with "
            '"config://", "file://", or "registry://"'
        )
    if text.endswith("://"):
        raise BadRequest(
            "Error response from daemon: invalid CredentialSpec: must either provide "
            '"file", "registry", or "config" for credential spec'
        )
    return text


def _parse_ulimit(text: str) -> Ulimit:
    """Parse `--ulimit NAME=SOFT[:HARD]`, such as `nofile=1024:2048`."""
    name, equals, limits = text.partition("=")
    if not equals:
        raise BadValue(f"invalid ulimit argument: {text}")
    if name not in _ULIMITS:
        raise BadValue(f"invalid ulimit type: {name}")
    if limits.count(":") > 1:
        raise BadValue(
            f"too many limit value arguments - {limits}, can only have up to two, `soft[:hard]`"
        )
    soft, _, hard = limits.partition(":")
    ulimit = Ulimit(name, values.parse_integer(soft), values.parse_integer(hard or soft))
    error = "ulimit soft limit must be less than or equal to hard limit"
    if ulimit.hard != -1 and ulimit.soft == -1:
        raise BadValue(f"{error}: soft: -1 (unlimited), hard: {ulimit.hard}")
    if ulimit.hard != -1 and ulimit.soft > ulimit.hard:
        raise BadValue(f"{error}: {ulimit.soft} > {ulimit.hard}")
    return ulimit


# ── the flags ────────────────────────────────────────────────────────────────────────────────

Reader = Callable[[str], Any]
_ACTIONS = {action.name.lower(): action for action in FailureAction}
_ORDERS = {dashed_enum_name(order): order for order in UpdateOrder}
_CONDITIONS = {dashed_enum_name(condition): condition for condition in RestartCondition}
_MODES = {"vip": EndpointMode.VIP, "dnsrr": EndpointMode.DNSRR}
# an empty value selects the default
_ACTIONS[""] = FailureAction.PAUSE
_ORDERS[""] = UpdateOrder.STOP_FIRST
_CONDITIONS[""] = RestartCondition.ANY
_MODES[""] = EndpointMode.VIP


_MODE = make_choice_parser(_MODES, 'invalid resolution mode: "{}"')
_POLICY: Mapping[str, Reader] = {
    "parallelism": values.unsigned,
    "delay": values.parse_duration,
    # the message is the same for rollbacks
    "failure-action": make_choice_parser(_ACTIONS, "unrecognized update failure action {}"),
    "monitor": values.parse_duration,
    "max-failure-ratio": values.parse_ratio,
    "order": make_choice_parser(_ORDERS, "unrecognized update order {}"),
}
_SETTINGS: Mapping[str, tuple[str, Reader]] = {
    "entrypoint": ("task.container.command", split_shell_words),
    "hostname": ("task.container.hostname", str),
    "stop-grace-period": ("task.container.stop_grace", values.parse_duration),
    "stop-signal": ("task.container.stop_signal", str),
    "health-cmd": (f"{HEALTH}.test", lambda text: ("CMD-SHELL", text) if text else ()),
    "health-interval": (f"{HEALTH}.interval", values.parse_non_negative_duration),
    "health-timeout": (f"{HEALTH}.timeout", values.parse_non_negative_duration),
    "health-retries": (f"{HEALTH}.retries", values.parse_integer),
    "health-start-period": (f"{HEALTH}.start_period", values.parse_non_negative_duration),
    "health-start-interval": (f"{HEALTH}.start_interval", values.parse_non_negative_duration),
    "user": (f"{OPTIONS}.user", str),
    "workdir": (f"{OPTIONS}.directory", str),
    "isolation": (f"{OPTIONS}.isolation", str),
    "oom-score-adj": (f"{OPTIONS}.oom_score_adj", values.parse_integer),
    "limit-pids": (f"{OPTIONS}.pids", values.parse_integer),
    "limit-cpu": ("task.limits.nano_cpus", values.parse_nano_cpus),
    "limit-memory": ("task.limits.memory_bytes", values.parse_size),
    "reserve-cpu": ("task.reservations.nano_cpus", values.parse_nano_cpus),
    "reserve-memory": ("task.reservations.memory_bytes", values.parse_size),
    "restart-condition": (
        "task.restart.condition",
        make_choice_parser(_CONDITIONS, 'invalid RestartCondition: "{}"'),
    ),
    "restart-delay": ("task.restart.delay", values.parse_duration),
    "restart-max-attempts": ("task.restart.max_attempts", values.unsigned),
    "restart-window": ("task.restart.window", values.parse_duration),
    "replicas-max-per-node": ("task.placement.max_replicas", values.unsigned),
    "endpoint-mode": ("endpoint.mode", _MODE),
    **{
        f"{kind}-{name}": (f"{kind}.{name.replace('-', '_')}", read)
        for kind in ("update", "rollback")
        for name, read in _POLICY.items()
    },
}
"""Maps each single-valued flag to the spec field that it sets and the parser for its value."""
_ONLY_UPDATE: Mapping[str, tuple[str, Reader]] = {
    "image": ("task.container.image", str),
    "args": ("task.container.args", split_shell_words),
}
_SWITCHES = {
    "init": f"{OPTIONS}.init",
    "tty": f"{OPTIONS}.tty",
    "read-only": f"{OPTIONS}.read_only",
}
_LISTS: Mapping[str, tuple[str, Reader, Reader]] = {
    "label": ("labels", values.parse_label, str),
    "container-label": ("task.container.labels", values.parse_label, str),
    "env": ("task.container.env", values.validate_env_variable, str),
    "mount": ("task.container.mounts", _parse_mount, str),
    "secret": (
        "task.container.secrets",
        partial(values.parse_secret_or_config_reference, kind="secret"),
        str,
    ),
    "config": (
        "task.container.configs",
        partial(values.parse_secret_or_config_reference, kind="config"),
        str,
    ),
    "group": (f"{OPTIONS}.groups", str, str),
    "host": (f"{OPTIONS}.hosts", _parse_extra_host, str),
    "dns": (f"{OPTIONS}.nameservers", _parse_address, str),
    "dns-option": (f"{OPTIONS}.dns_options", str, str),
    "dns-search": (f"{OPTIONS}.dns_search", _parse_domain_name, str),
    "sysctl": (f"{OPTIONS}.sysctls", values.parse_key_value, str),
    "ulimit": (f"{OPTIONS}.ulimits", _parse_ulimit, str),
    "generic-resource": (GENERIC, values.validate_generic_resource, str),
    "constraint": ("task.placement.constraints", str, str),
    "placement-pref": (
        "task.placement.preferences",
        values.parse_spread_preference,
        values.parse_spread_preference,
    ),
    "publish": ("endpoint.ports", values.parse_published_ports, values.parse_published_ports),
    "network": (NETWORKS, _parse_network_flag, str),
}
"""Maps each list-valued flag to its spec field and the parsers for added and removed items.

In `docker service update`, each of these flags has an `-add` and an `-rm` variant.
"""

_SHORTHANDS = {"user": "u", "workdir": "w", "tty": "t", "label": "l", "env": "e", "publish": "p"}


def _make_flag(name: str, check: Reader | None = None, kind: Kind = "text") -> Flag:
    return Flag(name, kind, _SHORTHANDS.get(name, ""), check=check)


_COMMON_FLAGS = (
    *(_make_flag(name, read) for name, (_, read) in _SETTINGS.items()),
    _make_flag("replicas", values.unsigned),
    _make_flag("max-concurrent", values.unsigned),
    _make_flag("log-driver"),
    _make_flag("log-opt", values.validate_env_variable),
    _make_flag("cap-add"),
    _make_flag("cap-drop"),
    _make_flag("credential-spec", _parse_credential_spec),
    *(_make_flag(name, kind="switch") for name in _SWITCHES),
    _make_flag("no-healthcheck", kind="switch"),
    _make_flag("no-resolve-image", kind="switch"),
    _make_flag("with-registry-auth", kind="switch"),
    DETACH,
    QUIET,
)
CREATE_FLAGS = (
    *_COMMON_FLAGS,
    *(_make_flag(name, add) for name, (_, add, _) in _LISTS.items()),
    *map(_make_flag, ("name", "mode", "env-file")),
)
UPDATE_FLAGS = (
    *_COMMON_FLAGS,
    *(_make_flag(name, read) for name, (_, read) in _ONLY_UPDATE.items()),
    *(_make_flag(f"{name}-add", add) for name, (_, add, _) in _LISTS.items()),
    *(_make_flag(f"{name}-rm", remove) for name, (_, _, remove) in _LISTS.items()),
    _make_flag("force", kind="switch"),
    _make_flag("rollback", kind="switch"),
)


def parse_service_change(parsed: ParsedArguments, *, is_update: bool) -> ServiceChange:
    """Convert the flags of `service create` or `service update` to a `ServiceChange`."""
    readers = {**_SETTINGS, **_ONLY_UPDATE}
    if not is_update:  # only `create` accepts the endpoint mode in upper case
        readers["endpoint-mode"] = ("endpoint.mode", lambda text: _MODE(text.lower()))
    settings = {path: parsed.convert_last(flag, read) for flag, (path, read) in readers.items()}
    settings |= {path: parsed.get_optional_bool(flag) for flag, path in _SWITCHES.items()}
    if not is_update:
        settings[_SWITCHES["init"]] = parsed.is_set("init")
    add = "-add" if is_update else ""
    lists = {
        path: ListChange(
            parsed.convert_all(flag + add, read), parsed.convert_all(f"{flag}-rm", read_removal)
        )
        for flag, (path, read, read_removal) in _LISTS.items()
    }
    ports = lists["endpoint.ports"]
    lists["endpoint.ports"] = ListChange(tuple(chain(*ports.add)), tuple(chain(*ports.rm)))
    lists[OPTIONS] = ListChange(parsed.all("cap-add"), parsed.all("cap-drop"))
    for kind in KINDS:
        _check_duplicate_targets(kind, lists[f"task.container.{kind}s"].add)
    try:
        generic = values.parse_generic_resources(lists[GENERIC].add)
    except BadRequest as error:
        raise UsageError(str(error), "--generic-resource") from None
    lists[GENERIC] = replace(lists[GENERIC], add=generic)
    return ServiceChange(
        without_none(settings),
        {path: change for path, change in lists.items() if change != ListChange()},
        replicas=parsed.convert_last("replicas", values.parse_replicas),
        max_concurrent=parsed.convert_last("max-concurrent", values.parse_replicas),
        force=parsed.is_set("force"),
        no_health_check=parsed.get_optional_bool("no-healthcheck"),
        log_driver=parsed.last("log-driver") or "",
        log_options=parsed.all("log-opt"),
        credential_spec=parsed.convert_last("credential-spec", _parse_credential_spec),
    )


def _check_duplicate_targets(kind: str, added: Sequence[Reference]) -> None:
    files: list[str | None] = []
    for reference in added:
        if reference.file in files:
            raise UsageError(
                f"duplicate {kind} target for {reference.name} not allowed", f"--{kind}"
            )
        files.append(reference.file)
