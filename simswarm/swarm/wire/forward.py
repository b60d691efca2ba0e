"""Messages that managers forward to and from the leader.

Messages of agents (`ToLeader`, `FromLeader`) and calls of clients (`ForwardCall`, `ForwardedPart`,
`ForwardedResult`) are forwarded as whole frames, and never more than once.

Source: swarmkit protobuf/plugin/raftproxy.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Address, Channel, Identity
from simswarm.swarm.base.values import Value


class ToLeader(Value, frozen=True, tag=110):
    """A frame that `origin` sent to this manager, forwarded to the leader."""

    origin: Address
    identity: Identity
    frame: bytes


class FromLeader(Value, frozen=True, tag=111):
    """A frame of the leader for `target`, which is connected to this manager."""

    target: Address
    frame: bytes
    channel: Channel = Channel.CONTROL
    """The channel on which to forward it, so that assignments don't delay heartbeats."""


class ForwardCall(Value, frozen=True, tag=112):
    """A client's call; `id` is the forwarding manager's number for it."""

    id: int
    identity: Identity
    frame: bytes


class ForwardedResult(Value, frozen=True, tag=113):
    """The answer to a forwarded call."""

    id: int
    frame: bytes


class ForwardedPart(Value, frozen=True, tag=126):
    """A part of the answer to a forwarded call; more will follow."""

    id: int
    frame: bytes


class ForgetCall(Value, frozen=True, tag=127):
    """The client no longer waits for the answer to a forwarded call, or for its remaining parts."""

    id: int


class NotLeading(Value, frozen=True, tag=114):
    """The receiver of `origin`'s message isn't the leader (any more): find the new one."""

    origin: Address = ""


ForwardMessage = (
    ToLeader | FromLeader | ForwardCall | ForwardedPart | ForwardedResult | ForgetCall | NotLeading
)
