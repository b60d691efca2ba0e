"""Checks the control API's responses against the objects committed through Raft.

Responses that leave it undetermined whether a request took effect are not checked.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

from simswarm.runner.events.client import OUT_OF_SEQUENCE, Exchange
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import (
    Cluster,
    Config,
    Network,
    Node,
    Secret,
    Service,
    StoredObject,
    Task,
    Volume,
)
from simswarm.swarm.model.specs import (
    EndpointMode,
    GlobalJob,
    NodeRole,
    Port,
    ReplicatedJob,
    ServiceSpec,
)
from simswarm.swarm.store import Change, Deleted
from simswarm.swarm.wire import control
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.responses.history import HISTORY_KINDS, History

T = TypeVar("T", bound=StoredObject)
Named = Service | Network | Secret | Config | Volume
_NAMED: tuple[type[Named], ...] = (Service, Network, Secret, Config, Volume)
_Create = (
    control.CreateService
    | control.CreateNetwork
    | control.CreateSecretOrConfig
    | control.CreateVolume
)
_MALFORMED_CODES = ("invalid argument", "unimplemented")
"""Error codes that a valid request must never receive."""
_WRITES = (
    *(control.CreateService, control.UpdateService, control.RemoveService),
    *(control.CreateNetwork, control.RemoveNetwork, control.UpdateCluster),
    *(control.CreateSecretOrConfig, control.RemoveSecretOrConfig),
    *(control.CreateVolume, control.UpdateVolume, control.RemoveVolume),
    *(control.UpdateNode, control.RemoveNode),
)
_LISTS = (
    *(control.ListServices, control.ListTasks, control.ListNodes, control.ListNetworks),
    *(control.ListSecretsOrConfigs, control.ListVolumes),
)


class ResponsesAreCorrect(OutcomeCheck):
    """Checks that accepted requests are committed, errors are justified and lists are complete."""

    rule = "answers are true"
    record_kinds = HISTORY_KINDS

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._history = History(run)

    def on_record(self, record: TraceRecord) -> None:
        self._history.on_record(record)

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._history.on_committed(changes)
        for change in () if self._history.is_forced else changes:
            item = change.object
            if isinstance(change, Deleted) and isinstance(item, Network | Secret | Config):
                self.checked += 1
                for facts in self.view.committed.services.values():
                    if item.id in _collect_referenced_ids(facts.service.spec):
                        self.fail(f"{item.spec.name} was removed while {facts.name} uses it")

    def on_response(self, exchange: Exchange) -> None:
        if not self._history.is_target_tracked(exchange):
            return
        self.checked += 1
        result = exchange.result
        if isinstance(result, control.CallFailed):
            if reason := self._check_refusal(exchange, result):
                self._report_incorrect_response(
                    exchange, f"was refused ({result.message}), although {reason}"
                )
        elif _reveals_secret(result):
            self._report_incorrect_response(exchange, "returned the data of a secret")
        elif not self._was_request_applied(exchange.request, result):
            self._report_incorrect_response(
                exchange, "was accepted, but not committed as requested"
            )
        elif self._history.is_current(exchange) and (
            mistake := self._check_list_response(exchange)
        ):
            self._report_incorrect_response(exchange, f"returned a list that {mistake}")

    def _report_incorrect_response(self, exchange: Exchange, text: str) -> None:
        self.fail(f"{type(exchange.request).__name__} of '{exchange.method}' {text}")

    # ── accepted requests ────────────────────────────────────────────────────────────────────

    def _was_request_applied(self, request: Value, result: control.Result) -> bool:
        history = self._history
        match request, result:
            case control.CreateService(spec), control.ServiceResult(service):
                first = history.get_versions(Service, service.id)[:1]
                named = replace(spec, name=spec.name or service.spec.name)
                return any(_is_stored_as(named, candidate.spec) for candidate in first)
            case control.CreateNetwork(network), control.NetworkResult(created):
                return any(
                    version.spec == network for version in history.get_versions(Network, created.id)
                )
            case control.CreateSecretOrConfig(kind, data), control.SecretOrConfigResult(item):
                stored: Sequence[Secret | Config] = (
                    history.get_versions(Secret, item.id)
                    if kind == "secret"
                    else history.get_versions(Config, item.id)
                )
                return any(candidate.spec == data for candidate in stored)
            case control.RemoveVolume(id), _:
                is_marked = any(
                    version.pending_delete for version in history.get_versions(Volume, id)
                )
                return is_marked or self._is_deleted(id)
            case _, control.Removed(id):
                return self._is_deleted(id)
            case control.Update() as update, _:
                return self._was_update_committed(update)
        return True

    def _is_deleted(self, id: str) -> bool:
        entry = self._history.objects.get(id)
        return entry is not None and entry.deleted is not None

    def _was_update_committed(self, request: control.Update) -> bool:
        history = self._history
        match request:
            case control.UpdateService(id, version, spec):
                if (services := history.find_update(Service, id, version)) is None:
                    return False
                old, new = services
                wanted = old.previous_spec if request.rollback else spec
                is_stored = wanted is not None and _is_stored_as(wanted, new.spec)
                return is_stored and new.previous_spec == old.spec
            case control.UpdateNode(id, version, settings):
                nodes = history.find_update(Node, id, version)
                return nodes is not None and nodes[1].spec == settings
            case control.UpdateVolume(id, version, volume):
                volumes = history.find_update(Volume, id, version)
                return volumes is not None and volumes[1].spec.availability == volume.availability
            case control.UpdateCluster(id, version):
                clusters = history.find_update(Cluster, id, version)
                return clusters is not None and _is_cluster_updated(request, *clusters)
        return True

    # ── refusals ─────────────────────────────────────────────────────────────────────────────

    def _check_refusal(self, exchange: Exchange, refusal: control.CallFailed) -> str:
        """Return the reason why an error response is unjustified, or "" if it may be correct."""
        request, message = exchange.request, refusal.message
        match request:
            case control.RemoveNetwork(id) | control.RemoveSecretOrConfig(id=id) if (
                "in use" in message
            ):
                return (
                    "" if self._was_ever_used(id) else "no service or task has ever used the object"
                )
            case control.CreateService() | control.UpdateService() | control.RemoveService() if (
                refusal.code == "failed precondition"
            ):
                return (
                    "" if self._may_fail_service_precondition(request) else "its preconditions hold"
                )
            case control.CreateService(spec) | control.UpdateService(spec=spec) if (
                _has_incompatible_settings(spec) or self._has_conflict(spec)
            ):
                pass  # such a spec may legitimately be refused as malformed
            case _ if refusal.code in _MALFORMED_CODES and self.run.commands_are_valid:
                return "the request is valid"
        if not self._history.is_current(exchange):
            return ""
        if claim := self._check_error_message(exchange, message):
            return claim
        is_checked = self.run.commands_are_valid and isinstance(request, _WRITES + _LISTS)
        if is_checked and not self._may_refuse(exchange, refusal):
            return "this error code doesn't apply to the request"
        return ""

    def _may_refuse(self, exchange: Exchange, refusal: control.CallFailed) -> bool:
        """Return True if a valid request may fail with this error code, ignoring the message."""
        request = exchange.request
        match refusal.code:
            case "permission denied":
                return False
            case "not found":
                # a manager that was just promoted isn't found among Raft's members
                return self._is_demotion(request) or not all(
                    map(self._object_exists, _collect_required_ids(request))
                )
            case "already exists":
                return isinstance(request, _Create) and self._is_name_taken(
                    request.spec.name, exchange
                )
            case "failed precondition":
                return self._may_fail_precondition(request)
        return True

    def _may_fail_precondition(self, request: Value) -> bool:
        match request:
            case control.UpdateNode():
                # Only a demotion that endangers the quorum may fail this way.
                is_healthy = (
                    self.run.disturbances.quiescent_since() == 0 and not self.view.truth.down
                )
                return self._is_demotion(request) and not (
                    is_healthy and len(self.view.members) > 2
                )
            case control.RemoveNode(id):
                return not request.force or self._was_manager(id)
            case control.RemoveVolume(id):
                return any(
                    version.publications for version in self._history.get_versions(Volume, id)
                )
            case control.RemoveNetwork(id):
                return any(
                    version.spec.ingress for version in self._history.get_versions(Network, id)
                )
        return False

    def _is_demotion(self, request: Value) -> bool:
        return (
            isinstance(request, control.UpdateNode)
            and request.spec.role is NodeRole.WORKER
            and self._was_manager(request.id)
        )

    def _was_manager(self, id: str) -> bool:
        return any(
            version.spec.role is NodeRole.MANAGER
            for version in self._history.get_versions(Node, id)
        )

    def _object_exists(self, id: str) -> bool:
        return id in self._history.objects and not self._is_deleted(id)

    def _is_name_taken(self, name: str, exchange: Exchange) -> bool:
        """Return True if any object has had this name since the request was sent."""
        return any(
            item.spec.name.lower() == name.lower()
            for kind in _NAMED
            for item in self._history.find_versions_since(kind, exchange.asked_at)
        )

    def _may_fail_service_precondition(self, request: Value) -> bool:
        """Return True if a service request may legitimately fail with "failed precondition".

        That is the case if the ingress network may be missing, or if a rollback may have no
        previous spec.
        """
        history = self._history
        if isinstance(request, control.UpdateService) and request.rollback:
            versions = history.get_versions(Service, request.id)
            since = [version for version in versions if version.meta.version >= request.version]
            if not since or any(service.previous_spec is None for service in since):
                return True
        ingresses = [
            network.id
            for network in history.find_versions_since(Network, 0)
            if network.spec.ingress
        ]
        return not ingresses or any(map(self._is_deleted, ingresses))

    def _has_conflict(self, spec: ServiceSpec) -> bool:
        """Return True if a spec refers to a deleted object or publishes another service's port."""
        others = [
            port.published
            for other in self._history.find_versions_since(Service, 0)
            if other.spec.name != spec.name
            for port in (
                *_collect_published_ports(other.spec),
                *(other.endpoint.ports if other.endpoint else ()),
            )
        ]
        is_taken = any(
            port.published and port.published in others for port in _collect_published_ports(spec)
        )
        return is_taken or any(map(self._is_deleted, _collect_referenced_ids(spec)))

    def _was_ever_used(self, id: str) -> bool:
        specs = [service.spec for service in self._history.find_versions_since(Service, 0)]
        is_attached = any(
            network.network_id == id
            for task in self._history.find_versions_since(Task, 0)
            for network in task.networks
        )
        return is_attached or any(id in _collect_referenced_ids(spec) for spec in specs)

    def _check_error_message(self, exchange: Exchange, message: str) -> str:
        request, history = exchange.request, self._history
        match request:
            case (
                control.CreateService(spec=spec)
                | control.CreateNetwork(spec=spec)
                | control.CreateSecretOrConfig(spec=spec)
                | control.CreateVolume(spec=spec)
            ) if spec.name and ("already exists" in message or "name conflicts" in message):
                return (
                    ""
                    if self._is_name_taken(spec.name, exchange)
                    else "no other object has that name"
                )
            case control.Update(id, version) if OUT_OF_SEQUENCE in message:
                entry = history.objects.get(id)
                if entry and entry.deleted is None and entry.versions[-1].meta.version == version:
                    return "the object hasn't changed"
            case control.Update(id) | control.RemoveService(id) | control.RemoveNode(id):
                if f"{id} not found" in message and self._object_exists(id):
                    return "the object exists"
        return ""

    # ── lists ────────────────────────────────────────────────────────────────────────────────

    def _check_list_response(self, exchange: Exchange) -> str:
        """Return a description of what is wrong with a list response, or "" if nothing is."""
        match exchange.request, exchange.result:
            case control.ListTasks(services, nodes), control.TaskList(tasks):

                def matches_filter(task: Task) -> bool:
                    is_of_service = not services or task.service_id in services
                    return is_of_service and (not nodes or task.node_id in nodes)

                if not all(map(matches_filter, tasks)):
                    return "contains a task that doesn't match the filter"
                # a task may have been assigned to its node after the response was built
                return self._compare_listed_objects(
                    exchange, Task, tasks, lambda task: matches_filter(task) and not nodes
                )
            case control.ListServices(names, ids, ()), control.ServiceList(listed):
                return self._compare_listed_objects(
                    exchange, Service, listed, _build_filter(names, ids)
                )
            case control.ListNetworks(names, ids), control.NetworkList(networks):
                return self._compare_listed_objects(
                    exchange, Network, networks, _build_filter(names, ids)
                )
            case control.ListNodes((), (), ()), control.NodeList(members, managers):
                leaders = {
                    manager.name for manager in managers if self._history.is_leader(manager.name)
                }
                if leaders != {manager.name for manager in managers if manager.leader}:
                    return "marks the wrong node as leader"
                return self._compare_listed_objects(exchange, Node, members, lambda _: True)
        return ""

    def _compare_listed_objects(
        self,
        exchange: Exchange,
        kind: type[T],
        listed: Sequence[T],
        matches_filter: Callable[[T], bool],
    ) -> str:
        ids, since = {item.id for item in listed}, exchange.asked_at
        for item in self._history.find_objects_existing_since(kind, since):
            if matches_filter(item) and item.id not in ids:
                return f"is missing {item.id}"
        for item in listed:
            entry = self._history.objects.get(item.id)
            if entry is None or (entry.deleted is not None and entry.deleted < since):
                return f"contains {item.id}, which doesn't exist"
        return ""


def _reveals_secret(result: control.Result) -> bool:
    match result:
        case control.SecretOrConfigResult(item):
            return isinstance(item, Secret) and bool(item.spec.data)
        case control.SecretOrConfigList(items):
            return any(isinstance(secret, Secret) and secret.spec.data for secret in items)
    return False


def _build_filter(names: Sequence[str], ids: Sequence[str]) -> Callable[[Named], bool]:
    return lambda item: not (names or ids) or item.spec.name in names or item.id in ids


def _collect_referenced_ids(spec: ServiceSpec) -> list[str]:
    """Return the ids of a service's networks, secrets and configs."""
    container = spec.task.container
    files = [reference.id for reference in (*container.secrets, *container.configs)]
    credentials = container.options.credential_spec
    named = [credentials.location] if credentials and credentials.config_name else []
    return [*files, *named, *(network.target for network in spec.task.networks)]


def _collect_required_ids(request: Value) -> list[str]:
    """Return the ids of the objects that have to exist for a request."""
    match request:
        case control.CreateService(spec):
            return _collect_referenced_ids(spec)
        case control.UpdateService(id, _, spec):
            return [id, *_collect_referenced_ids(spec)]
        case (
            control.Update(id)
            | control.RemoveService(id)
            | control.RemoveNode(id)
            | control.RemoveNetwork(id)
            | control.RemoveVolume(id)
            | control.RemoveSecretOrConfig(id=id)
        ):
            return [id]
    return []


def _collect_published_ports(spec: ServiceSpec) -> Sequence[Port]:
    return spec.endpoint.ports if spec.endpoint else ()


def _has_incompatible_settings(spec: ServiceSpec) -> bool:
    """Return True if a service spec combines settings that are mutually incompatible."""
    published = [
        (port.published, port.protocol) for port in _collect_published_ports(spec) if port.published
    ]
    container = spec.task.container
    targets = [mount.target for mount in container.mounts]
    secrets = [secret.file for secret in container.secrets]
    configs = [config.file for config in container.configs if config.file]
    is_dnsrr = spec.endpoint is not None and spec.endpoint.mode is EndpointMode.DNSRR
    return (
        any(len(set(values)) < len(values) for values in (published, targets, secrets, configs))
        or (is_dnsrr and any(port.mode == "ingress" for port in _collect_published_ports(spec)))
        or (isinstance(spec.mode, ReplicatedJob | GlobalJob) and spec.update is not None)
    )


def _is_stored_as(requested: ServiceSpec, stored: ServiceSpec) -> bool:
    """Return True if the requested and stored specs match, apart from normalized fields."""

    def normalize(spec: ServiceSpec) -> tuple[object, ...]:
        container = spec.task.container
        plain = replace(container, health=None, mounts=(), options=stored.task.container.options)
        return (
            replace(spec, task=replace(spec.task, container=plain), endpoint=None),
            container.health and replace(container.health, start_interval=0),
            [(mount.source, mount.target) for mount in container.mounts],
            [(port.target, port.published) for port in _collect_published_ports(spec)],
        )

    return normalize(requested) == normalize(stored)


def _is_cluster_updated(request: control.UpdateCluster, old: Cluster, new: Cluster) -> bool:
    """Return True if a cluster update stored its spec and made only the requested rotations."""
    if new.spec != replace(request.spec, signing_certificate=b"", signing_key=b""):
        return False
    if bool(new.unlock_key) != request.spec.autolock:
        return False
    if not (old.root_ca and new.root_ca and old.root_ca.certificate == new.root_ca.certificate):
        return True
    is_forced = request.spec.force_rotation != old.root_ca.last_forced
    is_rotated = old.root_ca.rotation != new.root_ca.rotation
    if is_forced != is_rotated and not request.spec.signing_certificate:
        return False
    changed = {
        control.Rotate.WORKER_TOKEN: old.root_ca.worker_token != new.root_ca.worker_token,
        control.Rotate.MANAGER_TOKEN: old.root_ca.manager_token != new.root_ca.manager_token,
    }
    return all(is_new == (token in request.rotate) for token, is_new in changed.items())
