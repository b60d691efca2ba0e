"""Converts an audit report into CI test results."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.output.content import list_details
from simswarm.audits.report import Report, Threshold
from simswarm.audits.summary import describe_entry
from simswarm.report.pipeline import CiOutcome, Status
from simswarm.swarm.base.words import plural


def build_ci_outcomes(report: Report, threshold: Threshold) -> Iterator[CiOutcome]:
    """Yield the audit's results as CI test results.

    There is a result for each finding, each unchecked item and each service without findings.
    The reviews and the caveats of the verdict are warnings.
    """
    for entry in report.entries:
        finding = entry.finding
        name = " of ".join(filter(None, finding.key))
        lines = [describe_entry(entry, finding.service or "")]
        for label, text, code in list_details(report, [entry], is_verbose=False):
            lines += [f"{label}: {text}" if label else text, *code]
        message = "\n".join(lines)
        if entry.accepted:
            effect = f" ({finding.message})" if entry.is_caused_by_deploy else ""
            yield CiOutcome(name, "skipped", f"accepted: {entry.accepted}{effect}", finding.place)
        elif not (entry.is_actionable or threshold.is_strict):
            yield CiOutcome(name, "skipped", f"limitation: {message}", finding.place)
        else:
            status: Status = "failed" if threshold.is_exceeded_by(entry) else "warning"
            yield CiOutcome(name, status, message, finding.place)
    for number, reason in enumerate(report.unchecked, 1):
        yield CiOutcome(
            f"not checked {number}", "undecided", reason, report.unchecked_places.get(reason)
        )
    for number, caveat in enumerate((*map(str, report.reviews), *report.caveats), 1):
        yield CiOutcome(f"note {number}", "warning", caveat)
    if report.is_interrupted:
        yield CiOutcome("audit", "undecided", f"interrupted after {plural(report.runs, 'run')}")
    elif not report.unchecked:
        faulty = {entry.finding.service for entry in report.entries}
        yield from (CiOutcome(name, "passed") for name in report.effects if name not in faulty)
