"""Plots a swarm's time to converge against workers, replicas, packet loss and heartbeat period.

    python -m tools.convergence_time [--seeds 20] [--out results]

Runs the swarm and the stack of `scenarios/teaching/16-zone-outage.yaml`, varies one parameter at a
time, and writes `convergence-time.{md,png,svg,csv}`.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import nan
from pathlib import Path
from typing import TYPE_CHECKING

from simswarm.files.userfiles import write_file
from simswarm.parallel.executor import create_process_pool
from simswarm.report.phases import Phase, format_phases
from simswarm.report.plots.figure import COLOURS, FAULT, Drawing, new_figure
from simswarm.report.plots.phases import average_phases
from simswarm.report.plots.sample import Sample, format_bound
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.sweeps.job import Cell, Job, run_job
from simswarm.sweeps.phases import list_run_phases
from simswarm.sweeps.sweep import sample
from tools.origin import ROOT, written_by

if TYPE_CHECKING:
    from matplotlib.axes import Axes

NAME = "convergence-time"
SCENARIO = "scenarios/teaching/16-zone-outage.yaml"
LIMIT = 180
"""Seconds after the outage; a longer time to converge is censored."""
CHANGES = {
    "cluster.leader": "m1",  # in zone `a`
    "until": f"{30 + LIMIT + 10}s",  # the outage, the limit, and the stability window
    "events": [
        # `web` allows three replicas per node, and an overlay network has about 250 addresses.
        {"at": "0s", "docker": "service create --detach --name batch --replicas 0 shop/batch:1"},
        {"id": "grow", "at": "1s", "scale": {"web": 9, "batch": 10}},
        {"id": "outage", "at": "30s", "crash": "zone=a"},
        # Heavy loss can take nodes down again. If it outlasted the run, such a run would be
        # undecided, and have no time.
        {
            "id": "noise",
            "at": "30s",
            "link": {"from": "all", "to": "all", "loss": "0%"},
            "for": f"{LIMIT + 9}s",
        },
    ],
    "expect": [{"converged": {"after": "outage", "within": f"{LIMIT}s"}}],
}
"""Replaces the scenario's events and expectations: the zone stays down, and links lose packets."""
SHARES = {"p10": 0.1, "median": 0.5, "p90": 0.9}


@dataclass(frozen=True)
class Point:
    """The parameters of some runs."""

    workers: int = 9
    replicas: int = 10
    """The number of replicas of the service `batch`."""
    loss: int = 0
    """The packet loss in per cent."""
    heartbeat: int = 5
    """The agents' heartbeat period in seconds."""

    def cell(self) -> Cell:
        """Return the settings of a sweep."""
        return Cell(
            (
                ("cluster.workers", str(self.workers)),
                ("events.grow.scale.web", str(self.workers)),
                ("events.grow.scale.batch", str(self.replicas)),
                ("events.noise.link.loss", f"{self.loss}%"),
                ("cluster.dispatcher_heartbeat", f"{self.heartbeat}s"),
            )
        )


@dataclass(frozen=True)
class Panel:
    """A field of `Point` and its values; the other fields keep their defaults."""

    field: str
    title: str
    values: tuple[int, ...]
    scale: str = "linear"

    def points(self) -> list[Point]:
        """Return one point for each value."""
        return [replace(Point(), **{self.field: value}) for value in self.values]


PANELS = (
    Panel("workers", "workers", (3, 9, 30, 99), "log"),
    Panel("replicas", "replicas", (10, 100, 300, 1000), "log"),
    Panel("loss", "packet loss in %", (0, 10, 20, 30, 40, 50)),
    Panel("heartbeat", "heartbeat period in s", (1, 5, 10, 20)),
)
Samples = Mapping[Point, Sample]
Phases = Mapping[Point, Mapping[str, float]]
"""The mean seconds of each phase."""

PAGE = """\
# Convergence time

{origin}.

![Seconds until the swarm has converged, by each of the four parameters]({name}.png)

The swarm and the stack are those of `{scenario}`: three managers
and the workers in three zones. `web` is scaled to as many replicas as there are workers, and a
service `batch` without a network is added. Then zone `a` crashes permanently, with the leader and a
third of the workers, and from that moment every link loses packets. The time runs from the crash
until the expectation `converged` first holds: there is a leader, all tasks run, and every node that
is up is ready. Under heavy loss, the swarm may lose nodes again afterwards.

Each panel varies one parameter. The others stay at {base.workers} workers, {base.replicas} replicas
of `batch`, {base.loss} % loss, and Docker's default of {base.heartbeat} s for the agents' heartbeat
(`--dispatcher-heartbeat`). A run that hasn't converged after {limit} s is censored; so is a
quantile that falls among such runs. Times are simulated seconds. In the mean of each
[phase](../docs/reference/conditions.md#phases), a censored run counts with the time that it waited.

| parameter | value | runs | censored | 10 % | median | 90 % | mean phases |
| --- | ---: | ---: | ---: | ---: | ---: | ---: | --- |
{table}

In the simulator processing takes no time, so the first panel doesn't show the load on a real
manager. Every lost packet costs a retransmission timeout, so the third panel is worse than TCP with
fast retransmission.
"""


def measure(
    points: Sequence[Point], seeds: Sequence[int], run: Callable = map
) -> tuple[Samples, Phases]:
    """Return the convergence times and phases of each point; `run` maps a function over jobs.

    Raises:
        RuntimeError: a run crashed, was undecided, or failed although it converged in time.
    """
    text = format_locked_scenario(load_scenario(ROOT / SCENARIO, CHANGES, runnable=True))
    jobs = [
        Job(text, point.cell(), number, (seed,), ("converged",))
        for number, point in enumerate(points)
        for seed in seeds
    ]
    rows = [row for found in run(run_job, jobs) for row in found]
    for row in rows:
        if row["verdict"] != ("fail" if row.get("converged") is None else "pass"):
            raise RuntimeError(f"{points[row['cell']]}: unexpected result {row}")
    groups = {point: [row for row in rows if points[row["cell"]] == point] for point in points}
    return (
        {point: sample(group, "converged") for point, group in groups.items()},
        {
            point: average_phases(
                list_run_phases(group, "converged"), [phase.key for phase in Phase]
            )
            for point, group in groups.items()
        },
    )


def table(samples: Samples, phases: Phases) -> list[dict]:
    """Return a row for each point of each panel; a quantile that wasn't reached is None."""
    return [
        {"parameter": panel.title, "value": value}
        | {"runs": samples[point].size, "censored": len(samples[point].waited)}
        | {name: samples[point].quantile(share) for name, share in SHARES.items()}
        | {phase.key: phases[point].get(phase.key, 0.0) for phase in Phase}
        for panel in PANELS
        for value, point in zip(panel.values, panel.points(), strict=True)
    ]


def draw(rows: Sequence[dict]) -> Drawing:
    """Draw the rows of `table` as one panel for each parameter."""
    figure, _ = new_figure("", height=3.8)
    figure.clear()
    figure.suptitle("Time to converge after a zone with the leader has crashed", fontsize=11)
    for axes, panel in zip(figure.subplots(1, len(PANELS), sharey=True), PANELS, strict=True):
        _draw_panel(axes, panel, [row for row in rows if row["parameter"] == panel.title])
    figure.axes[0].set_ylabel("simulated seconds")
    entries = figure.axes[0].get_legend_handles_labels()
    figure.legend(*entries, frameon=False, fontsize=9, ncols=3, loc="outside lower center")
    return Drawing(figure, list(rows[0]), rows)


def _draw_panel(axes: Axes, panel: Panel, rows: Sequence[dict]) -> None:
    def seconds(name: str, censored: float) -> list[float]:
        return [censored if row[name] is None else row[name] for row in rows]

    axes.plot(panel.values, seconds("median", nan), "o-", color=COLOURS[0], label="median")
    band = seconds("p10", LIMIT), seconds("p90", LIMIT)
    words = f"10 % to 90 % of {rows[0]['runs']} runs"
    axes.fill_between(panel.values, *band, color=COLOURS[0], alpha=0.2, linewidth=0, label=words)
    censored = {row["value"]: row["censored"] for row in rows if row["censored"]}
    words = f"runs not converged after {LIMIT} s"
    axes.plot(list(censored), [LIMIT] * len(censored), "^", color=FAULT, label=words)
    for value, count in censored.items():
        axes.text(value, LIMIT * 1.04, str(count), color=FAULT, ha="center", fontsize=9)
    axes.set(xscale=panel.scale, xlabel=panel.title, ylim=(0, LIMIT * 1.12))
    axes.set_xticks(panel.values, [str(value) for value in panel.values])
    axes.minorticks_off()
    axes.spines[["top", "right"]].set_visible(False)
    axes.grid(alpha=0.3)


def page(rows: Sequence[dict], origin: str) -> str:
    """Return the rows of `table` as Markdown."""
    lines = []
    for row in rows:
        counts = [str(row[name]) for name in ("parameter", "value", "runs", "censored")]
        times = [
            format_bound(LIMIT) if row[name] is None else f"{row[name]:.1f}" for name in SHARES
        ]
        phases = format_phases({phase.key: row[phase.key] for phase in Phase})
        lines.append(f"| {' | '.join([*counts, *times])} | {phases} |")
    text = "\n".join(lines)
    return PAGE.format(
        origin=origin, name=NAME, scenario=SCENARIO, base=Point(), limit=LIMIT, table=text
    )


def main() -> None:
    """Run all points, and write the figure and its page."""
    parser = argparse.ArgumentParser("python -m tools.convergence_time", description=__doc__)
    parser.add_argument("--seeds", type=int, default=20, help="runs for each point")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    options = parser.parse_args()
    if options.seeds < 1:
        parser.error("--seeds must be at least 1")
    origin = written_by(f"{parser.prog} --seeds {options.seeds}")
    points = list(dict.fromkeys(point for panel in PANELS for point in panel.points()))
    with create_process_pool() as pool:
        rows = table(*measure(points, range(1, options.seeds + 1), pool.map))
    options.out.mkdir(parents=True, exist_ok=True)
    draw(rows).save(options.out / NAME)
    text = page(rows, origin)
    write_file(options.out / f"{NAME}.md", text)
    print(text)


if __name__ == "__main__":
    main()
