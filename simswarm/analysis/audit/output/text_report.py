"""Formats an audit report as text: the table of downtimes, the findings, and the verdict.

The default report has one block per cause and one line per limitation. The verbose report has a
block for every finding, and lists all assumptions.
"""

from __future__ import annotations

import shlex
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simswarm.analysis.audit.checks.findings import Finding
from simswarm.analysis.audit.experiments.kinds import Crash
from simswarm.analysis.audit.experiments.weakness import (
    SEVERITY_NOUNS,
    ServiceImpact,
    format_seconds,
)
from simswarm.analysis.audit.fixes.trials import Fix
from simswarm.analysis.audit.report import COLUMNS, Cell, Entry, Report, describe_hidden_downtimes
from simswarm.analysis.audit.summary import Group, Summary
from simswarm.files.problems import Place
from simswarm.scenario.loading.write import format_flow_style
from simswarm.swarm.base.words import plural

WIDTH = 100
_INDENT = " " * 8
_DEFAULT_EFFECTS = {
    "broken-release": "by default, a broken release of {} is not rolled back",
    "deploy-loses-requests": "by default, every deploy of {} fails requests",
    "single-replica": "with one replica, a node failure interrupts {}",
    "patching": "with one replica, maintenance interrupts {}",
}
"""The message for all findings of a check that follow from Docker's defaults."""


@dataclass(frozen=True)
class TextReport:
    """Renders a report as lines of text."""

    report: Report
    summary: Summary
    folder: Path | None
    """The directory of the findings' scenarios, or None if they were not saved."""
    width: int = WIDTH

    def format_short(self) -> Iterator[str]:
        """Yield the lines of the default report, without the verdict."""
        yield from _separate(
            list(self._format_table()),
            *(list(self._format_group(group)) for group in self.summary.problems),
            [
                *self._format_one_line_groups(),
                *self._format_unchecked(),
                *self._format_list("assumed", self._list_main_assumptions()),
            ],
        )

    def format_verbose(self) -> Iterator[str]:
        """Yield the lines of the report with every finding and assumption, without the verdict."""
        report = self.report
        findings = [list(self._format_entry(entry)) for entry in report.entries]
        yield from _separate(
            list(self._format_table()),
            *findings,
            list(self._format_unchecked()),
            [
                *self._format_list("routes", self._list_routes()),
                *self._format_list("assumed", report.assumptions),
            ],
        )

    def format_verdict(self) -> Iterator[str]:
        """Yield the verdict, followed by the assumptions on which it depends most."""
        report, verdict = self.report, self.summary.verdict.upper()
        total = f"{report.name}: {self.summary.counts()} · {plural(report.runs, 'run')}"
        if report.is_interrupted:
            verdict, total = "INCOMPLETE", f"{total} · interrupted, and no fix was tested"
        yield from self._wrap(f"{verdict:<7} ", total)
        for caveat in report.verdict_notes:
            yield from self._wrap(_INDENT, caveat)

    # ── findings ─────────────────────────────────────────────────────────────────────────────

    def _format_group(self, group: Group) -> Iterator[str]:
        if group.default is not None:
            yield from self._format_default(group)
            return
        label, checks = group.severity.upper(), f" [{', '.join(group.checks)}]"
        for message, place in _merge_messages(group).items():
            yield from self._format_headline(label, message + checks, place)
            label = checks = ""
        yield from self._format_field("cause", group.entries[0].finding.cause)
        yield from self._format_assumptions(group.entries)
        yield from self._format_fields("fix", _describe_fixes(group))
        yield from self._format_tradeoffs(group.entries)

    def _format_default(self, group: Group) -> Iterator[str]:
        """Yield one block for the findings that follow from a default, without their figures."""
        label = group.severity.upper()
        for check in group.checks:
            entries = [entry for entry in group.entries if entry.finding.check == check]
            message = f"{_DEFAULT_EFFECTS[check].format(_join_services(entries))} [{check}]"
            if label:
                yield from self._format_headline(label, message, entries[0].finding.place)
            else:
                yield from self._wrap(_INDENT, message)
            label = ""
        advised = Group(tuple(entry for entry in group.entries if entry.fix is None))
        advice = _describe_fixes(advised, names_services=True)
        yield from self._format_fields("fix", [*_describe_changed_keys(group), *advice])
        yield from self._format_field("remains", _join_unique(_describe_remaining(group)))
        yield from self._format_tradeoffs(group.entries)

    def _format_entry(self, entry: Entry) -> Iterator[str]:
        finding, fix = entry.finding, entry.fix
        message = f"{finding.message} [{finding.check}]"
        if entry.accepted:
            message += " (accepted)"
        elif not entry.is_actionable:
            message += " (limitation)"
        yield from self._format_headline(finding.severity.upper(), message, finding.place)
        yield from self._format_field(
            "cause", finding.cause + ("" if entry.is_new else " (not new)")
        )
        yield from self._format_assumptions([entry])
        if fix is None:
            yield from self._format_field("fix" if entry.is_actionable else "limit", entry.advice)
        else:
            yield from self._format_field("fix", fix.description)
            yield from self._format_field("tested", _describe_test_result(fix))
        yield from self._format_tradeoffs([entry])
        yield from self._format_field("accepted", entry.accepted)
        if self.folder is not None:
            scenario = shlex.quote(str(self.folder / entry.file_name))
            yield f"{_INDENT}see       simswarm view {scenario}"

    def _format_one_line_groups(self) -> Iterator[str]:
        def describe(group: Group, text: str) -> str:
            services = ", ".join(group.services) or "the swarm"
            return f"{services}: {text} [{', '.join(group.checks)}]"

        summary = self.summary
        for group in summary.limitations:
            text = group.entries[0].advice + ("" if group.is_new else " (not new)")
            yield from self._wrap("limit   ", describe(group, text))
        if (brief := summary.brief_downtimes) is not None:
            checks = ", ".join(brief.checks)
            yield from self._wrap("note    ", f"see the table for brief downtimes [{checks}]")
            if crowded := _join_services(filter(_is_crash_after_maintenance, brief.entries)):
                text = f"maintenance can leave all tasks of {crowded} on a node that then fails"
                yield from self._wrap(_INDENT, f"{text} (-v has the fix)")
        for group in summary.not_new:
            yield from self._wrap("not new ", describe(group, SEVERITY_NOUNS[group.severity]))
        for group in summary.accepted:
            yield from self._wrap("accepted ", describe(group, group.entries[0].accepted))
            # The reason may have been written for another risk, so show what it now covers.
            for entry in group.entries:
                if entry.is_caused_by_deploy:
                    finding = entry.finding
                    yield from self._wrap(f"{_INDENT} ", f"{finding.message}: {finding.cause}")

    def _format_assumptions(self, entries: Iterable[Entry]) -> list[str]:
        assumptions = (text for entry in entries for text in entry.finding.assumptions)
        return self._format_field("assumed", _join_unique(assumptions))

    def _format_tradeoffs(self, entries: Iterable[Entry]) -> list[str]:
        costs = (cost for entry in entries if entry.fix for cost in entry.fix.tradeoff)
        return self._format_field("trade-off", _join_unique(costs))

    # ── other parts ──────────────────────────────────────────────────────────────────────────

    def _format_table(self) -> Iterator[str]:
        effects = self.report.effects
        if not any(effects.values()):
            return
        rows: list[tuple[str, ...]] = [("downtime", *COLUMNS)]
        for name, cells in effects.items():
            rows.append((name, *(_format_cell(cells.get(column)) for column in COLUMNS)))
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        for row in rows:
            yield "   ".join(map(str.ljust, row, widths)).rstrip()
        if any(cell.has_lost_data for cells in effects.values() for cell in cells.values()):
            yield "* with data loss"
        if stalled := [
            name for name in effects if any(cell.lacks_quorum for cell in effects[name].values())
        ]:
            text = f"for {', '.join(stalled)} when a node failure also costs the quorum"
            yield from self._wrap("indefinite ", f"{text} [managers]")
        if any("-" in row[1:] for row in rows):
            yield from self._wrap("- ", self._explain_dash())

    def _explain_dash(self) -> str:
        """Explain `-`, and name the services whose requests may fail nevertheless."""
        parts = ["no downtime"]
        if dependencies := describe_hidden_downtimes(self.report):
            parts.append(dependencies)
        unreached = [
            name
            for name, cells in self.report.effects.items()
            if self.report.profiles[name].route is None and _format_cell(cells.get("deploy")) == "-"
        ]
        if unreached:
            names = ", ".join(unreached)
            parts.append(f"a deploy of {names} may still fail requests, since none were sent")
        return "; ".join(parts)

    def _format_unchecked(self) -> Iterator[str]:
        for reason in self.report.unchecked:
            yield from self._wrap("not checked  ", reason)

    def _list_main_assumptions(self) -> Iterator[str]:
        """Yield the assumptions about the input, and count the others."""
        yield from self.report.input_assumptions
        others = self.report.routine_assumptions
        if others:
            yield f"-v lists {plural(len(others), 'further assumption')}"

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

    # ── layout ───────────────────────────────────────────────────────────────────────────────

    def _format_headline(self, label: str, message: str, place: Place) -> list[str]:
        """Wrap a finding's message, with its file and line right-aligned on the last line."""
        location = f"{place.file}:{place.line}"
        *lines, last = self._wrap(f"{label:<8}", message)
        if len(f"{last}  {location}") > self.width:
            return [*lines, last, location.rjust(self.width)]
        return [*lines, last + location.rjust(self.width - len(last))]

    def _format_field(self, label: str, text: str) -> list[str]:
        return self._wrap(f"{_INDENT}{label:<10}", text)

    def _format_fields(self, label: str, texts: Iterable[str]) -> Iterator[str]:
        for number, text in enumerate(texts):
            yield from self._format_field(label if number == 0 else "", text)

    def _format_list(self, label: str, texts: Iterable[str]) -> Iterator[str]:
        for number, text in enumerate(texts):
            yield from self._wrap(f"{label:<8}" if number == 0 else _INDENT, text)

    def _wrap(self, prefix: str, text: str) -> list[str]:
        return textwrap.wrap(
            text,
            self.width,
            initial_indent=prefix,
            subsequent_indent=" " * len(prefix),
            break_long_words=False,
            break_on_hyphens=False,
        )


def _is_crash_after_maintenance(entry: Entry) -> bool:
    experiment = entry.finding.experiment
    return isinstance(experiment, Crash) and experiment.is_after_patch


def _separate(*blocks: Sequence[str]) -> Iterator[str]:
    """Yield the lines of the blocks, with an empty line after each block that has any."""
    for block in filter(None, blocks):
        yield from (*block, "")


def _merge_messages(group: Group) -> dict[str, Place]:
    """Return the messages of a group with their places, one for each service at most.

    Messages that differ only in `of SERVICE` become one message, with the place of the first.
    """
    worst: dict[str | None, Finding] = {}
    for entry in group.entries:
        worst.setdefault(entry.finding.service, entry.finding)
    alike: dict[str | ServiceImpact, list[Finding]] = {}
    for finding in worst.values():
        impact = finding.impact
        key = impact._replace(service="") if isinstance(impact, ServiceImpact) else impact
        alike.setdefault(key, []).append(finding)
    messages = {}
    for key, findings in alike.items():
        services = ", ".join(finding.service or "" for finding in findings)
        message = key._replace(service=services) if isinstance(key, ServiceImpact) else key
        messages[str(message)] = findings[0].place
    return messages


def _format_cell(cell: Cell | None) -> str:
    if cell is None:
        return "?"
    downtime = format_seconds(cell.seconds) if cell.seconds else "-"
    if cell.is_lower_bound:
        downtime = f">= {downtime}" if cell.seconds else "?"
    return f"{downtime} *" if cell.has_lost_data else downtime


def _join_unique(texts: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(texts))


def _join_services(entries: Iterable[Entry]) -> str:
    return ", ".join(dict.fromkeys(entry.finding.service or "" for entry in entries))


def _describe_fixes(group: Group, *, names_services: bool = False) -> Iterator[str]:
    """Yield each distinct fix or advice of a group, with its services if there are several."""
    by_text: dict[str, list[Entry]] = {}
    for entry in group.entries:
        text = entry.advice
        if entry.fix is not None:
            text = f"{entry.fix.description} ({_describe_remainder(entry.fix)})"
        if text:
            by_text.setdefault(text, []).append(entry)
    for text, entries in by_text.items():
        yield f"{_join_services(entries)}: {text}" if names_services or len(by_text) > 1 else text


def _describe_remainder(fix: Fix) -> str:
    if fix.left is None:
        return "tested"
    if fix.left.severity == "blip":
        return "tested: a short downtime remains"
    return f"tested, but {fix.left.message}"


def _describe_changed_keys(group: Group) -> Iterator[str]:
    """Yield the keys that a group's fixes set, with one line for all services that share them."""
    services_by_key: dict[tuple[str, str, str], dict[str, None]] = {}
    fixes_by_key: dict[tuple[str, str, str], list[Fix]] = {}
    for entry in group.entries:
        if entry.fix is None:
            continue
        for service, keys in entry.fix.changes.override.items():
            for parent, key, value in _flatten(keys):
                services_by_key.setdefault((parent, key, value), {})[service] = None
                fixes_by_key.setdefault((parent, key, value), []).append(entry.fix)
    lines: dict[tuple[str, str], list[str]] = {}
    fixes_by_line: dict[tuple[str, str], list[Fix]] = {}
    most_common_first = sorted(services_by_key.items(), key=lambda item: -len(item[1]))
    for (parent, key, value), services in most_common_first:
        names = ", ".join(name for name in group.services if name in services)
        lines.setdefault((names, parent), []).append(f"{key}: {value}")
        fixes_by_line.setdefault((names, parent), []).extend(fixes_by_key[parent, key, value])
    for (names, parent), settings in lines.items():
        line = f"{parent}: {{{', '.join(settings)}}}"
        if len(group.services) > 1:
            line = f"{'all' if names == ', '.join(group.services) else names}: {line}"
        fixes = fixes_by_line[names, parent]
        result = "tested"
        if not all(fix.holds for fix in fixes):
            result += ": helps"
        yield f"{line} ({result})"


def _describe_remaining(group: Group) -> Iterator[str]:
    """Yield the worst finding of each check that remains after a group's fixes."""
    by_check: dict[str, list[Finding]] = {}
    for entry in group.entries:
        if entry.fix is not None and entry.fix.left is not None:
            by_check.setdefault(entry.finding.check, []).append(entry.fix.left)
    for findings in by_check.values():
        worst, *others = sorted(findings, key=lambda finding: -finding.seconds)
        services = ", ".join(finding.service or "" for finding in others)
        yield f"{worst.message} (at most as long: {services})" if others else worst.message


def _flatten(keys: Mapping[str, Any], parent: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield the parent key, key and formatted value of each setting in nested mappings."""
    for key, value in keys.items():
        if isinstance(value, Mapping):
            yield from _flatten(value, key)
        else:
            yield parent, key, format_flow_style(value)


def _describe_test_result(fix: Fix) -> str:
    return f"improved, but {fix.left.message}" if fix.left else "the fix resolves the finding"
