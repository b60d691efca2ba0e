"""Counts the addresses of overlay networks, which tasks, services and nodes share."""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.swarm.model.networks import Attachment, VirtualAddress, parse_subnet
from simswarm.swarm.model.objects import Network

RESERVED_ADDRESSES = 3
"""The number of unusable addresses per subnet: the network, broadcast and gateway addresses."""


def count_usable_addresses(network: Network) -> int:
    """Return the number of addresses that can certainly be allocated in a network's subnets."""
    subnets = (parse_subnet(subnet.range or subnet.subnet) for subnet in network.subnets)
    return sum(
        subnet.num_addresses - RESERVED_ADDRESSES for subnet in subnets if subnet is not None
    )


def count_free_addresses(network: Network, holders: Iterable[Attachment | VirtualAddress]) -> int:
    """Return the number of a network's usable addresses that none of the holders has."""
    used = sum(holder.network_id == network.id for holder in holders)
    return count_usable_addresses(network) - used
