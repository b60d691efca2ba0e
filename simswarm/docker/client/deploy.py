"""Deploys a stack: creates or updates every object that its stack file declares.

    prune ─> networks ─> secrets ─> configs ─> convert all services ─> create or update them

Like Docker, a deployment stops at the first error, and does not remove the objects created so far.
Where Docker's order is random, the order of the file is used. The conversion to specs is
implemented in `stacks.py` and `stack_services.py`.

Source: docker/cli cli/command/stack/swarm/deploy_composefile.go, deploy.go; moby client
service_create.go, daemon/cluster/networks.go (populateNetworkID).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NamedTuple

from simswarm.docker.client.local_networks import (
    LOCAL_DRIVERS,
    LocalNetworks,
    create_local_network,
    refuse_local_networks,
    refuse_single_instance_driver,
)
from simswarm.docker.client.new_networks import create_network
from simswarm.docker.client.operations import (
    NetworkCopiesGetter,
    find_by_name_or_id,
    list_networks,
    list_secrets_or_configs,
    list_services,
    update_spec,
    with_secret_or_config_ids,
)
from simswarm.docker.client.pinning import DigestLookup, pin_image
from simswarm.docker.client.script import (
    Script,
    StderrWarning,
    conversation,
    run_all,
    run_with_error_prefix,
    send_request,
)
from simswarm.docker.compose import model as compose
from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.docker.compose.stack_services import (
    InvalidEnumValue,
    build_service_spec,
    is_user_defined,
)
from simswarm.docker.compose.stacks import (
    IMAGE_LABEL,
    NAMESPACE_LABEL,
    StackName,
    add_stack_prefix,
    build_network_spec,
    build_secret_or_config_references,
    build_secret_or_config_spec,
    find_used_networks,
    get_declared_secrets_or_configs,
)
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal
from simswarm.swarm.base.values import label, replace
from simswarm.swarm.model.networks import NetworkSpec
from simswarm.swarm.model.objects import Network, Service
from simswarm.swarm.model.secrets_configs import KINDS, SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.swarm.wire.control import (
    CreateSecretOrConfig,
    CreateService,
    ListServices,
    Removed,
    RemoveService,
    SecretOrConfigResult,
    ServiceList,
    ServiceResult,
    UpdateSecretOrConfig,
)

ResolveImage = Literal["always", "changed", "never"]
"""The values of `--resolve-image`, which selects the images whose digests are looked up."""
UPDATE_FAILED_TEXT = "failed to update"


class _ImageResolution(NamedTuple):
    """The `--resolve-image` mode, and the registry used to look up digests."""

    mode: ResolveImage
    registry: DigestLookup | None


_EXTERNAL_MISSING = (
    'network "{}" is declared as external, but could not be found. '
    "You need to create a swarm-scoped network before the stack is deployed"
)
_EXTERNAL_LOCAL = (
    'network "{}" is declared as external, but it is not in the right scope: '
    '"local" instead of "swarm"'
)


@conversation
def deploy(
    config: Config,
    stack: StackName = None,
    *,
    prune: bool = False,
    resolve_image: ResolveImage = "always",
    local: LocalNetworks | None = None,
    copies: NetworkCopiesGetter = tuple,
    registry: DigestLookup | None = None,
) -> Script[str]:
    """Deploy a stack.

    Args:
        config: The parsed stack file.
        stack: The stack's name. If None, objects get neither a name prefix nor stack labels.
        prune: Remove the stack's services that are no longer in the file.
        resolve_image: Unless this is `always`, a service keeps its current image, even if that was
            changed manually, when the file names the same image as in the last deployment.
        local: The local networks of the node that the client is connected to.
        copies: That node's copies of swarm networks. A network whose copy outlives `stack rm` is
            not created again, so creating its services fails.
        registry: The lookup for image digests. If None, images are not pinned.
    """
    local = {} if local is None else local
    for remark in config.remarks:
        yield StderrWarning(remark.text)
    removal = [_prune_services(stack, config)] if prune and stack is not None else []
    return (
        yield from run_all(
            *removal,
            _create_networks(config, stack, local, copies),
            *(_deploy_secrets_and_configs(config, kind, stack) for kind in KINDS),
            _deploy_services(config, stack, _ImageResolution(resolve_image, registry), local),
        )
    )


def _get_stack_object_ids(items: Sequence[Service | Network], stack: StackName) -> dict[str, str]:
    """Return the IDs of a stack's objects by name, or of all objects if `stack` is None."""
    return {
        item.spec.name: item.id
        for item in items
        if stack is None or label(item.spec.labels, NAMESPACE_LABEL) == stack
    }


def _prune_services(stack: StackName, config: Config) -> Script[str]:
    """Remove the stack's services that are no longer in its file. Failures become warnings."""
    declared = [add_stack_prefix(stack, service.name) for service in config.services]
    lines = []
    for name, id in sorted(_get_stack_object_ids((yield from list_services()), stack).items()):
        if name in declared:
            continue
        lines.append(f"Removing service {name}")
        try:
            yield from send_request(RemoveService(id), Removed)
        except Refusal as refusal:
            yield StderrWarning(f"Failed to remove service {id}: {refusal.error}")
    return "\n".join(lines)


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def _create_networks(
    config: Config, stack: StackName, local: LocalNetworks, copies: NetworkCopiesGetter
) -> Script[str]:
    """Create the networks that the stack's services use, unless they already exist."""
    used = find_used_networks(config, stack)
    if not used:
        return ""
    known = yield from list_networks(copies)
    for network_config in used.values():
        if network_config.external and network_config.name in local:
            raise Refusal(_EXTERNAL_LOCAL.format(network_config.name))
        if network_config.external and is_user_defined(network_config.name):
            try:
                find_by_name_or_id("network", known, network_config.name)
            except NameNotResolved as error:
                if error.ambiguous:
                    raise
                raise Refusal(_EXTERNAL_MISSING.format(network_config.name)) from None
    existing = _get_stack_object_ids((*known, *local.values()), stack)
    specs = [
        build_network_spec(key, network, stack)
        for key, network in used.items()
        if not network.external
    ]
    missing = {spec.name: spec for spec in specs if spec.name not in existing}
    scripts = (
        _run_deploy_step("network", name, _create_network(spec, known, local))
        for name, spec in sorted(missing.items())
    )
    return (yield from run_all(*scripts))


def _create_network(
    spec: NetworkSpec, known: Sequence[Network], local: LocalNetworks
) -> Script[str]:
    """Create a stack's network, which is node-local or swarm-scoped depending on its driver."""
    if spec.driver_name in LOCAL_DRIVERS:
        refuse_single_instance_driver(spec.driver_name)
        return create_local_network(spec, local, known)
    return (yield from create_network(spec, (*known, *local.values())))


def _run_deploy_step(
    kind: str, name: str, script: Script[object], existing: Service | None = None
) -> Script[str]:
    """Run a step that creates an object or updates `existing`, and return its progress message.

    If the step fails, its error is prefixed with "failed to create" or "failed to update" and the
    object's kind and name.
    """
    verb = "create"
    progress_message = f"Creating {kind} {name}"
    if existing is not None:
        verb = "update"
        progress_message = f"Updating {kind} {name} (id: {existing.id})"
    try:
        yield from script
    except Refusal as refusal:
        raise Refusal(
            f"failed to {verb} {kind} {name}: {refusal.error}", progress_message
        ) from None
    return progress_message


def _deploy_secrets_and_configs(
    config: Config, kind: SecretOrConfigKind, stack: StackName
) -> Script[str]:
    """Create the secrets or configs of a stack. All files are read before the first creation."""
    try:
        specs = [
            build_secret_or_config_spec(key, file_object_config, stack)
            for key, file_object_config in get_declared_secrets_or_configs(config, kind).items()
            if not file_object_config.external
        ]
    except compose.StackRefusal as refusal:
        raise Refusal(refusal.message) from None
    return (yield from run_all(*(_deploy_secret_or_config(kind, spec) for spec in specs)))


def _deploy_secret_or_config(kind: SecretOrConfigKind, spec: SecretOrConfigSpec) -> Script[str]:
    """Create a secret or config, or update the labels of the existing object."""
    try:
        existing = find_by_name_or_id(
            kind, (yield from list_secrets_or_configs(kind, spec.name)), spec.name
        )
    except NameNotResolved as error:
        if error.ambiguous:
            raise
        create = send_request(CreateSecretOrConfig(kind, spec), SecretOrConfigResult)
        return (yield from _run_deploy_step(kind, spec.name, create))
    request = UpdateSecretOrConfig(kind, existing.id, existing.meta.version, spec)
    yield from run_with_error_prefix(
        f"{UPDATE_FAILED_TEXT} {kind} {spec.name}: ", send_request(request, SecretOrConfigResult)
    )
    return ""


# ── services ─────────────────────────────────────────────────────────────────────────────────


def _deploy_services(
    config: Config, stack: StackName, resolve: _ImageResolution, local: LocalNetworks
) -> Script[str]:
    """Convert all services, then create or update them."""
    converted: dict[str, ServiceSpec | InvalidEnumValue] = {}
    for service in config.services:
        try:
            spec: ServiceSpec | InvalidEnumValue = yield from _build_service_spec(
                config, service, stack
            )
        except InvalidEnumValue as unknown:
            spec = unknown
        except compose.StackRefusal as refusal:
            raise Refusal(f"service {service.name}: {refusal.message}") from None
        converted[add_stack_prefix(stack, service.name)] = spec
    return (
        yield from run_all(
            *(
                _deploy_service(name, spec, stack, resolve, local)
                for name, spec in converted.items()
            )
        )
    )


def _build_service_spec(
    config: Config, service: ServiceConfig, stack: StackName
) -> Script[ServiceSpec]:
    resolved = []
    for kind in KINDS:
        references = build_secret_or_config_references(config, service, kind, stack)
        lookup = with_secret_or_config_ids(kind, references)
        resolved.append((yield from run_with_error_prefix(f"service {service.name}: ", lookup)))
    return build_service_spec(config, service, stack, *resolved)


def _deploy_service(
    name: str,
    spec: ServiceSpec | InvalidEnumValue,
    stack: StackName,
    resolve: _ImageResolution,
    local: LocalNetworks,
) -> Script[str]:
    """Create a service, or update it if it already exists in the stack."""
    is_attached = isinstance(spec, ServiceSpec) and spec.task.networks
    known = (yield from list_networks()) if is_attached else ()
    namesakes = (yield from send_request(ListServices(names=(name,)), ServiceList)).services
    in_stack = _get_stack_object_ids(namesakes, stack)
    existing = next((service for service in namesakes if service.spec.name in in_stack), None)
    send = _create_or_update_service(spec, existing, resolve, known, local)
    return (yield from _run_deploy_step("service", name, send, existing))


def _create_or_update_service(
    spec: ServiceSpec | InvalidEnumValue,
    existing: Service | None,
    resolve: _ImageResolution,
    swarm_networks: Sequence[Network],
    local_networks: LocalNetworks,
) -> Script[None]:
    """Send the request that creates a service, or that updates the `existing` service."""
    if isinstance(spec, InvalidEnumValue):
        raise Refusal(FROM_DAEMON + spec.message)
    refuse_local_networks((network.target for network in spec.task.networks), local_networks)
    container = spec.task.container
    image = container.image
    registry = None if resolve.mode == "never" else resolve.registry
    is_same = existing is not None and label(existing.spec.labels, IMAGE_LABEL) == image
    if existing is not None and is_same and resolve.mode != "always":
        image = existing.spec.task.container.image
        registry = None
    task = replace(spec.task, container=replace(container, image=image))
    try:
        attached = [
            replace(
                network, target=find_by_name_or_id("network", swarm_networks, network.target).id
            )
            for network in task.networks
        ]
    except NameNotResolved as error:
        raise Refusal(FROM_DAEMON + error.message) from None
    task = replace(task, networks=tuple(attached))
    if existing is None:
        spec, _ = pin_image(replace(spec, task=task), registry)  # docker drops this warning
        yield from send_request(CreateService(spec), ServiceResult)
        return
    task = replace(task, force_update=existing.spec.task.force_update)
    yield from update_spec(existing, replace(spec, task=task), registry=registry)
