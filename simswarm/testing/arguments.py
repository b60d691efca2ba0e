"""Turns a test's arguments into settings of a scenario, and checks their names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from simswarm.files.problems import did_you_mean
from simswarm.scenario.model.cluster import Cluster
from simswarm.swarm.base.errors import ScenarioError

_OF_SCENARIO = ("seed", "stack", "env", "images", "begin")
"""Settings at the top of a scenario; the others belong to its `cluster`."""
_OF_FIXTURES = ("seeds", "scenario", "speed")
"""Arguments of a marker that are no settings of a scenario."""


def stack_setting(stack: str | Path | Mapping[str, Any] | None) -> str | Mapping[str, Any] | None:
    """Return a stack as a scenario's `stack` takes it."""
    return str(stack) if isinstance(stack, Path) else stack


def as_overrides(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return a test's settings as `--set` names them."""
    return {
        key if key in _OF_SCENARIO else f"cluster.{key}": (
            stack_setting(value) if key == "stack" else value
        )
        for key, value in settings.items()
        if value is not None
    }


def check_marker_keys(keys: Iterable[str], place: str) -> None:
    """Check the names of a marker's arguments.

    Raises:
        ScenarioError: one of them is unknown.
    """
    of_cluster = (field.alias or name for name, field in Cluster.model_fields.items())
    known = [*_OF_SCENARIO, *_OF_FIXTURES, *of_cluster]
    for key in keys:
        if key not in known:
            hint = did_you_mean(key, known) or f"there are {', '.join(known)}"
            raise ScenarioError(f"{place}: error[E101]: unknown key '{key}'; {hint}")
