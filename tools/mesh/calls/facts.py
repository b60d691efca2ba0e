"""Counts the failed requests of real and simulated runs, and checks whether the counts agree."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from tools.mesh.calls.cases import Case, Flow, Run

MARGIN = 1
"""The number of requests by which a real count may lie outside the simulated range.

Requests are sent at random times, so two equal outages don't always fail equally many.
"""


class Count(NamedTuple):
    """A number of requests, in each real and in each simulated run."""

    real: tuple[int, ...]
    simulated: tuple[int, ...]

    @property
    def agrees(self) -> bool:
        """True if every real count is in the simulated range.

        The margin never covers an error that the model rules out, or one that it always predicts.
        """
        lowest, highest = min(self.simulated), max(self.simulated)
        if lowest > 0:
            lowest = max(1, lowest - MARGIN)
        if highest > 0:
            highest += MARGIN
        return all(lowest <= count <= highest for count in self.real)


class Row(NamedTuple):
    """The failed requests of a flow, in total and by error."""

    flow: Flow
    failed: Count
    errors: dict[str, Count]

    @property
    def differences(self) -> set[str]:
        """The errors whose counts disagree, and `failed` if the totals disagree."""
        counts = {"failed": self.failed, **self.errors}
        return {name for name, count in counts.items() if not count.agrees}


def compare(case: Case, real: Sequence[Run], simulated: Sequence[Run]) -> list[Row]:
    """Compare each flow of a case."""
    return [
        _build_row(flow, _count_errors(flow, real), _count_errors(flow, simulated))
        for flow in case.flows
    ]


def _count_errors(flow: Flow, runs: Sequence[Run]) -> list[Counter[str]]:
    return [
        Counter(
            request.outcome for request in run.requests[flow.name] if request.outcome != "answered"
        )
        for run in runs
    ]


def _build_row(flow: Flow, real: list[Counter[str]], simulated: list[Counter[str]]) -> Row:
    failed = Count(tuple(run.total() for run in real), tuple(run.total() for run in simulated))
    errors = {
        error: Count(tuple(run[error] for run in real), tuple(run[error] for run in simulated))
        for error in sorted({error for run in (*real, *simulated) for error in run})
    }
    return Row(flow, failed, errors)
