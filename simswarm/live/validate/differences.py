"""Lists the facts in which real runs differ from the simulation, the most important first.

Most facts only explain. Two kinds decide, so that loose expectations can't hide a wrong model: an
invariant that only real runs break, and a timer of Swarm that every run of a column misses. If
the machine may have caused that miss, or one side never had the wait, it leaves a doubt.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal, get_args

from simswarm.live.compare.judging import ENOUGH, Row, as_text, compare
from simswarm.live.compare.phases import phase_title
from simswarm.live.compare.tolerances import TIMER
from simswarm.live.validate.runs import REAL_COLUMNS, RealColumn, RealRun, Sample
from simswarm.swarm.base.errors import ScenarioError

Kind = Literal["invariant", "step", "words", "count", "timer", "order", "gossip"]
"""In order of importance."""
TIMERS = {
    "until there was a new leader": "the election timeout (cluster.raft)",
    "down after 'crash'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "down after 'cut off'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "down after 'freeze'": "the heartbeat (cluster.dispatcher_heartbeat)",
    "replacement had to wait": "the restart delay (restart_policy.delay)",
}
"""The facts that decide, each with the timer that it measures."""
_OF_GOSSIP = ("name ", "gossip ", "the name ", "stale names", "missing names")


@dataclass(frozen=True)
class Difference:
    """One fact in which a column differs from the simulation."""

    column: RealColumn
    kind: Kind
    text: str
    decides: bool = False
    """True if the scenario is not predicted because of it."""
    timer: str = ""
    """The timer of Swarm that it measures, if it decides."""
    doubt: str = ""
    """The reason why a missed timer doesn't decide. The scenario is then undecided at best."""


def differences(samples: Sequence[Sample], runs: Sequence[RealRun]) -> list[Difference]:
    """Return all facts in which the real runs that weren't lost differ from the seeds."""
    found: list[Difference] = []
    for column in REAL_COLUMNS:
        own = [run for run in runs if run.column == column and not run.lost]
        if own and samples:
            found += _invariants(column, samples, own)
        if own and len(samples) >= ENOUGH:
            found += _facts(column, samples, own)
    ranks = get_args(Kind)
    return sorted(
        dict.fromkeys(found),
        key=lambda one: (not one.decides, not one.doubt, ranks.index(one.kind)),
    )


def _invariants(
    column: RealColumn, samples: Sequence[Sample], runs: Sequence[RealRun]
) -> Iterator[Difference]:
    for run in runs:
        for name, message in run.sample.broken.items():
            if not any(name in sample.broken for sample in samples):
                text = f"the invariant '{name}' was broken, and is with no seed: {message}"
                yield Difference(column, "invariant", text, decides=True)


def _facts(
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
        kind: Kind = "gossip" if row.name.what.startswith(_OF_GOSSIP) else row.name.kind
        decides = row.name.what in TIMERS and _is_always_missed(row, runs)
        timer = TIMERS[row.name.what] if decides else ""
        doubt = _doubt(row) if row.name.what in TIMERS and not decides else ""
        yield Difference(column, kind, _sentence(row), decides, timer, doubt)


def _is_always_missed(row: Row, runs: Sequence[RealRun]) -> bool:
    """Return True if a time was measured in undisturbed runs, and no seed is near any of them."""
    drawn = [float(value) for value in row.drawn if value is not None]
    real = [
        float(value)
        for value, run in zip(row.recorded, runs, strict=True)
        if value is not None and not run.faults
    ]
    if not real or len(drawn) < ENOUGH * len(runs):
        return False
    return not any(TIMER.allows(value, min(drawn), max(drawn)) for value in real)


def _doubt(row: Row) -> str:
    """Return why a timer that doesn't decide wasn't confirmed either; empty if a run did that."""
    drawn = [float(value) for value in row.drawn if value is not None]
    real = [float(value) for value in row.recorded if value is not None]
    if not real:
        return "no real run had this wait" if len(drawn) == len(row.drawn) else ""
    if not drawn:
        return "no seed had this wait" if len(real) == len(row.recorded) else ""
    if any(TIMER.allows(value, min(drawn), max(drawn)) for value in real):
        return ""
    if len(drawn) < ENOUGH * len(row.recorded):
        return f"fewer than {ENOUGH} seeds had this wait"
    return "the machine disturbed the run"


def _sentence(row: Row) -> str:
    unit = " s" if row.name.kind == "timer" else ""
    real = ", ".join(as_text(value) + ("" if value is None else unit) for value in row.recorded)
    simulated = row.simulated.replace(" … ", "..") + ("" if row.simulated == "never" else unit)
    subject = "" if row.name.subject == "swarm" else f"{row.name.subject}: "
    what = "" if row.name.kind == "order" else f"{_in_words(row.name.what)}: "
    return f"{subject}{what}{real}, simulated {simulated} (at: {phase_title(row.phase)})"


def _in_words(what: str) -> str:
    if what.startswith(("down after", "ready after")):
        return f"the node was {what}"
    if what.startswith("at the end "):
        return f"tasks that end as '{what.removeprefix('at the end ')}'"
    return f"tasks {what}" if what.startswith("on ") else what
