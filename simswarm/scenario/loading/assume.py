"""Fills in the cluster settings that the stacks need, for a scenario without `cluster`.

The values are inserted into the scenario and listed under `x-assumed`. A locked scenario therefore
preserves them, and they can be removed again when a setting changes their inputs.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pydantic import ValidationError

from simswarm.scenario.loading.default_cluster import choose_capacity
from simswarm.scenario.loading.missing import Setting
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.scenario import AssumedSetting
from simswarm.scenario.text.settings import SettingPathError, set_value_at_path, split_path


def scale_cluster_to_fit_stacks(scenario: Scenario) -> Scenario:
    """Return the scenario with enough nodes, and large enough nodes, for its initial stacks."""
    return apply_assumed_settings(scenario, choose_capacity(scenario.services, scenario.cluster))


def apply_assumed_settings(scenario: Scenario, settings: Sequence[Setting]) -> Scenario:
    """Apply settings of `cluster` and `images`, and add them to the scenario's assumptions."""
    if not settings:
        return scenario
    parts = {"simswarm", "name", "cluster", "images"}
    data = scenario.model_dump(include=parts, exclude_unset=True)
    try:
        for key, value, _ in settings:
            data, _ = set_value_at_path(data, key, value)
        changed = Scenario.model_validate(data)
    except (SettingPathError, ValidationError):  # an invalid name, which the deploy will report
        return scenario
    added = (
        AssumedSetting(key=key, value=format_flow_style(value), reason=why)
        for key, value, why in settings
    )
    assumed = (*scenario.assumed, *added)
    update = {"cluster": changed.cluster, "images": changed.images, "assumed": assumed}
    # `data` has only the name of a user's function.
    return scenario.model_copy(update=update).with_strategy(scenario.cluster.strategy)


def without_assumed_settings(data: dict[str, Any]) -> dict[str, Any]:
    """Return scenario data without the values listed in `x-assumed`, and with that list emptied.

    A malformed list is left unchanged, for validation to report.
    """
    try:
        paths = [split_path(setting["key"]) for setting in data["x-assumed"]]
    except (SettingPathError, KeyError, TypeError):
        return data
    for path in paths:
        data = _remove_path(data, path)
    return data | {"x-assumed": []}


def _remove_path(data: Any, path: Sequence[str]) -> Any:
    if not isinstance(data, dict) or path[0] not in data:
        return data
    if path[1:]:
        return data | {path[0]: _remove_path(data[path[0]], path[1:])}
    return {key: value for key, value in data.items() if key != path[0]}
