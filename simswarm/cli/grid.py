"""Reads the option `--grid PATH=A,B,C` of `simswarm sweep`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import InvalidUsage

if TYPE_CHECKING:
    from simswarm.scenario.model import Scenario
    from simswarm.sweeps.job import Cell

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


def read_grid(options: Sequence[str]) -> dict[str, list[str]]:
    """Parse the `--grid` options into a mapping from each setting's path to its values.

    The values are in `--set` syntax.

    Raises:
        InvalidUsage: an option is malformed, or a path or value is given twice.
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
    _parse_values(grid)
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


def _parse_values(grid: dict[str, list[str]]) -> dict[str, list[Any]]:
    from simswarm.scenario.text.settings import SettingPathError, parse_setting

    try:
        return {
            path: [parse_setting(f"{path}={value}")[1] for value in values]
            for path, values in grid.items()
        }
    except SettingPathError as error:
        raise InvalidUsage(f"--grid: {error.message} ({error.hint})") from None


def raise_error_of_option(cell: Cell, scenario: Scenario) -> None:
    """Load an invalid cell again, so that its error names the offending `--grid` value."""
    from simswarm.files.problems import ScenarioErrors
    from simswarm.scenario.loading.load import load_locked_with_overrides
    from simswarm.scenario.loading.write import format_locked_scenario
    from simswarm.scenario.text.settings import FlagValue
    from simswarm.sweeps.job import attribute_errors_to_cell

    settings = {
        path: FlagValue(cell.settings[path], "--grid", f"{path}={value}")
        for path, value in cell.options
    }
    try:
        with attribute_errors_to_cell(scenario, cell):
            load_locked_with_overrides(format_locked_scenario(scenario), settings, Path())
    except ScenarioErrors:
        for path, value in cell.values:
            if _INTEGER_RANGE.fullmatch(value):
                raise InvalidUsage(
                    f"--grid {path}={value}: a grid doesn't expand ranges; "
                    "list the values, such as 2,3,4 for 2..4"
                ) from None
        raise


def check_grid_as_section(grid: dict[str, list[str]], scenario: Scenario) -> None:
    """Apply the rules of `sweep.grid`, which refuse a secret because the tables would show it."""
    from simswarm.scenario.loading.load import load_locked_with_overrides
    from simswarm.scenario.loading.write import format_locked_scenario
    from simswarm.scenario.text.settings import FlagValue

    value = FlagValue(_parse_values(_omit_function(grid, scenario)), "--grid", ", ".join(grid))
    load_locked_with_overrides(format_locked_scenario(scenario), {"sweep.grid": value}, Path())
