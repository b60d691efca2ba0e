"""Control API handlers that create, update, roll back and remove services.

Invariants:
    I1. A service's `spec_version` is the object version that the update's author had read, 0 at
        first. It changes with every update of the spec, and with nothing else.
    I2. An update of a job starts its next iteration.
    I3. A rollback swaps the two specs and their versions; a second one undoes the first.

Source: swarmkit manager/controlapi/service.go (CreateService, UpdateService, RemoveService,
checkPortConflicts).
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import (
    FailedPrecondition,
    InUse,
    NameConflict,
    Unsupported,
)
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.listing import get_existing_object, with_client_version
from simswarm.swarm.manager.controlapi.networks import (
    check_ingress_exists,
    check_ingress_not_requested,
)
from simswarm.swarm.manager.controlapi.secrets_configs import check_references
from simswarm.swarm.manager.controlapi.validation import is_job_spec
from simswarm.swarm.manager.orchestrator.tasks import can_node_keep_tasks, new_task
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import (
    JobStatus,
    Node,
    Service,
    Task,
    TaskState,
    UpdateState,
    UpdateStatus,
)
from simswarm.swarm.model.specs import Replicated, ServiceSpec
from simswarm.swarm.store import Tx, by_name, by_slot
from simswarm.swarm.wire.control import Removed, RestoreService, ServiceResult, UpdateService

MANUAL_ROLLBACK = "manually requested rollback"
_ADJECTIVES = (
    "amused", "bold", "brave", "bright", "calm", "careful", "cheerful", "clever", "curious",
    "daring", "eager", "earnest", "fair", "gentle", "happy", "honest", "humble", "jolly",
    "keen", "kind", "lively", "loyal", "merry", "modest", "nimble", "patient", "polite",
    "proud", "quick", "quiet", "sharp", "steady", "sunny", "thoughtful", "tidy", "wise",
)  # fmt: skip
_SCIENTISTS = (
    "abel", "babbage", "banach", "bohr", "boole", "cantor", "curie", "darwin", "dijkstra",
    "einstein", "euclid", "euler", "faraday", "fermat", "franklin", "galois", "gauss", "germain",
    "hamilton", "hopper", "hypatia", "kepler", "kovalevskaya", "lamport", "leibniz", "liskov",
    "lovelace", "maxwell", "meitner", "newton", "noether", "pascal", "planck", "ritchie",
    "shannon", "turing", "wing",
)  # fmt: skip
MODE_CHANGE_TEXT = "service mode change is not allowed"


def generate_service_name(entropy: Entropy) -> str:
    """Return a random name of the form `adjective_scientist`, without checking for conflicts.

    Docker generates names in the same way from other word lists (moby pkg/namesgenerator).
    """
    return f"{entropy.choice(_ADJECTIVES)}_{entropy.choice(_SCIENTISTS)}"


def create_service(spec: ServiceSpec, id: str, tx: Tx) -> ServiceResult:
    """Add a service.

    Raises:
        NameConflict, InUse: the name or a port is taken.
        InvalidSpec: a secret or config is missing, or the spec names the ingress network.
        FailedPrecondition: there is no ingress network.
    """
    check_ingress_not_requested(tx, spec)
    _check_port_conflicts(tx, spec, id)
    check_ingress_exists(tx, spec)
    check_references(tx, spec)
    if tx.find(Service, by_name(spec.name)):
        raise NameConflict(
            f"name conflicts with an existing object: service {spec.name} already exists"
        )
    job = JobStatus(0, tx.now.wall) if is_job_spec(spec) else None
    return ServiceResult(tx.create(Service(id, spec, spec_version=0, job=job)))


def restore_service(
    create: Callable[[Tx], ServiceResult], request: RestoreService, entropy: Entropy, tx: Tx
) -> ServiceResult:
    """Create a service unless it exists, and give slots new tasks that are preassigned to nodes.

    The scheduler confirms these tasks like those of global services. Slots whose node is
    ineligible, and services that aren't replicated, are left to the orchestrator.
    """
    existing = tx.find(Service, by_name(request.spec.name))
    result = ServiceResult(existing[0]) if existing else create(tx)
    spec = result.service.spec
    replicas = spec.mode.replicas if isinstance(spec.mode, Replicated) else 0
    for slot, node_id in request.places[:replicas]:
        node = tx.get(Node, node_id)
        if node and can_node_keep_tasks(node) and satisfies(spec.task.placement.constraints, node):
            for task in tx.find(Task, by_slot(result.service.id, slot)):
                if task.desired_state <= TaskState.RUNNING:
                    tx.update(replace(task, desired_state=TaskState.SHUTDOWN))
            tx.create(new_task(tx, result.service, entropy, slot=slot, node_id=node_id))
    return result


def update_service(request: UpdateService, tx: Tx) -> ServiceResult:
    """Replace a service's spec.

    Raises:
        NotFound, SequenceConflict: the service is gone, or was changed meanwhile.
        Unsupported: the update changes the service's mode or name.
        InUse, InvalidSpec, FailedPrecondition: see `create_service`.
    """
    service = _validate_service_update(tx, request)
    return _replace_spec(tx, request, service, request.spec, request.version)


def rollback_service(request: UpdateService, tx: Tx) -> ServiceResult:
    """Restore a service's previous spec. The request's spec is validated, but not used.

    Raises:
        FailedPrecondition: there is no previous spec. Other errors: see `update_service`.
    """
    service = _validate_service_update(tx, request)
    if service.previous_spec is None:
        raise FailedPrecondition(f"service {service.id} does not have a previous spec")
    status = UpdateStatus(UpdateState.ROLLBACK_STARTED, MANUAL_ROLLBACK, started_at=tx.now.wall)
    version = service.previous_spec_version
    return _replace_spec(tx, request, service, service.previous_spec, version, status)


def remove_service(id: str, tx: Tx) -> Removed:
    """Delete a service. The orchestrator then removes its tasks."""
    tx.delete(Service, get_existing_object(tx, Service, id).id)
    return Removed(id)


def _replace_spec(
    tx: Tx,
    request: UpdateService,
    service: Service,
    spec: ServiceSpec,
    spec_version: int | None,
    status: UpdateStatus | None = None,
) -> ServiceResult:
    check_ingress_exists(tx, spec)
    changed = replace(
        with_client_version(service, request.version),
        spec=spec,
        spec_version=spec_version,
        previous_spec=service.spec,
        previous_spec_version=service.spec_version,
        update_status=status,
        job=_start_next_job_iteration(service, tx),
    )
    return ServiceResult(tx.update(changed))


def _start_next_job_iteration(service: Service, tx: Tx) -> JobStatus | None:
    """Start a new iteration of a job. Called for every update of the job, even a no-op update."""
    if service.job is None:
        return None
    return JobStatus(service.job.iteration + 1, tx.now.wall)


def _validate_service_update(tx: Tx, request: UpdateService) -> Service:
    """Refuse forbidden changes, checking in swarmkit's order, and return the stored service."""
    spec = request.spec
    check_ingress_not_requested(tx, spec)
    service = get_existing_object(tx, Service, request.id)
    if spec.endpoint is not None and spec.endpoint != service.spec.endpoint:
        _check_port_conflicts(tx, spec, service.id)
    check_references(tx, spec)
    if type(spec.mode) is not type(service.spec.mode):
        raise Unsupported(MODE_CHANGE_TEXT)
    if spec.name != service.spec.name:
        raise Unsupported("renaming services is not supported")
    return service


def _check_port_conflicts(tx: Tx, spec: ServiceSpec, id: str) -> None:
    """Check that no other service publishes the same ports.

    Two services may publish the same host port: they conflict only if their tasks share a node.
    """
    if spec.endpoint is None:
        return
    wanted = {
        (port.published, port.protocol, port.mode) for port in spec.endpoint.ports if port.published
    }
    if not wanted:
        return
    for other in tx.find(Service):
        if other.id == id:
            continue
        requested = () if other.spec.endpoint is None else other.spec.endpoint.ports
        allocated = () if other.endpoint is None else other.endpoint.ports
        for port in (*requested, *allocated):
            conflicts = (port.published, port.protocol, "ingress") in wanted or (
                port.mode == "ingress" and (port.published, port.protocol, "host") in wanted
            )
            if conflicts:
                port_kind = "an ingress port" if port.mode == "ingress" else "a host-published port"
                raise InUse(
                    f"port '{port.published}' is already in use by service "
                    f"'{other.spec.name}' ({other.id}) as {port_kind}"
                )
