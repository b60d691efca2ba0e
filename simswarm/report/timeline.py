"""Plots a run over time: running tasks, manager roles, failed requests and secret exposure.

The input is the trace records of a bundle: dictionaries with `t` (seconds), `node`, `kind` and the
fields of that kind. Periods with an active fault are shaded. A task counts as running while its
container runs (`engine.container`), regardless of the managers' view. A node loses a secret
together with its task, or when it crashes. Managers keep all secrets encrypted in their store, but
the plot shows a secret on a manager only if it was delivered for a task there.

Reading bundles is implemented in `runner/results/bundle.py`.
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

from simswarm.report.figure import COLOURS, FAULT, Cell, Drawing, get_line_style, new_figure
from simswarm.report.story import truncate_to_one_line
from simswarm.swarm.model.image_names import shorten_digest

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
"""The trace record kinds from which `mark_events` draws faults and scenario events."""
ROLES = {"follower": COLOURS[5], "candidate": COLOURS[4], "leader": COLOURS[0]}
VERSIONS = (COLOURS[0], COLOURS[2], COLOURS[3], COLOURS[4])
HATCHES = ("", "///", "...")
MAX_PANELS = 10
MAX_LISTED = 40
"""The maximum number of events listed below a figure. All events are marked on the axis."""
_CHANGES = re.compile(r"\b(service|node) (update|scale|rollback|rm|promote|demote)\b")
_Counts = list[tuple[float, Counter[str]]]
"""A time series of a service's running containers, counted by image."""


@dataclass(frozen=True)
class Span:
    """A time interval in which a fault was active or a manager had a role."""

    start: float
    end: float
    what: str
    node: str = ""


def plot_running_tasks(records: Iterable[Record], end: float) -> Drawing:
    """Plot the running containers of each service in a panel of its own, stacked by image."""
    services = _count_running_by_service(records)
    busiest = sorted(services, key=lambda service: -len(services[service]))[:MAX_PANELS]
    title = "Running containers, healthy or not"
    if len(busiest) < len(services):
        title += f"\n(the {len(busiest)} services with most changes, out of {len(services)})"
    panels = max(len(busiest), 1)
    figure, _ = new_figure(title, height=1.8 + 1.1 * panels, panels=panels)
    for axes, service in zip(figure.axes, sorted(busiest), strict=False):
        _draw_running_task_counts(axes, service, services[service], end)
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


def _draw_running_task_counts(axes: Axes, service: str, steps: _Counts, end: float) -> None:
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
            label=shorten_digest(image) or service,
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


def plot_raft_roles(records: Iterable[Record], end: float) -> Drawing:
    """Plot when each manager was follower, candidate or leader, with faults shaded."""
    spans = find_role_spans(records, end)
    nodes = sorted({span.node: None for span in spans}, reverse=True)
    figure, axes = new_figure("Raft roles of the managers", height=1.2 + 0.5 * max(len(nodes), 1))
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


def plot_failed_requests(records: Iterable[Record], end: float) -> Drawing:
    """Plot the failed requests per second of each traffic flow, and shade the periods with faults.

    A failed request is counted at the time when it was sent.
    """
    figure, axes = new_figure("Failed requests")
    mark_events(figure, records, end)
    flows: dict[str, Counter[int]] = {}
    for record in records:
        if record["kind"] == "request.failed":
            sent = round(record["t"] - record["duration"], 6)
            flows.setdefault(record.get("flow") or record["service"], Counter())[int(sent)] += 1
    for number, (flow, counts) in enumerate(sorted(flows.items())):
        seconds = sorted({0, end, *counts, *(second + 1 for second in counts)})
        heights = [counts[int(second)] for second in seconds]
        colour, dash = get_line_style(number)
        label = flow.replace("$", r"\$") + f": {counts.total():,}"
        axes.step(seconds, heights, where="post", color=colour, linestyle=dash, label=label)
        axes.fill_between(seconds, heights, step="post", color=colour, alpha=0.15, linewidth=0)
    axes.set_ylabel("failed requests per second, by send time")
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


def find_fault_spans(records: Sequence[Record], end: float) -> list[Span]:
    """Return the time span of each fault. A fault that is never healed lasts until `end`."""
    spans = []
    for number, fault_record in enumerate(records, 1):
        ending = ENDINGS.get(fault_record["kind"])
        if ending is not None:
            ends = (
                record["t"]
                for record in islice(records, number, None)
                if record["kind"] == ending
                and record["node"] == fault_record["node"]
                and record.get("fault") in (None, fault_record.get("fault"))
                and (ending != "switch.restart" or record["targets"] == fault_record["targets"])
            )
            what = fault_record["kind"].split(".")[1]
            spans.append(
                Span(max(fault_record["t"], 0.0), next(ends, end), what, fault_record["node"])
            )
    return sorted(spans, key=lambda span: (span.start, span.end, span.node))


def find_role_spans(records: Iterable[Record], end: float) -> list[Span]:
    """Return the intervals of each manager's Raft roles, with gaps while it is crashed."""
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
    """Add a run's time axis to a figure: shade faults, number events, and list them below."""
    marked = [record for record in records if record["kind"] in _MARKED]
    spans, marks = find_fault_spans(marked, end), build_event_labels(marked)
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
    # Events that are too close together for separate labels share a label, such as 3–5.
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


def build_event_labels(records: Iterable[Record]) -> list[tuple[float, str]]:
    """Return the time and label of each scenario event.

    Faults and commands that no event caused are included too, such as the faults of a hunt or the
    docker commands of a `Cluster`.
    """
    marks: list[tuple[float, str]] = []
    last_event = -inf
    for record in records:
        t, kind = record["t"], record["kind"]
        if kind == "event":
            last_event = t
            name = f"{record['id']}: " if record.get("id") else ""
            marks.append((t, truncate_to_one_line(name + record["text"])))
        elif kind in ENDINGS and t > last_event:
            marks.append((t, f"{kind.partition('.')[2]} {record['node']}".strip()))
        elif kind == "call" and _CHANGES.search(record["method"]) and not record["event"]:
            began = t - record["duration"]
            if began > last_event + 1e-6:
                marks.append((began, truncate_to_one_line(record["method"])))
    return sorted(marks, key=lambda mark: mark[0])


def _count_running_by_service(records: Iterable[Record]) -> dict[str, _Counts]:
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


class ExposureSpan(NamedTuple):
    """A time interval in which a node held a secret or config."""

    name: str
    node: str
    start: float
    end: float
    service: str


def find_exposure_spans(records: Iterable[Record], end: float) -> list[ExposureSpan]:
    """Return the intervals in which nodes held secrets or configs, sorted by name and node."""
    held: dict[tuple[str, str], tuple[float, str]] = {}
    spans: list[ExposureSpan] = []

    def close(key: tuple[str, str], t: float) -> None:
        start, service = held.pop(key)
        spans.append(ExposureSpan(*key, start, t, service))

    for record in records:
        object_type, _, step = record["kind"].partition(".")
        t, node = max(record["t"], 0.0), record["node"]
        if record["kind"] == "process.crash":
            for key in [key for key in held if key[1] == node]:
                close(key, t)
        elif object_type in ("secret", "config"):
            name = (
                f"{record[object_type]}"
                if object_type == "secret"
                else f"{record[object_type]} (config)"
            )
            if step == "delivered":
                held.setdefault((name, node), (t, record["service"]))
            elif (name, node) in held:
                close((name, node), t)
    for key in list(held):
        close(key, end)
    return sorted(spans)


def plot_secret_exposure(records: Iterable[Record], end: float) -> Drawing:
    """Plot which nodes held each secret or config over time."""
    spans = find_exposure_spans(records, end)
    lanes = sorted({(span.name, span.node): None for span in spans}, reverse=True)
    names = sorted({span.name: None for span in spans})
    figure, axes = new_figure("Secrets held by each node", height=1.2 + 0.35 * max(len(lanes), 1))
    for span in spans:
        colour = COLOURS[names.index(span.name) % len(COLOURS)]
        lane = lanes.index((span.name, span.node))
        axes.barh(lane, span.end - span.start, left=span.start, height=0.6, color=colour)
    axes.set_yticks(range(len(lanes)), [f"{name} on {node}" for name, node in lanes])
    mark_events(figure, records, end)
    columns = ("secret", "node", "start", "end", "service")
    rows: list[dict[str, Cell]] = [dict(zip(columns, interval, strict=True)) for interval in spans]
    return Drawing(figure, columns, rows)
