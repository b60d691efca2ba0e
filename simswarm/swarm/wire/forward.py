"""Messages that managers forward to and from the leader.

Messages of agents (`ToLeader`, `FromLeader`) and calls of clients (`ForwardCall`, `ForwardedPart`,
`ForwardedResult`) are forwarded as whole frames, and never more than once.

Source: swarmkit protobuf/plugin/raftproxy.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Address, Channel, Identity
from simswarm.swarm.base.values import Value


class ToLeader(Value, frozen=True, tag=110):
    """A message from the node `origin` that a follower manager forwards to the leader."""

    origin: Address
    identity: Identity
    frame: bytes


class FromLeader(Value, frozen=True, tag=111):
    """A message from the leader that a follower manager relays to the node `target`."""

    target: Address
    frame: bytes
    channel: Channel = Channel.CONTROL
    """The channel on which to forward it, so that assignments don't delay heartbeats."""


class ForwardCall(Value, frozen=True, tag=112):
    """A client request that a manager forwards to the leader, under its own request `id`."""

    id: int
    identity: Identity
    frame: bytes


class ForwardedResult(Value, frozen=True, tag=113):
    """The final response to a forwarded call."""

    id: int
    frame: bytes


class ForwardedPart(Value, frozen=True, tag=126):
    """A part of a streamed response to a forwarded call; more will follow."""

    id: int
    frame: bytes


class ForgetCall(Value, frozen=True, tag=127):
    """Cancel a forwarded call, because its client no longer waits for the response."""

    id: int


class NotLeading(Value, frozen=True, tag=114):
    """A manager's response that it can't handle a forwarded message, as it isn't the leader."""

    origin: Address = ""


ForwardMessage = (
    ToLeader | FromLeader | ForwardCall | ForwardedPart | ForwardedResult | ForgetCall | NotLeading
)
