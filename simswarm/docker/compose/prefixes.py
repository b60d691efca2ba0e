"""Writes a stack's name into the names of its objects, as `docker stack deploy` would.

Checks and inference read a scenario's named stacks in this form, so that each has its own `db` and
its own network `default`. The deployment itself is implemented in `client/deploy.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeVar

from simswarm.docker.compose.model import (
    Config,
    FileObjectConfig,
    NetworkConfig,
    ServiceConfig,
    ServiceNetworkConfig,
    VolumeConfig,
)
from simswarm.docker.compose.stack_services import is_user_defined
from simswarm.docker.compose.stacks import DEFAULT_NETWORK, add_stack_label, add_stack_prefix
from simswarm.swarm.base.values import replace

ObjectT = TypeVar("ObjectT", NetworkConfig, VolumeConfig, FileObjectConfig)


def apply_stack_name(config: Config, stack: str) -> Config:
    """Return a stack that, deployed without a name, creates the objects of the stack `stack`."""
    declared = {DEFAULT_NETWORK: NetworkConfig(), **dict(config.networks)}
    networks = _name_objects(tuple(declared.items()), stack)
    return replace(
        config,
        services=tuple(_name_service(entry, stack, dict(networks)) for entry in config.services),
        networks=networks,
        volumes=_name_objects(config.volumes, stack),
        secrets=_name_objects(config.secrets, stack),
        configs=_name_objects(config.configs, stack),
    )


def _name_objects(
    objects: tuple[tuple[str, ObjectT], ...], stack: str
) -> tuple[tuple[str, ObjectT], ...]:
    return tuple(
        (key, item if item.name else replace(item, name=add_stack_prefix(stack, key)))
        for key, item in objects
    )


def _name_service(
    service: ServiceConfig, stack: str, networks: Mapping[str, NetworkConfig]
) -> ServiceConfig:
    attachments = []
    for key, settings in service.networks or ((DEFAULT_NETWORK, None),):
        attachment = settings or ServiceNetworkConfig()
        if key in networks and is_user_defined(networks[key].name):
            attachment = replace(attachment, aliases=(*attachment.aliases, service.name))
        attachments.append((key, attachment))
    return replace(
        service,
        name=add_stack_prefix(stack, service.name),
        networks=tuple(attachments),
        deploy=replace(service.deploy, labels=add_stack_label(stack, service.deploy.labels)),
        unused=tuple((key, _name_dependencies(key, value, stack)) for key, value in service.unused),
    )


def _name_dependencies(key: str, value: Any, stack: str) -> Any:
    """Prefix the services under `depends_on` and `links`, which are those of the same stack."""
    if key in ("depends_on", "links") and isinstance(value, list | tuple | Mapping):
        return tuple(add_stack_prefix(stack, str(name)) for name in value)
    return value
