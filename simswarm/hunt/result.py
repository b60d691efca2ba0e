"""Converts the outcome of a Raft-only fuzzing run to the result format of ordinary scenario runs.

    passed -> pass    violated -> fail    not recoverable, unknown, unchecked -> undecided

The key `hunt` of the result has the hunt's own verdict, the violated invariant, the planted bug and
the counters.

Invariants:
    I1. The bundle's locked scenario is the hunt's file: replaying it gives the same digest.

Plans are run in `run.py`, files are handled in `planfile.py`, and output is printed in `cli/`.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from heapq import merge
from operator import attrgetter, itemgetter

from simswarm import __version__
from simswarm.check.history import Operation
from simswarm.check.invariant import Invariant
from simswarm.hunt.mutants import planted
from simswarm.hunt.planfile import Finding, locate_faults, scenario_to_finding, write
from simswarm.hunt.raft.missed_faults import explain_late_fault
from simswarm.hunt.raft.operator import fold_requests
from simswarm.hunt.raft.replays import describe_replays
from simswarm.hunt.raft.run import (
    NOT_RECOVERABLE,
    PASSED,
    UNCHECKED,
    UNKNOWN,
    VIOLATED,
    OracleSet,
    Outcome,
    play,
)
from simswarm.hunt.raft.transcript import build_transcript
from simswarm.hunt.raft.user_invariant import InvariantFunction
from simswarm.report.story.lines import Line
from simswarm.report.viewer import Recording
from simswarm.report.viewer.narrative import narrate
from simswarm.report.viewer.raft_trace import describe_fault
from simswarm.runner.results import schema
from simswarm.runner.results.result import (
    CARD,
    serialize_invariant,
    serialize_leader_changes,
    serialize_managers,
    serialize_remarks,
    serialize_unmet_premises,
    serialize_warnings,
)
from simswarm.runner.results.run import Run
from simswarm.runner.state.event_log import Cause
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.runner.verdict.premises import UnmetPremise, format_event_name
from simswarm.runner.verdict.remark import Remark
from simswarm.scenario.model import Scenario
from simswarm.swarm.base import values
from simswarm.swarm.base.model_version import MODEL_VERSION
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.base.trace.scenario import Verdict
from simswarm.swarm.model.versions import DEFAULT_ENGINE
from simswarm.worlds.sim.recorder import trace_digest

VERDICTS: dict[str, Verdict] = {
    PASSED: "pass",
    VIOLATED: "fail",
    NOT_RECOVERABLE: "undecided",
    UNKNOWN: "undecided",
    UNCHECKED: "undecided",
}
MAX_STORY_LINES = 15
"""The number of the story's last lines in the report of a failed test, besides its faults."""
_GAP = "  …"


class HuntRun(Run):
    """The result and trace of one Raft-only fuzzing run."""

    def __init__(
        self,
        scenario: Scenario,
        finding: Finding,
        outcome: Outcome,
        wall_seconds: float,
        checks: OracleSet = "all",
    ) -> None:
        self._checks = checks
        self.finding = finding
        self.outcome = outcome
        invariants = _build_invariants(outcome)
        remarks = list(_find_remarks(scenario, finding, outcome))
        result = _build_result(finding, outcome, invariants, remarks, wall_seconds)
        super().__init__(
            scenario,
            finding.plan.seed,
            None,
            result,
            outcome.records,
            invariants,
            _checkpoints=outcome.checkpoints,
            remarks=remarks,
        )

    @cached_property
    def history(self) -> Sequence[Operation]:
        """The clients' operations in the order of their starts, with times in seconds.

        An operation without a response has no `end`. Clients with numbers up to 0 are the probes
        that test the group's recovery.
        """
        return tuple(
            values.replace(
                operation,
                start=operation.start / SECOND,
                end=None if operation.end is None else operation.end / SECOND,
            )
            for operation in sorted(self.outcome.history, key=attrgetter("start"))
        )

    @cached_property
    def _fully_traced(self) -> Outcome:
        """The outcome of a rerun that traces every message, and ends at the same step.

        If the rerun differs, as when a test's patch of Raft has state, it is the first outcome.
        """
        outcome = self.outcome
        if self.scenario.x_trace == "full":
            return outcome
        with planted(self.finding.mutant):
            again = play(
                self.finding.plan,
                keep_trace=True,
                oracles=self._checks,
                level="full",
                # The user's invariant may have state, so it must not see a second run.
                last_step=outcome.steps if outcome.is_ended_by_user else None,
            )
        return again if again.digest == outcome.digest else outcome

    def _recording(self) -> Recording:
        """Return the data for the HTML viewer, with every message."""
        return replace(super()._recording(), records=self._fully_traced.records)

    def with_full_trace(self) -> HuntRun:
        """Return this run with every message in its trace, so that its bundle needs no rerun."""
        scenario = self.scenario.model_copy(update={"x_trace": "full"})
        outcome = replace(self.outcome, records=self._fully_traced.records)
        wall_seconds = self.result["timing"]["wall_seconds"]
        return HuntRun(scenario, self.finding, outcome, wall_seconds, self._checks)

    def _story_lines(self) -> list[Line]:
        """Return the lines of the story, including the operator's requests and the replays."""
        # A request comes before its effects, which may have the same time.
        return list(
            merge(self._tell_untraced_faults(), super()._story_lines(), key=attrgetter("t"))
        )

    def _tell_untraced_faults(self) -> list[Line]:
        # The operator repeats a request within about one election timeout.
        max_gap = 2 * self.finding.plan.max_election_timeout * MILLISECOND
        requests = fold_requests(self.outcome.requests, max_gap)
        sentences = merge(requests, describe_replays(self.outcome.replays), key=itemgetter(0))
        return [Line(t, text, digits=3) for t, text in sentences]

    def describe_failure(self) -> list[str]:
        """Return the story's faults and its end, the last steps, and the final state."""
        fault_times = {line.t for line in self._tell_untraced_faults()}
        fault_times |= {record.t_ns for record in self._records if describe_fault(record)}
        story = self._story_lines()
        lines = ["what happened"] if story else []
        for number, line in enumerate(story):
            if line.t in fault_times or number >= len(story) - MAX_STORY_LINES:
                lines.append(f"  {line.time}  {line.text}")
            elif lines[-1] != _GAP:
                lines.append(_GAP)
        return lines + self.describe_last_state()

    def describe_last_state(self, *, is_brief: bool = True) -> list[str]:
        """Return lines that describe the last steps, and the state in which the run ended.

        Args:
            is_brief: False to add the earlier steps that may explain the violation.
        """
        outcome = self.outcome
        heading = "last steps of the Raft members" if is_brief else "steps of the Raft members"
        if not self._recording().has_raft_steps:
            heading = "the messages can't be shown, because a second run of the scenario differs"
        transcript = build_transcript(self._fully_traced)
        lines = [heading, *narrate(transcript, outcome.entry, outcome.values, is_brief=is_brief)]
        if outcome.last_state.response is not None:
            lines.append(f"last response to a client: {outcome.last_state.response}")
        return lines

    def lock(self) -> str:
        """Return the text of a scenario file that reproduces the run."""
        trace = "x-trace: full\n" if self.scenario.x_trace == "full" else ""
        return write(self.finding) + trace

    @property
    def why_undecided(self) -> str:
        """The reason why the verdict is undecided, apart from `unmet_premises`; may be empty."""
        if self.outcome.verdict == NOT_RECOVERABLE:
            return f"not recoverable: {self.outcome.message}; no violation was found"
        if self.outcome.verdict == UNKNOWN:
            return "unknown: the linearizability check reached its search limit"
        return ""


def perform(
    scenario: Scenario,
    seed: int | None = None,
    record_steps: tuple[int, int] | None = None,
    *,
    checks: OracleSet = "all",
    invariant: InvariantFunction | None = None,
) -> HuntRun:
    """Run a scenario of the Raft-only fuzzer, and return the result with its trace.

    The hunt's planted bug, if any, affects the entire process during the run.

    Args:
        scenario: A scenario with an `x-hunt` section.
        seed: Overrides the scenario's seed.
        record_steps: The first and last step to record in detail, for comparing two runs.
        checks: The built-in checks to run.
        invariant: A further check, which is called after every step.

    Raises:
        ScenarioErrors: The scenario is invalid; the exception lists all errors.
    """
    if seed is not None:
        scenario = scenario.model_copy(update={"seed": seed})
    finding = scenario_to_finding(scenario)
    began = time.perf_counter()
    with planted(finding.mutant):
        outcome = play(
            finding.plan,
            keep_trace=True,
            oracles=checks,
            invariant=invariant,
            record_steps=record_steps,
            level=scenario.x_trace,
        )
    return HuntRun(scenario, finding, outcome, time.perf_counter() - began, checks)


# ── the result ───────────────────────────────────────────────────────────────────────────────


def _build_result(
    finding: Finding,
    outcome: Outcome,
    invariants: Sequence[Invariant],
    remarks: Sequence[Remark],
    elapsed: float,
) -> schema.Result:
    truth = GroundTruth()
    for record in outcome.records:
        truth.on_record(record)
    changes = serialize_leader_changes(truth)
    leader = changes[-1]["leader"] if changes else None
    names = dict.fromkeys((*finding.plan.names, *(record.node for record in outcome.records)))
    nodes = _describe_nodes(names, truth, leader)
    return {
        "simswarm": __version__,
        "model_version": MODEL_VERSION,
        "scenario": finding.name,
        "seed": finding.plan.seed,
        "digest": outcome.digest,
        "trace_digest": trace_digest(outcome.records),
        "model": {
            "card": CARD,
            "engine": DEFAULT_ENGINE,
            "not_modelled": ["everything except the managers' Raft, its log and its disk"],
            "assumptions": [],
        },
        "verdict": VERDICTS[outcome.verdict],
        "simulated_seconds": outcome.at,
        "events": outcome.steps,
        "marks": {},
        "expectations": [],
        "invariants": [serialize_invariant(invariant) for invariant in invariants],
        "nodes": nodes,
        "services": {},
        "raft": {
            "leader": leader if leader and nodes[leader]["up"] else None,
            "term": changes[-1]["term"] if changes else 0,
            "members": list(outcome.members),
            "managers": serialize_managers(outcome.members),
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
        "remarks": serialize_remarks(remarks),
        "warnings": serialize_warnings(remarks),
        "unmet_premises": serialize_unmet_premises(remarks),
    }


def _find_missed_events(
    scenario: Scenario, finding: Finding, outcome: Outcome
) -> dict[int, UnmetPremise]:
    """Return the events with a fault that had no effect, by their index."""
    reasons = dict(outcome.missed_faults)
    missed = {}
    for fault, index in locate_faults(scenario):
        if fault in reasons:
            event = scenario.events[index]
            cause: Cause = "trigger" if explain_late_fault(fault, finding.plan) else "target"
            name = format_event_name(event, index)
            missed[index] = UnmetPremise(name, cause, reasons[fault], index, event.line)
    return missed


def _find_remarks(scenario: Scenario, finding: Finding, outcome: Outcome) -> Iterator[Remark]:
    """Yield the remarks on another violation than the recorded one, and on missed events."""
    if finding.violated not in ("", outcome.invariant):
        found = outcome.invariant or "nothing"
        message = (
            f"the file records a violation of '{finding.violated}', but this run violated {found}"
        )
        yield Remark("other-violation", "note", message)
    for index, missed in _find_missed_events(scenario, finding, outcome).items():
        if scenario.events[index].may_fail:
            yield Remark("event", "note", f"{missed.name} had no effect: {missed.message}")
        else:
            yield Remark.from_premise(missed)


def _build_invariants(outcome: Outcome) -> list[Invariant]:
    """Build an `Invariant`, with its check count, for each invariant that the run checked."""
    counts = dict(outcome.checked)
    if outcome.violated:
        # A violation caused by an exception in a member has no check counter.
        counts[outcome.invariant] = counts.get(outcome.invariant) or 1
    response_time = outcome.wrong_response.end if outcome.wrong_response else None
    invariants = {
        name: Invariant(name, lambda: int(response_time or outcome.at_ns)) for name in counts
    }
    for name, invariant in invariants.items():
        invariant.checked = counts[name]
    if outcome.violated:
        invariants[outcome.invariant].fail(outcome.message)
    elif outcome.verdict == UNKNOWN:
        invariants["linearizable"].stopped = "the linearizability search reached its step limit"
    return list(invariants.values())


def _describe_nodes(
    names: Iterable[str], truth: GroundTruth, leader: str | None
) -> dict[str, schema.Node]:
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
