"""Measures whole swarms: simulated seconds per CPU second, with digest and invariants on.

Each case runs in a process of its own, because memory and garbage collection depend on what ran
before:

    python -m tools.benchmarks.cluster CASE [--tiny]

prints one JSON object. The time to form the swarm isn't counted; in the case with tasks, the time
to create them is.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from time import process_time

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from tools.benchmarks.machine import bare_calls, max_rss, pin
from tools.benchmarks.swarms import Faults, Services, Swarm, Writes

HOUR = 3600
TICK: Duration = 50 * MILLISECOND
TIME_LIMIT = 600
"""Simulated seconds within which all tasks must run."""
SLICE: Duration = SECOND // 2


@dataclass(frozen=True)
class Case:
    """A simulated swarm, its load, and its targets."""

    name: str
    title: str
    seconds: int
    managers: int = 5
    workers: int = 0
    tick: Duration = SECOND
    writes: int = 0
    """Writes per second."""
    faults: bool = False
    services: int = 0
    replicas: int = 0
    watched: bool = True
    """True if all invariants are on."""
    target: float | None = None
    """Simulated seconds per CPU second."""
    cpu_limit: float | None = None
    """Maximum CPU seconds in total. The next fields: maximum memory (bytes), and minimum task
    creations per CPU second."""
    memory_limit: int | None = None
    creations: float | None = None

    def tiny(self) -> Case:
        """Return a small version of the case without targets, to test the code."""
        return replace(
            self,
            title=f"{self.title} (tiny)",
            target=None,
            cpu_limit=None,
            memory_limit=None,
            creations=None,
            seconds=5,
            managers=min(self.managers, 3),
            workers=min(self.workers, 2),
            services=min(self.services, 2),
            replicas=min(self.replicas, 3),
        )


CASES: Sequence[Case] = (
    Case("idle-5", "5 managers, idle", 10_000, target=2000),
    Case("idle-5-bare", "the same, without invariants", 10_000, watched=False),
    Case("tick-5", "5 managers, 50 ms tick, idle", 1_000, tick=TICK),
    Case("faults-5-idle", "the same, a fault every 3 s", 300, tick=TICK, faults=True),
    Case("faults-5-light", "the same, 5 writes/s", 300, tick=TICK, faults=True, writes=5),
    Case(
        "faults-5",
        "5 managers, 50 ms tick, a fault every 3 s, 10 writes/s",
        300,
        tick=TICK,
        writes=10,
        faults=True,
    ),
    Case("idle-25", "5 managers + 20 workers, idle", 5_000, workers=20, target=300),
    Case("writes-25", "5 managers + 20 workers, 200 writes/s", 60, workers=20, writes=200),
    Case(
        "writes-25-bare",
        "the same, without invariants",
        60,
        workers=20,
        writes=200,
        watched=False,
    ),
    Case(
        "large-1000",
        "1,000 nodes, 10,000 tasks, one hour",
        HOUR,
        workers=995,
        services=100,
        replicas=100,
        cpu_limit=120,
        memory_limit=2**30,
        creations=200,
    ),
)


@dataclass
class Figures:
    """One measurement of one case."""

    name: str
    digest: str
    simulated: float
    """Simulated seconds."""
    cpu: float
    """CPU seconds."""
    steps: int
    """Steps of nodes: one per message, timer, write or call that a node receives."""
    bare_calls: float
    """Plain method calls per CPU second, measured just before in the same process."""
    rss: int
    """The maximum memory of the process in bytes."""
    checked: int = 0
    """The number of checks by invariants."""
    writes: int = 0
    """The number of committed writes by clients."""
    failed_writes: int = 0
    faults: int = 0
    tasks: int = 0
    """The number of running tasks at the end."""
    creation_cpu: float = 0
    """CPU seconds until all tasks ran for the first time."""


def measure(case: Case) -> Figures:
    """Run a case in this process."""
    call_rate = bare_calls()
    swarm = Swarm(case.managers, case.workers, tick=case.tick, watched=case.watched)
    writes = Writes(swarm, case.writes) if case.writes else None
    faults = Faults(swarm) if case.faults else None
    if writes is not None:
        writes.begin()
    if faults is not None:
        faults.begin()
    world = swarm.world
    steps, began, end = world.steps, process_time(), world.now + case.seconds * SECOND
    creation = _create_tasks(swarm, case) if case.services else 0.0
    world.run(end)
    cpu = process_time() - began
    if problems := swarm.problems():
        raise RuntimeError(f"{case.name}: an invariant was violated: {problems[0]}")
    return Figures(
        case.name,
        world.digest,
        case.seconds,
        cpu,
        world.steps - steps,
        call_rate,
        max_rss(),
        checked=sum(invariant.checked for invariant in swarm.monitor.invariants)
        if swarm.monitor
        else 0,
        writes=writes.committed if writes is not None else 0,
        failed_writes=writes.failed if writes is not None else 0,
        faults=faults.injected if faults is not None else 0,
        tasks=swarm.running_tasks(),
        creation_cpu=creation,
    )


def _create_tasks(swarm: Swarm, case: Case) -> float:
    """Create all tasks and wait until they run; return the CPU seconds for it."""
    began, world = process_time(), swarm.world
    services = Services(swarm, case.services, case.replicas)
    services.create()
    wanted, deadline = case.services * case.replicas, world.now + TIME_LIMIT * SECOND
    while swarm.running_tasks() < wanted:
        if world.now > deadline or services.refused:
            raise RuntimeError(f"{case.name}: {swarm.running_tasks()} of {wanted} tasks run")
        world.run(world.now + SLICE)
    return process_time() - began


def find(name: str) -> Case:
    """Return the case with this name."""
    return next(case for case in CASES if case.name == name)


def main() -> None:
    """Measure one case and print the result."""
    parser = argparse.ArgumentParser(description="Measure one swarm.")
    parser.add_argument("case", choices=[case.name for case in CASES])
    parser.add_argument(
        "--tiny", action="store_true", help="simulate only a few seconds, as a smoke test"
    )
    options = parser.parse_args()
    pin()
    case = find(options.case)
    figures = measure(case.tiny() if options.tiny else case)
    print(json.dumps(asdict(figures)))


if __name__ == "__main__":
    main()
