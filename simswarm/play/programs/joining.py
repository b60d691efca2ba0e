"""Refuse `docker swarm join` at once if its address belongs to a node that isn't a manager.

Only managers listen on the swarm port. The simulated network has no closed ports, so the joining
node would otherwise keep trying until it times out.
"""

from __future__ import annotations

from simswarm.docker.addresses import format_join_refusal
from simswarm.docker.client.commands.swarm import JoinCommand
from simswarm.docker.errors import Refusal
from simswarm.play.playground import Playground
from simswarm.play.program import Invocation
from simswarm.swarm.model.specs import NodeRole


def require_listening_manager(invocation: Invocation, command: JoinCommand) -> None:
    """Raise `Refusal` if the node that the command contacts would refuse the connection."""
    playground = invocation.playground
    joiner = playground.engines.node(invocation.node)
    if joiner is None or joiner.lifecycle.info.bound or not command.token.startswith("SWMTKN-"):
        return  # dockerd reports these errors before it connects.
    targets = playground.session.addresses.resolve_join_address(command.manager)
    if all(_is_port_closed(playground, invocation.node, target) for target in targets):
        raise Refusal(format_join_refusal(command.manager))


def _is_port_closed(playground: Playground, source: str, target: str) -> bool:
    view = playground.session.runner.state
    node = playground.engines.node(target)
    if node is None or node.manager is not None or not view.can_communicate(source, target):
        return False
    # A node that has just been promoted or restarted is about to listen.
    facts = view.committed.find_node(target)
    return facts is None or facts.node.spec.role is not NodeRole.MANAGER
