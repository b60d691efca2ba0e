"""Find the Docker daemon to which a docker command connects, and check that it responds."""

from __future__ import annotations

import re

from simswarm.play.program import CommandError, Invocation
from simswarm.swarm.base.time import SECOND, Duration, format_duration

SOCKET = "unix:///var/run/docker.sock"
NO_DAEMON = f"Cannot connect to the Docker daemon at {SOCKET}. Is the docker daemon running?"
CONNECT_TIMEOUT: Duration = 10 * SECOND
"""The time for which a command waits for a paused node. Docker's own client would wait forever."""
_HOST = re.compile(r"(?:(?:ssh|tcp)://)?(?:[^@/]+@)?(?P<name>[^@/:]*)(?::[0-9]+)?/?")


def resolve_docker_host(invocation: Invocation, host: str) -> str:
    """Return the node that a value of `--host` or `DOCKER_HOST` names, such as `ssh://node2`."""
    match = _HOST.fullmatch(host)
    if host in (SOCKET, "unix://") or (match and match["name"] in ("", "localhost", "127.0.0.1")):
        return invocation.node
    node = invocation.playground.session.addresses.find_node(match["name"]) if match else None
    if node is None:
        nodes = ", ".join(invocation.playground.nodes)
        raise CommandError(f"error during connect: no such host: {host} (the nodes are {nodes})")
    return node


async def require_daemon(invocation: Invocation) -> None:
    """Raise `CommandError` if the node is down, or is still paused after `CONNECT_TIMEOUT`."""
    playground = invocation.playground
    node = invocation.node
    truth = playground.session.runner.state.truth
    deadline = playground.session.now + CONNECT_TIMEOUT
    while playground.engines.node(node) is None:
        if node not in truth.paused:
            is_booting = playground.session.runner.simulation.actions.boots.is_booting(node)
            hint = "is still booting" if is_booting else f"is down; `sim restart {node}` starts it"
            raise CommandError(f"{NO_DAEMON}\nsimswarm: {node} {hint}")
        if playground.session.now >= deadline:
            raise CommandError(
                f"error during connect: the Docker daemon did not answer within "
                f"{format_duration(CONNECT_TIMEOUT)}, "
                f"because {node} is {truth.describe_pause(node)}; "
                f"`sim resume {node}` lets it continue"
            )
        await playground.wait(SECOND)
