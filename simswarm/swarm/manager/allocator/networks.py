"""Allocates subnets and VXLAN ids to networks, and addresses within them.

    Network ──allocate──> pools (subnet, gateway), VXLAN ids ──take_address──> addresses

Node-local networks (bridge, host, …) get nothing: each node manages them itself.

Invariants:
    I1. An address in use is not allocated again.
    I2. A network gets everything or nothing.

Source: swarmkit manager/allocator/cnmallocator/networkallocator.go (Allocate, Deallocate,
allocatePools, allocateDriverState); libnetwork drivers/overlay/ovmanager (ids from 4096).
Not here: which addresses a service, task or node needs (`services.py`, `allocator.py`).
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from functools import lru_cache

from simswarm.swarm.base.numerals import whole_number
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.defaults import ADDRESS_POOL, SUBNET_SIZE
from simswarm.swarm.model.networks import (
    NODE_LOCAL_DRIVERS,
    OVERLAY,
    VXLAN_IDS,
    AddressPlan,
    Attachment,
    Driver,
    Subnet,
)
from simswarm.swarm.model.objects import Network


class Numbers:
    """Allocates numbers one after another: ports, VXLAN ids, addresses of a subnet.

        0 1 2 3 4 5 6 7      # taken    ^ next search starts here
        # # # . . # . .
                ^

    A search starts behind the number found last and wraps around, so that a released number is
    not reused at once. Taking a specific number doesn't move the start.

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

    def __contains__(self, number: int) -> bool:
        return number in self._taken

    def take(self, number: int) -> bool:
        """Take this number. False: it is taken or out of range."""
        if number in self._taken or not 0 <= number < self._size:
            return False
        self._taken[number] = None
        return True

    def take_next(self, first: int = 0, last: int | None = None) -> int | None:
        """Take the next free number from `first` to `last`. None: all are taken."""
        end = self._size if last is None else min(last + 1, self._size)
        begin = max(first, self._next)
        found = self._free(begin, end)
        if found is None:
            found = self._free(first, min(begin, end))
        if found is not None:
            self._taken[found] = None
            self._next = found + 1
        return found

    def release(self, number: int) -> None:
        self._taken.pop(number, None)

    def _free(self, first: int, end: int) -> int | None:
        taken = self._taken
        if end - first > 0 and len(taken) >= self._size:
            return None
        return next((number for number in range(first, end) if number not in taken), None)


Net = ipaddress.IPv4Network | ipaddress.IPv6Network
_parse_address = lru_cache(maxsize=1024)(ipaddress.ip_address)


class Pool:
    """A subnet, or a range of one, from which a network takes its addresses."""

    def __init__(self, subnet: Net, numbers: Numbers, range: str = "") -> None:
        self.subnet = subnet
        self.range = range
        self.gateway = ""
        self._numbers = numbers
        self._first, self._last = 0, subnet.num_addresses - 1
        if range:
            part, base = ipaddress.ip_network(range, strict=False), int(subnet.network_address)
            self._first = int(part.network_address) - base
            self._last = int(part.broadcast_address) - base

    def take(self, address: str = "") -> str | None:
        """Take this address, or the next free one. None: not available.

        The result includes the prefix length: `10.0.1.3/24`.
        """
        if not address:
            number = self._numbers.take_next(self._first, self._last)
            return None if number is None else self._format(number)
        number = self._offset(address)
        if number is None or not self._numbers.take(number):
            return None
        return self._format(number)

    def take_gateway(self, address: str = "") -> bool:
        """Take this address, or the next free one, for the gateway. False: not available."""
        self.gateway = (self.take(address) or "").partition("/")[0]
        return bool(self.gateway)

    def contains(self, address: str) -> bool:
        """True if the address belongs to the subnet."""
        return self._offset(address) is not None

    def release(self, address: str) -> None:
        number = self._offset(address)
        if number is not None:
            self._numbers.release(number)

    def _format(self, number: int) -> str:
        return f"{self.subnet.network_address + number}/{self.subnet.prefixlen}"

    def _offset(self, address: str) -> int | None:
        try:
            requested = _parse_address(address.partition("/")[0])
        except ValueError:
            return None
        if requested.version != self.subnet.version:
            return None
        number = int(requested) - int(self.subnet.network_address)
        return number if 0 <= number < self.subnet.num_addresses else None


class Pools:
    """Allocates subnets, and addresses within them.

    A network asks for a certain subnet, or gets the next one of the swarm's address pool that
    overlaps none in use. Several networks can share a subnet if each asks for another range of
    it. They then also share its numbers.

    Invariants:
        I1. Subnets in use don't overlap, except those requested with a range: libnetwork only
            compares these for equality.
        I2. The network address is never allocated, nor (IPv4) the broadcast address.

    Source: libnetwork ipam/allocator.go, structures.go; ipamutils (10.0.0.0/8 in /24s).
    """

    def __init__(
        self, pool: str = ADDRESS_POOL, size: int = SUBNET_SIZE, *, ipv6: bool = True
    ) -> None:
        """`pool`, ranges separated by commas, is divided into subnets of prefix length `size`.
        Without `ipv6`, no IPv6 subnet is available."""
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
        self._subnets: dict[Net, tuple[Numbers, int]] = {}
        """Subnet → its numbers, and the number of pools that use it."""
        self._ranges: dict[tuple[Net, str], None] = {}

    def request(self, subnet: str = "", range: str = "") -> Pool | None:
        """Return a pool on this subnet, or on the next free one. None: not available."""
        if not subnet:
            found = None if range else self._next_default()
            return None if found is None else self._add(found, "")
        try:
            wanted = ipaddress.ip_network(subnet, strict=False)
            part = ipaddress.ip_network(range, strict=False) if range else None
        except ValueError:
            return None
        if wanted.version == 6 and not self._ipv6:
            return None
        if part is None:
            return None if self._overlaps_used(wanted) else self._add(wanted, "")
        if (wanted, range) in self._ranges or not _is_within(part, wanted):
            return None
        self._ranges[wanted, range] = None
        return self._add(wanted, range)

    def release(self, pool: Pool) -> None:
        """Release a pool and its gateway."""
        pool.release(pool.gateway)
        numbers, users = self._subnets.pop(pool.subnet)
        self._ranges.pop((pool.subnet, pool.range), None)
        if users > 1:
            self._subnets[pool.subnet] = numbers, users - 1

    def _add(self, subnet: Net, range: str) -> Pool:
        allocated = self._subnets.get(subnet)
        if allocated is None:
            numbers, users = Numbers(subnet.num_addresses), 0
            numbers.take(0)
            if subnet.version == 4:
                numbers.take(subnet.num_addresses - 1)
        else:
            numbers, users = allocated
        self._subnets[subnet] = numbers, users + 1
        return Pool(subnet, numbers, range)

    def _overlaps_used(self, subnet: Net) -> bool:
        return any(_overlap(subnet, other) for other in self._subnets)

    def _next_default(self) -> Net | None:
        """Return the next subnet of the address pool that overlaps none in use.

        As with numbers, released subnets are reused last.
        """
        total = sum(map(len, self._starts))
        for turn in range(total):
            place = (self._next + turn) % total
            subnet = self._default_subnet(place)
            if subnet not in self._subnets and not self._overlaps_used(subnet):
                self._next = (place + 1) % total
                return subnet
        return None

    def _default_subnet(self, index: int) -> Net:
        for starts in self._starts:
            if index < len(starts):
                break
            index -= len(starts)
        return ipaddress.IPv4Network((starts[index], self._size))


def _overlap(first: Net, other: Net) -> bool:
    """True if one subnet contains the first address of the other."""
    return _is_within(first, other) or _is_within(other, first)


def _is_within(part: Net, whole: Net) -> bool:
    first = int(part.network_address)
    return part.version == whole.version and int(whole.network_address) <= first <= int(
        whole.broadcast_address
    )


FIRST_VXLAN_ID = 4096
VXLAN_ID_COUNT = 1 << 24
DEFAULT_IPAM = "default"


class _Allocated:
    """The allocations of one network."""

    def __init__(self, *, ingress: bool, pools: list[Pool], vxlan_ids: list[int]) -> None:
        self.ingress = ingress
        self.pools = pools
        """Empty for node-local networks."""
        self.vxlan_ids = vxlan_ids
        self.addresses: dict[str, Pool] = {}
        """Address → pool that it belongs to. Gateways are not included."""


class Networks:
    """All allocated networks."""

    def __init__(self, pools: Pools) -> None:
        self._pools = pools
        self._vxlan_ids = Numbers(VXLAN_ID_COUNT)
        self._networks: dict[str, _Allocated] = {}
        self.held = 0
        """Number of addresses in use, without gateways."""
        self.ingress = ""
        """Id of the ingress network, or empty."""

    def __contains__(self, id: str) -> bool:
        """True if the network is allocated."""
        return id in self._networks

    def is_ingress(self, id: str) -> bool:
        """True for the ingress network, if it is allocated."""
        return id in self._networks and self._networks[id].ingress

    def is_node_local(self, id: str) -> bool:
        """True if the network, which must be allocated, is node-local."""
        return not self._networks[id].pools

    def allocate(self, network: Network) -> Network | None:
        """Allocate a network, or restore what it already has. None: not possible."""
        driver = network.spec.driver_name
        if driver in NODE_LOCAL_DRIVERS:
            self._networks[network.id] = _Allocated(ingress=False, pools=[], vxlan_ids=[])
            return replace(network, state=Driver(driver), addresses=AddressPlan(Driver()))
        ipam = _ipam_driver(network)
        if driver != OVERLAY or ipam.name != DEFAULT_IPAM:
            return None
        found = self._allocate_pools(network)
        if found is None:
            return None
        pools, subnets = found
        options = _driver_options(network)
        vxlan_ids = self._allocate_vxlan_ids(options.pop(VXLAN_IDS, ""), len(pools))
        if vxlan_ids is None:
            self._release_pools(pools)
            return None
        self._networks[network.id] = _Allocated(
            ingress=network.spec.ingress, pools=pools, vxlan_ids=vxlan_ids
        )
        options[VXLAN_IDS] = ",".join(map(str, vxlan_ids))
        state = Driver(driver, labels(options))
        return replace(network, state=state, addresses=AddressPlan(ipam, tuple(subnets)))

    def release(self, id: str) -> bool:
        """Release everything that a network has. False: it was not allocated."""
        allocated = self._networks.pop(id, None)
        if allocated is None:
            return False
        for address, pool in allocated.addresses.items():
            pool.release(address)
        self.held -= len(allocated.addresses)
        self._release_pools(allocated.pools)
        for number in allocated.vxlan_ids:
            self._vxlan_ids.release(number)
        return True

    def take_address(self, id: str, address: str = "") -> str | None:
        """Allocate this address of a network, or the next free one. None: not available."""
        allocated = self._networks[id]
        for pool in allocated.pools:
            if address and not pool.contains(address):
                continue
            taken = pool.take(address)
            if taken is not None:
                allocated.addresses[taken] = pool
                self.held += 1
                return taken
            if address:
                return None
        return None

    def has_address(self, id: str, address: str) -> bool:
        """True if the address is in use."""
        return id in self._networks and address in self._networks[id].addresses

    def release_address(self, id: str, address: str) -> None:
        """Release an address. If its network is gone, there is nothing to do."""
        allocated = self._networks.get(id)
        pool = None if allocated is None else allocated.addresses.pop(address, None)
        if pool is not None:
            pool.release(address)
            self.held -= 1

    def restore(self, attachments: Iterable[Attachment]) -> None:
        """Mark as used the addresses that a task or node already has, when a leader starts."""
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
        plan = network.addresses or network.spec.addresses or AddressPlan()
        pools: list[Pool] = []
        subnets: list[Subnet] = []
        for requested in plan.subnets or (Subnet(),):
            pool = self._pools.request(requested.subnet, requested.range)
            if pool is not None:
                pools.append(pool)
            if pool is None or not pool.take_gateway(requested.gateway):
                self._release_pools(pools)
                return None
            subnet = requested.subnet or str(pool.subnet)
            subnets.append(Subnet(subnet, requested.range, pool.gateway))
        return pools, subnets

    def _allocate_vxlan_ids(self, requested: str, count: int) -> list[int] | None:
        """Allocate one id per subnet, starting with the requested ones."""
        wanted = (
            [whole_number(text, 2**32 - 1) for text in requested.split(",")] if requested else []
        )
        if None in wanted:
            return None
        taken: list[int] = []
        for place in range(count):
            number = wanted[place] if place < len(wanted) else 0
            if not number:
                number = self._vxlan_ids.take_next(FIRST_VXLAN_ID)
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


def _ipam_driver(network: Network) -> Driver:
    plan = network.spec.addresses
    driver = None if plan is None else plan.driver
    if driver is None or not driver.name:
        return Driver(DEFAULT_IPAM, () if driver is None else driver.options)
    return driver


def _driver_options(network: Network) -> dict[str, str]:
    """Return the driver options of the spec, overridden by those that the network already has."""
    requested = () if network.spec.driver is None else network.spec.driver.options
    allocated = () if network.state is None else network.state.options
    return {**dict(requested), **dict(allocated)}
