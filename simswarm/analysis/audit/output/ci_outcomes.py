"""Converts an audit report into CI test results."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.analysis.audit.report import Report, Threshold
from simswarm.report.pipeline import Outcome, Status
from simswarm.swarm.base.words import plural


def build_ci_outcomes(report: Report, threshold: Threshold) -> Iterator[Outcome]:
    """Yield the audit's results as CI test results.

    There is a result for each finding, each unchecked item and each service without findings.
    The reviews and the caveats of the verdict are warnings.
    """
    for entry in report.entries:
        finding = entry.finding
        name = " of ".join(filter(None, finding.key))
        message = f"{finding.message}: {finding.cause}"
        if not entry.is_new:
            message += " (not new)"
        proposal = entry.fix.description if entry.fix else entry.advice
        if entry.fix and entry.fix.left:
            proposal += f" (tested, but {entry.fix.left.message})"
        if entry.accepted:
            effect = f" ({finding.message})" if entry.is_caused_by_deploy else ""
            yield Outcome(name, "skipped", f"accepted: {entry.accepted}{effect}", finding.place)
        elif not (entry.is_actionable or threshold.is_strict):
            yield Outcome(name, "skipped", f"limitation: {message}; {proposal}", finding.place)
        else:
            status: Status = "failed" if threshold.is_exceeded_by(entry) else "warning"
            message = f"{finding.severity}: {message}"
            if proposal:
                label = "fix" if entry.is_actionable or entry.fix else "limitation"
                message += f"\n{label}: {proposal}"
            yield Outcome(name, status, message, finding.place)
    for number, reason in enumerate(report.unchecked, 1):
        yield Outcome(
            f"not checked {number}", "undecided", reason, report.unchecked_places.get(reason)
        )
    for number, caveat in enumerate((*map(str, report.reviews), *report.caveats), 1):
        yield Outcome(f"note {number}", "warning", caveat)
    if report.is_interrupted:
        yield Outcome("audit", "undecided", f"interrupted after {plural(report.runs, 'run')}")
    elif not report.unchecked:
        faulty = {entry.finding.service for entry in report.entries}
        yield from (Outcome(name, "passed") for name in report.effects if name not in faulty)
