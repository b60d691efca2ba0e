"""Finds the services that replicate each other, and keep working while a majority of them runs.

Invariant: a quorum is inferred only from evidence in the stack, and has at least three members. A
wrong quorum would hide the outage that the failure of one member causes.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application, Quorum
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.inference import (
    find_service_references,
    infer_applications,
    strip_digits,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.specs import get_desired_task_count
from simswarm.worlds.sim.machine.known_images import find_known_image

_MIN_MEMBERS = 3
_CLUSTER_SETTINGS = {
    "mongo": r"""(?:--replSet[= ]|^MONGODB_REPLICA_SET_NAME=)["']?([\w.-]+)"""
    r"|^MONGODB_REPLICA_SET_MODE=",
    "etcd": r"(?:--initial-cluster[= ]|^ETCD_INITIAL_CLUSTER=)(\S+,\S+)",
    "zookeeper": r"^ZOO(?:KEEPER)?_SERVERS=",
    "consul": r"-bootstrap-expect[= ][3-9]",
    "mysql|maria|percona|galera": r"gcomm://|^(?:MARIADB_GALERA_)?CLUSTER_NAME=(\S+)",
    "kafka": r"^KAFKA_(?:CFG_)?CONTROLLER_QUORUM_VOTERS=(\S+,\S+)",
    "elasticsearch|opensearch": r"^cluster\.initial_(?:master|cluster_manager)_nodes=(\S+,.+)",
    "redis|valkey": r"(?:--|-)sentinel(?:\s|$)",
    "minio": r"(https?://\S*\{\d+\.\.\.\d+\}[\w.-]*(?::\d+)?/|https?://\S+/\S+ https?://\S+/\S+)",
    "patroni|spilo|postgres|timescale": r"^(?:PATRONI_)?SCOPE=(\S+)",
    "cockroach": r"--join[= ](\S+,\S+)",
}
"""For the images of each program, the variables and flags that make a server join a cluster. The
captured text, if any, distinguishes several clusters of one program.
"""


def find_quorums(scenario: Scenario, services: Services) -> dict[str, tuple[str, ...]]:
    """Return the members of each service's quorum, declared or inferred for known software."""
    applications = infer_applications(scenario).applications
    clusters = {service.name: _identify_cluster(service) for service in services}
    quorums: dict[str, tuple[str, ...]] = {}
    for service in services:
        declared = scenario.applications.get(service.name, Application()).state
        state = applications.get(service.name, Application()).state
        if declared == "none":
            continue
        if declared == "quorum":
            quorums[service.name] = (service.name,)
        elif isinstance(state, Quorum):
            quorums[service.name] = tuple(sorted(state.quorum))
        else:
            peers = _infer_members(service, services, clusters)
            if sum(map(_count_members, peers)) >= _MIN_MEMBERS:
                quorums[service.name] = tuple(peer.name for peer in peers)
    return {
        name: members
        for name, members in quorums.items()
        if all(quorums.get(member) == members for member in members)
    }


def describe_reduced_quorums(scenario: Scenario, audited: Collection[str]) -> Iterator[str]:
    """Yield the declared quorums whose majority is smaller without their skipped members.

    The experiments would let such a quorum survive more failures than it does.
    """
    services = Services(scenario)
    quorums = set()
    for name, application in scenario.applications.items():
        if isinstance(application.state, Quorum):
            listed = map(services.find_preferring_exact_name, (name, *application.state.quorum))
            quorums.add(tuple(sorted({member.name for meant in listed for member in meant})))
    for members in sorted(quorums):
        # The others still wait for a member with 0 replicas.
        votes = {name: max(1, _count_members(services.by_name[name])) for name in members}
        remaining = sum(votes[name] for name in members if name in audited)
        if remaining and remaining // 2 < sum(votes.values()) // 2:
            skipped = ", ".join(name for name in members if name not in audited)
            yield f"the quorum of {', '.join(members)}, since the experiments omit {skipped}"


def _count_members(service: KnownService) -> int:
    # A global service that is constrained to one node is a common way to write one member.
    count = get_desired_task_count(service.spec.mode)
    return 1 if count is None else count


def _identify_cluster(service: KnownService) -> tuple[str, str] | None:
    """Return the program and the name of the cluster that a service joins, if that is evident."""
    container = service.spec.task.container
    image = proxies.image_name(service)
    command = " ".join((*container.command, *container.args))
    if "exporter" in image:
        return None
    for program, pattern in _CLUSTER_SETTINGS.items():
        if not re.search(program, image):
            continue
        if "KAFKA_PROCESS_ROLES=broker" in container.env:
            return None  # It lists the voters without being one of them.
        for text in (command, *container.env, image):
            if match := re.search(pattern, text):
                return image, next(filter(None, match.groups()), "")
    return None


def _infer_members(
    service: KnownService, services: Services, clusters: dict[str, tuple[str, str] | None]
) -> list[KnownService]:
    if (cluster := clusters[service.name]) is not None:
        return [other for other in services if clusters[other.name] == cluster]
    peers = _find_numbered_peers(service, services)
    has_quorum_image = find_known_image(service.spec.task.container.image).has_quorum
    return peers if has_quorum_image or _refers_to_all(service, peers, services) else []


def _find_numbered_peers(service: KnownService, services: Services) -> list[KnownService]:
    """Return the services with the same image whose names differ only in a number (zk1, zk2)."""
    name = strip_digits(service.name)
    image = proxies.image_name(service)
    return [
        other
        for other in services
        if strip_digits(other.name) == name and proxies.image_name(other) == image
        # The stacks `app1` and `app2` may each have a server of their own.
        if other.stack == service.stack or _refers_to_all(service, [other], services)
    ]


def _refers_to_all(service: KnownService, peers: list[KnownService], services: Services) -> bool:
    """Return True if a service has peers, and its variables or command name each of them."""
    others = set(peers) - {service}
    if not others:
        return False
    named = {
        other
        for mention in find_service_references(service.spec, services)
        for other in services.find_meant_by_caller(mention.host, service)
    }
    return others <= named
