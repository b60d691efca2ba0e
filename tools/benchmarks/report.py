"""Formats benchmark results as JSON, as Markdown and for the terminal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median

from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.words import plural
from tools.benchmarks.cluster import CASES, Case, Figures
from tools.benchmarks.deployment import COMMANDS, Cost

PAIRS = (("idle-5-bare", "idle-5"), ("writes-25-bare", "writes-25"))
"""Cases without invariants, and the same with them."""
DEPLOYMENT_METHOD = (
    "A generated stack has Traefik, and sites with databases and caches, on six nodes. `init` "
    "writes its scenario, which crashes one node at a time; a pass needs five seeds. Each cell has "
    "the elapsed seconds of the whole command on all cores, and its CPU seconds in parentheses. "
    "Only the other benchmarks are pinned to a core."
)


@dataclass
class Report:
    """All results of one run."""

    machine: Mapping[str, str | int]
    rounds: int
    origin: str
    """The command and the commit, from `written_by`."""
    deployments: list[JsonObject] = field(default_factory=list)
    swarms: list[JsonObject] = field(default_factory=list)
    ratios: list[JsonObject] = field(default_factory=list)
    parts: dict[str, JsonObject] = field(default_factory=dict)
    """The results of single components, such as `raft-core`, by name."""

    def add_deployment(self, size: int, rounds: Sequence[Sequence[Cost]]) -> None:
        """Add the median cost of each command for a deployment of `size` services."""
        commands = {
            command.title: {
                "elapsed_seconds": round(median(cost.elapsed for cost in costs), 2),
                "cpu_seconds": round(median(cost.cpu for cost in costs), 2),
            }
            for command, *costs in zip(COMMANDS, *rounds, strict=True)
        }
        self.deployments.append({"services": size, "commands": commands})

    def add_swarm(self, case: Case, figures: Sequence[Figures]) -> None:
        """Add the measurements of a case."""
        self.swarms.append(summary(case, figures))

    def add_pairs(self, taken: Mapping[str, Sequence[Figures]]) -> None:
        """Add the cost of the invariants, if both cases were measured."""
        for bare, watched in PAIRS:
            if bare in taken and watched in taken:
                sides = zip(taken[watched], taken[bare], strict=True)
                value = median(side.cpu / other.cpu for side, other in sides)
                name = f"{watched}: CPU time with invariants, to without"
                self.ratios.append({"name": name, "ratio": round(value, 3)})

    def as_json(self) -> JsonObject:
        """Return the results for `results/benchmarks.json`."""
        return {
            "origin": self.origin,
            "machine": dict(self.machine),
            "rounds": self.rounds,
            "deployments": self.deployments,
            "swarms": self.swarms,
            "ratios": self.ratios,
            "parts": self.parts,
        }

    def as_markdown(self) -> str:
        """Return the results for `results/benchmarks.md` and the terminal."""
        sections = [
            "# Benchmarks",
            f"{self.origin}. {_sentence(self.machine)}",
            f"Times are the median of {plural(self.rounds, 'round')}. The load is the "
            "number of runnable processes at the start: if it is above the number of "
            "cores, all rates are too low. `tools/benchmarks/README.md` describes the cases.",
        ]
        measured = {row["name"] for row in self.swarms}
        if left_out := [f"`{case.name}`" for case in CASES if case.name not in measured]:
            sections += [f"Not measured: {', '.join(left_out)}."]
        if self.deployments:
            sections += ["## A deployment", DEPLOYMENT_METHOD, _deployment_table(self.deployments)]
        if self.swarms:
            sections += ["## Swarms, with digest and invariants on", _swarm_table(self.swarms)]
        if any(row["targets"] for row in self.swarms):
            sections += [_target_table(self.swarms)]
        if self.ratios:
            sections += ["## Ratios within this run", _ratio_table(self.ratios)]
        if "raft-core" in self.parts:
            sections += ["## The Raft core by itself", _part_table(self.parts["raft-core"])]
        return "\n\n".join(sections) + "\n"


def summary(case: Case, figures: Sequence[Figures]) -> JsonObject:
    """Return the medians of one case over its rounds, and compare them with the targets."""
    first = figures[0]
    cpu = median(figure.cpu for figure in figures)
    speed = first.simulated / cpu
    rss = max(figure.rss for figure in figures)
    creation = median(figure.creation_cpu for figure in figures)
    created = first.tasks / creation if creation else None
    row: JsonObject = {
        "name": case.name,
        "title": case.title,
        "simulated_seconds": first.simulated,
        "cpu_seconds": round(cpu, 3),
        "simulated_seconds_per_cpu_second": round(speed, 2),
        "spread": [round(first.simulated / figure.cpu, 2) for figure in figures],
        "events_per_simulated_second": round(first.steps / first.simulated, 2),
        "events_per_cpu_second": round(first.steps / cpu),
        "bare_calls_per_event": round(
            median(figure.bare_calls * figure.cpu / figure.steps for figure in figures), 1
        ),
        "max_rss_mib": round(rss / 2**20),
        "invariant_checks": first.checked,
        "digest": first.digest,
    }
    if first.writes:
        row["writes"] = first.writes
        row["failed_writes"] = first.failed_writes
        row["writes_per_cpu_second"] = round(first.writes / cpu)
    if first.faults:
        row["faults"] = first.faults
    if created is not None:
        row["tasks"] = first.tasks
        row["task_creations_per_cpu_second"] = round(created)
    row["targets"] = [
        {"name": name, "value": round(value, 2), "target": limit, "reached": reached}
        for name, value, limit, reached in _targets(case, cpu, speed, rss, created)
    ]
    return row


def _targets(
    case: Case, cpu: float, speed: float, rss: int, created: float | None
) -> list[tuple[str, float, float, bool]]:
    found = []
    if case.target is not None:
        name = "simulated seconds per CPU second, at least"
        found.append((name, speed, case.target, speed >= case.target))
    if case.cpu_limit is not None:
        found.append(("CPU seconds, at most", cpu, case.cpu_limit, cpu <= case.cpu_limit))
    if case.memory_limit is not None:
        limit = case.memory_limit / 2**20
        found.append(("MiB of memory, at most", rss / 2**20, limit, rss <= case.memory_limit))
    if case.creations is not None and created is not None:
        name = "task creations per CPU second, at least"
        found.append((name, created, case.creations, created >= case.creations))
    return found


# ── tables ───────────────────────────────────────────────────────────────────────────────────


def _sentence(machine: Mapping[str, str | int]) -> str:
    details = "; ".join(f"{name} {value}" for name, value in machine.items())
    return f"{details[:1].upper()}{details[1:]}."


def _round_figure(value: float) -> str:
    """Format a measurement with two significant digits, because the rounds differ by more."""
    return f"{float(f'{value:.2g}'):,g}"


def _format_speed(row: JsonObject) -> str:
    """Return the median of the simulated seconds per CPU second, and the range of the rounds."""
    lowest, highest = _round_figure(min(row["spread"])), _round_figure(max(row["spread"]))
    return f"{_round_figure(row['simulated_seconds_per_cpu_second'])} ({lowest} to {highest})"


def _deployment_table(rows: Sequence[JsonObject]) -> str:
    head = ("services", *(command.title for command in COMMANDS))
    cell = "{elapsed_seconds:.1f} ({cpu_seconds:.1f})"
    return _table(
        head,
        [(str(row["services"]), *map(cell.format_map, row["commands"].values())) for row in rows],
    )


def _swarm_table(rows: Sequence[JsonObject]) -> str:
    head = (
        "swarm",
        "simulated s per CPU s",
        "events per simulated s",
        "µs per event",
        "plain calls per event",
        "writes per CPU s",
        "MiB",
    )
    return _table(
        head,
        [
            (
                row["title"],
                _format_speed(row),
                f"{row['events_per_simulated_second']:,.1f}",
                f"{1e6 / row['events_per_cpu_second']:.1f}",
                f"{row['bare_calls_per_event']:.0f}",
                f"{row['writes_per_cpu_second']:,}" if "writes" in row else "",
                str(row["max_rss_mib"]),
            )
            for row in rows
        ],
    )


def _target_table(rows: Sequence[JsonObject]) -> str:
    head = ("swarm", "target", "limit", "measured", "")
    return _table(
        head,
        [
            (
                row["title"],
                target["name"],
                f"{target['target']:,g}",
                _round_figure(target["value"]),
                "reached" if target["reached"] else "**falls short**",
            )
            for row in rows
            for target in row["targets"]
        ],
    )


def _ratio_table(ratios: Sequence[JsonObject]) -> str:
    rows = [(ratio["name"], f"{ratio['ratio']:.2f}") for ratio in ratios]
    return _table(("ratio", "measured"), rows)


def _part_table(result: JsonObject) -> str:
    return _table(("figure", "value"), [(key, str(value)) for key, value in result.items()])


def _table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---" if place == 0 else "---:" for place in range(len(head))], *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)
