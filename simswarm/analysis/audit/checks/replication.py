"""Checks the services whose tasks each have their own node-local copy of the data.

Swarm copies no data between volumes, so such tasks are one service only if the program replicates.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

from simswarm.analysis.audit.checks.data_access import list_written_directories
from simswarm.analysis.audit.checks.data_risks import Caveat, DataRisk, Doubt
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.host_names import find_host_mentions
from simswarm.scenario.inference import infer_applications
from simswarm.scenario.model.applications import Application
from simswarm.swarm.model.specs import EndpointMode

_REPLICATION = re.compile(
    r"repl(ica|set|mgr)|cluster|galera|wsrep|patroni|(?<![a-z])(seeds?|join|peers?)(?![a-z])",
    re.IGNORECASE,
)
_NODE_INTERNALS = re.compile(r"/$|/(proc|sys|var/log|var/lib/docker|(var/)?run/docker\.sock)(/|$)")
"""The host paths through which an agent, such as a log shipper, observes its node."""


def check_added_tasks(change: Change) -> Iterator[DataRisk]:
    """Yield a risk if a deploy adds tasks, which start on empty volumes."""
    before, after = change.before, change.after
    directories = list_written_directories(change)
    is_local = any(directory.location.scope == "node" for directory in directories)
    if not is_local or not 0 < before.tasks < after.tasks or len(after.eligible_nodes) < 2:
        return
    if before.tasks > 1 or _seems_to_replicate(after):
        yield Caveat(f"the added tasks of {after.name}, which start empty, get the data they need")
    else:
        yield Doubt(
            f"it grows from 1 to {after.tasks} tasks, and those on other nodes start without the "
            "data, but still receive requests"
        )


def list_replication_assumptions(setup: Setup) -> Iterator[str]:
    """Yield an assumption for each server whose settings suggest that its tasks replicate."""
    for profile in filter(_is_replicating_store, _list_services_with_copies(setup)):
        yield f"the tasks of {profile.name} replicate each other, since each has its own volume"


def list_independence_assumptions(
    setup: Setup, reported: Collection[str | None] = ()
) -> Iterator[str]:
    """Yield an assumption for each other service whose requests may find different files.

    The `reported` services are omitted, since they fail the audit because of their data anyway.
    """
    for profile in _list_services_with_copies(setup):
        if _is_replicating_store(profile) or _keeps_user_data(profile) or _is_node_agent(profile):
            continue
        if profile.name not in reported and _receives_requests(setup, profile):
            yield (
                f"assumed that the tasks of {profile.name} don't need each other's files: each "
                f"node has its own {profile.storage.local[0]}"
            )


def describe_separate_copies(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each server whose tasks may have different user data."""
    for profile in _list_services_with_copies(setup):
        if not _keeps_user_data(profile) or _is_replicating_store(profile):
            continue
        alternative = "declare x-simswarm: {applications: {NAME: {state: quorum}}}"
        if profile.storage.can_share_files:
            alternative = "use shared storage (audit.shared, if it is shared already)"
        yield (
            f"whether the {profile.tasks} tasks of {profile.name} have the same data: each "
            "node has its own volume, and no setting suggests replication; run one pinned "
            f"task, or {alternative}"
        )


def describe_independent_servers(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each cache or broker whose tasks each have their own state."""
    applications = setup.audit_input.scenario.applications
    # A client that looks up `tasks.NAME` sees all servers, and may shard its keys.
    sharded = {
        server.name
        for client in setup.services
        for mention in find_host_mentions(client.spec.task.container)
        if mention.host.startswith("tasks.")
        for server in setup.services.resolve_from_caller(mention.host, client)
    }
    for profile in filter(_runs_independent_servers, setup.profiles.values()):
        is_stateless = applications.get(profile.name, Application()).state == "none"
        if not is_stateless and profile.name not in sharded:
            yield (
                f"whether the clients of {profile.name} can use {profile.tasks} independent "
                "servers: connections are spread over the tasks, and no setting suggests "
                "replication; run one task, or if any task will do, declare "
                "x-simswarm: {applications: {NAME: {state: none}}}"
            )


def _runs_independent_servers(profile: Profile) -> bool:
    storage, endpoint = profile.storage, profile.spec.endpoint
    image = storage.data.image
    # Databases and servers without a volume that they need are reported because of their data.
    is_store = image.holds == "store" and not storage.is_volume_missing
    # With DNS round robin, a client sees all servers, and may shard its keys.
    is_balanced = endpoint is None or endpoint.mode is EndpointMode.VIP
    return (
        is_store
        and bool(image.protocols)
        and storage.data.runs_server
        and profile.tasks > 1
        and is_balanced
        and not _seems_to_replicate(profile)
    )


def _list_services_with_copies(setup: Setup) -> Iterator[Profile]:
    for profile in setup.profiles.values():
        if profile.storage.local and profile.tasks > 1 and len(profile.eligible_nodes) > 1:
            yield profile


def _keeps_user_data(profile: Profile) -> bool:
    """Return True if a service's image is known to keep user data on its node-local mounts."""
    data = profile.storage.data
    if data.image.holds == "files":
        return any(entry.is_exact and entry.location.scope == "node" for entry in data.directories)
    return profile.storage.is_database and data.runs_server


def _is_replicating_store(profile: Profile) -> bool:
    storage = profile.storage
    if profile.quorum:
        return True
    # In the settings of any other program, a word like "cluster" is about the servers that it uses.
    can_replicate = storage.data.image.holds in ("database", "store") and storage.data.runs_server
    return can_replicate and _seems_to_replicate(profile)


def _is_node_agent(profile: Profile) -> bool:
    if profile.is_replicated or profile.storage.is_store or profile.storage.data.image.proxy:
        return False
    mounts = profile.spec.task.container.mounts
    return any(_NODE_INTERNALS.match(mount.source) for mount in mounts)


def _receives_requests(setup: Setup, profile: Profile) -> bool:
    is_known_server = profile.storage.is_store and profile.storage.data.runs_server
    if profile.route is not None or is_known_server or profile.uses_host_network:
        return True
    # A caller that no client reaches, such as a queue worker, is on no route.
    inferred = infer_applications(setup.audit_input.scenario)
    services = inferred.services
    for caller in services:
        for call in inferred.applications.get(caller.name, Application()).calls or ():
            for name in call.names:
                callees = services.resolve_from_caller(name, caller)
                if any(callee.name == profile.name for callee in callees):
                    return True
    return False


def _seems_to_replicate(profile: Profile) -> bool:
    container = profile.spec.task.container
    names = (variable.partition("=")[0] for variable in container.env)
    words = (container.image, *container.command, *container.args, *names)
    return bool(profile.quorum) or any(map(_REPLICATION.search, words))
