"""Finds reasons why the numbers of a sweep could mislead.

A mistyped image or variable gives the same results in every cell, and an update that is rolled back
converges sooner than one that succeeds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from simswarm.files.problems import did_you_mean
from simswarm.runner.journal import Row
from simswarm.scenario.loading.lint import format_unused_image_warnings
from simswarm.scenario.loading.variables import find_used_variables
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.settings import split_path
from simswarm.swarm.base.words import plural

_FAILED_UPDATE_STATES = {
    "paused": "was paused",
    "rollback_started": "was being rolled back",
    "rollback_paused": "was paused during its rollback",
    "rollback_completed": "was rolled back",
}


def format_unused_setting_warnings(
    original: Scenario, varied: Scenario, paths: Sequence[str]
) -> dict[tuple[str, str], str]:
    """Return a warning for each image and variable without effect in a cell, by section and name.

    Args:
        original: The scenario of the sweep.
        varied: The scenario with the cell's values.
        paths: The paths that the grid varies.
    """
    images = format_unused_image_warnings(varied)
    warnings = {("images", name): warning for name, warning in images.items()}
    used = find_used_variables(varied.stack, varied.events)
    # Cells have their files inlined, so only the original still uses a variable in a file's name.
    used_originally = find_used_variables(original.stack, original.events)
    grid_keys = [split_path(path) for path in paths]
    for name in varied.env:
        if name in used or (name in used_originally and ["env", name] not in grid_keys):
            continue
        warning = f"no stack or command uses the variable '{name}', so its value has no effect"
        hint = did_you_mean(name, sorted(used))
        warnings["env", name] = f"{warning}: {hint}" if hint else warning
    return warnings


def describe_failed_updates(result: Mapping[str, Any]) -> list[str]:
    """Describe each service whose last update in a run was paused or rolled back."""
    return [
        f"the update of {name} {_FAILED_UPDATE_STATES[service['update_state']]}"
        for name, service in result["services"].items()
        if service["update_state"] in _FAILED_UPDATE_STATES
    ]


def summarize_failed_updates(rows: Iterable[Row]) -> list[str]:
    """Return notes such as `the update of api was rolled back in 3 runs`."""
    counts = Counter(update for row in rows for update in row.get("failed_updates", ()))
    return [f"{update} in {plural(count, 'run')}" for update, count in sorted(counts.items())]
