"""Runs a scenario with the outcome checks: they observe the run, and then the swarm settles."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, cast

from simswarm.hunt.planting import plant_scenario_bug
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.options import RunOptions
from simswarm.runner.result_builder import ResultBuilder, RunParts
from simswarm.runner.results import schema
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.simulation import Simulation
from simswarm.runner.stepper import Progress
from simswarm.runner.verdict.remark import Remark
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.sim.world import as_simulated
from tests.oracles.base import RunContext
from tests.oracles.checks import OutcomeChecks
from tests.oracles.disturbances import Disturbances


def enable_gossip(scenario: Scenario) -> Scenario:
    """Return the scenario with gossip turned on, which the checks of networks need."""
    cluster = scenario.cluster.model_copy(update={"gossip": True})
    return scenario.model_copy(update={"cluster": cluster})


class CheckedResult(schema.Result):
    """The result of a run with the outcome checks."""

    outcome: dict[str, Any]


class CheckedResultBuilder(ResultBuilder):
    """Adds the findings of the outcome checks to a run's result."""

    def __init__(self, parts: RunParts, checks: OutcomeChecks) -> None:
        super().__init__(parts)
        self._checks = checks

    def decide_expectations(self) -> list[ExpectationResult]:
        results = super().decide_expectations()
        return results + self._checks.build_undecided_results(self._stepper.end)

    def _build_result(
        self, expectations: Sequence[ExpectationResult], remarks: Sequence[Remark]
    ) -> CheckedResult:
        began = self._checks.settling_began
        outcome = {
            "settling_began": None if began is None else began / SECOND,
            "not_evaluated": self._checks.unsettled or None,
            "quirks": self._checks.exemptions,
        }
        result = super()._build_result(expectations, remarks)
        return cast("CheckedResult", {**result, "outcome": outcome})


class CheckedRunner(ScenarioRunner):
    """A runner that also applies the outcome checks, and adds the key `outcome` to the result."""

    def __init__(
        self, scenario: Scenario, options: RunOptions, *, commands_are_valid: bool = False
    ) -> None:
        """Prepare a run.

        Args:
            scenario: The scenario to run.
            options: The options of the run, without observers.
            commands_are_valid: Report a violation if a manager refuses a command as malformed.
        """
        self._commands_are_valid = commands_are_valid
        super().__init__(
            enable_gossip(scenario), replace(options, observers=(self._create_checks,))
        )

    def _create_checks(self, simulation: Simulation) -> OutcomeChecks:
        world = as_simulated(simulation.world)
        view = simulation.view
        disturbances = Disturbances(world, view, simulation.scenario.cluster, simulation.uptime)
        world.add_observer(disturbances)
        context = RunContext(
            simulation.scenario,
            world,
            view,
            simulation.monitor,
            disturbances,
            simulation.uptime,
            simulation.traffic.servers,
            self._commands_are_valid,
        )
        self._checks = OutcomeChecks(context, simulation.timeline, simulation.actions)
        return self._checks

    def play(self, progress: Progress | None = None) -> None:
        """Run the scenario to its end, and then until the swarm has settled."""
        self.play_to_end(progress)
        if not self.startup.failure:
            self._drain_requests(progress)
            self._checks.settle(partial(self._advance_past_end, SECOND, progress))

    def _create_result_builder(self, parts: RunParts) -> CheckedResultBuilder:
        return CheckedResultBuilder(parts, self._checks)


def run_checked(source: Scenario | Path | str, *, commands_are_valid: bool = False) -> Run:
    """Run a scenario, a file or YAML text with the outcome checks."""
    scenario = source if isinstance(source, Scenario) else load_scenario(source, runnable=True)
    with plant_scenario_bug(scenario):
        options = RunOptions(planted=scenario.x_mutant)
        return CheckedRunner(scenario, options, commands_are_valid=commands_are_valid).run()
