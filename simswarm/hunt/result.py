"""Gives a hunt's run the same result and bundle as every other run.

    held -> pass    violated -> fail    not recoverable, unknown -> undecided

The key `hunt` of the result has the hunt's own verdict, the violated invariant, the planted bug and
the counters.

Invariants:
    I1. The bundle's locked scenario is the hunt's file: replaying it gives the same digest.

Not here: playing (`run.py`), files (`planfile.py`), printing (`cli/`).
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import replace

from simswarm import __version__
from simswarm.check.invariant import Invariant
from simswarm.hunt.mutants import planted
from simswarm.hunt.planfile import Finding, finding_of, write
from simswarm.hunt.raft.run import (
    HELD,
    NOT_RECOVERABLE,
    UNKNOWN,
    VIOLATED,
    Outcome,
    play,
)
from simswarm.report.viewer import Recording
from simswarm.runner.expectations.checker import Verdict
from simswarm.runner.results.result import CARD, ENGINE, Json, invariant_json, leader_changes_json
from simswarm.runner.results.run import Run
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.scenario.model import Scenario
from simswarm.swarm.model.versions import DEFAULT_ENGINE
from simswarm.worlds.sim.recorder import trace_digest

VERDICTS: dict[str, Verdict] = {
    HELD: "pass",
    VIOLATED: "fail",
    NOT_RECOVERABLE: "undecided",
    UNKNOWN: "undecided",
}
WHY_UNDECIDED = {
    NOT_RECOVERABLE: "not recoverable: no majority has its disks any more; no violation was found",
    UNKNOWN: "unknown: the search for an order of the clients' operations reached its limit",
}


class HuntRun(Run):
    """The result of one hunt, with its trace."""

    def __init__(
        self, scenario: Scenario, finding: Finding, outcome: Outcome, wall_seconds: float
    ) -> None:
        self.finding = finding
        self.outcome = outcome
        invariants = _invariants(outcome)
        result = _result(finding, outcome, invariants, wall_seconds)
        super().__init__(
            scenario,
            finding.plan.seed,
            None,
            result,
            outcome.records,
            invariants,
            checkpoints=outcome.checkpoints,
        )

    def recording(self) -> Recording:
        """Play the hunt again to record every message, and return the data for its page."""
        with planted(self.finding.mutant):
            again = play(self.finding.plan, keep_trace=True, digest=False, level="full")
        return replace(super().recording(), records=again.records)

    def lock(self) -> str:
        """Return the file that repeats the run."""
        return write(self.finding)

    @property
    def why_undecided(self) -> str:
        """The reason why the verdict is undecided; empty if it is decided."""
        return WHY_UNDECIDED.get(self.outcome.verdict, "")


def perform(
    scenario: Scenario, seed: int | None = None, record_steps: tuple[int, int] | None = None
) -> HuntRun:
    """Play a hunt with everything recorded. Its planted bug acts on the whole process meanwhile.

    Args:
        scenario: A scenario with `hunt`.
        seed: Instead of the scenario's own.
        record_steps: The first and last step to describe, for finding a difference.

    Raises:
        ScenarioErrors: it can't be played; with every error there is.
    """
    if seed is not None:
        scenario = scenario.model_copy(update={"seed": seed})
    finding = finding_of(scenario)
    began = time.perf_counter()
    with planted(finding.mutant):
        outcome = play(finding.plan, keep_trace=True, record_steps=record_steps)
    return HuntRun(scenario, finding, outcome, time.perf_counter() - began)


# ── the result ───────────────────────────────────────────────────────────────────────────────


def _result(
    finding: Finding, outcome: Outcome, invariants: Sequence[Invariant], elapsed: float
) -> Json:
    truth = GroundTruth()
    for record in outcome.records:
        truth.on_record(record)
    changes = leader_changes_json(truth)
    leader = changes[-1]["leader"] if changes else None
    names = dict.fromkeys((*finding.plan.names, *(record.node for record in outcome.records)))
    nodes = _nodes(names, truth, leader)
    return {
        "simswarm": __version__,
        "engine": ENGINE,
        "scenario": finding.name,
        "seed": finding.plan.seed,
        "digest": outcome.digest,
        "trace_digest": trace_digest(outcome.records),
        "warnings": _warnings(finding, outcome),
        "model": {
            "card": CARD,
            "engine": DEFAULT_ENGINE,
            "not_modelled": ["everything but Raft, its log and its disk: managers alone"],
            "guessed_inputs": [],
        },
        "verdict": VERDICTS[outcome.verdict],
        "simulated_seconds": outcome.at / 1e9,
        "events": outcome.steps,
        "marks": {},
        "expectations": [],
        "invariants": [invariant_json(invariant) for invariant in invariants],
        "nodes": nodes,
        "services": {},
        "raft": {
            "leader": leader if leader and nodes[leader]["up"] else None,
            "term": changes[-1]["term"] if changes else 0,
            "members": list(outcome.members),
            "leader_changes": changes,
        },
        "hunt": {
            "verdict": outcome.verdict,
            "invariant": outcome.invariant or None,
            "message": outcome.message or None,
            "mutant": finding.mutant or None,
            "as_recorded": outcome.invariant == finding.violated,
            "faults": len(finding.plan.faults),
            "seen": outcome.counters,
        },
        "timing": {
            "wall_seconds": round(elapsed, 3),
            "events_per_second": round(outcome.steps / max(elapsed, 1e-9)),
        },
        "bundle": None,
    }


def _warnings(finding: Finding, outcome: Outcome) -> list[str]:
    if finding.violated in ("", outcome.invariant):
        return []
    found = outcome.invariant or "nothing"
    return [f"the file says that '{finding.violated}' is violated; this time it is {found}"]


def _invariants(outcome: Outcome) -> list[Invariant]:
    """Return the invariants of a hunt with the number of their checks."""
    counts = dict(outcome.checked)
    if outcome.violated:
        # an exception in a member is no check that anybody counts
        counts[outcome.invariant] = counts.get(outcome.invariant) or 1
    answered = outcome.wrong_answer.end if outcome.wrong_answer else None
    found = {name: Invariant(name, lambda: int(answered or outcome.at)) for name in counts}
    for name, invariant in found.items():
        invariant.checked = counts[name]
    if outcome.violated:
        found[outcome.invariant].fail(outcome.message)
    elif outcome.verdict == UNKNOWN:
        found["linearizable"].stopped = "its search reached the limit"
    return list(found.values())


def _nodes(names: Iterable[str], truth: GroundTruth, leader: str | None) -> Json:
    return {
        name: {
            "role": "manager",
            "status": "ready" if (up := name not in truth.down) else "down",
            "availability": "active",
            "leader": name == leader and up,
            "reachability": "reachable" if up else "unreachable",
            "tasks": 0,
            "up": up,
            "labels": {},
        }
        for name in names
        if name
    }
