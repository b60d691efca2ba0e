"""Plots gossip: the spread of one change, all views at one time, wrong entries."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from itertools import accumulate

from simswarm.report.figure import COLOURS, Cell, Drawing, line_style, new_figure
from simswarm.report.knowledge import Knowledge, ListedTask, Periods, Record, Status
from simswarm.report.timeline import mark_events
from simswarm.swarm.base.errors import InvalidSpec

MARKS: dict[Status, tuple[str, str, str]] = {
    "listed": (COLOURS[0], "o", "listed"),
    "stale": (COLOURS[1], "X", "stale: its container has ended"),
    "missing": (COLOURS[2], "^", "missing: its own node lists it"),
}
"""Colour, marker and legend."""
MOST_LABELS = 40


def spread(records: Iterable[Record], end: float, at: float | None = None) -> Drawing:
    """Plot how the first change from `at` on reached the nodes, in front of all other changes.

    Raises:
        InvalidSpec: the run has no gossip, or no change from that time on.
    """
    knowledge = _knowledge(records)
    changes = [
        (t, task, _arrivals(knowledge, task, t))
        for task in knowledge.tasks.values()
        for t in task.listed[task.node].changes
    ]
    changes = sorted((change for change in changes if change[2]), key=lambda change: change[0])
    chosen = next((change for change in changes if change[0] >= (at or 0.0)), None)
    if chosen is None:
        raise InvalidSpec(f"no change reaches another node from {at or 0:g} s on")
    began, task, arrivals = chosen
    verb = "starts" if task.listed[task.node].covers(began) else "stops"
    figure, axes = new_figure(
        f"{_label(task)} {verb} at {began:.1f} s: spread on network {task.network}"
    )
    for change in changes:
        delays = [0.0, *(delay for delay, _ in change[2])]
        (line,) = axes.step(delays, range(len(delays)), where="post", color="0.85", linewidth=0.8)
        if change is chosen:
            line.set(color=COLOURS[0], linewidth=2, marker="o", zorder=3)
    if len(arrivals) <= MOST_LABELS:
        for count, (delay, node) in enumerate(arrivals, 1):
            axes.annotate(node, (delay, count), (6, -10), textcoords="offset points", fontsize=8)
    axes.set_xlim(0, max(0.5, 1.2 * arrivals[-1][0]))
    axes.locator_params(axis="y", integer=True)
    axes.set_xlabel("seconds since the change (grey: the run's other changes)")
    axes.set_ylabel("other nodes that know it")
    rows: list[dict[str, Cell]] = [{"node": node, "seconds": delay} for delay, node in arrivals]
    return Drawing(figure, ("node", "seconds"), rows)


def _arrivals(knowledge: Knowledge, task: ListedTask, began: float) -> list[tuple[float, str]]:
    """Return the delay of a change on each other node that was on the network, shortest first."""
    is_start = task.listed[task.node].covers(began)
    arrivals = []
    for node, attached in knowledge.attached[task.network].items():
        listed = task.listed.get(node, Periods())
        t = next((t for t in (listed.starts if is_start else listed.ends) if t >= began), None)
        if t is not None and node != task.node and attached.covers(began) and attached.covers(t):
            arrivals.append((round(t - began, 6), node))
    return sorted(arrivals)


def views(records: Iterable[Record], end: float, at: float | None = None) -> Drawing:
    """Plot which node lists which task at one time, by default at the end.

    Raises:
        InvalidSpec: the run has no gossip.
    """
    knowledge, t = _knowledge(records), end if at is None else at
    attached = {node: None for nodes in knowledge.attached.values() for node in nodes}
    nodes = sorted(attached, key=lambda node: (node.rstrip("0123456789"), len(node), node))
    tasks = [
        task
        for task in sorted(knowledge.tasks.values(), key=lambda task: (task.network, task.name))
        if any(listed.covers(t) for listed in task.listed.values())
    ]
    height = 1.6 + 0.3 * min(len(tasks), MOST_LABELS)
    figure, axes = new_figure(f"Tasks in each node's tables at {t:g} s", height=height)
    cells = [
        (x, y, status)
        for y, task in enumerate(tasks)
        for x, node in enumerate(nodes)
        if (status := knowledge.status(task, node, t))
    ]
    x_step, y_step = len(nodes) // 20 + 1, len(tasks) // MOST_LABELS + 1
    for wanted, (colour, marker, label) in MARKS.items():
        xs = [x for x, _, status in cells if status == wanted]
        ys = [y for _, y, status in cells if status == wanted]
        axes.scatter(xs, ys, 70 / max(x_step, y_step), colour, marker=marker, label=label)
    axes.set_xticks(range(0, len(nodes), x_step), nodes[::x_step])
    labels = [f"{_label(task)} ({task.network})" for task in tasks]
    axes.set_yticks(range(0, len(tasks), y_step), labels[::y_step])
    axes.set_xlim(-0.5, len(nodes) - 0.5)
    axes.set_ylim(max(len(tasks), 1) - 0.5, -0.5)
    figure.legend(frameon=False, fontsize=9, ncols=3, loc="outside lower center")
    rows: list[dict[str, Cell]] = [
        {"network": tasks[y].network, "task": tasks[y].name, "node": nodes[x], "status": status}
        for x, y, status in cells
    ]
    return Drawing(figure, ("network", "task", "node", "status"), rows)


def stale_entries(records: Iterable[Record], end: float) -> Drawing:
    """Plot the number of stale and missing entries of all nodes, with faults shaded.

    Raises:
        InvalidSpec: the run has no gossip.
    """
    knowledge = _knowledge(records)
    turns: Counter[tuple[Status | None, float]] = Counter()
    for task in knowledge.tasks.values():
        for node in knowledge.attached[task.network]:
            status = None
            for t in knowledge.changes(task, node):
                shown = max(t, 0.0)  # The plot begins with the sum of all that came before.
                turns[status, shown] -= 1
                status = knowledge.status(task, node, t)
                turns[status, shown] += 1
    figure, axes = new_figure("Wrong entries in the nodes' tables")
    rows: list[dict[str, Cell]] = []
    wrong: tuple[Status, ...] = ("stale", "missing")
    for number, wanted in enumerate(wrong):
        times = sorted(t for (kind, t), turn in turns.items() if kind == wanted and turn)
        counts = list(accumulate((turns[wanted, t] for t in times), initial=0))
        (colour, _, label), (_, dash) = MARKS[wanted], line_style(number)
        axes.step([0, *times, end], [0, *counts], color=colour, linestyle=dash, label=label)
        steps = zip([0.0, *times], counts, strict=True)
        rows += [{"status": wanted, "seconds": t, "entries": count} for t, count in steps]
    axes.locator_params(axis="y", integer=True)
    axes.set_ylabel("entries, summed over all nodes")
    axes.legend(frameon=False, fontsize=9)
    mark_events(figure, records, end)
    return Drawing(figure, ("status", "seconds", "entries"), rows)


def _knowledge(records: Iterable[Record]) -> Knowledge:
    knowledge = Knowledge(records)
    if not knowledge.attached:
        raise InvalidSpec("this run has no gossip; run it again with cluster.gossip on")
    if not knowledge.tasks:
        raise InvalidSpec("no task of this run was on an overlay network or published a port")
    return knowledge


def _label(task: ListedTask) -> str:
    """Return `web.3 on w1`, or `web on w1` for a task without a slot."""
    slot = task.name.removeprefix(f"{task.service}.").partition(".")[0]
    name = f"{task.service}.{slot}" if slot.isdigit() else task.service
    return f"{name} on {task.node}"
