"""Validates service specs, with the same order of checks and error messages as swarmkit.

Invariants:
    I1. The first error found is reported, so the order of the checks is observable.
    I2. Every component can store, encode and process an accepted spec.

Quirks of Swarm that are reproduced: rollback settings are not checked at all; a constraint that
can't be parsed is refused with the parser's message and no code.

Source: swarmkit manager/controlapi/service.go (validateServiceSpec and below), common.go.
Checks that depend on other objects are implemented in `services.py` (names and ports) and
`secrets_configs.py`.
"""

from __future__ import annotations

import json
import re

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.manager.controlapi.secrets_configs import validate_references
from simswarm.swarm.model.constraints import parse
from simswarm.swarm.model.expansion import expand_templates
from simswarm.swarm.model.image_names import is_image_name
from simswarm.swarm.model.objects import NodeDescription, Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import (
    ContainerSpec,
    EndpointMode,
    EndpointSpec,
    Global,
    GlobalJob,
    Replicated,
    ReplicatedJob,
    Resources,
    RestartPolicy,
    Runtime,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)

INVALID_ARGUMENT = "invalid argument"
"""Source: swarmkit manager/controlapi/errors.go errInvalidArgument."""
NAME_LENGTH_LIMIT = 63
NANO_CPUS_MIN = 1_000_000
MEMORY_BYTES_MIN = 4 * 1024 * 1024
RUNTIME_NAME_MIN = 3
REPLICAS_LIMIT = 2**63 - 1
"""The maximum replica count. A larger number would overflow a signed 64-bit integer."""

_NAME = re.compile(r"[a-zA-Z0-9](?:[-_]*[A-Za-z0-9])*")


class InvalidConstraint(InvalidSpec):
    """A placement constraint that can't be parsed."""

    code = "unknown"


def validate_service_spec(spec: ServiceSpec) -> None:
    """Validate a service spec without consulting the store.

    Raises:
        InvalidSpec: with the message for the user.
    """
    validate_name(spec.name)
    _validate_task(spec.task)
    _validate_service_mode(spec.mode)
    if spec.update is not None:
        if is_job_spec(spec):
            raise InvalidSpec("Jobs may not have an update config")
        _validate_update_config(spec.update)
    if spec.endpoint is not None:
        _validate_endpoint(spec.endpoint)


def is_job_spec(spec: ServiceSpec) -> bool:
    """Return True if the spec describes a replicated or global job."""
    return isinstance(spec.mode, ReplicatedJob | GlobalJob)


def validate_name(name: str) -> None:
    """Check the name of a service or network.

    Raises:
        InvalidSpec: with the message for the user.
    """
    if not name:
        raise InvalidSpec("meta: name must be provided")
    if not _NAME.fullmatch(name):
        raise InvalidSpec("name must be valid as a DNS name component")
    if len(name) > NAME_LENGTH_LIMIT:
        raise InvalidSpec("name must be 63 characters or fewer")


def _validate_task(task: TaskSpec) -> None:
    _validate_resources(task.limits, "limits")
    _validate_resources(task.reservations, "reservations")
    if task.restart is not None:
        _validate_restart_policy(task.restart)
    _validate_constraints(task.placement.constraints)
    if task.runtime.kind == "container":
        validate_references(task.container)
    _validate_runtime(task)


def _validate_runtime(task: TaskSpec) -> None:
    match task.runtime.kind:
        case "container":
            _validate_container(_expand_templates(task))
        case "generic":
            _validate_generic_runtime(task.runtime)
        case "none":
            raise InvalidSpec("TaskSpec: missing runtime")
        case "attachment":
            raise Unsupported("RuntimeSpec: unimplemented runtime in service spec")


def _validate_generic_runtime(runtime: Runtime) -> None:
    if len(runtime.name.encode()) < RUNTIME_NAME_MIN:
        raise InvalidSpec(f"Generic runtime: Invalid name {json.dumps(runtime.name)}")
    if runtime.name.lower() in ("container", "attachment"):
        raise InvalidSpec(f"Generic runtime: {json.dumps(runtime.name)} is a reserved name")
    if not runtime.payload:
        raise InvalidSpec("Generic runtime is missing payload")


def _validate_resources(resources: Resources, field: str) -> None:
    cpus = resources.nano_cpus
    memory = resources.memory_bytes
    if cpus != 0 and cpus < NANO_CPUS_MIN:
        formatted = repr(cpus / 1e9).removesuffix(".0")  # as Go prints it
        raise InvalidSpec(
            f"invalid cpu value {formatted}: Must be at least 0.001", f"{field}.nano_cpus"
        )
    if memory != 0 and memory < MEMORY_BYTES_MIN:
        raise InvalidSpec(
            f"invalid memory value {memory}: Must be at least 4MiB", f"{field}.memory_bytes"
        )


def _validate_restart_policy(restart: RestartPolicy) -> None:
    if restart.delay is not None and restart.delay < 0:
        raise InvalidSpec("TaskSpec: restart-delay cannot be negative")
    if restart.window is not None and restart.window < 0:
        raise InvalidSpec("TaskSpec: restart-window cannot be negative")


def _validate_constraints(constraints: tuple[str, ...]) -> None:
    try:
        parse(constraints)
    except InvalidSpec as error:
        raise InvalidConstraint(error.message) from None


def _expand_templates(task: TaskSpec) -> ContainerSpec:
    """Expand the templates of a spec for an example task.

    Raises:
        InvalidSpec: a template is invalid.
    """
    example = Task(
        id="taskid",
        spec=task,
        service_id="serviceid",
        service_name="serviceName",
        status=TaskStatus(TaskState.NEW),
        desired_state=TaskState.NEW,
        slot=1,
        node_id="nodeid",
    )
    return expand_templates(example, NodeDescription("nodeHostname"))


def _validate_container(container: ContainerSpec) -> None:
    if not container.image:
        raise InvalidSpec("ContainerSpec: image reference must be provided", "image")
    if not is_image_name(container.image):
        raise InvalidSpec(
            f'ContainerSpec: "{container.image}" is not a valid repository/tag', "image"
        )
    targets: dict[str, None] = {}
    for mount in container.mounts:
        if mount.target in targets:
            raise InvalidSpec(f"ContainerSpec: duplicate mount point: {mount.target}", "mounts")
        targets[mount.target] = None
    if container.health is not None:
        _validate_health_check(container.health)


def _validate_health_check(health: HealthCheck) -> None:
    for name, value in (
        ("Interval", health.interval),
        ("Timeout", health.timeout),
        ("StartPeriod", health.start_period),
    ):
        if value != 0 and value < MILLISECOND:
            raise InvalidSpec(
                f"ContainerSpec: {name} in HealthConfig cannot be less than 1ms", "health"
            )
    if health.retries < 0:
        raise InvalidSpec("ContainerSpec: Retries in HealthConfig cannot be negative", "health")


def _validate_service_mode(mode: ServiceMode) -> None:
    match mode:
        case Replicated(replicas=replicas):
            _validate_count("Number of replicas must be non-negative", replicas)
        case ReplicatedJob(max_concurrent=concurrent, total_completions=completions):
            _validate_count("Maximum concurrent jobs must not be negative", concurrent)
            _validate_count("Total completed jobs must not be negative", completions)
        case Global() | GlobalJob():
            pass
        case _:  # no mode; the clients of this project always send one
            raise InvalidSpec("Unrecognized service mode")


def _validate_count(error: str, count: int) -> None:
    if not 0 <= count <= REPLICAS_LIMIT:
        raise InvalidSpec(error)


def _validate_update_config(update: UpdateConfig) -> None:
    if update.delay < 0:
        raise InvalidSpec("TaskSpec: update-delay cannot be negative")
    if update.monitor is not None and update.monitor < 0:
        raise InvalidSpec("TaskSpec: update-monitor cannot be negative")
    # The negated range check also refuses NaN.
    if not 0 <= update.max_failure_ratio <= 1:
        raise InvalidSpec("TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1")


def _validate_endpoint(endpoint: EndpointSpec) -> None:
    published: dict[tuple[int, str], None] = {}
    for port in endpoint.ports:
        if endpoint.mode is EndpointMode.DNSRR and port.mode == "ingress":
            raise InvalidSpec(
                "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
                "ports",
            )
        if port.published == 0:
            continue
        key = (port.published, port.protocol)
        if key in published:
            raise InvalidSpec("EndpointSpec: duplicate published ports provided", "ports")
        published[key] = None
