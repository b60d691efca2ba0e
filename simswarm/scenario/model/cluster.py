"""The swarm a scenario runs on: its nodes, their zones, the network between them, its settings.

Nodes are `m1…` (managers) and `w1…` (workers). Zones are dealt round-robin, managers and workers
apart, and become the label `zone`. Managers run tasks unless drained, as in Swarm.
"""

from collections.abc import Callable, Mapping
from ipaddress import IPv4Network
from typing import Annotated, ClassVar, Literal, Self, TypeAlias

from pydantic import AfterValidator, Field, model_validator

from simswarm.docker.compose.client import ClientChoice
from simswarm.scenario.grammar.durations import Fixed, SignedSpan, Span, Spread
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    ManyOrNone,
    ShorthandModel,
    describe,
    invalid,
    text_of,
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
    NodeDefaults,
    Platform,
    PlatformField,
)
from simswarm.scenario.model.topology import Topology
from simswarm.swarm.base.engine import VolumeOperation
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration, format_duration
from simswarm.swarm.base.values import Labels, Value, labels
from simswarm.swarm.manager.controlapi.secrets_configs import validate_secret_or_config
from simswarm.swarm.manager.controlapi.validation import validate_name
from simswarm.swarm.model import defaults
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.secrets_configs import SECRET_PROVIDER, SecretOrConfigSpec
from simswarm.swarm.model.specs import GenericResource, NodeRole, Resources
from simswarm.swarm.model.versions import DEFAULT_ENGINE, release, rules_of, version
from simswarm.swarm.pki.certificates import LEAST_NODE_LIFETIME, NODE_LIFETIME
from simswarm.worlds.sim.network.topology import PhysicalNetwork

Profile: TypeAlias = Literal["perfect", "lan", "wan", "flaky"]


class Link(FrozenModel):
    """The effects of a link on its messages; parts that are not given stay as they are."""

    latency: Spread | None = None
    """One way."""
    jitter: Span | None = None
    """The maximum of the random time that is added to each message's latency."""
    loss: Share | None = None
    duplicate: Share | None = None
    reorder: Share | None = None
    bandwidth: Bandwidth | None = None


class Network(ShorthandModel, Link):
    """The network: a profile, and what differs from it."""

    short: ClassVar[str] = "profile"
    profile: Profile = "lan"


class Clock(FrozenModel):
    """The error of a node's clock from the start."""

    skew: SignedSpan = 0
    """The wall clock's lead."""
    drift: Drift = 0
    """The drift of the monotonic clock, which timers use."""


MAX_GENERIC_COUNT = 2**31 - 1


def _amount(value: object) -> int | tuple[str, ...]:
    if isinstance(value, int) and not isinstance(value, bool) and 0 <= value <= MAX_GENERIC_COUNT:
        return value
    if isinstance(value, list | tuple) and value and all(isinstance(one, str) for one in value):
        return tuple(value)
    raise invalid("E103", "a generic resource is a count, or a list of the pieces' names")


Amount = Annotated[
    int | tuple[str, ...], CustomSyntax(_amount, None, {"type": ["integer", "array"]})
]
"""A generic resource: a count, or the names of the pieces."""


class NodeSettings(NodeDefaults):
    """The settings of one node. They take precedence over `cluster.node`."""

    labels: Mapping[str, AnyText] = Field(default_factory=dict)
    zone: Text | None = None
    hostname: Hostname | None = None
    """The name that Docker sees. The scenario and its results go on using `w1`."""
    platform: PlatformField | None = None
    engine_labels: Mapping[str, AnyText] = Field(default_factory=dict)
    folders: ManyOrNone[Folder] | None = None
    """Bind mounts must have their source in one of these. None: anywhere but in the folders that
    other nodes list."""
    generic: Mapping[str, Amount] = Field(default_factory=dict)
    """Generic resources."""
    clock: Clock = Clock()
    service_time: Span = 0
    """The duration of a step; 0: processing is free."""


_PLAIN_NODE = NodeSettings()


class VolumePlugin(FrozenModel):
    """The behaviour of a plugin for cluster volumes (CSI)."""

    time: Spread = Fixed(SECOND)
    """For each thing that it is asked for."""
    fails: ManyOrNone[VolumeOperation] = ()
    """The requests that fail."""


class SecretDriver(FrozenModel):
    """The behaviour of a plugin that provides secrets."""

    time: Spread = Fixed(100 * MILLISECOND)
    """For each secret."""
    missing: ManyOrNone[Text] = ()
    """Secrets that it doesn't have."""
    reusable: Flag = True
    """True: tasks share a payload; false: each gets its own."""


class RaftTuning(FrozenModel):
    """Raft's settings as Swarm names them; `tick` scales its clock."""

    tick: Annotated[Span, Field(ge=1_000_000)] = defaults.RAFT_TICK
    election_tick: Positive = defaults.ELECTION_TICKS
    heartbeat_tick: Positive = defaults.HEARTBEAT_TICKS
    check_quorum: Flag = True
    pre_vote: Flag = False
    snapshot_interval: Positive = defaults.SNAPSHOT_INTERVAL
    log_entries_for_slow_followers: Count = defaults.LOG_ENTRIES_FOR_SLOW_FOLLOWERS

    @model_validator(mode="after")
    def _election_timeout_outlasts_heartbeats(self) -> Self:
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
    """Makes the timers of hours and more short enough for a run."""

    speedup: Annotated[Positive, Field(le=10_000)] = 1
    """Divides the waits for renewing a certificate, rotating the gossip keys (12 h) and orphaning
    the tasks of a node that is down (24 h). Certificates stay valid for their whole lifetime."""
    cert_expiry: Annotated[Span, Field(ge=LEAST_NODE_LIFETIME)] = NODE_LIFETIME
    """The lifetime of the nodes' certificates."""


class Machine(Value, frozen=True):
    """One node as it is set up."""

    name: str
    role: NodeRole
    zone: str | None
    labels: Labels
    """With the label `zone`, if there are zones."""
    description: NodeDescription
    """Its host name, platform, size and engine."""
    skew: int
    drift_ppm: int
    service_time: int


MANY_NODES = 200
"""Each takes an address of the ingress network, of which a subnet of /24 has 253."""


def _address_pool(value: object) -> str:
    try:
        return str(IPv4Network(text_of(value)))
    except ValueError:
        raise invalid("E110", f"{describe(value)} is no subnet", "such as 10.0.0.0/8") from None


AddressPool = Annotated[str, CustomSyntax(_address_pool, None, {"type": "string"})]


def _volumes(value: object) -> Mapping[str, tuple[str, ...]]:
    if isinstance(value, str):
        value = [value]
    if isinstance(value, list | tuple) and all(isinstance(one, str) for one in value):
        return dict.fromkeys(value, ())
    if not isinstance(value, Mapping):
        hint = "[data], or {data: w1} where its data is on one node"
        raise invalid("E103", f"expected names of volumes, found {describe(value)}", hint)
    found: dict[str, tuple[str, ...]] = {}
    for name, nodes in value.items():
        listed = nodes if isinstance(nodes, list | tuple) else [] if nodes is None else [nodes]
        if not all(isinstance(one, str) for one in listed):
            raise invalid("E103", f"expected the node of the volume '{name}'", f"{{{name}: w1}}")
        found[name] = tuple(listed)
    return found


ExistingVolumes = Annotated[
    Mapping[str, tuple[str, ...]],
    CustomSyntax(
        _volumes, None, {"type": ["array", "object", "string"], "examples": [{"data": "w1"}]}
    ),
]


def _network_name(value: str) -> str:
    return _checked(value, lambda: validate_name(value))


def _file_name(value: str) -> str:
    spec = SecretOrConfigSpec(value, b"any")
    return _checked(value, lambda: validate_secret_or_config("secret", spec))


def _checked(name: str, check: Callable[[], None]) -> str:
    try:
        check()
    except InvalidSpec as error:
        raise invalid("E110", f"the swarm refuses {describe(name)}: {error.message}") from None
    return name


NetworkName = Annotated[Text, AfterValidator(_network_name)]
SecretOrConfigName = Annotated[Text, AfterValidator(_file_name)]


class Existing(FrozenModel):
    """Parts of the swarm from before the first stack is deployed."""

    networks: ManyOrNone[NetworkName] = ()
    """Attachable overlay networks."""
    secrets: ManyOrNone[SecretOrConfigName] = ()
    configs: ManyOrNone[SecretOrConfigName] = ()
    volumes: ExistingVolumes = Field(default_factory=dict)
    """Volumes of the local driver: names, or `{NAME: node}` with the nodes that have the data."""


def client_choice(cluster: object) -> ClientChoice:
    """Return the versions of Docker that a `Cluster` names, or its data before validation."""
    if isinstance(cluster, Cluster):
        cluster = {key: getattr(cluster, key) for key in cluster.model_fields_set}
    settings = cluster if isinstance(cluster, Mapping) else {}
    texts = (text_of(settings.get(key, "")) for key in ("client", "engine"))
    return ClientChoice(*(text if version(text) else None for text in texts))


def _client(value: object) -> str:
    if version(text_of(value)) is None:
        raise invalid("E110", f"{describe(value)} is no version of docker", "such as 20.10 or 28")
    return text_of(value)


ClientField = Annotated[str, CustomSyntax(_client, None, {"type": ["string", "number"]})]


class Cluster(FrozenModel):
    """The swarm at the start of the run."""

    managers: Annotated[Count, Field(ge=1, le=99)] = 3
    workers: Annotated[Count, Field(le=100_000)] = 3
    zones: tuple[Text, ...] = ()
    node: NodeDefaults = NodeDefaults()
    """For all nodes, also those that join later."""
    nodes: Mapping[str, NodeSettings] = Field(default_factory=dict)
    network: Network = Network()
    between_zones: Link | None = None
    """The differences on links between nodes of different zones."""
    topology: Topology | None = None
    raft: RaftTuning = RaftTuning()
    dispatcher_heartbeat: Annotated[Span, Field(ge=100_000_000)] = defaults.HEARTBEAT_PERIOD
    task_history: Count = defaults.TASK_HISTORY_LIMIT
    long_timers: LongTimers | None = None
    address_pool: AddressPool = defaults.ADDRESS_POOL
    """The pool of the networks' subnets."""
    subnet_size: Annotated[Count, Field(ge=8, le=29)] | None = None
    """The length of their prefix. None: 24 as with Docker, or 16 where that would be too few
    addresses for the nodes alone."""
    existing: Existing = Existing()
    """Things that stacks may call `external`."""
    formed: Flag = True
    """True if the nodes form a swarm at time 0. False: the scenario runs `docker swarm init` and
    `docker swarm join` itself."""
    gossip: Switch = False
    """True if nodes tell each other by gossip where tasks are, as they do in a real swarm. It costs
    time, and only requests and questions about networks depend on it."""
    lifeguard: Switch = True
    """False: gossip detects failures as plain SWIM does. Docker always has Lifeguard."""
    commands: Switch = False
    """True if containers do what simple commands say, such as `sleep 5` or `sh -c 'exit 1'`."""
    digests: Switch | None = None
    """True if docker commands pin the digests of images. Default: only where that can matter, in a
    scenario with a `push` or `registry` event."""
    engine: Text = DEFAULT_ENGINE
    """The Docker Engine whose Swarm's rules apply where versions differ."""
    client: ClientField | None = None
    """The docker client for stack files and commands, such as 28; default: the engine's."""
    volume_plugins: Mapping[str, VolumePlugin] = Field(default_factory=dict)
    """Plugins for cluster volumes, by name, that are installed on all machines."""
    secret_drivers: Mapping[str, SecretDriver] = Field(default_factory=dict)
    """Likewise plugins that provide secrets."""
    log_drivers: ManyOrNone[Text] = ()
    """Likewise plugins that take the logs of containers, such as `loki`."""

    @model_validator(mode="after")
    def _existing_things_have_a_place(self) -> Self:
        existing = self.existing
        if not self.formed and (existing.networks or existing.secrets or existing.configs):
            message = "without a swarm there are no networks, secrets and configs"
            raise invalid(
                "E105", message, "create them by events, or form the swarm", key="existing"
            )
        known = (*self.manager_names, *self.worker_names)
        for name, nodes in existing.volumes.items():
            for node in nodes:
                if node not in known:
                    message = f"the volume '{name}' can't be on '{node}': there is no such node"
                    raise invalid("E105", message, "nodes are m1 …, w1 …", key="existing")
        return self

    @model_validator(mode="after")
    def _hostnames_are_distinct(self) -> Self:
        named = {name: one.hostname for name, one in self.nodes.items() if one.hostname}
        if not named:
            return self
        owners = {name: name for name in (*self.manager_names, *self.worker_names, *self.nodes)}
        for name, hostname in named.items():
            if (owner := owners.setdefault(hostname.lower(), name)) != name:
                message = f"{name} can't have the host name '{hostname}': that means {owner}"
                raise invalid("E105", message, "give each node a name of its own", key="nodes")
        return self

    @model_validator(mode="after")
    def _subnets_fit_in_the_pool(self) -> Self:
        if self.prefix <= IPv4Network(self.address_pool).prefixlen:
            message = f"{self.address_pool} can't be cut in subnets of /{self.prefix}"
            raise invalid("E105", message, "a larger pool, or smaller subnets", key="address_pool")
        return self

    @property
    def prefix(self) -> int:
        """The prefix length of subnets that the user didn't choose."""
        if self.subnet_size is not None:
            return self.subnet_size
        return defaults.SUBNET_SIZE if self.managers + self.workers <= MANY_NODES else 16

    @property
    def plugins(self) -> tuple[tuple[str, str], ...]:
        """The type and name of each plugin that nodes report, built in or not."""
        secrets = ((SECRET_PROVIDER, name) for name in sorted(self.secret_drivers))
        logs = (("Log", name) for name in self.log_drivers)
        built_in = defaults.engine_plugins(rules_of(self.engine))
        return tuple(dict.fromkeys((*built_in, *secrets, *logs)))

    @property
    def manager_names(self) -> tuple[str, ...]:
        """`m1`, `m2`, …"""
        return tuple(f"m{number}" for number in range(1, self.managers + 1))

    @property
    def worker_names(self) -> tuple[str, ...]:
        """`w1`, `w2`, …"""
        return tuple(f"w{number}" for number in range(1, self.workers + 1))

    @property
    def nodes_by_hostname(self) -> dict[str, str]:
        """The names of the nodes that have a `hostname`, by that host name."""
        return {node.hostname: name for name, node in self.nodes.items() if node.hostname}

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
        """Return a node's settings; `index` is its place among the nodes of its role, from 0."""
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
            description=self._description(name, settings),
            skew=settings.clock.skew,
            drift_ppm=settings.clock.drift,
            service_time=settings.service_time,
        )

    @property
    def folders(self) -> Mapping[str, tuple[str, ...]]:
        """The folders of the nodes that list theirs."""
        return {name: one.folders for name, one in self.nodes.items() if one.folders is not None}

    @property
    def longest_boot(self) -> Duration:
        """The longest time that any node takes to boot."""
        return max(map(self.boot_time, (*self.manager_names, *self.worker_names, *self.nodes)))

    def boot_time(self, name: str) -> Duration:
        """Return the time from power until a node's dockerd answers."""
        return _first(self.written_boot_time(name), DEFAULT_BOOT)

    def written_boot_time(self, name: str) -> Duration | None:
        """Return `boot_time` if the scenario sets it."""
        own = self.nodes.get(name, _PLAIN_NODE).boot
        return self.node.boot if own is None else own

    def _description(self, name: str, settings: NodeSettings) -> NodeDescription:
        cpus = _first(settings.cpus, self.node.cpus, DEFAULT_CPUS)
        memory = _first(settings.memory, self.node.memory, DEFAULT_MEMORY)
        platform, hostname = settings.platform or Platform(), settings.hostname or name
        return NodeDescription(
            hostname=hostname,
            os=platform.os,
            architecture=platform.architecture,
            resources=Resources(cpus, memory, _generic(settings.generic)),
            engine_version=release(self.engine),
            engine_labels=labels(dict(settings.engine_labels)),
            plugins=self.plugins,
            machine="" if hostname == name else name,
        )


def _first(*values: int | None) -> int:
    return next(value for value in values if value is not None)


def _generic(kinds: Mapping[str, int | tuple[str, ...]]) -> tuple[GenericResource, ...]:
    found: list[GenericResource] = []
    for kind, amount in kinds.items():
        if isinstance(amount, int):
            found.append(GenericResource(kind, count=amount))
        else:
            found.extend(GenericResource(kind, value=name) for name in amount)
    return tuple(found)
