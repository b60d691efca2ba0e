"""The option `--strategy`, with which a user's function places the tasks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from simswarm.scenario.model import Scenario

STRATEGY = Annotated[
    str | None,
    typer.Option(
        metavar="FILE:FUNCTION",
        help="Place tasks with this Python function, such as mine.py:tightest_fit.",
    ),
]


def apply_strategy_option(scenario: Scenario, option: str | None) -> Scenario:
    """Return the scenario with the function that `--strategy` names, if the option is given."""
    from simswarm.files.strategy_file import load_strategy

    return scenario if option is None else scenario.with_strategy(load_strategy(option))
