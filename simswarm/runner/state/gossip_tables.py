"""Compares the tables by which a node routes requests with the containers that run.

Both sides are written as sets of sentences, so that a difference explains itself:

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

from collections.abc import Iterator, Mapping

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Node, NodeState, Task
from simswarm.swarm.node.networks import CLIENT, INGRESS, NodeNetworks

NAME = "on {}, {} is {}"
REVERSE = "on {}, {} has the name {}"
BACKEND = "on {}, {} is balanced over {}"
OPEN_PORT = "port {0.published}/{0.protocol} is open"
PORT_BACKEND = "port {0.published}/{0.protocol} leads to {1}"
PEER = "on {}, {} is on {}"


def first_difference(view: ClusterView, node: str) -> str:
    """Describe the first difference between a node's tables and the running containers; return an
    empty text if there is none."""
    tables = view.gossip_tables(node)
    if tables is None:
        return "the node has no tables"
    own = _networks_of(view, node, tables)
    expected, found = set(_expected(view, own)), set(_found(tables, node, own))
    differences = [f"missing: {fact}" for fact in sorted(expected - found)]
    differences += [f"wrong: {fact}" for fact in sorted(found - expected)]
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
    alive = {
        (place, entry.time)
        for other in filter(None, map(view.gossip_tables, view.nodes))
        for place, entry in other.gossip.db.entries.items()
        if entry.owner == other.gossip.name and not entry.is_deleted
    }
    entries = tables.gossip.db.entries if tables else {}
    return sum(
        entry.is_deleted and (place, entry.time) in alive for place, entry in entries.items()
    )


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


def _expected(view: ClusterView, networks: Mapping[str, str]) -> Iterator[str]:
    """Yield what a node on these networks must know."""
    for node in _nodes(view):
        for attachment in node.attachments:
            if attachment.network_id in networks and not view.truth.is_away(node.name):
                yield PEER.format(attachment.name, _ip(attachment.addresses[0]), node.name)
    for container in view.truth.containers.values():
        service = view.committed.services_by_name.get(container.service)
        task = None if service is None else service.tasks.get(container.task)
        if task is None or not container.healthy:
            continue
        for attachment in task.networks:
            if attachment.network_id in networks:
                yield PEER.format(attachment.name, _ip(attachment.addresses[0]), container.node)
                yield from _expected_of_task(task, attachment)


def _expected_of_task(task: Task, attachment: Attachment) -> Iterator[str]:
    """Yield the names, backends and ports that lead to a task on one network."""
    network, address = attachment.name, _ip(attachment.addresses[0])
    endpoint = task.endpoint
    virtual_ips = [
        _ip(virtual.address)
        for virtual in (endpoint.virtual_ips if endpoint else ())
        if virtual.network_id == attachment.network_id
    ]
    for virtual_ip in virtual_ips:
        yield BACKEND.format(network, virtual_ip, address)
    if network == INGRESS:
        for port in endpoint.ports if endpoint else ():
            if port.mode == "ingress":
                yield OPEN_PORT.format(port)
                yield PORT_BACKEND.format(port, address)
        return
    yield NAME.format(network, task.name.lower(), address)
    yield REVERSE.format(network, address, task.name)
    for name in map(str.lower, (task.service_name, *attachment.aliases)):
        yield NAME.format(network, f"tasks.{name}", address)
        yield NAME.format(network, name, virtual_ips[0] if virtual_ips else address)


def _found(tables: NodeNetworks, node: str, networks: Mapping[str, str]) -> Iterator[str]:
    """Yield what a node's tables hold, by the look-ups that route requests."""
    discovery = tables.discovery
    for id, name in discovery.names:
        for address in discovery.resolve(id, name):
            yield NAME.format(networks.get(id, id), name, address)
    for id, address in discovery.addresses:
        for name in discovery.reverse(id, address):
            yield REVERSE.format(networks.get(id, id), address, name)
    for id, virtual_ip in discovery.virtual_ips:
        balancer = discovery.balancer_of(id, virtual_ip)
        for address in (balancer.servers if balancer else ()) or ("nothing",):
            yield BACKEND.format(networks.get(id, id), virtual_ip, address)
    for port in discovery.open_ports:
        yield OPEN_PORT.format(port)
        balancer = discovery.balancer_of_port(port.published)
        for address in balancer.servers if balancer else ():
            yield PORT_BACKEND.format(port, address)
    for id, overlay in tables.overlays.items():
        for address in (*overlay.peers, *overlay.reachable):
            host = overlay.host_of(address)
            if host is not None and not address.startswith(CLIENT):
                yield PEER.format(networks.get(id, id), address, host or node)


def _ip(address: str) -> str:
    return address.partition("/")[0]
