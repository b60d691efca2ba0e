"""Plots the phases of convergence times: on one run's time axis, or as a sweep's stacked bars."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from textwrap import fill
from typing import TYPE_CHECKING, Any, NamedTuple

from simswarm.report.phases import Phase
from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import Cell, Drawing
from simswarm.report.plots.sample import Limit, draw_limits, format_bound
from simswarm.report.plots.timeline import mark_events
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from matplotlib.axes import Axes

STYLES = {
    Phase.NO_QUORUM: ("#999999", ""),
    Phase.ELECTION: ("#0072B2", ""),
    Phase.DETECTION: ("#F5C766", ""),
    Phase.PLACEMENT: ("#CC79A7", "xxx"),
    Phase.STOP: ("#D55E00", "\\\\\\"),
    Phase.RESTART_DELAY: ("#2FB68F", "///"),
    Phase.DISPATCH: ("#C49A6C", "//.."),
    Phase.PULL: ("#56B4E9", "..."),
    Phase.START: ("#111111", ""),
    Phase.HEALTH_CHECK: ("#F0E442", "---"),
    Phase.UPDATE_DELAY: ("#B7A6E0", "|||"),
    Phase.UPDATE_MONITOR: ("#A6D8C0", "++"),
    Phase.REGISTRATION: ("#F2B8C6", "oo"),
    Phase.PAUSED: ("#E8E8E8", "xx"),
    Phase.OTHER: ("#FFFFFF", ""),
}
"""The colour and the hatching of each phase. Those without hatching differ in lightness."""
MIN_SECONDS = 0.05
"""A phase with less time in a run would read `0.0 s`, and gets no row."""


class Bar(NamedTuple):
    """The mean seconds of each phase in some runs, including runs that never converged."""

    label: str
    phases: Mapping[str, float]
    runs: int
    unconverged: int


class _PhaseRow(NamedTuple):
    """The periods of one phase of one expectation."""

    label: str
    phase: Phase
    bars: list[tuple[float, float]]
    """The start and the length of each period, in seconds."""


def plot_run_phases(
    expectations: Sequence[Mapping[str, Any]],
    records: Iterable[TraceRecord],
    end: float,
    ax: Axes | None = None,
) -> Drawing:
    """Draw a row for each expectation's phase on the run's time axis, with the events and faults.

    Raises:
        InvalidSpec: The result's expectations have no periods.
    """
    measured = [entry for entry in expectations if entry.get("periods")]
    if not measured and any(entry.get("phases") for entry in expectations):
        raise InvalidSpec(
            "this run was saved without the times of its phases; "
            "run its scenario again with the same seed, and plot the new run"
        )
    if not measured:
        raise InvalidSpec("this run has no phases: no `converged` or `update` measured any time")
    rows = [row for entry in measured for row in _list_rows(entry, is_named=len(measured) > 1)]
    canvas = Canvas("What Swarm waited for", ax, height=1.2 + 0.3 * len(rows))
    mark_events(canvas, records, end)
    for position, row in enumerate(rows):
        canvas.axes.broken_barh(row.bars, (position - 0.35, 0.7), **_get_style(row.phase))
    labels = [row.label for row in rows]
    canvas.axes.set_yticks(range(len(rows)), labels, size=canvas.get_font_size(9))
    canvas.axes.set_ylim(len(rows) - 0.5, -0.5)
    columns = "expectation", "phase", "start", "end"
    data: list[dict[str, Cell]] = [
        dict(zip(columns, (entry["name"], *period), strict=True))
        for entry in measured
        for period in entry["periods"]
    ]
    return canvas.finish(columns, data)


def _list_rows(expectation: Mapping[str, Any], *, is_named: bool) -> list[_PhaseRow]:
    """Return a row for each phase of an expectation, in the order in which they began."""
    periods = expectation["periods"]
    bars: dict[str, list[tuple[float, float]]] = {}
    for key, start, end in periods:
        bars.setdefault(key, []).append((start, end - start))
    totals = {key: sum(length for _, length in bars[key]) for key in bars}
    unfinished = periods[-1][0] if expectation["measured"] is None else None
    prefix = f"{expectation['name']}: " if is_named else ""
    rows = []
    for key in [key for key in totals if totals[key] >= MIN_SECONDS] or totals:
        phase = Phase[key.upper()]
        label = f"{prefix}{phase.label} {totals[key]:.1f} s"
        if key == unfinished:
            label += "\n(unfinished)"
        rows.append(_PhaseRow(label, phase, bars[key]))
    return rows


def _get_style(phase: Phase) -> dict[str, Any]:
    colour, hatch = STYLES[phase]
    return {"facecolor": colour, "hatch": hatch, "edgecolor": "#333333", "lw": 0.5}


def plot_phases(
    title: str,
    unit: str,
    bars: Sequence[Bar],
    limits: Sequence[Limit] = (),
    *,
    notes: Sequence[str] = (),
    ax: Axes | None = None,
) -> Drawing:
    """Draw stacked bars from top to bottom, each with its total."""
    labels = [fill(bar.label, 34, break_long_words=False) for bar in bars]
    lines = max(2, *(len(label.splitlines()) for label in labels))
    canvas = Canvas(title, ax, height=1.1 + 0.22 * lines * len(bars))
    axes = canvas.axes
    positions = range(len(bars))
    longest = max(sum(bar.phases.values()) for bar in bars) or 1.0
    phases = [phase for phase in Phase if any(bar.phases.get(phase.key) for bar in bars)]
    ends = [0.0] * len(bars)
    for phase in phases:
        widths = [bar.phases.get(phase.key, 0.0) for bar in bars]
        if max(widths) >= longest / 500:  # The legend lists only what can be seen.
            axes.barh(positions, widths, 0.65, ends, label=phase.label, **_get_style(phase))
        ends = [end + width for end, width in zip(ends, widths, strict=True)]
    size = canvas.get_font_size(9)
    backdrop = {"color": axes.get_facecolor(), "pad": 0}  # hides the limit's line
    for position, (bar, end) in enumerate(zip(bars, ends, strict=True)):
        total = _format_total(bar, end)
        axes.text(end + longest / 70, position, total, va="center", size=size, bbox=backdrop)
    draw_limits(axes, limits, 2 * longest, is_vertical=True)
    room = 1.5 if any(bar.unconverged for bar in bars) else 1.15
    axes.set_xlim(0, max(room * longest, axes.get_xlim()[1]))
    axes.set_yticks(positions, labels, size=size, parse_math=False)
    axes.set(xlabel=unit, ylim=(len(bars) - 0.5, -0.5))
    canvas.notes += notes
    canvas.add_bottom_legend(columns=5)
    rows: list[dict[str, Any]] = [
        {"label": bar.label, "runs": bar.runs, "never_converged": bar.unconverged}
        | {phase.key: bar.phases.get(phase.key, 0.0) for phase in phases}
        for bar in bars
    ]
    return canvas.finish(list(rows[0]), rows)


def _format_total(bar: Bar, total: float) -> str:
    if bar.unconverged:
        runs = plural(bar.runs, "run")
        return f"{format_bound(total)}: {bar.unconverged} of {runs}\nnever converged"
    return f"{total:.1f} s" if bar.runs else "not measured"
