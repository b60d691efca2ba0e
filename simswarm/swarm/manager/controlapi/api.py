"""Dispatches client requests to the control API's handlers, and sends the responses.

    request ──valid?──> read:  served from the store immediately
                  ├───> write: queued in the store; responds when it is committed or refused
                  └───> logs:  streamed by the log broker

Invariants:
    I1. Every request gets exactly one response.
    I2. The response to a write shows the object exactly as that write left it.
    I3. At most `PENDING_WRITES_LIMIT` client writes are queued in the store.

Source: swarmkit manager/controlapi/server.go.
Forwarding requests to the leader is implemented in `manager/forwarding.py`.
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
from simswarm.swarm.manager.ca.rotation import ExternalApprovalRequired, ExternalCAValidator
from simswarm.swarm.manager.controlapi import (
    cluster,
    networks,
    secrets_configs,
    services,
    volumes,
)
from simswarm.swarm.manager.controlapi.listing import Operation, list_nodes, list_tasks, select
from simswarm.swarm.manager.controlapi.validation import INVALID_ARGUMENT, validate_service_spec
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.routing import CallerRef, Responder
from simswarm.swarm.model.objects import Network, RootCA, Service
from simswarm.swarm.model.secrets_configs import SECRET_PROVIDER
from simswarm.swarm.model.specs import ServiceSpec, normalize_service_spec
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.swarm.model.volumes import CLUSTER
from simswarm.swarm.store import Outcome, Store, Tx, Write
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import SubscribeLogs

NO_VOLUMES_TEXT = "cluster volumes need Docker Engine 23.0 or later: this swarm's is older"

PENDING_WRITES_LIMIT = 8192
"""The maximum number of queued client writes. Further writes are refused immediately."""
NOT_LOCKED_TEXT = "swarm is not locked"


class ControlApiDependencies(cluster.RaftMembers, Protocol):
    """The services that the control API needs from its manager."""

    @property
    def log_broker(self) -> LogBroker:
        """The leader's log broker. Raises `Unavailable` if this manager is not the leader."""

    @property
    def external_cas(self) -> ExternalCAClient: ...

    def manager_statuses(self) -> tuple[control.ManagerStatus, ...]:
        """Return every member of the Raft group as the leader sees it, in order of Raft id."""


@dataclass(slots=True, eq=False, repr=False)
class ClientWrite:
    """A store write that runs a client's operation and responds when it is committed or refused."""

    _api: ControlApi
    caller: CallerRef
    operation: Operation
    result: control.Result | None = None

    @property
    def name(self) -> str:
        # Write names are hashed into execution digests: renaming a handler changes the digests.
        return f"controlapi.{self.operation.func.__name__}"

    def __call__(self, tx: Tx) -> None:
        self.result = self.operation(tx)

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        self._api.on_write_finished(self, outcome.error)


@dataclass(slots=True, eq=False, repr=False)
class ControlApi:
    """The server of the control API, which handles client requests on the leader."""

    _store: Store
    _entropy: Entropy
    _responder: Responder
    _manager: ControlApiDependencies
    _rules: Rules = DEFAULT_RULES
    _plugins: tuple[tuple[str, str], ...] = ()
    """The kinds and names of this manager's plugins."""
    _pending: int = 0

    def handle(self, caller: CallerRef, identity: Identity, request: control.Request) -> None:
        """Serve a request. As in Docker, every client of the control API has full access."""
        try:
            if isinstance(request, SubscribeLogs):
                self._manager.log_broker.subscribe(caller, request, self._responder)
                return
            result = self.read(request)
            if result is not None:
                self._responder.respond(caller, result)
            elif self._pending >= PENDING_WRITES_LIMIT:
                waiting = f"{PENDING_WRITES_LIMIT} writes are waiting at the leader already"
                raise Unavailable(waiting)
            else:
                self._queue_write(caller, self._build_operation(request))
        except SimswarmError as error:
            self._refuse_call(caller, error)

    def forget(self, caller: CallerRef) -> None:
        """Stop streaming logs to a client that has disconnected."""
        with suppress(Unavailable):
            self._manager.log_broker.forget(caller)

    def on_write_finished(self, write: ClientWrite, error: SimswarmError | None) -> None:
        """Respond to the client after its write was committed or refused."""
        self._pending -= 1
        if isinstance(error, ExternalApprovalRequired):
            done = partial(self._on_external_ca_result, write)
            ExternalCAValidator(error.plan, self._manager.external_cas, done).start()
        elif error is not None:
            self._refuse_call(write.caller, error)
        else:
            assert write.result is not None, "a successful write must have a result"
            self._responder.respond(write.caller, write.result)

    def _on_external_ca_result(self, write: ClientWrite, result: RootCA | SimswarmError) -> None:
        """Retry a cluster update after external CAs approved its root CA, or return their error."""
        if isinstance(result, SimswarmError):
            self._refuse_call(write.caller, result)
        else:
            self._queue_write(write.caller, partial(write.operation, approved=result))

    def _queue_write(self, caller: CallerRef, operation: Operation) -> None:
        self._pending += 1
        write = ClientWrite(self, caller, operation)
        self._store.update(write, write)

    def _refuse_call(self, caller: CallerRef, error: SimswarmError) -> None:
        self._responder.respond(caller, control.CallFailed(error.code, error.message))

    def read(self, request: control.Request) -> control.Result | None:
        """Return the result of a read-only request, or None if the request is a write."""
        store = self._store
        match request:
            case control.UnlockSwarm():
                raise FailedPrecondition(NOT_LOCKED_TEXT)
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
                self._check_volume_support()
                return volumes.list_volumes(store, request)
        return None

    def _build_operation(self, request: control.Request) -> Operation:
        """Validate a write request, and return the operation that executes it.

        Raises:
            SimswarmError: with the message for the client.
        """
        match request:
            case control.CreateService(spec):
                self._check_mounts(spec)
                spec = normalize_service_spec(spec, self._rules)
                if request.generate_name and not spec.name:
                    spec = replace(spec, name=services.generate_service_name(self._entropy))
                id = new_id(self._entropy)
                validate_service_spec(spec)
                return partial(services.create_service, spec, id)
            case control.RestoreService(spec):
                create = self._build_operation(control.CreateService(spec))
                return partial(services.restore_service, create, request, self._entropy)
            case control.UpdateService(id, version, spec):
                if request.check_networks:
                    networks.check_networks_exist(self._store, spec)
                self._check_mounts(spec)
                request = replace(request, spec=normalize_service_spec(spec, self._rules))
                _require_id_and_version(id, version)
                validate_service_spec(request.spec)
                if request.rollback:
                    return partial(services.rollback_service, request)
                return partial(services.update_service, request)
            case control.RemoveService(id):
                return partial(services.remove_service, _require_id_and_version(id))
            case control.UpdateNode(id, version):
                _require_id_and_version(id, version)
                return partial(cluster.update_node, request, self._manager)
            case control.RemoveNode(id):
                _require_id_and_version(id)
                return partial(cluster.remove_node, request, self._manager)
            case control.UpdateCluster(id, version, settings):
                _require_id_and_version(id, version)
                cluster.validate_cluster(settings)
                return partial(cluster.update_cluster, request, self._entropy)
            case control.CreateNetwork(network):
                id = new_id(self._entropy)
                networks.validate_network(network)
                return partial(networks.create_network, network, id)
            case control.RemoveNetwork(id):
                return partial(networks.remove_network, _require_id_and_version(id))
            case control.CreateSecretOrConfig(kind, item):
                id = new_id(self._entropy)
                secrets_configs.validate_secret_or_config(kind, item)
                if item.driver and (SECRET_PROVIDER, item.driver) not in self._plugins:
                    raise secrets_configs.UnknownPlugin(f'plugin "{item.driver}" not found')
                return partial(secrets_configs.create_secret_or_config, kind, item, id)
            case control.UpdateSecretOrConfig(_, id, version):
                _require_id_and_version(id, version)
                return partial(secrets_configs.update_secret_or_config, request)
            case control.RemoveSecretOrConfig(kind, id):
                return partial(
                    secrets_configs.remove_secret_or_config, kind, _require_id_and_version(id)
                )
            case control.CreateVolume() | control.UpdateVolume() | control.RemoveVolume():
                self._check_volume_support()
                return volumes.build_volume_operation(request, self._entropy)
        raise AssertionError("unhandled type of control API write request")

    def _check_volume_support(self) -> None:
        """Raise `Unsupported` if this Docker Engine version doesn't support cluster volumes."""
        if not self._rules.cluster_volumes:
            raise Unsupported(NO_VOLUMES_TEXT)

    def _check_mounts(self, spec: ServiceSpec) -> None:
        if not self._rules.cluster_volumes:
            for mount in spec.task.container.mounts:
                if mount.kind == CLUSTER:
                    raise InvalidSpec(f'invalid MountType: "{CLUSTER}"')


def _require_id_and_version(id: str, version: int = 1) -> str:
    """Check that a request specifies an object id and version, and return the id.

    Raises:
        InvalidSpec: the id or the version is missing.
    """
    if not id or not version:
        raise InvalidSpec(INVALID_ARGUMENT)
    return id
