"""The gossip layer as a standalone library: SWIM, Lifeguard, NetworkDB and service discovery.

    from simswarm.gossip import Key, NetworkDB

The implementation and its README are in `swarm/gossip/`.
"""

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.gossip.agent import GossipAgent
from simswarm.swarm.gossip.broadcasts import BroadcastQueue
from simswarm.swarm.gossip.discovery import Endpoint, ServiceDiscovery
from simswarm.swarm.gossip.keyring import KeyRing
from simswarm.swarm.gossip.memberlist import MemberList, MemberObserver, MemberState
from simswarm.swarm.gossip.networkdb import Key, NetworkDB, TableObserver
from simswarm.swarm.gossip.overlay import OverlayPeers
from simswarm.swarm.gossip.probe import Probe
from simswarm.swarm.gossip.timing import Tuning

__all__ = [
    "BroadcastQueue",
    "Endpoint",
    "Entropy",
    "GossipAgent",
    "Key",
    "KeyRing",
    "MemberList",
    "MemberObserver",
    "MemberState",
    "NetworkDB",
    "OverlayPeers",
    "Probe",
    "ServiceDiscovery",
    "TableObserver",
    "Tuning",
]
