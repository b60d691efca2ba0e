"""Convert a stack file's content to the specs that `docker stack deploy` sends.

Names get the stack's name as a prefix, and labels say which stack an object belongs to. A stack
that has no name (`None`) is deployed as if each service were created by itself: without prefixes,
labels and a default network.

Source: docker/cli cli/compose/convert/compose.go.
Not here: reading a stack file (`docker/compose/`), services (`stack_services.py`), deploying
(`deploy.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from simswarm.docker.compose import model as compose
from simswarm.docker.compose.model import (
    Config,
    FileObjectConfig,
    NetworkConfig,
    Path,
    ServiceConfig,
)
from simswarm.docker.flags import quoted
from simswarm.swarm.base.values import Labels, labels, replace
from simswarm.swarm.model.networks import (
    OVERLAY,
    AddressPlan,
    Driver,
    NetworkSpec,
    Subnet,
)
from simswarm.swarm.model.secrets_configs import Reference, SecretOrConfigKind, SecretOrConfigSpec

NAMESPACE_LABEL = "com.docker.stack.namespace"
IMAGE_LABEL = "com.docker.stack.image"
DEFAULT_NETWORK = "default"
"""The network of services that name none."""
StackName = str | None
"""None: the stack has no name."""


# ── names and labels ─────────────────────────────────────────────────────────────────────────


def scoped(stack: StackName, name: str) -> str:
    """Prefix a name with the stack's name."""
    return name if stack is None else f"{stack}_{name}"


def stack_labels(stack: StackName, given: Labels) -> Labels:
    """Add the label that names the stack."""
    return given if stack is None else labels({**dict(given), NAMESPACE_LABEL: stack})


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def used_networks(config: Config, stack: StackName) -> Mapping[str, NetworkConfig]:
    """Return the networks that services use, by key, declared or not; others are not created."""
    declared = dict(config.networks)
    if config.is_copy(stack):
        return declared
    keys = dict.fromkeys(key for one in config.services for key in network_keys(one, stack))
    return {key: declared.get(key, NetworkConfig()) for key in keys}


def network_keys(service: ServiceConfig, stack: StackName) -> Sequence[str]:
    """Return the keys of the networks that a service uses."""
    if not service.networks and stack is not None:
        return (DEFAULT_NETWORK,)
    return [key for key, _ in service.networks]


def with_default_network(config: Config) -> Config:
    """Attach services without networks to the default one, as in a stack that has a name."""
    if config.is_copy(None):
        return config
    services = (
        replace(service, networks=service.networks or ((DEFAULT_NETWORK, None),))
        for service in config.services
    )
    return replace(config, services=tuple(services))


def network_spec(key: str, network: NetworkConfig, stack: StackName) -> NetworkSpec:
    """Convert a network."""
    ipam = network.ipam
    plan = None
    if ipam.driver or ipam.subnets:
        source = Driver(ipam.driver) if ipam.driver else None
        plan = AddressPlan(source, tuple(map(Subnet, ipam.subnets)))
    return NetworkSpec(
        network.name or scoped(stack, key),
        Driver(network.driver or OVERLAY, network.driver_opts),
        stack_labels(stack, network.labels),
        plan,
        attachable=network.attachable,
        internal=network.internal,
    )


def declared_secrets_and_configs(
    config: Config, kind: SecretOrConfigKind
) -> Mapping[str, FileObjectConfig]:
    """Return the secrets or configs that a file declares, by key."""
    return dict(config.secrets if kind == "secret" else config.configs)


def secret_or_config_spec(key: str, item: FileObjectConfig, stack: StackName) -> SecretOrConfigSpec:
    """Convert a secret or config.

    Raises:
        StackRefusal: its file can't be read.
    """
    if item.unreadable and not item.driver:
        raise compose.StackRefusal(item.unreadable)
    return SecretOrConfigSpec(
        item.name or scoped(stack, key),
        b"" if item.driver else item.data,
        stack_labels(stack, item.labels),
        item.driver,
        item.template_driver,
    )


def secret_or_config_references(
    config: Config, service: ServiceConfig, kind: SecretOrConfigKind, stack: StackName
) -> tuple[Reference, ...]:
    """Return the secrets or configs that a service uses, by name and still without ids.

    Raises:
        StackRefusal: one isn't declared, or two have the same file.
    """
    declared = declared_secrets_and_configs(config, kind)
    path: Path = ("services", service.name, f"{kind}s")

    def name_of(key: str, at: Path) -> str:
        if key not in declared:
            raise compose.StackRefusal(f"undefined {kind} {quoted(key)}", at)
        return declared[key].name or scoped(stack, key)

    found = [
        Reference(
            "",
            name_of(one.source, (*path, number)),
            one.target or one.source,
            one.uid or "0",
            one.gid or "0",
            0o444 if one.mode is None else one.mode % 2**32,
        )
        for number, one in enumerate(service.secrets if kind == "secret" else service.configs)
    ]
    credentials = service.credential_spec.config
    of_runtime = ""
    if kind == "config" and credentials:
        of_runtime = name_of(credentials, ("services", service.name, "credential_spec"))
    for number, one in enumerate(found):
        if one.file in [earlier.file for earlier in found[:number]]:
            message = f"duplicate {kind} target for {one.name} not allowed"
            raise compose.StackRefusal(message, (*path, number))
    if of_runtime:
        found.append(Reference("", of_runtime))  # without a file
    # in order of name, so that another order in the file doesn't restart tasks
    return tuple(sorted(found, key=lambda one: one.name))
