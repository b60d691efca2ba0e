"""The results of a scenario with several seeds, which `seeds.py` collects and `show.py` prints."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

if TYPE_CHECKING:
    from simswarm.runner.expectations.checker import ExpectationResult
    from simswarm.runner.results.run import Run
    from simswarm.runner.results.schema import Spared
    from simswarm.swarm.base.trace.scenario import Verdict

SeedVerdicts: TypeAlias = "Mapping[int, Verdict]"
"""The verdict of each seed with which a scenario was run."""


def estimate_percent(now: int, end: int, first_length: int) -> int:
    """Return the percentage of a run that is done, assuming that it lasts as long as the first.

    Args:
        now: The simulated time in nanoseconds.
        end: The time that the run will reach at least; 0 before t = 0.
        first_length: The length of the first seed's run.
    """
    return 100 * now // max(end, first_length) if end else 0


_CHANCE_FAILURES = 10
"""The number of failed requests by which seeds may differ, without it meaning anything."""


class SeedResult(NamedTuple):
    """The result of an expectation with one seed."""

    seed: int
    outcome: ExpectationResult

    def is_clearly_worse_than(self, reported: ExpectationResult) -> bool:
        """Return True for fewer replicas, a tenth less margin, or 1.5 times the measured value.

        A few requests fail by chance, so their number must use up half of the margin, or double.
        """
        if reported.margin is None or self.outcome.margin is None:
            return self.outcome.margin is not None
        loss = reported.margin - self.outcome.margin
        value = reported.measured or 0
        if reported.counts_requests:
            return loss > 0 and loss >= min(reported.margin / 2, max(value, _CHANCE_FAILURES))
        has_fewer_replicas = (self.outcome.measured or 0) < value  # Only replicas have a minimum.
        # Far from the limit, less than one unit, such as a second, is only jitter.
        threshold = min(reported.margin / 10, max(value / 2, 1))
        return loss > 0 and (has_fewer_replicas or loss >= threshold)


class SeedTrial(NamedTuple):
    """The outcome of running a scenario with several seeds."""

    reported: Run
    """The run that decides the verdict; see `SeedSeries.conclude`."""
    verdicts: SeedVerdicts
    was_interrupted: bool
    worst: Mapping[int, SeedResult]
    """After a pass with several seeds, each expectation's smallest margin, by its index."""
    spared: Spared | None
    """After a pass, what the faults have spared with every seed, and no expectation names."""
