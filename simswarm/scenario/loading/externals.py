"""Lists the external resources that stacks require, and the resources that a scenario provides.

Resources are networks, secrets, configs and volumes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.docker.client.commands.network import CreateNetworkCommand
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.compose.model import Config
from simswarm.docker.compose.stacks import (
    add_stack_prefix,
    find_used_networks,
    get_declared_secrets_or_configs,
)
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.manager.ca.bootstrap import INGRESS, PREDEFINED
from simswarm.swarm.model.secrets_configs import KINDS

Named = tuple[str, str]
"""The kind and name of a resource, such as `("network", "proxy")`."""


def list_available_resources(scenario: Scenario | None) -> set[Named]:
    """Return the predefined networks, and the resources that a scenario declares or creates."""
    resources = {("network", spec.name) for spec in (INGRESS, *PREDEFINED)}
    if scenario is not None:
        resources.update(_list_created_resources(scenario))
        for kinds, names in scenario.cluster.existing:
            resources.update((kinds.removesuffix("s"), name) for name in names)
    return resources


def list_required_resources(config: Config) -> Iterator[tuple[Named, str]]:
    """Yield the external resources that services use, each with its key in the stack file."""
    for key, network in find_used_networks(config, None).items():
        if network.external:
            yield ("network", network.name), key
    for kind in KINDS:
        used = [
            reference.source
            for service in config.services
            for reference in (service.secrets if kind == "secret" else service.configs)
        ]
        for key, item in get_declared_secrets_or_configs(config, kind).items():
            if item.external and key in used:
                yield (kind, item.name), key

    mounted = [mount.source for service in config.services for mount in service.volumes]
    for key, volume in config.volumes:
        if volume.external and key in mounted:
            yield ("volume", volume.name or key), key


def find_missing_resources(scenario: Scenario) -> dict[str, list[str]]:
    """Return the names of the external resources that a scenario needs, but doesn't provide.

    The keys are those of `cluster.existing`, such as `secrets`.
    """
    available = list_available_resources(scenario)
    missing: dict[str, list[str]] = {}
    for stack in scenario.all_stacks:
        for (kind, name), _ in list_required_resources(stack.config):
            if (kind, name) not in available:
                available.add((kind, name))
                missing.setdefault(f"{kind}s", []).append(name)
    return missing


def _list_created_resources(scenario: Scenario) -> Iterator[Named]:
    for stack in scenario.stack:
        yield from list_declared_resources(stack, None)
    for event in scenario.events:
        match event.action:
            case actions.Deploy(name=prefix, stack=stack):
                yield from list_declared_resources(stack, prefix)
            case actions.Docker(parsed=(_, CreateNetworkCommand(spec=spec))):
                yield "network", spec.name
            case actions.Docker(parsed=(_, CreateSecretOrConfigCommand(kind=kind, name=name))):
                yield kind, name
            case actions.Docker(parsed=(_, DeployCommand(stack=name)), stack=Stack() as stack):
                yield from list_declared_resources(stack, name)


def list_declared_resources(stack: Stack, name: str | None) -> Sequence[Named]:
    """Return the resources that a stack creates when it is deployed as `name`."""
    networks = find_used_networks(stack.config, name).items()
    return [
        *(
            ("network", config.name or add_stack_prefix(name, key))
            for key, config in networks
            if not config.external
        ),
        *(
            (kind, config.name or add_stack_prefix(name, key))
            for kind in KINDS
            for key, config in get_declared_secrets_or_configs(stack.config, kind).items()
            if not config.external
        ),
    ]
