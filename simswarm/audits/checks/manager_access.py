"""Checks whether a program that asks the Docker socket for services or nodes can land on a worker.

Only a manager answers such requests. The task itself runs, so Swarm sees no reason to move it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.audits.checks.context import has_assumed_nodes
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import CONSTRAINTS_KEY, Weakness
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import count_required_nodes
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.caddy import is_server_only
from simswarm.scenario.programs.inference import find_service_references
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.backends import select_traefik_labels
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket, read_provider
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.image_names import repository

_ON_MANAGER = "node.role == manager"
_SWARM_COMMAND = re.compile(r"\bdocker (service|node|stack) [a-z]")
_REMOTE_ENDPOINT = re.compile(r"(^|\s)(-H|--host|DOCKER_HOST)[ =]tcp://")
_SWARM_PERMISSIONS = {"SERVICES=1", "TASKS=1"}
"""The variables with which a socket proxy passes on requests for services and their tasks."""


def list_manager_probes(setup: Setup, services: Services) -> Iterator[Probe]:
    """Yield a probe for each service whose Docker socket must be a manager's, but may not be."""
    clients = {
        owner.name: client
        for client in services
        if _asks_for_swarm_objects(setup, client, services)
        for owner in _find_socket_owners(client, services)
    }
    for name, profile in setup.profiles.items():
        client = clients.get(name)
        needs_manager = client is not None or _serves_swarm_objects(profile)
        if (
            needs_manager
            and _list_workers(setup, profile)
            and not has_assumed_nodes(setup, profile)
        ):
            yield _build_probe(setup, profile, client)


def _asks_for_swarm_objects(setup: Setup, service: KnownService, services: Services) -> bool:
    container = service.spec.task.container
    declared = setup.audit_input.scenario.behaviour(service.spec).needs_manager
    if declared is not None:
        return declared
    if proxies.detect_proxy_program(service) == "traefik":
        provider = read_provider(container, service.configs)
        if provider.swarm == "unknown":  # Only the Swarm provider reads the labels of services.
            return any(select_traefik_labels(other.spec.labels) for other in services)
        return provider.swarm == "enabled"
    if is_server_only(container) or _is_agent(service):
        return False
    facts = setup.profiles[service.name].storage.data.image
    command = " ".join((*container.command, *container.args))
    return facts.needs_manager or _SWARM_COMMAND.search(command) is not None


def _is_agent(service: KnownService) -> bool:
    """Return True for the per-node agent of a tool such as Portainer, which handles workers."""
    return repository(service.spec.task.container.image).endswith("agent")


def _find_socket_owners(client: KnownService, services: Services) -> list[KnownService]:
    """Return the services whose Docker socket a client uses: socket proxies, or its own."""
    container = client.spec.task.container
    if proxies.detect_proxy_program(client) == "traefik":
        endpoint = read_provider(container, client.configs).endpoint_host
        hosts = [endpoint]
        is_remote = bool(endpoint)
    else:
        hosts = [
            mention.host
            for mention in find_service_references(client.spec, services)
            if mention.address.startswith("tcp://") or "DOCKER" in mention.place
        ]
        settings = " ".join((*container.command, *container.args, *container.env))
        is_remote = bool(hosts) or _REMOTE_ENDPOINT.search(settings) is not None
    candidates = [client]
    if is_remote:
        candidates = [
            owner for host in hosts for owner in services.resolve_from_caller(host, client)
        ]
    return [
        owner
        for owner in candidates
        if mounts_docker_socket(owner.spec.task.container) and not _is_agent(owner)
    ]


def _serves_swarm_objects(profile: Profile) -> bool:
    """Return True for a socket proxy whose client, perhaps in another stack, lists services.

    A global socket proxy is meant to run on workers too, for clients that list containers.
    """
    container = profile.spec.task.container
    is_permitted = _SWARM_PERMISSIONS.issubset(container.env)
    return profile.is_replicated and is_permitted and mounts_docker_socket(container)


def _list_workers(setup: Setup, profile: Profile) -> list[str]:
    managers = setup.audit_input.scenario.cluster.manager_names
    return [node for node in profile.nodes if node not in managers]


def _build_probe(setup: Setup, profile: Profile, client: KnownService | None) -> Probe:
    name = profile.name
    workers = _list_workers(setup, profile)
    managers = [node for node in profile.nodes if node not in workers]
    runs = "can run" if managers else "can only run"
    if client is None:
        impact = "where its clients can't list services"
    else:
        subject = "it" if client.name == name else client.name
        is_proxy = bool(proxies.detect_proxy_program(client))
        impact = f"where {subject} {'finds no routes' if is_proxy else 'cannot list services'}"
    assumptions = [] if setup.audit_input.is_cluster_known else ["the swarm has workers"]
    if (
        client is not None
        and proxies.detect_proxy_program(client) == "traefik"
        and read_provider(client.spec.task.container, client.configs).swarm == "unknown"
    ):
        assumptions.append("Traefik's configuration enables the Swarm provider")
    weakness = Weakness(
        "needs-manager",
        f"{name} {runs} on a worker, {impact}",
        "only the Docker socket of a manager answers requests for services and nodes",
        CONSTRAINTS_KEY,
        assumptions=tuple(assumptions),
        expectation={"placement": {"service": name, "never": workers}},
    )
    events: tuple[JsonObject, ...] = ({"note": f"{name} runs on a worker"},)
    if managers and profile.is_replicated:
        events = (
            {"note": f"worst-case placement: {name} on a worker"},
            {"pause_node": managers},
            {"update": {"service": name, "force": True}},
        )
    advice = _explain_unsafe_constraint(setup, profile, managers)
    return Probe(
        service=name,
        description=f"a task of {name} on a worker",
        weakness=weakness,
        fix_description=advice or f"constraints: [{_ON_MANAGER}]",
        fix_keys={} if advice else {CONSTRAINTS_KEY: [_ON_MANAGER]},
        fix_tradeoff=("a task on a worker moves to a manager, whose socket controls the swarm",),
        events=events,
    )


def _explain_unsafe_constraint(setup: Setup, profile: Profile, managers: list[str]) -> str | None:
    """Return advice if an override can't simply add the constraint, or None if it can."""
    storage = profile.storage
    move = f"add the constraint {_ON_MANAGER}"
    if not managers:
        # The constraints of an override are added to the others, so no node would satisfy all.
        move = f"replace the constraints with {_ON_MANAGER}"
    written = {data for other in setup.profiles.values() for data in other.storage.local}
    reads_data = any(data.kind == "volume" or data in written for data in storage.read)
    if storage.local or storage.is_volume_missing or reads_data:
        return f"{move}, and pin it to one manager; if its data is on a worker, copy it there first"
    if profile.is_bound_to_node_address:
        return f"{move}, and point its clients at the managers' addresses"
    if profile.is_replicated and count_required_nodes(profile.spec) > len(managers) > 0:
        return f"{move}, and run no more replicas than fit on the managers"
    return None if managers else move
