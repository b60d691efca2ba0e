"""Completes a scenario that has no `cluster` with what its stacks need.

The values are put into the scenario, and listed under `x-assumed`. So a locked scenario holds them
as they were, and they can be taken out again when a setting changes what they depend on.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pydantic import ValidationError

from simswarm.scenario.loading.default_cluster import choose_capacity
from simswarm.scenario.loading.missing import Setting
from simswarm.scenario.loading.write import flow
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.scenario import Assumption
from simswarm.scenario.text.settings import BadPath, assign, steps


def with_capacity(scenario: Scenario) -> Scenario:
    """Return a scenario whose nodes suffice, in number and size, for its initial stacks."""
    return assume(scenario, choose_capacity(scenario.services, scenario.cluster))


def assume(scenario: Scenario, settings: Sequence[Setting]) -> Scenario:
    """Apply settings of `cluster` and `images`, and add them to the scenario's assumptions."""
    if not settings:
        return scenario
    parts = {"simswarm", "name", "cluster", "images"}
    data = scenario.model_dump(include=parts, exclude_unset=True)
    try:
        for key, value, _ in settings:
            data, _ = assign(data, key, value)
        changed = Scenario.model_validate(data)
    except (BadPath, ValidationError):  # an unusable name: the deploy will fail, and say so
        return scenario
    added = (Assumption(key=key, value=flow(value), reason=why) for key, value, why in settings)
    assumed = (*scenario.assumed, *added)
    update = {"cluster": changed.cluster, "images": changed.images, "assumed": assumed}
    return scenario.model_copy(update=update)


def without_assumed(data: dict[str, Any]) -> dict[str, Any]:
    """Return a scenario's data without the values that its `x-assumed` lists, and with that list
    empty. A list that is damaged is left for validation to report."""
    try:
        paths = [steps(one["key"]) for one in data["x-assumed"]]
    except (BadPath, KeyError, TypeError):
        return data
    for path in paths:
        data = _without(data, path)
    return data | {"x-assumed": []}


def _without(data: Any, path: Sequence[str]) -> Any:
    if not isinstance(data, dict) or path[0] not in data:
        return data
    if path[1:]:
        return data | {path[0]: _without(data[path[0]], path[1:])}
    return {key: value for key, value in data.items() if key != path[0]}
