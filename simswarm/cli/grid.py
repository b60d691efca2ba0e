"""Reads the option `--grid PATH=A,B,C` of `simswarm sweep`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import InvalidUsage

if TYPE_CHECKING:
    from simswarm.scenario.model import Scenario

GRID = Annotated[
    list[str] | None,
    typer.Option(
        metavar="PATH=A,B,C",
        help="Vary a setting, such as cluster.managers=3,5,7. Repeat the option to run all "
        "combinations. Replaces the scenario's own grid.",
    ),
]
_EXPECTED = "expected PATH=A,B,C, such as cluster.managers=3,5,7"
_PUNCTUATION = re.compile(r""""[^"]*"|'[^']*'|[][{},]""")
_INTEGER_RANGE = re.compile(r"\d+\.\.\d+")


def read_grid(options: Sequence[str], scenario: Scenario) -> dict[str, list[str]]:
    """Parse the `--grid` options into a mapping from each setting's path to its values.

    The values are in `--set` syntax.

    Args:
        options: The arguments of all `--grid` options.
        scenario: The scenario whose settings are varied.

    Raises:
        InvalidUsage: an option is malformed, or a path or value is given twice.
        ScenarioError: the scenario doesn't accept a path or value.
    """
    grid: dict[str, list[str]] = {}
    for option in options:
        path, equals, text = map(str.strip, option.partition("="))
        if not path or not equals:
            raise InvalidUsage(f"--grid {option}: {_EXPECTED}")
        if path in grid:
            raise InvalidUsage(f"--grid {path}: this path is set twice; use one --grid for it")
        grid[path] = _split_values(text)
        if "" in grid[path]:
            raise InvalidUsage(f"--grid {path}: a value is empty; {_EXPECTED}")
        if len(set(grid[path])) < len(grid[path]):
            raise InvalidUsage(f"--grid {path}: a value is given twice; list each value once")
    _validate_grid_combinations(_omit_function(grid, scenario), scenario)
    return grid


def _omit_function(grid: dict[str, list[str]], scenario: Scenario) -> dict[str, list[str]]:
    """Return the grid without the function of `--strategy`, which no scenario file can name."""
    from simswarm.sweeps.strategies import find_strategy_path, names_function

    if (path := find_strategy_path(grid)) is None:
        return grid
    others = [value for value in grid[path] if not names_function(value, scenario.cluster.strategy)]
    return {**grid, path: others or ["spread"]}


def _split_values(text: str) -> list[str]:
    """Split at the commas outside of quotes and brackets: `m1,[m1,m2]` has two values."""
    values = []
    start = 0
    depth = 0
    for match in _PUNCTUATION.finditer(text):
        if match[0] in ("[", "{"):
            depth += 1
        elif match[0] in ("]", "}"):
            depth -= 1
        elif match[0] == "," and depth == 0:
            values.append(text[start : match.start()].strip())
            start = match.end()
    return [*values, text[start:].strip()]


def _validate_grid_combinations(grid: dict[str, list[str]], scenario: Scenario) -> None:
    """Validate every combination of grid values by loading the scenario with it.

    This lets errors name the offending `--grid` value.
    """
    from simswarm.files.problems import ScenarioErrors
    from simswarm.scenario.loading.load import load_locked_with_overrides
    from simswarm.scenario.loading.write import format_locked_scenario
    from simswarm.scenario.text.settings import FlagValue, SettingPathError, parse_setting
    from simswarm.sweeps.job import attribute_errors_to_cell, expand_grid
    from simswarm.sweeps.sweep import check_run_count

    check_run_count(grid, seed_count=1)
    text = format_locked_scenario(scenario)
    folder = Path()
    try:
        parsed = {
            path: [parse_setting(f"{path}={value}")[1] for value in values]
            for path, values in grid.items()
        }
    except SettingPathError as error:
        raise InvalidUsage(f"--grid: {error.message} ({error.hint})") from None
    for cell in expand_grid(grid):
        settings = {
            path: FlagValue(cell.settings[path], "--grid", f"{path}={value}")
            for path, value in cell.values
        }
        try:
            with attribute_errors_to_cell(scenario, cell):
                load_locked_with_overrides(text, settings, folder)
        except ScenarioErrors:
            for path, value in cell.values:
                if _INTEGER_RANGE.fullmatch(value):
                    raise InvalidUsage(
                        f"--grid {path}={value}: a grid doesn't expand ranges; "
                        "list the values, such as 2,3,4 for 2..4"
                    ) from None
            raise
    # Grids have additional rules: a secret is refused, because the tables would show it.
    load_locked_with_overrides(
        text, {"sweep.grid": FlagValue(parsed, "--grid", ", ".join(grid))}, folder
    )
