"""Formats an audit report as human-readable text, as an override file, or as CI test results."""

from __future__ import annotations

import shlex
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from simswarm.analysis.audit.checks.weakness import INDEFINITE, Severity, format_seconds
from simswarm.analysis.audit.fixes import YOUR_COMMAND, Changes, Pin
from simswarm.analysis.audit.report import COLUMNS, Cell, Entry, Fix, Report
from simswarm.report.pipeline import Outcome, Status
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.write import format_flow_style, format_scalar
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.words import plural

WIDTH = 100
_HEADER = "Written by simswarm audit: the fixes for"
_INDENT = " " * 8
Nodes = Mapping[str, str]
"""The host name of the real node that currently runs each service."""


def group_by_cause(entries: Iterable[Entry]) -> list[list[Entry]]:
    """Group findings that have the same cause, in order of first occurrence."""
    by_cause: dict[object, list[Entry]] = {}
    for entry in entries:
        key = entry.finding.severity, entry.finding.cause, entry.accepted, entry.is_new
        by_cause.setdefault(key, []).append(entry)
    return list(by_cause.values())


def format_report(report: Report, folder: Path | None, width: int = WIDTH) -> Iterator[str]:
    """Yield the lines of an audit report, wrapped to `width` columns.

    `folder` is the directory in which the scenarios that reproduce the findings were saved.
    """
    yield from _wrap_with_prefix(
        f"{report.name} · ", " · ".join(_format_routes(report)) or "no entry point found", width
    )
    for number, assumption in enumerate(report.assumptions):
        yield from _wrap_with_prefix("assumed " if number == 0 else _INDENT, assumption, width)
    for group in group_by_cause(entry for entry in report.entries if not entry.accepted):
        yield ""
        yield from format_group(group, width)
        if folder is not None:
            yield (
                f"{_INDENT}see       simswarm view {shlex.quote(str(folder / group[0].file_name))}"
            )
    for group in group_by_cause(entry for entry in report.entries if entry.accepted):
        yield ""
        names = ", ".join(" of ".join(filter(None, entry.finding.key)) for entry in group)
        yield from _wrap_with_prefix("accepted  ", f"{names}: {group[0].accepted}", width)
    if by_hand := list(_format_manual_edits(report.changes, report.version)):
        yield from ("", *by_hand)
    if any(report.effects.values()):
        yield from ("", *_format_table(report))
    if report.unchecked:
        yield ""
    for reason in report.unchecked:
        yield from _wrap_with_prefix("not checked  ", reason, width)


def _format_routes(report: Report) -> Iterator[str]:
    """Yield each request route, omitting routes that are a prefix of another."""
    routed = [profile for profile in report.profiles.values() if profile.route is not None]
    paths = {profile.route.path: profile.is_tool for profile in routed if profile.route is not None}
    for path, is_tool in sorted(paths.items(), key=lambda item: item[1]):
        if not any(other[: len(path)] == path and other != path for other in paths):
            yield " -> ".join(("operators" if is_tool else "clients", *path))


def format_group(group: Sequence[Entry], width: int = WIDTH) -> Iterator[str]:
    """Yield the report lines for a group of findings: impact, cause, assumptions and fix."""
    first, label = group[0], group[0].finding.severity.upper()
    patched = {
        entry.finding.service: entry.finding for entry in group if entry.finding.check == "patching"
    }
    others = {entry.finding.service for entry in group if entry.finding.check != "patching"}
    # the members of a quorum all have the same message
    for finding in {entry.finding.message: entry.finding for entry in group}.values():
        message = finding.message
        if finding.service in others and finding.service in patched:
            if finding.check == "patching":
                continue
            message += (
                f", and {format_seconds(patched[finding.service].seconds)} during "
                "rolling maintenance"
            )
        yield from _format_headline(
            label, message, f"{finding.place.file}:{finding.place.line}", width
        )
        label = ""
    yield from _format_field(
        "cause", first.finding.cause + ("" if first.is_new else " (not new)"), width
    )
    yield from _format_field(
        "assumed",
        _join_unique(assumption for entry in group for assumption in entry.finding.assumptions),
        width,
    )
    by_proposal: dict[tuple[str, bool], list[Entry]] = {}
    for entry in group:
        key = (entry.fix.description, entry.fix.holds) if entry.fix else (entry.advice, False)
        by_proposal.setdefault(key, []).append(entry)
    for (proposal, _), entries in by_proposal.items():
        names = ", ".join(dict.fromkeys(entry.finding.service or "" for entry in entries))
        fixes = [entry.fix for entry in entries if entry.fix is not None]
        yield from _format_field(
            "fix", f"{names}: {proposal}" if proposal and len(by_proposal) > 1 else proposal, width
        )
        yield from _format_field("tested", _join_unique(map(_describe_test_result, fixes)), width)
        yield from _format_field(
            "trade-off", _join_unique(cost for fix in fixes for cost in fix.tradeoff), width
        )


def _format_headline(label: str, message: str, place: str, width: int) -> list[str]:
    """Wrap a finding's message, with its file and line right-aligned on the last line."""
    *lines, last = _wrap_with_prefix(f"{label:<8}", message, width)
    if len(f"{last}  {place}") > width:
        return [*lines, last, place.rjust(width)]
    return [*lines, last + place.rjust(width - len(last))]


def _describe_test_result(fix: Fix) -> str:
    result = (
        "the fix resolves the finding" if fix.left is None else f"improved, but {fix.left.message}"
    )
    if fix.left_by_override is None or fix.left_by_override == fix.left:
        return result
    seconds = fix.left_by_override.seconds
    left = (
        "the finding remains"
        if seconds == INDEFINITE
        else f"the impact lasts {format_seconds(seconds)}"
    )
    return f"{result}; without the manual edits below, {left}"


def _join_unique(texts: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(texts))


def _format_field(label: str, description: str, width: int) -> list[str]:
    return _wrap_with_prefix(f"{_INDENT}{label:<10}", description, width) if description else []


def _wrap_with_prefix(head: str, description: str, width: int) -> list[str]:
    return textwrap.wrap(
        description,
        width,
        initial_indent=head,
        subsequent_indent=" " * len(head),
        break_long_words=False,
        break_on_hyphens=False,
    )


def _format_table(report: Report) -> Iterator[str]:
    def format_cell(cell: Cell | None) -> str:
        if cell is None:
            return "?"
        downtime = format_seconds(cell.seconds) if cell.seconds else "-"
        return f"{downtime} *" if cell.has_lost_data else downtime

    rows: list[tuple[str, ...]] = [("downtime", *COLUMNS)]
    for name, cells in report.effects.items():
        rows.append((name, *(format_cell(cells.get(column)) for column in COLUMNS)))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  " + "   ".join(map(str.ljust, row, widths)).rstrip()
    if any(cell.has_lost_data for cells in report.effects.values() for cell in cells.values()):
        yield "  * with data loss"


# ── fixes ────────────────────────────────────────────────────────────────────────────────────


def _format_manual_edits(changes: Changes, version: str | None) -> Iterator[str]:
    """Yield the edits that the user must make manually, as a diff."""
    if not changes.by_hand:
        return
    yield "Make these edits manually; the override file cannot include them:"
    if changes.version != version:
        yield from (
            f"  -version: {format_flow_style(version)}",
            f"  +version: {format_flow_style(changes.version)}    # in all files",
        )
    yield "   services:"
    for service, keys in changes.by_hand.items():
        yield f"     {format_scalar(service)}:"
        yield from (f"  +    {key}: {format_flow_style(value)}" for key, value in keys.items())
    if YOUR_COMMAND in format_flow_style(changes.by_hand):
        yield (
            f"  {YOUR_COMMAND} must succeed only if the server responds, e.g. curl -f "
            "http://localhost/"
        )


def format_label_commands(pins: Iterable[Pin], nodes: Nodes) -> Iterator[str]:
    """Yield the shell commands that label the nodes before the override is deployed."""
    for pin in pins:
        known = {nodes.get(service) for service in pin.services}
        node = known.pop() if len(known) == 1 else None
        if node is None:
            names = " ".join(f"STACK_{service}" for service in pin.services)
            yield f"docker service ps --filter desired-state=running {names}    # shows NODE"
        if node is None and pin.services[1:]:
            yield "# If they run on different nodes, merge their copies of the data first."
        yield "# The next command must show no other node."
        yield f"docker node ls --filter node.label={pin.label}"
        yield f"docker node update --label-add {pin.label}=true {shlex.quote(node or 'NODE')}"


def format_override_file(report: Report, deploy: str, nodes: Nodes) -> str:
    """Return the text of the override file; `deploy` is the command that deploys it."""
    changes = report.changes
    remarks = [f"{_HEADER} {report.name}."]
    if changes.pins:
        remarks += ["First label the node that has the data; elsewhere, a service starts empty."]
        remarks += ["A second deployment of this stack needs labels of its own: rename them."]
    remarks += [f"  {line}" for line in (*format_label_commands(changes.pins, nodes), deploy)]
    remarks += _format_manual_edits(changes, report.version)
    lines = [f"# {' '.join(line.splitlines())}" for line in remarks]
    if report.version is not None:
        lines.append(f'version: "{report.version}"')
    return "\n".join((*lines, *_format_yaml_block({"services": changes.override}))) + "\n"


def is_override_file(path: Path) -> bool:
    """Return True if a file is an override generated by an audit, even if edited since."""
    return read_text(path)[0].startswith(f"# {_HEADER}")


def _format_yaml_block(data: Json, indent: str = "") -> Iterator[str]:
    for key, value in data.items():
        # in YAML 1.1, which older clients read, a service `no` would be false
        name = (
            f'"{key}"'
            if key.lower() in ("y", "n", "yes", "no", "on", "off")
            else format_scalar(key)
        )
        if isinstance(value, Mapping) and value:
            yield f"{indent}{name}:"
            yield from _format_yaml_block(dict(value), indent + "  ")
        else:
            yield f"{indent}{name}: {format_flow_style(value)}"


# ── pipelines ────────────────────────────────────────────────────────────────────────────────


def build_ci_outcomes(report: Report, limit: Severity) -> Iterator[Outcome]:
    """Yield the audit's results as CI test results.

    There is a result for each finding, each unchecked item and each service without findings.
    """
    for entry in report.entries:
        finding = entry.finding
        name = " of ".join(filter(None, finding.key))
        message = f"{finding.message}: {finding.cause}"
        proposal = entry.fix.description if entry.fix else entry.advice
        if entry.accepted:
            yield Outcome(name, "skipped", f"accepted: {entry.accepted}", finding.place)
        else:
            status: Status = "failed" if entry.fails(limit) else "warning"
            message = f"{finding.severity}: {message}" + (f"\nfix: {proposal}" if proposal else "")
            yield Outcome(name, status, message, finding.place)
    for number, reason in enumerate(report.unchecked, 1):
        yield Outcome(f"not checked {number}", "undecided", reason)
    if report.is_interrupted:
        yield Outcome("audit", "undecided", f"interrupted after {plural(report.runs, 'run')}")
    elif not report.unchecked:
        faulty = {entry.finding.service for entry in report.entries}
        yield from (Outcome(name, "passed") for name in report.effects if name not in faulty)
