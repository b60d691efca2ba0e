"""Find the container of `docker run` that publishes a port."""

from __future__ import annotations

from dataclasses import replace

from simswarm.play.program import Invocation
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.worlds.sim.machine.containers import Container


async def find_publishing_container(
    invocation: Invocation, node: str, port: int
) -> Container | None:
    """Return the running container that publishes a TCP port on a node and belongs to no task.

    Return None if there is none, or if the current node can't reach `node`.
    """
    playground = invocation.playground
    view = playground.session.runner.simulation.view
    is_reachable = node == invocation.node or view.can_containers_communicate(invocation.node, node)
    if not is_reachable or playground.engines.node(node) is None:
        return None
    client = DaemonClient(replace(invocation, node=node))
    for summary in await client.call("GET /containers/json"):
        container = client.find_container(summary["Id"]).state
        published = [(item.get("PublicPort"), item["Type"]) for item in summary["Ports"] or ()]
        if not container.config.task and (port, "tcp") in published:
            return container
    return None
