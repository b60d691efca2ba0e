"""Decides which findings a report shows, and merges those that differ only in their service.

The text report and the HTML page both render a summary.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import Literal

from simswarm.audits.fixes.safety import AFTER_PIN, UNSAFE
from simswarm.audits.fixes.trials import Fix
from simswarm.audits.report import Entry, Report, Threshold, Verdict, get_report_column
from simswarm.audits.wording import describe_risk
from simswarm.scenario.loading.write import format_flow_style
from simswarm.swarm.base.words import join_names, plural

Level = Literal["error", "warning"]
_PIN = (
    "pin it to the node that runs it now; on any other node it starts empty "
    "(--fix prints the commands)"
)
_DOWNTIME_CHECKS = ("broken-release", "deploy-loses-requests", "patching", "single-replica")


@dataclass(frozen=True)
class Group:
    """The findings of one check that have the same cause and status, worst first."""

    entries: tuple[Entry, ...]
    level: Level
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
class Change:
    """The findings of one check and risk that need the same step."""

    entries: tuple[Entry, ...]
    level: Level
    step: str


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

    @property
    def changes(self) -> tuple[Change, ...]:
        """The findings of `shown`, merged if they need the same change whatever their cause."""
        merged: dict[tuple[Level, str, str, str], list[Entry]] = {}
        for group in self.shown:
            for entry in group.entries:
                key = (
                    group.level,
                    entry.finding.check,
                    describe_entry(entry, ""),
                    describe_step(entry),
                )
                merged.setdefault(key, []).append(entry)
        return tuple(Change(tuple(entries), key[0], key[3]) for key, entries in merged.items())

    def count(self) -> str:
        """Count the changes, as in `2 errors, 1 warning, 1 not checked`."""
        levels = [change.level for change in self.changes]
        counts = f"{plural(levels.count('error'), 'error')}, "
        counts += plural(levels.count("warning"), "warning")
        return f"{counts}, {self.unchecked} not checked" if self.unchecked else counts


def describe_step(entry: Entry) -> str:
    """Return what to do about a finding, in one line that doesn't name its service."""
    if entry.accepted:
        return f"accepted: {entry.accepted}"
    if not entry.is_new:
        return "not new: the old version has this risk too"
    if (fix := entry.fix) is not None:
        return "; ".join(filter(None, (f"tested: {_describe_fix(fix)}", fix.needs)))
    if (suggestion := entry.suggestion) is not None:
        caution = f"; {UNSAFE}" if suggestion.endangers_data else ""
        if suggestion.caveat:  # Its explanation and its settings would fill the screen.
            return f"by hand: {suggestion.prerequisite}{caution} (-v has the details)"
        keys = (f"{'.'.join(key)}: {format_flow_style(to)}" for key, to in suggestion.keys.items())
        return f"by hand: {suggestion.prerequisite}; then set {', '.join(keys)}{caution}"
    return f"{'by hand' if entry.is_actionable else 'no safe fix'}: {entry.advice}"


def _describe_fix(fix: Fix) -> str:
    if fix.changes.pins:
        return _PIN
    own = next(iter(fix.changes.override.values()))
    keys = {key: own[key] for key in own if key != "deploy"}
    keys |= {f"deploy.{key}": value for key, value in own.get("deploy", {}).items()}
    text = "; ".join(f"{key}: {format_flow_style(value)}" for key, value in keys.items())
    return f"set {text}, {AFTER_PIN}" if fix.needs_pin else f"set {text}"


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


def _merge(entries: Iterable[Entry], level: Level) -> tuple[Group, ...]:
    groups: dict[Hashable, list[Entry]] = {}
    for entry in entries:
        finding = entry.finding
        problem = finding.check, describe_risk(finding, ""), finding.cause, finding.place.file
        status = entry.accepted, entry.is_new, entry.is_actionable, entry.needs_server
        groups.setdefault((problem, status), []).append(entry)
    return tuple(Group(tuple(members), level) for members in groups.values())
