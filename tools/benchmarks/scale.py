"""Measures how the cost grows with the size of a swarm: create, update, lose a zone, recover.

    python -m tools.benchmarks.scale [--up-to TASKS]          all sizes, into results/scale.md
    python -m tools.benchmarks.scale --tiny                   small ones, to test the code
    python -m tools.benchmarks.scale --one WORKERS TASKS      one of them in this process, as JSON

    create    services of 100 tasks each, until every task runs
    update    all services to a new image, a tenth of each at a time, until every task is new
    outage    a fifth of the workers loses power, until every task runs elsewhere
    recovery  the workers come back, until all nodes are ready and no task is superfluous
    quiet     ten minutes without events

Every size is measured in a process of its own, with digest and all invariants. Checking whether a
phase has finished isn't counted. Growth is evaluated by the number of events, which is the same on
every machine; CPU time is shown, too. These swarms have no gossip: `gossip_cost.py` measures that.
"""

from __future__ import annotations

import argparse
import json
import math
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from time import process_time

from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.objects import Node, NodeState, Service, Task, TaskState
from simswarm.swarm.model.specs import (
    ContainerSpec,
    Replicated,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from simswarm.swarm.store import Store, by_service
from simswarm.swarm.wire.control import CreateService, Result, ServiceResult, UpdateService
from tools.benchmarks.gossip_cost import Cost, format_section, measure_gossip
from tools.benchmarks.machine import describe, max_rss, pin
from tools.benchmarks.running import ROOT
from tools.benchmarks.swarms import CALL_TIMEOUT, Swarm
from tools.origin import written_by

MANAGERS = 5
PER_SERVICE = 100
SIZES = ((100, 1_000), (300, 3_000), (1_000, 10_000), (1_000, 100_000))
"""(workers, tasks)."""
TINY = ((5, 20), (10, 40))
GOSSIP_SIZES = (12, 24, 48)
"""Numbers of nodes."""
TINY_GOSSIP_SIZES = (4, 8)
SLICE: Duration = SECOND // 2
TIME_LIMIT: Duration = 3600 * SECOND
QUIET: Duration = 600 * SECOND


@dataclass(frozen=True)
class Phase:
    """The cost of one phase."""

    name: str
    simulated: float
    """Simulated seconds."""
    cpu: float
    steps: int


@dataclass(frozen=True)
class Measurement:
    """The measurement of one size."""

    workers: int
    tasks: int
    phases: Sequence[Phase]
    memory: int
    """Maximum memory in bytes."""
    digest: str

    @property
    def cpu(self) -> float:
        """CPU seconds of all phases."""
        return sum(phase.cpu for phase in self.phases)

    @property
    def steps(self) -> int:
        """Events of all phases."""
        return sum(phase.steps for phase in self.phases)


class LargeSwarm:
    """A large swarm and the operations on it."""

    def __init__(self, workers: int, tasks: int) -> None:
        self.swarm = Swarm(MANAGERS, workers)
        self.world = self.swarm.world
        self._services = max(1, tasks // PER_SERVICE)
        self._replicas = tasks // self._services
        self._zone = [f"w{number}" for number in range(1, workers // 5 + 1)]

    def phases(self) -> Iterator[tuple[str, Callable[[], None], Callable[[], bool]]]:
        """Yield each phase's name, its start function, and a predicate that is true once it has
        finished.
        """
        yield "create", self._create, lambda: self._all_run("app:1")
        yield "update", self._update, self._is_updated
        yield "outage", self._outage, lambda: self._all_run("app:2", self._zone)
        yield "recovery", self._recover, self._has_recovered
        until = self.world.now + QUIET
        yield "quiet", lambda: None, lambda: self.world.now >= until

    def _create(self) -> None:
        for number in range(self._services):
            spec = _spec(f"service-{number}", "app:1", self._replicas)
            self._ask(CreateService(spec))

    def _update(self) -> None:
        for service in self._store().find(Service):
            spec = _spec(service.spec.name, "app:2", self._replicas)
            self._ask(UpdateService(service.id, service.meta.version, spec))

    def _is_updated(self) -> bool:
        done = all(
            service.update_status is not None and service.update_status.state.name == "COMPLETED"
            for service in self._store().find(Service)
        )
        return done and self._all_run("app:2")

    def _outage(self) -> None:
        for name in self._zone:
            self.world.crash(name)

    def _recover(self) -> None:
        for name in self._zone:
            self.world.boot(name)

    def _has_recovered(self) -> bool:
        nodes = self._store().find(Node)
        ready = all(node.status.state is NodeState.READY for node in nodes)
        return ready and self._all_run("app:2")

    def _ask(self, request: CreateService | UpdateService) -> None:
        self.world.call(self.swarm.managers[0], request, self._answered, CALL_TIMEOUT)

    def _answered(self, result: Result | None) -> None:
        if not isinstance(result, ServiceResult):
            raise RuntimeError(f"refused: {result}")

    def _store(self) -> Store:
        leader = self.swarm.leader()
        manager = self.swarm.manager(leader or self.swarm.managers[0])
        assert manager is not None
        return manager.store

    def _all_run(self, image: str, without: Sequence[str] = ()) -> bool:
        """Return True if all wanted tasks run an image, and not on the nodes in `without`."""
        store, names = self._store(), set(without)
        lost = {node.id for node in store.find(Node) if node.name in names}
        services = store.find(Service)

        def running(service: Service) -> int:
            return sum(
                task.status.state is TaskState.RUNNING
                and task.desired_state is TaskState.RUNNING
                and task.spec.container.image == image
                and task.node_id not in lost
                for task in store.find(Task, by_service(service.id))
            )

        return len(services) == self._services and all(
            running(service) == self._replicas for service in services
        )


def _spec(name: str, image: str, replicas: int) -> ServiceSpec:
    pace = UpdateConfig(parallelism=max(1, replicas // 10), monitor=5 * SECOND)
    task = TaskSpec(ContainerSpec(image), restart=RestartPolicy(delay=0))
    return ServiceSpec(name, task, Replicated(replicas), update=pace)


def measure(workers: int, tasks: int) -> Measurement:
    """Measure one size in this process.

    Raises:
        RuntimeError: a phase does not end, or an invariant is violated.
    """
    large = LargeSwarm(workers, tasks)
    world, phases = large.world, []
    for name, begin, is_finished in large.phases():
        started, steps, cpu = world.now, world.steps, process_time()
        begin()
        spent = process_time() - cpu
        while not is_finished():
            if world.now - started > TIME_LIMIT:
                raise RuntimeError(f"{workers} workers, {tasks} tasks: {name} does not end")
            cpu = process_time()
            world.run(world.now + SLICE)
            spent += process_time() - cpu
        phases.append(Phase(name, (world.now - started) / SECOND, spent, world.steps - steps))
        print(
            f"{workers:,} workers, {tasks:,} tasks: {name}, {spent:,.1f} s of CPU", file=sys.stderr
        )
    if problems := large.swarm.problems():
        raise RuntimeError(f"an invariant was violated: {problems[0]}")
    return Measurement(workers, tasks, phases, max_rss(), world.digest)


def measure_in_subprocess(workers: int, tasks: int) -> Measurement:
    """Measure one size in a process of its own."""
    command = [sys.executable, "-m", "tools.benchmarks.scale", "--one", str(workers), str(tasks)]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{workers} workers, {tasks} tasks: not measured")
    found = json.loads(done.stdout)
    found["phases"] = [Phase(**phase) for phase in found["phases"]]
    return Measurement(**found)


def growth(small: Measurement, large: Measurement) -> list[tuple[str, float, float, float]]:
    """Return for each phase the growth of events and of CPU time from the small to the large swarm,
    and the growth that n log n allows."""
    n, m = small.workers, large.workers
    allowed = m * math.log(m) / (n * math.log(n))
    rows = []
    for figure, other in zip(small.phases, large.phases, strict=True):
        rows.append((figure.name, other.steps / figure.steps, other.cpu / figure.cpu, allowed))
    return rows


def page(sizes: Sequence[Measurement], gossip: Sequence[Cost], options: str = "") -> str:
    """Return the text of `results/scale.md`."""
    about = "; ".join(f"{key} {value}" for key, value in describe().items())
    lines = [
        "# Scale",
        "",
        f"{written_by(f'python -m tools.benchmarks.scale{options}')}. {about}.",
        "",
        f"{MANAGERS} managers; a fifth of the workers loses power in the outage; digest and all "
        "invariants on. A run is single-threaded, so on an idle machine wall-clock time equals CPU "
        "time. The phases are described in `tools/benchmarks/scale.py`.",
        "",
        "| workers | tasks | phase | simulated s | CPU s | events | events per CPU s |",
        "| ---: | ---: | --- | ---: | ---: | ---: | ---: |",
    ]
    for size in sizes:
        whole = Phase("**all**", sum(x.simulated for x in size.phases), size.cpu, size.steps)
        lines += [_row(size, phase) for phase in (*size.phases, whole)]
    lines += ["", "| workers | tasks | MiB |", "| ---: | ---: | ---: |"]
    lines += [f"| {x.workers:,} | {x.tasks:,} | {x.memory / 2**20:,.0f} |" for x in sizes]
    even = [size for size in sizes if size.tasks == 10 * size.workers]
    if len(even) > 1:
        lines += _growth_table(even[0], even[-1])
    lines += format_section(gossip)
    return "\n".join(lines) + "\n"


def _row(size: Measurement, phase: Phase) -> str:
    return (
        f"| {size.workers:,} | {size.tasks:,} | {phase.name} | {phase.simulated:,.1f} | "
        f"{phase.cpu:,.1f} | {phase.steps:,} | {phase.steps / phase.cpu:,.0f} |"
    )


def _growth_table(small: Measurement, large: Measurement) -> list[str]:
    lines = [
        "",
        f"## From {small.workers:,} to {large.workers:,} workers",
        "",
        "| phase | events | CPU time | n log n |",
        "| --- | ---: | ---: | ---: |",
    ]
    for name, steps, cpu, allowed in growth(small, large):
        lines.append(f"| {name} | × {steps:.1f} | × {cpu:.1f} | × {allowed:.1f} |")
    return lines


def main() -> None:
    """Measure all sizes, or one."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n", 1)[0])
    parser.add_argument("--one", nargs=2, type=int, metavar=("WORKERS", "TASKS"))
    parser.add_argument("--tiny", action="store_true", help="use small swarms, as a smoke test")
    parser.add_argument("--up-to", type=int, metavar="TASKS", help="skip swarms with more tasks")
    args = parser.parse_args()
    if args.one:
        pin()
        print(json.dumps(asdict(measure(*args.one))))
        return
    options = "" if args.up_to is None else f" --up-to {args.up_to}"
    gossip = measure_gossip(TINY_GOSSIP_SIZES if args.tiny else GOSSIP_SIZES)
    sizes: list[Measurement] = []
    for workers, tasks in TINY if args.tiny else SIZES:
        if args.up_to is not None and tasks > args.up_to:
            continue
        sizes.append(measure_in_subprocess(workers, tasks))
        if not args.tiny:  # write after each size, because the last one takes long
            (ROOT / "results" / "scale.md").write_text(page(sizes, gossip, options))
    if args.tiny:
        print(page(sizes, gossip))


if __name__ == "__main__":
    main()
