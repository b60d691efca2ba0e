"""Distinguishes a stack's own volumes, networks, secrets and configs from external ones.

Docker calls the volume `data` of the stack `shop` `shop_data`, and labels it with the stack's name.
A plan deploys without a name. So a file that only makes `data` external would seem to change
nothing, while Docker restarts the service with another volume.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TypeVar

from simswarm.docker.compose.model import FileObjectConfig, NetworkConfig, VolumeConfig
from simswarm.docker.compose.stack_services import build_service_specs
from simswarm.docker.compose.stacks import add_stack_label, add_stack_prefix, find_used_networks
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import replace

UNKNOWN = "STACK"
"""The placeholder for the stack's name if the user does not provide one."""
DeclaredT = TypeVar("DeclaredT", NetworkConfig, VolumeConfig, FileObjectConfig)


def prefix_object_names(stacks: Sequence[Stack], name: str | None) -> list[Stack]:
    """Prefix the stack name to the names of a stack's volumes, networks, secrets and configs.

    `stacks` are versions of the same stack; renamed copies are returned.

    Without a name, an object is prefixed only if its key equals the full name of another object.
    """
    full_names = {
        (type(item), item.name) for stack in stacks for _, item in _list_declared_objects(stack)
    }

    def prefixed(items: Iterable[tuple[str, DeclaredT]]) -> tuple[tuple[str, DeclaredT], ...]:
        return tuple(
            (key, replace(item, name=add_stack_prefix(name or UNKNOWN, key)))
            if not item.name and (name or (type(item), key) in full_names)
            else (key, item)
            for key, item in items
        )

    renamed = []
    for stack in stacks:
        config = stack.config
        volumes = (
            (key, replace(volume, labels=add_stack_label(name or UNKNOWN, volume.labels)))
            for key, volume in config.volumes
        )
        config = replace(
            config,
            networks=prefixed(
                {**dict(config.networks), **find_used_networks(config, None)}.items()
            ),
            volumes=prefixed(volumes),
            secrets=prefixed(config.secrets),
            configs=prefixed(config.configs),
        )
        renamed.append(stack._replace(config=config, services=build_service_specs(config)))
    return renamed


def _list_declared_objects(
    stack: Stack,
) -> list[tuple[str, NetworkConfig | VolumeConfig | FileObjectConfig]]:
    config = stack.config
    return [*config.networks, *config.volumes, *config.secrets, *config.configs]
