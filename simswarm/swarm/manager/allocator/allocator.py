"""Allocates subnets, addresses and ports, and moves NEW tasks to PENDING once they have theirs.

    changes ──mark──> stage `allocate`: networks · services · nodes · tasks ──failed──> waiting
                                                                                           │
    something was released, or 5 minutes have passed ──> stage `retry` <───────────────────┘

Allocations are kept in memory and in the objects. A new leader restores them from the objects
before it allocates anything. A task waits until its service and all its networks are allocated.
Only the *observed* state matters: a task that should already shut down still becomes PENDING.

In Swarm a task contains copies of its networks, with their versions. A new leader writes every
network again, and then every task that is on one and hasn't ended. The task's node takes that for
an update (`agent/task.py`). Here the stage `renew` raises the task's `network_revision`.

Invariants:
    I1. What an object in the store has is not allocated to another (exception: `services.py`).
    I2. A leader writes each task at most once.

Source: swarmkit manager/allocator/network.go (doNetworkInit, allocateTask, doNetworkAlloc,
procTasksNetwork). Not here: how nodes use the addresses (gossip, data plane).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.time import MINUTE, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.networks import Networks, Pools
from simswarm.swarm.manager.allocator.services import (
    Ports,
    Services,
    misses_host_port,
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
    """The addresses of tasks.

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
        """Mark as used the addresses that a task already has, when a leader starts."""
        self._networks.restore(task.networks)
        self._allocated[task.id] = None

    def allocate(
        self, view: View, task: Task, service: Service | None
    ) -> tuple[Attachment, ...] | None:
        """Return a task's attachments to all its networks. None: an address is missing."""
        allocated: list[Attachment] = []
        for wanted in self._wanted_networks(task, service):
            network = view.get(Network, wanted.target)
            if network is None:
                continue
            addresses = self._addresses(wanted)
            if addresses is None:
                self._networks.detach(allocated)
                return None
            name, driver = network.spec.name, network.spec.driver_name
            allocated.append(Attachment(network.id, name, driver, addresses, wanted.aliases))
        if allocated:
            self._allocated[task.id] = None
        return tuple(allocated)

    def release(self, task: Task) -> bool:
        """Release the addresses of a task. False: it had none."""
        if task.id not in self._allocated:
            return False
        del self._allocated[task.id]
        self._networks.detach(task.networks)
        return True

    def _wanted_networks(self, task: Task, service: Service | None) -> tuple[NetworkReference, ...]:
        own, ingress = task.spec.networks, self._networks.ingress
        if not ingress or service is None or not needs_ingress(service.spec.endpoint):
            return own
        return (NetworkReference(ingress), *own)

    def _addresses(self, wanted: NetworkReference) -> tuple[str, ...] | None:
        if wanted.target not in self._networks:
            return None
        if self._networks.is_node_local(wanted.target):
            return ()
        address = self._networks.take_address(wanted.target, wanted.address)
        return None if address is None else (address,)


_Use = tuple[str, tuple[Attachment, ...]]
_NO_USE: _Use = ("", ())


def _use(task: Task) -> _Use:
    """Return the node on which a task uses networks, and the attachments."""
    if not task.networks or not task.node_id or task.status.state > TaskState.RUNNING:
        return _NO_USE
    return task.node_id, task.networks


class NodeAddresses:
    """The addresses of nodes.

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
        self._lacking: dict[str, None] = {}
        """Nodes without an address that they should have. They are retried with their next task."""
        self.todo: dict[str, None] = {}

    def restore(self, node: Node) -> None:
        """Mark as used the addresses that a node already has, when a leader starts."""
        self._networks.restore(node.attachments)

    def restore_task(self, task: Task) -> None:
        """Count the networks that a task uses, when a leader starts."""
        self._count(_use(task), 1)

    def on_task(self, change: Change, task: Task) -> None:
        """Update which networks the task's node needs."""
        if task.node_id in self._lacking:
            self.todo[task.node_id] = None
        old = change.old if isinstance(change, Updated) else None
        before = _use(old) if isinstance(old, Task) else _NO_USE
        after = _use(task)
        if type(change) is Deleted:
            before, after = after, _NO_USE
        if before != after:
            self._count(before, -1)
            self._count(after, 1)

    def _count(self, use: _Use, by: int) -> None:
        node_id, networks = use
        for network in networks:
            if network.driver != OVERLAY:
                continue
            uses = self._uses.setdefault(node_id, {})
            now = uses.pop(network.network_id, 0) + by
            if now:
                uses[network.network_id] = now
            if not now or (now == 1 and by == 1):
                self.todo[node_id] = None
            if not uses:
                del self._uses[node_id]

    def on_network_deleted(self, id: str, nodes: list[Node]) -> None:
        """Queue the nodes that are attached to a deleted network."""
        for node in nodes:
            if any(attachment.network_id == id for attachment in node.attachments):
                self.todo[node.id] = None

    def on_ingress_allocated(self, nodes: list[Node]) -> None:
        """Let all nodes be retried, because the ingress network was allocated."""
        self._lacking.update(dict.fromkeys(node.id for node in nodes))

    def release(self, node: Node) -> None:
        """Release the addresses of a deleted node."""
        self.todo.pop(node.id, None)
        self._lacking.pop(node.id, None)
        self._networks.detach(node.attachments)

    def lacks_address(self, node: Node) -> bool:
        """True if the node lacks an address that it should have."""
        ingress = self._networks.ingress
        return node.id in self._lacking or (
            bool(ingress)
            and all(attachment.network_id != ingress for attachment in node.attachments)
        )

    def allocate(self, view: View, node: Node) -> Node:
        """Return the node with an address in exactly those networks that it needs."""
        needed = [*self._uses.get(node.id, ()), self._networks.ingress]
        wanted = [id for id in dict.fromkeys(needed) if id in self._networks]
        kept: list[Attachment] = []
        for attachment in node.attachments:
            if attachment.network_id in wanted:
                kept.append(attachment)
                wanted.remove(attachment.network_id)
            else:
                self._networks.detach((attachment,))
        self._lacking.pop(node.id, None)
        for id in wanted:
            network, address = view.get(Network, id), self._networks.take_address(id)
            if network is None or address is None:
                self._lacking[node.id] = None
                continue
            name, driver = network.spec.name, network.spec.driver_name
            kept.append(Attachment(id, name, driver, (address,)))
        attachments = tuple(kept)
        return node if attachments == node.attachments else replace(node, attachments=attachments)


ALLOCATE = "allocate"
RETRY = "retry"
RENEW = "renew"
MESSAGE = "pending task scheduling"
RETRY_INTERVAL: Duration = 5 * MINUTE


class Allocator(StagedLoop):
    """Allocates subnets, addresses and ports; a control loop of the leader."""

    owner = "allocator"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._networks = Networks(_pools(self._store, ipv6=not self._rules.ipv6_subnets_fail))
        self._services = Services(self._networks, Ports())
        self._tasks = TaskAddresses(self._networks)
        self._nodes = NodeAddresses(self._networks)
        self._new: dict[str, None] = {}
        """NEW tasks that have not been tried yet, in order of creation."""
        self._restored: dict[str, None] = {}
        """Tasks whose addresses were restored, and that have yet to be written again."""
        self._todo_networks: dict[str, None] = {}
        self._todo_services: dict[str, None] = {}
        self._waiting_networks: dict[str, None] = {}
        self._waiting_services: dict[str, Service] = {}
        """Services that could not be allocated completely, as the failed attempt left them."""
        self._waiting_tasks: dict[str, None] = {}
        self._freed = False
        """Something was released since the last retry."""
        self._retried_at = self._out.now.mono

    @property
    def held(self) -> int | None:
        """Number of addresses and ports in use; None while some are being allocated."""
        return self._networks.held + self._services.ports.held if self.is_idle else None

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def start(self) -> None:
        """Restore the allocations of previous leaders, then queue what is missing."""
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
        self._queue_work()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Release what is no longer used, and queue what may need an allocation."""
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
        self._queue_work()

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
        elif not self._services.is_allocated(service) or misses_host_port(
            service.spec.endpoint, service.endpoint
        ):
            self._todo_services[service.id] = None

    def _on_node(self, change: Change, node: Node) -> None:
        if isinstance(change, Deleted):
            self._nodes.release(node)
            self._freed = True
        elif self._nodes.lacks_address(node):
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

    def _queue_work(self) -> None:
        """Queue the stages that have something to do."""
        if self._restored:
            self.add(RENEW)
        if self._todo_networks or self._todo_services or self._nodes.todo or self._new:
            self.add(ALLOCATE)
        now = self._out.now.mono
        if self._freed or now - self._retried_at > RETRY_INTERVAL:
            self._freed, self._retried_at = False, now
            if self._waiting_networks or self._waiting_services or self._waiting_tasks:
                self.add(RETRY)

    # ── stages ───────────────────────────────────────────────────────────────────────────────

    def perform(self, stage: str, batch: Batch) -> None:
        """Allocate for marked objects, retry those that failed, or renew restored tasks."""
        tx = batch.tx
        if stage == RENEW:
            for id in batch.take(self._restored):
                _renew(tx, id)
            return
        if stage == RETRY:
            self._retry(tx, batch)
            return
        for id in batch.take(self._todo_networks):
            self._allocate_network(tx, id)
        for id in batch.take(self._todo_services):
            self._check_service(tx, id)
        for id in batch.take(self._nodes.todo):
            self._allocate_node(tx, id)
        for id in batch.take(self._new):
            if not self._allocate_task(tx, id):
                self._waiting_tasks[id] = None

    def finished(self, stage: str) -> None:
        self._queue_work()

    def _retry(self, tx: Tx, batch: Batch) -> None:
        for id in tuple(self._waiting_networks):
            self._allocate_network(tx, id)
        for service in tuple(self._waiting_services.values()):
            if not self._services.is_allocated(service):
                self._allocate_service(tx, service)
        failed: dict[str, None] = {}
        for id in tuple(self._waiting_tasks):
            task = tx.get(Task, id)
            if task is None or task.service_id in failed:
                continue
            if not batch.room():
                self._new[id] = None
            elif not self._allocate_task(tx, id):
                failed[task.service_id] = None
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

    def _check_service(self, tx: Tx, id: str) -> None:
        """Allocate a service, or if only host ports differ, copy these from its spec."""
        service = tx.get(Service, id)
        if service is None:
            return
        spec = service.spec.endpoint
        if not self._services.is_allocated(service):
            self._allocate_service(tx, service)
        elif spec is not None and misses_host_port(spec, service.endpoint):
            tx.update(replace(service, endpoint=with_host_ports(spec, service.endpoint)))
            self._waiting_services.pop(id, None)

    def _allocate_service(self, tx: Tx, service: Service) -> None:
        """Allocate a service's ports and addresses, and write them to its latest version."""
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
        """Allocate a task's addresses and make it PENDING. False: it has to wait."""
        task = tx.get(Task, id)
        if task is None or task.status.state != TaskState.NEW:
            return True
        service = tx.get(Service, task.service_id)
        if service is not None and not self._services.is_allocated(service):
            return False
        networks = self._tasks.allocate(tx, task, service)
        if networks is None:
            return False
        status = TaskStatus(TaskState.PENDING, tx.now.wall, MESSAGE)
        endpoint = task.endpoint if service is None else service.endpoint or task.endpoint
        tx.update(replace(task, status=status, networks=networks, endpoint=endpoint))
        return True


def _renew(tx: Tx, id: str) -> None:
    task = tx.get(Task, id)
    if task is not None and task.status.state <= TaskState.RUNNING:
        tx.update(replace(task, network_revision=task.network_revision + 1))


def _pools(store: Store, *, ipv6: bool) -> Pools:
    """Return the address pools that the cluster is configured with."""
    for cluster in store.find(Cluster):
        return Pools(cluster.spec.address_pool, cluster.spec.subnet_size, ipv6=ipv6)
    return Pools(ipv6=ipv6)
