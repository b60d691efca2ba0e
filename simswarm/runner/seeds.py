"""The seeds that give a scenario file its verdict, under both `simswarm run` and pytest.

A pass is repeated with further seeds, because one seed may have been lucky. Every seed must pass.

Invariant: the seeds that are tried depend only on the results of the lower seeds.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from simswarm.runner.expectations.checker import ExpectationResult
    from simswarm.runner.results.coverage import FaultCoverage, Gap
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario
    from simswarm.swarm.base.trace.scenario import Verdict

SEEDS = range(1, 6)
"""The seeds that are tried unless the user chooses one. The first is the default of `seed`."""
EXTRA_SEEDS = range(SEEDS.stop, 31)
"""The seeds that follow while the faults leave a gap; see `results/coverage.py`."""


def may_try_several_seeds(scenario: Scenario) -> bool:
    """Return True if a scenario has expectations, and leaves the choice of the seed open."""
    # A recorded digest belongs to one seed, even if that is the default.
    has_seed = "seed" in scenario.model_fields_set or scenario.x_digest is not None
    return bool(scenario.expect) and scenario.hunt is None and not has_seed


class SeedSummary(NamedTuple):
    """The part of a run that is needed if another seed's run is reported."""

    seed: int
    verdict: Verdict
    expectations: Sequence[ExpectationResult]
    coverage: FaultCoverage
    run: Run | None
    """The whole run if it may be the one that is reported: the first, or one that hasn't passed."""


def summarize_seed(run: Run) -> SeedSummary:
    """Return the summary of a finished run."""
    from simswarm.runner.results.coverage import measure_coverage

    may_be_reported = run.seed == SEEDS[0] or run.verdict != "pass"
    coverage = measure_coverage(run)
    return SeedSummary(
        run.seed, run.verdict, run.expectations, coverage, run if may_be_reported else None
    )


@dataclass(slots=True, eq=False)
class SeedSeries:
    """Chooses the seeds of a scenario, and the run that gives the scenario its verdict."""

    scenario: Scenario
    summaries: dict[int, SeedSummary] = field(default_factory=dict)
    gaps: Sequence[Gap] = ()
    """The reasons for trying the next of `EXTRA_SEEDS`."""

    def choose_seeds(self) -> Iterator[int]:
        """Yield seeds until the verdict is certain. Call `add` before taking the next one."""
        from simswarm.runner.results.coverage import find_gaps

        for seed in (*SEEDS, *EXTRA_SEEDS):
            if seed in EXTRA_SEEDS and not self.gaps:
                return
            yield seed
            verdict = self.summaries[seed].verdict
            # After a later seed that is undecided, another one may still show a failure.
            if verdict == "fail" or (verdict == "undecided" and seed == SEEDS[0]):
                return
            if seed >= SEEDS[-1]:
                self.gaps = find_gaps(self.scenario, self.list_coverage())

    def add(self, summary: SeedSummary) -> None:
        """Record the result of a seed."""
        self.summaries[summary.seed] = summary

    def list_coverage(self) -> list[FaultCoverage]:
        """Return what the faults have hit with each seed."""
        return [summary.coverage for summary in self.summaries.values()]

    def conclude(self) -> Run:
        """Return the run of the lowest seed that has failed, or is undecided, or else the first.

        If all seeds have passed but have left a gap, the first run gets an unmet premise.
        """
        from simswarm.runner.results.coverage import describe_gap, find_gaps

        ranks = ("fail", "undecided", "pass")
        worst = min(
            self.summaries.values(), key=lambda item: (ranks.index(item.verdict), item.seed)
        )
        assert worst.run is not None
        count = len(self.summaries)
        if worst.verdict == "pass" and count == EXTRA_SEEDS[-1]:
            gaps = find_gaps(self.scenario, self.list_coverage())
            worst.run._add_unmet_premises(describe_gap(gap, self.scenario, count) for gap in gaps)
        return worst.run
