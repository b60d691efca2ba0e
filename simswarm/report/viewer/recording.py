"""The data of a run that the viewer needs, whether it comes from memory or from a bundle."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, repeat
from math import inf
from typing import Any

from simswarm.check.invariant import describe_stopped_checkers
from simswarm.report.phases import format_phases
from simswarm.report.viewer.page import Check, Heading
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.consensus import RaftLogChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural

_AWAITING_KINDS = ("converged", "eventually", "leader_elected", "update")
"""The expectations that pass at a moment. The others pass when their window is over."""


@dataclass(frozen=True)
class Recording:
    """The scenario, result and trace of a run, and the command that repeats it."""

    scenario: Scenario
    result: Mapping[str, Any]
    records: Sequence[TraceRecord]
    command: str = ""
    other_release: str = ""
    """The release that has judged the run, unless it is this one."""

    @property
    def end(self) -> Instant:
        """The end time of the run; for an aborted run, the time of its last trace record."""
        if "simulated_seconds" in self.result:
            return round(float(self.result["simulated_seconds"]) * 1e9)
        return max(self.records[-1].t_ns, 0) if self.records else 0

    @property
    def has_raft_steps(self) -> bool:
        """True if the trace contains the Raft messages and log changes for a sequence diagram."""
        return any(isinstance(record, RaftLogChanged) for record in self.records)

    @property
    def first_failure(self) -> Instant | None:
        """The time at which the first expectation or invariant failed."""
        failed = [check.at for check in self.checks if check.verdict == "fail"]
        return min((round(at * 1e9) for at in failed if at is not None), default=None)

    @property
    def objections(self) -> list[Check]:
        """The checks that have kept the run from passing, beginning with the earliest."""
        verdict = self.result.get("verdict")
        checks = [check for check in self.checks if check.verdict == verdict != "pass"]
        return sorted(checks, key=lambda check: inf if check.at is None else check.at)

    def heading(self) -> Heading:
        """Return the header of the run's page."""
        result = self.result
        scenario = self.scenario
        model = result.get("model", {})
        remarks = result.get("remarks", ())
        traffic = [
            f"{name}: {flow['failed']:,} of {plural(flow['requests'], 'request')} failed"
            for name, flow in zip(
                list_flow_names(scenario.traffic), result.get("traffic", ()), strict=False
            )
        ]
        summary = self._summarize_verdict()
        if self.other_release:
            summary += f"; judged by {self.other_release}"
        return Heading(
            scenario.name,
            title=scenario.title,
            verdict=result.get("verdict") or "",
            summary=summary,
            hints=[remark["message"] for remark in remarks if remark["effect"] == "hint"],
            command=self.command,
            not_modelled=model.get("not_modelled", ()),
            question=scenario.question,
            look_for=scenario.explanation,
            checks=self.checks,
            notes=traffic,
            warnings=result.get("warnings", ()),
            assumptions=model.get("assumptions", ()),
            input_files=scenario.origin.input_files,
        )

    @cached_property
    def checks(self) -> list[Check]:
        """The violated invariants, the unmet premises and the expectations."""
        checks = []
        invariants = self.result.get("invariants", ())
        for invariant in invariants:
            name = invariant["name"]
            checks += [
                Check("fail", f"{name}: {violation['message']}", violation["at"], name=name)
                for violation in invariant["violations"]
            ]
        reasons = ((invariant["name"], invariant.get("stopped", "")) for invariant in invariants)
        checks += [Check("undecided", line) for line in describe_stopped_checkers(reasons)]
        checks += map(_check_premise, self.result.get("unmet_premises", ()))
        outcomes = self.result.get("expectations", ())
        # The result lists the expectations in the scenario's order.
        services = [getattr(each.check, "service", None) for each in self.scenario.expect]
        return [*checks, *map(_check_expectation, outcomes, chain(services, repeat(None)))]

    def _summarize_verdict(self) -> str:
        result = self.result
        if result.get("verdict") == "pass":
            expected = f"{plural(len(self.checks), 'expectation')} and " if self.checks else ""
            checked = sum(bool(invariant["checked"]) for invariant in result["invariants"])
            passed = f"{expected}{plural(checked, 'invariant')} passed"
            return f"{passed} with seed {result['seed']}; other seeds may give other results"
        if reasons := [check.text for check in self.objections]:
            return reasons[0] + (
                f" (and {plural(len(reasons) - 1, 'other check')})" if reasons[1:] else ""
            )
        return str(
            result.get("error")
            or result.get("live", {}).get("undecided")
            or result.get("hunt", {}).get("verdict", "")
        )


def _check_premise(premise: Mapping[str, Any]) -> Check:
    name = premise["name"]
    return Check("undecided", f"{name}: {premise['message']}", premise.get("failed_at"), name=name)


def _check_expectation(outcome: Mapping[str, Any], service: str | None) -> Check:
    kind = outcome.get("kind", "")
    has_moment = outcome["verdict"] != "pass" or kind in _AWAITING_KINDS
    return Check(
        outcome["verdict"],
        f"{outcome['name']}: {outcome['message']}",
        outcome.get("failed_at", outcome["at"]) if has_moment else None,
        format_phases(outcome.get("phases", {}), outcome["verdict"]),
        outcome.get("failed_flow"),
        outcome["name"],
        service,
        kind,
    )


def require_time_in_run(at: Instant | None, end: Instant) -> None:
    """Raise `InvalidSpec` if a page is to open after the end of its run."""
    if at is not None and at > end:
        raise InvalidSpec(f"{at / 1e9:g} s is out of range: the run ends at {end / 1e9:g} s")
