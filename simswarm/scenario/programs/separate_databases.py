"""Recognizes a database whose tasks share one address, but not their data.

A virtual IP sends each connection to another task. If each node has its own copy of the data, and
the servers don't replicate each other, a client doesn't find what it has written.
"""

from __future__ import annotations

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.quorums import find_quorums, has_replicating_tasks
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.storage import infer_storage
from simswarm.swarm.model.specs import EndpointMode


def has_separate_databases(name: str, scenario: Scenario, nodes: int) -> bool:
    """Return True if a virtual IP spreads a database's clients over tasks with different data.

    Args:
        name: The service's name.
        scenario: The scenario that declares the service.
        nodes: The number of nodes on which its tasks run at the same time.
    """
    if nodes < 2:
        return False
    services = Services(scenario)
    service = services.by_name.get(name)
    if service is None:
        return False
    storage = infer_storage(service, scenario)
    if not (storage.is_database and storage.data.runs_server and storage.local):
        return False
    endpoint = service.spec.endpoint
    is_on_host_network = any(network.target == "host" for network in service.spec.task.networks)
    if is_on_host_network or (endpoint and endpoint.mode == EndpointMode.DNSRR):
        return False
    if has_replicating_tasks(service, services, nodes):
        return False
    return name not in find_quorums(scenario, services)
