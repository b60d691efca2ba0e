"""Compares long sequences of faults on real swarms with their simulations, step by step.

    python -m tools.fidelity --only sequences
    python -m tools.sequences BUNDLE > tests/data/sequences/NAME.csv

`tests/data/sequences` has a scenario for each sequence, and a table with the facts of one real run.
The second command makes such a table from the bundle of `simswarm live run --swarm docker`.
"""

from __future__ import annotations

import argparse
import csv
import sys
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from pathlib import Path

import simswarm
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.committed import NodeStateChanged, NodeStateName
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.faults import NetworkHealed, ProcessCrashed, ProcessRestarted
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired

Facts = Mapping[str, float | None]
"""The facts of one step, by their columns in a recording. None: it didn't happen in that step."""

RECORDINGS = Path(__file__).resolve().parents[1] / "tests/data/sequences"
MAX_SEEDS = 20
BOOT_SECONDS = 1
TOLERANCE_SECONDS = 1
"""The tick of Raft, which also covers the delay with which a live run injects a fault."""
RECORDED_WITH_ARP = ("sequence",)
"""The other sequences ran on the hosts of `live run`, whose ARP entries are permanent."""
LAN_WITHOUT_ARP = {"profile": "wan", "latency": {"p50": "250us", "p99": "1ms"}, "loss": "0%"}
"""The routed links of the profile `wan`, with the latency and loss of `lan`."""
TITLES = {
    "elections": "elections",
    "leader_s": "new leader",
    "leaderless_s": "no leader",
    "down_s": "Down",
    "ready_s": "Ready",
    "others_down": "others Down",
}
"""The compared columns of a recording, with their titles on the page."""
HEAD = """\
## Sequences

**{different} of {compared} facts differ.**

Each sequence in `tests/data/sequences` ran once on a real swarm, on a busy machine: `sequence` on
Engine 20.10.24, and the others on 28.5.2 with permanent ARP entries. It is simulated with the real
lengths of its outages and, because it is long, with only {seeds} seeds. A cell has the recorded
value, and the simulated range in parentheses; a dash means that it didn't happen before the next
step. Times are in seconds. *No leader* is the time in which no manager had that role. *Ready*
counts from the end of the node's outage, and the other times from the step.

A fact **differs** if no seed has the recorded count, or if the recorded time is more than
{tolerance} s outside the simulated range. With so few seeds, some facts differ by chance.
"""


@dataclass(frozen=True)
class Step:
    """A recorded event or its end, with the facts up to the next step."""

    at: float
    title: str
    back_s: float
    """The seconds from the step until the node's engine started or its partition healed, or 0."""
    facts: Facts


# ── facts of a run ───────────────────────────────────────────────────────────────────────────


def extract_facts(trace: Sequence[TraceRecord], start: float, end: float) -> Facts:
    """Return the facts of a real or simulated run between two times, in seconds."""
    history = [record for record in trace if record.t < end]
    node = _find_last_target(history)
    back = _find_end_of_outage(history, start)
    elections = [record.t for record in history if record.t >= start and _is_election(record)]
    states = [record for record in history if isinstance(record, NodeStateChanged)]
    own_states = [record for record in states if record.subject == node]
    downs = [record for record in states if record.t >= start and record.to == "down"]
    return {
        "back_s": back - start,
        "elections": len(elections),
        "leader_s": elections[0] - start if elections else None,
        "leaderless_s": _measure_time_without_leader(history, start, end),
        "down_s": _measure_time_to_state(own_states, "down", start),
        "ready_s": _measure_time_to_state(own_states, "ready", back),
        "others_down": len({record.subject for record in downs} - {node}),
    }


def _find_last_target(history: Sequence[TraceRecord]) -> str | None:
    """Return the last node that an event targeted. A partition lists the cut-off node first."""
    for record in reversed(history):
        if isinstance(record, EventFired) and record.targets:
            return record.targets[0]
    return None


def _find_end_of_outage(history: Sequence[TraceRecord], start: float) -> float:
    """Return the time at which a node returned in a step, or else the step's start."""
    records = [record for record in history if record.t >= start]
    for record in records:
        if isinstance(record, NetworkHealed):
            return record.t
        if isinstance(record, ProcessRestarted):
            # A real manager starts Raft up to seconds after its dockerd, a simulated one at once.
            roles = (role for role in records if isinstance(role, RaftRoleChanged))
            return next((role.t for role in roles if role.node == record.node), record.t)
    return start


def _is_election(record: TraceRecord) -> bool:
    return isinstance(record, RaftRoleChanged) and record.role == "leader"


def _measure_time_to_state(
    states: Sequence[NodeStateChanged], state: NodeStateName, since: float
) -> float | None:
    """Return the seconds until a node enters a state; None if it is in it, or never enters it."""
    changes = [record for record in states if record.t >= since]
    if changes and changes[0].previous == state:
        return None
    return next((record.t - since for record in changes if record.to == state), None)


def _measure_time_without_leader(history: Sequence[TraceRecord], start: float, end: float) -> float:
    leader = None
    lost_at = start
    seconds = 0.0
    for record in history:
        now = max(start, record.t)
        if _is_election(record):
            if leader is None:
                seconds += now - lost_at
            leader = record.node
        elif record.node == leader and isinstance(record, RaftRoleChanged | ProcessCrashed):
            leader = None
            lost_at = now
    if leader is None:
        seconds += end - lost_at
    return seconds


# ── recordings ───────────────────────────────────────────────────────────────────────────────


def list_steps(scenario: Scenario) -> Iterator[tuple[float, str]]:
    """Yield the time and title of each event of a scenario, and of each event's end."""
    for event in scenario.events:
        assert event.at is not None, "each event of a sequence has a fixed time"
        yield event.at / SECOND, event.verb
        if event.undo_after is not None:
            title = f"{event.verb} ends after {event.undo_after / SECOND:g} s"
            yield (event.at + event.undo_after) / SECOND, title


def main() -> None:
    """Print the facts of a run's bundle as CSV."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bundle", type=Path)
    bundle = Bundle(parser.parse_args().bundle)
    scenario = load_locked(bundle.lock)
    trace = list(bundle.trace())
    until = round(bundle.result["simulated_seconds"])
    steps = [step for step in sorted(list_steps(scenario)) if step[0] < until]
    writer = csv.DictWriter(sys.stdout, ["at", "step", "back_s", *TITLES], lineterminator="\n")
    writer.writeheader()
    for (start, title), (end, _) in pairwise([*steps, (until, "end")]):
        facts = extract_facts(trace, start, end)
        cells = {column: round(value, 1) for column, value in facts.items() if value is not None}
        writer.writerow({"at": start, "step": title, **cells})
    writer.writerow({"at": until, "step": "end"})


def read_steps(name: str) -> list[Step]:
    """Return the steps of a recording. The last step only marks the end."""
    with (RECORDINGS / f"{name}.csv").open(newline="") as file:
        return [_parse_step(row) for row in csv.DictReader(file)]


def _parse_step(row: Mapping[str, str]) -> Step:
    facts = {name: float(text) if text else None for name, text in row.items() if name in TITLES}
    return Step(float(row["at"]), row["step"], float(row["back_s"] or 0), facts)


# ── comparison ───────────────────────────────────────────────────────────────────────────────


def build_outage_settings(scenario: Scenario, steps: Sequence[Step]) -> dict[str, object]:
    """Return the settings with which each outage ends at its recorded time."""
    settings: dict[str, object] = {"cluster.node.boot": f"{BOOT_SECONDS}s"}
    for index, event in enumerate(scenario.events):
        if event.at is None or event.undo_after is None:
            continue
        planned_end = (event.at + event.undo_after) / SECOND
        ending = next(step for step in reversed(steps) if step.at <= planned_end)
        seconds = ending.at + ending.back_s - event.at / SECOND
        if event.crash is not None and event.crash.stops_machine:
            seconds -= BOOT_SECONDS
        settings[f"events[{index}].for"] = f"{seconds:.1f}s"
    return settings


def simulate_steps(name: str, seed: int) -> list[Facts]:
    """Simulate a sequence under the conditions of its recording; return the facts of each step."""
    path = RECORDINGS / f"{name}.yaml"
    steps = read_steps(name)
    settings = build_outage_settings(simswarm.load_scenario(path), steps)
    if name not in RECORDED_WITH_ARP:
        settings["cluster.network"] = LAN_WITHOUT_ARP
    trace = simswarm.run(path, seed, settings).trace
    return [extract_facts(trace, step.at, following.at) for step, following in pairwise(steps)]


def is_reproduced(column: str, recorded: float | None, simulated: Sequence[float | None]) -> bool:
    """Return True if a recorded time is in the simulated range, or another fact is in some run."""
    times = [value for value in simulated if value is not None]
    if recorded is None or not times or not column.endswith("_s"):
        return recorded in simulated
    return min(times) - TOLERANCE_SECONDS <= recorded <= max(times) + TOLERANCE_SECONDS


def format_section(seeds: int, pool: Executor) -> list[str]:
    """Simulate each recorded sequence, and return the lines of the comparison."""
    seeds = min(seeds, MAX_SEEDS)
    sections: list[str] = []
    verdicts: list[bool] = []
    for name in sorted(path.stem for path in RECORDINGS.glob("*.csv")):
        runs = list(pool.map(partial(simulate_steps, name), range(1, seeds + 1)))
        table, agreements = compare_steps(read_steps(name)[:-1], runs)
        score = f"{agreements.count(False)} of {len(agreements)} facts differ."
        sections += [f"### {name}", "", score, "", *table, ""]
        verdicts += agreements
    head = HEAD.format(
        different=verdicts.count(False),
        compared=len(verdicts),
        seeds=seeds,
        tolerance=TOLERANCE_SECONDS,
    )
    return [head, *sections]


def compare_steps(
    steps: Sequence[Step], runs: Sequence[Sequence[Facts]]
) -> tuple[list[str], list[bool]]:
    """Return a table with a row for each step, and whether each fact in it is reproduced."""
    titles = ["step", "seeds with an election", *(TITLES[column] for column in steps[0].facts)]
    rows = [titles, ["---"] * len(titles)]
    verdicts = []
    for index, step in enumerate(steps):
        with_election = sum(bool(run[index]["elections"]) for run in runs)
        cells = [f"{step.at:g} s: {step.title}", str(with_election)]
        for column, recorded in step.facts.items():
            simulated = [run[index][column] for run in runs]
            if all(value is None for value in (recorded, *simulated)):
                cells.append("")
                continue
            is_same = is_reproduced(column, recorded, simulated)
            verdicts.append(is_same)
            cell = f"{_format_range([recorded])} ({_format_range(simulated)})"
            cells.append(cell if is_same else f"**{cell}**")
        rows.append(cells)
    return [f"| {' | '.join(cells)} |" for cells in rows], verdicts


def _format_range(values: Sequence[float | None]) -> str:
    numbers = [round(value, 1) for value in values if value is not None]
    if not numbers:
        return "–"
    text = " to ".join(f"{number:g}" for number in sorted({min(numbers), max(numbers)}))
    return f"{text}, or –" if None in values else text


if __name__ == "__main__":
    main()
