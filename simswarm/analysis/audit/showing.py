"""Writes a report for people, as the override file, and as results for a pipeline."""

from __future__ import annotations

import shlex
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from simswarm.analysis.audit.checks import FOR_GOOD, Severity, duration
from simswarm.analysis.audit.fixes import YOUR_COMMAND, Changes, Pin
from simswarm.analysis.audit.report import COLUMNS, Cell, Entry, Fix, Report
from simswarm.report.pipeline import Outcome, Status
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.write import flow, scalar
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.words import plural

WIDTH = 100
_HEADER = "Written by simswarm audit: the fixes for"
_INDENT = " " * 8
Nodes = Mapping[str, str]
"""By service: the host name of the real node that runs it now."""


def groups(entries: Iterable[Entry]) -> list[list[Entry]]:
    """Group the findings that have one cause, in the order of their first."""
    found: dict[object, list[Entry]] = {}
    for entry in entries:
        key = entry.finding.severity, entry.finding.cause, entry.accepted, entry.is_new
        found.setdefault(key, []).append(entry)
    return list(found.values())


def text(report: Report, folder: Path | None, width: int = WIDTH) -> Iterator[str]:
    """Yield the lines of a report, wrapped to `width`; `folder` has its saved scenarios."""
    yield from _wrapped(
        f"{report.name} · ", " · ".join(_routes(report)) or "no way in was found", width
    )
    for number, assumed in enumerate(report.assumed):
        yield from _wrapped("assumed " if number == 0 else _INDENT, assumed, width)
    for group in groups(one for one in report.entries if not one.accepted):
        yield ""
        yield from group_lines(group, width)
        if folder is not None:
            yield f"{_INDENT}see    simswarm view {shlex.quote(str(folder / group[0].file_name))}"
    for group in groups(one for one in report.entries if one.accepted):
        yield ""
        names = ", ".join(" of ".join(filter(None, one.finding.key)) for one in group)
        yield from _wrapped("accepted  ", f"{names}: {group[0].accepted}", width)
    if by_hand := list(_by_hand(report.changes, report.version)):
        yield from ("", *by_hand)
    if any(report.effects.values()):
        yield from ("", *_table(report))
    if report.unchecked:
        yield ""
    for reason in report.unchecked:
        yield from _wrapped("not checked  ", reason, width)


def _routes(report: Report) -> Iterator[str]:
    """Yield the ways of requests, without those that another one continues."""
    routed = [one for one in report.profiles.values() if one.route is not None]
    paths = {one.route.path: one.is_tool for one in routed if one.route is not None}
    for path, is_tool in sorted(paths.items(), key=lambda item: item[1]):
        if not any(other[: len(path)] == path and other != path for other in paths):
            yield " -> ".join(("operators" if is_tool else "customers", *path))


def group_lines(group: Sequence[Entry], width: int = WIDTH) -> Iterator[str]:
    """Yield the lines of findings with one cause: consequences, cause, guesses and fix."""
    first, label = group[0], group[0].finding.severity.upper()
    patched = {one.finding.service: one.finding for one in group if one.finding.check == "patching"}
    others = {one.finding.service for one in group if one.finding.check != "patching"}
    # the members of a quorum all have the same message
    for finding in {one.finding.message: one.finding for one in group}.values():
        message = finding.message
        if finding.service in others and finding.service in patched:
            if finding.check == "patching":
                continue
            message += f"; {duration(patched[finding.service].seconds)} in a patch"
        yield from _headline(label, message, f"{finding.place.file}:{finding.place.line}", width)
        label = ""
    yield from _part("cause", first.finding.cause + ("" if first.is_new else " (not new)"), width)
    yield from _part(
        "guess", _joined(guess for one in group for guess in one.finding.guesses), width
    )
    by_proposal: dict[tuple[str, bool], list[Entry]] = {}
    for entry in group:
        key = (entry.fix.words, entry.fix.holds) if entry.fix else (entry.advice, False)
        by_proposal.setdefault(key, []).append(entry)
    for (proposal, _), entries in by_proposal.items():
        names = ", ".join(dict.fromkeys(entry.finding.service or "" for entry in entries))
        fixes = [entry.fix for entry in entries if entry.fix is not None]
        yield from _part(
            "fix", f"{names}: {proposal}" if proposal and len(by_proposal) > 1 else proposal, width
        )
        yield from _part("tried", _joined(map(_result, fixes)), width)
        yield from _part("price", _joined(cost for fix in fixes for cost in fix.price), width)


def _headline(label: str, message: str, place: str, width: int) -> list[str]:
    """Wrap a finding's message, with its place at the right margin of the last line."""
    *lines, last = _wrapped(f"{label:<8}", message, width)
    if len(f"{last}  {place}") > width:
        return [*lines, last, place.rjust(width)]
    return [*lines, last + place.rjust(width - len(last))]


def _result(fix: Fix) -> str:
    result = "the finding is gone" if fix.left is None else f"better, but {fix.left.message}"
    if fix.left_by_override is None or fix.left_by_override == fix.left:
        return result
    seconds = fix.left_by_override.seconds
    left = "it stays" if seconds == FOR_GOOD else f"it lasts {duration(seconds)}"
    return f"{result}; without the part that you write (below), {left}"


def _joined(texts: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(texts))


def _part(label: str, words: str, width: int) -> list[str]:
    return _wrapped(f"{_INDENT}{label:<7}", words, width) if words else []


def _wrapped(head: str, words: str, width: int) -> list[str]:
    return textwrap.wrap(
        words,
        width,
        initial_indent=head,
        subsequent_indent=" " * len(head),
        break_long_words=False,
        break_on_hyphens=False,
    )


def _table(report: Report) -> Iterator[str]:
    def words(cell: Cell | None) -> str:
        if cell is None:
            return "?"
        parts = [duration(cell.seconds)] * bool(cell.seconds) + ["data"] * cell.has_lost_data
        return ", ".join(parts) or "-"

    rows: list[tuple[str, ...]] = [("down for", *COLUMNS)]
    for name, cells in report.effects.items():
        rows.append((name, *(words(cells.get(column)) for column in COLUMNS)))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  " + "   ".join(map(str.ljust, row, widths)).rstrip()


# ── fixes ────────────────────────────────────────────────────────────────────────────────────


def _by_hand(changes: Changes, version: str | None) -> Iterator[str]:
    """Yield what the user must write, as a diff."""
    if not changes.by_hand:
        return
    yield "Write this yourself, since an override can't:"
    if changes.version != version:
        yield from (
            f"  -version: {flow(version)}",
            f"  +version: {flow(changes.version)}    # in all files",
        )
    yield "   services:"
    for service, keys in changes.by_hand.items():
        yield f"     {scalar(service)}:"
        yield from (f"  +    {key}: {flow(value)}" for key, value in keys.items())
    if YOUR_COMMAND in flow(changes.by_hand):
        yield f"  {YOUR_COMMAND} succeeds only if the server answers: curl -f http://localhost/"


def commands(pins: Iterable[Pin], nodes: Nodes) -> Iterator[str]:
    """Yield what to do before the override is deployed, as lines for a shell."""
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


def override_file(report: Report, deploy: str, nodes: Nodes) -> str:
    """Return the text of the override file; `deploy` is the command that deploys it."""
    changes = report.changes
    remarks = [f"{_HEADER} {report.name}."]
    if changes.pins:
        remarks += ["First label the node with the data: on any other, a service starts empty."]
        remarks += ["A second deployment of this stack needs labels of its own: rename them."]
    remarks += [f"  {line}" for line in (*commands(changes.pins, nodes), deploy)]
    remarks += _by_hand(changes, report.version)
    lines = [f"# {' '.join(line.splitlines())}" for line in remarks]
    if report.version is not None:
        lines.append(f'version: "{report.version}"')
    return "\n".join((*lines, *_block({"services": changes.override}))) + "\n"


def is_override_file(path: Path) -> bool:
    """Return True if `override_file` has written a file, which may have been edited since."""
    return read_text(path)[0].startswith(f"# {_HEADER}")


def _block(data: Json, indent: str = "") -> Iterator[str]:
    for key, value in data.items():
        # in YAML 1.1, which older clients read, a service `no` would be false
        name = f'"{key}"' if key.lower() in ("y", "n", "yes", "no", "on", "off") else scalar(key)
        if isinstance(value, Mapping) and value:
            yield f"{indent}{name}:"
            yield from _block(dict(value), indent + "  ")
        else:
            yield f"{indent}{name}: {flow(value)}"


# ── pipelines ────────────────────────────────────────────────────────────────────────────────


def outcomes(report: Report, limit: Severity) -> Iterator[Outcome]:
    """Yield an outcome for each finding, for what wasn't checked, and for each sound service."""
    for entry in report.entries:
        finding = entry.finding
        name = " of ".join(filter(None, finding.key))
        message = f"{finding.message}: {finding.cause}"
        proposal = entry.fix.words if entry.fix else entry.advice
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
