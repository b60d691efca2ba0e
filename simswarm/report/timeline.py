"""Plots one run over time: running tasks, roles of managers and failed requests, with faults
shaded, and which node had which secret.

The input is the trace records of a bundle: dictionaries with `t` (seconds), `node`, `kind` and the
kind's fields. A task counts as running while its container does (`engine.container`), whatever the
managers know. A node loses a secret with its task, or when it crashes. Managers keep all secrets
encrypted in their store; the plot shows them only where they ran a task.

Not here: reading bundles (`runner/results/bundle.py`).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice, pairwise
from math import inf
from textwrap import wrap
from typing import TYPE_CHECKING, Any, NamedTuple

from simswarm.report.figure import COLOURS, FAULT, Cell, Drawing, line_style, new_figure
from simswarm.report.story import one_line

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

Record = Mapping[str, Any]
ENDINGS = {
    "process.crash": "process.restart",
    "switch.crash": "switch.restart",
    "process.pause": "process.resume",
    "network.partition": "network.heal",
    "network.link": "network.heal",
}
_MARKED = frozenset((*ENDINGS, *ENDINGS.values(), "event", "call", "swarm.converged"))
"""The kinds of records that `mark_events` reads."""
ROLES = {"follower": COLOURS[5], "candidate": COLOURS[4], "leader": COLOURS[0]}
VERSIONS = (COLOURS[0], COLOURS[2], COLOURS[3], COLOURS[4])
HATCHES = ("", "///", "...")
MAX_PANELS = 10
MAX_LISTED = 40
"""Number of events that are listed below a figure; all are marked."""
_CHANGES = re.compile(r"\b(service|node) (update|scale|rollback|rm|promote|demote)\b")
_Counts = list[tuple[float, Counter[str]]]
"""Times, each with the running containers of a service by image."""


@dataclass(frozen=True)
class Span:
    """A fault or a role, with its start and end."""

    start: float
    end: float
    what: str
    node: str = ""


def running_tasks(records: Iterable[Record], end: float) -> Drawing:
    """Plot the running containers of each service in a panel of its own, stacked by image."""
    services = _running_by_service(records)
    busiest = sorted(services, key=lambda service: -len(services[service]))[:MAX_PANELS]
    title = "Running tasks"
    if len(busiest) < len(services):
        title += f" of the {len(busiest)} services with most changes, out of {len(services)}"
    panels = max(len(busiest), 1)
    figure, _ = new_figure(title, height=1.8 + 1.1 * panels, panels=panels)
    for axes, service in zip(figure.axes, sorted(busiest), strict=False):
        _draw_service(axes, service, services[service], end)
    figure.supylabel("running containers", fontsize=10)
    mark_events(figure, records, end)
    rows: list[dict[str, Cell]] = [
        {
            "service": service,
            "seconds": t,
            "running": counts.total(),
            "images": " ".join(f"{image}={count}" for image, count in counts.items()),
        }
        for service, steps in services.items()
        for t, counts in steps
    ]
    return Drawing(figure, ("service", "seconds", "running", "images"), rows)


def _draw_service(axes: Axes, service: str, steps: _Counts, end: float) -> None:
    instants, counts = zip(*[(0.0, Counter()), *steps, (end, steps[-1][1])], strict=True)
    below = [0] * len(counts)
    for number, image in enumerate(dict.fromkeys(image for step in counts for image in step)):
        above = [low + step[image] for low, step in zip(below, counts, strict=True)]
        axes.fill_between(
            instants,
            below,
            above,
            step="post",
            facecolor=(VERSIONS[number % len(VERSIONS)], 0.55),
            hatch=HATCHES[number % len(HATCHES)],
            edgecolor="white",
            linewidth=0,
            label=re.sub(r"@sha256:(.{12}).*", r"@\1", image) or service,
        )
        below = above
    axes.step(instants, below, where="post", color="black", linewidth=1)
    axes.set_ylim(0, max(*below, 1) * 1.15)
    axes.locator_params("y", integer=True, nbins=5)
    axes.legend(
        title=service,
        alignment="left",
        frameon=False,
        fontsize=8,
        loc="upper left",
        bbox_to_anchor=(1, 1),
    )


def roles(records: Iterable[Record], end: float) -> Drawing:
    """Plot when each manager was follower, candidate or leader, with faults shaded."""
    spans = role_spans(records, end)
    nodes = sorted({span.node: None for span in spans}, reverse=True)
    figure, axes = new_figure("Who led when", height=1.2 + 0.5 * max(len(nodes), 1))
    mark_events(figure, records, end)
    for span in spans:
        lane = nodes.index(span.node)
        role = span.what.split(",")[0].removeprefix("pre")
        width = span.end - span.start
        axes.barh(
            lane,
            width,
            left=span.start,
            height=0.6,
            color=ROLES[role],
            edgecolor="white",
            linewidth=0.5,
        )
        if width > end / 40:
            term = span.what.split(", " if width > end / 11 else " ")[-1]
            colour = "white" if role == "leader" else "black"
            middle = span.start + width / 2
            axes.text(middle, lane, term, ha="center", va="center", color=colour, fontsize=8)
    axes.set_yticks(range(len(nodes)), nodes)
    for role, colour in ROLES.items():
        axes.plot([], [], color=colour, linewidth=6, label=role)
    axes.legend(frameon=False, fontsize=8, loc="upper left", bbox_to_anchor=(1, 1))
    rows: list[dict[str, Cell]] = [
        {"node": span.node, "start": span.start, "end": span.end, "role": span.what}
        for span in spans
    ]
    return Drawing(figure, ("node", "start", "end", "role"), rows)


def failed_requests(records: Iterable[Record], end: float) -> Drawing:
    """Plot a line for each flow with failed requests: their number by the second in which they
    were sent, with faults shaded."""
    figure, axes = new_figure("Failed requests")
    mark_events(figure, records, end)
    flows: dict[str, Counter[int]] = {}
    for one in records:
        if one["kind"] == "request.failed":
            sent = round(one["t"] - one["duration"], 6)
            flows.setdefault(one.get("flow") or one["service"], Counter())[int(sent)] += 1
    for number, (flow, counts) in enumerate(sorted(flows.items())):
        seconds = sorted({0, end, *counts, *(second + 1 for second in counts)})
        heights = [counts[int(second)] for second in seconds]
        colour, dash = line_style(number)
        label = flow.replace("$", r"\$") + f": {counts.total():,}"
        axes.step(seconds, heights, where="post", color=colour, linestyle=dash, label=label)
        axes.fill_between(seconds, heights, step="post", color=colour, alpha=0.15, linewidth=0)
    axes.set_ylabel("failed, of those sent in each second")
    axes.set_ylim(bottom=0)
    axes.locator_params("y", integer=True)
    if flows:
        axes.legend(frameon=False, fontsize=9, loc="upper left", bbox_to_anchor=(1, 1))
    rows: list[dict[str, Cell]] = [
        {"flow": flow, "second": second, "failed": count}
        for flow, counts in sorted(flows.items())
        for second, count in sorted(counts.items())
    ]
    return Drawing(figure, ("flow", "second", "failed"), rows)


def faults(records: Sequence[Record], end: float) -> list[Span]:
    """Return every fault with its start and end (or the end of the run)."""
    spans = []
    for number, begun in enumerate(records, 1):
        ending = ENDINGS.get(begun["kind"])
        if ending is not None:
            ends = (
                record["t"]
                for record in islice(records, number, None)
                if record["kind"] == ending
                and record["node"] == begun["node"]
                and record.get("fault") in (None, begun.get("fault"))
                and (ending != "switch.restart" or record["targets"] == begun["targets"])
            )
            what = begun["kind"].split(".")[1]
            spans.append(Span(max(begun["t"], 0.0), next(ends, end), what, begun["node"]))
    return sorted(spans, key=lambda span: (span.start, span.end, span.node))


def role_spans(records: Iterable[Record], end: float) -> list[Span]:
    """Return the roles of each manager from `raft.role` records; none while it is crashed."""
    changes: dict[str, list[tuple[float, str]]] = {}
    for record in records:
        node, t = record["node"], max(record["t"], 0.0)
        if record["kind"] == "raft.role":
            role = f"{record['role']}, term {record['term']}"
            changes.setdefault(node, []).append((t, role))
        elif record["kind"] == "process.crash" and node in changes:
            changes[node].append((t, ""))
    return [
        Span(start, stop, role, node)
        for node, known in sorted(changes.items())
        for (start, role), (stop, _) in pairwise([*known, (end, "")])
        if role and stop > start
    ]


def mark_events(figure: Figure, records: Iterable[Record], end: float) -> None:
    """Give a figure the time axis of a run: shade faults, number events, and list them below."""
    marked = [record for record in records if record["kind"] in _MARKED]
    spans, marks = faults(marked, end), event_marks(marked)
    for axes in figure.axes:
        axes.set_xlim(0, end or 1)
        for span in spans:
            axes.axvspan(span.start, span.end, color=FAULT, alpha=0.08, linewidth=0, zorder=0)
        instants, whole_height = [t for t, _ in marks], axes.get_xaxis_transform()
        axes.vlines(instants, 0, 1, "0.3", "dotted", linewidth=0.9, transform=whole_height)
    has_waited = any(record["kind"] == "swarm.converged" for record in marked)
    origin = "had converged" if has_waited else "was up"
    figure.axes[-1].set_xlabel(f"seconds since the swarm {origin}")
    if not marks:
        return
    # Events that are too close for a label each share one: 3–5.
    labels: dict[float, str] = {}
    start, first = -inf, 0
    for number, (t, _) in enumerate(marks, 1):
        if t - start > end / 16:
            start, first = t, number
        labels[start] = f"{first}–{number}" if number > first else str(number)
    top = figure.axes[0].secondary_xaxis("top")
    top.set_xticks(list(labels), list(labels.values()), fontsize=8)
    top.spines["top"].set_visible(False)
    key = [f"({number}) {t:.1f} s: {text}" for number, (t, text) in enumerate(marks, 1)]
    if len(key) > MAX_LISTED:
        key[MAX_LISTED:] = [f"and {len(key) - MAX_LISTED} more"]
    if spans:
        key.append("shaded: a fault is in effect")
    lines = wrap(
        "    ".join(entry.replace(" ", "\N{NO-BREAK SPACE}") for entry in key),
        120,
        break_on_hyphens=False,
    )
    text = "\n".join(lines).replace("\N{NO-BREAK SPACE}", " ")
    figure.supxlabel(text, x=0.01, ha="left", fontsize=8, parse_math=False)
    figure.set_figheight(figure.get_figheight() + 0.2 + 0.14 * len(lines))


def event_marks(records: Iterable[Record]) -> list[tuple[float, str]]:
    """Return the time, id and text of each event, and of faults and commands that had none:
    those of a hunt, or of a `Cluster`'s docker commands."""
    marks: list[tuple[float, str]] = []
    last_event = -inf
    for record in records:
        t, kind = record["t"], record["kind"]
        if kind == "event":
            last_event = t
            name = f"{record['id']}: " if record.get("id") else ""
            marks.append((t, one_line(name + record["text"])))
        elif kind in ENDINGS and t > last_event:
            marks.append((t, f"{kind.partition('.')[2]} {record['node']}".strip()))
        elif kind == "call" and _CHANGES.search(record["method"]) and not record["event"]:
            began = t - record["duration"]
            if began > last_event + 1e-6:
                marks.append((began, one_line(record["method"])))
    return sorted(marks, key=lambda mark: mark[0])


def _running_by_service(records: Iterable[Record]) -> dict[str, _Counts]:
    running: dict[tuple[str, str], Record] = {}
    steps: dict[str, _Counts] = {}

    def count(container: Record, change: int, t: float) -> None:
        known = steps.setdefault(container["service"], [])
        counts = Counter({container.get("image", ""): change})
        if known:
            counts = (known.pop() if known[-1][0] == t else known[-1])[1] + counts
        known.append((t, counts))

    for record in records:
        t, key = max(record["t"], 0.0), (record["node"], record.get("task", ""))
        if record["kind"] == "engine.container":
            if record["action"] == "start" and key not in running:
                running[key] = record
                count(record, 1, t)
            elif record["action"] in ("die", "remove") and key in running:
                count(running.pop(key), -1, t)
        elif record["kind"] == "process.crash" and record.get("containers") is None:
            for lost in [known for known in running if known[0] == record["node"]]:
                count(running.pop(lost), -1, t)
    return dict(sorted(steps.items()))


class Knowledge(NamedTuple):
    """The time in which a node had a secret or config."""

    name: str
    node: str
    start: float
    end: float
    service: str


def known_spans(records: Iterable[Record], end: float) -> list[Knowledge]:
    """Return all secrets that any node received, by name and node."""
    now: dict[tuple[str, str], tuple[float, str]] = {}
    spans: list[Knowledge] = []

    def close(key: tuple[str, str], t: float) -> None:
        start, service = now.pop(key)
        spans.append(Knowledge(*key, start, t, service))

    for record in records:
        what, _, step = record["kind"].partition(".")
        t, node = max(record["t"], 0.0), record["node"]
        if record["kind"] == "process.crash":
            for key in [key for key in now if key[1] == node]:
                close(key, t)
        elif what in ("secret", "config"):
            name = f"{record[what]}" if what == "secret" else f"{record[what]} (config)"
            if step == "delivered":
                now.setdefault((name, node), (t, record["service"]))
            elif (name, node) in now:
                close((name, node), t)
    for key in list(now):
        close(key, end)
    return sorted(spans)


def exposure(records: Iterable[Record], end: float) -> Drawing:
    """Plot secrets and nodes over time."""
    spans = known_spans(records, end)
    lanes = sorted({(span.name, span.node): None for span in spans}, reverse=True)
    names = sorted({span.name: None for span in spans})
    figure, axes = new_figure("Who knew which secret", height=1.2 + 0.35 * max(len(lanes), 1))
    for span in spans:
        colour = COLOURS[names.index(span.name) % len(COLOURS)]
        lane = lanes.index((span.name, span.node))
        axes.barh(lane, span.end - span.start, left=span.start, height=0.6, color=colour)
    axes.set_yticks(range(len(lanes)), [f"{name} on {node}" for name, node in lanes])
    mark_events(figure, records, end)
    columns = ("secret", "node", "start", "end", "service")
    rows: list[dict[str, Cell]] = [dict(zip(columns, one, strict=True)) for one in spans]
    return Drawing(figure, columns, rows)
