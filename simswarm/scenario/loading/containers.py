"""Warns about services whose containers every Docker engine would refuse (W225).

The module runs a sample task through the same checks as a run (`worlds/sim/machine/checks`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.files.problems import Problem
from simswarm.scenario.loading.missing import parse_static_constraints
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.loading.placement import format_setting_hint
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model import Scenario
from simswarm.swarm.agent.container import (
    build_container_config,
    build_empty_files,
    find_mount_error,
)
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.constraints import node_matches
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Endpoint, Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import Global, GlobalJob, ServiceSpec, needs_ingress
from simswarm.worlds.sim.machine.checks.daemon import CREATE, START, VERIFY, find_refusals
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.process import CPU, TOO_MANY_CPUS_TEXT
from simswarm.worlds.sim.machine.folders import Folders

_ID = "x" * 25
"""A dummy id with the length of a real Swarm id, for expanding host name templates."""
_HOST_NETWORK_HINT = (
    "a service on the `host` network can't join other networks or publish ports in ingress mode"
)
_HINTS: Mapping[str, str] = {
    "host network namespace": "with host networking, set this sysctl on the nodes instead",
    "separate kernel namespace": "this sysctl is machine-wide; set it on the nodes instead",
    "container sharing network": _HOST_NETWORK_HINT,
    "connected to host network": _HOST_NETWORK_HINT,
    "sethostname": "a host name must not exceed 64 bytes",
    "cfs_quota_us": "the smallest limit is 0.01 CPUs",
    "rlimit type 7: operation": "`nofile` can't be unlimited; use a number, such as 1048576",
    "rlimit type": "the soft limit must not exceed the hard limit",
    "security-opt": "credential specs are for Windows nodes",
    "log-tag": "a log tag can use only container fields, such as {{.Name}} and {{.ImageName}}",
    "log opt": "check which options the log driver supports; the default driver is json-file",
    "add-host": "an `extra_hosts` entry must map to an IP address or to host-gateway",
}
"""Hints for engine errors that don't suggest a fix, keyed by a substring of the error."""


class RefusedSetting(NamedTuple):
    """A service setting for which the Docker engine would refuse to run the container."""

    key: str
    """The setting's key in a stack file, with dots between levels."""
    message: str
    hint: str


def lint_containers(stack: LoadedStack, scenario: Scenario | None) -> Iterator[Problem]:
    """Yield a warning for each setting that prevents a service from running on any node."""
    if stack.has_errors:
        return  # it isn't deployed
    for spec in stack.services:
        for key, message, hint in find_refused_settings(spec, scenario):
            path = stack.path(spec.name, *key.split("."))
            yield stack.document.problem("W225", message, path, hint, key=True)


def find_refused_settings(spec: ServiceSpec, scenario: Scenario | None) -> Iterator[RefusedSetting]:
    """Yield the settings that prevent a service's containers from starting on any eligible node.

    Only the first error is reported for each stack file key.
    """
    first_errors: dict[str, str] = {}
    for machine in _list_eligible_machines(spec, scenario):
        errors = _find_engine_errors(spec, machine)
        if not errors:
            return
        first_errors = first_errors or errors
    for key, error in first_errors.items():
        hint = next((hint for part, hint in _HINTS.items() if part in error), "")
        if TOO_MANY_CPUS_TEXT in error:
            cpus = -(-spec.task.limits.nano_cpus // CPU)
            hint = format_setting_hint(None, f"cluster: {{node: {{cpus: {cpus}}}}}")
        name = f"'{spec.name}'" if spec.name else "this service"
        yield RefusedSetting(key, f"no container of {name} can start: {error}", hint)


def _list_eligible_machines(spec: ServiceSpec, scenario: Scenario | None) -> Iterator[Machine]:
    """Yield the machines eligible for a service, or a generic machine if there is no scenario."""
    if any("windows" in constraint.lower() for constraint in spec.task.placement.constraints):
        return
    if scenario is None:
        yield Machine()
        return
    constraints = parse_static_constraints(scenario, spec) or ()
    nodes = build_scheduler_nodes(scenario.cluster)
    for node in [node for node in nodes if node_matches(constraints, node)] or nodes:
        if node.description is not None:
            yield Machine(node.description, Folders.of(node.name, scenario.cluster.folders))


def _find_engine_errors(spec: ServiceSpec, machine: Machine) -> dict[str, str]:
    """Return the errors that a node's engine would report for a service, one per setting."""
    if error := find_mount_error(spec.task.container, machine.node):
        return {"volumes": error}
    task = _build_sample_task(spec)
    try:
        config = build_container_config(task, machine.node, build_empty_files(task))
    except InvalidSpec:
        return {}  # a wrong template is an error already, and only a run assigns cluster volumes
    errors: dict[str, str] = {}
    for refusal in find_refusals((*VERIFY, *CREATE, *START), config, machine):
        text = refusal.text(machine.engine)
        errors.setdefault(refusal.key, re.split("create failed: |container init: ", text)[-1])
    return errors


def _build_sample_task(spec: ServiceSpec) -> Task:
    networks = ["ingress"] if needs_ingress(spec.endpoint) else []
    networks += [network.target for network in spec.task.networks]
    return Task(
        id=_ID,
        spec=spec.task,
        service_id=_ID,
        service_name=spec.name,
        status=TaskStatus(TaskState.NEW),
        desired_state=TaskState.RUNNING,
        slot=0 if isinstance(spec.mode, Global | GlobalJob) else 1,
        node_id=_ID,
        endpoint=Endpoint(
            spec.endpoint, ports=() if spec.endpoint is None else spec.endpoint.ports
        ),
        service_labels=spec.labels,
        networks=tuple(Attachment(name, name, "") for name in networks),
    )
