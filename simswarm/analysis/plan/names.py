"""Tell a stack's own objects from external ones, for `simswarm plan`.

Docker calls the volume `data` of the stack `shop` `shop_data`, and labels it with the stack's name.
A plan deploys without a name. So a file that only makes `data` external would seem to change
nothing, while Docker restarts the service with another volume.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TypeVar

from simswarm.docker.compose.model import FileObjectConfig, NetworkConfig, VolumeConfig
from simswarm.docker.compose.stack_services import service_specs
from simswarm.docker.compose.stacks import scoped, stack_labels, used_networks
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import replace

UNKNOWN = "STACK"
"""Stands for the stack's name if the user gives none."""
DeclaredT = TypeVar("DeclaredT", NetworkConfig, VolumeConfig, FileObjectConfig)


def with_stack_name(stacks: Sequence[Stack], name: str | None) -> list[Stack]:
    """Prefix the volumes, networks, secrets and configs that belong to these versions of a stack.

    Without a name, only those get a prefix whose key is the full name of another object.
    """
    full_names = {(type(item), item.name) for stack in stacks for _, item in _declared(stack)}

    def prefixed(items: Iterable[tuple[str, DeclaredT]]) -> tuple[tuple[str, DeclaredT], ...]:
        return tuple(
            (key, replace(item, name=scoped(name or UNKNOWN, key)))
            if not item.name and (name or (type(item), key) in full_names)
            else (key, item)
            for key, item in items
        )

    found = []
    for stack in stacks:
        config = stack.config
        volumes = (
            (key, replace(volume, labels=stack_labels(name or UNKNOWN, volume.labels)))
            for key, volume in config.volumes
        )
        config = replace(
            config,
            networks=prefixed({**dict(config.networks), **used_networks(config, None)}.items()),
            volumes=prefixed(volumes),
            secrets=prefixed(config.secrets),
            configs=prefixed(config.configs),
        )
        found.append(stack._replace(config=config, services=service_specs(config)))
    return found


def _declared(stack: Stack) -> list[tuple[str, NetworkConfig | VolumeConfig | FileObjectConfig]]:
    config = stack.config
    return [*config.networks, *config.volumes, *config.secrets, *config.configs]
