"""A real swarm in a simulated world, for tests."""

from __future__ import annotations

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, Replicated, ServiceSpec, TaskSpec
from simswarm.swarm.wire.control import CreateService
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from simswarm.worlds.sim.world import SimulatedWorld
from tools.founding import prepare_swarm

UP = 2 * SECOND
"""The time that `swarm` marks as t = 0; it has formed well before."""


def swarm(managers=3, workers=2, seed=1, **settings):
    """Managers that boot from a common member list, and workers; t = 0 is marked."""
    world = SimulatedWorld(seed, **settings)
    names = tuple(f"m{number + 1}" for number in range(managers))
    members = tuple(Member(number + 1, name, name) for number, name in enumerate(names))
    configs = [
        NodeConfig(name, name, NodeRole.MANAGER, names, members=members, campaign=name == names[0])
        for name in names
    ]
    for number in range(workers):
        name = f"w{number + 1}"
        configs.append(NodeConfig(name, name, NodeRole.WORKER, names))
    for config, identity in prepare_swarm(configs, Entropy(seed), WALL_EPOCH):
        world.add(config, identity=identity)
    for name in world.hosts:
        world.boot(name)
    world.run(UP)
    world.mark_origin()
    return world


def create_service(world, name="web", replicas=4):
    """Ask m1 for a service; returns the list that will hold the answer."""
    replies = []
    spec = ServiceSpec(
        name=name, task=TaskSpec(ContainerSpec("nginx:1")), mode=Replicated(replicas)
    )
    world.call("m1", CreateService(spec), replies.append, 20 * SECOND)
    return replies


def running(world, service="web"):
    """Return the nodes whose engines run a container of a service, once per container."""
    return sorted(
        host.name
        for host in world.hosts.values()
        for container in host.engine.containers.values()
        if container.running and container.config.service == service
    )
