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
    with_settings,
)
from simswarm.docker.errors import Refusal
from simswarm.docker.spec_fields import edit_field
from simswarm.docker.values import key_value
from simswarm.swarm.base.engine import ContainerOptions, HealthCheck, Ulimit
from simswarm.swarm.base.values import Labels, Value, labels, replace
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
    """The arguments of `docker service create`; `settings` has those shared with `update`."""

    image: str
    args: tuple[str, ...]
    name: str
    mode: str
    settings: ServiceChange
    start_period_makes_a_check: bool = False
    """Clients before 25 ignore `--health-start-period` without another setting of the check."""

    @property
    def spec(self) -> ServiceSpec:
        """The service's spec. Names of networks, secrets and configs are not looked up yet.

        Raises:
            Refusal: docker's client refuses the flags.
        """
        settings, mode = (
            _without_unused_health_settings(self.settings, self.start_period_makes_a_check),
            _mode(self.mode, self.settings),
        )
        if isinstance(mode, ReplicatedJob | GlobalJob) and any(
            path.startswith(("update.", "rollback.")) for path in settings.settings
        ):
            raise Refusal("update and rollback configuration is not supported for jobs")
        container = ContainerSpec(self.image, args=self.args)
        spec = ServiceSpec(self.name, TaskSpec(container), mode, endpoint=EndpointSpec())
        if settings.no_health_check:
            spec = edit_field(spec, HEALTH, _new, HealthCheck(("NONE",)))
        spec = with_settings(spec, settings)
        for path, items in settings.lists.items():
            spec = edit_field(spec, path, _LIST_BUILDERS.get(path, _as_given), items)
        return spec


def _new(old: object, new: HealthCheck) -> HealthCheck:
    return new


def _without_unused_health_settings(change: ServiceChange, with_period: bool) -> ServiceChange:
    """Drop the health check's settings unless one of them makes docker create a health check."""
    given = {path: one for path, one in change.settings.items() if path.startswith(HEALTH)}
    rest = {path: one for path, one in change.settings.items() if path not in given}
    times = ("interval", "timeout", "start_interval", *(["start_period"] if with_period else []))
    timed = any(f"{HEALTH}.{name}" in given for name in times)
    if not (timed or given.get(f"{HEALTH}.test") or given.get(f"{HEALTH}.retries")):
        return replace(change, settings=rest)
    if change.no_health_check:
        raise Refusal(HEALTH_CONFLICT)
    return change


def _mode(word: str, change: ServiceChange) -> ServiceMode:
    replicas, concurrent = change.replicas, change.max_concurrent
    given = {
        "replicas": replicas is not None,
        "replicas-max-per-node": bool(change.settings.get(_MAX_REPLICAS_PATH)),
        "max-concurrent": concurrent is not None,
    }
    match word:
        case "replicated":
            _refuse(given, "max-concurrent")
            return Replicated(1 if replicas is None else replicas)
        case "replicated-job":
            first = replicas if concurrent is None else concurrent
            at_once = 1 if first is None else first
            return ReplicatedJob(at_once, at_once if replicas is None else replicas)
        case "global":
            _refuse(given, "replicas", "replicas-max-per-node", "max-concurrent")
            return Global()
        case "global-job":
            _refuse(given, "replicas-max-per-node", "max-concurrent", "replicas")
            return GlobalJob()
    raise Refusal(f"Unknown mode: {word}, only replicated and global supported")


def _refuse(given: Mapping[str, bool], *flags: str) -> None:
    """Refuse the first of these flags that was given."""
    for flag in flags:
        if given[flag]:
            modes = "replicated-job" if flag == "max-concurrent" else "replicated or replicated-job"
            raise Refusal(f"{flag} can only be used with {modes} mode")


def _as_given(old: object, items: ListChange) -> tuple[Any, ...]:
    return items.add


def _pairs(old: object, items: ListChange) -> Labels:
    return labels(dict(items.add))


def _last_per_variable(old: object, items: ListChange) -> tuple[str, ...]:
    """Keep only the last value of an environment variable that is set to different values."""
    found: list[str] = []
    for one in items.add:
        name = key_value(one)[0]
        found = [known for known in found if known == one or key_value(known)[0] != name]
        found.append(one)
    return tuple(found)


def _ulimits(old: object, items: ListChange) -> tuple[Ulimit, ...]:
    by_name = {one.name: one for one in items.add}
    return tuple(by_name[name] for name in sorted(by_name))


def _capabilities(old: ContainerOptions, items: ListChange) -> ContainerOptions:
    added, dropped = initial_capabilities(items.add, items.rm)
    return replace(old, capabilities_add=added, capabilities_drop=dropped)


_LIST_BUILDERS: Mapping[str, Callable[[Any, ListChange], Any]] = {
    "labels": _pairs,
    "task.container.labels": _pairs,
    ENV: _last_per_variable,
    OPTIONS: _capabilities,
    f"{OPTIONS}.sysctls": _pairs,
    f"{OPTIONS}.ulimits": _ulimits,
}
"""Path in the spec → the function that builds the field, for lists that are not taken as given."""
