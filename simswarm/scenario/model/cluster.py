"""Models for the `cluster` section: the swarm's nodes, zones, network and settings.

Nodes are named `m1…` (managers) and `w1…` (workers), unless `names` lists the machines of a swarm
that is not formed yet. Zones are assigned round-robin, separately for managers and workers, and
become the label `zone`. As in Swarm, managers run tasks unless drained.
"""

import re
from collections.abc import Callable, Mapping
from ipaddress import IPv4Network
from typing import Annotated, Any, ClassVar, Literal, Self, TypeAlias

from pydantic import (
    AfterValidator,
    Field,
    SerializerFunctionWrapHandler,
    model_serializer,
    model_validator,
)

from simswarm.docker.compose.client import ClientChoice
from simswarm.files.problems import did_you_mean
from simswarm.scenario.grammar.durations import Fixed, SignedSpan, Span, Spread
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    ManyOrNone,
    ShorthandModel,
    describe_value,
    get_source_text,
    invalid,
)
from simswarm.scenario.grammar.quantities import (
    AnyText,
    Bandwidth,
    Count,
    Drift,
    Flag,
    Positive,
    Share,
    Switch,
    Text,
)
from simswarm.scenario.model.machines import (
    DEFAULT_BOOT,
    DEFAULT_CPUS,
    DEFAULT_MEMORY,
    Folder,
    Hostname,
    MachineNames,
    NodeDefaults,
    Platform,
    PlatformField,
)
from simswarm.scenario.model.topology import Topology
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration, format_duration
from simswarm.swarm.base.trace.nodes import VolumeOperation
from simswarm.swarm.base.values import Labels, Value, labels
from simswarm.swarm.manager.controlapi.secrets_configs import validate_secret_or_config
from simswarm.swarm.manager.controlapi.validation import validate_name
from simswarm.swarm.model import defaults
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.secrets_configs import SECRET_PROVIDER, SecretOrConfigSpec
from simswarm.swarm.model.specs import Availability, GenericResource, NodeRole, Resources
from simswarm.swarm.model.strategies import BUILT_IN, SPREAD, Strategy
from simswarm.swarm.model.versions import DEFAULT_ENGINE, get_version_rules, release, version
from simswarm.swarm.pki.certificates import MIN_NODE_LIFETIME, NODE_LIFETIME
from simswarm.worlds.sim.network.topology import PhysicalNetwork

Profile: TypeAlias = Literal["perfect", "lan", "wan", "flaky"]


class Link(FrozenModel):
    """The characteristics of a network link; omitted settings are unchanged."""

    latency: Spread | None = None
    """The one-way latency."""
    jitter: Span | None = None
    """The maximum random delay added to each message's latency."""
    loss: Share | None = None
    duplicate: Share | None = None
    reorder: Share | None = None
    bandwidth: Bandwidth | None = None


class Network(ShorthandModel, Link):
    """The network between nodes: a predefined profile, with optional overrides."""

    short: ClassVar[str] = "profile"
    profile: Profile = "lan"


class Clock(FrozenModel):
    """The initial skew and drift of a node's clock."""

    skew: SignedSpan = 0
    """The offset of the wall clock; positive if the clock is ahead."""
    drift: Drift = 0
    """The drift of the monotonic clock, which timers use."""


MAX_GENERIC_COUNT = 2**31 - 1


def _parse_generic_resource_amount(value: object) -> int | tuple[str, ...]:
    if isinstance(value, int) and not isinstance(value, bool) and 0 <= value <= MAX_GENERIC_COUNT:
        return value
    if isinstance(value, list | tuple) and value and all(isinstance(item, str) for item in value):
        return tuple(value)
    raise invalid("E103", "a generic resource is a count, or a list of device names")


Amount = Annotated[
    int | tuple[str, ...],
    CustomSyntax(_parse_generic_resource_amount, None, {"type": ["integer", "array"]}),
]
"""The amount of a generic resource: a count, or a list of device names."""


class NodeSettings(NodeDefaults):
    """The settings of one node. They take precedence over `cluster.node`."""

    labels: Mapping[str, AnyText] = Field(default_factory=dict)
    zone: Text | None = None
    hostname: Hostname | None = None
    """The host name that Docker sees. The scenario and its results still use names like `w1`."""
    platform: PlatformField | None = None
    engine_labels: Mapping[str, AnyText] = Field(default_factory=dict)
    folders: ManyOrNone[Folder] | None = None
    """The directories that exist on the node, and that bind mounts can use as their source. By
    default, any path is allowed except in directories that other nodes list.
    """
    generic: Mapping[str, Amount] = Field(default_factory=dict)
    """Generic resources, such as GPUs, by kind."""
    clock: Clock = Clock()
    service_time: Span = 0
    """The time that the node takes to process each input; 0 means no delay."""
    availability: Literal["active", "pause", "drain"] | None = None
    """The node's availability before the first stack is deployed. Default: `active`."""


_PLAIN_NODE = NodeSettings()


class VolumePlugin(FrozenModel):
    """The behaviour of a plugin for cluster volumes (CSI)."""

    time: Spread = Fixed(SECOND)
    """The duration of each plugin operation."""
    fails: ManyOrNone[VolumeOperation] = ()
    """The plugin operations that fail."""


class SecretDriver(FrozenModel):
    """The behaviour of a plugin that provides secrets."""

    time: Spread = Fixed(100 * MILLISECOND)
    """The time needed to fetch each secret."""
    missing: ManyOrNone[Text] = ()
    """The secrets that the plugin can't provide."""
    reusable: Flag = True
    """If true, tasks share a secret's payload; if false, each task gets its own."""


class RaftTuning(FrozenModel):
    """Raft's settings, under Swarm's names. `tick` is the duration of one Raft tick."""

    tick: Annotated[Span, Field(ge=1_000_000)] = defaults.RAFT_TICK
    election_tick: Positive = defaults.ELECTION_TICKS
    heartbeat_tick: Positive = defaults.HEARTBEAT_TICKS
    check_quorum: Flag = True
    pre_vote: Flag = False
    snapshot_interval: Positive = defaults.SNAPSHOT_INTERVAL
    log_entries_for_slow_followers: Count = defaults.LOG_ENTRIES_FOR_SLOW_FOLLOWERS

    @model_validator(mode="after")
    def _check_election_tick_exceeds_heartbeat(self) -> Self:
        if self.election_tick <= self.heartbeat_tick:
            message = "election_tick must be larger than heartbeat_tick"
            given = self.model_fields_set
            key = "election_tick" if "election_tick" in given else "heartbeat_tick"
            raise invalid("E105", message, "Swarm has 10 and 1", key=key)
        return self

    @model_validator(mode="after")
    def _limit_election_timeout(self) -> Self:
        # Up to one election timeout is simulated before t = 0, whatever `until` says.
        if (timeout := self.election_tick * self.tick) > HOUR:
            message = (
                f"expected an election timeout of at most 1h, found {format_duration(timeout)}"
            )
            key = "election_tick" if "election_tick" in self.model_fields_set else "tick"
            raise invalid("E105", message, "lower tick or election_tick", key=key)
        return self


class LongTimers(FrozenModel):
    """Settings that shorten timers of hours or more, so that they expire within a run."""

    speedup: Annotated[Positive, Field(le=10_000)] = 1
    """The factor that shortens the delays for certificate renewal, gossip key rotation (12 h) and
    orphaning the tasks of a down node (24 h). Certificate lifetimes are not affected.
    """
    cert_expiry: Annotated[Span, Field(ge=MIN_NODE_LIFETIME)] = NODE_LIFETIME
    """The lifetime of the nodes' certificates."""


class Machine(Value, frozen=True):
    """The resolved configuration of one node."""

    name: str
    role: NodeRole
    zone: str | None
    labels: Labels
    """The node's labels, including `zone` if the cluster has zones."""
    description: NodeDescription
    """The node's host name, platform, resources and engine."""
    skew: int
    drift_ppm: int
    service_time: int


MANY_NODES = 200
"""The node count above which subnets default to /16: each node needs an address on the ingress
network, and a /24 has only 253.
"""


def _parse_address_pool(value: object) -> str:
    try:
        return str(IPv4Network(get_source_text(value)))
    except ValueError:
        raise invalid(
            "E110", f"{describe_value(value)} is not a valid subnet", "such as 10.0.0.0/8"
        ) from None


AddressPool = Annotated[str, CustomSyntax(_parse_address_pool, None, {"type": "string"})]


def _parse_volumes(value: object) -> Mapping[str, tuple[str, ...]]:
    if isinstance(value, str):
        value = [value]
    if isinstance(value, list | tuple) and all(isinstance(item, str) for item in value):
        return dict.fromkeys(value, ())
    if not isinstance(value, Mapping):
        hint = "write [data], or {data: w1} if the volume's data is on node w1"
        raise invalid("E103", f"expected names of volumes, found {describe_value(value)}", hint)
    volumes: dict[str, tuple[str, ...]] = {}
    for name, nodes in value.items():
        if nodes is None:
            nodes = []
        listed = nodes if isinstance(nodes, list | tuple) else [nodes]
        if not all(isinstance(item, str) for item in listed):
            raise invalid("E103", f"expected the node of the volume '{name}'", f"{{{name}: w1}}")
        volumes[name] = tuple(listed)
    return volumes


ExistingVolumes = Annotated[
    Mapping[str, tuple[str, ...]],
    CustomSyntax(
        _parse_volumes, None, {"type": ["array", "object", "string"], "examples": [{"data": "w1"}]}
    ),
]


def _validate_network_name(value: str) -> str:
    return _validate_name(value, lambda: validate_name(value))


def _validate_secret_name(value: str) -> str:
    spec = SecretOrConfigSpec(value, b"any")
    return _validate_name(value, lambda: validate_secret_or_config("secret", spec))


def _validate_name(name: str, check: Callable[[], None]) -> str:
    try:
        check()
    except InvalidSpec as error:
        raise invalid(
            "E110", f"the swarm refuses {describe_value(name)}: {error.message}"
        ) from None
    return name


NetworkName = Annotated[Text, AfterValidator(_validate_network_name)]
SecretOrConfigName = Annotated[Text, AfterValidator(_validate_secret_name)]


class ExistingResources(FrozenModel):
    """The resources that already exist before the first stack is deployed."""

    networks: ManyOrNone[NetworkName] = ()
    """Attachable overlay networks."""
    secrets: ManyOrNone[SecretOrConfigName] = ()
    configs: ManyOrNone[SecretOrConfigName] = ()
    volumes: ExistingVolumes = Field(default_factory=dict)
    """Volumes of the local driver: names, or `{NAME: node}` with the nodes that have the data."""


def get_client_and_engine_versions(cluster: object) -> ClientChoice:
    """Return the Docker client and engine versions set in a `Cluster`, or in its raw data."""
    if isinstance(cluster, Cluster):
        cluster = {key: getattr(cluster, key) for key in cluster.model_fields_set}
    settings = cluster if isinstance(cluster, Mapping) else {}
    texts = (get_source_text(settings.get(key, "")) for key in ("client", "engine"))
    return ClientChoice(*(text if version(text) else None for text in texts))


def _parse_client_version(value: object) -> str:
    if version(get_source_text(value)) is None:
        raise invalid(
            "E110", f"{describe_value(value)} is not a Docker version", "such as 20.10 or 28"
        )
    return get_source_text(value)


ClientField = Annotated[
    str, CustomSyntax(_parse_client_version, None, {"type": ["string", "number"]})
]


def _parse_strategy(value: object) -> Strategy:
    """Parse a built-in strategy's name, `{function: NAME}`, or a function. Never import code."""
    match value:
        case str() if value in BUILT_IN:
            return Strategy(value)
        case {"function": str(name), **others} if name and name.isprintable() and not others:
            return Strategy(name, is_custom=True)
        case _ if callable(value):
            return Strategy.from_function(value)
    hint = did_you_mean(str(value), BUILT_IN) or (
        f"use one of {', '.join(BUILT_IN)}, or pass a function: --strategy FILE:FUNCTION"
    )
    raise invalid("E103", f"{describe_value(value)} is not a placement strategy", hint)


StrategyField = Annotated[
    Strategy,
    CustomSyntax(
        _parse_strategy,
        lambda strategy: {"function": strategy.name} if strategy.is_custom else strategy.name,
        {"anyOf": [{"enum": list(BUILT_IN)}, {"type": "object", "required": ["function"]}]},
    ),
]


class Cluster(FrozenModel):
    """The configuration of the swarm at the start of the run."""

    managers: Annotated[Count, Field(ge=1, le=99)] = 3
    workers: Annotated[Count, Field(le=100_000)] = 3
    names: MachineNames | None = None
    """The names of the machines, instead of `managers` and `workers`; requires `formed: false`.
    Until a swarm exists, the first machine counts as the manager and the others as workers.
    """
    leader: Text | None = None
    """The manager that leads at the start. Default: the managers take turns by seed."""
    zones: tuple[Text, ...] = ()
    node: NodeDefaults = NodeDefaults()
    """The default settings for all nodes, including nodes that join later."""
    nodes: Mapping[str, NodeSettings] = Field(default_factory=dict)
    network: Network = Network()
    between_zones: Link | None = None
    """The link settings that apply between nodes in different zones."""
    topology: Topology | None = None
    raft: RaftTuning = RaftTuning()
    dispatcher_heartbeat: Annotated[Span, Field(ge=100_000_000)] = defaults.HEARTBEAT_PERIOD
    task_history: Count = defaults.TASK_HISTORY_LIMIT
    strategy: StrategyField = SPREAD
    """The placement strategy: `spread` as in Docker, `binpack` or `random`.
    `{function: NAME}` records that the run needs `--strategy FILE:NAME`."""
    long_timers: LongTimers | None = None
    address_pool: AddressPool = defaults.ADDRESS_POOL
    """The address pool from which networks get their subnets."""
    subnet_size: Annotated[Count, Field(ge=8, le=29)] | None = None
    """The prefix length of the networks' subnets. Default: 24 as in Docker, or 16 if the cluster
    has more than 200 nodes.
    """
    existing: ExistingResources = ExistingResources()
    """The pre-existing resources, which stacks may declare as `external`."""
    formed: Flag = True
    """True if the nodes form a swarm at time 0. False: the scenario runs `docker swarm init` and
    `docker swarm join` itself."""
    gossip: Switch = False
    """If true, nodes exchange task locations by gossip, as in a real swarm. This slows the
    simulation, and affects only requests and network queries.
    """
    requests: Switch = False
    """If true, containers answer requests even without `traffic`, so that `request` events can be
    injected. A `request` event in the file turns this on, and this turns `gossip` on.
    """
    lifeguard: Switch = True
    """If false, gossip detects failures with plain SWIM. Docker always uses Lifeguard."""
    digests: Switch | None = None
    """True if docker commands pin the digests of images. Default: only where that can matter, in a
    scenario with a `push` or `registry` event."""
    engine: Text = DEFAULT_ENGINE
    """The Docker Engine version to emulate where Swarm's behavior differs between versions."""
    client: ClientField | None = None
    """The docker CLI version to emulate, such as 28; default: the version of the engine."""
    volume_plugins: Mapping[str, VolumePlugin] = Field(default_factory=dict)
    """Volume drivers and plugins for cluster volumes that all machines have, by name."""
    secret_drivers: Mapping[str, SecretDriver] = Field(default_factory=dict)
    """Secret provider plugins, by name, that are installed on all machines."""
    log_drivers: ManyOrNone[Text] = ()
    """Logging plugins, such as `loki`, that are installed on all machines."""

    @property
    def has_explicit_engine(self) -> bool:
        """True if `engine` is set, even to the default, and so is no assumption."""
        return "engine" in self.model_fields_set

    @model_validator(mode="before")
    @classmethod
    def _count_named_machines(cls, data: object) -> object:
        if not isinstance(data, Mapping) or data.get("names") is None:
            return data
        for key in ("managers", "workers"):
            if key in data:
                hint = f"remove '{key}': docker commands decide the roles of named machines"
                raise invalid("E105", f"'{key}' can't be combined with 'names'", hint, key=key)
        names = data["names"]
        count = len(names) if isinstance(names, list | tuple) else 1
        return {**data, "managers": 1, "workers": max(count - 1, 0)}

    @model_serializer(mode="wrap")
    def _omit_counts_of_named_machines(self, serialize: SerializerFunctionWrapHandler) -> Any:
        data = serialize(self)
        if self.names is None:
            return data
        return {key: value for key, value in data.items() if key not in ("managers", "workers")}

    @model_validator(mode="after")
    def _check_named_machines_are_unformed(self) -> Self:
        if self.names is not None and self.formed:
            hint = "add 'formed: false', or set host names: nodes: {m1: {hostname: manager1}}"
            raise invalid("E105", "'names' requires a swarm that is not formed", hint, key="names")
        return self

    @model_validator(mode="after")
    def _check_leader_is_manager(self) -> Self:
        if self.leader is not None and not self.formed:
            hint = "the node that runs `docker swarm init` leads; remove 'leader'"
            raise invalid("E105", "'leader' requires a formed swarm", hint, key="leader")
        if self.leader not in (None, *self.manager_names):
            hint = f"managers are {', '.join(self.manager_names)}"
            raise invalid("E105", f"there is no manager '{self.leader}'", hint, key="leader")
        return self

    @model_validator(mode="after")
    def _check_existing_resources(self) -> Self:
        existing = self.existing
        if not self.formed and (existing.networks or existing.secrets or existing.configs):
            message = "existing networks, secrets and configs require a formed swarm"
            raise invalid(
                "E105",
                message,
                "create these resources in events, or remove 'formed: false'",
                key="existing",
            )
        known = (*self.manager_names, *self.worker_names)
        for name, nodes in existing.volumes.items():
            for node in nodes:
                if node not in known:
                    message = f"the volume '{name}' can't be on '{node}': there is no such node"
                    nodes_hint = "m1 …, w1 …" if self.names is None else ", ".join(self.names)
                    raise invalid("E105", message, f"nodes are {nodes_hint}", key="existing")
        return self

    @model_validator(mode="after")
    def _check_availability_is_of_initial_nodes(self) -> Self:
        initial = {*self.manager_names, *self.worker_names} if self.formed else set()
        for name in self.availability:
            if name not in initial:
                message = f"'{name}' can't have an availability: it isn't in the swarm at the start"
                hint = "for a node that joins later, use a 'drain' or 'pause_node' event"
                raise invalid("E105", message, hint, key="nodes")
        return self

    @model_validator(mode="after")
    def _check_unique_hostnames(self) -> Self:
        named = {
            name: settings.hostname for name, settings in self.nodes.items() if settings.hostname
        }
        if not named:
            return self
        owners = {name: name for name in (*self.manager_names, *self.worker_names, *self.nodes)}
        for name, hostname in named.items():
            if (owner := owners.setdefault(hostname.lower(), name)) != name:
                message = (
                    f"{name} can't have the host name '{hostname}': it already refers to {owner}"
                )
                raise invalid("E105", message, "give each node a unique host name", key="nodes")
        return self

    @model_validator(mode="after")
    def _check_subnets_fit_in_pool(self) -> Self:
        if self.prefix <= IPv4Network(self.address_pool).prefixlen:
            message = f"{self.address_pool} can't be divided into subnets of /{self.prefix}"
            raise invalid(
                "E105", message, "use a larger address pool, or smaller subnets", key="address_pool"
            )
        return self

    @property
    def prefix(self) -> int:
        """The prefix length of automatically allocated subnets."""
        if self.subnet_size is not None:
            return self.subnet_size
        return defaults.SUBNET_SIZE if self.managers + self.workers <= MANY_NODES else 16

    @property
    def plugins(self) -> tuple[tuple[str, str], ...]:
        """The type and name of each plugin that nodes report, built in or not."""
        secrets = ((SECRET_PROVIDER, name) for name in sorted(self.secret_drivers))
        logs = (("Log", name) for name in self.log_drivers)
        volumes = (("Volume", name) for name in sorted(self.volume_plugins))
        built_in = defaults.list_builtin_plugins(get_version_rules(self.engine))
        return tuple(dict.fromkeys((*built_in, *secrets, *logs, *volumes)))

    @property
    def manager_names(self) -> tuple[str, ...]:
        """The names of the initial managers: `m1`, `m2` and so on."""
        if self.names is not None:
            return self.names[:1]
        return tuple(f"m{number}" for number in range(1, self.managers + 1))

    def choose_first_leader(self, seed: int) -> str:
        """Return the manager that forms the swarm. In a real swarm, any of them may be leading."""
        return self.leader or self.manager_names[(seed - 1) % len(self.manager_names)]

    @property
    def worker_names(self) -> tuple[str, ...]:
        """The names of the initial workers: `w1`, `w2` and so on."""
        if self.names is not None:
            return self.names[1:]
        return tuple(f"w{number}" for number in range(1, self.workers + 1))

    @property
    def nodes_by_hostname(self) -> dict[str, str]:
        """A mapping from each explicitly configured host name to the name of its node."""
        return {node.hostname: name for name, node in self.nodes.items() if node.hostname}

    def use_host_names(self, text: str) -> str:
        """Return a report's text with the host name for each node that has one.

        A node in the path of a setting, or in the name of a task, stays.
        """
        hosts = {node: host for host, node in self.nodes_by_hostname.items()}
        pattern = r"(?<![\w./{-])[mw][0-9]+(?![\w/-]|\.\w)"
        return re.sub(pattern, lambda found: hosts.get(found[0], found[0]), text) if hosts else text

    @property
    def availability(self) -> dict[str, Availability]:
        """The initial availability of each node that sets it."""
        return {
            name: Availability[node.availability.upper()]
            for name, node in self.nodes.items()
            if node.availability is not None
        }

    @property
    def machines(self) -> tuple[Machine, ...]:
        """All nodes, managers first, each with its zone and its settings."""
        managers = [(name, NodeRole.MANAGER) for name in self.manager_names]
        workers = [(name, NodeRole.WORKER) for name in self.worker_names]
        return tuple(
            self.machine(name, role, index)
            for group in (managers, workers)
            for index, (name, role) in enumerate(group)
        )

    @property
    def physical_network(self) -> PhysicalNetwork:
        """The racks, switches and links; without a `topology`, each zone is a rack."""
        zones: dict[str, list[str]] = {zone: [] for zone in self.zones}
        for machine in self.machines:
            if machine.zone is not None:
                zones.setdefault(machine.zone, []).append(machine.name)
        racks = {zone: tuple(nodes) for zone, nodes in zones.items()}
        return PhysicalNetwork(racks) if self.topology is None else self.topology.network(racks)

    def machine(self, name: str, role: NodeRole, index: int) -> Machine:
        """Return the resolved configuration of a node.

        `index` is the node's zero-based position among the nodes with the same role.
        """
        settings = self.nodes.get(name, _PLAIN_NODE)
        zone = settings.zone or (self.zones[index % len(self.zones)] if self.zones else None)
        own = dict(settings.labels)
        if zone is not None:
            own.setdefault("zone", zone)
        return Machine(
            name=name,
            role=role,
            zone=zone,
            labels=labels(own),
            description=self._build_node_description(name, settings),
            skew=settings.clock.skew,
            drift_ppm=settings.clock.drift,
            service_time=settings.service_time,
        )

    @property
    def folders(self) -> Mapping[str, tuple[str, ...]]:
        """The host directories available for bind mounts, for each node that sets `folders`."""
        return {
            name: settings.folders
            for name, settings in self.nodes.items()
            if settings.folders is not None
        }

    @property
    def max_boot_time(self) -> Duration:
        """The longest time that any node takes to boot."""
        return max(map(self.boot_time, (*self.manager_names, *self.worker_names, *self.nodes)))

    def boot_time(self, name: str) -> Duration:
        """Return the time from power-on until a node's dockerd responds."""
        own = self.nodes.get(name, _PLAIN_NODE).boot
        return _first_not_none(own, self.node.boot, DEFAULT_BOOT)

    def _build_node_description(self, name: str, settings: NodeSettings) -> NodeDescription:
        cpus = _first_not_none(settings.cpus, self.node.cpus, DEFAULT_CPUS)
        memory = _first_not_none(settings.memory, self.node.memory, DEFAULT_MEMORY)
        platform = settings.platform or Platform()
        hostname = settings.hostname or name
        return NodeDescription(
            hostname=hostname,
            os=platform.os,
            architecture=platform.architecture,
            resources=Resources(cpus, memory, _build_generic_resources(settings.generic)),
            engine_version=release(self.engine),
            engine_labels=labels(dict(settings.engine_labels)),
            plugins=self.plugins,
            machine="" if hostname == name else name,
        )


def _first_not_none(*values: int | None) -> int:
    return next(value for value in values if value is not None)


def _build_generic_resources(
    kinds: Mapping[str, int | tuple[str, ...]],
) -> tuple[GenericResource, ...]:
    resources: list[GenericResource] = []
    for kind, amount in kinds.items():
        if isinstance(amount, int):
            resources.append(GenericResource(kind, count=amount))
        else:
            resources.extend(GenericResource(kind, value=name) for name in amount)
    return tuple(resources)
