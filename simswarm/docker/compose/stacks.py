"""Converts the networks, secrets and configs of a stack file to the specs that Docker sends.

Names are prefixed with the stack's name, and a label records the stack that an object belongs to.
An unnamed stack (`None`) is deployed as if each service were created separately: without prefixes,
labels or a default network.

Services are converted in `stack_services.py`, and `client/deploy.py` deploys the result.

Source: docker/cli cli/compose/convert/compose.go.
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
from simswarm.swarm.base.values import Labels, labels
from simswarm.swarm.model.networks import (
    OVERLAY,
    Driver,
    IpamConfig,
    NetworkSpec,
    Subnet,
)
from simswarm.swarm.model.secrets_configs import Reference, SecretOrConfigKind, SecretOrConfigSpec

NAMESPACE_LABEL = "com.docker.stack.namespace"
IMAGE_LABEL = "com.docker.stack.image"
DEFAULT_NETWORK = "default"
"""The network to which services without a `networks` key are attached."""
StackName = str | None
"""The name of a stack, or None for an unnamed stack."""


# ── names and labels ─────────────────────────────────────────────────────────────────────────


def add_stack_prefix(stack: StackName, name: str) -> str:
    """Prefix a name with the stack's name."""
    return name if stack is None else f"{stack}_{name}"


def add_stack_label(stack: StackName, base: Labels) -> Labels:
    """Return labels with the stack's namespace label added, unless the stack is unnamed."""
    return base if stack is None else labels({**dict(base), NAMESPACE_LABEL: stack})


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def find_used_networks(config: Config, stack: StackName) -> Mapping[str, NetworkConfig]:
    """Return the networks that at least one service uses, by their key in the stack file.

    `docker stack deploy` creates only these networks.
    """
    declared = dict(config.networks)
    if config.is_copy(stack):
        return declared
    keys = dict.fromkeys(
        key for service in config.services for key in get_network_keys(service, config, stack)
    )
    return {key: declared.get(key, NetworkConfig()) for key in keys}


def get_network_keys(service: ServiceConfig, config: Config, stack: StackName) -> Sequence[str]:
    """Return the keys of the networks that a service of the stack file `config` uses.

    A service that lists none joins `default`, unless the file was exported from a running swarm.
    """
    if not service.networks and not config.is_copy(stack):
        return (DEFAULT_NETWORK,)
    return [key for key, _ in service.networks]


def build_network_spec(key: str, network: NetworkConfig, stack: StackName) -> NetworkSpec:
    """Convert a stack file's network to a `NetworkSpec`."""
    ipam = network.ipam
    plan = None
    if ipam.driver or ipam.subnets:
        source = Driver(ipam.driver) if ipam.driver else None
        plan = IpamConfig(source, tuple(map(Subnet, ipam.subnets)))
    return NetworkSpec(
        network.name or add_stack_prefix(stack, key),
        Driver(network.driver or OVERLAY, network.driver_opts),
        add_stack_label(stack, network.labels),
        plan,
        attachable=network.attachable,
        internal=network.internal,
    )


def get_declared_secrets_or_configs(
    config: Config, kind: SecretOrConfigKind
) -> Mapping[str, FileObjectConfig]:
    """Return the secrets or configs that a file declares, by key."""
    return dict(config.secrets if kind == "secret" else config.configs)


def build_secret_or_config_spec(
    key: str, item: FileObjectConfig, stack: StackName
) -> SecretOrConfigSpec:
    """Convert a stack file's secret or config to a spec.

    Raises:
        StackRefusal: its file can't be read.
    """
    if item.unreadable and not item.driver:
        raise compose.StackRefusal(item.unreadable)
    return SecretOrConfigSpec(
        item.name or add_stack_prefix(stack, key),
        b"" if item.driver else item.data,
        add_stack_label(stack, item.labels),
        item.driver,
        item.template_driver,
    )


def build_secret_or_config_references(
    config: Config, service: ServiceConfig, kind: SecretOrConfigKind, stack: StackName
) -> tuple[Reference, ...]:
    """Return a service's secret or config references, sorted by name and without IDs.

    Raises:
        StackRefusal: A reference is not declared in the file, or two have the same target.
    """
    declared = get_declared_secrets_or_configs(config, kind)
    path: Path = ("services", service.name, f"{kind}s")

    def name_of(key: str, at: Path) -> str:
        if key not in declared:
            raise compose.refuse_undefined_name(kind, key, declared, at)
        return declared[key].name or add_stack_prefix(stack, key)

    references = [
        Reference(
            "",
            name_of(reference.source, (*path, number)),
            reference.target or reference.source,
            reference.uid or "0",
            reference.gid or "0",
            0o444 if reference.mode is None else reference.mode % 2**32,
        )
        for number, reference in enumerate(service.secrets if kind == "secret" else service.configs)
    ]
    credentials = service.credential_spec.config
    runtime_config = ""
    if kind == "config" and credentials:
        runtime_config = name_of(credentials, ("services", service.name, "credential_spec"))
    for number, reference in enumerate(references):
        if reference.file in [earlier.file for earlier in references[:number]]:
            message = f"duplicate {kind} target for {reference.name} not allowed"
            raise compose.StackRefusal(message, (*path, number))
    if runtime_config:
        references.append(Reference("", runtime_config))  # without a file
    # in order of name, so that another order in the file doesn't restart tasks
    return tuple(sorted(references, key=lambda reference: reference.name))
