"""Compares each real value with the simulated distribution, without tolerances or calibration."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import inf
from statistics import median

import numpy as np

from simswarm.live.compare.tolerances import WORK
from simswarm.live.validate.prediction import Unit, build_measure
from simswarm.live.validate.runs import Sample, simulate_in_process
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model.expect import derive_expectation_names
from tools.validation.measurements import Measurement
from tools.validation.plan import FAULT_TIMES, build_settings, get_scenario_file

MARGIN = WORK
"""The margin above the simulated 90th percentile that the page recommends for deadlines."""


@dataclass(frozen=True)
class Comparison:
    """The simulated percentiles and the real values of one quantity."""

    scenario: str
    quantity: str
    unit: Unit
    p10: float
    median: float
    p90: float
    real: tuple[float | None, ...]
    """The value of each real run, or None if the run didn't measure it."""

    def contains(self, value: float | None) -> bool:
        """Return True if a real value is between the simulated 10th and 90th percentiles."""
        return value is not None and self.p10 <= value <= self.p90

    def exceeds_margin(self, value: float | None) -> bool:
        """Return True if a real time is missing, or later than the 90th percentile and `MARGIN`."""
        return value is None or not MARGIN.allows(value, 0, self.p90)

    def compute_error(self, value: float | None) -> float:
        """Return a real value's distance from the simulated median; infinite if it is missing."""
        return inf if value is None else abs(value - self.median)

    def compute_relative_error(self, value: float | None) -> float:
        """Return the error as a fraction of the real value."""
        if value == self.median:
            return 0.0
        return self.compute_error(value) / value if value else inf


@dataclass(frozen=True)
class Accuracy:
    """The errors of real values that have one unit."""

    count: int
    inside: int
    """The number of values between the simulated 10th and 90th percentiles."""
    median_error: float
    median_relative_error: float
    max_error: float


def compute_accuracy(comparisons: Sequence[Comparison]) -> Accuracy:
    """Summarize all real values of some quantities. A missing value counts as the worst miss."""
    pairs = [(quantity, value) for quantity in comparisons for value in quantity.real]
    errors = [quantity.compute_error(value) for quantity, value in pairs]
    relative = [quantity.compute_relative_error(value) for quantity, value in pairs]
    return Accuracy(
        count=len(pairs),
        inside=sum(quantity.contains(value) for quantity, value in pairs),
        median_error=median(errors),
        median_relative_error=median(relative),
        max_error=max(errors),
    )


def simulate(name: str, seeds: int) -> list[Sample]:
    """Simulate a scenario with this many seeds, which take the fault times in turn."""
    samples = []
    for first_seed, fault_time in enumerate(FAULT_TIMES, 1):
        # m1 led at the start of every real run.
        settings = build_settings(name, fault_time) | {"cluster.leader": "m1"}
        scenario = load_scenario(get_scenario_file(name), settings)
        own_seeds = range(first_seed, seeds + 1, len(FAULT_TIMES))
        samples += simulate_in_process(format_locked_scenario(scenario), own_seeds)
    return samples


def compare(
    name: str, samples: Sequence[Sample], runs: Sequence[Measurement]
) -> Iterator[Comparison]:
    """Yield a comparison for each expectation of a scenario, with that scenario's real runs."""
    scenario = load_scenario(get_scenario_file(name))
    quantities = derive_expectation_names(scenario.expect)
    for quantity, expectation in zip(quantities, scenario.expect, strict=True):
        values = [sample.outcomes[quantity].value for sample in samples]
        # A time that hadn't ended with its run is longer than all others.
        simulated = [inf if value is None else round(value, 3) for value in values]
        p10, p50, p90 = np.percentile(simulated, (10, 50, 90), method="inverted_cdf").tolist()
        yield Comparison(
            scenario=name,
            quantity=quantity,
            unit=build_measure(expectation.check, scenario, seconds=0).unit,
            p10=p10,
            median=p50,
            p90=p90,
            real=tuple(run.values.get(quantity) for run in runs if run.scenario == name),
        )
