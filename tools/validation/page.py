"""Formats `results/validation.md`, and draws its plot."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import cycle
from math import nan
from pathlib import Path

from matplotlib.figure import Figure

from simswarm.live.load import OVERLOAD
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.words import join_names, plural
from tools.validation.measurements import Measurement
from tools.validation.plan import FAULT_TIMES, SCENARIOS, SEEDS, get_scenario_file
from tools.validation.scoring import MARGIN, Comparison, compute_accuracy

TEMPLATE = Path(__file__).with_name("page.txt")
MARKERS = "osD^vP<X>"
TICKS = (1, 2, 5, 10, 20, 50, 100)
GROUPS = {
    "Swarm's timers: crashes, freezes and partitions": (
        "leader-crash",
        "worker-crash",
        "worker-freeze",
        "short-partition",
    ),
    "the machine's speed: updates, drains and scaling": (
        "rolling-update",
        "rollback",
        "drain",
        "scale-up",
    ),
}
"""The scenarios, by what sets their times."""


def format_page(comparisons: Sequence[Comparison], runs: Sequence[Measurement], origin: str) -> str:
    """Return the page as Markdown. `origin` is the sentence that names its command and commit."""
    times = [quantity for quantity in comparisons if quantity.unit == "s"]
    counts = [quantity for quantity in comparisons if quantity.unit == "requests"]
    accuracy = compute_accuracy(times)
    groups = {
        name: [time for time in times if time.scenario in scenarios]
        for name, scenarios in GROUPS.items()
    }
    late = [time.scenario for time in times for value in time.real if time.exceeds_margin(value)]
    return TEMPLATE.read_text().format(
        origin=origin,
        times=accuracy,
        group_rows="\n".join(_format_group(name, group) for name, group in groups.items() if group),
        margin=MARGIN,
        within_margin=accuracy.count - len(late),
        beyond_margin=_format_run_counts(late),
        overload=OVERLOAD,
        overloaded=_format_run_counts(run.scenario for run in runs if run.load >= OVERLOAD),
        requests=compute_accuracy(counts),
        time_rows="\n".join(map(_format_comparison, times)),
        request_rows="\n".join(map(_format_comparison, counts)),
        scenario_rows="\n".join(map(_format_scenario, SCENARIOS)),
        run_rows="\n".join(map(_format_run, runs)),
        runs=len(runs),
        scenarios=len(SCENARIOS),
        seeds=SEEDS,
        fault_times=", ".join(FAULT_TIMES),
        engines=" and ".join(sorted({run.engine_version for run in runs} - {""})),
        cpus=runs[0].cpus,
    )


def _format_group(name: str, times: Sequence[Comparison]) -> str:
    accuracy = compute_accuracy(times)
    longer = sum((value or 0) > time.median for time in times for value in time.real)
    inside = f"{accuracy.inside} of {accuracy.count}"
    return _format_row(name, inside, str(longer), f"{accuracy.median_error:.1f} s")


def _format_run_counts(scenarios: Iterable[str]) -> str:
    """Return a phrase such as "2 runs of `drain` and 1 run of `rollback`"."""
    counts = Counter(scenarios).most_common()
    return join_names(
        [f"{plural(count, 'run')} of `{name}`" for name, count in counts] or ["no run"]
    )


def _format_comparison(quantity: Comparison) -> str:
    def number(value: float | None) -> str:
        digits = 2 if quantity.unit == "s" else 0
        return "none" if value is None else f"{value:.{digits}f}"

    accuracy = compute_accuracy([quantity])
    return _format_row(
        quantity.scenario,
        quantity.quantity,
        f"{number(quantity.median)} ({number(quantity.p10)}..{number(quantity.p90)})",
        ", ".join(map(number, quantity.real)),
        number(accuracy.median_error),
        f"{accuracy.inside} of {accuracy.count}",
    )


def _format_scenario(name: str) -> str:
    link = f"[{name}](../tools/validation/scenarios/{name}.yaml)"
    return _format_row(link, load_scenario(get_scenario_file(name)).title)


def _format_run(run: Measurement) -> str:
    overload = ["overloaded"] if run.load >= OVERLOAD else []
    problems = "; ".join([*overload, *run.problems]) or "none"
    return _format_row(run.started, run.scenario, run.fault_time, f"{run.load:.1f}", problems)


def _format_row(*cells: str) -> str:
    return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"


def draw_times(comparisons: Sequence[Comparison]) -> Figure:
    """Plot the predicted against the measured time, with one point for each real value."""
    figure = Figure(figsize=(8.4, 5.2), layout="constrained")
    axes = figure.subplots()
    axes.set(xscale="log", yscale="log", aspect="equal")
    times = [quantity for quantity in comparisons if quantity.unit == "s"]
    for quantity, marker in zip(times, cycle(MARKERS)):
        real = [nan if value is None else value for value in quantity.real]
        label = f"{quantity.scenario}: {quantity.quantity}"
        [points] = axes.plot(real, [quantity.median] * len(real), marker, label=label, alpha=0.8)
        axes.vlines(real, quantity.p10, quantity.p90, color=points.get_color(), alpha=0.35)
    ends = (*axes.get_xlim(), *axes.get_ylim())
    limits = min(ends), max(ends)
    axes.plot(limits, limits, "--", color="grey", linewidth=1, label="exact prediction", zorder=0)
    for axis in (axes.xaxis, axes.yaxis):
        axis.set_ticks(TICKS, [str(tick) for tick in TICKS])
    axes.minorticks_off()
    axes.set(xlim=limits, ylim=limits, xlabel="measured on Docker (s)")
    axes.set_ylabel("predicted (s): median, and 10th to 90th percentile")
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(alpha=0.3)
    figure.legend(loc="outside center right", frameon=False, fontsize=9)
    return figure
