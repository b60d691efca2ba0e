"""Finds what several stacks on one swarm get from each other, and where they conflict."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from copy import deepcopy

from simswarm.docker.compose.stacks import find_used_networks, get_declared_secrets_or_configs
from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.scenario.loading.externals import (
    Named,
    list_declared_resources,
    list_required_resources,
)
from simswarm.scenario.loading.stack_files import LOCKED, LoadedStack
from simswarm.scenario.model.cluster import ExistingResources
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.text.settings import set_value_at_path
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.secrets_configs import KINDS
from simswarm.swarm.model.specs import Port, ServiceSpec

_PORT_HINT = "Swarm refuses the second deploy; change one of the ports, or use a shared proxy"
_NETWORK_HINT = "Docker refuses the second deploy; add 'external: true' in one of the stacks"


def find_shared_resources(stacks: Sequence[Stack]) -> set[Named]:
    """Return the networks, secrets and configs that one stack creates, and another requires."""
    created = {resource for stack in stacks for resource in list_declared_resources(stack, None)}
    required = {entry for stack in stacks for entry, _ in list_required_resources(stack.config)}
    return created & required


def declare_as_existing(data: JsonObject, shared: Collection[Named]) -> JsonObject:
    """Return scenario data in which the shared resources exist before any stack is deployed.

    The order of the stacks then doesn't matter, and an experiment may leave out any of them.
    """
    for kind, name in sorted(shared):
        known = ExistingResources.model_validate(data["cluster"].get("existing", {}))
        names = list(dict.fromkeys((*getattr(known, f"{kind}s"), name)))
        data, _ = set_value_at_path(data, f"cluster.existing.{kind}s", names)
    return data


def declare_as_external(stack: Stack, shared: Collection[Named]) -> JsonObject:
    """Return a stack's content, changed so that it doesn't create shared secrets and configs.

    Docker would refuse to change the data of the existing ones. Networks need no such change.
    """
    content = deepcopy(dict(stack.content))
    for kind in KINDS:
        for key, item in get_declared_secrets_or_configs(stack.config, kind).items():
            if item.external or (kind, item.name) not in shared:
                continue
            for file in (content, *content.get(LOCKED, {}).get("more", ())):
                if key in (file.get(f"{kind}s") or {}):
                    file[f"{kind}s"][key] = {"external": {"name": item.name}}
    return content


def describe_unprefixed_names(
    applications: Collection[str], stacks: Sequence[LoadedStack]
) -> Iterator[str]:
    """Yield a warning for each of the `applications` whose name lacks the prefix of its stack."""
    for stack in stacks:
        for spec in stack.services:
            if stack.prefix and (key := spec.name.removeprefix(stack.prefix)) in applications:
                yield f"applications.{key} is ignored: in a named stack, write {spec.name}"


def require_distinct_networks(stacks: Sequence[LoadedStack]) -> None:
    """Check that no two stacks create a network of the same name.

    Raises:
        ScenarioErrors: Two stacks create the same network.
    """
    problems = []
    creators: dict[str, LoadedStack] = {}
    for stack in stacks:
        for key, network in find_used_networks(stack.config, None).items():
            if network.external or not network.name:
                continue
            if (first := creators.setdefault(network.name, stack)) is not stack:
                message = f"{first.document.file} creates the network {network.name} too"
                path = (*stack.base, "networks", key)
                problem = stack.document.problem("E160", message, path, _NETWORK_HINT, key=True)
                problems.append(problem)
    if problems:
        raise ScenarioErrors(problems)


def require_distinct_ports(stacks: Sequence[LoadedStack]) -> None:
    """Check that the swarm accepts the published ports of each stack beside those of the others.

    Two services may publish one port in host mode; their tasks then need different nodes.

    Raises:
        ScenarioErrors: Two stacks publish the same port.
    """
    problems: dict[str, Problem] = {}
    earlier: dict[tuple[int, str], list[tuple[LoadedStack, ServiceSpec, Port]]] = {}
    for stack in stacks:
        for spec, port in _list_ports(stack):
            users = earlier.setdefault((port.published, port.protocol), [])
            for other, owner, taken in users:
                if other is not stack and "ingress" in (taken.mode, port.mode):
                    message = (
                        f"{spec.name} publishes port {port.published}/{port.protocol}, which "
                        f"{owner.name} in {other.document.file} publishes too"
                    )
                    path = stack.path(spec.name, "ports")
                    problem = stack.document.problem("E161", message, path, _PORT_HINT, key=True)
                    problems.setdefault(spec.name, problem)
            users.append((stack, spec, port))
    if problems:
        raise ScenarioErrors(list(problems.values()))


def _list_ports(stack: LoadedStack) -> list[tuple[ServiceSpec, Port]]:
    return [
        (spec, port)
        for spec in stack.services
        for port in (spec.endpoint.ports if spec.endpoint else ())
        if port.published
    ]
