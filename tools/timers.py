"""Compares the distributions of Swarm's timers over 200 seeds with their theoretical rules.

    python -m tools.timers [--seeds 200] [--out DIR]

Each rule is written below in a few lines, without simswarm's code: the random numbers that it
draws, and the result. Its distribution is that of an even grid over these numbers. The command
writes `timers.md` and `timers.json`: for each rule its quantiles, those of the runs with 95 %
intervals, and the Kolmogorov-Smirnov test.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass
from functools import partial
from itertools import product
from pathlib import Path

import numpy as np

from simswarm.parallel.executor import create_process_pool
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.trace.committed import NodeStateChanged, TaskStateChanged, TaskStateName
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord
from tools.origin import REPORTS, written_by

SHARES = (0.05, 0.25, 0.5, 0.75, 0.95)
SUSPICIOUS = 0.001
"""With a smaller p-value, the runs don't follow the rule."""
EXACT = 0.02
"""Maximum delay in seconds of a timer without randomness, for commits and messages."""
GRID = 40
CHUNK = 20
GOLDEN = 0.6180339887498949

Reader = Callable[[Sequence[TraceRecord], float], Iterator[float]]


# ── the rules ────────────────────────────────────────────────────────────────────────────────


def _grid(count: int = GRID) -> list[float]:
    return [(number + 0.5) / count for number in range(count)]


def node_down() -> list[float]:
    """A node sends heartbeats. Each response contains the next period p, 4.5 to 5.5 s, and the
    node may miss three of them. It dies at a random time, so more often in a longer period."""
    found = []
    for p, a in product(_grid(100), _grid(550)):
        period, age = 4.5 + p, 5.5 * a
        if age < period:
            found.append(3 * period - age)
    return found


def unknown_down() -> list[float]:
    """A new leader gives every node six periods to register again."""
    return [6 * (4.5 + p) for p in _grid(1000)]


def first_election() -> list[float]:
    """Two followers last heard the leader h before it died (it sends a heartbeat per tick of 1 s).
    Each waits 10 to 19 ticks of its own clock. The first one requests a vote; the other one grants
    it if it has heard nothing for 10 of its ticks, too. Only these elections are counted here."""
    return [t for t, wins in _elections() if wins]


def split_share() -> float:
    """Return how often the first vote is refused."""
    outcomes = [wins for _, wins in _elections()]
    return outcomes.count(False) / len(outcomes)


def _elections() -> Iterator[tuple[float, bool]]:
    phases = _grid(12)
    for h, own, other in product(phases, phases, [phase + 1 / 24 for phase in phases]):
        for timeout, other_timeout in product(range(10, 20), repeat=2):
            asks, rival = own + timeout - 1, other + other_timeout - 1
            first, second = (asks, other) if asks < rival else (rival, own)
            yield first - h, int(first - second) + 1 >= 10


# ── the runs ─────────────────────────────────────────────────────────────────────────────────


@dataclass(frozen=True)
class Timer:
    """A rule and the runs that show it."""

    title: str
    scenario: str
    moment: float
    """Time of the event. Every seed adds its own part of `spread`, distributed evenly over all
    seeds."""
    spread: float
    read: Reader
    rule: Callable[[], list[float]] | None
    """None if the timer has no randomness."""
    exact: float = 0.0


def _list_times_down(records: Sequence[TraceRecord], since: float, subject: str) -> list[float]:
    changes = (record for record in records if isinstance(record, NodeStateChanged))
    downs = (change for change in changes if change.subject == subject and change.to == "down")
    return [down.t for down in downs if down.t >= since]


def _list_task_times(
    records: Sequence[TraceRecord], since: float, state: TaskStateName
) -> list[float]:
    """Return the times at which tasks have entered a state."""
    changes = (record for record in records if isinstance(record, TaskStateChanged))
    return [
        change.t
        for change in changes
        if change.t >= since and change.previous != change.to == state
    ]


def _list_elections(records: Sequence[TraceRecord]) -> list[RaftRoleChanged]:
    roles = (record for record in records if isinstance(record, RaftRoleChanged))
    return [role for role in roles if role.role == "leader"]


def _down_after(subject: str) -> Reader:
    def read(records: Sequence[TraceRecord], start: float) -> Iterator[float]:
        yield from (t - start for t in _list_times_down(records, start, subject)[:1])

    return read


def _elected(records: Sequence[TraceRecord], start: float) -> Iterator[float]:
    won = _list_elections(records)
    if won[-1].term == won[0].term + 1:  # otherwise the first vote was refused
        yield won[-1].t - start


def _down_after_election(records: Sequence[TraceRecord], start: float) -> Iterator[float]:
    led = [election.t for election in _list_elections(records) if election.t >= start]
    for t in _list_times_down(records, start, "m1")[:1]:
        yield t - led[-1]


def _restarted(records: Sequence[TraceRecord], start: float) -> Iterator[float]:
    """Return the time from a task's end, when its replacement is created, until the replacement may
    run."""
    created: dict[str, float] = {}
    for record in records:
        if not isinstance(record, TaskStateChanged):
            continue
        if record.previous is None:
            created[record.task] = record.t
        elif record.previous == record.to and record.desired == "running":
            yield record.t - created[record.task]


def _update_steps(records: Sequence[TraceRecord], start: float) -> Iterator[float]:
    """Return the time from the start of a new task until the next slot is updated."""
    ran = _list_task_times(records, start, "running")
    created = _list_task_times(records, start, "new")
    yield from (later - earlier for earlier, later in zip(ran, created[1:], strict=False))


WORKER = """
simswarm: 1
name: worker
cluster: {managers: 1, workers: 1, network: perfect}
events: [{id: it, at: 60s, crash: w1}]
until: 85s
"""
LEADER = """
simswarm: 1
name: leader
cluster: {managers: 3, workers: 0, leader: m1, network: perfect}
events: [{id: it, at: 30s, crash: m1}]
until: 95s
"""
RESTART = """
simswarm: 1
name: restart
cluster: {managers: 1, workers: 0, network: perfect}
images: {"a:1": {pull: 0s, start: 100ms, exit: {after: 1s, code: 1}}}
stack: {services: {web: {image: "a:1"}}}
events: [{id: it, at: 1s, note: begin}]
until: 30s
"""
UPDATE = """
simswarm: 1
name: update
cluster: {managers: 1, workers: 0, network: perfect}
images: {"a:1": {pull: 0s, start: 100ms..900ms}, "a:2": {pull: 0s, start: 100ms..900ms}}
stack: {services: {web: {image: "a:1", deploy: {replicas: 4, update_config: {delay: 2s}}}}}
events: [{id: it, at: 10s, docker: service update --image a:2 web}]
until: 40s
"""
TIMERS = (
    Timer("a worker is down after its crash", WORKER, 60, 5, _down_after("w1"), node_down),
    Timer("a new leader after the crash, by the first vote", LEADER, 30, 1, _elected,
          first_election),
    Timer("the old leader is down after the election", LEADER, 30, 1, _down_after_election,
          unknown_down),
    Timer("a failed task's successor may run (delay 5 s)", RESTART, 1, 0, _restarted, None, 5),
    Timer("the next slot of an update (delay 2 s)", UPDATE, 10, 0, _update_steps, None, 2),
)  # fmt: skip


def run_chunk(number: int, seeds: Sequence[int]) -> list[float]:
    """Return the values of a timer for some seeds."""
    timer = TIMERS[number]
    found: list[float] = []
    for seed in seeds:
        at = timer.moment + timer.spread * (seed * GOLDEN % 1)
        moment = {"events.it.at": f"{round(at * 1e6)}us"}
        run = play(load_scenario(timer.scenario, moment, runnable=True), RunOptions(seed=seed))
        found += timer.read(run._records, round(at * 1e6) / 1e6)
    return found


def sample(number: int, seeds: int, pool: Executor) -> list[float]:
    """Return the values for all seeds, in their order."""
    every = range(1, seeds + 1)
    chunks = [every[at : at + CHUNK] for at in range(0, seeds, CHUNK)]
    return [value for found in pool.map(partial(run_chunk, number), chunks) for value in found]


# ── comparison ───────────────────────────────────────────────────────────────────────────────


def compare_with_rule(values: Sequence[float], timer: Timer) -> dict[str, object]:
    """Compare a timer's values with its rule; `follows` is True if they agree."""
    from scipy import stats

    ordered = np.sort(np.array(values))
    row: dict[str, object] = {"timer": timer.title, "values": len(values)}
    if timer.rule is None:
        late = ordered - timer.exact
        row |= {"rule": timer.exact, "earliest": float(ordered[0]), "latest": float(ordered[-1])}
        row["follows"] = bool(late[0] > -1e-6 and late[-1] <= EXACT)
        return row
    rule = np.array(timer.rule())
    row["p_value"] = float(stats.ks_2samp(ordered, rule, method="asymp").pvalue)
    row["follows"] = row["p_value"] > SUSPICIOUS
    row["quantiles"] = [
        {
            "share": share,
            "rule": float(np.quantile(rule, share)),
            "runs": float(np.quantile(ordered, share)),
            "interval": _interval(ordered, share),
        }
        for share in SHARES
    ]
    return row


def _interval(ordered: np.ndarray, share: float) -> list[float]:
    """Return the 95 % interval of a quantile: two of the values."""
    from scipy import stats

    low, high = stats.binom.interval(0.95, len(ordered), share)
    last = len(ordered) - 1
    return [float(ordered[max(0, int(low) - 1)]), float(ordered[min(last, int(high))])]


def page(rows: Sequence[dict[str, object]], seeds: int, split: str) -> str:
    """Return the results as Markdown."""
    origin = written_by(f"python -m tools.timers --seeds {seeds}")
    lines = ["# Timers as distributions", "", f"{origin}: "
             f"{seeds} seeds each, compared with the rule behind the timer. Seconds; in brackets "
             "the 95 % interval of a quantile. *p*: the probability of such a difference if the "
             "runs follow the rule (Kolmogorov-Smirnov).", ""]  # fmt: skip
    head = " | ".join(f"p{round(share * 100)}" for share in SHARES)
    lines += [f"| timer | values | | {head} | p | follows |", "|---" * (5 + len(SHARES)) + "|"]
    for row in rows:
        verdict = "yes" if row["follows"] else "**no**"
        if "quantiles" not in row:
            continue
        quantiles = row["quantiles"]
        rule = " | ".join(f"{cell['rule']:.2f}" for cell in quantiles)
        runs = " | ".join(
            f"{cell['runs']:.2f} ({cell['interval'][0]:.2f}–{cell['interval'][1]:.2f})"
            for cell in quantiles
        )
        lines.append(f"| {row['timer']} | | rule | {rule} | | |")
        lines.append(f"| | {row['values']} | runs | {runs} | {row['p_value']:.2f} | {verdict} |")
    lines += ["", split, "", "Timers without randomness; only messages and commits vary:", ""]
    lines += [
        "| timer | values | rule | earliest | latest | follows |",
        "|---|---|---|---|---|---|",
    ]
    lines += [
        f"| {row['timer']} | {row['values']} | {row['rule']:.3f} | {row['earliest']:.3f} | "
        f"{row['latest']:.3f} | {'yes' if row['follows'] else '**no**'} |"
        for row in rows
        if "quantiles" not in row
    ]
    return "\n".join(lines) + "\n"


def main() -> None:
    """Measure all timers and write the page."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--out", type=Path, default=REPORTS)
    args = parser.parse_args()
    rows, split = [], ""
    with create_process_pool() as pool:
        for number, timer in enumerate(TIMERS):
            values = sample(number, args.seeds, pool)
            rows.append(compare_with_rule(values, timer))
            print(f"{timer.title}: {'follows' if rows[-1]['follows'] else 'DIFFERS'}", flush=True)
            if timer.rule is first_election:
                refused = args.seeds - len(values)
                split = (f"The first vote was refused in {refused} of {args.seeds} runs; "
                         f"the rule predicts {split_share():.1%}.")  # fmt: skip
    args.out.mkdir(parents=True, exist_ok=True)
    (args.out / "timers.md").write_text(page(rows, args.seeds, split))
    (args.out / "timers.json").write_text(json.dumps(rows, indent=1) + "\n")


if __name__ == "__main__":
    main()
