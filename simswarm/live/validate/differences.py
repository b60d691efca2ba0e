"""List the metrics in which real runs differ from the simulation, the most important first.

Only an invariant that real runs alone violate fails the validation. The other facts are
informational: a timer also differs if two right runs differ in a detail, such as which tasks fail
together.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from simswarm.live.compare.evaluation import MIN_SEEDS, NOT_SEEN, Row, compare, format_value
from simswarm.live.compare.phases import format_phase_title
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.swarm.base.errors import ScenarioError

Kind = Literal["invariant", "timer", "step", "words", "count", "order", "gossip"]
"""The kinds of differences, in descending order of importance."""


@dataclass(frozen=True)
class Difference:
    """A metric whose value in the real runs differs from the simulation."""

    column: RealColumn
    kind: Kind
    text: str


def find_differences(samples: Sequence[Sample], runs: Sequence[RealRun]) -> list[Difference]:
    """Return the metrics in which the fully observed real runs differ from the simulated runs."""
    found: list[Difference] = []
    for column in REAL_COLUMNS:
        own = [run for run in runs if run.column == column and not run.lost]
        if own and samples:
            found += _compare_invariants(column, samples, own)
        comparable = [run for run in own if not run.sample.unmet_premise]
        if comparable and len(samples) >= MIN_SEEDS:
            found += _compare_facts(column, samples, comparable)
    ranks = get_args(Kind)
    return sorted(dict.fromkeys(found), key=lambda difference: ranks.index(difference.kind))


def _compare_invariants(
    column: RealColumn, samples: Sequence[Sample], runs: Sequence[RealRun]
) -> Iterator[Difference]:
    for run in runs:
        for name, message in run.sample.broken.items():
            if not any(name in sample.broken for sample in samples):
                text = f"the invariant '{name}' was violated only in real runs: {message}"
                yield Difference(column, "invariant", text)


def _compare_facts(
    column: RealColumn, samples: Sequence[Sample], runs: Sequence[RealRun]
) -> Iterator[Difference]:
    real = [run.sample.history for run in runs]
    simulated = [sample.history for sample in samples]
    if not any(history.steps for history in (*real, *simulated)):
        return
    try:
        comparison = compare(real, simulated)
    except ScenarioError as error:
        yield Difference(column, "step", f"facts weren't compared: {error.message}")
        return
    yield from (Difference(column, "step", text) for text in comparison.steps)
    for row in comparison.differences:
        if row.name.kind == "work":
            continue
        kind: Kind = "gossip" if row.name.is_gossip else row.name.kind
        yield Difference(column, kind, _format_row(row))


def _format_row(row: Row) -> str:
    unit = " s" if row.name.kind == "timer" else ""
    # A late event is missing from its own phase on one side, and from the next on the other side.
    missing = f"{NOT_SEEN} in this phase"
    real = ", ".join(
        missing if value is None else format_value(value) + unit for value in row.recorded
    )
    simulated = missing if row.simulated == NOT_SEEN else row.simulated.replace(" … ", "..") + unit
    subject = "" if row.name.subject == "swarm" else f"{row.name.subject}: "
    what = "" if row.name.kind == "order" else f"{row.name.phrase or row.name.what}: "
    return f"{subject}{what}{real}, simulated {simulated} (at: {format_phase_title(row.phase)})"
