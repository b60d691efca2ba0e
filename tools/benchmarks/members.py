"""Measures hunts of managers alone: the cost of a simulated second, of an event and of a hunt.

    python -m tools.benchmarks.members [--seconds N] [--rounds N]

Five members with all checks on. Idle: Swarm's constants, a tick of 1 s, no faults, no load. With
faults: a tick of 50 ms; every 3 s another member loses power, is cut off or pauses for 1.5 s, while
a client reads and writes registers. The cost of a simulated second depends on the number of events
in it, so each row shows its events (steps of members) and operations. The last row runs generated
plans of the default profile, as hunts do, without a digest.

Every figure is the best of several rounds, because other processes cost CPU time, too. `plain calls
an event` is the number of empty method calls that take as long at the same time; use it to compare
machines. It also gives the figures for an idle core, which makes 25 million calls a second.

Writes `results/members.md`.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from time import process_time

from simswarm.hunt.raft.draw import plan_of
from simswarm.hunt.raft.plan import Crash, Fault, Isolate, Pause, Plan
from simswarm.hunt.raft.run import Outcome, play
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from tools.benchmarks.machine import bare_calls, describe, pin
from tools.origin import written_by

EVERY, SPAN = 3_000, 1_500
"""Time between faults, and duration of a fault, in milliseconds."""
THINK_TIMES = (1000, 400, 200, 100)
"""Times between the client's operations, in milliseconds."""
LOAD = 400
"""The case that is compared with the target."""
LONGER = 4
"""The longest run takes this many times as long as the others."""
HUNTS = 100
IDLE_CORE = 25e6
"""Plain calls per second on a server's idle core (`results/benchmarks.md`)."""


@dataclass(frozen=True)
class Row:
    """One measurement: the best round."""

    name: str
    simulated: float
    cpu: float
    call_rate: float
    steps: int
    operations: int

    @property
    def speed(self) -> float:
        """Simulated seconds per CPU second."""
        return self.simulated / self.cpu

    @property
    def event(self) -> float:
        """CPU seconds per event."""
        return self.cpu / self.steps

    @property
    def idle(self) -> float:
        """The speed of an idle core in relation to this one."""
        return IDLE_CORE / self.call_rate


def plan(seconds: int, think: int) -> Plan:
    """Return a plan for five members with alternating faults and one busy client, or an idle one
    (0)."""
    names = [f"m{number}" for number in range(1, 6)]
    faults: list[Fault] = []
    for turn, at in enumerate(range(EVERY, seconds * 1000 - SPAN, EVERY)):
        node = names[turn % len(names)]
        kinds: Sequence[Fault] = (
            Crash(at=at, node=node, lose="unsynced", down=SPAN),
            Isolate(at=at, span=SPAN, node=node),
            Pause(at=at, node=node, span=SPAN),
        )
        faults.append(kinds[turn % len(kinds)])
    return Plan(
        seed=1,
        members=5,
        tick=50,
        election_ticks=10,
        network="lan",
        fault_phase=seconds * 1000,
        think=think or seconds * 1000,
        retry=True,
        snapshot_every=1000,
        snapshot_keep=100,
        faults=tuple(faults),
    )


def idle(seconds: int) -> Plan:
    """Return a plan for five idle members with Swarm's constants."""
    return replace(plan(seconds, 0), tick=1000, faults=())


def measure(name: str, rounds: int, run: Callable[[], Sequence[Outcome]]) -> Row:
    """Return the best of several rounds; no run may violate a rule."""
    found = []
    for _ in range(rounds):
        before = bare_calls()
        begun = process_time()
        outcomes = run()
        cpu = process_time() - begun
        for outcome in outcomes:
            if outcome.violated:
                raise SystemExit(f"{name} does not hold: {outcome.invariant}: {outcome.message}")
        simulated = sum(outcome.at for outcome in outcomes) / SECOND
        steps = sum(outcome.steps for outcome in outcomes)
        operations = sum(outcome.counters.get("operations", 0) for outcome in outcomes)
        call_rate = (before + bare_calls()) / 2
        found.append(Row(name, simulated, cpu, call_rate, steps, operations))
    return min(found, key=lambda row: row.cpu * row.call_rate)


def share_of_oracles(seconds: int, rounds: int) -> float:
    """Return the share of the checks in a run's time: compare a run with all checks with one that
    checks only clients' answers."""
    shares, loaded = [], plan(seconds, LOAD)
    for _ in range(rounds):
        costs = []
        for oracles in ("all", "client", "all"):
            begun = process_time()
            play(loaded, oracles=oracles)
            costs.append(process_time() - begun)
        shares.append(1 - 2 * costs[1] / (costs[0] + costs[2]))
    return sorted(shares)[len(shares) // 2]


def rows_of(seconds: int, rounds: int) -> list[Row]:
    """Return all measurements."""
    found = [measure("idle, tick 1 s", rounds, lambda: [play(idle(20 * seconds))])]
    found.append(measure("faults, no load", rounds, lambda: [play(plan(seconds, 0))]))
    for think in THINK_TIMES:
        name = f"faults, an operation every {think} ms"
        found.append(measure(name, rounds, lambda think=think: [play(plan(seconds, think))]))
    name = f"the same for {LONGER} times as long"
    found.append(measure(name, rounds, lambda: [play(plan(LONGER * seconds, THINK_TIMES[-1]))]))
    plans = [plan_of(seed) for seed in range(1, HUNTS + 1)]
    name = f"{HUNTS} drawn hunts"
    found.append(measure(name, rounds, lambda: [play(plan, digest=False) for plan in plans]))
    return found


def target_table(rows: Sequence[Row], oracles: float) -> list[str]:
    """Compare the results with the targets, here and on an idle core."""
    unloaded = rows[0]
    loaded = next(row for row in rows if row.name.endswith(f"every {LOAD} ms"))
    busy, longer, hunts = rows[-3:]
    hunt = 1000 * hunts.cpu / HUNTS
    # the cost of the later part of the longer run, adjusted for the machine's speed at that time
    later = (longer.cpu * longer.call_rate - busy.cpu * busy.call_rate) / (
        longer.steps - busy.steps
    )
    growth = later / (busy.event * busy.call_rate)
    each = f"{hunts.simulated / HUNTS:.1f} simulated s, {hunts.steps / HUNTS:.0f} events"
    speed = "simulated s a CPU s"
    load = f"{loaded.operations / loaded.simulated:.0f} operations a second"
    lines = [
        (
            "idle, Swarm's constants",
            f"≥ 2,000 {speed}",
            unloaded.speed,
            unloaded.speed * unloaded.idle,
        ),
        (f"50 ms tick, faults, {load}", f"≥ 200 {speed}", loaded.speed, loaded.speed * loaded.idle),
    ]
    head = ["| what | asked for | measured | on an idle core |", "| --- | --- | ---: | ---: |"]
    return [
        *head,
        *(
            f"| {what} | {wanted} | {here:,.0f} | {idle:,.0f} |"
            for what, wanted, here, idle in lines
        ),
        f"| a hunt ({each}) | about 10 ms of CPU | {hunt:.1f} ms | {hunt / hunts.idle:.1f} ms |",
        f"| oracles' part of a run | ≤ 25 % | {100 * oracles:.0f} % | |",
        f"| an event behind {LONGER} times the history | as before | × {growth:.2f} | |",
    ]


def page(rows: Sequence[Row], oracles: float) -> str:
    """Return the tables as Markdown."""
    machine = ", ".join(f"{key} {value}" for key, value in describe().items())
    speeds = sorted(row.call_rate / 1e6 for row in rows)
    columns = ("run", "simulated s / CPU s", "events / simulated s", "operations / simulated s")
    columns += ("µs an event", "plain calls an event")
    lines = [
        "# Managers alone",
        "",
        f"{written_by('python -m tools.benchmarks.members')}: {machine}.",
        "`tools/benchmarks/members.py` says what each row is.",
        f"Meanwhile this machine made {speeds[0]:.0f} to {speeds[-1]:.0f} million plain calls a CPU"
        f" second; an idle core makes {IDLE_CORE / 1e6:.0f}.",
        "",
        *target_table(rows, oracles),
        "",
        f"| {' | '.join(columns)} |",
        "| --- |" + " ---: |" * (len(columns) - 1),
    ]
    for row in rows:
        cells = (
            row.name,
            f"{row.speed:,.0f}",
            f"{row.steps / row.simulated:.0f}",
            f"{row.operations / row.simulated:.1f}",
            f"{row.event * 1e6:.1f}",
            f"{row.event * row.call_rate:.0f}",
        )
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


def main() -> None:
    """Measure and write the page."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--seconds", type=int, default=40, help="simulated seconds of each long run"
    )
    parser.add_argument(
        "--rounds", type=int, default=5, help="number of rounds, of which the best counts"
    )
    parser.add_argument("--out", type=Path, default=Path("results/members.md"))
    args = parser.parse_args()
    pin()
    play(plan(10, 100))
    oracles = share_of_oracles(args.seconds, args.rounds)
    text = page(rows_of(args.seconds, args.rounds), oracles)
    args.out.parent.mkdir(parents=True, exist_ok=True)
    args.out.write_text(text)
    print(text, end="")


if __name__ == "__main__":
    main()
