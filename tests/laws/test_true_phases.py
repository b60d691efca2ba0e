"""In generated recoveries, the phase of each period is true of the simulated world.

A scenario runs twice. The first run gives the periods, and the second inspects the machines, the
links and the stored tasks during each of them, without the code that names the phases.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from random import Random

import pytest

import simswarm
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.engine import PullImage
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import NodeState, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, NodeRole
from tests.laws.laws import check_phases
from tests.laws.recoveries import generate_troubled_recovery

MANAGERS = ("m1", "m2", "m3")


class Facts:
    """The answers of a running simulation to the claims that phases make."""

    def __init__(self, runner: ScenarioRunner) -> None:
        self.world = runner.simulation.world
        self.hosts = self.world.hosts
        self.store = runner.state.committed

    def confirm(self, phase: str) -> bool:
        if not self.can_elect():
            return phase == "no_quorum"
        match phase:
            case "no_quorum":
                return False
            case "pull":
                queues = (q for host in self.hosts.values() for q in host.engine._queues.values())
                return any(isinstance(queue[0].command, PullImage) for queue in queues)
            case "dispatch":
                return any(map(self.is_undelivered, self.list_tasks()))
            case "placement":
                pending = (t for t in self.list_tasks() if t.status.state <= TaskState.PENDING)
                return not all(map(self.has_room, pending))
            case "paused":
                updates = filter(None, (service.update for service in self.store.services.values()))
                paused = UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED
                return any(update.state in paused for update in updates)
        return True

    def list_managers(self) -> list[str]:
        hosts = map(self.hosts.get, MANAGERS)
        return [host.name for host in hosts if host.consensus and not host.paused]

    def can_elect(self) -> bool:
        up = self.list_managers()
        return any(not self.world.is_cut(a, b) for a in up for b in up if a != b)

    def list_tasks(self) -> list:
        return [task for service in self.store.services.values() for task in service.tasks.values()]

    def is_undelivered(self, task) -> bool:
        if task.status.state is not TaskState.ASSIGNED:
            return False
        node = self.hosts[self.store.node_names[task.node_id]].node
        return node is not None and (node.agent is None or node.agent.task(task.id) is None)

    def has_room(self, task) -> bool:
        nodes = (facts.node for facts in self.store.nodes.values())
        return any(self.fits(task, node) for node in nodes if task.node_id in ("", node.id))

    def fits(self, task, node) -> bool:
        host = self.hosts[node.name]
        leader = max(self.list_managers(), key=self.rank_as_leader)
        is_reachable = host.up and not host.paused and not self.world.is_cut(node.name, leader)
        reserved = sum(
            other.spec.reservations.memory_bytes
            for other in self.list_tasks()
            if other.node_id == node.id
            and TaskState.ASSIGNED <= other.status.state <= TaskState.RUNNING
        )
        free = node.description.resources.memory_bytes - reserved
        return (
            (is_reachable or node.status.state is NodeState.READY)
            and node.spec.availability is Availability.ACTIVE
            and (node.role is NodeRole.WORKER or not task.spec.placement.constraints)
            and task.spec.reservations.memory_bytes <= free
        )

    def rank_as_leader(self, name: str) -> tuple[bool, int]:
        raft = self.hosts[name].consensus.raw.raft
        return raft.leader == raft.id, raft.term


def list_probes(run: simswarm.Run) -> Iterator[tuple[int, str]]:
    """Yield the first and last microsecond of each period, and every second between them."""
    for result in run.expectations:
        for phase, start, end in result.periods:
            first, last = round(start * SECOND) + 1000, round(end * SECOND) - 1000
            if first < last:
                yield from ((at, phase) for at in (*range(first, last, SECOND), last))


def find_false_phases(run: simswarm.Run) -> Iterator[str]:
    runner = ScenarioRunner(run.scenario, RunOptions(checks_invariants=False, digest=False))
    runner.form()
    facts = Facts(runner)
    for at, phase in sorted(list_probes(run)):
        runner.advance(at)
        if not facts.confirm(phase):
            yield f"{phase} at {at / SECOND} s"


@pytest.mark.slow
@pytest.mark.parametrize("scenarios", [7, pytest.param(300, marks=pytest.mark.soak)])
def test_each_phase_is_true_of_the_world(scenarios):
    seen = Counter()
    violations = {}
    for number in range(scenarios):
        random = Random(number)
        scenario = generate_troubled_recovery(random)
        run = simswarm.run(scenario)
        if found := [*check_phases(scenario, run, random), *find_false_phases(run)]:
            violations[number] = f"{found[0]} in {json.dumps(scenario)}"
        seen.update(phase for result in run.expectations for phase in result.phases)
    assert violations == {}
    assert {"no_quorum", "election", "placement", "dispatch", "pull", "paused"} <= set(seen)
