"""Change a swarm as docker's client does: scale, update, deploy, drain, label, …

Each operation is a script: look the object up, change the spec that was found, send it back with
the version that was read. Docker command lines, scenario events, notebooks and live runs use them.

Source: docker/cli cli/command/service/{scale,update,rollback,remove,parse,opts}.go, node/update.go,
swarm/{join,leave}.go; moby daemon/cluster/helpers.go (getNode,
getService, getSecret, getConfig), daemon/network.go (FindNetwork), daemon/cluster/swarm.go (Leave,
isLastManager, removingManagerCausesLossOfQuorum).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias, TypeVar

from simswarm.docker.client.pinning import DigestLookup, pinned
from simswarm.docker.client.script import (
    Script,
    Warn,
    ask,
    conversation,
    expect_result,
    prefixed,
    run_all,
)
from simswarm.docker.client.spec_changes import (
    MOUNTS,
    NETWORKS,
    ListChange,
    NodeChange,
    ServiceChange,
    changed_node,
    changed_service,
)
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal
from simswarm.swarm.base.engine import CredentialSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import NetworkReference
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
"""The beginning of the engine's error on workers, and on machines without a swarm."""
Copies: TypeAlias = Callable[[], Sequence[Network]]
"""Returns the copies of the swarm's networks that the node has at this moment."""
T = TypeVar("T", bound=Service | Node | SecretOrConfig | Network | Volume)


def name_of(item: Any) -> str:
    """Return the name of an object; a node's is its host name."""
    return str(item.hostname if isinstance(item, Node) else item.spec.name)


def pick(kind: str, items: Sequence[T], wanted: str) -> T:
    """Find an object by its id, its name, or the beginning of its id.

    Raises:
        NameNotResolved: none, or more than one.
    """
    for found in (
        [one for one in items if one.id == wanted],
        [one for one in items if name_of(one) == wanted],
        [one for one in items if isinstance(one, Node) and one.name == wanted],
        [one for one in items if wanted and one.id.startswith(wanted)],
    ):
        if len(found) == 1:
            return found[0]
        if found:
            basis = "name" if name_of(found[0]) == wanted else "ID prefix"
            why = f" based on {basis}" if kind == "network" else ""
            text = f"{kind} {wanted} is ambiguous ({len(found)} matches found{why})"
            raise NameNotResolved(kind, wanted, text, ambiguous=True)
    raise NameNotResolved(kind, wanted, f"{kind} {wanted} not found")


# ── names to objects ─────────────────────────────────────────────────────────────────────────


def services(*named: str) -> Script[Sequence[Service]]:
    """List all services, or those that a name may mean."""
    return (yield from ask(ListServices(named, named, named), ServiceList)).services


def tasks() -> Script[Sequence[Task]]:
    """List all tasks."""
    return (yield from ask(ListTasks(), TaskList)).tasks


def nodes(*named: str) -> Script[Sequence[Node]]:
    """List all nodes, or those that a name may mean."""
    return (yield from ask(ListNodes(named, named, named), NodeList)).nodes


def networks(copies: Copies = tuple) -> Script[Sequence[Network]]:
    """List all networks of the swarm and the node's `copies`; only managers show the former."""
    result = yield ListNetworks()
    if isinstance(result, CallFailed) and result.message.startswith(NOT_A_MANAGER):
        return copies()
    stored = expect_result(result, NetworkList).networks
    return tuple({one.id: one for one in (*stored, *copies())}.values())


def secrets_and_configs(kind: SecretOrConfigKind, *names: str) -> Script[Sequence[SecretOrConfig]]:
    """List all secrets or configs, or those with these names."""
    return (
        yield from ask(ListSecretsOrConfigs(kind, names), SecretOrConfigList)
    ).secrets_and_configs


def volumes() -> Script[Sequence[Volume]]:
    """List all cluster volumes."""
    return (yield from ask(ListVolumes(), VolumeList)).volumes


def _find_service(name: str) -> Script[Service]:
    return pick("service", (yield from services(name)), name)


def _find_node(name: str) -> Script[Node]:
    return pick("node", (yield from nodes(name)), name)


def _network_ids(names: Sequence[str], copies: Copies) -> Script[Mapping[str, str]]:
    if not names:
        return {}
    known = yield from networks()
    lingering = [one for one in copies() if all(one.spec.name != new.spec.name for new in known)]
    found = {name: pick("network", (*known, *lingering), name) for name in names}
    for network in found.values():
        if network in lingering:  # the client finds the copy, and the swarm doesn't know its id
            raise Refusal(f"{FROM_DAEMON}network {network.id} not found")
    return {name: network.id for name, network in found.items()}


def with_secret_or_config_ids(
    kind: SecretOrConfigKind, wanted: Sequence[Reference]
) -> Script[tuple[Reference, ...]]:
    """Look up the ids of secrets or configs."""
    if not wanted:
        return ()
    names = tuple(dict.fromkeys(one.name for one in wanted))
    ids = {one.spec.name: one.id for one in (yield from secrets_and_configs(kind, *names))}
    for name in names:
        if name not in ids:
            raise Refusal(f"{kind} not found: {name}")
    return tuple(replace(one, id=ids[one.name]) for one in wanted)


def _with_secret_or_config_ids(spec: ServiceSpec, *, of_new: bool = False) -> Script[ServiceSpec]:
    """Look up secrets and configs; `of_new`: only those that have no id yet."""
    container = spec.task.container
    found = []
    for kind in KINDS:
        wanted = container.secrets if kind == "secret" else container.configs
        known = [one for one in wanted if of_new and one.id]
        unknown = [one for one in wanted if one not in known]
        found.append((*known, *(yield from with_secret_or_config_ids(kind, unknown))))
    container = replace(container, secrets=found[0], configs=found[1])
    credentials = container.options.credential_spec
    if credentials is not None and credentials.source == "config" and not credentials.config_name:
        name = credentials.location
        (config,) = yield from with_secret_or_config_ids("config", (Reference("", name),))
        credentials = CredentialSpec("config", config.id, name)
        container = replace(
            container, options=replace(container.options, credential_spec=credentials)
        )
    return replace(spec, task=replace(spec.task, container=container))


def _with_network_ids(spec: ServiceSpec, copies: Copies) -> Script[ServiceSpec]:
    """Replace names of networks by ids, in order of the ids, as docker sends them."""
    attached = spec.task.networks
    ids = yield from _network_ids([one.target for one in attached], copies)
    found = sorted([replace(one, target=ids[one.target]) for one in attached], key=_target)
    return replace(spec, task=replace(spec.task, networks=tuple(found)))


def _target(reference: NetworkReference) -> str:
    return reference.target


# ── services ─────────────────────────────────────────────────────────────────────────────────


def update_spec(
    service: Service,
    spec: ServiceSpec,
    *,
    rollback: bool = False,
    registry: DigestLookup | None = None,
) -> Script[None]:
    """Replace a service's spec; with a registry, pin its image."""
    spec, warning = pinned(spec, registry)
    request = UpdateService(service.id, service.meta.version, spec, rollback, check_networks=True)
    yield from ask(request, ServiceResult)
    if warning:
        yield Warn(warning)


@conversation
def create(
    spec: ServiceSpec, copies: Copies = tuple, registry: DigestLookup | None = None
) -> Script[str]:
    """Create a service; with a registry, pin its image."""
    spec = yield from _with_network_ids(spec, copies)
    spec, warning = pinned((yield from _with_secret_or_config_ids(spec)), registry)
    created = yield from ask(CreateService(spec, name_it=True), ServiceResult)
    if warning:
        yield Warn(warning)
    return created.service.id


@conversation
def scale(services: Sequence[tuple[str, int | str]]) -> Script[str]:
    """Change numbers of replicas, service after service; go on after one that fails.

    A text in place of a number is docker's refusal of it.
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
        return f"{name} scaled to {replicas}"

    scripts = [prefixed(f"{name}: ", script(name, replicas)) for name, replicas in services]
    return run_all(*scripts, keep_going=True)


@conversation
def update(
    name: str, change: ServiceChange, copies: Copies = tuple, registry: DigestLookup | None = None
) -> Script[str]:
    """Change a service. With a registry, pin its image if the change names one."""
    service = yield from _find_service(name)
    attached = change.lists.get(NETWORKS, ListChange())
    ids = yield from _network_ids((*attached.rm, *(one.target for one in attached.add)), copies)
    # docker sorts the mounts in every update, which replaces the tasks if their order changes
    change = replace(change, lists={MOUNTS: ListChange(), **change.lists})
    spec = changed_service(service.spec, change, ids)
    spec = yield from _with_secret_or_config_ids(spec, of_new=True)
    names_image = "task.container.image" in change.settings
    yield from update_spec(service, spec, registry=registry if names_image else None)
    return name


@conversation
def rollback(services: Sequence[str]) -> Script[str]:
    """Go back to services' previous specs."""

    def script(name: str) -> Script[str]:
        service = yield from _find_service(name)
        yield from update_spec(service, service.spec, rollback=True)
        return name

    return run_all(*map(script, services))


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


@conversation
def change_nodes(names: Sequence[str], change: NodeChange) -> Script[str]:
    """Change the specs of nodes; go on after one that fails."""

    def script(name: str) -> Script[str]:
        node = yield from _find_node(name)
        spec = changed_node(node.spec, change)
        yield from ask(UpdateNode(node.id, node.meta.version, spec), NodeResult)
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
        yield from ask(UpdateNode(node.id, node.meta.version, spec), NodeResult)
        if role is NodeRole.MANAGER:
            return f"Node {name} promoted to a manager in the swarm."
        return f"Manager {name} demoted in the swarm."

    return run_all(*map(script, nodes))


# ── removal ──────────────────────────────────────────────────────────────────────────────────

Removal: TypeAlias = tuple[Callable[..., Script[Sequence[Any]]], Callable[[str, bool], Request]]
REMOVALS: Mapping[str, Removal] = {
    "service": (services, lambda id, force: RemoveService(id)),
    "node": (nodes, RemoveNode),
    "network": (lambda *named: networks(), lambda id, force: RemoveNetwork(id)),
    "secret": (
        lambda *named: secrets_and_configs("secret"),
        lambda id, force: RemoveSecretOrConfig("secret", id),
    ),
    "config": (
        lambda *named: secrets_and_configs("config"),
        lambda id, force: RemoveSecretOrConfig("config", id),
    ),
    "volume": (lambda *named: volumes(), RemoveVolume),
}
"""By kind: the function that lists all objects, or those that a name may mean, and the request that
removes one."""


@conversation
def remove(kind: str, names: Sequence[str], *, force: bool = False) -> Script[str]:
    """Remove objects of one kind; go on after one that fails."""
    find, request = REMOVALS[kind]

    def script(name: str) -> Script[str]:
        known = yield from find(name)
        try:
            found = pick(kind, known, name)
        except NameNotResolved as error:
            if kind == "volume" and force and not error.ambiguous:
                return name
            raise
        yield from ask(request(found.id, force), Removed)
        return name

    return run_all(*map(script, names), keep_going=True)


# ── machines ─────────────────────────────────────────────────────────────────────────────────

_MANAGER_LEAVES = "You are attempting to leave the swarm on a node that is participating"
_LAST = (
    "Removing the last manager erases all current state of the swarm. "
    "Use `--force` to ignore this message. "
)
_ADVICE = (
    "The only way to restore a swarm that has lost consensus is to reinitialize it with "
    "`--force-new-cluster`. Use `--force` to suppress this message."
)


@conversation
def join(
    managers: Sequence[str], token: str, availability: Availability = Availability.ACTIVE
) -> Script[str]:
    """Make the machine that is asked join the swarm of these managers."""
    joined = yield from ask(JoinSwarm(tuple(managers), token, availability), Info)
    return f"This node joined a swarm as a {'manager' if joined.controls else 'worker'}."


@conversation
def leave(*, force: bool) -> Script[str]:
    """Make the machine that is asked leave its swarm.

    A manager refuses; the message then says what would become of the swarm without it.
    """
    result = yield LeaveSwarm(force)
    if not isinstance(result, CallFailed) or not result.message.startswith(_MANAGER_LEAVES):
        expect_result(result, Left)
        return "Node left the swarm."
    managers = yield ListNodes()
    # without an answer nobody can say how many managers there are
    outlook = (
        "" if isinstance(managers, CallFailed) else _outlook(expect_result(managers, NodeList))
    )
    advice = "" if outlook == _LAST else _ADVICE
    raise Refusal(f"{FROM_DAEMON}{result.message}{outlook}{advice}")


def _outlook(nodes: NodeList) -> str:
    """Say what would become of the swarm without one of its managers."""
    reachable = sum(manager.reachable for manager in nodes.managers)
    unreachable = len(nodes.managers) - reachable
    if reachable - 2 > unreachable:
        return ""
    if (reachable, unreachable) == (1, 0):
        return _LAST
    return (
        f"Removing this node leaves {reachable - 1} managers out of {reachable + unreachable}. "
        "Without a Raft quorum your swarm will be inaccessible. "
    )
