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
    """The way to an agent at `origin`: directly, or if `via` is set, through that manager."""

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
    """A client's call: number `id` at this manager, or if `via` is set, at that manager."""

    id: int
    via: Address = ""


class Answers(Protocol):
    """Sends answers to clients. Answers to a client that is gone are dropped."""

    def answer(self, caller: CallerRef, result: Result) -> None:
        """Send the answer, or the last part of one."""

    def send_part(self, caller: CallerRef, part: Result) -> None:
        """Send a part of an answer; more will follow."""
