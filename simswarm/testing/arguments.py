"""Turns a test's arguments into settings of a scenario, and checks their names."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from simswarm.files.problems import did_you_mean
from simswarm.scenario.model.cluster import Cluster
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError

_SCENARIO_KEYS = ("seed", "stack", "env", "images", "begin")
"""The top-level scenario settings. All other settings belong under `cluster`."""
_FIXTURE_KEYS = ("seeds", "scenario", "speed")
"""The marker arguments that configure the fixtures rather than the scenario."""


def convert_stack_argument(
    stack: str | Path | Mapping[str, Any] | None,
) -> str | Mapping[str, Any] | None:
    """Convert a stack argument to a value for a scenario's `stack` key."""
    return str(stack) if isinstance(stack, Path) else stack


def list_sizes(name: str, sizes: int | Sequence[int]) -> tuple[int, ...]:
    """Return a number of nodes, or a list of them, as a tuple; raise `InvalidSpec` otherwise."""
    listed = tuple(sizes) if isinstance(sizes, Iterable) else (sizes,)
    if not listed or not all(isinstance(size, int) for size in listed):
        raise InvalidSpec(f"{name}: expected a number or a list of numbers, found {sizes!r}")
    return listed


def settings_to_overrides(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a test's keyword settings to overrides, keyed by path as in `--set`."""
    return {
        key if key in _SCENARIO_KEYS else f"cluster.{key}": (
            convert_stack_argument(value) if key == "stack" else value
        )
        for key, value in settings.items()
        if value is not None
    }


def reject_mutant_argument(keys: Collection[str], place: str) -> None:
    """Refuse an argument that asks for a planted bug, and say how to plant one.

    Raises:
        ScenarioError: An argument asks for a planted bug.
    """
    for key in ("mutant", "x_mutant", "x-mutant"):
        if key in keys:
            hint = "use raft_runs(mutant=…), or pass a scenario with 'x-mutant' to simulate()"
            raise ScenarioError(f"{place}: error[E101]: unknown key '{key}'; {hint}")


def check_marker_keys(keys: Collection[str], place: str) -> None:
    """Check the names of a marker's arguments.

    Raises:
        ScenarioError: An argument name is unknown.
    """
    reject_mutant_argument(keys, place)
    cluster_keys = (field.alias or name for name, field in Cluster.model_fields.items())
    known = [*_SCENARIO_KEYS, *_FIXTURE_KEYS, *cluster_keys]
    for key in keys:
        if key not in known:
            hint = did_you_mean(key, known) or f"expected one of {', '.join(known)}"
            raise ScenarioError(f"{place}: error[E101]: unknown key '{key}'; {hint}")
