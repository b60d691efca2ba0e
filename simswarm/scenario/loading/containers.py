"""Finds services whose containers every engine would refuse: warning W225.

It puts an example task through the checks that a run makes (`worlds/sim/machine/checks`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.files.problems import Problem
from simswarm.scenario.loading.missing import known_constraints
from simswarm.scenario.loading.node_traits import nodes_of
from simswarm.scenario.loading.placement import setting_hint
from simswarm.scenario.loading.stack_files import ReadStack
from simswarm.scenario.model import Scenario
from simswarm.swarm.agent.container import container_config, file_path, mount_error
from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.constraints import node_matches
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Endpoint, Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import Global, GlobalJob, ServiceSpec, needs_ingress
from simswarm.worlds.sim.machine.checks.daemon import CREATE, START, VERIFY, refusals
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.process import CPU
from simswarm.worlds.sim.machine.folders import Folders

_ID = "x" * 25
"""As long as Swarm's ids, which templates can put into a host name."""
_HINTS: Mapping[str, str] = {
    "host network namespace": "on the host's network, set it on the nodes",
    "separate kernel namespace": "it applies to the whole machine: set it on the nodes",
    "container sharing network": "beside `host`, use no network, and ports only with `mode: host`",
    "connected to host network": "beside `host`, use no network, and ports only with `mode: host`",
    "sethostname": "a host name has at most 64 bytes",
    "cfs_quota_us": "the smallest limit is 0.01 CPUs",
    "rlimit type 7: operation": "`nofile` can't be unlimited: give a number, such as 1048576",
    "rlimit type": "the soft limit is above the hard one",
    "security-opt": "credential specs are for Windows nodes",
    "log-tag": "a tag has the container's fields, such as {{.Name}} and {{.ImageName}}",
    "log opt": "each driver has its own options; without `driver`, it is json-file",
    "add-host": "write an address, or host-gateway",
}
"""Part of an engine's error → a hint, where the error doesn't say what to do."""


class Refused(NamedTuple):
    """A setting of a service that its nodes refuse."""

    key: str
    """Its key in a stack file, with dots between levels."""
    message: str
    hint: str


def container_lints(stack: ReadStack, scenario: Scenario | None) -> Iterator[Problem]:
    """Return each setting of a stack that keeps a service from running on any of its nodes."""
    if any(problem.is_error for problem in stack.problems):
        return  # it isn't deployed
    for spec in stack.services:
        for key, message, hint in refused_settings(spec, scenario):
            path = stack.path(spec.name, *key.split("."))
            yield stack.document.problem("W225", message, path, hint, key=True)


def refused_settings(spec: ServiceSpec, scenario: Scenario | None) -> Iterator[Refused]:
    """Yield the first error for each key, unless a node that suits the service would run it."""
    found: dict[str, str] = {}
    for machine in _machines(spec, scenario):
        errors = _errors(spec, machine)
        if not errors:
            return
        found = found or errors
    for key, error in found.items():
        hint = next((hint for part, hint in _HINTS.items() if part in error), "")
        if "CPUs available" in error:
            cpus = -(-spec.task.limits.nano_cpus // CPU)
            hint = setting_hint(None, f"cluster: {{node: {{cpus: {cpus}}}}}")
        name = f"'{spec.name}'" if spec.name else "this service"
        yield Refused(key, f"no container of {name} can start: {error}", hint)


def _machines(spec: ServiceSpec, scenario: Scenario | None) -> Iterator[Machine]:
    """Yield the machines that may run a service; without a scenario, one of any size."""
    if any("windows" in constraint.lower() for constraint in spec.task.placement.constraints):
        return
    if scenario is None:
        yield Machine()
        return
    constraints, nodes = known_constraints(scenario, spec) or (), nodes_of(scenario.cluster)
    for node in [node for node in nodes if node_matches(constraints, node)] or nodes:
        if node.description is not None:
            yield Machine(node.description, Folders.of(node.name, scenario.cluster.folders))


def _errors(spec: ServiceSpec, machine: Machine) -> dict[str, str]:
    """Return a machine's first error for each key of a service."""
    if error := mount_error(spec.task.container, machine.node):
        return {"volumes": error}
    container = spec.task.container
    paths = [(file_path("secret", one), one) for one in container.secrets]
    paths += [(file_path("config", one), one) for one in container.configs]
    files = tuple(ContainerFile(path, b"", one.uid, one.gid) for path, one in paths)
    try:
        config = container_config(_example_task(spec), machine.node, files)
    except InvalidSpec:
        return {}  # a wrong template is an error already, and only a run assigns cluster volumes
    errors: dict[str, str] = {}
    for refusal in refusals((*VERIFY, *CREATE, *START), config, machine):
        text = refusal.text(machine.engine)
        errors.setdefault(refusal.key, re.split("create failed: |container init: ", text)[-1])
    return errors


def _example_task(spec: ServiceSpec) -> Task:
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
