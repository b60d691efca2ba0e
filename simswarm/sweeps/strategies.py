"""Decides which placement strategy each cell of a sweep uses.

A function can't be written in `--set` syntax, so a cell carries it next to its settings.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.parallel.user_function import PackedStrategy, pack_strategy
from simswarm.scenario.text.settings import find_equivalent_path
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.model.strategies import BUILT_IN, Strategy

Grid = Mapping[str, Sequence[Any]]


def find_strategy_path(grid: Grid) -> str | None:
    """Return the grid's spelling of `cluster.strategy`, or None if it doesn't vary the strategy."""
    return find_equivalent_path("cluster.strategy", list(grid))


def names_function(value: object, strategy: Strategy) -> bool:
    """Return True if a grid value is the name of a user's function, and not of a built-in one."""
    return strategy.is_custom and value == strategy.name and value not in BUILT_IN


def pack_strategies(
    grid: Grid, chosen: Strategy | None
) -> tuple[Grid, dict[str | None, PackedStrategy]]:
    """Replace the functions in a grid with distinct labels, and pack them for the workers.

    Args:
        grid: The values by path.
        chosen: The strategy that the user has passed separately, if any.

    Returns:
        The new grid, and the strategies by label. The label None stands for all cells.

    Raises:
        ScenarioError: The grid would replace `chosen` in every cell.
        FailedPrecondition: A function can't be pickled.
    """
    path = find_strategy_path(grid)
    if path is None:
        return grid, {} if chosen is None else {None: pack_strategy(chosen)}
    values = grid[path]
    functions = {
        index: Strategy.from_function(value)
        for index, value in enumerate(values)
        if callable(value)
    }
    if chosen is not None:
        named = {i: chosen for i, value in enumerate(values) if names_function(value, chosen)}
        functions |= named
        if not named:
            raise ScenarioError(
                f"the grid's values of {path} would replace the strategy {chosen.name} in every "
                "run: choose one of the two, or name the function in the grid, as in "
                f"--grid {path}=spread,mine --strategy FILE:mine"
            )
    names = [functions[i].name if i in functions else value for i, value in enumerate(values)]
    labels = list(names)
    packed: dict[str | None, PackedStrategy] = {}
    for index, strategy in functions.items():
        if names.count(strategy.name) > 1:
            labels[index] = f"{strategy.name} ({index + 1})"
        packed[labels[index]] = pack_strategy(strategy)
    return {**grid, path: labels}, packed
