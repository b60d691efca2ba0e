"""Checks the allocator: addresses and ports have one owner, and are released after use.

A node or service also keeps its addresses and ports while its own spec for them stays the same.

This covers addresses in a network (of tasks, services, nodes and the gateway), published ports,
VXLAN ids and subnets. A task owns its addresses while it may run; other objects own what the store
says. The store doesn't show what the allocator has released. So the allocator's own count is
compared with the store, at moments when the allocator has nothing to do.

Invariants:
    I1. Work is O(changed); a task without networks costs two comparisons.

Source: raft-and-faults S10; moby#37338, moby#33795, moby#31694.
Not here: the allocator itself (`manager/allocator`).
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


def allocations_of(item: StoredObject) -> Iterator[Allocation]:
    """Return the addresses, ports and ids that this object owns exclusively."""
    if isinstance(item, Task):
        yield from _addresses(_held(item))
    elif isinstance(item, Node):
        yield from _addresses(item.attachments)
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


def _addresses(attachments: tuple[Attachment, ...]) -> Iterator[Allocation]:
    for attachment in attachments:
        for address in attachment.addresses:
            yield "address", attachment.network_id, address


def display_name(item: StoredObject) -> str:
    """Return the object's name for messages."""
    if isinstance(item, Task):
        return describe(item)
    name = item.name if isinstance(item, Node) else item.spec.name
    return f"{type(item).__name__.lower()} {name}"


def _stable_allocations(item: StoredObject) -> dict[tuple[str, str], str]:
    """Return what a node or service must keep while its spec asks for the same: its address in each
    network, and the ports that Swarm has chosen. Swarm chooses ports again if their number
    changes."""
    found = {
        (kind, scope): value for kind, scope, value in allocations_of(item) if kind == "address"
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
                found["port", value] = str(port.published)
    return found


class AddressesAreUnique(HistoryInvariant):
    """No address, port, VXLAN id or subnet has two owners, and none is replaced without a
    reason."""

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
            if _keeps_addresses(change):
                continue
            if isinstance(change, Updated):
                self._remove_owner(change.old)
                if type(item) is not Task:
                    self._check_unchanged(change.old, item)
            if isinstance(change, Deleted):
                self._remove_owner(item)
            else:
                touched.update(self._add_owner(item))
            if isinstance(item, Network):
                self._follow(change, item)
        for allocation in touched:
            owners = self._owners.get(allocation, {})
            if len(owners) > 1:
                kind, scope, value = allocation
                of = f" of {scope}" if kind == "port" else self._of_network(scope)
                names = " and ".join(owners.values())
                self.fail(f"{kind} {value}{of} is allocated to {names}")

    def _check_unchanged(self, old: StoredObject, new: StoredObject) -> None:
        """Report an address or port that was replaced by another one."""
        before, after = _stable_allocations(old), _stable_allocations(new)
        if isinstance(new, Service) and before.keys() != after.keys():
            return
        for place, value in after.items():
            had = before.get(place, value)
            if had != value:
                self.fail(f"{display_name(new)} got {place[0]} {value} instead of {had}")

    def _add_owner(self, item: StoredObject) -> dict[Allocation, None]:
        got: dict[Allocation, None] = {}
        for allocation in allocations_of(item):
            self.checked += 1
            self._owners.setdefault(_owner_key(allocation), {})[item.id] = display_name(item)
            self.allocated += allocation[0] in ("address", "port")
            got[_owner_key(allocation)] = None
        return got

    def _remove_owner(self, item: StoredObject) -> None:
        for allocation in allocations_of(item):
            owners = self._owners[_owner_key(allocation)]
            owners.pop(item.id, None)
            self.allocated -= allocation[0] in ("address", "port")
            if not owners:
                del self._owners[_owner_key(allocation)]

    def _follow(self, change: Change, network: Network) -> None:
        if isinstance(change, Deleted):
            self._networks.pop(network.id, None)
            return
        before = self._networks.get(network.id)
        self._networks[network.id] = network
        if before is not None and before.subnets == network.subnets:
            return
        for other in self._networks.values():
            if other.id != network.id and _share_addresses(network, other):
                names = f"{network.spec.name} and {other.spec.name}"
                self.fail(f"networks {names} have overlapping subnets")

    def _of_network(self, id: str) -> str:
        network = self._networks.get(id)
        return "" if not id else f" of network {id if network is None else network.spec.name}"


def _keeps_addresses(change: Change) -> bool:
    """Return True if a task or node has the same addresses as before: the usual case."""
    item, old = change.object, change.old if type(change) is Updated else None
    if type(item) is Task:
        return _held(item) == (_held(old) if type(old) is Task else ())
    return type(item) is Node and type(old) is Node and item.attachments == old.attachments


def _held(task: Task) -> tuple[Attachment, ...]:
    return task.networks if task.networks and task.status.state <= TaskState.RUNNING else ()


def _owner_key(allocation: Allocation) -> Allocation:
    """Return the key for owners: a gateway's address must differ from all other addresses."""
    return ("address", *allocation[1:]) if allocation[0] == "gateway" else allocation


def _share_addresses(first: Network, other: Network) -> bool:
    """Return True if any of their subnets overlap, unless both were requested with an address
    range."""
    return any(
        ipaddress.ip_network(a.subnet, strict=False).overlaps(
            ipaddress.ip_network(b.subnet, strict=False)
        )
        for a in first.subnets
        for b in other.subnets
        if not a.range and not b.range and (":" in a.subnet) == (":" in b.subnet)
    )


class AddressesAreReleased(Invariant):
    """The leader's allocator holds nothing that no object in the store has."""

    def __init__(self, addresses: AddressesAreUnique) -> None:
        super().__init__("addresses and ports are released", addresses.clock)
        self._addresses = addresses
        self._reported = 0

    def compare(self, name: str, allocated: int) -> None:
        """Compare the number of addresses and ports that the leader's allocator has given out with
        the store, at a time when the allocator is idle."""
        self.checked += 1
        lost = allocated - self._addresses.allocated
        if lost > 0 and lost != self._reported:
            self.fail(f"{name} holds {lost} addresses or ports that nothing uses")
        self._reported = max(lost, 0)
