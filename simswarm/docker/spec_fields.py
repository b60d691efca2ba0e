"""Changes one field of a service's spec by its path, and fills in Swarm's defaults."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.defaults import RESTART_DELAY, STOP_GRACE, UPDATE_MONITOR
from simswarm.swarm.model.specs import (
    EndpointSpec,
    RestartCondition,
    RestartPolicy,
    ServiceSpec,
    UpdateConfig,
)

_POLICY = UpdateConfig(parallelism=1, monitor=UPDATE_MONITOR)
_DEFAULTS: Mapping[str, Value] = {
    "update": _POLICY,
    "rollback": _POLICY,
    "restart": RestartPolicy(RestartCondition.ANY, RESTART_DELAY, 0, None),
    "health": HealthCheck(),
    "endpoint": EndpointSpec(),
}
"""The initial value of each optional spec section, used when a field inside it is first set."""


def with_default_settings(spec: ServiceSpec) -> ServiceSpec:
    """Fill in Swarm's defaults for settings that are None, as `service inspect` does."""
    for path, default in (
        ("task.container.stop_grace", STOP_GRACE),
        ("task.restart.delay", RESTART_DELAY),
        ("update.monitor", UPDATE_MONITOR),
        ("rollback.monitor", UPDATE_MONITOR),
        ("endpoint.ports", ()),
    ):
        spec = edit_field(spec, path, lambda old, default: default if old is None else old, default)
    return spec


def edit_field(item: Any, path: str, edit: Callable[[Any, Any], Any], argument: Any) -> Any:
    """Return a copy of `item` in which the field at a dotted `path` has a new value.

    The new value is `edit(old_value, argument)`.
    """
    name, _, rest = path.partition(".")
    old = getattr(item, name)
    if rest:
        new = edit_field(_DEFAULTS[name] if old is None else old, rest, edit, argument)
    else:
        new = edit(old, argument)
    return replace(item, **{name: new})


def set_field(item: Any, path: str, value: Any) -> Any:
    """Return a copy of `item` in which the field at a dotted `path` is `value`."""
    return edit_field(item, path, lambda old, new: new, value)
