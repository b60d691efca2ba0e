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


def init_swarm(**spec) -> SimulatedWorld:
    """Return a world in which m1 has run `docker swarm init`."""
    world = SimulatedWorld(1)
    world.add(replace(FOUNDER, cluster=ClusterSpec(**spec)))
    world.boot("m1")
    world.run(2 * SECOND)
    return world


def get_cluster(world: SimulatedWorld) -> Cluster:
    return world.host("m1").node.manager.store.find(Cluster)[0]


def add_worker(world: SimulatedWorld, name: str, token: str = "", **settings) -> None:
    token = token or get_cluster(world).root_ca.worker_token
    world.add(NodeConfig(name, name, NodeRole.WORKER, ("m1",), join_token=token), **settings)
    world.boot(name)


def run(world: SimulatedWorld, span: int) -> None:
    world.run(world.now + span)


def get_credentials(world: SimulatedWorld, name: str):
    return world.host(name).node.credentials


def send_request(world, request, name="m1"):
    responses: list = []
    world.call(name, request, responses.append, 20 * SECOND)
    run(world, 1 * SECOND)
    return responses[0]


def update_cluster(world, *rotate, **spec):
    found = send_request(world, GetCluster()).cluster
    request = UpdateCluster(found.id, found.meta.version, replace(found.spec, **spec), rotate)
    return send_request(world, request)


def list_ready_nodes(world) -> set[str]:
    nodes = world.host("m1").node.manager.store.find(Node)
    return {node.name for node in nodes if node.status.state is NodeState.READY}


def build_swarm(workers: int = 2):
    world = init_swarm()
    for number in range(workers):
        add_worker(world, f"w{number}")
    run(world, 2 * SECOND)
    return world
