"""Dispatches requests to the control API, and sends the answers.

    request ──valid?──> read:  answered from the store at once
                  ├───> write: queued in the store; answered when it is committed or refused
                  └───> logs:  answered by the log broker, in parts

Invariants:
    I1. Every request gets one answer.
    I2. A write's answer shows the object as this very write left it.
    I3. At most `PENDING_WRITES_LIMIT` writes of clients wait in the store.

Source: swarmkit manager/controlapi/server.go.
Not here: forwarding requests to the leader (`manager/forwarding.py`).
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import (
    FailedPrecondition,
    InvalidSpec,
    SimswarmError,
    Unavailable,
    Unsupported,
)
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient
from simswarm.swarm.manager.ca.rotation import ApprovalNeeded, ExternalApproval
from simswarm.swarm.manager.controlapi import (
    cluster,
    extensions,
    networks,
    secrets_configs,
    services,
    volumes,
)
from simswarm.swarm.manager.controlapi.listing import Operation, list_nodes, list_tasks, select
from simswarm.swarm.manager.controlapi.validation import INVALID_ARGUMENT, validate_service_spec
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.routing import Answers, CallerRef
from simswarm.swarm.model.objects import Network, RootCA, Service
from simswarm.swarm.model.secrets_configs import SECRET_PROVIDER
from simswarm.swarm.model.specs import ServiceSpec, stored_spec
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.swarm.model.volumes import CLUSTER
from simswarm.swarm.store import Outcome, Store, Tx, Write
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import SubscribeLogs

NO_VOLUMES_TEXT = "cluster volumes need Docker Engine 23.0 or later: this swarm's is older"

PENDING_WRITES_LIMIT = 8192
"""Further writes of clients are refused at once."""


class ManagerServices(cluster.RaftMembers, Protocol):
    """The services that the control API needs from its manager."""

    @property
    def log_broker(self) -> LogBroker:
        """Raises: Unavailable, while this manager doesn't lead."""

    @property
    def external_cas(self) -> ExternalCAClient: ...

    def manager_statuses(self) -> tuple[control.ManagerStatus, ...]:
        """Return every member of the Raft group as the leader sees it, in order of Raft id."""


@dataclass(slots=True, eq=False, repr=False)
class ClientWrite:
    """A client's operation as a write of the store. The client is answered when it has ended."""

    _api: ControlApi
    caller: CallerRef
    operation: Operation
    result: control.Result | None = None

    @property
    def name(self) -> str:
        return f"controlapi.{self.operation.func.__name__}"

    def __call__(self, tx: Tx) -> None:
        self.result = self.operation(tx)

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        self._api.finished(self, outcome.error)


@dataclass(slots=True, eq=False, repr=False)
class ControlApi:
    """Serves requests on the leader."""

    _store: Store
    _entropy: Entropy
    _answers: Answers
    _manager: ManagerServices
    _rules: Rules = DEFAULT_RULES
    _plugins: tuple[tuple[str, str], ...] = ()
    """The kinds and names of this manager's plugins."""
    _pending: int = 0

    def handle(self, caller: CallerRef, identity: Identity, request: control.Request) -> None:
        """Serve a request. As in Docker, a client that reaches the control API may use all of
        it."""
        try:
            if isinstance(request, SubscribeLogs):
                self._manager.log_broker.subscribe(caller, request, self._answers)
                return
            result = self.read(request)
            if result is not None:
                self._answers.answer(caller, result)
            elif self._pending >= PENDING_WRITES_LIMIT:
                waiting = f"{PENDING_WRITES_LIMIT} writes are waiting at the leader already"
                raise Unavailable(waiting)
            else:
                self._queue(caller, self._operation(request))
        except SimswarmError as error:
            self._refuse(caller, error)

    def forget(self, caller: CallerRef) -> None:
        """Stop sending logs to a client that is gone."""
        with suppress(Unavailable):
            self._manager.log_broker.forget(caller)

    def finished(self, write: ClientWrite, error: SimswarmError | None) -> None:
        """Answer the client of a write that was committed or refused."""
        self._pending -= 1
        if isinstance(error, ApprovalNeeded):
            done = partial(self._on_approval, write)
            ExternalApproval(error.plan, self._manager.external_cas, done).start()
        elif error is not None:
            self._refuse(write.caller, error)
        else:
            assert write.result is not None, "the write has run"
            self._answers.answer(write.caller, write.result)

    def _on_approval(self, write: ClientWrite, result: RootCA | SimswarmError) -> None:
        """Repeat an update of the cluster with the CA that external CAs have approved."""
        if isinstance(result, SimswarmError):
            self._refuse(write.caller, result)
        else:
            self._queue(write.caller, partial(write.operation, approved=result))

    def _queue(self, caller: CallerRef, operation: Operation) -> None:
        self._pending += 1
        write = ClientWrite(self, caller, operation)
        self._store.update(write, write)

    def _refuse(self, caller: CallerRef, error: SimswarmError) -> None:
        self._answers.answer(caller, control.CallFailed(error.code, error.message))

    def read(self, request: control.Request) -> control.Result | None:
        """Answer a request that changes nothing. None: it is a write."""
        store = self._store
        match request:
            case control.UnlockSwarm():
                raise FailedPrecondition("swarm is not locked")
            case control.ListServices(names, ids, prefixes):
                return control.ServiceList(select(store, Service, names, ids, prefixes))
            case control.ListTasks():
                return list_tasks(store, request)
            case control.ListNodes():
                return list_nodes(store, request, self._manager.manager_statuses())
            case control.GetUnlockKey():
                return cluster.get_unlock_key(store)
            case control.ListNetworks(names, ids):
                return control.NetworkList(select(store, Network, names, ids))
            case control.GetCluster():
                return cluster.get_cluster(store)
            case control.ListSecretsOrConfigs():
                return secrets_configs.list_secret_or_config(store, request)
            case control.ListVolumes():
                self._check_volumes()
                return volumes.list_volumes(store, request)
            case control.GetExtension() | control.GetResource() | control.ListResources():
                return extensions.read_extension(store, request)
        return None

    def _operation(self, request: control.Request) -> Operation:
        """Validate a request for a change.

        Raises:
            SimswarmError: with the message for the client.
        """
        match request:
            case control.CreateService(spec):
                self._check_mounts(spec)
                spec = stored_spec(spec, self._rules)
                if request.name_it and not spec.name:
                    spec = replace(spec, name=services.draw_name(self._entropy))
                id = new_id(self._entropy)
                validate_service_spec(spec)
                return partial(services.create_service, spec, id)
            case control.RestoreService(spec, places):
                create = self._operation(control.CreateService(spec))
                return partial(services.restore_service, create, places, self._entropy)
            case control.UpdateService(id, version, spec):
                if request.check_networks:
                    networks.check_networks_exist(self._store, spec)
                self._check_mounts(spec)
                request = replace(request, spec=stored_spec(spec, self._rules))
                _require(id, version)
                validate_service_spec(request.spec)
                if request.rollback:
                    return partial(services.rollback_service, request)
                return partial(services.update_service, request)
            case control.RemoveService(id):
                return partial(services.remove_service, _require(id))
            case control.UpdateNode(id, version):
                _require(id, version)
                return partial(cluster.update_node, request, self._manager)
            case control.RemoveNode(id):
                _require(id)
                return partial(cluster.remove_node, request, self._manager)
            case control.UpdateCluster(id, version, settings):
                _require(id, version)
                cluster.validate_cluster(settings)
                return partial(cluster.update_cluster, request, self._entropy)
            case control.CreateNetwork(network):
                id = new_id(self._entropy)
                networks.validate_network(network)
                return partial(networks.create_network, network, id)
            case control.RemoveNetwork(id):
                return partial(networks.remove_network, _require(id))
            case control.CreateSecretOrConfig(kind, item):
                id = new_id(self._entropy)
                secrets_configs.validate_secret_or_config(kind, item)
                if item.driver and (SECRET_PROVIDER, item.driver) not in self._plugins:
                    raise secrets_configs.UnknownPlugin(f'plugin "{item.driver}" not found')
                return partial(secrets_configs.create_secret_or_config, kind, item, id)
            case control.UpdateSecretOrConfig(_, id, version):
                _require(id, version)
                return partial(secrets_configs.update_secret_or_config, request)
            case control.RemoveSecretOrConfig(kind, id):
                return partial(secrets_configs.remove_secret_or_config, kind, _require(id))
            case control.CreateVolume() | control.UpdateVolume() | control.RemoveVolume():
                self._check_volumes()
                return volumes.volume_operation(request, self._entropy)
        assert isinstance(request, control.ExtensionWrite), "all other requests are served above"
        return extensions.extension_operation(request, self._entropy)

    def _check_volumes(self) -> None:
        """Raises: Unsupported, if this engine version has no cluster volumes."""
        if not self._rules.cluster_volumes:
            raise Unsupported(NO_VOLUMES_TEXT)

    def _check_mounts(self, spec: ServiceSpec) -> None:
        if not self._rules.cluster_volumes:
            for mount in spec.task.container.mounts:
                if mount.kind == CLUSTER:
                    raise InvalidSpec(f'invalid MountType: "{CLUSTER}"')


def _require(id: str, version: int = 1) -> str:
    """Return the id of the object to change.

    Raises:
        InvalidSpec: the id or the version is missing.
    """
    if not id or not version:
        raise InvalidSpec(INVALID_ARGUMENT)
    return id
