"""Evaluate real runs of a scenario against its simulation, and serialize the result as JSON.

Even with a perfect model, a real value falls outside the range of N seeds in 2 of N + 1 cases. A
miss with the first seeds is therefore evaluated again with more seeds, which reduces that rate to 1
in 100 before any tolerance is applied.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from simswarm.live.compare.sides import adapt_scenario_to_real_run
from simswarm.live.validate.differences import Difference, find_differences
from simswarm.live.validate.failures import UnpredictedFailure, find_unpredicted_failures
from simswarm.live.validate.prediction import Cell, Prediction, evaluate_predictions
from simswarm.live.validate.reasons import find_likely_reasons
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.live.validate.score import compute_scores
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.json_types import JsonObject

FIRST_SEEDS = range(1, 51)
MORE_SEEDS = range(51, 201)


@dataclass(frozen=True)
class Validation:
    """The result of a validation."""

    scenario: Scenario
    """The scenario that was simulated."""
    samples: Sequence[Sample]
    runs: Sequence[RealRun]
    expectations: Sequence[Prediction]
    differences: Sequence[Difference]
    failures: Sequence[UnpredictedFailure]
    reasons: Sequence[str]

    @property
    def predicted(self) -> bool | None:
        """True if the simulation predicted the real runs, False if not, None if inconclusive.

        A mispredicted expectation, invariant or failure makes it False. True requires at least one
        correctly predicted expectation, matching settings, no unmet premise and no doubtful result.
        """
        found = [expectation.predicted for expectation in self.expectations]
        if False in found or any(fact.kind == "invariant" for fact in self.differences):
            return False
        if any(failure.is_conclusive for failure in self.failures):
            return False
        if self.other_settings or self.unmet_premises or self.failures:
            return None
        cells = (cell for expectation in self.expectations for cell in expectation.real.values())
        return True if True in found and not any(cell.is_doubtful for cell in cells) else None

    @property
    def other_settings(self) -> list[str]:
        """The settings that differed in the real runs; any difference invalidates a match."""
        return [setting for run in self.runs for setting in run.other_settings]

    @property
    def unmet_premises(self) -> list[str]:
        """The first unmet premise of each real run, and of the simulation if every seed has one."""
        found = [(run.path, run.sample.unmet_premise) for run in self.runs]
        if self.samples and all(sample.unmet_premise for sample in self.samples):
            found.append(("simulated", self.samples[0].unmet_premise))
        found += (("simulated", text) for text in self._list_releases_failed_only_in_simulation())
        return [f"{source}: {premise}" for source, premise in found if premise]

    def _list_releases_failed_only_in_simulation(self) -> list[str]:
        failed = self.samples[0].failed_releases if self.samples else {}
        return [
            f"{name}: {message}"
            for name, message in failed.items()
            if all(name in sample.failed_releases for sample in self.samples)
            and not any(name in run.sample.failed_releases for run in self.runs)
        ]

    @property
    def engine_versions(self) -> list[str]:
        """The versions of Docker Engine in the hosts."""
        versions = (run.result["live"].get("engine_version") for run in self.runs)
        return list(dict.fromkeys(str(version) for version in versions if version))

    @property
    def stub_images(self) -> list[str]:
        """The images that the stub replaced in any real run."""
        return sorted({image for run in self.runs for image in run.stub_images})

    def to_json(self) -> JsonObject:
        """Return the result that `validate --format json` prints."""
        scored = compute_scores(self.expectations, self.samples, self.runs)
        return {
            "scenario": self.scenario.name,
            "predicted": self.predicted,
            "expectations": [
                _expectation_to_json(expectation) for expectation in self.expectations
            ],
            "bundles": {
                column: [run.path for run in self.runs if run.column == column]
                for column in REAL_COLUMNS
            },
            "seeds": len(self.samples),
            "engine_version": next(iter(self.engine_versions), None),
            "stub_images": self.stub_images,
            "facts": [asdict(fact) for fact in self.differences],
            "failures": [asdict(failure) for failure in self.failures],
            "other_settings": self.other_settings,
            "unmet_premises": self.unmet_premises,
            "reasons": list(self.reasons),
            "score": {name: asdict(score) for name, score in scored.items()},
        }


def build_simulated_scenario(scenario: Scenario, runs: Sequence[RealRun]) -> Scenario:
    """Return the scenario adjusted to match its real runs; see `adapt_scenario_to_real_run`.

    Raises:
        ScenarioError: the runs had different random faults or leaders.
    """
    if not runs:
        return scenario
    if scenario.nemesis is not None and len({run.result["seed"] for run in runs}) > 1:
        raise ScenarioError("these runs have different seeds, and so different random faults")
    if len({run.first_leader for run in runs}) > 1:
        raise ScenarioError("these runs began with different leaders; validate each by itself")
    return adapt_scenario_to_real_run(
        scenario.with_first_leader(runs[0].first_leader),
        runs[0].result,
        [run.sample.history for run in runs],
    )


def evaluate(
    scenario: Scenario,
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
    failures: Mapping[RealColumn, str] | None = None,
) -> Validation:
    """Compare existing real runs with existing simulated runs, and return the validation result.

    Args:
        scenario: the result of `build_simulated_scenario`.
        samples: its runs, one per seed (`runs.simulate`).
        runs: the real runs (`runs.read_real_run`).
        failures: the columns whose swarm didn't start, with the reason.
    """
    found = evaluate_predictions(scenario, samples, runs, failures or {})
    facts = find_differences(samples, runs)
    unpredicted = find_unpredicted_failures(samples, runs)
    reasons = find_likely_reasons(found, facts, unpredicted, samples, runs)
    return Validation(scenario, samples, runs, found, facts, unpredicted, reasons)


def _expectation_to_json(prediction: Prediction) -> JsonObject:
    values = prediction.simulated.values
    low, high = min(values, default=None), max(values, default=None)
    allowed = prediction.measure.tolerance.widen(min(values), max(values)) if values else None
    return {
        "name": prediction.name,
        "simulated": {
            "low": low,
            "high": high,
            **_outcomes_to_json(prediction.simulated),
        },
        **{column: _cell_to_json(prediction.real.get(column, Cell())) for column in REAL_COLUMNS},
        "predicted": prediction.predicted,
        "reason": prediction.reason,
        "unit": prediction.measure.unit,
        "tolerance": asdict(prediction.measure.tolerance),
        "allowed": None if allowed is None else [max(allowed[0], 0.0), allowed[1]],
    }


def _cell_to_json(cell: Cell) -> JsonObject:
    evaluation = {"predicted": cell.predicted, "reason": cell.reason}
    return {"measured": cell.values, **_outcomes_to_json(cell), **evaluation}


def _outcomes_to_json(cell: Cell) -> JsonObject:
    bounds = {"lower_bounds": cell.lower_bounds} if cell.lower_bounds else {}
    return {**bounds, "verdict": cell.verdict, "verdicts": dict(cell.verdicts)}
