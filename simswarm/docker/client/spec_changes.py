"""Describes updates to service and node specs, and applies them.

A change is an immutable value, built from the flags of `docker service update` or from a scenario's
`update`. It identifies fields by their path in `ServiceSpec`; all other fields are left unchanged.
Flags are parsed in `commands/service_flags.py`, and `operations.py` sends the new spec.

Source: docker/cli cli/command/service/update.go (updateService and below), node/update.go.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from simswarm.docker.capabilities import RESET, effective_capabilities, normalize_capabilities
from simswarm.docker.errors import Refusal
from simswarm.docker.spec_fields import edit_field, set_field
from simswarm.docker.values import Lookup, fill_from_environment, parse_key_value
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
GENERIC = "task.reservations.generic"
MOUNTS = "task.container.mounts"
NETWORKS = "task.networks"
OPTIONS = "task.container.options"
ENV = "task.container.env"
_MONITORING_PERIODS = ("update.monitor", "rollback.monitor")


class ListChange(Value, frozen=True):
    """Items to add to a list, and names of items to remove from it."""

    add: tuple[Any, ...] = ()
    rm: tuple[Any, ...] = ()


class ServiceChange(Value, frozen=True):
    """The changes that an update makes to a service spec."""

    settings: Mapping[str, Any] = {}
    """New values by spec path, such as `task.container.image`."""
    lists: Mapping[str, ListChange] = {}
    """List changes by spec path, for the paths in `_EDITS`. Networks are identified by name."""
    replicas: int | None = None
    max_concurrent: int | None = None
    """The concurrency limit of a new job. Docker ignores it in an update."""
    force: bool = False
    no_health_check: bool | None = None
    """The value of `--no-healthcheck`, or None if the flag was not given.

    True disables the health check, including one that the image defines. False undoes that.
    """
    log_driver: str = ""
    log_options: tuple[str, ...] = ()
    """Log driver options as `NAME=value`. They are ignored unless `log_driver` is set."""
    credential_spec: str | None = None
    """The Windows credential spec as `SOURCE://LOCATION`. An empty string removes it."""

    def fill_from_client_environment(self, variable: Lookup) -> ServiceChange:
        """Fill in variables and log options that have no value from the client's environment."""
        lists = dict(self.lists)
        if ENV in lists:
            lists[ENV] = replace(lists[ENV], add=fill_from_environment(lists[ENV].add, variable))
        return replace(
            self, lists=lists, log_options=fill_from_environment(self.log_options, variable)
        )


class NodeChange(Value, frozen=True):
    """The changes that `docker node update` makes to a node spec."""

    labels: ListChange = ListChange()
    availability: Availability | None = None
    role: NodeRole | None = None


def without_none(values: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the settings that are None."""
    return {key: value for key, value in values.items() if value is not None}


def apply_node_change(spec: NodeSpec, change: NodeChange) -> NodeSpec:
    """Apply a change to a node spec. As in Docker, removing a label wins over adding it.

    Raises:
        Refusal: A label to be removed does not exist.
    """
    known = {**dict(spec.labels), **dict(change.labels.add)}
    for key in change.labels.rm:
        if key not in known:
            raise Refusal(f"key {key} doesn't exist in node's labels")
        del known[key]
    new = without_none({"availability": change.availability, "role": change.role})
    return replace(spec, labels=labels(known), **new)


def apply_service_change(
    spec: ServiceSpec, change: ServiceChange, network_ids: Mapping[str, str] | None = None
) -> ServiceSpec:
    """Return a service spec with a change applied.

    Args:
        spec: The current spec.
        change: The change to apply.
        network_ids: The ids of the networks in the change, by name.

    Raises:
        Refusal: The Docker CLI would refuse the change.
    """
    has_health = any(path.startswith(HEALTH) for path in change.settings)
    if change.no_health_check:
        if has_health:
            raise Refusal(HEALTH_CONFLICT)
        spec = set_field(spec, HEALTH, HealthCheck(test=("NONE",)))
    elif has_health or change.no_health_check is False:
        spec = edit_field(spec, f"{HEALTH}.test", _clear_if_equal, ("NONE",))
    spec = with_single_valued_changes(spec, change)
    networks = partial(_edit_networks, ids=network_ids or {})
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


def with_single_valued_changes(spec: ServiceSpec, change: ServiceChange) -> ServiceSpec:
    """Return a service spec with the single-valued fields of a `ServiceChange` applied.

    These include the log driver and the credential spec.
    """
    for path, value in change.settings.items():
        # The Engine API can't distinguish a period of 0 from none, so Swarm uses its default.
        is_unset = path in _MONITORING_PERIODS and value == 0
        spec = set_field(spec, path, None if is_unset else value)
    if change.log_driver:
        options = labels(dict(parse_key_value(option) for option in change.log_options))
        spec = set_field(spec, "task.log_driver", change.log_driver)
        spec = set_field(spec, f"{OPTIONS}.log_options", options)
    if change.credential_spec is not None:
        source, _, location = change.credential_spec.partition("://")
        credentials = CredentialSpec(source, location) if source else None
        spec = set_field(spec, f"{OPTIONS}.credential_spec", credentials)
    return spec


def _clear_if_equal(old: tuple[str, ...], unwanted: tuple[str, ...]) -> tuple[str, ...]:
    return () if old == unwanted else old


# ── lists ────────────────────────────────────────────────────────────────────────────────────


def _edit_sorted_list(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Add and remove strings, and sort the result. Duplicates are kept."""
    return tuple(sorted(item for item in (*old, *change.add) if item not in change.rm))


def _edit_sorted_set(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Add and remove strings, and sort the result without duplicates."""
    return tuple(dict.fromkeys(_edit_sorted_list(old, change)))


def _edit_placement_preferences(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    return (*(label for label in old if label not in change.rm), *change.add)


def _edit_extra_hosts(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Remove `name` or `name:address` from lines of `/etc/hosts`, then add lines."""
    lines = []
    for line in old:
        address, *names = line.split()
        for removal in change.rm:
            name, _, only_address = removal.partition(":")
            names = [host for host in names if host != name or only_address not in ("", address)]
        if names:
            lines.append(f"{address} {' '.join(names)}")
    return tuple(dict.fromkeys((*lines, *change.add)))


def _edit_networks(
    old: tuple[NetworkReference, ...], change: ListChange, ids: Mapping[str, str]
) -> tuple[NetworkReference, ...]:
    """Add and remove networks, and sort them by ID as the Docker CLI does."""
    removed = [ids.get(name, name) for name in change.rm]
    kept = {reference.target: reference for reference in old if reference.target not in removed}
    for new in change.add:
        id = ids.get(new.target, new.target)
        if id in kept:
            raise Refusal(f"service is already attached to network {new.target}")
        kept[id] = replace(new, target=id)
    return tuple(kept[id] for id in sorted(kept))


def _edit_env_variables(old: tuple[str, ...], change: ListChange) -> tuple[str, ...]:
    """Add and remove environment variables. A variable that is both added and removed is set."""
    kept = [variable for variable in old if parse_key_value(variable)[0] not in change.rm]
    if not change.add:
        return tuple(kept)
    return tuple(
        {parse_key_value(variable)[0]: variable for variable in (*kept, *change.add)}.values()
    )


def edit_labels(old: Labels, change: ListChange) -> Labels:
    """Remove labels by their keys, then add labels."""
    kept = {key: value for key, value in old if key not in change.rm}
    return labels({**kept, **dict(change.add)})


def _reduce_removals_to_keys(change: ListChange) -> ListChange:
    """Reduce the `KEY=VALUE` removals of a change to their keys."""
    return replace(change, rm=tuple(parse_key_value(entry)[0] for entry in change.rm))


def _edit_sysctls(old: Labels, change: ListChange) -> Labels:
    return edit_labels(old, _reduce_removals_to_keys(change))


def _edit_secret_or_config_references(
    old: tuple[Reference, ...], change: ListChange
) -> tuple[Reference, ...]:
    return (*(reference for reference in old if reference.name not in change.rm), *change.add)


def _edit_generic_resources(
    old: tuple[GenericResource, ...], change: ListChange
) -> tuple[GenericResource, ...]:
    by_kind = {resource.kind: resource for resource in (*old, *change.add)}
    for kind in change.rm:
        if by_kind.pop(kind, None) is None:
            raise Refusal(f"could not find generic-resource `{kind}` to remove it")
    return tuple(by_kind.values())


def _edit_mounts(old: tuple[Mount, ...], change: ListChange) -> tuple[Mount, ...]:
    new = {mount.target: mount for mount in change.add}
    if len(new) < len(change.add):
        raise Refusal("duplicate mount target")
    by_target = {**{mount.target: mount for mount in reversed(old)}, **new}
    kept = [mount for mount in by_target.values() if mount.target not in change.rm]
    return tuple(sorted(kept, key=lambda mount: (mount.source, mount.target)))


def _edit_ports(old: tuple[Port, ...], change: ListChange) -> tuple[Port, ...]:
    """Apply `--publish-add` and `--publish-rm` to a service's published ports.

    If an existing port is both added and removed, the removal wins.
    """

    def text(port: Port) -> str:
        return f"{port.published}:{port.target}/{port.protocol}/{port.mode}"

    removed = [(port.target, port.protocol, port.mode) for port in change.rm]
    existing = {text(port): port for port in reversed(old)}
    kept = [
        port for port in existing.values() if (port.target, port.protocol, port.mode) not in removed
    ]
    added = [port for port in change.add if text(port) not in existing]
    return tuple(sorted((*kept, *added), key=text))


def edit_ulimits(old: tuple[Ulimit, ...], change: ListChange) -> tuple[Ulimit, ...]:
    """Remove ulimits by their names, add ulimits, and sort the result by name."""
    removed = _reduce_removals_to_keys(change).rm
    limits = {ulimit.name: ulimit for ulimit in old if ulimit.name not in removed}
    limits |= {ulimit.name: ulimit for ulimit in change.add}
    return tuple(limits[name] for name in sorted(limits))


def _edit_capabilities(old: ContainerOptions, change: ListChange) -> ContainerOptions:
    """Add and drop a container's capabilities. A capability in both lists is added.

    Adding a dropped capability only removes it from the drop list; a second update puts it on the
    add list. Dropping an added capability works the same way.
    """
    add = normalize_capabilities(change.add)
    drop = normalize_capabilities(change.rm)
    added = normalize_capabilities(() if RESET in add else old.capabilities_add)
    dropped = normalize_capabilities(() if RESET in drop else old.capabilities_drop)
    for names, target, opposite in (
        ([name for name in drop if name not in add], dropped, added),
        (list(add), added, dropped),
    ):
        for name in names:
            if name in opposite:
                del opposite[name]
            elif name != RESET:
                target[name] = None
    return replace(
        old,
        capabilities_add=effective_capabilities(added),
        capabilities_drop=effective_capabilities(dropped),
    )


_EDITS: Mapping[str, Callable[[Any, ListChange], Any]] = {
    "labels": edit_labels,
    "endpoint.ports": _edit_ports,
    ENV: _edit_env_variables,
    "task.container.labels": edit_labels,
    MOUNTS: _edit_mounts,
    "task.container.secrets": _edit_secret_or_config_references,
    "task.container.configs": _edit_secret_or_config_references,
    "task.placement.constraints": _edit_sorted_list,
    "task.placement.preferences": _edit_placement_preferences,
    GENERIC: _edit_generic_resources,
    OPTIONS: _edit_capabilities,
    f"{OPTIONS}.groups": _edit_sorted_list,
    f"{OPTIONS}.hosts": _edit_extra_hosts,
    f"{OPTIONS}.sysctls": _edit_sysctls,
    f"{OPTIONS}.ulimits": edit_ulimits,
    **{
        f"{OPTIONS}.{name}": _edit_sorted_set
        for name in ("nameservers", "dns_options", "dns_search")
    },
}
"""The function that applies a `ListChange` to each list field of a service spec, by field path."""
