"""Runs a scenario with the outcome checks: they observe the run, and then the swarm settles."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, cast

from simswarm.hunt.planting import plant_scenario_bug
from simswarm.runner.results import schema
from simswarm.runner.results.run import Run
from simswarm.runner.runner import Progress, ScenarioRunner
from simswarm.runner.simulation import Simulation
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


class CheckedRunner(ScenarioRunner):
    """A runner that also applies the outcome checks, and adds the key `outcome` to the result."""

    def __init__(
        self, scenario: Scenario, *, commands_are_valid: bool = False, **options: Any
    ) -> None:
        """Prepare a run.

        Args:
            scenario: The scenario to run.
            commands_are_valid: Report a violation if a manager refuses a command as malformed.
            **options: The options of `ScenarioRunner`.
        """
        self._commands_are_valid = commands_are_valid
        super().__init__(enable_gossip(scenario), observers=[self._create_checks], **options)

    def _create_checks(self, simulation: Simulation) -> OutcomeChecks:
        world = as_simulated(self.world)
        view = simulation.view
        disturbances = Disturbances(world, view, self.scenario.cluster, simulation.uptime)
        world.add_observer(disturbances)
        context = RunContext(
            self.scenario,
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
        if not self.begin_failure:
            self._drain_requests(progress)
            self._checks.settle(partial(self._advance_past_end, SECOND, progress))

    def _build_result(self, remarks: Sequence[Remark]) -> CheckedResult:
        checks, began = self._checks, self._checks.settling_began
        self.expectations += checks.build_undecided_results(self.end)
        outcome = {
            "settling_began": None if began is None else began / SECOND,
            "not_evaluated": checks.unsettled or None,
            "quirks": checks.exemptions,
        }
        return cast("CheckedResult", {**super()._build_result(remarks), "outcome": outcome})


def run_checked(source: Scenario | Path | str, *, commands_are_valid: bool = False) -> Run:
    """Run a scenario, a file or YAML text with the outcome checks."""
    scenario = source if isinstance(source, Scenario) else load_scenario(source, runnable=True)
    with plant_scenario_bug(scenario):
        return CheckedRunner(
            scenario, commands_are_valid=commands_are_valid, planted=scenario.x_mutant
        ).run()
