"""Overlay network forwarding: maps each address to its host, using the gossiped peer table.

The kernel needs two entries to reach a remote task: a neighbour (address to MAC) and a forwarding
entry (MAC to host). They exist only while this node has a task on the network itself.

While several endpoints claim an address, which happens if addresses are reused early, the kernel
entry points to the first endpoint. When that endpoint is removed, the next one replaces it.

Source: libnetwork drivers/overlay (peerdb.go, joinleave.go), osl/neigh_linux.go, as in Docker
20.10.24.
"""

from __future__ import annotations

from typing import NamedTuple


class Peer(NamedTuple):
    """An endpoint that uses an overlay IP address; `host` is empty for local endpoints."""

    endpoint: str
    host: str = ""


def derive_mac_address(address: str) -> str:
    """Return an endpoint's MAC address, which is derived from its IPv4 address."""
    return "02:42:" + ":".join(f"{int(part):02x}" for part in address.split("."))


class OverlayPeers:
    """One node's peer table and kernel forwarding entries for one overlay network."""

    def __init__(self, host: str) -> None:
        """Create an empty table.

        Args:
            host: The address of this node.
        """
        self._host = host
        self.peers: dict[str, dict[Peer, None]] = {}
        """The endpoints that claim each address."""
        self.reachable: dict[str, str] = {}
        """The kernel's entries: the host to which packets for an address are sent."""
        self._local_endpoint_count = 0
        """The number of endpoints that this node has on the network."""

    def host_of(self, address: str) -> str | None:
        """Look up the host to which packets for an overlay address are sent.

        Args:
            address: An IP address on the overlay network.

        Returns:
            The host's address, an empty string for a local endpoint, or None if the kernel has no
            forwarding entry.
        """
        if any(not peer.host for peer in self.peers.get(address, ())):
            return ""
        return self.reachable.get(address)

    def add(self, address: str, peer: Peer) -> None:
        """Add a record of the peer table.

        Args:
            address: The overlay address that the endpoint claims.
            peer: The endpoint's id and host. A gossiped record that names this node as its host is
                ignored, because local endpoints are added by `join`.
        """
        if peer.host == self._host:
            return
        self.peers.setdefault(address, {})[peer] = None
        self._add_kernel_entry(address, peer)

    def remove(self, address: str, peer: Peer) -> None:
        """Remove a record of the peer table. Another endpoint that claims the address takes over.

        Args:
            address: The overlay address that the endpoint claimed.
            peer: The endpoint's id and host, as passed to `add`.
        """
        if peer.host == self._host:
            return
        claims = self.peers.get(address, {})
        claims.pop(peer, None)
        if not claims:
            self.peers.pop(address, None)
        if peer.host and self._local_endpoint_count:
            if self.reachable.get(address) != peer.host:
                return
            del self.reachable[address]
        if claims:
            self._add_kernel_entry(address, next(iter(claims)))

    def join(self, address: str, endpoint: str) -> None:
        """Add a local endpoint. The first one creates the kernel entries for all known peers.

        Args:
            address: The endpoint's overlay address.
            endpoint: The endpoint's id.
        """
        self._local_endpoint_count += 1
        self.add(address, Peer(endpoint))
        if self._local_endpoint_count == 1:
            for peer_address, claims in self.peers.items():
                for peer in claims:
                    self._add_kernel_entry(peer_address, peer)

    def leave(self, address: str, endpoint: str) -> None:
        """Remove a local endpoint. Removing the last one deletes all kernel entries.

        Args:
            address: The endpoint's overlay address.
            endpoint: The endpoint's id.
        """
        self.remove(address, Peer(endpoint))
        self._local_endpoint_count -= 1
        if not self._local_endpoint_count:
            self.reachable.clear()

    def _add_kernel_entry(self, address: str, peer: Peer) -> None:
        if peer.host and self._local_endpoint_count:
            self.reachable.setdefault(address, peer.host)
