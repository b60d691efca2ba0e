"""Routes messages to agents and clients: directly, or through another manager.

agent  <── this leader                        client <── this leader
agent  <── its manager <── this leader        client <── its manager <── this leader
"""

from __future__ import annotations

from typing import Protocol

from simswarm.swarm.base.effects import Address, Channel, Outbox
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.control import Result
from simswarm.swarm.wire.forward import FromLeader


class Route(Value, frozen=True):
    """The network route to an agent: its address (`origin`), and the relaying manager (`via`)."""

    origin: Address
    via: Address = ""


def send_to_agent(out: Outbox, route: Route, message: Value, channel: Channel) -> None:
    """Send a message to an agent, through the manager that it is connected to."""
    if route.via:
        relay = FromLeader(route.origin, out.encode(message), channel)
        out.send(route.via, relay, channel)
    else:
        out.send(route.origin, message, channel)


class CallerRef(Value, frozen=True):
    """A reference to a client call: its id and, if forwarded, the forwarding manager (`via`)."""

    id: int
    via: Address = ""


class Responder(Protocol):
    """Sends responses to clients. Responses to a disconnected client are dropped."""

    def respond(self, caller: CallerRef, result: Result) -> None:
        """Send the response, or the final part of a streamed response."""

    def send_part(self, caller: CallerRef, part: Result) -> None:
        """Send one part of a streamed response. More parts will follow."""
