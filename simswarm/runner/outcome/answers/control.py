"""Compares the answers of the control API with the committed objects.

Not checked: answers that leave open whether a request took effect.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeVar

from simswarm.runner.client import OUT_OF_SEQUENCE, Exchange
from simswarm.runner.outcome.answers.history import HISTORY_KINDS, History
from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.swarm.base.trace import TraceRecord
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

T = TypeVar("T", bound=StoredObject)
Named = Service | Network | Secret | Config | Volume
_NAMED: tuple[type[Named], ...] = (Service, Network, Secret, Config, Volume)
_Create = (
    control.CreateService
    | control.CreateNetwork
    | control.CreateSecretOrConfig
    | control.CreateVolume
)
_MALFORMED = ("invalid argument", "unimplemented")
"""The codes of refusals that a valid request doesn't get."""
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


class AnswersAreTrue(OutcomeCheck):
    """An accepted request has taken effect, a refusal's reason is true, and a list is complete."""

    rule = "answers are true"
    record_kinds = HISTORY_KINDS

    def __init__(self, run: Observed) -> None:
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
                    if item.id in _needs(facts.service.spec):
                        self.fail(f"{item.spec.name} is removed, though {facts.name} uses it")

    def on_answer(self, exchange: Exchange) -> None:
        if not self._history.covers(exchange):
            return
        self.checked += 1
        result = exchange.result
        if isinstance(result, control.CallFailed):
            if reason := self._wrong_refusal(exchange, result):
                self._object(exchange, f"is refused ({result.message}), though {reason}")
        elif _reveals_secret(result):
            self._object(exchange, "gets the data of a secret")
        elif not self._took_effect(exchange.request, result):
            self._object(exchange, "is accepted, but isn't committed as it was asked")
        elif self._history.is_current(exchange) and (mistake := self._wrong_list(exchange)):
            self._object(exchange, f"gets a list that {mistake}")

    def _object(self, exchange: Exchange, text: str) -> None:
        self.fail(f"{type(exchange.request).__name__} of '{exchange.method}' {text}")

    # ── accepted requests ────────────────────────────────────────────────────────────────────

    def _took_effect(self, request: Value, result: control.Result) -> bool:
        history = self._history
        match request, result:
            case control.CreateService(spec), control.ServiceResult(service):
                first = history.versions(Service, service.id)[:1]
                named = replace(spec, name=spec.name or service.spec.name)
                return any(_is_stored_as(named, one.spec) for one in first)
            case control.CreateNetwork(network), control.NetworkResult(created):
                return any(one.spec == network for one in history.versions(Network, created.id))
            case control.CreateSecretOrConfig(kind, data), control.SecretOrConfigResult(item):
                stored: Sequence[Secret | Config] = (
                    history.versions(Secret, item.id)
                    if kind == "secret"
                    else history.versions(Config, item.id)
                )
                return any(one.spec == data for one in stored)
            case control.RemoveVolume(id), _:
                is_marked = any(one.pending_delete for one in history.versions(Volume, id))
                return is_marked or self._is_deleted(id)
            case _, control.Removed(id):
                return self._is_deleted(id)
            case control.Update() as update, _:
                return self._is_updated(update)
        return True

    def _is_deleted(self, id: str) -> bool:
        life = self._history.lives.get(id)
        return life is not None and life.deleted is not None

    def _is_updated(self, request: control.Update) -> bool:
        history = self._history
        match request:
            case control.UpdateService(id, version, spec):
                if (services := history.update(Service, id, version)) is None:
                    return False
                old, new = services
                wanted = old.previous_spec if request.rollback else spec
                is_stored = wanted is not None and _is_stored_as(wanted, new.spec)
                return is_stored and new.previous_spec == old.spec
            case control.UpdateNode(id, version, settings):
                nodes = history.update(Node, id, version)
                return nodes is not None and nodes[1].spec == settings
            case control.UpdateVolume(id, version, volume):
                volumes = history.update(Volume, id, version)
                return volumes is not None and volumes[1].spec.availability == volume.availability
            case control.UpdateCluster(id, version):
                clusters = history.update(Cluster, id, version)
                return clusters is not None and _is_cluster_updated(request, *clusters)
        return True

    # ── refusals ─────────────────────────────────────────────────────────────────────────────

    def _wrong_refusal(self, exchange: Exchange, refusal: control.CallFailed) -> str:
        """Return the fact that contradicts a refusal; empty if there is none."""
        request, message = exchange.request, refusal.message
        match request:
            case control.RemoveNetwork(id) | control.RemoveSecretOrConfig(id=id) if (
                "in use" in message
            ):
                return "" if self._was_needed(id) else "nothing has ever used it"
            case control.CreateService() | control.UpdateService() | control.RemoveService() if (
                refusal.code == "failed precondition"
            ):
                return "" if self._may_lack_something(request) else "it lacks nothing"
            case control.CreateService(spec) | control.UpdateService(spec=spec) if (
                _contradicts_itself(spec) or self._clashes(spec)
            ):
                pass
            case _ if refusal.code in _MALFORMED and self.run.scenario.x_commands:
                return "it is valid"
        if not self._history.is_current(exchange):
            return ""
        if claim := self._wrong_claim(exchange, message):
            return claim
        is_judged = self.run.scenario.x_commands and isinstance(request, _WRITES + _LISTS)
        return "" if not is_judged or self._may_refuse(exchange, refusal) else "nothing hinders it"

    def _may_refuse(self, exchange: Exchange, refusal: control.CallFailed) -> bool:
        """True if a valid request may get a refusal with this code, whatever its text says."""
        request = exchange.request
        match refusal.code:
            case "permission denied":
                return False
            case "not found":
                # a manager that was just promoted isn't found among Raft's members
                return self._is_demotion(request) or not all(map(self._exists, _ids_in(request)))
            case "already exists":
                return isinstance(request, _Create) and self._is_taken(request.spec.name, exchange)
            case "failed precondition":
                return self._may_miss_precondition(request)
        return True

    def _may_miss_precondition(self, request: Value) -> bool:
        match request:
            case control.UpdateNode():
                is_healthy = self.run.disturbances.since() == 0 and not self.view.truth.down
                return self._is_demotion(request) and not (
                    is_healthy and len(self.view.members) > 2
                )
            case control.RemoveNode(id):
                return not request.force or self._was_manager(id)
            case control.RemoveVolume(id):
                return any(one.publications for one in self._history.versions(Volume, id))
            case control.RemoveNetwork(id):
                return any(one.spec.ingress for one in self._history.versions(Network, id))
        return False

    def _is_demotion(self, request: Value) -> bool:
        return (
            isinstance(request, control.UpdateNode)
            and request.spec.role is NodeRole.WORKER
            and self._was_manager(request.id)
        )

    def _was_manager(self, id: str) -> bool:
        return any(one.spec.role is NodeRole.MANAGER for one in self._history.versions(Node, id))

    def _exists(self, id: str) -> bool:
        return id in self._history.lives and not self._is_deleted(id)

    def _is_taken(self, name: str, exchange: Exchange) -> bool:
        """True if an object has had a name since a request was sent."""
        return any(
            one.spec.name.lower() == name.lower()
            for kind in _NAMED
            for one in self._history.recent(kind, exchange.asked_at)
        )

    def _may_lack_something(self, request: Value) -> bool:
        """True if a request about a service may have found no previous spec or no ingress."""
        history = self._history
        if isinstance(request, control.UpdateService) and request.rollback:
            versions = history.versions(Service, request.id)
            since = [one for one in versions if one.meta.version >= request.version]
            if not since or any(one.previous_spec is None for one in since):
                return True
        ingresses = [one.id for one in history.recent(Network, 0) if one.spec.ingress]
        return not ingresses or any(map(self._is_deleted, ingresses))

    def _clashes(self, spec: ServiceSpec) -> bool:
        """True if a spec needs something that was removed, or the port of another service."""
        others = [
            port.published
            for other in self._history.recent(Service, 0)
            if other.spec.name != spec.name
            for port in (*_ports(other.spec), *(other.endpoint.ports if other.endpoint else ()))
        ]
        is_taken = any(port.published and port.published in others for port in _ports(spec))
        return is_taken or any(map(self._is_deleted, _needs(spec)))

    def _was_needed(self, id: str) -> bool:
        specs = [service.spec for service in self._history.recent(Service, 0)]
        is_attached = any(
            network.network_id == id
            for task in self._history.recent(Task, 0)
            for network in task.networks
        )
        return is_attached or any(id in _needs(spec) for spec in specs)

    def _wrong_claim(self, exchange: Exchange, message: str) -> str:
        request, history = exchange.request, self._history
        match request:
            case (
                control.CreateService(spec=spec)
                | control.CreateNetwork(spec=spec)
                | control.CreateSecretOrConfig(spec=spec)
                | control.CreateVolume(spec=spec)
            ) if spec.name and ("already exists" in message or "name conflicts" in message):
                return "" if self._is_taken(spec.name, exchange) else "the name is free"
            case control.Update(id, version) if OUT_OF_SEQUENCE in message:
                life = history.lives.get(id)
                if life and life.deleted is None and life.versions[-1].meta.version == version:
                    return "the object hasn't changed"
            case control.Update(id) | control.RemoveService(id) | control.RemoveNode(id):
                if f"{id} not found" in message and self._exists(id):
                    return "it exists"
        return ""

    # ── lists ────────────────────────────────────────────────────────────────────────────────

    def _wrong_list(self, exchange: Exchange) -> str:
        """Say what is wrong with a list; empty if nothing is, or if the answer is no list."""
        match exchange.request, exchange.result:
            case control.ListTasks(services, nodes), control.TaskList(tasks):

                def is_wanted(task: Task) -> bool:
                    is_of_service = not services or task.service_id in services
                    return is_of_service and (not nodes or task.node_id in nodes)

                if not all(map(is_wanted, tasks)):
                    return "has a task that wasn't asked for"
                # a task may have got its node since the answer was made
                return self._compare(
                    exchange, Task, tasks, lambda one: is_wanted(one) and not nodes
                )
            case control.ListServices(names, ids, ()), control.ServiceList(listed):
                return self._compare(exchange, Service, listed, _selector(names, ids))
            case control.ListNetworks(names, ids), control.NetworkList(networks):
                return self._compare(exchange, Network, networks, _selector(names, ids))
            case control.ListNodes((), (), ()), control.NodeList(members, managers):
                leaders = {one.name for one in managers if self._history.leads(one.name)}
                if leaders != {one.name for one in managers if one.leader}:
                    return "has a wrong leader"
                return self._compare(exchange, Node, members, lambda _: True)
        return ""

    def _compare(
        self, exchange: Exchange, kind: type[T], listed: Sequence[T], is_wanted: Callable[[T], bool]
    ) -> str:
        ids, since = {one.id for one in listed}, exchange.asked_at
        for one in self._history.lasting(kind, since):
            if is_wanted(one) and one.id not in ids:
                return f"lacks {one.id}"
        for one in listed:
            life = self._history.lives.get(one.id)
            if life is None or (life.deleted is not None and life.deleted < since):
                return f"has {one.id}, which doesn't exist"
        return ""


def _reveals_secret(result: control.Result) -> bool:
    match result:
        case control.SecretOrConfigResult(item):
            return isinstance(item, Secret) and bool(item.spec.data)
        case control.SecretOrConfigList(items):
            return any(isinstance(one, Secret) and one.spec.data for one in items)
    return False


def _selector(names: Sequence[str], ids: Sequence[str]) -> Callable[[Named], bool]:
    return lambda one: not (names or ids) or one.spec.name in names or one.id in ids


def _needs(spec: ServiceSpec) -> list[str]:
    """Return the ids of a service's networks, secrets and configs."""
    container = spec.task.container
    files = [reference.id for reference in (*container.secrets, *container.configs)]
    credentials = container.options.credential_spec
    named = [credentials.location] if credentials and credentials.config_name else []
    return [*files, *named, *(network.target for network in spec.task.networks)]


def _ids_in(request: Value) -> list[str]:
    """Return the ids of the objects that have to exist for a request."""
    match request:
        case control.CreateService(spec):
            return _needs(spec)
        case control.UpdateService(id, _, spec):
            return [id, *_needs(spec)]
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


def _ports(spec: ServiceSpec) -> Sequence[Port]:
    return spec.endpoint.ports if spec.endpoint else ()


def _contradicts_itself(spec: ServiceSpec) -> bool:
    """True if settings that are valid by themselves don't go together."""
    published = [(port.published, port.protocol) for port in _ports(spec) if port.published]
    container = spec.task.container
    targets = [mount.target for mount in container.mounts]
    secrets = [one.file for one in container.secrets]
    configs = [one.file for one in container.configs if one.file]
    is_dnsrr = spec.endpoint is not None and spec.endpoint.mode is EndpointMode.DNSRR
    return (
        any(len(set(values)) < len(values) for values in (published, targets, secrets, configs))
        or (is_dnsrr and any(port.mode == "ingress" for port in _ports(spec)))
        or (isinstance(spec.mode, ReplicatedJob | GlobalJob) and spec.update is not None)
    )


def _is_stored_as(asked: ServiceSpec, stored: ServiceSpec) -> bool:
    """True if the specs agree, apart from the parts in which the engine corrects or drops words."""

    def comparable(spec: ServiceSpec) -> tuple[object, ...]:
        container = spec.task.container
        plain = replace(container, health=None, mounts=(), options=stored.task.container.options)
        return (
            replace(spec, task=replace(spec.task, container=plain), endpoint=None),
            container.health and replace(container.health, start_interval=0),
            [(mount.source, mount.target) for mount in container.mounts],
            [(port.target, port.published) for port in _ports(spec)],
        )

    return comparable(asked) == comparable(stored)


def _is_cluster_updated(request: control.UpdateCluster, old: Cluster, new: Cluster) -> bool:
    """True if the settings are stored, and exactly the chosen tokens and root are new."""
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
