"""Formats an audit report as text: what was simulated, the findings, the table, and the verdict."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from simswarm.audits.inputs.declarations import LABEL_PREFIX
from simswarm.audits.output.content import (
    CONTRACT,
    HEADINGS,
    describe_scope,
    explain_table,
    format_source_lines,
    list_details,
)
from simswarm.audits.output.saving import suggest_override_name
from simswarm.audits.output.text_table import format_table
from simswarm.audits.report import Entry, Report, get_report_column
from simswarm.audits.summary import Group, Summary
from simswarm.files.problems import format_headline
from simswarm.quoting import format_command

WIDTH = 110
_INDENT = " " * 3
_VERDICT_INDENT = " " * 6


@dataclass(frozen=True)
class TextReport:
    """Renders a report as lines of text."""

    report: Report
    summary: Summary
    folder: Path | None
    """The directory of the findings' scenarios, or None if they were not saved."""
    width: int | None = None
    """The width of the terminal. Without one, a headline stays on one line, for tools to parse."""
    is_verbose: bool = False
    """True to show every finding in full, and all assumptions."""

    def format_body(self) -> Iterator[str]:
        """Yield the lines before the verdict."""
        report = self.report
        blocks = [
            self._wrap_each("", describe_scope(report)),
            *(list(self._format_group(group)) for group in self._groups),
            self._wrap_each("not checked: ", report.unchecked),
            list(self._format_table()),
        ]
        if self.is_verbose:
            blocks.append(self._wrap_each("route: ", self._list_routes()))
            assumptions = (*report.input_assumptions, *report.routine_assumptions)
            blocks.append(self._wrap_each("assumed: ", assumptions))
        for block in filter(None, blocks):
            yield from (*block, "")

    def format_verdict(self) -> Iterator[str]:
        """Yield the verdict with its scope, followed by the notes on which it depends most."""
        verdict = "INCOMPLETE" if self.report.is_interrupted else self.summary.verdict.upper()
        total = f"{verdict}  {self.summary.count(self._groups)}."
        if len(f"{total} {CONTRACT}") <= self._text_width:
            yield f"{total} {CONTRACT}"
        else:
            yield from (total, *self._wrap(_VERDICT_INDENT, CONTRACT))
        yield from self._wrap_each(_VERDICT_INDENT, self.report.verdict_notes)

    def format_next_steps(self, command: Sequence[str]) -> Iterator[str]:
        """Yield the hints after the verdict. `command` repeats the audit, if `--fix` may follow."""
        report = self.report
        first = next(iter(self.summary.shown), None)
        is_failing = first is not None and first.level == "error"
        if first is not None and is_failing and self.folder is not None:
            yield f"{_VERDICT_INDENT}Watch the first error:  {self._format_view(first.first)}"
        if command and report.changes.override:
            fix = format_command(*command, "--fix", suggest_override_name(report.origins))
            yield f"{_VERDICT_INDENT}Write the fixes:        {fix}"
        if first is not None and is_failing:
            finding = first.first.finding
            step = f"add a deploy label such as {LABEL_PREFIX}{finding.check}: REASON"
            if finding.service is None:
                rule = f"{{check: {finding.check}, reason: REASON}}"
                step = f"add x-simswarm: {{audit: {{accept: [{rule}]}}}}"
            yield from self._wrap(f"{_VERDICT_INDENT}Accept a risk:          ", step)

    @property
    def _groups(self) -> tuple[Group, ...]:
        return (*self.summary.shown, *(self.summary.tabulated if self.is_verbose else ()))

    @property
    def _text_width(self) -> int:
        return min(self.width or WIDTH, WIDTH)

    def _format_group(self, group: Group) -> Iterator[str]:
        finding = group.first.finding
        where = f"{finding.place.file}:{finding.place.line}"
        headline = format_headline(where, group.level, finding.check, group.risk)
        yield from _wrap(headline, self.width, "", _INDENT) if self.width else [headline]
        yield from format_source_lines(self.report, group.entries)
        prefix = ""
        for label, text, code in list_details(
            self.report, group.entries, is_verbose=self.is_verbose
        ):
            prefix = f"{_INDENT}{label}: " if label else " " * len(prefix)
            yield from self._wrap(prefix, text)
            yield from (" " * len(prefix) + line for line in code)
        if self.is_verbose and self.folder is not None:
            yield from (f"{_INDENT}watch:  {self._format_view(entry)}" for entry in group.entries)

    def _format_view(self, entry: Entry) -> str:
        return format_command("simswarm", "view", (self.folder or Path()) / entry.file_name)

    def _format_table(self) -> Iterator[str]:
        report = self.report
        if not any(report.effects.values()):
            return
        yield from format_table(report, self.width or WIDTH, may_overflow=self.width is None)
        yield from self._wrap_each("", explain_table(report))
        lasting = {
            f"{finding.service} ({HEADINGS[get_report_column(finding.experiment)]})"
            for group in self.summary.tabulated
            for finding in (entry.finding for entry in group.entries)
            if finding.severity != "blip" and finding.service is not None
        }
        if lasting and not self.is_verbose:
            outages = ", ".join(sorted(lasting))
            yield from self._wrap("", f"These outages have no safe fix; -v says why: {outages}.")

    def _list_routes(self) -> Iterator[str]:
        """Yield each request route, omitting routes that are a prefix of another."""
        paths = {
            profile.route.path: profile.is_tool
            for profile in self.report.profiles.values()
            if profile.route is not None
        }
        for path, is_tool in sorted(paths.items(), key=lambda item: item[1]):
            if not any(other[: len(path)] == path and other != path for other in paths):
                yield " -> ".join(("operators" if is_tool else "clients", *path))

    def _wrap_each(self, prefix: str, texts: Iterable[str]) -> list[str]:
        return [line for text in texts for line in self._wrap(prefix, text)]

    def _wrap(self, prefix: str, text: str) -> list[str]:
        return _wrap(text, self._text_width, prefix, " " * len(prefix))


def _wrap(text: str, width: int, first: str, later: str) -> list[str]:
    return textwrap.wrap(
        text,
        width,
        initial_indent=first,
        subsequent_indent=later,
        break_long_words=False,
        break_on_hyphens=False,
    )
