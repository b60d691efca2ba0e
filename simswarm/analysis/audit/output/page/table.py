"""Renders the table of downtimes, in which each cell links to the finding that explains it."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.analysis.audit.experiments.weakness import INDEFINITE, SEVERITY_NOUNS, format_seconds
from simswarm.analysis.audit.report import (
    COLUMNS,
    Cell,
    Entry,
    Report,
    describe_hidden_downtimes,
    get_report_column,
)
from simswarm.report.viewer.page import escape_html


def get_status(entry: Entry) -> str:
    """Return the CSS class of a finding: `accepted`, `limitation`, or else its severity."""
    if entry.accepted:
        return "accepted"
    return entry.finding.severity if entry.is_actionable else "limitation"


def get_anchor(entry: Entry) -> str:
    """Return the id of a finding's element."""
    return entry.file_name.removesuffix(".yaml")


def render_table(report: Report) -> str:
    """Return the table's section, or an empty string if no experiment has a result."""
    if not any(report.effects.values()):
        return ""
    head = "".join(f'<th scope="col">{column}</th>' for column in ("service", *COLUMNS))
    rows = []
    for service, cells in report.effects.items():
        entries = [entry for entry in report.entries if entry.finding.service in (service, None)]
        row = "".join(_render_cell(cells.get(column), column, entries) for column in COLUMNS)
        rows.append(f'<tr><th scope="row">{escape_html(service)}</th>{row}</tr>')
    note = ""
    if hidden := describe_hidden_downtimes(report):
        note = f'<p class="muted">Even without a downtime, {escape_html(hidden)}.</p>'
    return (
        '<section id="downtime"><h2>Longest downtime</h2>'
        f"<table><thead><tr>{head}</tr></thead><tbody>{''.join(rows)}</tbody></table>"
        f"{note}</section>"
    )


def _render_cell(cell: Cell | None, column: str, entries: Sequence[Entry]) -> str:
    if cell is None:
        return '<td><span class="muted">not checked</span></td>'
    downtime = format_seconds(cell.seconds) if cell.seconds else "none"
    if cell.is_lower_bound:
        downtime = f"at least {downtime}" if cell.seconds else "not checked"
    entry = next((entry for entry in entries if _explains(entry, cell, column)), None)
    if entry is None:
        style = "" if cell.seconds or cell.has_lost_data else ' class="pass"'
        loss = "<small>data loss</small>" if cell.has_lost_data else ""
        return f"<td{style}><span>{downtime}{loss}</span></td>"
    status = get_status(entry)
    return (
        f'<td class="{status}"><a href="#{escape_html(get_anchor(entry))}">{downtime}'
        f"<small>{SEVERITY_NOUNS.get(status, status)}</small></a></td>"
    )


def _explains(entry: Entry, cell: Cell, column: str) -> bool:
    """Return True if a finding of the cell's service or the swarm is about what it shows."""
    finding = entry.finding
    if cell.lacks_quorum or finding.service is None:
        return cell.lacks_quorum and finding.check == "managers"
    if finding.check == "data-left-behind" and cell.has_lost_data:
        return True
    if finding.check == "no-room" and cell.seconds < INDEFINITE:
        return False  # The service lacks tasks for longer than it is down.
    if finding.check == "patching":  # Its worst experiment may be a failure after the maintenance.
        return column == "maintenance" and cell.seconds > 0
    return get_report_column(finding.experiment) == column
