"""Formats the lines after the verdict, which tell the user what to do next."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from textwrap import TextWrapper

from simswarm.analysis.audit.checks.findings import Finding
from simswarm.analysis.audit.inputs.declarations import LABEL_PREFIX
from simswarm.analysis.audit.output.saving import suggest_override_name
from simswarm.analysis.audit.report import Report, Threshold
from simswarm.analysis.audit.summary import summarize

_INDENT = 8


def format_next_steps(
    report: Report,
    threshold: Threshold,
    folder: Path | None,
    width: int,
    *,
    is_verbose: bool,
    can_fix: bool,
) -> Iterator[str]:
    """Yield the `next` lines of the text report.

    Args:
        report: The result of the audit.
        threshold: The rule that decides which findings fail.
        folder: The directory of the findings' scenarios, or None if they were not saved.
        width: The number of columns. A command to copy may exceed it.
        is_verbose: True if the report has shown every finding with its scenario.
        can_fix: True if `--fix` is possible, but was not given.
    """
    wrap = TextWrapper(width - _INDENT, break_long_words=False, break_on_hyphens=False).wrap
    steps, problems = [], summarize(report, threshold).problems
    if problems and folder is not None and not is_verbose:
        steps.append(f"simswarm view {shlex.quote(str(folder / problems[0].entries[0].file_name))}")
    if can_fix and report.changes.override:
        details = "" if is_verbose else "; -v shows all details"
        steps += wrap(
            f"--fix {suggest_override_name(report.origins)} writes the tested fixes{details}"
        )
    if failing := next(filter(threshold.is_exceeded_by, report.entries), None):
        steps += wrap(_describe_acceptance(failing.finding))
    for number, step in enumerate(steps):
        yield f"{'next' if number == 0 else '':<{_INDENT}}{step}"


def _describe_acceptance(finding: Finding) -> str:
    if finding.service is None:
        rule = f"{{check: {finding.check}, reason: REASON}}"
        return f"to accept a finding, add x-simswarm: {{audit: {{accept: [{rule}]}}}}"
    return f"to accept a finding, add a deploy label such as {LABEL_PREFIX}{finding.check}: REASON"
