"""Overlay peers: a node derives from the peer table on which host each address of a network is.

The kernel needs two entries to reach a remote task: a neighbour (address to MAC) and a forwarding
entry (MAC to host). They exist only while this node has a task on the network itself.

While several endpoints claim an address, which happens if addresses are given out again early, the
kernel has the first one. When it goes, another one takes its place.

Source: libnetwork drivers/overlay (peerdb.go, joinleave.go), osl/neigh_linux.go, as in Docker
20.10.24.
"""

from __future__ import annotations

from typing import NamedTuple


class Peer(NamedTuple):
    """An endpoint that claims an address. `host` is empty if it is on this node."""

    endpoint: str
    host: str = ""


def mac_of(address: str) -> str:
    """Return the MAC of an endpoint, which follows from its IPv4 address."""
    return "02:42:" + ":".join(f"{int(part):02x}" for part in address.split("."))


class OverlayPeers:
    """The peers of one network, and what the kernel knows of them."""

    def __init__(self, host: str) -> None:
        """`host`: the address of this node."""
        self._host = host
        self.peers: dict[str, dict[Peer, None]] = {}
        """The endpoints that claim each address."""
        self.reachable: dict[str, str] = {}
        """The kernel's entries: the host to which packets for an address are sent."""
        self._local = 0
        """The number of tasks on this node."""

    def host_of(self, address: str) -> str | None:
        """Return the host to which packets for an address go: empty if it is this one; None if
        they go nowhere."""
        if any(not peer.host for peer in self.peers.get(address, ())):
            return ""
        return self.reachable.get(address)

    def add(self, address: str, peer: Peer) -> None:
        """Handle an endpoint that claims an address. Its own endpoints a node knows by `join`."""
        if peer.host == self._host:
            return
        self.peers.setdefault(address, {})[peer] = None
        self._program(address, peer)

    def remove(self, address: str, peer: Peer) -> None:
        """Handle the end of a claim."""
        if peer.host == self._host:
            return
        claims = self.peers.get(address, {})
        claims.pop(peer, None)
        if not claims:
            self.peers.pop(address, None)
        if peer.host and self._local:
            if self.reachable.get(address) != peer.host:
                return
            del self.reachable[address]
        if claims:
            self._program(address, next(iter(claims)))

    def join(self, address: str, endpoint: str) -> None:
        """Handle a new task of this node. The first one brings all known peers to the kernel."""
        self._local += 1
        self.add(address, Peer(endpoint))
        if self._local == 1:
            for known, claims in self.peers.items():
                for peer in claims:
                    self._program(known, peer)

    def leave(self, address: str, endpoint: str) -> None:
        """Handle the end of a task of this node."""
        self.remove(address, Peer(endpoint))
        self._local -= 1
        if not self._local:
            self.reachable.clear()

    def _program(self, address: str, peer: Peer) -> None:
        if peer.host and self._local:
            self.reachable.setdefault(address, peer.host)
