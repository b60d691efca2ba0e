"""Allocates subnets and VXLAN ids to networks, and addresses within them.

    Network ──allocate──> pools (subnet, gateway), VXLAN ids ──take_address──> addresses

Node-local networks (bridge, host, …) need no allocation: each node manages them itself.

Invariants:
    I1. An address in use is not allocated again.
    I2. The allocation of a network is all-or-nothing.

Source: swarmkit manager/allocator/cnmallocator/networkallocator.go (Allocate, Deallocate,
allocatePools, allocateDriverState); libnetwork drivers/overlay/ovmanager (ids from 4096).
`services.py` and `allocator.py` decide which addresses a service, task or node needs.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from functools import lru_cache

from simswarm.swarm.base.numerals import parse_unsigned
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.defaults import ADDRESS_POOL, SUBNET_SIZE
from simswarm.swarm.model.networks import (
    NODE_LOCAL_DRIVERS,
    OVERLAY,
    VXLAN_IDS,
    Attachment,
    Driver,
    IpamConfig,
    Subnet,
)
from simswarm.swarm.model.objects import Network


class NumberAllocator:
    """A sequential allocator of integers: ports, VXLAN ids, or address offsets within a subnet.

        0 1 2 3 4 5 6 7      # taken    ^ next search starts here
        # # # . . # . .
                ^

    A search starts after the last number found and wraps around, so that a released number is
    not reused immediately. Allocating a specific number doesn't move the start.

    Invariants:
        I1. A number is not allocated again before it is released.

    Source: libnetwork bitseq/sequence.go, idm/idm.go (serial allocation).
    """

    def __init__(self, size: int) -> None:
        self._size = size
        self._next = 0
        self._taken: dict[int, None] = {}

    def __len__(self) -> int:
        return len(self._taken)

    def take(self, number: int) -> bool:
        """Allocate a specific number. Return False if it is in use or out of range."""
        if number in self._taken or not 0 <= number < self._size:
            return False
        self._taken[number] = None
        return True

    def allocate_next_free(self, first: int = 0, last: int | None = None) -> int | None:
        """Allocate the next free number from `first` to `last`. Return None if none is free."""
        end = self._size if last is None else min(last + 1, self._size)
        begin = max(first, self._next)
        number = self._find_free_number(begin, end)
        if number is None:
            number = self._find_free_number(first, min(begin, end))
        if number is not None:
            self._taken[number] = None
            self._next = number + 1
        return number

    def release(self, number: int) -> None:
        self._taken.pop(number, None)

    def _find_free_number(self, first: int, end: int) -> int | None:
        taken = self._taken
        if end - first > 0 and len(taken) >= self._size:
            return None
        return next((number for number in range(first, end) if number not in taken), None)


Net = ipaddress.IPv4Network | ipaddress.IPv6Network
_parse_address = lru_cache(maxsize=1024)(ipaddress.ip_address)


class Pool:
    """A subnet, or an address range within a subnet, from which IP addresses are allocated."""

    def __init__(self, subnet: Net, numbers: NumberAllocator, range: str = "") -> None:
        self.subnet = subnet
        self.range = range
        self.gateway = ""
        self._numbers = numbers
        self._first, self._last = 0, subnet.num_addresses - 1
        if range:
            part = ipaddress.ip_network(range, strict=False)
            base = int(subnet.network_address)
            self._first = int(part.network_address) - base
            self._last = int(part.broadcast_address) - base

    def take(self, address: str = "") -> str | None:
        """Allocate the given address, or the next free address if `address` is empty.

        Returns:
            The address with its prefix length (`10.0.1.3/24`), or None if it is unavailable.
        """
        if not address:
            number = self._numbers.allocate_next_free(self._first, self._last)
            return None if number is None else self._format_address(number)
        number = self._get_address_offset(address)
        if number is None or not self._numbers.take(number):
            return None
        return self._format_address(number)

    def allocate_gateway(self, address: str = "") -> bool:
        """Allocate the given or next free address as the gateway. Return False if unavailable."""
        self.gateway = (self.take(address) or "").partition("/")[0]
        return bool(self.gateway)

    def contains(self, address: str) -> bool:
        """Return True if the address belongs to the subnet."""
        return self._get_address_offset(address) is not None

    def release(self, address: str) -> None:
        number = self._get_address_offset(address)
        if number is not None:
            self._numbers.release(number)

    def _format_address(self, number: int) -> str:
        return f"{self.subnet.network_address + number}/{self.subnet.prefixlen}"

    def _get_address_offset(self, address: str) -> int | None:
        try:
            requested = _parse_address(address.partition("/")[0])
        except ValueError:
            return None
        if requested.version != self.subnet.version:
            return None
        number = int(requested) - int(self.subnet.network_address)
        return number if 0 <= number < self.subnet.num_addresses else None


class SubnetAllocator:
    """An IP address manager (IPAM) that allocates subnets and creates a `Pool` for each.

    A network requests a specific subnet, or gets the next subnet of the swarm's address pool that
    overlaps none in use. Several networks can share a subnet if each requests a different range of
    it. They then also share its address allocator.

    Invariants:
        I1. Subnets in use don't overlap, except those requested with a range: libnetwork only
            compares these for equality.
        I2. The network address is never allocated, nor (IPv4) the broadcast address.

    Source: libnetwork ipam/allocator.go, structures.go; ipamutils (10.0.0.0/8 in /24s).
    """

    def __init__(
        self, pool: str = ADDRESS_POOL, size: int = SUBNET_SIZE, *, ipv6: bool = True
    ) -> None:
        """Divide the swarm's address pool into subnets.

        Args:
            pool: Comma-separated CIDR ranges.
            size: The prefix length of each subnet.
            ipv6: If False, all requests for IPv6 subnets fail.
        """
        self._ipv6 = ipv6
        step = 1 << (32 - size)
        self._starts = [
            range(int(part.network_address), int(part.broadcast_address) + 1, step)
            for part in map(ipaddress.IPv4Network, pool.split(","))
        ]
        """The first addresses of the subnets in each range."""
        self._size = size
        self._next = 0
        """Index of the subnet in the pool that is tried next."""
        self._subnets: dict[Net, tuple[NumberAllocator, int]] = {}
        """Subnet → its address allocator, and the number of pools that use the subnet."""
        self._ranges: dict[tuple[Net, str], None] = {}

    def request(self, subnet: str = "", range: str = "") -> Pool | None:
        """Return a pool in the given or the next free subnet, or None if it is unavailable."""
        if not subnet:
            free_subnet = None if range else self._find_free_default_subnet()
            return None if free_subnet is None else self._add_pool(free_subnet, "")
        try:
            requested = ipaddress.ip_network(subnet, strict=False)
            requested_range = ipaddress.ip_network(range, strict=False) if range else None
        except ValueError:
            return None
        if requested.version == 6 and not self._ipv6:
            return None
        if requested_range is None:
            return (
                None
                if self._overlaps_allocated_subnet(requested)
                else self._add_pool(requested, "")
            )
        if (requested, range) in self._ranges or requested_range.network_address not in requested:
            return None
        self._ranges[requested, range] = None
        return self._add_pool(requested, range)

    def release(self, pool: Pool) -> None:
        """Release a pool and its gateway."""
        pool.release(pool.gateway)
        numbers, users = self._subnets.pop(pool.subnet)
        self._ranges.pop((pool.subnet, pool.range), None)
        if users > 1:
            self._subnets[pool.subnet] = numbers, users - 1

    def _add_pool(self, subnet: Net, range: str) -> Pool:
        allocated = self._subnets.get(subnet)
        if allocated is None:
            numbers = NumberAllocator(subnet.num_addresses)
            users = 0
            numbers.take(0)
            if subnet.version == 4:
                numbers.take(subnet.num_addresses - 1)
        else:
            numbers, users = allocated
        self._subnets[subnet] = numbers, users + 1
        return Pool(subnet, numbers, range)

    def _overlaps_allocated_subnet(self, subnet: Net) -> bool:
        return any(subnet.overlaps(other) for other in self._subnets)

    def _find_free_default_subnet(self) -> Net | None:
        """Return the next subnet of the default address pool that overlaps no allocated subnet.

        As with numbers, released subnets are reused last.
        """
        total = sum(map(len, self._starts))
        for offset in range(total):
            index = (self._next + offset) % total
            subnet = self._get_default_subnet(index)
            if subnet not in self._subnets and not self._overlaps_allocated_subnet(subnet):
                self._next = (index + 1) % total
                return subnet
        return None

    def _get_default_subnet(self, index: int) -> Net:
        for starts in self._starts:
            if index < len(starts):
                break
            index -= len(starts)
        return ipaddress.IPv4Network((starts[index], self._size))


FIRST_VXLAN_ID = 4096
VXLAN_ID_COUNT = 1 << 24
DEFAULT_IPAM = "default"


class _NetworkAllocation:
    """The resources, such as address pools, that are allocated to one network."""

    def __init__(self, *, ingress: bool, pools: list[Pool], vxlan_ids: list[int]) -> None:
        self.ingress = ingress
        self.pools = pools
        """Empty for node-local networks."""
        self.vxlan_ids = vxlan_ids
        self.addresses: dict[str, Pool] = {}
        """Address → pool that it belongs to. Gateways are not included."""


class Networks:
    """The subnets, VXLAN ids and IP addresses allocated to all networks."""

    def __init__(self, pools: SubnetAllocator) -> None:
        self._pools = pools
        self._vxlan_ids = NumberAllocator(VXLAN_ID_COUNT)
        self._networks: dict[str, _NetworkAllocation] = {}
        self.allocated_count = 0
        """Number of addresses in use, without gateways."""
        self.ingress = ""
        """Id of the ingress network, or empty."""

    def __contains__(self, id: str) -> bool:
        """Return True if the network is allocated."""
        return id in self._networks

    def is_ingress(self, id: str) -> bool:
        """Return True if the network is allocated and is the ingress network."""
        return id in self._networks and self._networks[id].ingress

    def is_node_local(self, id: str) -> bool:
        """Return True if the network, which must be allocated, is node-local."""
        return not self._networks[id].pools

    def allocate(self, network: Network) -> Network | None:
        """Allocate a network's subnets and VXLAN ids, or restore its existing allocation.

        Returns:
            The network with its allocation filled in, or None if the allocation failed.
        """
        driver = network.spec.driver_name
        if driver in NODE_LOCAL_DRIVERS:
            self._networks[network.id] = _NetworkAllocation(ingress=False, pools=[], vxlan_ids=[])
            return replace(network, state=Driver(driver), addresses=IpamConfig(Driver()))
        ipam = _get_ipam_driver(network)
        if driver != OVERLAY or ipam.name != DEFAULT_IPAM:
            return None
        allocation = self._allocate_pools(network)
        if allocation is None:
            return None
        pools, subnets = allocation
        options = _merge_driver_options(network)
        vxlan_ids = self._allocate_vxlan_ids(options.pop(VXLAN_IDS, ""), len(pools))
        if vxlan_ids is None:
            self._release_pools(pools)
            return None
        self._networks[network.id] = _NetworkAllocation(
            ingress=network.spec.ingress, pools=pools, vxlan_ids=vxlan_ids
        )
        options[VXLAN_IDS] = ",".join(map(str, vxlan_ids))
        state = Driver(driver, labels(options))
        return replace(network, state=state, addresses=IpamConfig(ipam, tuple(subnets)))

    def release(self, id: str) -> bool:
        """Release a network's addresses, subnets and VXLAN ids. Return False if not allocated."""
        allocated = self._networks.pop(id, None)
        if allocated is None:
            return False
        for address, pool in allocated.addresses.items():
            pool.release(address)
        self.allocated_count -= len(allocated.addresses)
        self._release_pools(allocated.pools)
        for number in allocated.vxlan_ids:
            self._vxlan_ids.release(number)
        return True

    def take_address(self, id: str, address: str = "") -> str | None:
        """Allocate the given or next free address of a network. Return None if unavailable."""
        allocated = self._networks[id]
        for pool in allocated.pools:
            if address and not pool.contains(address):
                continue
            taken = pool.take(address)
            if taken is not None:
                allocated.addresses[taken] = pool
                self.allocated_count += 1
                return taken
            if address:
                return None
        return None

    def has_address(self, id: str, address: str) -> bool:
        """Return True if the address is allocated in the network."""
        return id in self._networks and address in self._networks[id].addresses

    def release_address(self, id: str, address: str) -> None:
        """Release an address. Do nothing if its network was already released."""
        allocated = self._networks.get(id)
        pool = None if allocated is None else allocated.addresses.pop(address, None)
        if pool is not None:
            pool.release(address)
            self.allocated_count -= 1

    def restore(self, attachments: Iterable[Attachment]) -> None:
        """Mark the existing addresses of a task or node as in use. Called when a leader starts."""
        for attachment in attachments:
            for address in attachment.addresses:
                if attachment.network_id in self._networks:
                    self.take_address(attachment.network_id, address)

    def detach(self, attachments: Iterable[Attachment]) -> None:
        """Release the addresses of a task or node."""
        for attachment in attachments:
            for address in attachment.addresses:
                self.release_address(attachment.network_id, address)

    def _allocate_pools(self, network: Network) -> tuple[list[Pool], list[Subnet]] | None:
        plan = network.addresses or network.spec.addresses or IpamConfig()
        pools: list[Pool] = []
        subnets: list[Subnet] = []
        for requested in plan.subnets or (Subnet(),):
            pool = self._pools.request(requested.subnet, requested.range)
            if pool is not None:
                pools.append(pool)
            if pool is None or not pool.allocate_gateway(requested.gateway):
                self._release_pools(pools)
                return None
            subnet = requested.subnet or str(pool.subnet)
            subnets.append(Subnet(subnet, requested.range, pool.gateway))
        return pools, subnets

    def _allocate_vxlan_ids(self, requested: str, count: int) -> list[int] | None:
        """Allocate one VXLAN id per subnet, using the explicitly requested ids first."""
        requested_ids = (
            [parse_unsigned(text, 2**32 - 1) for text in requested.split(",")] if requested else []
        )
        if None in requested_ids:
            return None
        taken: list[int] = []
        for index in range(count):
            number = requested_ids[index] if index < len(requested_ids) else 0
            if not number:
                number = self._vxlan_ids.allocate_next_free(FIRST_VXLAN_ID)
            elif not self._vxlan_ids.take(number):
                number = None
            if number is None:
                for vxlan_id in taken:
                    self._vxlan_ids.release(vxlan_id)
                return None
            taken.append(number)
        return taken

    def _release_pools(self, pools: list[Pool]) -> None:
        for pool in pools:
            self._pools.release(pool)


def _get_ipam_driver(network: Network) -> Driver:
    plan = network.spec.addresses
    driver = None if plan is None else plan.driver
    if driver is None or not driver.name:
        return Driver(DEFAULT_IPAM, () if driver is None else driver.options)
    return driver


def _merge_driver_options(network: Network) -> dict[str, str]:
    """Return the spec's driver options, overridden by the network's allocated driver state."""
    requested = () if network.spec.driver is None else network.spec.driver.options
    allocated = () if network.state is None else network.state.options
    return {**dict(requested), **dict(allocated)}
