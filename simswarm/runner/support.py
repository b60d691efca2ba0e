"""Refuses the scenarios that a runner or a command can't run."""

from __future__ import annotations

from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError, StrategyError


def require_supported_scenario(scenario: Scenario, planted: str | None = None) -> None:
    """Check that `ScenarioRunner` supports everything that a scenario specifies.

    Args:
        scenario: The scenario.
        planted: The bug that the caller has planted.

    Raises:
        ScenarioError: the scenario is a hunt, or names a bug that isn't planted.
        StrategyError: the scenario names a placement function that the user hasn't passed.
    """
    name = scenario.file or scenario.name
    commands = "simswarm run, replay, view and shrink"
    if scenario.hunt is not None:
        raise ScenarioError(
            f"{name} is a Raft-only hunt (x-hunt), but a full swarm is required; "
            f"only {commands} accept hunts"
        )
    if scenario.x_mutant not in (None, planted):
        raise ScenarioError(
            f"{name} has a planted bug (x-mutant), which isn't supported here; use {commands}"
        )
    require_strategy_function(scenario)


def require_strategy_function(scenario: Scenario) -> None:
    """Raise `StrategyError` if a scenario names a function that the user hasn't passed."""
    strategy = scenario.cluster.strategy
    if strategy.is_custom and strategy.function is None:
        function = strategy.name if strategy.name.isidentifier() else "FUNCTION"
        raise StrategyError(
            f"this run needs the placement function {strategy.name}, but scenarios and bundles "
            f"contain no code; pass it with --strategy FILE:{function} (in Python: strategy=)"
        )


def require_spread(scenario: Scenario, command: str) -> None:
    """Raise `ScenarioError` unless a scenario has the only strategy that Docker has."""
    strategy = scenario.cluster.strategy
    if not strategy.is_spread:
        raise ScenarioError(
            f"{scenario.file or scenario.name}: {command} predicts Docker's own swarm, which has "
            f"only the strategy spread, not {strategy.name}; remove cluster.strategy"
        )
