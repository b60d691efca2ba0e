"""Finds the settings of a grid that don't affect what a sweep measures."""

from __future__ import annotations

from collections.abc import Sequence
from math import isclose

from simswarm.runner.journal import Row
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.text.settings import find_equivalent_path, split_path

TOLERANCE = 0.01
"""The relative difference that counts as no change. Most settings also shift the random timing."""
_LISTEN_HINT = "without a health check, `converged` and `update` don't wait for `listen`"


def describe_ineffective_settings(
    rows: Sequence[Row], paths: Sequence[str], measures: Sequence[str]
) -> list[str]:
    """Return a note for each grid path whose values all gave the same measurements.

    Args:
        rows: The runs, with their grid values.
        paths: The paths that the grid varies.
        measures: The names of the measured columns.
    """
    notes = []
    for path in paths:
        others = [other for other in paths if other != path]
        if _are_measurements_equal(rows, [*others, "seed"], measures):
            note = f"varying {path} changed no measured value by more than {TOLERANCE:.0%}"
            if path.startswith("images") and path.endswith(".listen"):
                note += f"; {_LISTEN_HINT}"
            notes.append(note)
    return notes


def _are_measurements_equal(
    rows: Sequence[Row], fixed: Sequence[str], measures: Sequence[str]
) -> bool:
    """Return True if runs that agree in the `fixed` columns have the same measurements.

    Censored times may differ, so at least one pair of exact values is required.
    """
    first_runs: dict[tuple[object, ...], Row] = {}
    has_compared = False
    for row in rows:
        first = first_runs.setdefault(tuple(row[column] for column in fixed), row)
        if first is row:
            continue
        for measure in measures:
            expected, value = first.get(measure), row.get(measure)
            if expected is None and value is None:
                continue
            if expected is None or value is None:
                return False
            if not isclose(float(expected), float(value), rel_tol=TOLERANCE):
                return False
            has_compared = True
    return has_compared


def describe_replaced_settings(scenario: Scenario, paths: Sequence[str]) -> list[str]:
    """Return a warning for each grid path into a service that a `deploy` event replaces."""
    warnings = []
    for path in paths:
        match split_path(path):
            case ["stack", "services", service, *setting] | [
                "stack",
                _,
                "services",
                service,
                *setting,
            ]:
                below = ".".join(["services", service, *setting])
            case _:
                continue
        for index, event in enumerate(scenario.events):
            deploy = event.action
            # A named deploy creates other services, because their names have a prefix.
            if not isinstance(deploy, actions.Deploy) or deploy.name is not None:
                continue
            if all(spec.name != service for spec in deploy.stack.services):
                continue
            prefix = f"events.{event.id or index}.deploy"
            spellings = (f"{prefix}.stack.{below}", f"{prefix}.{below}")
            if not any(find_equivalent_path(spelling, paths) for spelling in spellings):
                warnings.append(
                    f"{path} applies only until the event '{event.id or index}' deploys its own "
                    f"stack; to change that stack, vary {spellings[0]}"
                )
    return warnings
