"""Renders the visible content of an audit's page: verdict, table, findings and assumptions."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from pathlib import Path

from simswarm.analysis.audit.checks.findings import Key
from simswarm.analysis.audit.experiments.weakness import SEVERITY_NOUNS
from simswarm.analysis.audit.fixes.changes import deep_merge
from simswarm.analysis.audit.inputs.declarations import LABEL_PREFIX
from simswarm.analysis.audit.output.override_file import format_label_commands, format_yaml_block
from simswarm.analysis.audit.output.page.replay import Replay
from simswarm.analysis.audit.output.page.table import get_anchor, get_status, render_table
from simswarm.analysis.audit.report import Entry, Report
from simswarm.analysis.audit.summary import Group, Summary
from simswarm.report.viewer.page import escape_html
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.words import plural

_DEFAULT_TITLES = {
    "update": "Docker's default update settings",
    "replicas": "Docker's default of one replica",
}
_BRIEF_DOWNTIMES = "These end without intervention, and don't fail the audit."
_LIMITATIONS = "No safe change to the stack file removes these. They fail only with --strict."
_NOT_NEW = "The stack that was given with --against has these too."
_UNCHECKED = "The audit has no result for these parts of the stack."
_ASSUMPTIONS = (
    f"To correct one, set its applications, images or audit key under {LOCKED} in the stack file."
)


@dataclass(frozen=True)
class Sections:
    """Renders a report as the body of an HTML page."""

    report: Report
    summary: Summary
    folder: Path | None
    """The directory of the findings' scenarios, or None if they were not saved."""
    replays: Mapping[Key, Replay]
    """The runs that the page contains."""

    def render(self) -> str:
        """Return the header and all sections that have content."""
        report, summary = self.report, self.summary
        brief = [self._render_problem(summary.brief_downtimes)] if summary.brief_downtimes else []
        sections = (
            render_table(report),
            _render_section("Findings", "", map(self._render_problem, summary.problems)),
            _render_section("Not checked", _UNCHECKED, [_render_list(report.unchecked)]),
            _render_section(
                "Limitations", _LIMITATIONS, map(self._render_limitation, summary.limitations)
            ),
            _render_section("Brief downtimes", _BRIEF_DOWNTIMES, brief),
            _render_section("Not new", _NOT_NEW, map(self._render_problem, summary.not_new)),
            _render_section("Accepted", "", map(self._render_accepted, summary.accepted)),
            _render_section("Assumptions", _ASSUMPTIONS, [_render_list(report.assumptions)]),
        )
        return f"{self._render_header()}\n<main>\n{''.join(sections)}</main>"

    def _render_header(self) -> str:
        report, verdict = self.report, self.summary.verdict
        counts = f"{self.summary.counts()} · {plural(report.runs, 'simulated run')}"
        return (
            f"<header><h1>Audit of {escape_html(report.name)}</h1>"
            f'<p class="verdict">{_render_badge(verdict)} {counts}</p>'
            f"{_render_list(report.verdict_notes)}</header>"
        )

    def _render_problem(self, group: Group) -> str:
        entries = group.entries
        causes = (entry.finding.cause for entry in entries)
        assumptions = (text for entry in entries for text in entry.finding.assumptions)
        tradeoffs = (text for entry in entries if entry.fix for text in entry.fix.tradeoff)
        fields = {
            "Cause": _render_paragraphs(causes),
            "Assumed": _render_paragraphs(assumptions),
            "Fix": "".join((*_render_advice(group), *_render_changes(group, self.report))),
            "Trade-off": _render_paragraphs(tradeoffs),
            "Accept": _render_acceptance(group),
        }
        title = ", ".join(group.services) or "the swarm"
        if group.default is not None:
            title = _DEFAULT_TITLES[group.default]
        return self._render_card(group, title, fields)

    def _render_limitation(self, group: Group) -> str:
        causes = _render_paragraphs(entry.finding.cause for entry in group.entries)
        fields = {"Cause": causes, "Accept": _render_acceptance(group)}
        return self._render_card(group, group.entries[0].advice, fields)

    def _render_accepted(self, group: Group) -> str:
        reason = _render_paragraphs([group.entries[0].accepted])
        return self._render_card(
            group, ", ".join(group.services) or "the swarm", {"Reason": reason}
        )

    def _render_card(self, group: Group, title: str, fields: Mapping[str, str]) -> str:
        status = get_status(group.entries[0])
        rows = "".join(f"<dt>{name}</dt><dd>{html}</dd>" for name, html in fields.items() if html)
        return (
            f'<article class="{status}"><h3>{_render_badge(status)} {escape_html(title)}</h3>'
            f"{''.join(map(self._render_finding, group.entries))}"
            f"{f'<dl>{rows}</dl>' if rows else ''}</article>\n"
        )

    def _render_finding(self, entry: Entry) -> str:
        """Return a finding's line, which unfolds to its run; page.js adds the player."""
        finding, replay = entry.finding, self.replays.get(entry.finding.key)
        place = escape_html(f"{finding.place.file}:{finding.place.line}")
        if replay is not None:
            action = f"watch at {replay.opens_at / SECOND:.0f} s"
            content = "<noscript><p>Enable JavaScript to watch the run.</p></noscript>"
        else:
            action, command = "how to watch", "simswarm audit STACK --out DIR"
            if self.folder is not None:
                command = f"simswarm view {shlex.quote(str(self.folder / entry.file_name))}"
            content = _render_code([command])
        return (
            f'<details class="finding" id="{escape_html(get_anchor(entry))}"><summary>'
            f'<span class="message">{escape_html(finding.message)}</span> '
            f'<span class="facts"><code>{finding.check}</code> <span>{place}</span> '
            f'<span class="action">{action}</span></span></summary>{content}</details>'
        )


def _render_advice(group: Group) -> Iterator[str]:
    """Yield each distinct fix or advice in words, with its services if the group has several."""
    services_by_text: dict[str, list[str]] = {}
    for entry in group.entries:
        if text := _describe_fix(entry):
            services_by_text.setdefault(text, []).append(entry.finding.service or "the swarm")
    for text, services in services_by_text.items():
        prefix = f"{', '.join(_list_unique(services))}: " if group.services[1:] else ""
        yield _render_paragraphs([prefix + text])


def _render_changes(group: Group, report: Report) -> Iterator[str]:
    """Yield the tested changes as YAML, with everything that the user must know to apply them."""
    changes = [entry.fix.changes for entry in group.entries if entry.fix]
    keys = reduce(deep_merge, (change.override for change in changes), Json())
    pins = dict.fromkeys(pin for change in changes for pin in change.pins)
    if pins:
        commands = format_label_commands(pins, {}, prefix=report.origins[0].missing_prefix)
        yield _render_code(["# Before you deploy:", *commands])
    services_by_snippet: dict[tuple[str, ...], list[str]] = {}
    for service in keys:
        services_by_snippet.setdefault(tuple(format_yaml_block(keys[service])), []).append(service)
    for snippet, services in services_by_snippet.items():
        yield _render_code([f"# Add to {', '.join(services)}:", *snippet])

    other_pins = (pin for pin in report.changes.pins if pin not in pins)
    notes = [
        f"Change {service} only together with its pin: a new task may start without the data."
        for pin in other_pins
        for service in pin.services
        if service in keys
    ]
    yield _render_paragraphs(notes)


def _describe_fix(entry: Entry) -> str:
    if entry.fix is None:
        return entry.advice
    if entry.fix.left is None:
        return f"{entry.fix.description} (tested)"
    result = f"tested: improved, but {entry.fix.left.message}"
    return f"{entry.fix.description} ({result})"


def _render_acceptance(group: Group) -> str:
    if group.services:
        labels = {LABEL_PREFIX + check: "YOUR REASON" for check in group.checks}
        lines = ["# Add to the service:", *format_yaml_block({"deploy": {"labels": labels}})]
    else:
        accept = [{"check": check, "reason": "YOUR REASON"} for check in group.checks]
        lines = list(format_yaml_block({LOCKED: {"audit": {"accept": accept}}}))
    summary = "<summary>with a reason in the stack file</summary>"
    return f"<details>{summary}{_render_code(lines)}</details>"


def _render_section(title: str, introduction: str, parts: Iterable[str]) -> str:
    content = "".join(parts)
    if not content:
        return ""
    note = f'<p class="muted">{introduction}</p>' if introduction else ""
    anchor = title.lower().replace(" ", "-")
    return f'<section id="{anchor}"><h2>{title}</h2>{note}\n{content}</section>\n'


def _render_badge(status: str) -> str:
    return f'<b class="badge {status}">{SEVERITY_NOUNS.get(status, status)}</b>'


def _render_list(texts: Sequence[str]) -> str:
    items = "".join(f"<li>{escape_html(text)}</li>" for text in texts)
    return f"<ul>{items}</ul>" if items else ""


def _render_paragraphs(texts: Iterable[str]) -> str:
    return "".join(f"<p>{escape_html(text)}</p>" for text in _list_unique(texts))


def _render_code(lines: Iterable[str]) -> str:
    text = "\n".join(lines)
    return f"<pre>{escape_html(text)}</pre>"


def _list_unique(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(texts))
