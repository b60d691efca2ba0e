"""A test harness for one expectation, in which the test controls the cluster and the clock."""

from __future__ import annotations

from simswarm.runner.expectations.checker import ExpectationChecker, ExpectationResult
from simswarm.runner.expectations.checks import build_checkers
from simswarm.runner.expectations.monitor import ExpectationMonitor
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Cluster, Scenario
from simswarm.scenario.model.expect import Expectation
from simswarm.scenario.programs.inference import infer_applications
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import (
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import ContainerSpec, NodeSpec, Replicated, ServiceSpec, TaskSpec
from simswarm.swarm.store import Created, Updated
from simswarm.worlds.sim.machine.images import Images
from simswarm.worlds.sim.network.faults import Condition, LinkFault
from tests.records import make_record

SCENARIO = Scenario(simswarm=1, name="stage", cluster=Cluster(managers=3, workers=2))


class World:
    """A world without faults, and what a monitor sees of it."""

    hosts = dict.fromkeys(("m1", "m2", "m3", "w1", "w2"))
    images = Images()
    committed_lost = 0
    logs_diverged_at = None
    cut: tuple[str, ...] = ()

    def list_delayed_connections(self) -> list[tuple[str, str]]:
        return []

    def is_cut(self, a, b):
        return (a in self.cut) != (b in self.cut)

    def get_link_condition(self, a, b, kind):
        return Condition(self.is_cut(a, b), LinkFault())

    @property
    def has_network_faults(self):
        return bool(self.cut)


class Stage:
    """A scene with one service `web`, and one expectation."""

    image = "shop/web:1"

    def __init__(self) -> None:
        self.world = World()
        self.view = ClusterView(self.world, SCENARIO, infer_applications(SCENARIO), self.world)
        self.tasks: dict[int, Task] = {}
        self.service: Service | None = None
        self.told: list[ExpectationResult] = []
        self.record("m1", "raft.role", role="leader", term=1, leader="m1")
        for number in (1, 2):
            spec = NodeSpec(labels=(("zone", "ab"[number - 1]),))
            said = NodeDescription(f"w{number}")
            node = Node(f"n{number}", spec, description=said, status=NodeStatus(NodeState.READY))
            self.commit(Created(node))

    def expect(self, **expectation) -> ExpectationChecker:
        """Watch one expectation, given as in a scenario."""
        resolver = Resolver(self.view, Entropy(1))
        checkers = build_checkers([Expectation.model_validate(expectation)], self.view, resolver)
        self.monitor = ExpectationMonitor(self.view, checkers, self.told.append)
        return checkers[0]

    def commit(self, *changes) -> None:
        self.view.committed.commit(changes, self.view.now)

    def deploy(self, replicas: int, **fields) -> None:
        old = self.service
        spec = ServiceSpec("web", TaskSpec(ContainerSpec(self.image)), Replicated(replicas))
        self.service = Service("s1", spec, spec_version=1, **fields)
        self.commit(Created(self.service) if old is None else Updated(self.service, old))

    def task(self, number: int, state: TaskState, node: str = "n1") -> None:
        spec = TaskSpec(ContainerSpec(self.image))
        wanted = TaskState.RUNNING
        task = Task(
            f"t{number}", spec, "s1", "web", TaskStatus(state), wanted, number, node, spec_version=1
        )
        old = self.tasks.get(number)
        self.tasks[number] = task
        self.commit(Created(task) if old is None else Updated(task, old))

    def record(self, node: str, kind: str, **fields) -> None:
        self.view.truth.on_record(make_record(self.view.now, node, kind, tuple(fields.items())))

    def start(self, number: int, node: str = "w1") -> None:
        self.record(
            node,
            "engine.container",
            task=f"t{number}",
            service="web",
            image=self.image,
            action="start",
        )

    def die(self, number: int, node: str = "w1") -> None:
        self.record(node, "engine.container", task=f"t{number}", service="web", action="die")

    def up(self, number: int, place: int = 1) -> None:
        self.start(number, f"w{place}")
        self.task(number, TaskState.RUNNING, f"n{place}")

    def at(self, seconds: float) -> None:
        self.view.now = int(seconds * SECOND)

    def look(self) -> None:
        self.view.invalidate_connectivity()
        self.monitor.observe(self.view.now)

    def wait(self, seconds: float) -> None:
        """Let time pass, asking at every instant the judge wished for."""
        end = int(seconds * SECOND)
        while True:
            wish = self.monitor.get_next_wakeup(self.view.now)
            if wish is None or wish > end:
                break
            self.view.now = wish
            self.look()
        self.view.now = end

    def end(self, seconds: float) -> ExpectationResult:
        self.wait(seconds)
        return self.monitor.finish(self.view.now)[0]
