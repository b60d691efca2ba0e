"""Decides which findings a report shows, and merges those that differ only in their service.

The text report and the HTML page both render a summary.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Literal

from simswarm.audits.report import Entry, Report, Threshold, Verdict, get_report_column
from simswarm.audits.wording import describe_risk
from simswarm.swarm.base.words import join_names, plural

_DOWNTIME_CHECKS = ("broken-release", "deploy-loses-requests", "patching", "single-replica")


@dataclass(frozen=True)
class Group:
    """The findings of one check that have the same cause and status, worst first."""

    entries: tuple[Entry, ...]
    level: Literal["error", "warning"]
    """`error` if the findings fail the audit."""

    @property
    def first(self) -> Entry:
        """The worst finding, which stands for the group."""
        return self.entries[0]

    @property
    def risk(self) -> str:
        """The sentence that says what can happen to the group's services."""
        names = join_names((entry.finding.service or "" for entry in self.entries), "or")
        return describe_entry(self.first, names)


@dataclass(frozen=True)
class Summary:
    """The findings of an audit. Each is in exactly one group."""

    shown: tuple[Group, ...]
    """The errors, followed by the warnings that every report shows."""
    tabulated: tuple[Group, ...]
    """The warnings for which the table is enough: downtimes that are brief or have no safe fix.

    In a comparison with an older version, none of them is new.
    """
    unchecked: int
    verdict: Verdict

    def count(self, groups: Iterable[Group]) -> str:
        """Count the groups that a report shows, as in `2 errors, 1 warning, 1 not checked`."""
        levels = [group.level for group in groups]
        counts = f"{plural(levels.count('error'), 'error')}, "
        counts += plural(levels.count("warning"), "warning")
        return f"{counts}, {self.unchecked} not checked" if self.unchecked else counts


def describe_entry(entry: Entry, names: str) -> str:
    """Return the sentence that says what can happen to some services, and on what condition."""
    risk = describe_risk(entry.finding, names)
    return f"{risk}; this matters only if {names} is a server" if entry.needs_server else risk


def summarize(report: Report, threshold: Threshold | None = None) -> Summary:
    """Group the findings of a report, and decide its verdict under `threshold`."""
    threshold = threshold or Threshold()
    errors = [entry for entry in report.entries if threshold.is_exceeded_by(entry)]
    others = [entry for entry in report.entries if not threshold.is_exceeded_by(entry)]
    others.sort(key=lambda entry: bool(entry.accepted) or not entry.is_new)
    warnings = [entry for entry in others if not _is_tabulated(report, entry)]
    tabulated = [entry for entry in others if _is_tabulated(report, entry)]
    return Summary(
        shown=(*_merge(errors, "error"), *_merge(warnings, "warning")),
        tabulated=_merge(tabulated, "warning"),
        unchecked=len(report.unchecked),
        verdict=report.decide_verdict(fail_on=threshold.severity, strict=threshold.is_strict),
    )


def _is_tabulated(report: Report, entry: Entry) -> bool:
    finding = entry.finding
    if report.is_comparison and entry.is_new:
        return False  # The table doesn't show which downtimes a change has introduced.
    if entry.accepted or entry.fix or not get_report_column(finding.experiment):
        return False
    if entry.suggestion is not None and finding.check == "deploy-loses-requests":
        return False
    is_brief = finding.severity == "blip" and finding.check in _DOWNTIME_CHECKS
    return is_brief or not entry.is_actionable


def _merge(entries: Iterable[Entry], level: Literal["error", "warning"]) -> tuple[Group, ...]:
    groups: dict[Hashable, list[Entry]] = {}
    for entry in entries:
        finding = entry.finding
        problem = finding.check, describe_risk(finding, ""), finding.cause, finding.place.file
        status = entry.accepted, entry.is_new, entry.is_actionable, entry.needs_server
        groups.setdefault((problem, status), []).append(entry)
    return tuple(Group(tuple(members), level) for members in groups.values())
