"""Changes of a service's or a node's spec, and the spec that results from them.

A change is a frozen value, made from the flags of `docker service update` or from a scenario's
`update`. It names fields by their path in `ServiceSpec`; all other fields stay as they are.

Source: docker/cli cli/command/service/update.go (updateService and below), node/update.go.
Not here: reading flags (`commands/service_flags.py`), sending the result (`operations.py`).
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from simswarm.docker.capabilities import RESET, capabilities, in_effect
from simswarm.docker.errors import Refusal
from simswarm.docker.spec_fields import edit_field
from simswarm.docker.values import Lookup, fill_from_environment, key_value
from simswarm.swarm.base.engine import ContainerOptions, CredentialSpec, HealthCheck, Ulimit
from simswarm.swarm.base.values import Labels, Value, labels, replace
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import (
    Availability,
    GenericResource,
    Mount,
    NodeRole,
    NodeSpec,
    Port,
    Replicated,
    ServiceSpec,
)

HEALTH = "task.container.health"
MOUNTS = "task.container.mounts"
NETWORKS = "task.networks"
OPTIONS = "task.container.options"
ENV = "task.container.env"


class ListChange(Value, frozen=True):
    """Items to add to a list, and names of items to remove from it."""

    add: tuple[Any, ...] = ()
    rm: tuple[Any, ...] = ()


class ServiceChange(Value, frozen=True):
    """Everything that an update can change in a service."""

    settings: Mapping[str, Any] = {}
    """Path → new value, such as `task.container.image`."""
    lists: Mapping[str, ListChange] = {}
    """Path → changes of a list, for the paths in `_EDITS`. Networks are meant by name."""
    replicas: int | None = None
    max_concurrent: int | None = None
    """For new jobs; docker ignores it in an update."""
    force: bool = False
    no_health_check: bool | None = None
    """True: no health check, whatever the image says; False: this no longer applies."""
    log_driver: str = ""
    log_options: tuple[str, ...] = ()
    """`NAME=value`; they have no effect without a driver."""
    credential_spec: str | None = None
    """`SOURCE://LOCATION`, for Windows containers; an empty text removes the old one."""

    def in_environment(self, variable: Lookup) -> ServiceChange:
        """Give variables and log options without a value those of the client's environment."""
        lists = dict(self.lists)
        if ENV in lists:
            lists[ENV] = replace(lists[ENV], add=fill_from_environment(lists[ENV].add, variable))
        return replace(
            self, lists=lists, log_options=fill_from_environment(self.log_options, variable)
        )


class NodeChange(Value, frozen=True):
    """Everything that `docker node update` can change in a node."""

    labels: ListChange = ListChange()
    availability: Availability | None = None
    role: NodeRole | None = None


def without_none(values: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the settings that are None."""
    return {key: value for key, value in values.items() if value is not None}


def changed_node(spec: NodeSpec, change: NodeChange) -> NodeSpec:
    """Apply a change to a spec. A label that is both added and removed is gone, as in docker.

    Raises:
        Refusal: a label to be removed isn't there.
    """
    known = {**dict(spec.labels), **dict(change.labels.add)}
    for key in change.labels.rm:
        if key not in known:
            raise Refusal(f"key {key} doesn't exist in node's labels")
        del known[key]
    new = without_none({"availability": change.availability, "role": change.role})
    return replace(spec, labels=labels(known), **new)


def changed_service(
    spec: ServiceSpec, change: ServiceChange, network_ids: Mapping[str, str] | None = None
) -> ServiceSpec:
    """Apply a change to a spec.

    Args:
        spec: The spec.
        change: The change.
        network_ids: The ids of the networks in the change, by name.

    Raises:
        Refusal: docker itself refuses it.
    """
    has_health = any(path.startswith(HEALTH) for path in change.settings)
    if change.no_health_check:
        if has_health:
            raise Refusal(HEALTH_CONFLICT)
        spec = edit_field(spec, HEALTH, _new, HealthCheck(test=("NONE",)))
    elif has_health or change.no_health_check is False:
        spec = edit_field(spec, f"{HEALTH}.test", _without, ("NONE",))
    spec = with_settings(spec, change)
    networks = partial(_networks, ids=network_ids or {})
    for path, items in change.lists.items():
        spec = edit_field(spec, path, _EDITS.get(path, networks), items)
    if change.force:
        spec = edit_field(spec, "task.force_update", operator.add, 1)
    if change.replicas is None:
        return spec
    if not isinstance(spec.mode, Replicated):
        raise Refusal("replicas can only be used with replicated mode")
    return replace(spec, mode=Replicated(change.replicas))


HEALTH_CONFLICT = "--no-healthcheck conflicts with --health-* options"


def with_settings(spec: ServiceSpec, change: ServiceChange) -> ServiceSpec:
    """Apply the settings of a change, and its log driver and credential spec."""
    for path, value in change.settings.items():
        spec = edit_field(spec, path, _new, value)
    if change.log_driver:
        options = labels(dict(key_value(one) for one in change.log_options))
        spec = edit_field(spec, "task.log_driver", _new, change.log_driver)
        spec = edit_field(spec, f"{OPTIONS}.log_options", _new, options)
    if change.credential_spec is not None:
        source, _, location = change.credential_spec.partition("://")
        credentials = CredentialSpec(source, location) if source else None
        spec = edit_field(spec, f"{OPTIONS}.credential_spec", _new, credentials)
    return spec


def _new(old: Any, new: Any) -> Any:
    return new


def _without(old: tuple[str, ...], unwanted: tuple[str, ...]) -> tuple[str, ...]:
    return () if old == unwanted else old


# ── lists ────────────────────────────────────────────────────────────────────────────────────


def _sorted(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Add texts, remove others, and sort them; a text can be there twice."""
    return tuple(sorted(one for one in (*old, *change.add) if one not in change.rm))


def _distinct(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Like `_sorted`, but with every text once."""
    return tuple(dict.fromkeys(_sorted(old, change)))


def _preferences(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    return (*(one for one in old if one not in change.rm), *change.add)


def _hosts(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Remove `name` or `name:address` from lines of `/etc/hosts`, then add lines."""
    found = []
    for line in old:
        address, *names = line.split()
        for gone in change.rm:
            name, _, of = gone.partition(":")
            names = [one for one in names if one != name or of not in ("", address)]
        found += [f"{address} {' '.join(names)}"] if names else []
    return tuple(dict.fromkeys((*found, *change.add)))


def _networks(
    old: tuple[NetworkReference, ...], change: ListChange, ids: Mapping[str, str]
) -> tuple[NetworkReference, ...]:
    """Change networks; docker sends them in order of their ids."""
    gone = [ids.get(name, name) for name in change.rm]
    kept = {one.target: one for one in old if one.target not in gone}
    for new in change.add:
        id = ids.get(new.target, new.target)
        if id in kept:
            raise Refusal(f"service is already attached to network {new.target}")
        kept[id] = replace(new, target=id)
    return tuple(kept[id] for id in sorted(kept))


def _variables(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Change variables. A new value takes the place of the old one, even if `rm` names it, too."""
    kept = [one for one in old if key_value(one)[0] not in change.rm]
    if not change.add:
        return tuple(kept)
    return tuple({key_value(one)[0]: one for one in (*kept, *change.add)}.values())


def _labels(old: Labels, change: ListChange) -> Labels:
    kept = {key: value for key, value in old if key not in change.rm}
    return labels({**kept, **dict(change.add)})


def _by_key(change: ListChange) -> ListChange:
    """Let `KEY=VALUE` remove KEY, whatever its value."""
    return replace(change, rm=tuple(key_value(one)[0] for one in change.rm))


def _sysctls(old: Labels, change: ListChange) -> Labels:
    return _labels(old, _by_key(change))


def _references(old: tuple[Reference, ...], change: ListChange) -> tuple[Reference, ...]:
    return (*(one for one in old if one.name not in change.rm), *change.add)


def _generic(old: tuple[GenericResource, ...], change: ListChange) -> tuple[GenericResource, ...]:
    by_kind = {one.kind: one for one in (*old, *change.add)}
    for kind in change.rm:
        if by_kind.pop(kind, None) is None:
            raise Refusal(f"could not find generic-resource `{kind}` to remove it")
    return tuple(by_kind.values())


def _mounts(old: tuple[Mount, ...], change: ListChange) -> tuple[Mount, ...]:
    new = {one.target: one for one in change.add}
    if len(new) < len(change.add):
        raise Refusal("duplicate mount target")
    by_target = {**{one.target: one for one in reversed(old)}, **new}
    kept = [one for one in by_target.values() if one.target not in change.rm]
    return tuple(sorted(kept, key=lambda one: (one.source, one.target)))


def _ports(old: tuple[Port, ...], change: ListChange) -> tuple[Port, ...]:
    """Change ports. One that was there already isn't added, even if it is removed."""

    def text(port: Port) -> str:
        return f"{port.published}:{port.target}/{port.protocol}/{port.mode}"

    gone = [(port.target, port.protocol, port.mode) for port in change.rm]
    there = {text(port): port for port in reversed(old)}
    kept = [one for one in there.values() if (one.target, one.protocol, one.mode) not in gone]
    return tuple(sorted((*kept, *(one for one in change.add if text(one) not in there)), key=text))


def _ulimits(old: tuple[Ulimit, ...], change: ListChange) -> tuple[Ulimit, ...]:
    limits = {one.name: one for one in old if one.name not in _by_key(change).rm}
    limits |= {one.name: one for one in change.add}
    return tuple(limits[name] for name in sorted(limits))


def _capabilities(old: ContainerOptions, change: ListChange) -> ContainerOptions:
    """Add capabilities to a container's, and drop others; one that is in both lists is added.

    A capability that was dropped is no longer dropped if it is added; a second time adds it. The
    same holds the other way round.
    """
    add, drop = capabilities(change.add), capabilities(change.rm)
    added = capabilities(() if RESET in add else old.capabilities_add)
    dropped = capabilities(() if RESET in drop else old.capabilities_drop)
    for names, there, opposite in (
        ([one for one in drop if one not in add], dropped, added),
        (list(add), added, dropped),
    ):
        for name in names:
            if name in opposite:
                del opposite[name]
            elif name != RESET:
                there[name] = None
    return replace(old, capabilities_add=in_effect(added), capabilities_drop=in_effect(dropped))


_EDITS: Mapping[str, Callable[[Any, ListChange], Any]] = {
    "labels": _labels,
    "endpoint.ports": _ports,
    ENV: _variables,
    "task.container.labels": _labels,
    MOUNTS: _mounts,
    "task.container.secrets": _references,
    "task.container.configs": _references,
    "task.placement.constraints": _sorted,
    "task.placement.preferences": _preferences,
    "task.reservations.generic": _generic,
    OPTIONS: _capabilities,
    f"{OPTIONS}.groups": _sorted,
    f"{OPTIONS}.hosts": _hosts,
    f"{OPTIONS}.sysctls": _sysctls,
    f"{OPTIONS}.ulimits": _ulimits,
    **{f"{OPTIONS}.{name}": _distinct for name in ("nameservers", "dns_options", "dns_search")},
}
"""Path of a list → the function that changes it; `NETWORKS` needs the networks' ids as well."""
