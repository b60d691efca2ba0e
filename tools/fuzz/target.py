"""The fuzzing target: generated scenarios, judged by the invariants and the outcome checks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import cast

from simswarm.hunt.raft.run import NOT_RECOVERABLE, Outcome
from simswarm.hunt.swarm.failures import RunOutcome, run_scenario
from simswarm.hunt.swarm.target import PROFILES, SwarmTarget
from simswarm.runner.faults.expand import with_events
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.loading.load import load_data, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.entropy import Entropy
from tests.hunt import raft_mutants, swarm_mutants  # noqa: F401 - workers must know these bugs
from tests.oracles.checks import OUTCOME
from tests.oracles.runner import CheckedResult, CheckedRunner
from tools.fuzz.moments import draw_targeted_faults
from tools.fuzz.operating import WINDOW, draw_scenario
from tools.fuzz.states import ALL_STATES, find_all_reached_states

SCENARIO = Path(__file__).with_name("control-plane.yaml")
HAND_WRITTEN_PERIOD = 16
"""Seeds 1, 16, 32, … add faults to `SCENARIO` instead of a generated scenario. It comes first
because it finds more bugs than any single generated scenario."""
MAX_FAULTS = 4
"""The maximum number of faults at random times in a generated scenario."""
QUIRK = "quirk: "
"""The prefix of the counters for quirks of Docker."""


@dataclass(frozen=True)
class ControlPlaneTarget(SwarmTarget):
    """A fuzzing target that generates most of its scenarios, and applies the outcome checks."""

    mutant: str = ""
    """The id of the bug to plant in generated scenarios."""

    @property
    def states(self) -> tuple[str, ...]:
        """The coverage goals."""
        return ALL_STATES

    def run_seeds(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Run the scenario of each seed, and yield (seed, outcome) pairs."""
        for seed in seeds:
            yield seed, add_outcome_checks(self.play(self.scenario(seed), digest=False))

    def scenario(self, seed: int) -> Scenario:
        """Build the scenario for a seed, with few faults: a healthy swarm exercises more code."""
        if seed == 1 or seed % HAND_WRITTEN_PERIOD == 0:
            return super().scenario(seed)
        data = draw_scenario(seed) | ({"x-mutant": self.mutant} if self.mutant else {})
        scenario = load_data(data)
        rng = RandomStream(Entropy(seed, "/hunt/services/faults"))
        few = rng.sample(self._draw_faults(scenario, WINDOW), rng.number(0, MAX_FAULTS))
        aimed = draw_targeted_faults(rng.fork("aimed"), scenario, PROFILES[self.profile], WINDOW)
        return with_events(scenario, (*few, *aimed), "fault")

    def play(self, scenario: Scenario, *, digest: bool = True) -> RunOutcome:
        """Run a scenario with the outcome checks."""
        runner = partial(CheckedRunner, commands_are_valid=True)
        return run_scenario(scenario, digest=digest, runner=runner)


def build_target(mutant: str = "", profile: str = "swarm") -> ControlPlaneTarget:
    """Return the target, with the planted bug of the given id unless that is empty."""
    scenario = load_scenario(SCENARIO, {"x-mutant": mutant} if mutant else {})
    return ControlPlaneTarget(format_locked_scenario(scenario), profile, mutant=mutant)


def add_outcome_checks(result: RunOutcome) -> Outcome:
    """Convert a checked run's result for a search, with its states and tolerated quirks.

    A run that is undecided only because the swarm couldn't settle is `NOT_RECOVERABLE`.
    """
    outcome, run = result.to_hunt_outcome(), result.run
    if run is None:
        return outcome
    undecided = {expected.kind for expected in run.expectations if expected.verdict == "undecided"}
    has_other_doubts = outcome.unmet_premises or any(
        invariant.stopped for invariant in run.invariants
    )
    if undecided == {OUTCOME} and not (outcome.violated or has_other_doubts):
        outcome = replace(outcome, verdict=NOT_RECOVERABLE)
    quirks = (QUIRK + name for name in cast("CheckedResult", run.result)["outcome"]["quirks"])
    reached = dict.fromkeys((*find_all_reached_states(run.trace), *quirks), 1)
    return replace(outcome, counters=outcome.counters | reached)
