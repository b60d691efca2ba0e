"""Plots the phases of convergence times as stacked bars."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from textwrap import fill
from typing import TYPE_CHECKING, Any, NamedTuple

from simswarm.report.phases import Phase
from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import Drawing
from simswarm.report.plots.sample import Limit, draw_limits, format_bound
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from matplotlib.axes import Axes

STYLES = {
    Phase.NO_QUORUM: ("#777777", "xx"),
    Phase.ELECTION: ("#0072B2", ""),
    Phase.DETECTION: ("#F5C766", ""),
    Phase.PLACEMENT: ("#CC79A7", "xxx"),
    Phase.STOP: ("#D55E00", "\\\\\\"),
    Phase.RESTART_DELAY: ("#2FB68F", "///"),
    Phase.DISPATCH: ("#8C6D31", "**"),
    Phase.PULL: ("#56B4E9", "..."),
    Phase.START: ("#111111", ""),
    Phase.HEALTH_CHECK: ("#F0E442", "---"),
    Phase.UPDATE_DELAY: ("#B7A6E0", "|||"),
    Phase.UPDATE_MONITOR: ("#A6D8C0", "++"),
    Phase.REGISTRATION: ("#F2B8C6", "oo"),
    Phase.PAUSED: ("#DDDDDD", "||"),
    Phase.OTHER: ("#FFFFFF", ""),
}
"""The colour and the hatching of each phase. Those without hatching differ in lightness."""


class Bar(NamedTuple):
    """The mean seconds of each phase in some runs, including runs that never converged."""

    label: str
    phases: Mapping[str, float]
    runs: int
    unconverged: int


def plot_run_phases(expectations: Iterable[Mapping[str, Any]], ax: Axes | None = None) -> Drawing:
    """Draw a bar for each expectation of a result that has phases; raise InvalidSpec if none."""
    bars = [
        Bar(entry["name"], entry["phases"], 1, int(entry["measured"] is None))
        for entry in expectations
        if entry.get("phases")
    ]
    if not bars:
        raise InvalidSpec("this run has no phases: no `converged` or `update` measured any time")
    return plot_phases("Phases", "seconds", bars, ax=ax)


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
        colour, hatch = STYLES[phase]
        if max(widths) >= longest / 500:  # The legend lists only what can be seen.
            style: Any = {"color": colour, "hatch": hatch, "edgecolor": "#333333", "lw": 0.5}
            axes.barh(positions, widths, 0.65, ends, label=phase.label, **style)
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
