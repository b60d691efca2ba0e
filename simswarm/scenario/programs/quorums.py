"""Finds the services that replicate each other, and keep working while a majority of them runs.

Invariant: a quorum is inferred only from evidence in the stack, and has at least three members. A
wrong quorum would hide the outage that the failure of one member causes.
"""

from __future__ import annotations

import re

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
_REPLICATION_SETTING = re.compile(
    r"\w*REPLICATION_MODE=(slave|replica)|CASSANDRA_SEEDS=.|discovery\.(seed_|zen\.ping\.)\S+=."
)
"""The variables with which a server copies the data of others, without being a voter."""
_STANDALONE_COMMAND = "start-single-node"
"""The command with which CockroachDB never joins a cluster."""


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
            if sum(map(count_members, peers)) >= _MIN_MEMBERS:
                quorums[service.name] = tuple(peer.name for peer in peers)
    return {
        name: members
        for name, members in quorums.items()
        if all(quorums.get(member) == members for member in members)
    }


def has_replicating_tasks(service: KnownService, services: Services, tasks: int) -> bool:
    """Return True if there is evidence that this many tasks of a service serve the same data.

    This includes what `find_quorums` doesn't count: a global service, and clusters of two.
    """
    container = service.spec.task.container
    if _identify_cluster(service) or any(map(_REPLICATION_SETTING.match, container.env)):
        return True
    if tasks >= _MIN_MEMBERS and _runs_quorum_program(service):
        return True
    # A server that looks up all tasks of its own service does so to find its peers.
    return any(
        mention.host.startswith("tasks.")
        and service in services.find_meant_by_caller(mention.host, service)
        for mention in find_service_references(service.spec, services)
    )


def count_members(service: KnownService) -> int:
    """Return the number of members that a service contributes to a quorum."""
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
    is_member = _runs_quorum_program(service) or _refers_to_all(service, peers, services)
    return peers if is_member else []


def _runs_quorum_program(service: KnownService) -> bool:
    """Return True if a service's program forms a quorum, and isn't told to run alone."""
    container = service.spec.task.container
    runs_alone = _STANDALONE_COMMAND in " ".join((*container.command, *container.args))
    return find_known_image(container.image).has_quorum and not runs_alone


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
