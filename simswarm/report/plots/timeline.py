"""Plots a run over time: healthy containers, manager roles, failed requests and secret exposure.

Periods with an active fault are shaded. A node loses a secret together with its task, or when it
crashes. Managers keep all secrets encrypted in their store, but the plot shows a secret on a
manager only if it was delivered for a task there.

The faults, the roles, the secrets and the counts of containers come from `report/facts/history.py`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import inf
from operator import attrgetter
from textwrap import shorten, wrap
from typing import TYPE_CHECKING, NamedTuple

from simswarm.report.facts.history import FaultSpan, RoleSpan, RunHistory, ServiceCount
from simswarm.report.plots.canvas import MAX_CAPTION_LINES, Canvas
from simswarm.report.plots.figure import COLOURS, FAULT, Cell, Drawing
from simswarm.report.sentences import describe_fault_span, truncate_to_one_line
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.faults import ProcessPaused
from simswarm.swarm.base.trace.nodes import ConfigDelivered
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import CallEnded, EventFired, SwarmConverged
from simswarm.swarm.base.trace.traffic import RequestFailed
from simswarm.swarm.model.image_names import shorten_digest

if TYPE_CHECKING:
    from matplotlib.axes import Axes

ROLES = {"follower": COLOURS[5], "candidate": COLOURS[4], "leader": COLOURS[0]}
PAUSED = "0.85"
VERSIONS = (COLOURS[0], COLOURS[2], COLOURS[3], COLOURS[4])
HATCHES = ("", "///", "...")
MAX_PANELS = 6
MAX_LISTED = 10
"""With more events than this, a figure marks them only with lines, and doesn't list them."""
_CHANGES = re.compile(r"\b(service|node) (update|scale|rollback|rm|promote|demote)\b")


def _to_seconds(t: Instant | None, end: float) -> float:
    """Return a time's position on the axis: not before 0, and `end` for an open interval's end."""
    return end if t is None else max(t, 0) / SECOND


def plot_running_tasks(
    records: Iterable[TraceRecord], end: float, *, ax: Axes | None = None
) -> Drawing:
    """Plot the healthy containers of each service in a panel of its own, stacked by image.

    `ax` is a single panel, so several services get one line each there.
    """
    history = RunHistory(records)
    services = {
        name: series.counts for name, series in sorted(history.services.items()) if series.counts
    }
    busiest = sorted(services, key=lambda service: -len(services[service]))[:MAX_PANELS]
    title = "Healthy containers"
    if len(busiest) < len(services):
        title += f"\n(the {len(busiest)} services with most changes, out of {len(services)})"
    panels = max(len(busiest), 1)
    canvas = Canvas(title, ax, height=1.8 + 1.1 * panels, panels=panels)
    if len(canvas.panels) < len(busiest):
        _draw_service_totals(canvas, services, end)
    else:
        for axes, service in zip(canvas.panels, sorted(busiest), strict=False):
            _draw_counts_by_image(axes, service, services[service], end)
            canvas.add_side_legend(axes, service)
    if canvas.is_own_figure:
        canvas.figure.supylabel("healthy containers", fontsize=10)
    else:
        canvas.axes.set_ylabel("healthy containers")
    mark_events(canvas, records, end)
    rows: list[dict[str, Cell]] = [
        {
            "service": service,
            "seconds": count.t / SECOND,
            "running": count.healthy,
            "images": " ".join(f"{image}={number}" for image, number in count.by_image.items()),
        }
        for service, counts in services.items()
        for count in counts
    ]
    return canvas.finish(("service", "seconds", "running", "images"), rows)


def _draw_service_totals(
    canvas: Canvas, services: Mapping[str, Sequence[ServiceCount]], end: float
) -> None:
    for number, (service, counts) in enumerate(services.items()):
        instants = [0.0, *(count.t / SECOND for count in counts), end]
        totals = [0, 0, *(count.healthy for count in counts)]
        colour, dash = canvas.choose_line_style(number)
        canvas.axes.step(instants, totals, color=colour, linestyle=dash, label=service)
    canvas.axes.locator_params("y", integer=True)


def _draw_counts_by_image(
    axes: Axes, service: str, counts: Sequence[ServiceCount], end: float
) -> None:
    instants = [0.0, *(count.t / SECOND for count in counts), end]
    steps = [{}, *(count.by_image for count in counts), counts[-1].by_image]
    below = [0] * len(steps)
    # The legend names the service even if none of its containers has ever been healthy.
    images = list(dict.fromkeys(image for step in steps for image in step)) or [""]
    for number, image in enumerate(images):
        above = [low + step.get(image, 0) for low, step in zip(below, steps, strict=True)]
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


class _RoleBar(NamedTuple):
    node: str
    role: str
    """A Raft role, or `frozen` or `paused`."""
    term: int
    start: float
    stop: float


def _split_at_pauses(span: RoleSpan, faults: Iterable[FaultSpan], end: float) -> Iterator[_RoleBar]:
    """Yield the parts of a role. A paused manager keeps its role, but doesn't act in it."""
    start, stop = _to_seconds(span.start, end), _to_seconds(span.end, end)
    for fault in faults:
        pause = fault.record
        if isinstance(pause, ProcessPaused) and pause.node == span.node:
            begin = min(max(_to_seconds(fault.start, end), start), stop)
            yield _RoleBar(span.node, span.role, span.term, start, begin)
            start = min(max(_to_seconds(fault.end, end), begin), stop)
            state = "frozen" if pause.machine else "paused"
            yield _RoleBar(span.node, state, span.term, begin, start)
    yield _RoleBar(span.node, span.role, span.term, start, stop)


def plot_raft_roles(
    records: Iterable[TraceRecord], end: float, *, ax: Axes | None = None
) -> Drawing:
    """Plot when each manager was follower, candidate or leader, with faults shaded."""
    history = RunHistory(records)
    spans = [
        part
        for span in sorted(history.roles, key=attrgetter("node"))
        for part in _split_at_pauses(span, history.faults, end)
        if part.start < part.stop
    ]
    nodes = sorted({span.node for span in spans}, reverse=True)
    canvas = Canvas("Raft roles of the managers", ax, height=1.2 + 0.5 * max(len(nodes), 1))
    axes = canvas.axes
    mark_events(canvas, records, end)
    size = canvas.get_font_size(8)
    for span in spans:
        lane = nodes.index(span.node)
        role = span.role.removeprefix("pre")
        start, width = span.start, span.stop - span.start
        axes.barh(
            lane,
            width,
            left=start,
            height=0.6,
            color=ROLES.get(role, PAUSED),
            edgecolor="white",
            linewidth=0.5,
        )
        room = canvas.width * width / end  # in points
        if role not in ROLES and room > 40:
            axes.text(start + width / 2, lane, role, ha="center", va="center", fontsize=size)
        elif role in ROLES and room > 11:
            term = f"term {span.term}" if room > 40 else str(span.term)
            colour = "white" if role == "leader" else "black"
            middle = start + width / 2
            axes.text(middle, lane, term, ha="center", va="center", color=colour, fontsize=size)
    axes.set_yticks(range(len(nodes)), nodes)
    for role, colour in ROLES.items():
        axes.plot([], [], color=colour, linewidth=6, label=role)
    canvas.add_side_legend(axes)
    rows: list[dict[str, Cell]] = [
        {"node": node, "start": start, "end": stop, "role": f"{role}, term {term}"}
        for node, role, term, start, stop in spans
    ]
    return canvas.finish(("node", "start", "end", "role"), rows)


def plot_failed_requests(
    records: Iterable[TraceRecord], end: float, *, ax: Axes | None = None
) -> Drawing:
    """Plot the failed requests per second of each traffic flow, and shade the periods with faults.

    A failed request is counted at the time when it was sent.
    """
    canvas = Canvas("Failed requests", ax)
    axes = canvas.axes
    mark_events(canvas, records, end)
    flows: dict[str, Counter[int]] = {}
    for record in records:
        if isinstance(record, RequestFailed):
            sent = round(record.t - record.duration, 6)
            flows.setdefault(record.flow or record.service, Counter())[int(sent)] += 1
    for number, (flow, counts) in enumerate(sorted(flows.items())):
        seconds = sorted({0, end, *counts, *(second + 1 for second in counts)})
        heights = [counts[int(second)] for second in seconds]
        colour, dash = canvas.choose_line_style(number)
        label = flow.replace("$", r"\$") + f": {counts.total():,}"
        axes.step(seconds, heights, where="post", color=colour, linestyle=dash, label=label)
        axes.fill_between(seconds, heights, step="post", color=colour, alpha=0.15, linewidth=0)
    axes.set_ylabel("failed requests per second, by send time")
    axes.set_ylim(bottom=0)
    axes.locator_params("y", integer=True)
    if flows:
        canvas.add_side_legend(axes)
    rows: list[dict[str, Cell]] = [
        {"flow": flow, "second": second, "failed": count}
        for flow, counts in sorted(flows.items())
        for second, count in sorted(counts.items())
    ]
    return canvas.finish(("flow", "second", "failed"), rows)


def mark_events(canvas: Canvas, records: Iterable[TraceRecord], end: float) -> None:
    """Add a run's time axis to a figure: shade faults, number events, and list them below."""
    from matplotlib import rcParams

    history = RunHistory(records)
    spans = [
        (_to_seconds(fault.start, end), _to_seconds(fault.end, end)) for fault in history.faults
    ]
    marks = build_event_labels(records, history)
    canvas.show_times_until(end or 1)
    for axes in canvas.panels:
        for start, stop in spans:
            axes.axvspan(start, stop, color=FAULT, alpha=0.08, linewidth=0, zorder=0)
        instants = [t for t, _ in marks]
        whole_height = axes.get_xaxis_transform()
        axes.vlines(instants, 0, 1, "0.3", "dotted", linewidth=0.9, transform=whole_height)
    has_waited = any(isinstance(record, SwarmConverged) for record in records)
    origin = "had converged" if has_waited else "was up"
    canvas.panels[-1].set_xlabel(f"seconds since the swarm {origin}")
    if not 0 < len(marks) <= MAX_LISTED:
        return
    # Events that are too close together for separate labels share a label, such as 3–5.
    labels: dict[float, str] = {}
    start = -inf
    first = 0
    for number, (t, _) in enumerate(marks, 1):
        if canvas.width * (t - start) > 28 * end:
            start = t
            first = number
        labels[start] = f"{first}–{number}" if number > first else str(number)
    top = canvas.panels[0].secondary_xaxis("top")
    top.set_xticks(list(labels), list(labels.values()))
    top.tick_params(labelsize=canvas.get_font_size(8) or rcParams["xtick.labelsize"])
    top.spines["top"].set_visible(False)
    key = [f"({number}) {t:.1f} s: {text}" for number, (t, text) in enumerate(marks, 1)]
    if spans:
        key.append("shaded: a fault is in effect")
    if not canvas.is_own_figure:
        canvas.notes += key
        return
    for width in (120, 58, 37, 27):  # Shorten the entries until the caption fits.
        entries = (shorten(entry, width, placeholder="…") for entry in key)
        line = "    ".join(entry.replace(" ", "\N{NO-BREAK SPACE}") for entry in entries)
        if len(lines := wrap(line, 120, break_on_hyphens=False)) <= MAX_CAPTION_LINES:
            break
    text = "\n".join(lines).replace("\N{NO-BREAK SPACE}", " ")
    canvas.figure.supxlabel(text, x=0.01, ha="left", fontsize=8)
    canvas.grow(0.2 + 0.14 * len(lines))


def build_event_labels(
    records: Iterable[TraceRecord], history: RunHistory
) -> list[tuple[float, str]]:
    """Return the time and label of each scenario event.

    Faults and commands that no event caused are included too, such as the faults of a hunt or the
    docker commands of a `Cluster`.
    """
    marks: list[tuple[float, str]] = []
    last_event = -inf
    for record in records:
        match record:
            case EventFired():
                last_event = record.t
                name = f"{record.id}: " if record.id else ""
                marks.append((record.t, truncate_to_one_line(name + record.text)))
            case CallEnded() if _CHANGES.search(record.method) and not record.event:
                began = record.t - record.duration
                if began > last_event + 1e-6:
                    marks.append((began, truncate_to_one_line(record.method)))
    event_times = {t for t, _ in marks}
    marks += [
        (fault.start / SECOND, truncate_to_one_line(describe_fault_span(fault)))
        for fault in history.faults
        if fault.start / SECOND not in event_times
    ]
    return sorted(marks, key=lambda mark: mark[0])


class ExposureSpan(NamedTuple):
    """A time interval in which a node held a secret or config."""

    name: str
    node: str
    start: float
    end: float
    service: str


def find_exposure_spans(records: Iterable[TraceRecord], end: float) -> list[ExposureSpan]:
    """Return the intervals in which nodes held secrets or configs, sorted by name and node."""
    spans = []
    for span in RunHistory(records).secrets:
        record = span.record
        name = f"{record.config} (config)" if isinstance(record, ConfigDelivered) else record.secret
        start = max(record.t, 0.0)
        stop = end if span.end is None else max(span.end / 1e9, 0.0)
        spans.append(ExposureSpan(name, record.node, start, stop, record.service))
    return sorted(spans)


def plot_secret_exposure(
    records: Iterable[TraceRecord], end: float, *, ax: Axes | None = None
) -> Drawing:
    """Plot which nodes held each secret or config over time."""
    spans = find_exposure_spans(records, end)
    lanes = sorted({(span.name, span.node): None for span in spans}, reverse=True)
    names = sorted({span.name: None for span in spans})
    canvas = Canvas("Secrets held by each node", ax, height=1.2 + 0.35 * max(len(lanes), 1))
    axes = canvas.axes
    for span in spans:
        colour = COLOURS[names.index(span.name) % len(COLOURS)]
        lane = lanes.index((span.name, span.node))
        axes.barh(lane, span.end - span.start, left=span.start, height=0.6, color=colour)
    axes.set_yticks(range(len(lanes)), [f"{name} on {node}" for name, node in lanes])
    mark_events(canvas, records, end)
    columns = ("secret", "node", "start", "end", "service")
    rows: list[dict[str, Cell]] = [dict(zip(columns, interval, strict=True)) for interval in spans]
    return canvas.finish(columns, rows)
