"""Records of gossip, and of the tables that it fills."""

from __future__ import annotations

from typing import Literal, TypeAlias

from msgspec import field

from simswarm.swarm.base.trace.record import TraceRecord

MemberStateName: TypeAlias = Literal["alive", "suspect", "dead", "left"]


class MemberStateChanged(TraceRecord, frozen=True, kw_only=True, tag="gossip.member"):
    """This node's view of another one changes."""

    subject: str
    previous: MemberStateName | None = field(name="from")
    to: MemberStateName
    incarnation: int


class GossipKeysRotated(TraceRecord, frozen=True, kw_only=True, tag="gossip.keys"):
    """This node has followed a rotation of the gossip keys, which are named by Lamport times."""

    primary: int
    installed: tuple[int, ...]


class GossipUnreadable(TraceRecord, frozen=True, kw_only=True, tag="gossip.unreadable"):
    """This node lacks the key of a message; recorded once, until it can read that source again."""

    source: str
    key: int


class OverlayMembershipChanged(TraceRecord, frozen=True, kw_only=True, tag="overlay.network"):
    """This node joins or leaves a network."""

    network: str
    action: Literal["join", "leave"]


class ServiceRecordChanged(TraceRecord, frozen=True, kw_only=True, tag="overlay.record"):
    """This node adds, disables or removes a task in its tables of names and load balancers."""

    network: str
    service: str
    task: str
    address: str
    action: Literal["add", "disable", "remove"]
    name: str
    ingress: bool = False
