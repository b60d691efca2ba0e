"""Judges real runs of a scenario against its simulation, and gives the result as JSON.

Even a perfect model leaves a real value outside the range of N seeds in 2 of N + 1 cases. So a miss
with the first seeds is judged again with more of them, where that happens once in 100 cases, before
any tolerance.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from simswarm.live.compare.sides import as_it_ran
from simswarm.live.validate.differences import Difference, differences
from simswarm.live.validate.prediction import Cell, Prediction, predictions
from simswarm.live.validate.reasons import likely_reasons
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.live.validate.score import scores
from simswarm.runner.results.result import Json
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError

FIRST_SEEDS = range(1, 51)
MORE_SEEDS = range(51, 201)


@dataclass(frozen=True)
class Validation:
    """The result of a validation."""

    scenario: Scenario
    """As it was simulated."""
    samples: Sequence[Sample]
    runs: Sequence[RealRun]
    expectations: Sequence[Prediction]
    differences: Sequence[Difference]
    reasons: Sequence[str]

    @property
    def predicted(self) -> bool | None:
        """False after any miss; True if an expectation was predicted and nothing is doubtful."""
        found = [one.predicted for one in self.expectations]
        if False in found or any(fact.decides for fact in self.differences):
            return False
        if self.other_settings or any(fact.doubt for fact in self.differences):
            return None
        cells = (cell for one in self.expectations for cell in one.real.values())
        return True if True in found and not any(cell.is_doubtful for cell in cells) else None

    @property
    def other_settings(self) -> list[str]:
        """The settings that the real runs didn't have. Agreement with such runs proves nothing."""
        return [setting for run in self.runs for setting in run.other_settings]

    @property
    def engine_versions(self) -> list[str]:
        """The versions of Docker Engine in the hosts."""
        versions = (run.result["live"].get("engine_version") for run in self.runs)
        return list(dict.fromkeys(str(version) for version in versions if version))

    @property
    def stand_ins(self) -> list[str]:
        """The images that the stand-in has played."""
        return sorted({image for run in self.runs for image in run.stand_ins})

    def to_json(self) -> Json:
        """Return the result as `docs/how-to/validate.md` describes it."""
        scored = scores(self.expectations, self.samples, self.runs)
        return {
            "scenario": self.scenario.name,
            "predicted": self.predicted,
            "expectations": [_expectation_json(one) for one in self.expectations],
            "bundles": {
                column: [run.path for run in self.runs if run.column == column]
                for column in REAL_COLUMNS
            },
            "seeds": len(self.samples),
            "engine_version": next(iter(self.engine_versions), None),
            "stand_ins": self.stand_ins,
            "facts": [asdict(fact) for fact in self.differences],
            "other_settings": self.other_settings,
            "reasons": list(self.reasons),
            "score": {name: asdict(score) for name, score in scored.items()},
        }


def simulated_scenario(scenario: Scenario, runs: Sequence[RealRun]) -> Scenario:
    """Return a scenario with the conditions of its real runs (`as_it_ran`).

    Raises:
        ScenarioError: the runs had different random faults.
    """
    if not runs:
        return scenario
    if scenario.nemesis is not None and len({run.result["seed"] for run in runs}) > 1:
        raise ScenarioError("these runs have different seeds, and so different random faults")
    return as_it_ran(scenario, runs[0].result, [run.sample.history for run in runs])


def judge(
    scenario: Scenario,
    samples: Sequence[Sample],
    runs: Sequence[RealRun],
    failures: Mapping[RealColumn, str] | None = None,
) -> Validation:
    """Judge real runs against simulated ones. Nothing is run.

    Args:
        scenario: the result of `simulated_scenario`.
        samples: its runs, one per seed (`runs.simulate`).
        runs: the real runs (`runs.read_real_run`).
        failures: the columns whose swarm didn't start, with the reason.
    """
    found = predictions(scenario, samples, runs, failures or {})
    facts = differences(samples, runs)
    return Validation(
        scenario, samples, runs, found, facts, likely_reasons(found, facts, samples, runs)
    )


def _expectation_json(one: Prediction) -> Json:
    values = one.simulated.values
    low, high = min(values, default=None), max(values, default=None)
    allowed = one.measure.tolerance.widen(min(values), max(values)) if values else None
    return {
        "name": one.name,
        "simulated": {
            "low": low,
            "high": high,
            **_bounds_json(one.simulated),
            **_verdict_json(one.simulated),
        },
        **{column: _cell_json(one.real.get(column, Cell())) for column in REAL_COLUMNS},
        "predicted": one.predicted,
        "reason": one.reason,
        "unit": one.measure.unit,
        "tolerance": asdict(one.measure.tolerance),
        "allowed": None if allowed is None else [max(allowed[0], 0.0), allowed[1]],
    }


def _bounds_json(cell: Cell) -> Json:
    return {"lower_bounds": cell.lower_bounds} if cell.lower_bounds else {}


def _cell_json(cell: Cell) -> Json:
    judged = {"predicted": cell.predicted, "reason": cell.reason}
    return {"measured": cell.values, **_bounds_json(cell), **_verdict_json(cell), **judged}


def _verdict_json(cell: Cell) -> Json:
    return {"verdict": cell.verdict, "verdicts": dict(cell.verdicts)}
