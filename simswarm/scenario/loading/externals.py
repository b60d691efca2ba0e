"""Lists the external networks, secrets, configs and volumes that stacks use, and those that a
scenario provides."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.docker.client.commands.network import CreateNetworkCommand
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.compose.model import Config
from simswarm.docker.compose.stacks import declared_secrets_and_configs, scoped, used_networks
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.manager.ca.bootstrap import INGRESS, PREDEFINED
from simswarm.swarm.model.secrets_configs import KINDS

Named = tuple[str, str]
"""A kind of thing, and a name."""


def existing_things(scenario: Scenario | None) -> set[Named]:
    """Return what every swarm has, and what a scenario declares or creates at any time."""
    there = {("network", one.name) for one in (INGRESS, *PREDEFINED)}
    if scenario is not None:
        there.update(_created(scenario))
        for kinds, names in scenario.cluster.existing:
            there.update((kinds.removesuffix("s"), name) for name in names)
    return there


def needed(config: Config) -> Iterator[tuple[Named, str]]:
    """Yield the external things that services use, with their keys in the file."""
    for key, network in used_networks(config, None).items():
        if network.external:
            yield ("network", network.name), key
    for kind in KINDS:
        used = [
            one.source
            for service in config.services
            for one in (service.secrets if kind == "secret" else service.configs)
        ]
        for key, item in declared_secrets_and_configs(config, kind).items():
            if item.external and key in used:
                yield (kind, item.name), key

    mounted = [one.source for service in config.services for one in service.volumes]
    for key, volume in config.volumes:
        if volume.external and key in mounted:
            yield ("volume", volume.name or key), key


def _created(scenario: Scenario) -> Iterator[Named]:
    for stack in scenario.stack:
        yield from _declared(stack, None)
    for event in scenario.events:
        match event.action:
            case actions.Deploy(name=prefix, stack=stack):
                yield from _declared(stack, prefix)
            case actions.Docker(parsed=(_, CreateNetworkCommand(spec=spec))):
                yield "network", spec.name
            case actions.Docker(parsed=(_, CreateSecretOrConfigCommand(kind=kind, name=name))):
                yield kind, name
            case actions.Docker(parsed=(_, DeployCommand(stack=name)), stack=Stack() as stack):
                yield from _declared(stack, name)


def _declared(stack: Stack, name: str | None) -> Sequence[Named]:
    """Return what a stack creates when it is deployed under this name."""
    networks = used_networks(stack.config, name).items()
    return [
        *(("network", one.name or scoped(name, key)) for key, one in networks if not one.external),
        *(
            (kind, one.name or scoped(name, key))
            for kind in KINDS
            for key, one in declared_secrets_and_configs(stack.config, kind).items()
            if not one.external
        ),
    ]
