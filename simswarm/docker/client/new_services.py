"""Build the spec of a new service from the flags of `docker service create`.

Docker passes most lists on unchanged, and the manager refuses duplicates. `service update` sorts
them (`spec_changes.py`).

Source: docker/cli cli/command/service/opts.go (ToService); moby daemon/cluster/convert/service.go.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from simswarm.docker.capabilities import initial_capabilities
from simswarm.docker.client.spec_changes import (
    ENV,
    HEALTH,
    HEALTH_CONFLICT,
    OPTIONS,
    ListChange,
    ServiceChange,
    edit_labels,
    edit_ulimits,
    with_single_valued_changes,
)
from simswarm.docker.errors import Refusal
from simswarm.docker.spec_fields import edit_field, set_field
from simswarm.docker.values import parse_key_value
from simswarm.swarm.base.engine import ContainerOptions, HealthCheck
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.specs import (
    ContainerSpec,
    EndpointSpec,
    Global,
    GlobalJob,
    Replicated,
    ReplicatedJob,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)

_MAX_REPLICAS_PATH = "task.placement.max_replicas"


class NewService(Value, frozen=True):
    """The parsed arguments of `docker service create`.

    `settings` holds the flags that the command shares with `docker service update`.
    """

    image: str
    args: tuple[str, ...]
    name: str
    mode: str
    settings: ServiceChange
    start_period_enables_check: bool = False
    """True if `--health-start-period` alone creates a health check, as it does since client 25."""

    @property
    def spec(self) -> ServiceSpec:
        """The service's spec. Names of networks, secrets and configs are not looked up yet.

        Raises:
            Refusal: docker's client refuses the flags.
        """
        settings = _without_unused_health_settings(self.settings, self.start_period_enables_check)
        mode = _build_service_mode(self.mode, self.settings)
        if isinstance(mode, ReplicatedJob | GlobalJob) and any(
            path.startswith(("update.", "rollback.")) for path in settings.settings
        ):
            raise Refusal("update and rollback configuration is not supported for jobs")
        container = ContainerSpec(self.image, args=self.args)
        spec = ServiceSpec(self.name, TaskSpec(container), mode, endpoint=EndpointSpec())
        if settings.no_health_check:
            spec = set_field(spec, HEALTH, HealthCheck(("NONE",)))
        spec = with_single_valued_changes(spec, settings)
        for path, items in settings.lists.items():
            spec = edit_field(spec, path, _LIST_BUILDERS.get(path, _get_added_items), items)
        return spec


def _without_unused_health_settings(change: ServiceChange, with_period: bool) -> ServiceChange:
    """Remove the health check settings if none of them would make Docker create a health check."""
    health = {path: value for path, value in change.settings.items() if path.startswith(HEALTH)}
    rest = {path: value for path, value in change.settings.items() if path not in health}
    times = ("interval", "timeout", "start_interval", *(["start_period"] if with_period else []))
    has_timing = any(f"{HEALTH}.{name}" in health for name in times)
    if not (has_timing or health.get(f"{HEALTH}.test") or health.get(f"{HEALTH}.retries")):
        return replace(change, settings=rest)
    if change.no_health_check:
        raise Refusal(HEALTH_CONFLICT)
    return change


def _build_service_mode(word: str, change: ServiceChange) -> ServiceMode:
    replicas = change.replicas
    concurrent = change.max_concurrent
    is_flag_set = {
        "replicas": replicas is not None,
        "replicas-max-per-node": bool(change.settings.get(_MAX_REPLICAS_PATH)),
        "max-concurrent": concurrent is not None,
    }
    match word:
        case "replicated":
            _refuse_flags_invalid_for_mode(is_flag_set, "max-concurrent")
            return Replicated(1 if replicas is None else replicas)
        case "replicated-job":
            first = replicas if concurrent is None else concurrent
            at_once = 1 if first is None else first
            return ReplicatedJob(at_once, at_once if replicas is None else replicas)
        case "global":
            _refuse_flags_invalid_for_mode(
                is_flag_set, "replicas", "replicas-max-per-node", "max-concurrent"
            )
            return Global()
        case "global-job":
            _refuse_flags_invalid_for_mode(
                is_flag_set, "replicas-max-per-node", "max-concurrent", "replicas"
            )
            return GlobalJob()
    raise Refusal(f"Unknown mode: {word}, only replicated and global supported")


def _refuse_flags_invalid_for_mode(is_flag_set: Mapping[str, bool], *flags: str) -> None:
    """Raise `Refusal` if any of `flags`, which are invalid for the service's mode, is set."""
    for flag in flags:
        if is_flag_set[flag]:
            modes = "replicated-job" if flag == "max-concurrent" else "replicated or replicated-job"
            raise Refusal(f"{flag} can only be used with {modes} mode")


def _get_added_items(old: object, items: ListChange) -> tuple[Any, ...]:
    return items.add


def _keep_last_value_per_variable(old: object, items: ListChange) -> tuple[str, ...]:
    """Keep only the last value of an environment variable that is set to different values."""
    variables: list[str] = []
    for variable in items.add:
        name = parse_key_value(variable)[0]
        variables = [
            earlier
            for earlier in variables
            if earlier == variable or parse_key_value(earlier)[0] != name
        ]
        variables.append(variable)
    return tuple(variables)


def _build_capabilities(old: ContainerOptions, items: ListChange) -> ContainerOptions:
    added, dropped = initial_capabilities(items.add, items.rm)
    return replace(old, capabilities_add=added, capabilities_drop=dropped)


_LIST_BUILDERS: Mapping[str, Callable[[Any, ListChange], Any]] = {
    "labels": edit_labels,
    "task.container.labels": edit_labels,
    ENV: _keep_last_value_per_variable,
    OPTIONS: _build_capabilities,
    f"{OPTIONS}.sysctls": edit_labels,
    f"{OPTIONS}.ulimits": edit_ulimits,
}
"""The functions that build list fields of a new service's spec, by field path.

Lists without an entry are copied from the command line unchanged.
"""
