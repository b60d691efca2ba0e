"""Creates a swarm in a simulated world, and enrols workers with join tokens."""

from __future__ import annotations

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.objects import Cluster, Node, NodeState
from simswarm.swarm.model.specs import ClusterSpec, NodeRole
from simswarm.swarm.wire.control import GetCluster, UpdateCluster
from simswarm.worlds.sim.world import SimulatedWorld

FOUNDER = NodeConfig("m1", "m1", NodeRole.MANAGER, ("m1",), (Member(1, "m1", "m1"),), True)


def founded(**spec) -> SimulatedWorld:
    """`docker swarm init` on m1."""
    world = SimulatedWorld(1)
    world.add(replace(FOUNDER, cluster=ClusterSpec(**spec)))
    world.boot("m1")
    world.run(2 * SECOND)
    return world


def cluster(world: SimulatedWorld) -> Cluster:
    return world.host("m1").node.manager.store.find(Cluster)[0]


def add(world: SimulatedWorld, name: str, token: str = "", **settings) -> None:
    token = token or cluster(world).root_ca.worker_token
    world.add(NodeConfig(name, name, NodeRole.WORKER, ("m1",), join_token=token), **settings)
    world.boot(name)


def run(world: SimulatedWorld, span: int) -> None:
    world.run(world.now + span)


def own(world: SimulatedWorld, name: str):
    return world.host(name).node.credentials


def ask(world, request, name="m1"):
    answers: list = []
    world.call(name, request, answers.append, 20 * SECOND)
    run(world, 1 * SECOND)
    return answers[0]


def update(world, *rotate, **spec):
    found = ask(world, GetCluster()).cluster
    request = UpdateCluster(found.id, found.meta.version, replace(found.spec, **spec), rotate)
    return ask(world, request)


def ready(world) -> set[str]:
    nodes = world.host("m1").node.manager.store.find(Node)
    return {node.name for node in nodes if node.status.state is NodeState.READY}


def swarm(workers: int = 2):
    world = founded()
    for number in range(workers):
        add(world, f"w{number}")
    run(world, 2 * SECOND)
    return world
