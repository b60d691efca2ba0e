"""Creates the swarms that are measured, and their load: writes, tasks, faults.

All invariants are on from the first boot, unless a case turns them off. The digest is always on, as
in every run of a scenario. Load and faults are plain callbacks in the kernel's queue.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.check.invariant import Invariant, Violation
from simswarm.check.monitor import Monitor
from simswarm.runner.stepper import LARGE_SWARM_NODES
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import Member, NodeConfig, RaftSettings
from simswarm.swarm.model.objects import NodeDescription, Task, TaskState
from simswarm.swarm.model.specs import (
    ContainerSpec,
    NodeRole,
    Replicated,
    Resources,
    ServiceSpec,
    TaskSpec,
)
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateService,
    RemoveService,
    Result,
    ServiceResult,
)
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.profiles import lan
from simswarm.worlds.sim.world import SimulatedWorld
from tools.founding import prepare_swarm

SEED = 1
CALL_TIMEOUT: Duration = 20 * SECOND
MACHINE = Resources(4 * SECOND, 8 * 2**30)
"""Four CPUs (in billionths) and 8 GiB."""
FORMING: Duration = 5 * SECOND
"""Time for the nodes of one wave to join."""
WAVE = 1_000
"""Number of workers that boot together. The leader admits about 600 nodes a second, and a node
that waits for more than 5 s asks again and leaves a second node object behind."""


class Swarm:
    """A running simulated swarm."""

    def __init__(
        self, managers: int, workers: int, *, tick: Duration = SECOND, watched: bool = True
    ) -> None:
        self.world = SimulatedWorld(SEED, profile=lan())
        self.world.object_pool.is_on = managers + workers >= LARGE_SWARM_NODES
        self.monitor: Monitor | None = None
        self.violations: list[str] = []
        if watched:
            self.monitor = Monitor(self._clock, self._on_violation)
            self.world.add_observer(self.monitor)
        self.managers = [f"m{number}" for number in range(1, managers + 1)]
        members = tuple(Member(number, name, name) for number, name in enumerate(self.managers, 1))
        configs = [_config(member.name, members, member.raft_id == 1, tick) for member in members]
        configs += [_config(f"w{n}", members, None, tick) for n in range(1, workers + 1)]
        for config, identity in prepare_swarm(configs, Entropy(SEED), WALL_EPOCH):
            self.world.add(config, identity=identity)
        for number, name in enumerate(self.world.hosts):
            if number > managers and (number - managers) % WAVE == 0:
                self.world.run(self.world.now + FORMING)
            self.world.boot(name)
        self.world.run(self.world.now + FORMING)
        self.world.mark_origin()
        if self.leader() is None:
            raise RuntimeError("the swarm did not come up")

    def _clock(self) -> Instant:
        return self.world.now

    def _on_violation(self, invariant: Invariant, violation: Violation) -> None:
        self.violations.append(f"{invariant.name}: {violation.message}")

    def problems(self) -> list[str]:
        """Return the violations, and the invariants whose checker has stopped."""
        watched = self.monitor.invariants if self.monitor is not None else ()
        stopped = [
            f"{invariant.name}: stopped: {invariant.stopped}"
            for invariant in watched
            if invariant.stopped
        ]
        return self.violations + stopped

    def leader(self) -> str | None:
        """Return the name of the leader, if there is one."""
        for name in self.managers:
            if (manager := self.manager(name)) is not None and manager.is_leader:
                return name
        return None

    def manager(self, name: str) -> Manager | None:
        """Return the manager of a running node."""
        manager = getattr(self.world.host(name).node, "manager", None)
        return manager if isinstance(manager, Manager) else None

    def running_tasks(self) -> int:
        """Return the number of running tasks according to the leader."""
        leader = self.leader()
        manager = self.manager(leader) if leader is not None else None
        if manager is None:
            return 0
        tasks = manager.store.find(Task)
        return sum(task.status.state is TaskState.RUNNING for task in tasks)


def _config(
    name: str, members: tuple[Member, ...], first: bool | None, tick: Duration
) -> NodeConfig:
    manager = first is not None
    return NodeConfig(
        name,
        name,
        NodeRole.MANAGER if manager else NodeRole.WORKER,
        tuple(member.address for member in members),
        members if manager else (),
        campaign=bool(first),
        description=NodeDescription(hostname=name, resources=MACHINE),
        raft=RaftSettings(tick=tick),
    )


class Writes:
    """Clients that create services without tasks and remove them again: one log entry each, and a
    constant number of objects. They use the managers in turn."""

    def __init__(self, swarm: Swarm, per_second: int) -> None:
        self._world = swarm.world
        self._managers = swarm.managers
        self._period = 2 * SECOND // per_second
        self._asked = 0
        self.committed = 0
        self.failed = 0

    def begin(self) -> None:
        """Start writing, and continue indefinitely."""
        self._ask(None)

    def _manager(self) -> str:
        self._asked += 1
        return self._managers[self._asked % len(self._managers)]

    def _ask(self, _: None) -> None:
        name = f"load-{self._asked}"
        spec = ServiceSpec(name, TaskSpec(ContainerSpec("load")), Replicated(0))
        self._world.call(self._manager(), CreateService(spec), self._created, CALL_TIMEOUT)
        self._world.env.call_in(self._period, self._ask, None)

    def _created(self, result: Result | None) -> None:
        self._count(result)
        if isinstance(result, ServiceResult):
            request = RemoveService(result.service.id)
            self._world.call(self._manager(), request, self._count, CALL_TIMEOUT)

    def _count(self, result: Result | None) -> None:
        if result is None or isinstance(result, CallFailed):
            self.failed += 1
        else:
            self.committed += 1


class Services:
    """Services with tasks, created all at once."""

    def __init__(self, swarm: Swarm, count: int, replicas: int) -> None:
        self._swarm = swarm
        self._count = count
        self._replicas = replicas
        self.refused = 0

    def create(self) -> None:
        """Request all services; Swarm then creates the tasks."""
        for number in range(self._count):
            spec = ServiceSpec(
                f"service-{number}", TaskSpec(ContainerSpec("app")), Replicated(self._replicas)
            )
            world = self._swarm.world
            world.call(self._swarm.managers[0], CreateService(spec), self._answered, CALL_TIMEOUT)

    def _answered(self, result: Result | None) -> None:
        self.refused += not isinstance(result, ServiceResult)


class Faults:
    """Faults on the managers: every three seconds, for one and a half seconds, the leader loses
    power, or is cut off with one follower, or every link loses messages."""

    PERIOD = 3 * SECOND
    DURATION = 1500 * MILLISECOND
    LOSS = LinkFault(loss=50_000, jitter=2 * MILLISECOND)

    def __init__(self, swarm: Swarm) -> None:
        self._swarm = swarm
        self._world = swarm.world
        self._down: list[str] = []
        self._turn = 0
        self.injected = 0

    def begin(self) -> None:
        """Start injecting faults, and continue indefinitely."""
        self._world.env.call_in(self.PERIOD, self._inject, None)

    def _inject(self, _: None) -> None:
        kinds: list[Callable[[str], None]] = [self._crash, self._cut_off, self._lose_messages]
        leader = self._swarm.leader() or self._swarm.managers[0]
        kinds[self._turn % len(kinds)](leader)
        self._turn += 1
        self.injected += 1
        self._world.env.call_in(self.DURATION, self._end, None)
        self._world.env.call_in(self.PERIOD, self._inject, None)

    def _crash(self, leader: str) -> None:
        self._world.crash(leader, "unsynced")
        self._down.append(leader)

    def _cut_off(self, leader: str) -> None:
        others = [name for name in self._swarm.managers if name != leader]
        self._world.partition([[leader, *others[:1]], others[1:]])

    def _lose_messages(self, leader: str) -> None:
        names = self._swarm.managers
        self._world.set_link(names, names, self.LOSS)

    def _end(self, _: None) -> None:
        for name in self._down:
            self._world.boot(name)
        self._down.clear()
        self._world.heal()
