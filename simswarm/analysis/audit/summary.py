"""Condenses the findings of an audit into what an operator needs to read.

A report has one finding per check and service. A summary has one group of findings per cause. The
text report and the HTML page both render a summary.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from typing import Literal

from simswarm.analysis.audit.experiments.weakness import SEVERITIES, SEVERITY_NOUNS, Severity
from simswarm.analysis.audit.fixes.changes import deep_merge
from simswarm.analysis.audit.report import Entry, Report, Threshold, Verdict
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.specs import FailureAction, UpdateConfig

Default = Literal["update", "replicas"]
"""A default of Docker that causes the same findings for every service that keeps it."""
_TABULATED_CHECKS = ("broken-release", "deploy-loses-requests", "patching", "single-replica")
"""The checks whose downtimes the table shows."""


@dataclass(frozen=True)
class Group:
    """The findings that have one cause, worst first."""

    entries: tuple[Entry, ...]
    default: Default | None = None
    """The default of Docker that is the cause, if any."""

    @property
    def severity(self) -> Severity:
        """The severity of the worst finding."""
        return self.entries[0].finding.severity

    @property
    def is_new(self) -> bool:
        """False if the stack given with `--against` has all the findings too."""
        return any(entry.is_new for entry in self.entries)

    @property
    def checks(self) -> list[str]:
        """The names of the findings' checks."""
        return list(dict.fromkeys(entry.finding.check for entry in self.entries))

    @property
    def services(self) -> list[str]:
        """The names of the affected services."""
        names = (entry.finding.service for entry in self.entries)
        return list(dict.fromkeys(name for name in names if name is not None))


@dataclass(frozen=True)
class Summary:
    """The findings of an audit, grouped by cause. Each finding is in exactly one group."""

    problems: tuple[Group, ...]
    """The actionable findings, worst first. Within a severity, Docker's defaults come last."""
    limitations: tuple[Group, ...]
    """The findings that no safe change to the stack file removes, grouped by their `advice`."""
    brief_downtimes: Group | None
    """The blips that need no fix of their own, don't fail the audit, and are shown in the table."""
    not_new: tuple[Group, ...]
    """The actionable findings that the stack given with `--against` has too."""
    accepted: tuple[Group, ...]
    """The accepted findings, grouped by the user's reason."""
    unchecked: int
    verdict: Verdict

    def counts(self) -> str:
        """Return the number of groups of each kind, such as `2 outages, 1 accepted`."""
        severities = [group.severity for group in self.problems]
        known = sum(not group.is_new for group in self.limitations)
        remark = ""
        if known:
            remark = " (not new)" if known == len(self.limitations) else f" ({known} not new)"
        counts = (
            (severities.count("data"), SEVERITY_NOUNS["data"], "data losses"),
            (severities.count("outage"), SEVERITY_NOUNS["outage"], "outages"),
            (severities.count("blip"), SEVERITY_NOUNS["blip"], "blips"),
            (len(self.limitations), f"limitation{remark}", f"limitations{remark}"),
            (len(self.not_new), "not new", "not new"),
            (len(self.accepted), "accepted", "accepted"),
            (self.unchecked, "not checked", "not checked"),
        )
        parts = [plural(count, noun, nouns) for count, noun, nouns in counts if count]
        return ", ".join(parts) or ("brief downtimes" if self.brief_downtimes else "no findings")


def summarize(report: Report, threshold: Threshold | None = None) -> Summary:
    """Group the findings of a report by cause, and decide its verdict under `threshold`."""
    threshold = threshold or Threshold()
    accepted = [entry for entry in report.entries if entry.accepted]
    brief = [entry for entry in report.entries if _is_brief_downtime(report, entry, threshold)]
    remaining = [entry for entry in report.entries if not entry.accepted and entry not in brief]
    limitations = [entry for entry in remaining if not entry.is_actionable]
    actionable = [entry for entry in remaining if entry.is_actionable]
    return Summary(
        problems=_group_by_cause(report, [entry for entry in actionable if entry.is_new]),
        limitations=_group_by(limitations, lambda entry: (entry.advice, entry.is_new)),
        brief_downtimes=Group(tuple(brief)) if brief else None,
        not_new=_group_by_cause(report, [entry for entry in actionable if not entry.is_new]),
        accepted=_group_by(accepted, lambda entry: entry.accepted),
        unchecked=len(report.unchecked),
        verdict=report.decide_verdict(fail_on=threshold.severity, strict=threshold.is_strict),
    )


def _is_brief_downtime(report: Report, entry: Entry, threshold: Threshold) -> bool:
    is_tabulated = entry.finding.severity == "blip" and entry.finding.check in _TABULATED_CHECKS
    is_suggested = entry.suggestion is not None and entry.finding.check == "deploy-loses-requests"
    needs_attention = is_suggested or _has_own_fix(report, entry) or threshold.is_exceeded_by(entry)
    return is_tabulated and not (needs_attention or entry.accepted)


def _has_own_fix(report: Report, entry: Entry) -> bool:
    """Return True if a finding has a fix that the report doesn't show with another finding."""
    if entry.fix is None or entry.finding.check != "deploy-loses-requests":
        return entry.fix is not None
    for other in report.entries:
        is_release = other.finding.key == ("broken-release", entry.finding.service)
        if is_release and other.fix is not None and _find_default(report, other) is None:
            keys = other.fix.changes.override
            return deep_merge(keys, entry.fix.changes.override) != keys
    return True


def _group_by(entries: Iterable[Entry], key: Callable[[Entry], Hashable]) -> tuple[Group, ...]:
    groups: dict[Hashable, list[Entry]] = {}
    for entry in entries:
        groups.setdefault(key(entry), []).append(entry)
    return tuple(Group(tuple(members)) for members in groups.values())


def _group_by_cause(report: Report, entries: Iterable[Entry]) -> tuple[Group, ...]:
    def get_cause(entry: Entry) -> Hashable:
        return _find_default(report, entry) or (entry.finding.severity, entry.finding.cause)

    groups = [
        Group(group.entries, _find_default(report, group.entries[0]))
        for group in _group_by(entries, get_cause)
    ]
    # Nearly every stack has the findings that follow from defaults; they must not bury the others.
    groups.sort(key=lambda group: (SEVERITIES.index(group.severity), group.default is not None))
    return tuple(groups)


def _find_default(report: Report, entry: Entry) -> Default | None:
    """Return the default of Docker that causes a finding, or None if it has another cause."""
    finding = entry.finding
    profile = report.profiles.get(finding.service or "")
    if profile is None:
        return None
    update = profile.spec.update or UpdateConfig()
    match finding.check:
        case "broken-release" if update.failure_action == FailureAction.PAUSE:
            # The default is to blame only if a rollback would be the fix.
            is_explicit = profile.stops_all_tasks_at_once and profile.storage.has_versioned_data
            return None if is_explicit else "update"
        case "deploy-loses-requests":
            is_configured = profile.starts_first and profile.has_health_check
            return None if is_configured or profile.stops_all_tasks_at_once else "update"
        case "single-replica" | "patching" if finding.severity == "blip":
            return "replicas" if profile.tasks == 1 else None
    return None
