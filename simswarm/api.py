"""Implements `simswarm.run`, which runs any scenario, including those that a hunt has saved.

    run(source) ──> Scenario ── has `x-hunt`? ── yes ──> managers only (`hunt/result.py`)
                                              └─ no ───> the whole swarm (`runner/runner.py`)

Invariant: a run of a whole swarm imports the hunt's search code only if it has a planted bug.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from simswarm.hunt.planting import plant_scenario_bug
from simswarm.quoting import format_path, quote
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import resolve_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.files import is_text
from simswarm.swarm.base.entropy import parse_seed
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import Duration, Span, parse_duration_argument
from simswarm.swarm.model.strategies import BUILT_IN, Strategy, StrategyFunction


def run(
    source: str | Path | Mapping[str, Any] | Scenario,
    seed: int | None = None,
    set: Mapping[str, Any] | None = None,
    *,
    until: Span | None = None,
    strategy: str | StrategyFunction | None = None,
    shares_objects: bool = True,
) -> Run:
    """Simulate a scenario once.

    The run is deterministic: the same scenario and seed always give the same result. A failed
    expectation doesn't raise an exception; check `Run.verdict`.

    Args:
        source: The scenario: the path of a file, the name of a built-in scenario such as
            `"leader-crash"`, YAML text or a mapping (see `load_scenario`), or a `Scenario`.
        seed: The random seed. Defaults to the scenario's seed.
        set: Overrides of scenario settings, by path, such as `{"cluster.managers": 5}`. Not allowed
            if `source` is a `Scenario`; pass them to `load_scenario` instead.
        until: The simulated time at which the run ends, as a string such as `"90s"` or a number of
            seconds. Defaults to the scenario's end. Not allowed for a scenario with `x-hunt`.
        strategy: The placement strategy, instead of `cluster.strategy`: `"spread"`, `"binpack"`,
            `"random"`, or a function `(task, nodes)` that returns one of the nodes.
        shares_objects: If True, the nodes of a large swarm share equal objects to save memory.

    Returns:
        The finished run, with its verdict (`"pass"`, `"fail"` or `"undecided"`), the result of each
        expectation and invariant, and the trace.

    Raises:
        ScenarioError: The scenario or an override is invalid. The message lists all errors.
        InvalidSpec: The seed is not a non-negative integer.
        Unsupported: The scenario uses a feature that simswarm doesn't support.
        StrategyError: The strategy raised an exception, or didn't return one of the nodes.
        FormationFailed: The nodes couldn't form a swarm before the start of the scenario.

    Example:
        >>> import simswarm
        >>> run = simswarm.run("leader-crash", seed=7, set={"cluster.managers": 5})
        >>> run.verdict
        'pass'
        >>> run.digest == simswarm.run("leader-crash", seed=7, set={"cluster.managers": 5}).digest
        True
    """
    seed = None if seed is None else parse_seed(seed)
    scenario = resolve_scenario(source, set)
    if strategy is not None:
        scenario = scenario.with_strategy(resolve_strategy(strategy))
    end = None if until is None else parse_duration_argument(until)
    if scenario.hunt is None:
        options = RunOptions(
            seed=seed,
            until=end,
            planted=scenario.x_mutant,
            keeps_summaries=True,
            shares_objects=shares_objects,
        )
        finished_run = _run_swarm(scenario, options)
    else:
        finished_run = _run_hunt(scenario, seed, end)
    if _is_file(source) and not set and until is None and strategy is None:
        file = quote(format_path(str(source)))
        finished_run.command = f"simswarm run {file} --seed {finished_run.seed}"
    return finished_run


def _run_swarm(scenario: Scenario, options: RunOptions) -> Run:
    """Run a whole swarm. If the scenario is a recording, compare the digest with its `x-digest`."""
    with plant_scenario_bug(scenario):  # Does nothing unless the scenario has `x-mutant`.
        finished_run = play(scenario, options)
    finished_run._check_recorded_digest()
    return finished_run


def _run_hunt(scenario: Scenario, seed: int | None, until: Duration | None) -> Run:
    """Run a scenario that a hunt for bugs in Raft has saved."""
    if until is not None:
        raise ScenarioError("a hunt ends by itself: use x-hunt.fault_phase instead of `until`")
    from simswarm.hunt.result import perform

    return perform(scenario, seed)


def resolve_strategy(strategy: str | StrategyFunction) -> Strategy:
    """Return the strategy for the `strategy` argument of `run`."""
    if callable(strategy):
        return Strategy.from_function(strategy)
    if strategy not in BUILT_IN:
        expected = f"{', '.join(map(repr, BUILT_IN))} or a function (task, nodes)"
        raise ScenarioError(f"strategy={strategy!r}: expected {expected}")
    return Strategy(strategy)


def _is_file(source: str | Path | Mapping[str, Any] | Scenario) -> bool:
    return not isinstance(source, Scenario | Mapping) and not is_text(source)
