"""The authorization table: the identities that may send each type of message.

                no certificate   worker   manager   client of this manager's socket
    ANYONE            yes          yes      yes
    MEMBER            ──           yes      yes
    MANAGER           ──           ──       yes
    CALL              ──           ──       ──           yes

`pki.verify` derives an identity from certificates; it accompanies every message, in simulated and
live runs. A control API request arrives from a local client (a call), or inside a `ForwardCall` of
another manager.

Invariants:
    I1. The table contains every message of the codec (checked at import).

Source: swarmkit api/*.proto (tls_authorization), ca/auth.go (AuthorizeForwardedRoleAndOrg).

The dispatcher checks the ownership of tasks and sessions, and `manager/ca/server.py` handles
removed nodes.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum
from typing import Any, get_args

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.gossip.agent import GossipMessage
from simswarm.swarm.raft import RaftMessage
from simswarm.swarm.wire.ca import FromCA, RootCertificate, ToCA
from simswarm.swarm.wire.codec import Message
from simswarm.swarm.wire.consensus import TransportMessage
from simswarm.swarm.wire.control import LocalRequest, Request, Result
from simswarm.swarm.wire.dispatcher import FromAgent, ToAgent
from simswarm.swarm.wire.forward import ForwardMessage
from simswarm.swarm.wire.raft_join import JoinRaftMessage


class Access(IntEnum):
    """The authorization level that the sender of a message must have."""

    ANYONE = 0
    """Any sender, even without a certificate."""
    MEMBER = 1
    """Every node of this swarm."""
    MANAGER = 2
    CALL = 3
    """Only clients, through the control API; never accepted from a node."""


_GROUPS: tuple[tuple[Any, Access], ...] = (
    (ToCA, Access.ANYONE),
    (FromCA, Access.MANAGER),
    (FromAgent, Access.MEMBER),
    (GossipMessage, Access.MEMBER),
    (ToAgent, Access.MANAGER),
    (RaftMessage, Access.MANAGER),
    (TransportMessage, Access.MANAGER),
    (JoinRaftMessage, Access.MANAGER),
    (ForwardMessage, Access.MANAGER),
    (Request | LocalRequest | Result, Access.CALL),
)
ACCESS: Mapping[type, Access] = {
    **{kind: access for messages, access in _GROUPS for kind in get_args(messages)},
    # A node that asks for the root can't verify the sender yet; it checks the root by its token.
    RootCertificate: Access.ANYONE,
}
"""The senders that each message is accepted from."""
assert set(ACCESS) == set(get_args(Message)), "ACCESS must list exactly the types in Message"


def is_authorized_sender(identity: Identity, kind: type, cluster_id: str) -> bool:
    """Return True if a peer is authorized to send this message type within the given cluster.

    An empty `cluster_id` means that the receiver knows its swarm only by the root certificate.
    """
    access = ACCESS[kind]
    if access is Access.ANYONE:
        return True
    if access is Access.CALL or not identity.node_id:
        return False
    if cluster_id and identity.cluster_id != cluster_id:
        return False
    return access is Access.MEMBER or identity.role == "manager"
