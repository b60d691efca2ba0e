"""List the metrics in which real runs differ from the simulation, the most important first.

Most facts are informational. Two kinds fail the validation, so that loose expectations can't hide a
wrong model: an invariant that only real runs violate, and a Swarm timer that is out of tolerance in
every run of a column. The timer is inconclusive if the machine may have caused the deviation, or if
it never fired on one side.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from simswarm.live.compare.evaluation import MIN_SEEDS, NOT_SEEN, Row, compare, format_value
from simswarm.live.compare.phases import format_phase_title
from simswarm.live.compare.tolerances import TIMER
from simswarm.live.docker_swarm.polling import PERIOD
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND

Kind = Literal["invariant", "step", "words", "count", "timer", "order", "gossip"]
"""The kinds of differences, in descending order of importance."""
TIMERS = {
    "until there was a new leader": "the election timeout (cluster.raft)",
    "down after 'crash'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "down after 'cut off'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "down after 'freeze'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "replacement had to wait": "the restart delay (restart_policy.delay)",
}
"""Maps each metric that can fail a validation to the Swarm timer that it measures."""


@dataclass(frozen=True)
class Difference:
    """A metric whose value in the real runs differs from the simulation."""

    column: RealColumn
    kind: Kind
    text: str
    decides: bool = False
    """True if this difference makes the validation fail."""
    timer: str = ""
    """The Swarm timer that this metric measures; set only if `decides` is True."""
    doubt: str = ""
    """The reason why a timer's deviation is inconclusive, which prevents a passing verdict."""
    is_early: bool = False
    """True if the timer was shorter in every real run than in every simulated run."""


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
    return sorted(
        dict.fromkeys(found),
        key=lambda difference: (
            not difference.decides,
            not difference.doubt,
            ranks.index(difference.kind),
        ),
    )


def _compare_invariants(
    column: RealColumn, samples: Sequence[Sample], runs: Sequence[RealRun]
) -> Iterator[Difference]:
    for run in runs:
        for name, message in run.sample.broken.items():
            if not any(name in sample.broken for sample in samples):
                text = f"the invariant '{name}' was violated only in real runs: {message}"
                yield Difference(column, "invariant", text, decides=True)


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
        decides = row.name.what in TIMERS and _is_duration_always_mispredicted(row, runs)
        timer = TIMERS[row.name.what] if decides else ""
        doubt = _find_inconclusive_reason(row) if row.name.what in TIMERS and not decides else ""
        is_early = decides and _is_always_shorter(row)
        yield Difference(column, kind, _format_row(row), decides, timer, doubt, is_early)


def _is_always_shorter(row: Row) -> bool:
    shortest = min(float(value) for value in row.drawn if value is not None)
    return all(value is not None and float(value) < shortest for value in row.recorded)


def _is_duration_always_mispredicted(row: Row, runs: Sequence[RealRun]) -> bool:
    """Return True if no simulated duration is close to any measured in an undisturbed real run."""
    drawn = [float(value) for value in row.drawn if value is not None]
    real = [
        float(value)
        for value, run in zip(row.recorded, runs, strict=True)
        if value is not None and not run.faults
    ]
    if not real or len(drawn) < MIN_SEEDS * len(runs):
        return False
    return not any(TIMER.allows(value, min(drawn), max(drawn)) for value in real)


def _find_inconclusive_reason(row: Row) -> str:
    """Return why a timer's deviation is inconclusive, or "" if there is no such doubt."""
    drawn = [float(value) for value in row.drawn if value is not None]
    real = [float(value) for value in row.recorded if value is not None]
    if row.name.what == "replacement had to wait" and max([0, *real, *drawn]) < PERIOD / SECOND:
        return ""  # So short a wait can begin and end between two polls.
    if not real:
        return "this delay occurred in no real run" if len(drawn) == len(row.drawn) else ""
    if not drawn:
        return "this delay occurred in no simulated run" if len(real) == len(row.recorded) else ""
    if any(TIMER.allows(value, min(drawn), max(drawn)) for value in real):
        return ""
    if len(drawn) < MIN_SEEDS * len(row.recorded):
        return f"this delay occurred with fewer than {MIN_SEEDS} seeds"
    return "a machine fault affected the run"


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
