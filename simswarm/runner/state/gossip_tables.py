"""Compares the tables by which a node routes requests with the containers that run.

Both sides are written as sets of facts, so that a difference explains itself:

    on front, tasks.web is 10.0.1.5                   names, and reverse look-ups
    on front, 10.0.1.2 is balanced over 10.0.1.5      a virtual IP and one of its backends
    port 8000/tcp is open, and leads to 10.0.0.7      the routing mesh
    on front, 10.0.1.5 is on w2                       overlay peers

The expected side comes from the engines, and from the addresses that the managers have committed.
It shares no code with the nodes. The sides differ while gossip is under way, so the comparison
suits a swarm that has been calm for a while.

Not here: the rules of single steps of gossip (`check/gossip.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.gossip.networkdb import Key
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Node, NodeState, Task
from simswarm.swarm.node.networks import CLIENT, INGRESS, NodeNetworks

NAME = "on {}, {} is {}"
REVERSE = "on {}, {} has the name {}"
BACKEND = "on {}, {} is balanced over {}"
OPEN_PORT = "port {1} is open"
PORT_BACKEND = "port {1} leads to {2}"
PEER = "on {}, {} is on {}"


class Fact(NamedTuple):
    """One thing that a node's tables say."""

    form: str
    """One of the sentences above, with places for the other fields."""
    network: str
    """The network's id."""
    subject: str
    """A name, an address, or a port such as `8000/tcp`."""
    value: str = ""


def first_difference(view: ClusterView, node: str) -> str:
    """Describe the first difference between a node's tables and the running containers; return an
    empty text if there is none."""
    tables = view.gossip_tables(node)
    if tables is None:
        return "the node has no tables"
    own = _networks_of(view, node, tables)
    expected, found = set(_expected(view, own)), set(found_facts(tables, node))
    return describe_differences(expected - found, found - expected, own)


def describe_differences(
    missing: Iterable[Fact], wrong: Iterable[Fact], names: Mapping[str, str]
) -> str:
    """Describe the first of these facts, and count the others. `names`: of networks, by id."""
    differences = sorted(
        f"{kind}: {form.format(names.get(network, network), subject, value)}"
        for kind, facts in (("missing", missing), ("wrong", wrong))
        for form, network, subject, value in facts
    )
    if len(differences) > 1:
        return f"{differences[0]} (and {len(differences) - 1} more)"
    return "".join(differences)


def false_tombstones(view: ClusterView, node: str) -> int:
    """Count the entries that a node takes for deleted, although their owners have the same version
    and haven't deleted it.

    As in Docker 20.10, a node that hears late of another one leaving a network also deletes the
    entries that it has written after coming back (moby#47728). No sync repairs that.
    """
    tables = view.gossip_tables(node)
    owners = filter(None, map(view.gossip_tables, view.nodes))
    return sum(len(falsely_deleted(tables, owner)) for owner in owners) if tables else 0


def falsely_deleted(tables: NodeNetworks, owner: NodeNetworks) -> list[Key]:
    """Return the places of a node's false tombstones for the entries of one owner."""
    theirs = owner.gossip.db.entries
    return [
        place
        for place, entry in tables.gossip.db.entries.items()
        if entry.is_deleted and entry.owner == owner.gossip.name
        if (real := theirs.get(place)) and real.time == entry.time and not real.is_deleted
    ]


def _nodes(view: ClusterView) -> list[Node]:
    """Return the nodes that take part in the swarm. A machine that has lost its disk has joined
    as a new node, and its old one is never ready again."""
    nodes = (facts.node for facts in view.committed.nodes.values())
    return [node for node in nodes if node.status.state is NodeState.READY]


def _networks_of(view: ClusterView, node: str, tables: NodeNetworks) -> dict[str, str]:
    """Return the names by id of the networks that a node is on, for its tasks or for a client."""
    return {
        attachment.network_id: attachment.name
        for one in _nodes(view)
        for attachment in one.attachments
        if one.name == node or tables.has_client(attachment.network_id)
    }


def _expected(view: ClusterView, networks: Collection[str]) -> Iterator[Fact]:
    """Yield what a node on these networks must know."""
    for node in _nodes(view):
        for attachment in node.attachments:
            if attachment.network_id in networks and not view.truth.is_away(node.name):
                yield peer_fact(attachment, node.name)
    for container in view.truth.containers.values():
        service = view.committed.services_by_name.get(container.service)
        task = None if service is None else service.tasks.get(container.task)
        if task is None or not container.healthy:
            continue
        for attachment in task.networks:
            if attachment.network_id in networks:
                yield peer_fact(attachment, container.node)
                yield from task_facts(task, attachment)


def peer_fact(attachment: Attachment, node: str) -> Fact:
    """Return the fact that the address of a task or of a load balancer is on a node."""
    return Fact(PEER, attachment.network_id, address_of(attachment), node)


def task_facts(task: Task, attachment: Attachment) -> Iterator[Fact]:
    """Yield the names, backends and ports that lead to a task on one network."""
    network, address = attachment.network_id, address_of(attachment)
    if virtual_ip := virtual_ip_of(task, network):
        yield Fact(BACKEND, network, virtual_ip, address)
    if attachment.name == INGRESS:
        for port in ingress_ports(task):
            yield Fact(OPEN_PORT, network, port)
            yield Fact(PORT_BACKEND, network, port, address)
        return
    yield Fact(NAME, network, task.name.lower(), address)
    yield Fact(REVERSE, network, address, task.name)
    for name in map(str.lower, (task.service_name, *attachment.aliases)):
        yield Fact(NAME, network, f"tasks.{name}", address)
        yield Fact(NAME, network, name, virtual_ip or address)


def found_facts(tables: NodeNetworks, node: str) -> Iterator[Fact]:
    """Yield what a node's tables hold, by the look-ups that route requests."""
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
        written = f"{port.published}/{port.protocol}"
        yield Fact(OPEN_PORT, discovery.ingress, written)
        balancer = discovery.balancer_of_port(port.published)
        for address in balancer.servers if balancer else ():
            yield Fact(PORT_BACKEND, discovery.ingress, written, address)
    for id, overlay in tables.overlays.items():
        for address in (*overlay.peers, *overlay.reachable):
            host = overlay.host_of(address)
            if host is not None and not address.startswith(CLIENT):
                yield Fact(PEER, id, address, host or node)


def ingress_ports(task: Task) -> tuple[str, ...]:
    """Return the ports of a task in the routing mesh, such as `8000/tcp`."""
    ports = task.endpoint.ports if task.endpoint else ()
    return tuple(f"{port.published}/{port.protocol}" for port in ports if port.mode == "ingress")


def virtual_ip_of(task: Task, network: str) -> str:
    """Return the virtual IP of a task's service on a network; empty if there is none."""
    known = task.endpoint.virtual_ips if task.endpoint else ()
    return next((_ip(one.address) for one in known if one.network_id == network), "")


def address_of(attachment: Attachment) -> str:
    """Return an attachment's address, without the length of its subnet."""
    return _ip(attachment.addresses[0])


def _ip(address: str) -> str:
    return address.partition("/")[0]
