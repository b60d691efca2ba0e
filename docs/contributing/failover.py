"""A leader failover with only the core, `swarm` and `worlds`: no scenario, runner or checks.

Run it with `python docs/contributing/failover.py`. It shows how the core fits together, but its
names aren't public, and may change in any release. Your own programs should use `simswarm.Cluster`.
"""

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, Replicated, ServiceSpec, TaskSpec
from simswarm.swarm.wire.control import CreateService, GetCluster, InitSwarm, JoinSwarm
from simswarm.worlds.sim.world import SimulatedWorld

# The world has the clock, the network and the disks. Each machine boots one node of Swarm.
world = SimulatedWorld(seed=1)
for name in ("m1", "m2", "m3"):
    world.add(NodeConfig(name, name, NodeRole.MANAGER, (), description=NodeDescription(name)))
    world.boot(name)


def call(node, request):
    """Send a request to a node, simulate five seconds, and return the response."""
    responses = []
    world.call(node, request, responses.append, 5 * SECOND)
    world.run(world.now + 5 * SECOND)
    return responses[0]


# These are the requests of `docker swarm init`, `docker swarm join` and `docker service create`.
call("m1", InitSwarm())
token = call("m1", GetCluster()).cluster.root_ca.token(NodeRole.MANAGER)
call("m2", JoinSwarm(("m1",), token))
call("m3", JoinSwarm(("m1",), token))
call("m1", CreateService(ServiceSpec("web", TaskSpec(ContainerSpec("nginx")), Replicated(3))))

world.mark_origin()  # The trace counts its times from here, so earlier ones are negative.
world.crash("m1")
world.run(world.now + 60 * SECOND)

for record in world.trace:
    match record:
        case RaftRoleChanged(role="leader"):
            print(f"{record.t:5.1f}s  {record.node} leads term {record.term}")
        case ContainerChanged(action="start" | "die"):
            print(f"{record.t:5.1f}s  {record.node} {record.action} web.{record.slot}")
