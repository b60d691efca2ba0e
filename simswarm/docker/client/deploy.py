"""Deploy a stack: create or update everything that its file declares.

    prune ─> networks ─> secrets ─> configs ─> convert all services ─> create or update them

Docker stops at the first thing that is wrong, and leaves behind what it has created until then.

Source: docker/cli cli/command/stack/swarm/deploy_composefile.go, deploy.go; moby client
service_create.go, daemon/cluster/networks.go (populateNetworkID). Where docker takes things in
random order, they are taken in the order of the file.
Not here: the conversion (`stacks.py`, `stack_services.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NamedTuple

from simswarm.docker.client.local_networks import (
    LOCAL_DRIVERS,
    LocalNetworks,
    create_local_network,
    refuse_local_networks,
    refuse_second_instance,
)
from simswarm.docker.client.new_networks import create_network
from simswarm.docker.client.operations import (
    Copies,
    networks,
    pick,
    secrets_and_configs,
    services,
    update_spec,
    with_secret_or_config_ids,
)
from simswarm.docker.client.pinning import DigestLookup, pinned
from simswarm.docker.client.script import Script, Warn, ask, conversation, prefixed, run_all
from simswarm.docker.compose import model as compose
from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.docker.compose.stack_services import UnknownWord, is_user_defined, service_spec
from simswarm.docker.compose.stacks import (
    IMAGE_LABEL,
    NAMESPACE_LABEL,
    StackName,
    declared_secrets_and_configs,
    network_spec,
    scoped,
    secret_or_config_references,
    secret_or_config_spec,
    used_networks,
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
"""The images for which `stack deploy` asks the registry."""


class _Resolution(NamedTuple):
    """The flag `--resolve-image`, and the registry to ask."""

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
    copies: Copies = tuple,
    registry: DigestLookup | None = None,
) -> Script[str]:
    """Deploy a stack.

    Args:
        config: The content of its file.
        stack: Its name; None: deploy the services under their own names and without labels.
        prune: Remove services of the stack that the file lacks.
        resolve_image: Unless it is `always`, a service keeps its image, also one that was changed
            by hand, if the file names the same one as at the last deploy.
        local: The networks that only the node that is asked has.
        copies: Its copies of the swarm's networks. One that outlives `stack rm` is not created
            again, so the services can't be created.
        registry: Gives the digests to pin; None: nothing is pinned.
    """
    local = {} if local is None else local
    for remark in config.remarks:
        yield Warn(remark.text)
    removal = [_prune(stack, config)] if prune and stack is not None else []
    return (
        yield from run_all(
            *removal,
            _create_networks(config, stack, local, copies),
            *(_deploy_secrets_and_configs(config, kind, stack) for kind in KINDS),
            _deploy_services(config, stack, _Resolution(resolve_image, registry), local),
        )
    )


def _of_stack(items: Sequence[Service | Network], stack: StackName) -> dict[str, str]:
    """Return the ids of a stack's objects by name; without a stack's name, of all objects."""
    return {
        one.spec.name: one.id
        for one in items
        if stack is None or label(one.spec.labels, NAMESPACE_LABEL) == stack
    }


def _prune(stack: StackName, config: Config) -> Script[str]:
    """Remove the services of a stack that its file no longer has; go on after one that fails."""
    kept = [scoped(stack, one.name) for one in config.services]
    said = []
    for name, id in sorted(_of_stack((yield from services()), stack).items()):
        if name in kept:
            continue
        said.append(f"Removing service {name}")
        try:
            yield from ask(RemoveService(id), Removed)
        except Refusal as refusal:
            yield Warn(f"Failed to remove service {id}: {refusal.error}")
    return "\n".join(said)


# ── networks, secrets and configs ────────────────────────────────────────────────────────────


def _create_networks(
    config: Config, stack: StackName, local: LocalNetworks, copies: Copies
) -> Script[str]:
    """Create the networks that services use and that aren't there yet."""
    used = used_networks(config, stack)
    if not used:
        return ""
    known = yield from networks(copies)
    for one in used.values():
        if one.external and one.name in local:
            raise Refusal(_EXTERNAL_LOCAL.format(one.name))
        if one.external and is_user_defined(one.name):
            try:
                pick("network", known, one.name)
            except NameNotResolved as error:
                if error.ambiguous:
                    raise
                raise Refusal(_EXTERNAL_MISSING.format(one.name)) from None
    there = _of_stack((*known, *local.values()), stack)
    wanted = [network_spec(key, one, stack) for key, one in used.items() if not one.external]
    missing = {one.name: one for one in wanted if one.name not in there}
    scripts = (
        _announced(f"Creating network {name}", "network", name, _create_network(spec, known, local))
        for name, spec in sorted(missing.items())
    )
    return (yield from run_all(*scripts))


def _create_network(
    spec: NetworkSpec, known: Sequence[Network], local: LocalNetworks
) -> Script[str]:
    """Create a network. A stack file can't name a scope, so the driver decides it."""
    if spec.driver_name in LOCAL_DRIVERS:
        refuse_second_instance(spec.driver_name)
        return create_local_network(spec, local, known)
    return (yield from create_network(spec, (*known, *local.values())))


def _announced(text: str, kind: str, name: str, script: Script[object]) -> Script[str]:
    """Run a script after printing what it does."""
    try:
        yield from script
    except Refusal as refusal:
        verb = "update" if text.startswith("Updating") else "create"
        raise Refusal(f"failed to {verb} {kind} {name}: {refusal.error}", text) from None
    return text


def _deploy_secrets_and_configs(
    config: Config, kind: SecretOrConfigKind, stack: StackName
) -> Script[str]:
    """Create the secrets or configs of a stack. All files are read before the first creation."""
    try:
        wanted = [
            secret_or_config_spec(key, one, stack)
            for key, one in declared_secrets_and_configs(config, kind).items()
            if not one.external
        ]
    except compose.StackRefusal as refusal:
        raise Refusal(refusal.message) from None
    return (yield from run_all(*(_deploy_secret_or_config(kind, spec) for spec in wanted)))


def _deploy_secret_or_config(kind: SecretOrConfigKind, spec: SecretOrConfigSpec) -> Script[str]:
    """Create a secret or config, or bring the labels of the one there up to date."""
    try:
        found = pick(kind, (yield from secrets_and_configs(kind, spec.name)), spec.name)
    except NameNotResolved as error:
        if error.ambiguous:
            raise
        create = ask(CreateSecretOrConfig(kind, spec), SecretOrConfigResult)
        return (yield from _announced(f"Creating {kind} {spec.name}", kind, spec.name, create))
    request = UpdateSecretOrConfig(kind, found.id, found.meta.version, spec)
    yield from prefixed(
        f"failed to update {kind} {spec.name}: ", ask(request, SecretOrConfigResult)
    )
    return ""


# ── services ─────────────────────────────────────────────────────────────────────────────────


def _deploy_services(
    config: Config, stack: StackName, resolve: _Resolution, local: LocalNetworks
) -> Script[str]:
    """Convert all services, then create or update them."""
    converted: dict[str, ServiceSpec | UnknownWord] = {}
    for one in config.services:
        try:
            spec: ServiceSpec | UnknownWord = yield from _convert(config, one, stack)
        except UnknownWord as unknown:
            spec = unknown
        except compose.StackRefusal as refusal:
            raise Refusal(f"service {one.name}: {refusal.message}") from None
        converted[scoped(stack, one.name)] = spec
    return (
        yield from run_all(
            *(
                _deploy_service(name, spec, stack, resolve, local)
                for name, spec in converted.items()
            )
        )
    )


def _convert(config: Config, service: ServiceConfig, stack: StackName) -> Script[ServiceSpec]:
    found = []
    for kind in KINDS:
        wanted = secret_or_config_references(config, service, kind, stack)
        found.append(
            (
                yield from prefixed(
                    f"service {service.name}: ", with_secret_or_config_ids(kind, wanted)
                )
            )
        )
    return service_spec(config, service, stack, *found)


def _deploy_service(
    name: str,
    spec: ServiceSpec | UnknownWord,
    stack: StackName,
    resolve: _Resolution,
    local: LocalNetworks,
) -> Script[str]:
    """Create a service, or bring the one there up to date."""
    is_attached = isinstance(spec, ServiceSpec) and spec.task.networks
    known = (yield from networks()) if is_attached else ()
    same = (yield from ask(ListServices(names=(name,)), ServiceList)).services
    there = next((one for one in same if one.spec.name in _of_stack(same, stack)), None)
    doing = f"Creating service {name}"
    if there is not None:
        doing = f"Updating service {name} (id: {there.id})"
    send = _send(spec, there, resolve, known, local)
    return (yield from _announced(doing, "service", name, send))


def _send(
    spec: ServiceSpec | UnknownWord,
    there: Service | None,
    resolve: _Resolution,
    known: Sequence[Network],
    local: LocalNetworks,
) -> Script[None]:
    """Create or update a service; `known`: the swarm's networks."""
    if isinstance(spec, UnknownWord):
        raise Refusal(FROM_DAEMON + spec.message)
    refuse_local_networks((network.target for network in spec.task.networks), local)
    container = spec.task.container
    image, registry = container.image, None if resolve.mode == "never" else resolve.registry
    is_same = there is not None and label(there.spec.labels, IMAGE_LABEL) == image
    if there is not None and is_same and resolve.mode != "always":
        image, registry = there.spec.task.container.image, None
    task = replace(spec.task, container=replace(container, image=image))
    try:
        attached = [
            replace(one, target=pick("network", known, one.target).id) for one in task.networks
        ]
    except NameNotResolved as error:
        raise Refusal(FROM_DAEMON + error.message) from None
    task = replace(task, networks=tuple(attached))
    if there is None:
        spec, _ = pinned(replace(spec, task=task), registry)  # docker drops this warning
        yield from ask(CreateService(spec), ServiceResult)
        return
    task = replace(task, force_update=there.spec.task.force_update)
    yield from update_spec(there, replace(spec, task=task), registry=registry)
