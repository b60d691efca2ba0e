"""A node's part in the swarm's networks.

The node publishes its running tasks in gossiped tables, and derives from what others publish which
names, virtual IPs and ports it knows, and on which host an address is. No node reads the managers'
tables: so a node that hasn't heard of a change yet sends requests to the wrong place.

    running task ──> endpoint and peer rows ──gossip──> other nodes: discovery, overlay
    before SIGTERM: the row says disabled               weight 0, no names
    container gone: rows deleted                        forgotten

Source: moby daemon/cluster/executor/container/controller.go, daemon/container_operations.go;
libnetwork agent.go (addServiceInfoToCluster, handleEpTableEvent).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey
from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.agent import GossipAgent, GossipMessage
from simswarm.swarm.gossip.discovery import Endpoint, IngressPort, ServiceDiscovery
from simswarm.swarm.gossip.memberlist import Member, MemberState
from simswarm.swarm.gossip.networkdb import Change, Key, NodeState
from simswarm.swarm.gossip.overlay import OverlayPeers, Peer
from simswarm.swarm.gossip.timing import Tuning
from simswarm.swarm.model.networks import OVERLAY, Attachment
from simswarm.swarm.model.objects import GOSSIP_KEYS, NetworkKey, Node, Task

NETWORKS_OWNER = "networks"
_NEXT = TimerKey(NETWORKS_OWNER, 0, "gossip")
ENDPOINTS, PEERS = "endpoint_table", "overlay_peer_table"
"""Names of the gossiped tables, as in libnetwork."""
INGRESS = "ingress"
CLIENT = "client@"
"""With a node's address, it stands for the address of a container there that is no task."""


class EndpointRow(Value, frozen=True):
    """A row of the endpoint table."""

    endpoint: Endpoint
    network: str
    """The network's name."""
    is_disabled: bool = False


class PeerRow(Value, frozen=True):
    """A row of the peer table: the host of an address."""

    address: str
    host: Address


_encode = msgspec.json.Encoder().encode
_endpoints = msgspec.json.Decoder(EndpointRow)
_peers = msgspec.json.Decoder(PeerRow)


class NodeNetworks:
    """The networks, names and addresses that one node knows."""

    def __init__(self, address: Address, out: Outbox, entropy: Entropy, tuning: Tuning) -> None:
        self.discovery = ServiceDiscovery()
        self.overlays: dict[str, OverlayPeers] = {}
        """By network."""
        self.attachments: tuple[Attachment, ...] | None = None
        """This node's own addresses; None until a manager has told it."""
        self.announces_starting = False
        """True if containers send real packets, whose answers must find them before they are
        healthy. Simulated calls come from the node's own address."""
        self._address, self._out = address, out
        self._members: dict[Address, dict[str, MemberState]] = {}
        """By node and gossip name; until its old name is dead, a restarted node has two."""
        self._network_names: dict[str, str] = {}
        self._deadline: Instant | None = None
        """The time for which the timer is set."""
        name = entropy.bytes(6).hex()  # libnetwork draws a new one at every start
        self.gossip = GossipAgent(
            name,
            address,
            entropy,
            out.now.mono,
            send=self._send,
            tables=self,
            members=self,
            tuning=tuning,
        )
        self._balancers: dict[str, str] = {}
        """By network: the address of this node's load balancer there."""
        self._balancer_ids: dict[str, str] = {}
        """By network: the id of that endpoint, which is new at every join."""
        self._entropy = entropy.fork("endpoints")
        self._clients: dict[str, bool] = {}
        """The networks of clients that are no tasks; True once they are attached."""
        self._published: dict[str, tuple[Task, bool]] = {}
        """By task: the task as published, and whether it takes requests."""
        self._announced: dict[str, Task] = {}
        """The starting tasks, which have rows only in the peer table."""
        self._followed: list[tuple[Task, bool]] | None = None
        """The last argument of `follow`; None if this node's networks may have changed since."""
        self._has_joined = False
        self._unreadable: set[Address] = set()
        """The nodes whose last message couldn't be decrypted."""
        self.schedule()

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def on_timer(self) -> None:
        """Do the gossip that is due."""
        self._deadline = None
        if self._clients and self._has_joined:
            self._attach_clients()
        self.gossip.on_time(self._out.now.mono)

    def receive(self, source: Address, message: GossipMessage) -> None:
        """Handle a gossip message."""
        keys = self.gossip.keys
        if keys.can_read(message.key):
            self._unreadable.discard(source)
        elif keys.primary and message.key and source not in self._unreadable:
            self._unreadable.add(source)
            self._out.observe("gossip.unreadable", source=source, key=message.key)
        self.gossip.receive(source, message, self._out.now.mono)

    def on_keys(self, keys: Iterable[NetworkKey]) -> None:
        """Follow the keys that the managers announce."""
        ring = self.gossip.keys
        had_keys = bool(ring.installed)
        if ring.follow(key.lamport for key in keys if key.subsystem == GOSSIP_KEYS) and had_keys:
            self._out.observe("gossip.keys", primary=ring.primary, installed=tuple(ring.installed))

    def on_session(self, node: Node, managers: Collection[Address]) -> None:
        """Join the gossip group through the managers, and the networks that this node is on."""
        if not self.gossip.keys.installed:
            return  # The first leader is still creating them; another message follows.
        self._followed = None
        self.attachments = node.attachments
        if not self._has_joined and managers:
            self._has_joined = True
            self.gossip.join(tuple(managers), self._out.now.mono)
        for attachment in node.attachments:
            self._network_names[attachment.network_id] = attachment.name
            if attachment.name == INGRESS:
                self.discovery.ingress = attachment.network_id
        self._follow_attachments()

    def _follow_attachments(self) -> None:
        """Join the networks that the managers have attached this node to, and leave the others.

        For another address the node leaves a network and joins it again. While a container uses a
        network, the node stays on it with its old address (moby executor.go: Configure).
        """
        wanted = {one.network_id: _ip(one.addresses[0]) for one in self.attachments or ()}
        tasks = (*(task for task, _ in self._published.values()), *self._announced.values())
        used = {attachment.network_id for task in tasks for attachment in task.networks}
        for network, address in list(self._balancers.items()):
            if wanted.get(network) != address and network not in used:
                del self._balancers[network]
                self._leave(network, address, self._balancer_ids.pop(network))
                if not self.is_on(network):
                    self._observe_network(network, "leave")
                    self.gossip.db.leave_network(network)
        for network, address in wanted.items():
            if network not in self._balancers:
                self._enter(network)
                self._balancers[network] = address
                self._balancer_ids[network] = new_id(self._entropy)
                self._join(network, address, self._balancer_ids[network])

    def attach_client(self, network: str, name: str) -> bool:
        """Keep this node on a network, as `docker run --network` does; True once it is.

        The node enters the network at its next timer. The managers aren't involved.
        """
        self._network_names[network] = name
        return self._clients.setdefault(network, False)

    def _attach_clients(self) -> None:
        for network, is_attached in self._clients.items():
            if not is_attached:
                self._enter(network)
                self._clients[network] = True
                self._join(network, CLIENT + self._address, new_id(self._entropy))

    def _enter(self, network: str) -> None:
        if not self.is_on(network):
            self._observe_network(network, "join")
            self.gossip.join_network(network, self._out.now.mono)

    def follow(self, tasks: Iterable[tuple[Task, bool]]) -> None:
        """Publish the tasks whose containers run.

        Args:
            tasks: each with True if it takes requests, False if it is about to stop.
        """
        before, self._followed = self._followed, list(tasks)
        if self._followed == before:
            return
        running = {task.id: (task, is_enabled) for task, is_enabled in self._followed}
        for id, (task, was_enabled) in list(self._published.items()):
            if id not in running:
                del self._published[id]
                self._withdraw(task)
                self._follow_attachments()
            elif was_enabled and not running[id][1]:
                self._published[id] = (task, False)
                self._disable(task)
        for id, (task, is_enabled) in running.items():
            if id not in self._published and is_enabled and self._is_attached(task):
                self._published[id] = (task, True)
                self._publish(task)

    def follow_starting(self, tasks: Iterable[Task]) -> None:
        """Tell peers the addresses of tasks that aren't healthy yet; call it after `follow`."""
        starting = {task.id: task for task in tasks if self._is_attached(task)}
        for id, task in self._announced.items():
            if id not in starting:
                for attachment in self._attachments(task):
                    self._leave(attachment.network_id, _ip(attachment.addresses[0]), id)
        for id, task in starting.items():
            if id not in self._announced:
                for attachment in self._attachments(task):
                    self._join(attachment.network_id, _ip(attachment.addresses[0]), id)
        has_ended = not self._announced.keys() <= starting.keys()
        self._announced = starting
        if has_ended:
            self._follow_attachments()

    def leave(self) -> None:
        """Leave all networks and the gossip group."""
        for network in filter(self.is_on, self._network_names):
            self._observe_network(network, "leave")
        self.gossip.leave(self._out.now.mono)

    def is_on(self, network: str) -> bool:
        """True if containers of this node can be on the network."""
        return network in self._balancers or self.has_client(network)

    def own_address(self, network: str) -> str:
        """Return the address that others need to answer this node; empty if it has none there."""
        client = CLIENT + self._address if self.has_client(network) else ""
        return self._balancers.get(network, client)

    def has_client(self, network: str) -> bool:
        """True if a client that is no task keeps this node on the network."""
        return self._clients.get(network, False)

    def schedule(self) -> None:
        """Set the timer for the next gossip; called at the end of every step."""
        deadline = self.gossip.next_deadline(self._out.now.mono)
        if deadline != self._deadline:
            self._deadline = deadline
            self._out.set_timer(_NEXT, max(0, deadline - self._out.now.mono))

    # ── this node's tasks ────────────────────────────────────────────────────────────────────

    def _publish(self, task: Task) -> None:
        is_announced = self._announced.pop(task.id, None) is not None
        for attachment in self._attachments(task):
            row = _row(task, attachment)
            self._write(Key(attachment.network_id, ENDPOINTS, task.id), row)
            if not is_announced:
                self._join(attachment.network_id, row.endpoint.address, task.id)
            self._add(row)

    def _disable(self, task: Task) -> None:
        for attachment in self._attachments(task):
            row = _row(task, attachment, is_disabled=True)
            self.gossip.db.update(Key(attachment.network_id, ENDPOINTS, task.id), _text(row))
            self._change(row)

    def _withdraw(self, task: Task) -> None:
        for attachment in self._attachments(task):
            network, row = attachment.network_id, _row(task, attachment)
            self.gossip.db.delete(Key(network, ENDPOINTS, task.id))
            self._leave(network, row.endpoint.address, task.id)
            self._remove(row)

    def _join(self, network: str, address: str, endpoint: str) -> None:
        """Tell the peers of a network that an address is on this node."""
        self._write(Key(network, PEERS, endpoint), PeerRow(address, self._address))
        self._overlay(network).join(address, endpoint)

    def _leave(self, network: str, address: str, endpoint: str) -> None:
        self.gossip.db.delete(Key(network, PEERS, endpoint))
        self._overlay(network).leave(address, endpoint)

    def _is_attached(self, task: Task) -> bool:
        """False while the managers haven't attached this node to all networks of its task."""
        overlays = sum(network.driver == OVERLAY for network in task.networks)
        return len(self._attachments(task)) == overlays

    def _attachments(self, task: Task) -> list[Attachment]:
        """Return the task's addresses on the networks that span nodes."""
        return [network for network in task.networks if network.network_id in self._balancers]

    def _write(self, place: Key, row: Value) -> None:
        if place in self.gossip.db.entries:  # a container that was started again
            self.gossip.db.update(place, _text(row))
        else:
            self.gossip.db.create(place, _text(row))

    # ── changes by other nodes ───────────────────────────────────────────────────────────────

    def on_entry(self, change: Change, place: Key, value: str) -> None:
        """Handle a change of a table."""
        if place.table == PEERS:
            peer = _peers.decode(value)
            overlay, claim = self._overlay(place.network), Peer(place.key, peer.host)
            if change is Change.CREATE:
                overlay.add(peer.address, claim)
            else:
                overlay.remove(peer.address, claim)
            return
        row = _endpoints.decode(value)
        match change:
            case Change.CREATE:
                self._add(row)
            case Change.UPDATE if row.is_disabled:
                self._change(row)
            case Change.DELETE:
                self._remove(row)

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Do nothing: members are identified by name."""

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        """Record the state of another node: the best one of its gossip names."""
        states = self._members.setdefault(member.address, {})
        before = min(states.values(), default=None)
        states[member.name] = member.state
        for name, state in list(states.items()):
            node = self.gossip.db.nodes.get(name)
            if node is None or (name != member.name and state >= MemberState.DEAD):
                del states[name]
            elif node.state is NodeState.LEFT:  # Only the name that was heard of last counts.
                states[name] = MemberState.LEFT
        after = min(states.values(), default=MemberState.LEFT)
        if after is not before:
            change = {
                "from": None if before is None else before.name.lower(),
                "to": after.name.lower(),
            }
            self._out.observe(
                "gossip.member", subject=member.address, **change, incarnation=member.incarnation
            )

    # ── tables of this node ──────────────────────────────────────────────────────────────────

    def _add(self, row: EndpointRow) -> None:
        self.discovery.add(row.endpoint)
        self._observe(row, "add")

    def _change(self, row: EndpointRow) -> None:
        self.discovery.disable(row.endpoint)
        self._observe(row, "disable")

    def _remove(self, row: EndpointRow) -> None:
        self.discovery.remove(row.endpoint)
        self._observe(row, "remove")

    def _observe(self, row: EndpointRow, action: str) -> None:
        endpoint = row.endpoint
        self._out.observe(
            "overlay.record",
            network=row.network,
            service=endpoint.service,
            task=endpoint.id,
            address=endpoint.address,
            action=action,
            name=endpoint.name,
        )

    def _observe_network(self, network: str, action: str) -> None:
        self._out.observe("overlay.network", network=self._network_names[network], action=action)

    def _overlay(self, network: str) -> OverlayPeers:
        if network not in self.overlays:
            self.overlays[network] = OverlayPeers(self._address)
        return self.overlays[network]

    def _send(self, target: Address, message: GossipMessage, is_stream: bool) -> None:
        self._out.send(target, message, Channel.GOSSIP_STREAM if is_stream else Channel.GOSSIP)


def _row(task: Task, attachment: Attachment, *, is_disabled: bool = False) -> EndpointRow:
    """Return the row that publishes a task on a network."""
    network, endpoint = attachment.network_id, task.endpoint
    known = () if endpoint is None else endpoint.virtual_ips
    virtual = [entry for entry in known if entry.network_id == network]
    is_ingress = attachment.name == INGRESS
    ports = () if endpoint is None or not is_ingress else endpoint.ports
    return EndpointRow(
        Endpoint(
            task.id,
            network,
            task.name,
            _ip(attachment.addresses[0]),
            task.service_name,
            task.service_id,
            _ip(virtual[0].address) if virtual else "",
            tuple(
                IngressPort(port.published, port.target, port.protocol)
                for port in ports
                if port.mode == "ingress"
            ),
            attachment.aliases,
        ),
        attachment.name,
        is_disabled,
    )


def _ip(address: str) -> str:
    """Remove the length of the subnet: `10.0.1.5/24` is `10.0.1.5`."""
    return address.partition("/")[0]


def _text(row: Value) -> str:
    return _encode(row).decode()
