"""Checks the allocator: addresses and ports have one owner, and are released after use.

A node or service must also keep its addresses and ports while the relevant spec is unchanged.

This covers addresses in a network (of tasks, services, nodes and the gateway), published ports,
VXLAN ids and subnets. A task owns its addresses while it may run; other objects own the allocations
recorded in the store. Leaks are not visible in the store, so the allocator's own count is compared
with the store whenever the allocator is idle.

Invariants:
    I1. Work is O(changed); a task without networks costs two comparisons.

Source: raft-and-faults S10; moby#37338, moby#33795, moby#31694.
The allocator is implemented in `manager/allocator`.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Sequence

from simswarm.check.invariant import Invariant
from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Network, Node, Service, StoredObject, Task, TaskState
from simswarm.swarm.store import Change, Deleted, Updated

Allocation = tuple[str, str, str]
"""A kind (such as address or port), the network or protocol that it belongs to, and its value."""


def iter_allocations(item: StoredObject) -> Iterator[Allocation]:
    """Yield the IP addresses, published ports and VXLAN ids allocated to a store object."""
    if isinstance(item, Task):
        yield from _iter_addresses(_get_active_attachments(item))
    elif isinstance(item, Node):
        yield from _iter_addresses(item.attachments)
    elif isinstance(item, Service):
        if item.endpoint is not None:
            for vip in item.endpoint.virtual_ips:
                if vip.address:
                    yield "address", vip.network_id, vip.address
            for port in item.endpoint.ports:
                if port.mode == "ingress":
                    yield "port", port.protocol, str(port.published)
    elif isinstance(item, Network):
        for subnet in item.subnets:
            length = subnet.subnet.partition("/")[2]
            yield "gateway", item.id, f"{subnet.gateway}/{length}"
        for id in item.vxlan_ids.split(","):
            if id:
                yield "VXLAN id", "", id


def _iter_addresses(attachments: tuple[Attachment, ...]) -> Iterator[Allocation]:
    for attachment in attachments:
        for address in attachment.addresses:
            yield "address", attachment.network_id, address


def format_object_name(item: StoredObject) -> str:
    """Return a store object's type and name for use in violation messages."""
    if isinstance(item, Task):
        return describe(item)
    name = item.name if isinstance(item, Node) else item.spec.name
    return f"{type(item).__name__.lower()} {name}"


def _get_stable_allocations(item: StoredObject) -> dict[tuple[str, str], str]:
    """Return the allocations that a node or service must keep while its spec is unchanged.

    These are its address in each network, and its dynamically assigned ports. Swarm reassigns those
    ports if the number of ports changes.
    """
    allocations = {
        (kind, scope): value for kind, scope, value in iter_allocations(item) if kind == "address"
    }
    if isinstance(item, Service) and item.endpoint is not None and item.endpoint.spec is not None:
        ports = item.endpoint.ports
        unspecified = [
            (port.protocol, port.target)
            for port in item.endpoint.spec.ports
            if port.mode == "ingress" and not port.published
        ]
        for port in ports:
            if port.mode == "ingress" and (port.protocol, port.target) in unspecified:
                value = f"{port.protocol} {port.target} of {len(ports)}"
                allocations["port", value] = str(port.published)
    return allocations


class AddressesAreUnique(HistoryInvariant):
    """Invariant: no IP address, port, VXLAN id or subnet is allocated twice.

    A node or service also keeps its addresses and ports while its spec is unchanged.
    """

    rule = "addresses and ports are unique"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._owners: dict[Allocation, dict[str, str]] = {}
        """Allocation → ids and names of its owners."""
        self._networks: dict[str, Network] = {}
        self.allocated = 0
        """Number of addresses and ports that have an owner."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        touched: dict[Allocation, None] = {}
        for change in changes:
            item = change.object
            if _leaves_addresses_unchanged(change):
                continue
            if isinstance(change, Updated):
                self._remove_allocation_owner(change.old)
                if type(item) is not Task:
                    self._check_allocations_unchanged(change.old, item)
            if isinstance(change, Deleted):
                self._remove_allocation_owner(item)
            else:
                touched.update(self._add_allocation_owner(item))
            if isinstance(item, Network):
                self._track_network(change, item)
        for allocation in touched:
            owners = self._owners.get(allocation, {})
            if len(owners) > 1:
                kind, scope, value = allocation
                suffix = f" of {scope}" if kind == "port" else self._format_network_suffix(scope)
                names = " and ".join(owners.values())
                self.fail(f"{kind} {value}{suffix} is allocated to {names}")

    def _check_allocations_unchanged(self, old: StoredObject, new: StoredObject) -> None:
        """Report a violation if an update changed a node's or service's address or port."""
        before, after = _get_stable_allocations(old), _get_stable_allocations(new)
        if isinstance(new, Service) and before.keys() != after.keys():
            return
        for key, value in after.items():
            previous = before.get(key, value)
            if previous != value:
                self.fail(
                    f"{format_object_name(new)} had its {key[0]} changed from {previous} to {value}"
                )

    def _add_allocation_owner(self, item: StoredObject) -> dict[Allocation, None]:
        added: dict[Allocation, None] = {}
        for allocation in iter_allocations(item):
            self.checked += 1
            self._owners.setdefault(_get_owner_key(allocation), {})[item.id] = format_object_name(
                item
            )
            self.allocated += allocation[0] in ("address", "port")
            added[_get_owner_key(allocation)] = None
        return added

    def _remove_allocation_owner(self, item: StoredObject) -> None:
        for allocation in iter_allocations(item):
            owners = self._owners[_get_owner_key(allocation)]
            owners.pop(item.id, None)
            self.allocated -= allocation[0] in ("address", "port")
            if not owners:
                del self._owners[_get_owner_key(allocation)]

    def _track_network(self, change: Change, network: Network) -> None:
        if isinstance(change, Deleted):
            self._networks.pop(network.id, None)
            return
        before = self._networks.get(network.id)
        self._networks[network.id] = network
        if before is not None and before.subnets == network.subnets:
            return
        for other in self._networks.values():
            if other.id != network.id and _have_overlapping_subnets(network, other):
                names = f"{network.spec.name} and {other.spec.name}"
                self.fail(f"networks {names} have overlapping subnets")

    def _format_network_suffix(self, id: str) -> str:
        network = self._networks.get(id)
        if not id:
            return ""
        return f" of network {id if network is None else network.spec.name}"


def _leaves_addresses_unchanged(change: Change) -> bool:
    """Return True if a change leaves the addresses of a task or node unchanged (the fast path)."""
    item = change.object
    old = change.old if type(change) is Updated else None
    if type(item) is Task:
        return _get_active_attachments(item) == (
            _get_active_attachments(old) if type(old) is Task else ()
        )
    return type(item) is Node and type(old) is Node and item.attachments == old.attachments


def _get_active_attachments(task: Task) -> tuple[Attachment, ...]:
    return task.networks if task.networks and task.status.state <= TaskState.RUNNING else ()


def _get_owner_key(allocation: Allocation) -> Allocation:
    """Return an allocation's key in the owner table, where gateways count as ordinary addresses."""
    return ("address", *allocation[1:]) if allocation[0] == "gateway" else allocation


def _have_overlapping_subnets(first: Network, second: Network) -> bool:
    """Return True if two networks have overlapping subnets, ignoring those with an IP range."""
    return any(
        ipaddress.ip_network(a.subnet, strict=False).overlaps(
            ipaddress.ip_network(b.subnet, strict=False)
        )
        for a in first.subnets
        for b in second.subnets
        if not a.range and not b.range and (":" in a.subnet) == (":" in b.subnet)
    )


class AddressesAreReleased(Invariant):
    """Invariant: the leader's allocator leaks no IP addresses or ports."""

    def __init__(self, addresses: AddressesAreUnique) -> None:
        super().__init__("addresses and ports are released", addresses.clock)
        self._addresses = addresses
        self._reported = 0

    def check_for_leaks(self, manager_name: str, allocated_count: int) -> None:
        """Report a leak if the allocator holds more addresses and ports than the store uses."""
        self.checked += 1
        leaked = allocated_count - self._addresses.allocated
        if leaked > 0 and leaked != self._reported:
            self.fail(f"the allocator on {manager_name} has leaked {leaked} addresses or ports")
        self._reported = max(leaked, 0)
