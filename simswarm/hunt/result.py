"""Gives a hunt's run the same result, bundle and story as every other run.

    held -> pass    violated -> fail    not recoverable, unknown -> undecided

The key `hunt` of the result has the hunt's own verdict, the violated invariant, the planted bug and
the counters.

Invariants:
    I1. The bundle's locked scenario is the hunt's file: replaying it gives the same digest.

Not here: playing (`run.py`), files (`planfile.py`), printing (`cli/`).
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from simswarm import __version__
from simswarm.base.trace import TraceRecord
from simswarm.check.invariant import Invariant
from simswarm.hunt.mutants import planted
from simswarm.hunt.mutants.patch import LIVENESS
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.run import HELD, NOT_RECOVERABLE, UNKNOWN, VIOLATED, Outcome, play
from simswarm.runner.expectations.checker import Verdict
from simswarm.runner.results.result import CARD, ENGINE, Json, invariant_json, leader_changes_json
from simswarm.runner.results.run import Run
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.scenario.loading.load import load_scenario
from simswarm.sim.recorder import trace_digest
from simswarm.viewer import Recording


def story(outcome: Outcome, last: int = 30) -> Iterator[str]:
    """Yield the story, one sentence per line."""
    lines = [line for record in outcome.records if (line := _line(record))]
    if len(lines) > last:
        yield f"  … {len(lines) - last} earlier lines"
    yield from lines[-last:]


def _line(record: TraceRecord) -> str:
    fields = dict(record.fields)
    at = f"  {record.t / 1e9:8.3f}s  {record.node:<4}"
    match record.kind:
        case "raft.role" if fields["role"] == "leader":
            return f"{at}wins term {fields['term']}"
        case "process.crash":
            why = fields.get("reason") or f"loses {fields.get('lose')}"
            return f"{at}down: {why}"
        case "process.restart" | "process.pause" | "process.resume":
            return f"{at}{record.kind.removeprefix('process.')}"
        case "network.partition":
            return f"{at}partition {' | '.join(_texts(fields.get('groups')))}"
        case "network.link":
            sources, targets = _texts(fields.get("sources")), _texts(fields.get("targets"))
            return f"{at}link {' '.join(sources)} to {' '.join(targets)}"
        case "network.heal":
            return f"{at}heal"
        case "disk.fault" | "clock.fault" | "network.reset" | "process.slow" | "process.late":
            return f"{at}{record.kind}"
        case _:
            return ""


def _texts(value: object) -> list[str]:
    return [str(item) for item in value] if isinstance(value, tuple) else []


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


INVARIANTS = (
    *("election safety", "log matching", "leader completeness", "state machine safety"),
    *("durable before acknowledged", "one vote per term", "terms never decrease"),
    *("durable data is read back", "elected by a majority", "leader append-only"),
    *("log indexes never decrease", "committed entries are durable", "durable index is correct"),
    *("commits need a current-term entry", "follower progress is correct", "exactly once"),
    *("applied entries match the log", "members agree on the configuration", "quorums overlap"),
    *("one membership change at a time", "snapshots match the log", "a lease is exclusive"),
    *("no conflict with committed entries", "linearizable", "reads see acknowledged writes"),
    *("only voters start elections", "only elected leaders are followed"),
    *("entries come from leaders", "snapshots retain later entries"),
    *LIVENESS,
)
"""The checks of every hunt, by the names that `oracles.py`, `clients.py` and `recovery.py` use."""


class HuntRun(Run):
    """The result of one hunt, with its trace."""

    def __init__(self, finding: Finding, outcome: Outcome, wall_seconds: float) -> None:
        self.finding = finding
        self.outcome = outcome
        invariants = _invariants(outcome)
        # a hunt's plan has its seed, and ends by itself
        scenario, seed = load_scenario(write(finding)), finding.plan.seed
        result = _result(finding, outcome, invariants, wall_seconds)
        super().__init__(scenario, seed, None, result, outcome.records, invariants)

    def story(self) -> list[str]:
        """The story, a line a sentence."""
        return list(story(self.outcome))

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


def perform(finding: Finding) -> HuntRun:
    """Play a hunt with everything recorded, its planted bug in place.

    It acts on the whole process while it plays.
    """
    began = time.perf_counter()
    with planted(finding.mutant):
        outcome = play(finding.plan, keep_trace=True)
    return HuntRun(finding, outcome, time.perf_counter() - began)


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
            "engine": "20.10",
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
            "members": list(finding.plan.names),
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
    """Return all checks of a hunt, and the violated one if it isn't among them."""
    names = dict.fromkeys(INVARIANTS)
    if outcome.violated:
        names[outcome.invariant] = None
    answered = outcome.wrong_answer.end if outcome.wrong_answer else None
    found = []
    for name in names:
        invariant = Invariant(name, lambda: int(answered or outcome.at))
        invariant.checked = outcome.steps
        if outcome.violated and name == outcome.invariant:
            invariant.fail(outcome.message)
        found.append(invariant)
    return found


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
