"""Read the present addresses, labels, ports and networks, which the trace doesn't contain."""

from __future__ import annotations

from simswarm.play.web.messages import NodeDetails, ServiceDetails
from simswarm.serve.session import Session


def read_node_details(session: Session) -> list[NodeDetails]:
    """Return the address of each machine, and the labels that the managers have committed."""
    details = []
    for name in session.world.hosts:
        facts = session.runner.state.committed.find_node(name)
        labels = () if facts is None else facts.node.spec.labels
        details.append(NodeDetails(name, session.addresses.get_ip(name), labels))
    return details


def read_service_details(session: Session) -> list[ServiceDetails]:
    """Return the published ports and the networks of each committed service."""
    committed = session.runner.state.committed
    details = []
    for name, facts in committed.services_by_name.items():
        service = facts.service
        allocated = () if service.endpoint is None else service.endpoint.ports
        ports = [(port.published, port.target, port.protocol, port.mode) for port in allocated]
        networks = [committed.networks.get(item.target) for item in service.spec.task.networks]
        names = [network.spec.name for network in networks if network is not None]
        details.append(ServiceDetails(name, ports, names))
    return details
