"""Allocates subnets, addresses and ports, and moves tasks from NEW to PENDING once allocated.

    changes ──mark──> stage `allocate`: networks · services · nodes · tasks ──failed──> waiting
                                                                                           │
    something was released, or 5 minutes have passed ──> stage `retry` <───────────────────┘

Allocations are kept in memory and in the objects. A new leader restores them from the objects
before it allocates anything. A task waits until its service and all its networks are allocated.
Only the *observed* state matters: a task whose desired state is SHUTDOWN still becomes PENDING.

In Swarm a task contains copies of its networks, with their versions. A new leader writes every
network again, and then every task that is attached and not terminated. The task's node treats that
as an update (`agent/task.py`). Here the stage `renew` increments the task's `network_revision`.

Invariants:
    I1. No address or port of a stored object is allocated to another (exception: `services.py`).
    I2. A leader writes each task at most once.

Source: swarmkit manager/allocator/network.go (doNetworkInit, allocateTask, doNetworkAlloc,
procTasksNetwork). The nodes' use of the addresses (gossip, data plane) is implemented elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.time import MINUTE, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.networks import Networks, SubnetAllocator
from simswarm.swarm.manager.allocator.services import (
    Ports,
    Services,
    is_missing_host_port,
    with_host_ports,
)
from simswarm.swarm.manager.work_queue import Batch, Leadership, StagedLoop
from simswarm.swarm.model.networks import OVERLAY, Attachment, NetworkReference
from simswarm.swarm.model.objects import (
    Cluster,
    Network,
    Node,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import needs_ingress
from simswarm.swarm.store import Change, Deleted, Store, Tx, Updated, View


class TaskAddresses:
    """Allocates and releases the IP addresses of tasks.

    A task has an address in each network of its service, and in the ingress network if the service
    publishes ports there.

    Invariants:
        I1. A task has all its addresses or none.

    Source: swarmkit manager/allocator/network.go (taskCreateNetworkAttachments, allocateTask).
    """

    def __init__(self, networks: Networks) -> None:
        self._networks = networks
        self._allocated: dict[str, None] = {}

    def restore(self, task: Task) -> None:
        """Mark a task's existing addresses as in use. Called when a leader starts."""
        self._networks.restore(task.networks)
        self._allocated[task.id] = None

    def allocate(
        self, view: View, task: Task, service: Service | None
    ) -> tuple[Attachment, ...] | None:
        """Allocate a task's network attachments. Return None if an address is unavailable."""
        allocated: list[Attachment] = []
        for reference in self._list_required_networks(task, service):
            network = view.get(Network, reference.target)
            if network is None:
                continue
            addresses = self._allocate_addresses(reference)
            if addresses is None:
                self._networks.detach(allocated)
                return None
            allocated.append(_build_attachment(network, addresses, reference.aliases))
        if allocated:
            self._allocated[task.id] = None
        return tuple(allocated)

    def release(self, task: Task) -> bool:
        """Release a task's addresses. Return False if none were allocated."""
        if task.id not in self._allocated:
            return False
        del self._allocated[task.id]
        self._networks.detach(task.networks)
        return True

    def _list_required_networks(
        self, task: Task, service: Service | None
    ) -> tuple[NetworkReference, ...]:
        own = task.spec.networks
        ingress = self._networks.ingress
        if not ingress or service is None or not needs_ingress(service.spec.endpoint):
            return own
        return (NetworkReference(ingress), *own)

    def _allocate_addresses(self, reference: NetworkReference) -> tuple[str, ...] | None:
        if reference.target not in self._networks:
            return None
        if self._networks.is_node_local(reference.target):
            return ()
        address = self._networks.take_address(reference.target, reference.address)
        return None if address is None else (address,)


_NetworkUsage = tuple[str, tuple[Attachment, ...]]
_NO_USAGE: _NetworkUsage = ("", ())


def _get_network_usage(task: Task) -> _NetworkUsage:
    """Return a task's node id and attachments, or `_NO_USAGE` if it uses no network on a node."""
    if not task.networks or not task.node_id or task.status.state > TaskState.RUNNING:
        return _NO_USAGE
    return task.node_id, task.networks


class NodeAddresses:
    """Allocates and releases the load balancer IP addresses of nodes.

    A node has an address for its load balancer in the ingress network, and in each overlay network
    as long as one of its tasks uses it.

    Invariants:
        I1. A change of a task costs O(networks of the task).

    Source: swarmkit manager/allocator/network.go (allocateNode, getNodeNetworks).
    """

    def __init__(self, networks: Networks) -> None:
        self._networks = networks
        self._uses: dict[str, dict[str, int]] = {}
        """Node id → overlay network id → number of its tasks that use the network."""
        self._incomplete: dict[str, None] = {}
        """Nodes that are missing a required address. Retried when one of their tasks changes."""
        self.todo: dict[str, None] = {}

    def restore(self, node: Node) -> None:
        """Mark a node's existing addresses as in use. Called when a leader starts."""
        self._networks.restore(node.attachments)

    def restore_task(self, task: Task) -> None:
        """Record which networks an existing task uses on its node. Called when a leader starts."""
        self._adjust_network_use_counts(_get_network_usage(task), 1)

    def on_task(self, change: Change, task: Task) -> None:
        """Update the set of networks that a node needs, after one of its tasks has changed."""
        if task.node_id in self._incomplete:
            self.todo[task.node_id] = None
        old = change.old if isinstance(change, Updated) else None
        before = _get_network_usage(old) if isinstance(old, Task) else _NO_USAGE
        after = _get_network_usage(task)
        if type(change) is Deleted:
            before, after = after, _NO_USAGE
        if before != after:
            self._adjust_network_use_counts(before, -1)
            self._adjust_network_use_counts(after, 1)

    def _adjust_network_use_counts(self, usage: _NetworkUsage, delta: int) -> None:
        node_id, networks = usage
        for network in networks:
            if network.driver != OVERLAY:
                continue
            uses = self._uses.setdefault(node_id, {})
            count = uses.pop(network.network_id, 0) + delta
            if count:
                uses[network.network_id] = count
            # Only the node's first and last task in a network change which addresses it needs.
            if not count or (count == 1 and delta == 1):
                self.todo[node_id] = None
            if not uses:
                del self._uses[node_id]

    def on_network_deleted(self, id: str, nodes: list[Node]) -> None:
        """Queue the nodes that are attached to a deleted network."""
        for node in nodes:
            if any(attachment.network_id == id for attachment in node.attachments):
                self.todo[node.id] = None

    def on_ingress_allocated(self, nodes: list[Node]) -> None:
        """Mark all nodes for a retry, because they need an address in the new ingress network."""
        self._incomplete.update(dict.fromkeys(node.id for node in nodes))

    def release(self, node: Node) -> None:
        """Release the addresses of a deleted node."""
        self.todo.pop(node.id, None)
        self._incomplete.pop(node.id, None)
        self._networks.detach(node.attachments)

    def is_missing_address(self, node: Node) -> bool:
        """Return True if the node is missing a required address."""
        ingress = self._networks.ingress
        return node.id in self._incomplete or (
            bool(ingress)
            and all(attachment.network_id != ingress for attachment in node.attachments)
        )

    def allocate(self, view: View, node: Node) -> Node:
        """Allocate a node's address in each network that it needs, and return the updated node.

        Addresses in networks that the node no longer needs are released.
        """
        needed = [*self._uses.get(node.id, ()), self._networks.ingress]
        wanted = [id for id in dict.fromkeys(needed) if id in self._networks]
        kept: list[Attachment] = []
        for attachment in node.attachments:
            if attachment.network_id in wanted:
                kept.append(attachment)
                wanted.remove(attachment.network_id)
            else:
                self._networks.detach((attachment,))
        self._incomplete.pop(node.id, None)
        for id in wanted:
            network = view.get(Network, id)
            address = self._networks.take_address(id)
            if network is None or address is None:
                self._incomplete[node.id] = None
                continue
            kept.append(_build_attachment(network, (address,)))
        attachments = tuple(kept)
        return node if attachments == node.attachments else replace(node, attachments=attachments)


ALLOCATE = "allocate"
RETRY = "retry"
RENEW = "renew"
PENDING_MESSAGE = "pending task scheduling"
RETRY_INTERVAL: Duration = 5 * MINUTE


class Allocator(StagedLoop):
    """The leader's control loop that allocates subnets, IP addresses and published ports."""

    owner = "allocator"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._networks = Networks(
            _create_pools(self._store, ipv6=not self._rules.ipv6_subnets_fail)
        )
        self._services = Services(self._networks, Ports())
        self._tasks = TaskAddresses(self._networks)
        self._nodes = NodeAddresses(self._networks)
        self._new: dict[str, None] = {}
        """NEW tasks that have not been tried yet, in order of creation."""
        self._restored: dict[str, None] = {}
        """Tasks whose addresses were restored and that this leader has not rewritten yet."""
        self._todo_networks: dict[str, None] = {}
        self._todo_services: dict[str, None] = {}
        self._waiting_networks: dict[str, None] = {}
        self._waiting_services: dict[str, Service] = {}
        """Services whose allocation failed, with the endpoint that the failed attempt produced."""
        self._waiting_tasks: dict[str, None] = {}
        self._freed = False
        """True if an address, port or subnet was released since the last retry."""
        self._retried_at = self._out.now.mono

    @property
    def allocated_count(self) -> int | None:
        """The number of addresses and ports in use, or None while allocations are in progress."""
        return (
            self._networks.allocated_count + self._services.ports.allocated_count
            if self.is_idle
            else None
        )

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def start(self) -> None:
        """Restore the allocations of previous leaders, then queue the unallocated objects."""
        store = self._store
        networks = sorted(store.find(Network), key=lambda item: not item.spec.ingress)
        for network in networks:
            if network.spec.ingress and not self._networks.ingress:
                self._networks.ingress = network.id
            if network.state is None or self._networks.allocate(network) is None:
                self._todo_networks[network.id] = None
        for node in store.find(Node):
            self._nodes.restore(node)
            self._nodes.todo[node.id] = None
        for service in store.find(Service):
            self._services.restore(service)
            self._todo_services[service.id] = None
        for task in store.find(Task):
            if task.status.state == TaskState.NEW:
                self._new[task.id] = None
            elif task.networks and task.status.state <= TaskState.RUNNING:
                self._tasks.restore(task)
                self._nodes.restore_task(task)
                self._restored[task.id] = None
        self._queue_pending_stages()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Release unused addresses and ports, and queue objects that may need an allocation."""
        for change in changes:
            item = change.object
            if type(item) is Task:
                self._on_task(change, item)
            elif type(item) is Service:
                self._on_service(change, item)
            elif type(item) is Node:
                self._on_node(change, item)
            elif type(item) is Network:
                self._on_network(change, item)
        self._queue_pending_stages()

    def _on_task(self, change: Change, task: Task) -> None:
        state = task.status.state
        if task.networks or task.node_id:
            self._nodes.on_task(change, task)
        if type(change) is Deleted or state > TaskState.RUNNING:
            self._freed |= self._tasks.release(task)
        elif state == TaskState.NEW:
            self._new[task.id] = None
            return
        self._new.pop(task.id, None)
        self._waiting_tasks.pop(task.id, None)

    def _on_service(self, change: Change, service: Service) -> None:
        if isinstance(change, Deleted):
            if service.endpoint is not None:
                self._services.release(service.id, service.endpoint)
            self._todo_services.pop(service.id, None)
            self._waiting_services.pop(service.id, None)
            self._freed = True
        elif not self._services.is_allocated(service) or is_missing_host_port(
            service.spec.endpoint, service.endpoint
        ):
            self._todo_services[service.id] = None

    def _on_node(self, change: Change, node: Node) -> None:
        if isinstance(change, Deleted):
            self._nodes.release(node)
            self._freed = True
        elif self._nodes.is_missing_address(node):
            self._nodes.todo[node.id] = None

    def _on_network(self, change: Change, network: Network) -> None:
        ingress = self._networks.ingress
        if isinstance(change, Deleted):
            if ingress == network.id:
                self._networks.ingress = ""
            self._nodes.on_network_deleted(network.id, self._store.find(Node))
            self._freed |= self._networks.release(network.id)
            self._todo_networks.pop(network.id, None)
            self._waiting_networks.pop(network.id, None)
        elif network.id not in self._networks and not (network.spec.ingress and ingress):
            self._todo_networks[network.id] = None

    def _queue_pending_stages(self) -> None:
        """Queue the stages that have pending work."""
        if self._restored:
            self.add(RENEW)
        if self._todo_networks or self._todo_services or self._nodes.todo or self._new:
            self.add(ALLOCATE)
        now = self._out.now.mono
        if self._freed or now - self._retried_at > RETRY_INTERVAL:
            self._freed = False
            self._retried_at = now
            if self._waiting_networks or self._waiting_services or self._waiting_tasks:
                self.add(RETRY)

    # ── stages ───────────────────────────────────────────────────────────────────────────────

    def perform(self, stage: str, batch: Batch) -> None:
        """Run one stage of the allocator until the stage is done or the batch is full.

        ALLOCATE handles the queued networks, services, nodes and tasks. RETRY repeats failed
        allocations. RENEW increments the network revision of restored tasks.
        """
        tx = batch.tx
        if stage == RENEW:
            for id in batch.take(self._restored):
                _bump_network_revision(tx, id)
            return
        if stage == RETRY:
            self._retry_failed_allocations(tx, batch)
            return
        for id in batch.take(self._todo_networks):
            self._allocate_network(tx, id)
        for id in batch.take(self._todo_services):
            self._allocate_service_if_needed(tx, id)
        for id in batch.take(self._nodes.todo):
            self._allocate_node(tx, id)
        for id in batch.take(self._new):
            if not self._allocate_task(tx, id):
                self._waiting_tasks[id] = None

    def on_stage_finished(self, stage: str) -> None:
        self._queue_pending_stages()

    def _retry_failed_allocations(self, tx: Tx, batch: Batch) -> None:
        for id in tuple(self._waiting_networks):
            self._allocate_network(tx, id)
        for service in tuple(self._waiting_services.values()):
            if not self._services.is_allocated(service):
                self._allocate_service(tx, service)
        failed_services: dict[str, None] = {}
        for id in tuple(self._waiting_tasks):
            task = tx.get(Task, id)
            if task is None or task.service_id in failed_services:
                continue
            if not batch.remaining_capacity():
                self._new[id] = None
            elif not self._allocate_task(tx, id):
                failed_services[task.service_id] = None
                continue
            del self._waiting_tasks[id]

    def _allocate_network(self, tx: Tx, id: str) -> None:
        network = tx.get(Network, id)
        if network is None or id in self._networks:
            return
        allocated = self._networks.allocate(network)
        if allocated is None:
            self._waiting_networks[id] = None
            return
        self._waiting_networks.pop(id, None)
        tx.update(allocated)
        if network.spec.ingress:
            self._networks.ingress = id
            self._nodes.on_ingress_allocated(tx.find(Node))

    def _allocate_service_if_needed(self, tx: Tx, id: str) -> None:
        """Allocate a service's ports and virtual IPs if they don't match its spec.

        If only host-mode ports are missing, they are copied from the spec to the endpoint.
        """
        service = tx.get(Service, id)
        if service is None:
            return
        spec = service.spec.endpoint
        if not self._services.is_allocated(service):
            self._allocate_service(tx, service)
        elif spec is not None and is_missing_host_port(spec, service.endpoint):
            tx.update(replace(service, endpoint=with_host_ports(spec, service.endpoint)))
            self._waiting_services.pop(id, None)

    def _allocate_service(self, tx: Tx, service: Service) -> None:
        """Allocate a service's ports and virtual IPs, and store them in the service object."""
        if service.spec.endpoint is None and service.endpoint is not None:
            self._freed = True
        result = self._services.allocate(service)
        stored = tx.get(Service, service.id)
        if result.done and stored is not None:
            self._waiting_services.pop(service.id, None)
            if stored.endpoint != result.endpoint:
                tx.update(replace(stored, endpoint=result.endpoint))
        elif result.retry:
            self._waiting_services[service.id] = replace(service, endpoint=result.endpoint)

    def _allocate_node(self, tx: Tx, id: str) -> None:
        node = tx.get(Node, id)
        if node is None:
            return
        allocated = self._nodes.allocate(tx, node)
        if allocated is not node:
            self._freed |= any(
                attachment not in allocated.attachments for attachment in node.attachments
            )
            tx.update(allocated)

    def _allocate_task(self, tx: Tx, id: str) -> bool:
        """Allocate a task's addresses and move it to PENDING. Return False if it must wait."""
        task = tx.get(Task, id)
        if task is None or task.status.state != TaskState.NEW:
            return True
        service = tx.get(Service, task.service_id)
        if service is not None and not self._services.is_allocated(service):
            return False
        networks = self._tasks.allocate(tx, task, service)
        if networks is None:
            return False
        status = TaskStatus(TaskState.PENDING, tx.now.wall, PENDING_MESSAGE)
        endpoint = task.endpoint if service is None else service.endpoint or task.endpoint
        tx.update(replace(task, status=status, networks=networks, endpoint=endpoint))
        return True


def _bump_network_revision(tx: Tx, id: str) -> None:
    task = tx.get(Task, id)
    if task is not None and task.status.state <= TaskState.RUNNING:
        tx.update(replace(task, network_revision=task.network_revision + 1))


def _create_pools(store: Store, *, ipv6: bool) -> SubnetAllocator:
    """Return the address pools that the cluster is configured with."""
    for cluster in store.find(Cluster):
        return SubnetAllocator(cluster.spec.address_pool, cluster.spec.subnet_size, ipv6=ipv6)
    return SubnetAllocator(ipv6=ipv6)


def _build_attachment(
    network: Network, addresses: tuple[str, ...], aliases: tuple[str, ...] = ()
) -> Attachment:
    spec = network.spec
    return Attachment(network.id, spec.name, spec.driver_name, addresses, aliases, spec.ingress)
