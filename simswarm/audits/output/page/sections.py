"""Renders the visible content of an audit's page: verdict, findings, table and assumptions."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from simswarm.audits.checks.findings import Finding, Key
from simswarm.audits.inputs.declarations import LABEL_PREFIX
from simswarm.audits.output.content import (
    CONTRACT,
    describe_scope,
    format_source_lines,
    list_details,
)
from simswarm.audits.output.override_file import format_yaml_block
from simswarm.audits.output.page.replay import Replay
from simswarm.audits.output.page.table import (
    SITES_ANCHOR,
    get_anchor,
    render_site_table,
    render_table,
)
from simswarm.audits.report import Entry, Report
from simswarm.audits.summary import Group, Summary
from simswarm.audits.wording import describe_outcome
from simswarm.quoting import quote
from simswarm.report.viewer.page import escape_html
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.swarm.base.time import SECOND

_TABULATED = "These downtimes are brief, or no safe change to the stack file removes them."
_NO_SCRIPT = "<noscript><p>Enable JavaScript to watch the run.</p></noscript>"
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
        report = self.report
        summary = self.summary
        sections = (
            render_site_table(report, self._render_site_run()),
            _render_section("Findings", "", map(self._render_group, summary.shown)),
            _render_section("Not checked", _UNCHECKED, [_render_list(report.unchecked)]),
            render_table(report, summary),
            _render_section(
                "Other downtimes", _TABULATED, map(self._render_group, summary.tabulated)
            ),
            _render_section("Assumptions", _ASSUMPTIONS, [_render_list(report.assumptions)]),
        )
        return f"{self._render_header()}\n<main>\n{''.join(sections)}</main>"

    def _render_header(self) -> str:
        report = self.report
        summary = self.summary
        counts = f"{summary.count()}. {escape_html(CONTRACT)}"
        scope = "".join(f"<p>{escape_html(text)}</p>" for text in describe_scope(report))
        return (
            f"<header><h1>Audit of {escape_html(report.name)}</h1>{scope}"
            f'<p class="verdict">{_render_badge(summary.verdict)} {counts}</p>'
            f"{_render_list(report.verdict_notes)}</header>"
        )

    def _render_site_run(self) -> str:
        if self.report.sites is None or not self.report.sites.scenario:
            return ""
        return (
            f'<details class="finding" id="{SITES_ANCHOR}"><summary>'
            '<span class="message">one node at a time loses power</span> '
            '<span class="facts"><span class="action">watch</span></span></summary>'
            f"{_NO_SCRIPT}</details>"
        )

    def _render_group(self, group: Group) -> str:
        rows = []
        for label, text, code in list_details(self.report, group.entries, is_verbose=True):
            term = f"<dt>{label}</dt>" if label else ""
            rows.append(f"{term}<dd>{escape_html(text)}{_render_code(code)}</dd>")
        if not group.first.accepted:
            rows.append(f"<dt>accept</dt><dd>{_render_acceptance(group.first.finding)}</dd>")
        return (
            f'<article class="{group.level}">'
            f"<h3>{_render_badge(group.level)} {escape_html(group.risk)}</h3>"
            f"{_render_code(format_source_lines(self.report, group.entries))}"
            f"<dl>{''.join(rows)}</dl>"
            f"{''.join(map(self._render_finding, group.entries))}</article>\n"
        )

    def _render_finding(self, entry: Entry) -> str:
        """Return a finding's line, which unfolds to its run; page.js adds the player."""
        finding = entry.finding
        replay = self.replays.get(entry.finding.key)
        place = escape_html(f"{finding.place.file}:{finding.place.line}")
        if replay is not None:
            action = f"watch at {replay.opens_at / SECOND:.0f} s"
            content = _NO_SCRIPT
        else:
            action = "how to watch"
            command = "simswarm audit STACK --out DIR"
            if self.folder is not None:
                command = f"simswarm view {quote(self.folder / entry.file_name)}"
            content = _render_code([command])
        return (
            f'<details class="finding" id="{escape_html(get_anchor(entry))}"><summary>'
            f'<span class="message">{escape_html(describe_outcome(finding))}</span> '
            f'<span class="facts"><code>{finding.check}</code> <span>{place}</span> '
            f'<span class="action">{action}</span></span></summary>{content}</details>'
        )


def _render_acceptance(finding: Finding) -> str:
    if finding.service is not None:
        labels = {LABEL_PREFIX + finding.check: "YOUR REASON"}
        lines = ["# Add to the service:", *format_yaml_block({"deploy": {"labels": labels}})]
    else:
        accept = [{"check": finding.check, "reason": "YOUR REASON"}]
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
    return f'<b class="badge {status}">{status}</b>'


def _render_list(texts: Sequence[str]) -> str:
    items = "".join(f"<li>{escape_html(text)}</li>" for text in texts)
    return f"<ul>{items}</ul>" if items else ""


def _render_code(lines: Iterable[str]) -> str:
    text = "\n".join(lines)
    return f"<pre>{escape_html(text)}</pre>" if text else ""
