"""Plots how gossip propagates task entries, and which entries are stale or missing on each node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import accumulate
from typing import TYPE_CHECKING

from simswarm.report.facts.knowledge import ListedTask, Periods, Status, TaskListings
from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import COLOURS, Cell, Drawing, get_line_style
from simswarm.report.plots.timeline import mark_events
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.trace.record import TraceRecord

if TYPE_CHECKING:
    from matplotlib.axes import Axes

MARKS: dict[Status, tuple[str, str, str]] = {
    "listed": (COLOURS[0], "o", "listed"),
    "stale": (COLOURS[1], "X", "stale: the task's container has exited"),
    "missing": (COLOURS[2], "^", "missing, although the task's node lists it"),
}
"""The colour, marker and legend label for each status of an entry."""
MAX_LABELS = 40


def plot_propagation(
    records: Iterable[TraceRecord], end: float, at: float | None = None, *, ax: Axes | None = None
) -> Drawing:
    """Plot the propagation of the first change at or after `at`, with all other changes in grey.

    Raises:
        InvalidSpec: The run has no gossip, or no change at or after that time.
    """
    listings = _read_task_listings(records)
    changes = [
        (t, task, _find_change_arrival_times(listings, task, t))
        for task in listings.tasks.values()
        for t in task.listed[task.node].changes
    ]
    changes = sorted((change for change in changes if change[2]), key=lambda change: change[0])
    chosen = next((change for change in changes if change[0] >= (at or 0.0)), None)
    if chosen is None:
        raise InvalidSpec(
            f"nothing to plot: no change at or after {at or 0:g} s reached another node"
        )
    began, task, arrivals = chosen
    verb = "starts" if task.listed[task.node].covers(began) else "stops"
    title = f"{_format_task_label(task)} {verb} at {began:.1f} s: spread on network {task.network}"
    canvas = Canvas(title, ax)
    canvas.notes.append(title)
    axes = canvas.axes
    size = canvas.get_font_size(8)
    for change in changes:
        delays = [0.0, *(delay for delay, _ in change[2])]
        (line,) = axes.step(delays, range(len(delays)), where="post", color="0.85", linewidth=0.8)
        if change is chosen:
            line.set(color=COLOURS[0], linewidth=2, marker="o", zorder=3)
    if len(arrivals) <= MAX_LABELS:
        for count, (delay, node) in enumerate(arrivals, 1):
            axes.annotate(node, (delay, count), (6, -10), textcoords="offset points", fontsize=size)
    canvas.show_times_until(max(0.5, 1.2 * arrivals[-1][0]))
    axes.locator_params(axis="y", integer=True)
    axes.set_xlabel("seconds since the change (grey: the run's other changes)")
    axes.set_ylabel("other nodes that have received the change")
    rows: list[dict[str, Cell]] = [{"node": node, "seconds": delay} for delay, node in arrivals]
    return canvas.finish(("node", "seconds"), rows)


def _find_change_arrival_times(
    listings: TaskListings, task: ListedTask, began: float
) -> list[tuple[float, str]]:
    """Return (delay in seconds, node) for each node that received a change, fastest first."""
    is_start = task.listed[task.node].covers(began)
    arrivals = []
    for node, attached in listings.attached[task.network].items():
        listed = task.listed.get(node, Periods())
        t = next((t for t in (listed.starts if is_start else listed.ends) if t >= began), None)
        if t is not None and node != task.node and attached.covers(began) and attached.covers(t):
            arrivals.append((round(t - began, 6), node))
    return sorted(arrivals)


def plot_node_views(
    records: Iterable[TraceRecord], end: float, at: float | None = None, *, ax: Axes | None = None
) -> Drawing:
    """Plot which tasks each node has in its tables at time `at`, by default the end of the run.

    Raises:
        InvalidSpec: The run has no gossip.
    """
    listings = _read_task_listings(records)
    t = end if at is None else at
    attached = {node: None for nodes in listings.attached.values() for node in nodes}
    nodes = sorted(attached, key=lambda node: (node.rstrip("0123456789"), len(node), node))
    tasks = [
        task
        for task in sorted(listings.tasks.values(), key=lambda task: (task.network, task.name))
        if any(listed.covers(t) for listed in task.listed.values())
    ]
    height = 1.6 + 0.3 * min(len(tasks), MAX_LABELS)
    title = f"Tasks in each node's tables at {t:g} s"
    canvas = Canvas(title, ax, height=height)
    canvas.notes.append(title)
    axes = canvas.axes
    cells = [
        (x, y, status)
        for y, task in enumerate(tasks)
        for x, node in enumerate(nodes)
        if (status := listings.get_entry_status(task, node, t))
    ]
    x_step = int(22 * len(nodes) / canvas.width) + 1
    y_step = len(tasks) // MAX_LABELS + 1
    for wanted, (colour, marker, label) in MARKS.items():
        xs = [x for x, _, status in cells if status == wanted]
        ys = [y for _, y, status in cells if status == wanted]
        axes.scatter(xs, ys, 70 / max(x_step, y_step), colour, marker=marker, label=label)
    axes.set_xticks(range(0, len(nodes), x_step), nodes[::x_step])
    labels = [f"{_format_task_label(task)} ({task.network})" for task in tasks]
    axes.set_yticks(range(0, len(tasks), y_step), labels[::y_step])
    axes.set_xlim(-0.5, len(nodes) - 0.5)
    axes.set_ylim(max(len(tasks), 1) - 0.5, -0.5)
    if canvas.is_own_figure:
        canvas.figure.legend(frameon=False, fontsize=9, ncols=3, loc="outside lower center")
    rows: list[dict[str, Cell]] = [
        {"network": tasks[y].network, "task": tasks[y].name, "node": nodes[x], "status": status}
        for x, y, status in cells
    ]
    return canvas.finish(("network", "task", "node", "status"), rows)


def plot_stale_entries(
    records: Iterable[TraceRecord], end: float, *, ax: Axes | None = None
) -> Drawing:
    """Plot the number of stale and missing entries of all nodes, with faults shaded.

    Raises:
        InvalidSpec: the run has no gossip.
    """
    listings = _read_task_listings(records)
    deltas: Counter[tuple[Status | None, float]] = Counter()
    for task in listings.tasks.values():
        for node in listings.attached[task.network]:
            status = None
            for t in listings.find_change_times(task, node):
                shown = max(t, 0.0)  # The plot begins with the sum of all that came before.
                deltas[status, shown] -= 1
                status = listings.get_entry_status(task, node, t)
                deltas[status, shown] += 1
    canvas = Canvas("Stale and missing entries in the nodes' tables", ax)
    axes = canvas.axes
    rows: list[dict[str, Cell]] = []
    wrong: tuple[Status, ...] = ("stale", "missing")
    for number, plotted_status in enumerate(wrong):
        times = sorted(t for (kind, t), delta in deltas.items() if kind == plotted_status and delta)
        counts = list(accumulate((deltas[plotted_status, t] for t in times), initial=0))
        (colour, _, label) = MARKS[plotted_status]
        (_, dash) = get_line_style(number)
        axes.step([0, *times, end], [0, *counts], color=colour, linestyle=dash, label=label)
        steps = zip([0.0, *times], counts, strict=True)
        rows += [{"status": plotted_status, "seconds": t, "entries": count} for t, count in steps]
    axes.locator_params(axis="y", integer=True)
    axes.set_ylabel("entries, summed over all nodes")
    canvas.add_side_legend(axes)
    mark_events(canvas, records, end)
    return canvas.finish(("status", "seconds", "entries"), rows)


def _read_task_listings(records: Iterable[TraceRecord]) -> TaskListings:
    listings = TaskListings(records)
    if not listings.attached:
        raise InvalidSpec("this run has no gossip records; rerun it with cluster.gossip enabled")
    if not listings.tasks:
        raise InvalidSpec(
            "nothing to plot: no task was attached to an overlay network or published a port"
        )
    return listings


def _format_task_label(task: ListedTask) -> str:
    """Return `web.3 on w1`, or `web on w1` for a task without a slot."""
    slot = task.name.removeprefix(f"{task.service}.").partition(".")[0]
    name = f"{task.service}.{slot}" if slot.isdigit() else task.service
    return f"{name} on {task.node}"
