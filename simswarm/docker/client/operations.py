"""Implements swarm operations as the Docker CLI performs them: scale, update, drain, label, etc.

Each operation is a script that does a read-modify-write: it looks the object up, changes its spec,
and sends the spec back with the version that it read. The operations are used by Docker command
lines, scenario events, notebooks and live runs.

Source: docker/cli cli/command/service/{scale,update,rollback,remove,parse,opts}.go, node/update.go,
swarm/{join,leave}.go; moby daemon/cluster/helpers.go (getNode,
getService, getSecret, getConfig), daemon/network.go (FindNetwork), daemon/cluster/swarm.go (Leave,
isLastManager, removingManagerCausesLossOfQuorum).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias, TypeVar

from simswarm.docker.client.pinning import DigestLookup, pin_image
from simswarm.docker.client.script import (
    Script,
    conversation,
    expect_result,
    run_all,
    run_with_error_prefix,
    send_request,
)
from simswarm.docker.client.spec_changes import (
    GENERIC,
    MOUNTS,
    NETWORKS,
    ListChange,
    NodeChange,
    ServiceChange,
    apply_node_change,
    apply_service_change,
)
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal
from simswarm.swarm.base.engine import CredentialSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Network, Node, SecretOrConfig, Service, Task, Volume
from simswarm.swarm.model.secrets_configs import KINDS, Reference, SecretOrConfigKind
from simswarm.swarm.model.specs import (
    Availability,
    NodeRole,
    Replicated,
    ReplicatedJob,
    ServiceMode,
    ServiceSpec,
)
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateService,
    Info,
    JoinSwarm,
    LeaveSwarm,
    Left,
    ListNetworks,
    ListNodes,
    ListSecretsOrConfigs,
    ListServices,
    ListTasks,
    ListVolumes,
    NetworkList,
    NodeList,
    NodeResult,
    Removed,
    RemoveNetwork,
    RemoveNode,
    RemoveSecretOrConfig,
    RemoveService,
    RemoveVolume,
    Request,
    SecretOrConfigList,
    ServiceList,
    ServiceResult,
    TaskList,
    UpdateNode,
    UpdateService,
    VolumeList,
)

NOT_A_MANAGER = "This node is not a swarm manager."
"""The prefix of the engine's error on workers and on machines that are not in a swarm."""
NetworkCopiesGetter: TypeAlias = Callable[[], Sequence[Network]]
"""A function that returns the node's current local copies of swarm networks."""
T = TypeVar("T", bound=Service | Node | SecretOrConfig | Network | Volume)
SCALED_TEXT = "{} scaled to {}"


def get_object_name(item: Any) -> str:
    """Return an object's name, or the hostname if the object is a node."""
    return str(item.hostname if isinstance(item, Node) else item.spec.name)


def find_by_name_or_id(kind: str, items: Sequence[T], name_or_id: str) -> T:
    """Find an object by its ID, name or ID prefix, in that order of precedence.

    Raises:
        NameNotResolved: No object matches, or several do.
    """
    for matches in (
        [item for item in items if item.id == name_or_id],
        [item for item in items if get_object_name(item) == name_or_id],
        [item for item in items if isinstance(item, Node) and item.name == name_or_id],
        [item for item in items if name_or_id and item.id.startswith(name_or_id)],
    ):
        if len(matches) == 1:
            return matches[0]
        if matches:
            basis = "name" if get_object_name(matches[0]) == name_or_id else "ID prefix"
            suffix = f" based on {basis}" if kind == "network" else ""
            text = f"{kind} {name_or_id} is ambiguous ({len(matches)} matches found{suffix})"
            raise NameNotResolved(kind, name_or_id, text, ambiguous=True)
    raise NameNotResolved(kind, name_or_id, f"{kind} {name_or_id} not found")


# ── names to objects ─────────────────────────────────────────────────────────────────────────


def list_services(*named: str) -> Script[Sequence[Service]]:
    """List all services, or only those that may match the given names or IDs."""
    return (yield from send_request(ListServices(named, named, named), ServiceList)).services


def list_tasks() -> Script[Sequence[Task]]:
    """List all tasks."""
    return (yield from send_request(ListTasks(), TaskList)).tasks


def list_nodes(*named: str) -> Script[Sequence[Node]]:
    """List all nodes, or only those that may match the given names or IDs."""
    return (yield from send_request(ListNodes(named, named, named), NodeList)).nodes


def list_networks(copies: NetworkCopiesGetter = tuple) -> Script[Sequence[Network]]:
    """List the swarm's networks, together with the node's local copies of swarm networks.

    A worker cannot list the swarm's networks, so only its local copies are returned.
    """
    result = yield ListNetworks()
    if isinstance(result, CallFailed) and result.message.startswith(NOT_A_MANAGER):
        return copies()
    stored = expect_result(result, NetworkList).networks
    return tuple({network.id: network for network in (*stored, *copies())}.values())


def list_secrets_or_configs(
    kind: SecretOrConfigKind, *names: str
) -> Script[Sequence[SecretOrConfig]]:
    """List the swarm's secrets or configs, optionally filtered by name."""
    return (
        yield from send_request(ListSecretsOrConfigs(kind, names), SecretOrConfigList)
    ).secrets_and_configs


def list_volumes() -> Script[Sequence[Volume]]:
    """List all cluster volumes."""
    return (yield from send_request(ListVolumes(), VolumeList)).volumes


def _find_service(name: str) -> Script[Service]:
    return find_by_name_or_id("service", (yield from list_services(name)), name)


def _find_node(name: str) -> Script[Node]:
    return find_by_name_or_id("node", (yield from list_nodes(name)), name)


def _resolve_network_ids(
    names: Sequence[str], copies: NetworkCopiesGetter
) -> Script[Mapping[str, str]]:
    if not names:
        return {}
    known = yield from list_networks()
    lingering = [copy for copy in copies() if all(copy.spec.name != new.spec.name for new in known)]
    by_name = {name: find_by_name_or_id("network", (*known, *lingering), name) for name in names}
    for network in by_name.values():
        if network in lingering:  # a stale local copy, whose ID is no longer in the store
            raise Refusal(f"{FROM_DAEMON}network {network.id} not found")
    return {name: network.id for name, network in by_name.items()}


def with_secret_or_config_ids(
    kind: SecretOrConfigKind, references: Sequence[Reference]
) -> Script[tuple[Reference, ...]]:
    """Return secret or config references with their IDs filled in. Refuse unknown names."""
    if not references:
        return ()
    names = tuple(dict.fromkeys(reference.name for reference in references))
    ids = {item.spec.name: item.id for item in (yield from list_secrets_or_configs(kind, *names))}
    for name in names:
        if name not in ids:
            raise Refusal(f"{kind} not found: {name}")
    return tuple(replace(reference, id=ids[reference.name]) for reference in references)


def _with_secret_or_config_ids(spec: ServiceSpec, *, only_new: bool = False) -> Script[ServiceSpec]:
    """Return a service spec with the IDs of its secrets and configs filled in.

    If `only_new` is true, references that already have an ID are left unchanged.
    """
    container = spec.task.container
    resolved = []
    for kind in KINDS:
        references = container.secrets if kind == "secret" else container.configs
        known = [reference for reference in references if only_new and reference.id]
        unknown = [reference for reference in references if reference not in known]
        resolved.append((*known, *(yield from with_secret_or_config_ids(kind, unknown))))
    container = replace(container, secrets=resolved[0], configs=resolved[1])
    credentials = container.options.credential_spec
    if credentials is not None and credentials.source == "config" and not credentials.config_name:
        name = credentials.location
        (config,) = yield from with_secret_or_config_ids("config", (Reference("", name),))
        credentials = CredentialSpec("config", config.id, name)
        container = replace(
            container, options=replace(container.options, credential_spec=credentials)
        )
    return replace(spec, task=replace(spec.task, container=container))


def _with_network_ids(spec: ServiceSpec, copies: NetworkCopiesGetter) -> Script[ServiceSpec]:
    """Return a service spec with network names replaced by IDs, in sorted order."""
    attached = spec.task.networks
    ids = yield from _resolve_network_ids([reference.target for reference in attached], copies)
    resolved = sorted(
        [replace(reference, target=ids[reference.target]) for reference in attached],
        key=lambda reference: reference.target,
    )
    return replace(spec, task=replace(spec.task, networks=tuple(resolved)))


# ── services ─────────────────────────────────────────────────────────────────────────────────


def update_spec(
    service: Service,
    spec: ServiceSpec,
    *,
    rollback: bool = False,
    registry: DigestLookup | None = None,
) -> Script[None]:
    """Replace a service's spec. If `registry` is given, pin the image to its current digest."""
    spec, warning = pin_image(spec, registry)
    request = UpdateService(service.id, service.meta.version, spec, rollback, check_networks=True)
    yield from send_request(request, ServiceResult)
    if warning:
        yield warning


@conversation
def create_service(
    spec: ServiceSpec, copies: NetworkCopiesGetter = tuple, registry: DigestLookup | None = None
) -> Script[str]:
    """Create a service. If `registry` is given, pin the image to its current digest."""
    spec = yield from _with_network_ids(spec, copies)
    spec, warning = pin_image((yield from _with_secret_or_config_ids(spec)), registry)
    created = yield from send_request(CreateService(spec, generate_name=True), ServiceResult)
    if warning:
        yield warning
    return created.service.id


@conversation
def scale_services(services: Sequence[tuple[str, int | str]]) -> Script[str]:
    """Set the replica counts of services one by one, continuing after a failure.

    A string in place of a count is Docker's error message for an invalid count.
    """

    def script(name: str, replicas: int | str) -> Script[str]:
        if isinstance(replicas, str):
            raise Refusal(replicas)
        service = yield from _find_service(name)
        match service.spec.mode:
            case Replicated():
                mode: ServiceMode = Replicated(replicas)
            case ReplicatedJob(max_concurrent=concurrent):
                mode = ReplicatedJob(concurrent, replicas)
            case _:
                raise Refusal("scale can only be used with replicated or replicated-job mode")
        yield from update_spec(service, replace(service.spec, mode=mode))
        return SCALED_TEXT.format(name, replicas)

    scripts = [
        run_with_error_prefix(f"{name}: ", script(name, replicas)) for name, replicas in services
    ]
    return run_all(*scripts, keep_going=True)


@conversation
def update_service(
    name: str,
    change: ServiceChange,
    copies: NetworkCopiesGetter = tuple,
    registry: DigestLookup | None = None,
) -> Script[str]:
    """Update a service. If the change sets the image and a registry is given, pin the image."""
    service = yield from _find_service(name)
    # docker edits these lists, and reports their errors, before it looks up networks
    early = {path: change.lists[path] for path in (GENERIC, MOUNTS) if path in change.lists}
    apply_service_change(service.spec, ServiceChange(lists=early))
    attached = change.lists.get(NETWORKS, ListChange())
    ids = yield from _resolve_network_ids(
        (*attached.rm, *(network.target for network in attached.add)), copies
    )
    # docker sorts the mounts in every update, which replaces the tasks if their order changes
    change = replace(change, lists={MOUNTS: ListChange(), **change.lists})
    spec = apply_service_change(service.spec, change, ids)
    spec = yield from _with_secret_or_config_ids(spec, only_new=True)
    names_image = "task.container.image" in change.settings
    yield from update_spec(service, spec, registry=registry if names_image else None)
    return name


@conversation
def roll_back_services(services: Sequence[str]) -> Script[str]:
    """Roll services back to their previous specs, stopping at the first failure."""

    def script(name: str) -> Script[str]:
        service = yield from _find_service(name)
        yield from update_spec(service, service.spec, rollback=True)
        return name

    return run_all(*map(script, services))


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


@conversation
def change_nodes(names: Sequence[str], change: NodeChange) -> Script[str]:
    """Update the specs of nodes, continuing with the next node after a failure."""

    def script(name: str) -> Script[str]:
        node = yield from _find_node(name)
        spec = apply_node_change(node.spec, change)
        yield from send_request(UpdateNode(node.id, node.meta.version, spec), NodeResult)
        return name

    return run_all(*map(script, names), keep_going=True)


@conversation
def change_role(nodes: Sequence[str], role: NodeRole) -> Script[str]:
    """Promote or demote nodes; stop at the first one that fails, as docker does."""

    def script(name: str) -> Script[str]:
        node = yield from _find_node(name)
        if node.spec.role is role:
            return f"Node {node.id} is already a {role.name.lower()}."
        spec = replace(node.spec, role=role)
        yield from send_request(UpdateNode(node.id, node.meta.version, spec), NodeResult)
        if role is NodeRole.MANAGER:
            return f"Node {name} promoted to a manager in the swarm."
        return f"Manager {name} demoted in the swarm."

    return run_all(*map(script, nodes))


# ── removal ──────────────────────────────────────────────────────────────────────────────────

Removal: TypeAlias = tuple[Callable[..., Script[Sequence[Any]]], Callable[[str, bool], Request]]
REMOVALS: Mapping[str, Removal] = {
    "service": (list_services, lambda id, force: RemoveService(id)),
    "node": (list_nodes, RemoveNode),
    "network": (lambda *named: list_networks(), lambda id, force: RemoveNetwork(id)),
    "secret": (
        lambda *named: list_secrets_or_configs("secret"),
        lambda id, force: RemoveSecretOrConfig("secret", id),
    ),
    "config": (
        lambda *named: list_secrets_or_configs("config"),
        lambda id, force: RemoveSecretOrConfig("config", id),
    ),
    "volume": (lambda *named: list_volumes(), RemoveVolume),
}
"""For each object type: a script that lists candidate objects, and a factory for the request."""


@conversation
def remove_objects(kind: str, names: Sequence[str], *, force: bool = False) -> Script[str]:
    """Remove objects of one type, continuing with the next object after a failure."""
    find, request = REMOVALS[kind]

    def script(name: str) -> Script[str]:
        known = yield from find(name)
        try:
            item = find_by_name_or_id(kind, known, name)
        except NameNotResolved as error:
            if kind == "volume" and force and not error.ambiguous:
                return name
            raise
        yield from send_request(request(item.id, force), Removed)
        return name

    return run_all(*map(script, names), keep_going=True)


# ── machines ─────────────────────────────────────────────────────────────────────────────────

_MANAGER_LEAVES = "You are attempting to leave the swarm on a node that is participating"
_LAST_MANAGER_WARNING = (
    "Removing the last manager erases all current state of the swarm. "
    "Use `--force` to ignore this message. "
)
_ADVICE = (
    "The only way to restore a swarm that has lost consensus is to reinitialize it with "
    "`--force-new-cluster`. Use `--force` to suppress this message."
)


@conversation
def join_swarm(
    managers: Sequence[str], token: str, availability: Availability = Availability.ACTIVE
) -> Script[str]:
    """Make the connected node join a swarm through the given manager addresses."""
    joined = yield from send_request(JoinSwarm(tuple(managers), token, availability), Info)
    return f"This node joined a swarm as a {'manager' if joined.controls else 'worker'}."


@conversation
def leave_swarm(*, force: bool) -> Script[str]:
    """Make the connected node leave its swarm.

    A manager refuses unless `force` is set; the error then describes the effect on the quorum.
    """
    result = yield LeaveSwarm(force)
    if not isinstance(result, CallFailed) or not result.message.startswith(_MANAGER_LEAVES):
        expect_result(result, Left)
        return "Node left the swarm."
    managers = yield ListNodes()
    # if the nodes can't be listed, the number of managers is unknown
    advice = (
        _ADVICE
        if isinstance(managers, CallFailed)
        else _advise_on_leaving(expect_result(managers, NodeList))
    )
    raise Refusal(f"{FROM_DAEMON}{result.message}{advice}")


def _advise_on_leaving(nodes: NodeList) -> str:
    """Return Docker's advice to a leaving manager, with a warning if the quorum is at risk."""
    reachable = sum(manager.reachable for manager in nodes.managers)
    unreachable = len(nodes.managers) - reachable
    if reachable - 2 > unreachable:
        return _ADVICE
    if (reachable, unreachable) == (1, 0):
        return _LAST_MANAGER_WARNING
    return (
        f"Removing this node leaves {reachable - 1} managers out of {reachable + unreachable}. "
        f"Without a Raft quorum your swarm will be inaccessible. {_ADVICE}"
    )
