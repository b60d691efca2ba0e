"""The flags of `docker service create` and `docker service update`, and the change they make.

The two commands know the same settings; `update` has an `-add` and an `-rm` form for lists.

Options of the container's inside (user, capabilities, DNS, kernel limits, logs) have no effect on a
simulated container that runs: they are checked, shown, and make new tasks when they change.

Source: docker/cli cli/command/service/opts.go (addServiceFlags), create.go, update.go.
Not here: the resulting specs (`new_services.py`, `spec_changes.py`).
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
from simswarm.docker.client.spec_changes import (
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
    Parsed,
    UsageError,
    one_of,
    quoted,
)
from simswarm.docker.shell_words import shell_words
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
    *("core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc"),
    *("rss", "rtprio", "rttime", "sigpending", "stack"),
)


def _network(text: str) -> NetworkReference:
    """`front`, or `name=front,alias=shop`; docker turns the long form into lower case."""
    if not values.LONG_FORM.search(text):
        return NetworkReference(text)
    name, aliases, options = "", list[str](), dict[str, str]()
    for part in values.comma_separated(text):
        key, equals, value = (one.strip().lower() for one in part.partition("="))
        if not equals:
            raise BadValue(f"invalid field {part}")
        match key:
            case "name":
                name = value
            case "alias":
                aliases.append(value)
            case "driver-opt":
                key, equals, value = (one.strip() for one in value.partition("="))
                if not equals:
                    raise BadValue("invalid key value pair format in driver options")
                options[key] = value
            case "ip" | "ip6":
                pass  # for single containers
            case _:
                raise BadValue(f"invalid field key {key}")
    if not name:
        raise BadValue("network name/id is not specified")
    return NetworkReference(name, tuple(aliases), labels(options))


def _host(text: str) -> str:
    """Convert `name:address` or `name=address` to the engine's `address name`."""
    name, separator, address = text.partition("=" if "=" in text else ":")
    if not separator or not name or ":" in name:
        raise BadValue(f"bad format for add-host: {quoted(text)}")
    address = re.sub(r"^\[(.+)\]$", r"\1", address)
    if address != "host-gateway" and _ip(address) is None:
        raise BadValue(f"invalid IP address in add-host: {quoted(address)}")
    return f"{address} {name}"


def _mount(text: str) -> Mount:
    found = values.mount(text)
    if found.kind not in (*values.MOUNT_KINDS, CLUSTER):  # which the swarm may refuse
        raise BadRequest(f'Error response from daemon: invalid MountType: "{found.kind}"')
    spread = dict(found.options).get("bind.propagation", "")
    if spread and spread not in _PROPAGATIONS:
        raise BadRequest(f'Error response from daemon: invalid MountPropagation: "{spread}"')
    if found.source.startswith("."):  # as clients since 23 do; the working directory is the root
        return replace(found, source=posixpath.normpath(f"/{found.source}"))
    return found


_PROPAGATIONS = ("private", "rprivate", "shared", "rshared", "slave", "rslave")


def _address(text: str) -> str:
    found = _ip(text)
    if found is None:
        raise BadValue(f"{text} is not an ip address")
    return found


def _ip(text: str) -> str | None:
    """Return an IP address in its usual form; None: it is none."""
    try:
        found = ipaddress.ip_address(text.strip())
    except ValueError:
        return None
    return None if "%" in text else str(getattr(found, "ipv4_mapped", None) or found)


def _domain(text: str) -> str:
    text = text.strip(" ")
    found = _DOMAIN.fullmatch(text)
    if text == ".":
        return text
    if found is None or not re.search("[a-zA-Z]", text) or len(found[1]) >= 255:
        raise BadValue(f"{text} is not a valid domain")
    return found[1]


def _credential_spec(text: str) -> str:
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


def _ulimit(text: str) -> Ulimit:
    """`nofile=1024:2048`."""
    name, equals, both = text.partition("=")
    if not equals:
        raise BadValue(f"invalid ulimit argument: {text}")
    if name not in _ULIMITS:
        raise BadValue(f"invalid ulimit type: {name}")
    if both.count(":") > 1:
        raise BadValue(
            f"too many limit value arguments - {both}, can only have up to two, `soft[:hard]`"
        )
    soft, _, hard = both.partition(":")
    found = Ulimit(name, values.integer(soft), values.integer(hard or soft))
    above = "ulimit soft limit must be less than or equal to hard limit"
    if found.hard != -1 and found.soft == -1:
        raise BadValue(f"{above}: soft: -1 (unlimited), hard: {found.hard}")
    if found.hard != -1 and found.soft > found.hard:
        raise BadValue(f"{above}: {found.soft} > {found.hard}")
    return found


# ── the flags ────────────────────────────────────────────────────────────────────────────────

Reader = Callable[[str], Any]
_ACTIONS = {action.name.lower(): action for action in FailureAction}
_ORDERS = {order.name.lower().replace("_", "-"): order for order in UpdateOrder}
_CONDITIONS = {one.name.lower().replace("_", "-"): one for one in RestartCondition}
_MODES = {"vip": EndpointMode.VIP, "dnsrr": EndpointMode.DNSRR}
# an empty word means the default
_ACTIONS[""], _ORDERS[""] = FailureAction.PAUSE, UpdateOrder.STOP_FIRST
_CONDITIONS[""], _MODES[""] = RestartCondition.ANY, EndpointMode.VIP


_MODE = one_of(_MODES, 'invalid resolution mode: "{}"')
_POLICY: Mapping[str, Reader] = {
    "parallelism": values.unsigned,
    "delay": values.duration,
    # the message is the same for rollbacks
    "failure-action": one_of(_ACTIONS, "unrecognized update failure action {}"),
    "monitor": values.duration,
    "max-failure-ratio": values.ratio,
    "order": one_of(_ORDERS, "unrecognized update order {}"),
}
_SETTINGS: Mapping[str, tuple[str, Reader]] = {
    "entrypoint": ("task.container.command", shell_words),
    "hostname": ("task.container.hostname", str),
    "stop-grace-period": ("task.container.stop_grace", values.duration),
    "stop-signal": ("task.container.stop_signal", str),
    "health-cmd": (f"{HEALTH}.test", lambda text: ("CMD-SHELL", text) if text else ()),
    "health-interval": (f"{HEALTH}.interval", values.non_negative_duration),
    "health-timeout": (f"{HEALTH}.timeout", values.non_negative_duration),
    "health-retries": (f"{HEALTH}.retries", values.integer),
    "health-start-period": (f"{HEALTH}.start_period", values.non_negative_duration),
    "health-start-interval": (f"{HEALTH}.start_interval", values.non_negative_duration),
    "user": (f"{OPTIONS}.user", str),
    "workdir": (f"{OPTIONS}.directory", str),
    "isolation": (f"{OPTIONS}.isolation", str),
    "oom-score-adj": (f"{OPTIONS}.oom_score_adj", values.integer),
    "limit-pids": (f"{OPTIONS}.pids", values.integer),
    "limit-cpu": ("task.limits.nano_cpus", values.nano_cpus),
    "limit-memory": ("task.limits.memory_bytes", values.size),
    "reserve-cpu": ("task.reservations.nano_cpus", values.nano_cpus),
    "reserve-memory": ("task.reservations.memory_bytes", values.size),
    "restart-condition": (
        "task.restart.condition",
        one_of(_CONDITIONS, 'invalid RestartCondition: "{}"'),
    ),
    "restart-delay": ("task.restart.delay", values.duration),
    "restart-max-attempts": ("task.restart.max_attempts", values.unsigned),
    "restart-window": ("task.restart.window", values.duration),
    "replicas-max-per-node": ("task.placement.max_replicas", values.unsigned),
    "endpoint-mode": ("endpoint.mode", _MODE),
    **{
        f"{kind}-{name}": (f"{kind}.{name.replace('-', '_')}", read)
        for kind in ("update", "rollback")
        for name, read in _POLICY.items()
    },
}
"""Flag → path in the spec, and how to parse the value."""
_ONLY_UPDATE: Mapping[str, tuple[str, Reader]] = {
    "image": ("task.container.image", str),
    "args": ("task.container.args", shell_words),
}
_SWITCHES = {
    "init": f"{OPTIONS}.init",
    "tty": f"{OPTIONS}.tty",
    "read-only": f"{OPTIONS}.read_only",
}
GENERIC = "task.reservations.generic"
_LISTS: Mapping[str, tuple[str, Reader, Reader]] = {
    "label": ("labels", values.label, str),
    "container-label": ("task.container.labels", values.label, str),
    "env": ("task.container.env", values.variable, str),
    "mount": ("task.container.mounts", _mount, str),
    "secret": ("task.container.secrets", partial(values.reference, kind="secret"), str),
    "config": ("task.container.configs", partial(values.reference, kind="config"), str),
    "group": (f"{OPTIONS}.groups", str, str),
    "host": (f"{OPTIONS}.hosts", _host, str),
    "dns": (f"{OPTIONS}.nameservers", _address, str),
    "dns-option": (f"{OPTIONS}.dns_options", str, str),
    "dns-search": (f"{OPTIONS}.dns_search", _domain, str),
    "sysctl": (f"{OPTIONS}.sysctls", values.key_value, str),
    "ulimit": (f"{OPTIONS}.ulimits", _ulimit, str),
    "generic-resource": (GENERIC, values.generic_resource, str),
    "constraint": ("task.placement.constraints", str, str),
    "placement-pref": ("task.placement.preferences", values.spread, values.spread),
    "publish": ("endpoint.ports", values.ports, values.ports),
    "network": (NETWORKS, _network, str),
}
"""Flag → path in the spec, and how to parse items to add and to remove. `update` has an `-add` and
an `-rm` form of each."""

_LETTERS = {"user": "u", "workdir": "w", "tty": "t", "label": "l", "env": "e", "publish": "p"}


def _flag(name: str, check: Reader | None = None, kind: Kind = "text") -> Flag:
    return Flag(name, kind, _LETTERS.get(name, ""), check=check)


_BOTH = (
    *(_flag(name, read) for name, (_, read) in _SETTINGS.items()),
    _flag("replicas", values.unsigned),
    _flag("max-concurrent", values.unsigned),
    _flag("log-driver"),
    _flag("log-opt", values.variable),
    _flag("cap-add"),
    _flag("cap-drop"),
    _flag("credential-spec", _credential_spec),
    *(_flag(name, kind="switch") for name in _SWITCHES),
    _flag("no-healthcheck", kind="switch"),
    _flag("no-resolve-image", kind="switch"),
    _flag("with-registry-auth", kind="switch"),
    DETACH,
    QUIET,
)
CREATE_FLAGS = (
    *_BOTH,
    *(_flag(name, add) for name, (_, add, _) in _LISTS.items()),
    *map(_flag, ("name", "mode", "env-file")),
)
UPDATE_FLAGS = (
    *_BOTH,
    *(_flag(name, read) for name, (_, read) in _ONLY_UPDATE.items()),
    *(_flag(f"{name}-add", add) for name, (_, add, _) in _LISTS.items()),
    *(_flag(f"{name}-rm", remove) for name, (_, _, remove) in _LISTS.items()),
    _flag("force", kind="switch"),
    _flag("rollback", kind="switch"),
)


def service_change(parsed: Parsed, *, is_update: bool) -> ServiceChange:
    """Convert the flags of `create` or `update` to a change."""
    readers = {**_SETTINGS, **_ONLY_UPDATE}
    if not is_update:  # only here docker takes capital letters
        readers["endpoint-mode"] = ("endpoint.mode", lambda text: _MODE(text.lower()))
    settings = {path: parsed.one(flag, read) for flag, (path, read) in readers.items()}
    settings |= {path: parsed.switch(flag) for flag, path in _SWITCHES.items()}
    if not is_update:
        settings[_SWITCHES["init"]] = parsed.is_set("init")
    add = "-add" if is_update else ""
    lists = {
        path: ListChange(parsed.each(flag + add, read), parsed.each(f"{flag}-rm", read_gone))
        for flag, (path, read, read_gone) in _LISTS.items()
    }
    ports = lists["endpoint.ports"]
    lists["endpoint.ports"] = ListChange(tuple(chain(*ports.add)), tuple(chain(*ports.rm)))
    lists[OPTIONS] = ListChange(parsed.all("cap-add"), parsed.all("cap-drop"))
    for kind in KINDS:
        _check_references(kind, lists[f"task.container.{kind}s"].add)
    try:
        generic = values.generic_resources(lists[GENERIC].add)
    except BadRequest as error:
        raise UsageError(str(error), "--generic-resource") from None
    lists[GENERIC] = replace(lists[GENERIC], add=generic)
    return ServiceChange(
        without_none(settings),
        {path: change for path, change in lists.items() if change != ListChange()},
        replicas=parsed.one("replicas", values.replicas),
        max_concurrent=parsed.one("max-concurrent", values.replicas),
        force=parsed.is_set("force"),
        no_health_check=parsed.switch("no-healthcheck"),
        log_driver=parsed.last("log-driver") or "",
        log_options=parsed.all("log-opt"),
        credential_spec=parsed.one("credential-spec", _credential_spec),
    )


def _check_references(kind: str, added: Sequence[Reference]) -> None:
    files: list[str | None] = []
    for one in added:
        if one.file in files:
            raise UsageError(f"duplicate {kind} target for {one.name} not allowed", f"--{kind}")
        files.append(one.file)
