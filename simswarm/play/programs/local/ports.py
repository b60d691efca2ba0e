"""Find the container of `docker run` that publishes a port."""

from __future__ import annotations

from dataclasses import replace

from simswarm.play.program import Invocation
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.worlds.sim.machine.containers import Container


async def find_publishing_container(
    invocation: Invocation, node: str, port: int
) -> tuple[Container, int] | None:
    """Return the running container that publishes a TCP port on a node and belongs to no task.

    The second value is the container's own port. Return None if there is no such container, or if
    the current node can't reach `node`.
    """
    playground = invocation.playground
    view = playground.session.runner.state
    is_reachable = node == invocation.node or view.can_containers_communicate(invocation.node, node)
    if not is_reachable or playground.engines.node(node) is None:
        return None
    client = DaemonClient(replace(invocation, node=node))
    for summary in await client.call("GET /containers/json"):
        container = client.find_container(summary["Id"]).state
        for item in () if container.config.task else summary["Ports"] or ():
            if (item.get("PublicPort"), item["Type"]) == (port, "tcp"):
                return container, item["PrivatePort"]
    return None
