"""Compares a node's routing tables with the containers that are actually running.

Both sides are represented as sets of human-readable facts, so that differences are easy to report:

    on front, tasks.web is 10.0.1.5                   DNS names and reverse lookups
    on front, 10.0.1.2 is balanced over 10.0.1.5      a virtual IP and one of its backends
    port 8000/tcp is open, and leads to 10.0.0.7      the routing mesh
    on front, 10.0.1.5 is on w2                       overlay peers

The expected facts are derived from the engines and from the committed addresses, independently of
the nodes' code. The two sides differ while gossip is propagating, so the comparison is meaningful
only after the swarm has been quiescent for a while.

The invariants of individual gossip steps are checked in `check/gossip.py`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.gossip.networkdb import Key
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Node, NodeState, Task
from simswarm.swarm.node.networks import CLIENT, NodeNetworks

NAME = "on {}, {} is {}"
REVERSE = "on {}, {} has the name {}"
BACKEND = "on {}, {} is balanced over {}"
OPEN_PORT = "port {1} is open"
PORT_BACKEND = "port {1} leads to {2}"
PEER = "on {}, {} is on {}"


class Fact(NamedTuple):
    """One entry of a node's routing tables, such as a DNS record or a load balancer backend."""

    form: str
    """One of the format strings above, with placeholders for the other fields."""
    network: str
    """The network's id."""
    subject: str
    """The entry's key: a DNS name, an IP address, or a port such as `8000/tcp`."""
    value: str = ""


def describe_first_difference(view: ClusterView, node: str) -> str:
    """Describe the first mismatch between a node's tables and the running containers.

    Return "" if there is none.
    """
    tables = view.gossip_tables(node)
    if tables is None:
        return "the node has no routing tables"
    own = _find_joined_networks(view, node, tables)
    expected = set(_compute_expected_facts(view, own))
    found = set(read_routing_facts(tables, node))
    return describe_differences(expected - found, found - expected, own)


def describe_differences(
    missing: Iterable[Fact], wrong: Iterable[Fact], names: Mapping[str, str]
) -> str:
    """Describe the first missing or incorrect routing table entry, and count the others.

    `names` maps network ids to network names.
    """
    differences = sorted(
        f"{kind}: {form.format(names.get(network, network), subject, value)}"
        for kind, facts in (("missing", missing), ("wrong", wrong))
        for form, network, subject, value in facts
    )
    if len(differences) > 1:
        return f"{differences[0]} (and {len(differences) - 1} more)"
    return "".join(differences)


def count_false_tombstones(view: ClusterView, node: str) -> int:
    """Count the gossip entries that a node has marked deleted but their owner still has.

    As in Docker 20.10, a node that receives a peer's network leave event late also deletes the
    entries that the peer wrote after rejoining (moby#47728). A full sync does not repair this.
    """
    tables = view.gossip_tables(node)
    owners = filter(None, map(view.gossip_tables, view.nodes))
    return sum(len(find_false_tombstones(tables, owner)) for owner in owners) if tables else 0


def find_false_tombstones(tables: NodeNetworks, owner: NodeNetworks) -> list[Key]:
    """Return the keys of `owner`'s live entries that `tables` has wrongly marked as deleted."""
    theirs = owner.gossip.db.entries
    return [
        place
        for place, entry in tables.gossip.db.entries.items()
        if entry.is_deleted and entry.owner == owner.gossip.name
        if (real := theirs.get(place)) and real.time == entry.time and not real.is_deleted
    ]


def _find_ready_nodes(view: ClusterView) -> list[Node]:
    """Return the ready nodes.

    A machine that lost its disk rejoins as a new node, and its old node never becomes ready again.
    """
    nodes = (facts.node for facts in view.committed.nodes.values())
    return [node for node in nodes if node.status.state is NodeState.READY]


def _find_joined_networks(view: ClusterView, node: str, tables: NodeNetworks) -> dict[str, str]:
    """Return id → name for the networks that a node has joined for its tasks or for a client."""
    return {
        attachment.network_id: attachment.name
        for member in _find_ready_nodes(view)
        for attachment in member.attachments
        if member.name == node or tables.has_client(attachment.network_id)
    }


def _compute_expected_facts(view: ClusterView, networks: Collection[str]) -> Iterator[Fact]:
    """Yield the routing table entries that a node attached to these networks should have."""
    for node in _find_ready_nodes(view):
        for attachment in node.attachments:
            if attachment.network_id in networks and not view.truth.is_unavailable(node.name):
                yield build_peer_fact(attachment, node.name)
    for container in view.truth.containers.values():
        task = view.committed.find_task(container.service, container.task)
        if task is None or not container.healthy:
            continue
        for attachment in task.networks:
            if attachment.network_id in networks:
                yield build_peer_fact(attachment, container.node)
                yield from build_task_facts(task, attachment)


def build_peer_fact(attachment: Attachment, node: str) -> Fact:
    """Return the routing table entry that maps an overlay address to the node that hosts it."""
    return Fact(PEER, attachment.network_id, get_ip_address(attachment), node)


def build_task_facts(task: Task, attachment: Attachment) -> Iterator[Fact]:
    """Yield the DNS names, backends and ports that route to a task on one network."""
    network = attachment.network_id
    address = get_ip_address(attachment)
    if virtual_ip := get_virtual_ip(task, network):
        yield Fact(BACKEND, network, virtual_ip, address)
    if attachment.is_ingress:
        for port in get_ingress_ports(task):
            yield Fact(OPEN_PORT, network, port)
            yield Fact(PORT_BACKEND, network, port, address)
        return
    yield Fact(NAME, network, task.name.lower(), address)
    yield Fact(REVERSE, network, address, task.name)
    for name in map(str.lower, (task.service_name, *attachment.aliases)):
        yield Fact(NAME, network, f"tasks.{name}", address)
        yield Fact(NAME, network, name, virtual_ip or address)


def read_routing_facts(tables: NodeNetworks, node: str) -> Iterator[Fact]:
    """Yield a node's routing table entries, using the same lookups as request routing."""
    discovery = tables.discovery
    for id, name in discovery.names:
        for address in discovery.resolve(id, name):
            yield Fact(NAME, id, name, address)
    for id, address in discovery.addresses:
        for name in discovery.reverse(id, address):
            yield Fact(REVERSE, id, address, name)
    for id, virtual_ip in discovery.virtual_ips:
        balancer = discovery.balancer_of(id, virtual_ip)
        for address in (balancer.servers if balancer else ()) or ("nothing",):
            yield Fact(BACKEND, id, virtual_ip, address)
    for port in discovery.open_ports:
        port_name = f"{port.published}/{port.protocol}"
        yield Fact(OPEN_PORT, discovery.ingress, port_name)
        balancer = discovery.balancer_of_port(port.published, port.protocol)
        for address in balancer.servers if balancer else ():
            yield Fact(PORT_BACKEND, discovery.ingress, port_name, address)
    for id, overlay in tables.overlays.items():
        for address in (*overlay.peers, *overlay.reachable):
            host = overlay.host_of(address)
            if host is not None and not address.startswith(CLIENT):
                yield Fact(PEER, id, address, host or node)


def get_ingress_ports(task: Task) -> tuple[str, ...]:
    """Return the ports of a task in the routing mesh, such as `8000/tcp`."""
    ports = task.endpoint.ports if task.endpoint else ()
    return tuple(f"{port.published}/{port.protocol}" for port in ports if port.mode == "ingress")


def get_virtual_ip(task: Task, network: str) -> str:
    """Return the virtual IP of a task's service on a network; empty if there is none."""
    known = task.endpoint.virtual_ips if task.endpoint else ()
    return next(
        (
            _strip_prefix_length(address.address)
            for address in known
            if address.network_id == network
        ),
        "",
    )


def get_ip_address(attachment: Attachment) -> str:
    """Return an attachment's IP address, without the prefix length."""
    return _strip_prefix_length(attachment.addresses[0])


def _strip_prefix_length(address: str) -> str:
    return address.partition("/")[0]
