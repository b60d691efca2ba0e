"""Count Python calls per event, to catch slowdowns without measuring time.

    python -m tools.benchmarks.calls
        fail if a case needs 20 % more than results/calls.json
    python -m tools.benchmarks.calls --update
        write that file

Only calls of simswarm's own functions count, so the figures depend neither on the machine nor on
libraries. Comprehensions don't count, because they aren't calls since Python 3.12. The cases share
caches, so they always run together, in one order, in a new process.
"""

from __future__ import annotations

import argparse
import cProfile
import json
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

import simswarm
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.time import SECOND
from tools.benchmarks.cluster import find
from tools.benchmarks.raft_core import Group
from tools.benchmarks.running import ROOT
from tools.benchmarks.swarms import Faults, Services, Swarm, Writes

FIGURES = ROOT / "results" / "calls.json"
TOLERANCE = 0.20
_PACKAGE = str(Path(simswarm.__file__).parent)
_INLINED = ("<listcomp>", "<dictcomp>", "<setcomp>")
Work = Callable[[], int]
"""A function that runs a benchmark case and returns its number of events."""


def _swarm(name: str, seconds: int, tasks: int = 0) -> Work:
    case = find(name)
    swarm = Swarm(case.managers, case.workers, tick=case.tick)
    if case.writes:
        Writes(swarm, case.writes).begin()
    if case.faults:
        Faults(swarm).begin()
    if tasks:
        Services(swarm, 1, tasks).create()

    def work() -> int:
        world, before = swarm.world, swarm.world.steps
        world.run(world.now + seconds * SECOND)
        return world.steps - before

    return work


def _scenario(name: str) -> Work:
    scenario = load_scenario(find_scenario(name), runnable=True)
    return lambda: sum(play(scenario, RunOptions(seed=seed)).result["events"] for seed in (1, 2))


def _raft_core() -> Work:
    group = Group(3)

    def work() -> int:
        before = group.messages
        group.propose(200, 1)
        return group.messages - before

    return work


CASES: Mapping[str, Callable[[], Work]] = {
    "raft-core": _raft_core,
    "idle-5": partial(_swarm, "idle-5", 200),
    "idle-25": partial(_swarm, "idle-25", 100),
    "faults-5": partial(_swarm, "faults-5", 12),
    "writes-25": partial(_swarm, "writes-25", 1),
    "tasks-200": partial(_swarm, "idle-25", 10, tasks=200),
    "leader-crash": partial(_scenario, "leader-crash"),
}


def calls_per_event(work: Work) -> float:
    """Do the work and return the calls of simswarm's functions per event."""
    profile = cProfile.Profile(subcalls=False, builtins=False)
    events = profile.runcall(work)
    calls = sum(
        entry.callcount
        for entry in profile.getstats()
        if not isinstance(entry.code, str)
        and entry.code.co_filename.startswith(_PACKAGE)
        and entry.code.co_name not in _INLINED
    )
    return round(calls / events, 1)


def regressions(counted: Mapping[str, float], committed: Mapping[str, float]) -> list[str]:
    """Return the cases that need too many calls, or have no committed figure."""
    return [name for name in counted if counted[name] > committed.get(name, 0) * (1 + TOLERANCE)]


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description="Count Python calls per event.")
    parser.add_argument("--update", action="store_true", help="write results/calls.json")
    update = parser.parse_args().update
    committed = json.loads(FIGURES.read_text()) if FIGURES.exists() else {}
    counted = {name: calls_per_event(prepare()) for name, prepare in CASES.items()}
    for name, calls in counted.items():
        print(f"{name:<14}{calls:7.1f} calls per event, committed: {committed.get(name)}")
    if update:
        FIGURES.write_text(json.dumps(counted, indent=1) + "\n")
    elif slower := regressions(counted, committed):
        raise SystemExit(
            f"over {TOLERANCE:.0%} more calls per event: {', '.join(slower)}. "
            "If that is intended: python -m tools.benchmarks.calls --update"
        )


if __name__ == "__main__":
    main()
