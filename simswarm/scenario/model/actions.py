"""Defines the actions that a scenario's events can perform, one class for each.

Each class declares its `Properties`, which other modules read instead of listing actions.
CONTRIBUTING.md has the steps for adding an action.

An action is written as a mapping, or as one value if that is enough (`crash: leader`).
Targets are resolved when the event fires.

Not here: carrying them out (`runner/event_executor.py`), those that can't be run yet
(`supported.py`).
"""

import base64
import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar, Literal, Self, TypeAlias

from pydantic import ConfigDict, Field, GetJsonSchemaHandler, RootModel, model_validator
from pydantic_core import CoreSchema

from simswarm.docker.client import CommandLine, UsageError, parse
from simswarm.files.problems import did_you_mean
from simswarm.scenario.grammar.durations import SignedSpan, Span, Spread
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    JsonSchema,
    Many,
    ShorthandModel,
    describe,
    invalid,
)
from simswarm.scenario.grammar.quantities import (
    AnyText,
    Count,
    Cpus,
    Drift,
    Flag,
    Integer,
    Memory,
    Positive,
    Replicas,
    Share,
    Text,
)
from simswarm.scenario.grammar.targets import Group, Groups, Target, Targets
from simswarm.scenario.model.cluster import Link
from simswarm.scenario.model.images import ImageChange
from simswarm.scenario.model.stack import SecretOrConfigDataField, StackField
from simswarm.swarm.base.errors import RemoteProtocolError, Unsupported
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import is_image_name
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import LocalRequest, Request
from simswarm.worlds.sim.network.faults import LinkKind
from simswarm.worlds.sim.network.kinds import KINDS

EVERYWHERE: tuple[Target, ...] = (Group.ALL,)

# Live runs also refuse some settings and docker commands for these reasons.
NO_REGISTRY = "a live swarm has no registry: its hosts get all images before it forms"
ONE_CLOCK = "all nodes of a machine have its clock"
REAL_STEPS = "the duration of a real node's steps can't be set"


@dataclass(frozen=True)
class SimulationOnly:
    """Marks an action that live runs refuse. The error shows `reason` as its hint."""

    reason: str


@dataclass(frozen=True)
class NeedsHosts:
    """Marks an action that live runs refuse with `--engine none`, which lacks `requirement`."""

    requirement: str


@dataclass(frozen=True, kw_only=True)
class Properties:
    """The properties of a kind of action that the rest of simswarm depends on.

    There are no defaults, so that the author of a new action has to decide each property.

    Attributes:
        is_fault: The action breaks a node, a link or a container. The shrinker simplifies such
            events, and removes them to check that they cause a failure.
        can_undo: The event accepts `for`, and is undone after that time.
        involves: `switches` if a target may be a network switch; `names` if the action declares
            nodes or services that other parts of the file may name; `images` if the behaviour or
            availability of images may change; `departures` if the targets may leave the swarm.
        story: What the story reports: the text of the `event`, only the records of its immediate
            `effects`, or only the changes that the swarm makes in `response` to its command.
        runs: Where the action works. `anywhere` means in simulated and in live swarms;
            `raft_only` means in the lab and in hunts of managers alone.
    """

    is_fault: bool
    can_undo: bool
    involves: tuple[Literal["switches", "names", "images", "departures"], ...]
    story: Literal["event", "effects", "response"]
    runs: Literal["anywhere", "raft_only"] | NeedsHosts | SimulationOnly


# ── operator ─────────────────────────────────────────────────────────────────────────────────


def _ratio(value: object) -> float:
    if isinstance(value, int | float) and not isinstance(value, bool) and 0 <= value <= 1:
        return float(value)
    raise invalid("E110", f"a failure ratio is a number from 0 to 1, not {describe(value)}")


Ratio = Annotated[float, CustomSyntax(_ratio, None, {"type": "number", "minimum": 0, "maximum": 1})]


class UpdateConfig(FrozenModel):
    """The settings of an update or a rollback."""

    parallelism: Count | None = None
    """Tasks at a time; 0: all at once."""
    delay: Span | None = None
    failure_action: Literal["pause", "continue", "rollback"] | None = None
    monitor: Span | None = None
    max_failure_ratio: Ratio | None = None
    order: Literal["stop-first", "start-first"] | None = None


class RestartPolicy(FrozenModel):
    """The rules for replacing ended tasks."""

    condition: Literal["none", "on-failure", "any"] | None = None
    delay: Span | None = None
    max_attempts: Count | None = None
    window: Span | None = None


class Resources(FrozenModel):
    """Limits or reservations of a task."""

    cpus: Cpus | None = None
    memory: Memory | None = None


class Deploy(FrozenModel):
    """Create or update the services of a stack, as `docker stack deploy` does.

    With a name they are prefixed `NAME_`; without (`deploy: ./stack.yml`) they are not, as those
    of the scenario's own `stack`. `prune` removes services that the stack no longer has.
    """

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("names",), story="response", runs="anywhere"
    )

    other_shapes = ({"type": "string"}, {"type": "object"})  # the short forms, for the JSON Schema
    stack: StackField
    name: Text | None = None
    prune: Flag = False


class Update(ShorthandModel):
    """Change a service, as `docker service update` does. What is not given stays as it is."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="response", runs="anywhere"
    )

    short: ClassVar[str] = "service"  # `update: web` means `update: {service: web}`
    service: Text
    image: Text | None = None
    replicas: Replicas | None = None
    command: Many[AnyText] | None = None
    env: Mapping[str, AnyText] = Field(default_factory=dict)
    """Variables to set; others stay."""
    labels: Mapping[str, AnyText] = Field(default_factory=dict)
    """Service labels to set; others stay. They restart no task."""
    constraints: tuple[Text, ...] = ()
    """Placement constraints to add."""
    limits: Resources | None = None
    reservations: Resources | None = None
    update_config: UpdateConfig | None = None
    rollback_config: UpdateConfig | None = None
    restart_policy: RestartPolicy | None = None
    stop_grace_period: Span | None = None
    force: Flag = False
    """Replace all tasks even if nothing changed."""


class Scale(RootModel[Mapping[str, Replicas]]):
    """Change the number of replicas: `scale: {web: 12}`."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="response", runs="anywhere"
    )

    model_config = ConfigDict(frozen=True, defer_build=True)

    @property
    def services(self) -> Mapping[str, int]:
        """Replicas by service, in the order of the file."""
        return self.root


class Rollback(ShorthandModel):
    """Back to the previous spec of these services, as `docker service rollback` does."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="response", runs="anywhere"
    )

    short: ClassVar[str] = "service"
    service: Many[Text]


class Remove(ShorthandModel):
    """Remove services, or nodes that have left. A bare name is a node's if there is such a node."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="response", runs="anywhere"
    )

    short: ClassVar[str] = "service"
    service: Many[Text] | None = None
    node: Targets | None = None
    force: Flag = False


class OnNodes(ShorthandModel):
    """Base of actions on nodes."""

    short: ClassVar[str] = "target"
    target: Targets


class Drain(OnNodes):
    """Set the availability of nodes to drain."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=True, involves=(), story="response", runs="anywhere"
    )


class PauseNode(OnNodes):
    """Set the availability of nodes to pause: they keep their tasks and get no new ones."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=True, involves=(), story="response", runs="anywhere"
    )


class Activate(OnNodes):
    """Set the availability of nodes to active."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="response", runs="anywhere"
    )


class Patch(OnNodes):
    """Drain, reboot and activate nodes one after the other, and wait for convergence after each."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False,
        can_undo=False,
        involves=(),
        story="event",
        runs=NeedsHosts("hosts that can be switched off"),
    )

    down: Span = 60 * SECOND
    """The time for which each machine is off."""


class Label(FrozenModel):
    """Change node labels.

    `{target: w1, add: {disk: ssd}, remove: [old]}`, or `{w1: {disk: ssd, old: null}}`.
    """

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="event", runs="anywhere"
    )

    other_shapes = (
        {"type": "object", "maxProperties": 1, "additionalProperties": {"type": "object"}},
    )
    target: Targets
    add: Mapping[str, AnyText] = Field(default_factory=dict)
    remove: Many[Text] | None = None

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, data: object) -> object:
        if not isinstance(data, Mapping) or "target" in data:
            return data
        if len(data) != 1:
            hint = "one event for each, or label: {target: [w1, w2], add: {disk: ssd}}"
            raise invalid("E110", "label takes one target, or {NODE: {KEY: VALUE}}", hint)
        ((target, labels),) = data.items()
        if not isinstance(labels, Mapping):
            raise invalid(
                "E103", f"expected labels, found {describe(labels)}", "such as {disk: ssd}"
            )
        return {
            "target": target,
            "add": {key: value for key, value in labels.items() if value is not None},
            **_removals([key for key, value in labels.items() if value is None]),
        }


def _removals(keys: list[Any]) -> dict[str, Any]:
    return {"remove": keys} if keys else {}


class Promote(OnNodes):
    """Make workers managers."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="event", runs="anywhere"
    )


class Demote(OnNodes):
    """Make managers workers."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="event", runs="anywhere"
    )


class Join(ShorthandModel):
    """A node joins the swarm; it keeps the name of one that left and was removed before."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("names",), story="event", runs="anywhere"
    )

    short: ClassVar[str] = "node"
    node: Text
    role: Literal["worker", "manager"] = "worker"


class Leave(OnNodes):
    """Nodes leave the swarm."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("departures",), story="event", runs="anywhere"
    )


class Docker(ShorthandModel):
    """Run a docker command line, without delaying the timeline."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("names",), story="event", runs="anywhere"
    )

    short: ClassVar[str] = "command"
    command: Text
    """Without the word `docker`; `--host NODE` names the node it goes to."""
    retry: Annotated[Span | None, Field(ge=1_000_000)] = None
    """Repeat with this interval until it succeeds, or turns out to have succeeded without an
    answer."""
    stack: StackField | None = None
    """The content of the stack file that the command names; the loader puts it here."""
    payload: SecretOrConfigDataField | None = None
    """Likewise the content of the file of a secret, of a config, or of variables."""
    unreadable: Text | None = None
    """The reason if there is no such content; the loader puts it here."""

    @property
    def parsed(self) -> CommandLine | None:
        """The command; None if docker would refuse the line, or simswarm can't run it yet."""
        try:
            return parse(self.command)
        except (UsageError, Unsupported):
            return None


FRAME_LIMIT = 16 * 2**20


def _read_request(value: object) -> Value:
    if not isinstance(value, Value):
        try:
            packed = base64.b64decode(str(value), validate=True)
            value = codec.decode(zlib.decompressobj().decompress(packed, FRAME_LIMIT))
        except (ValueError, zlib.error, RemoteProtocolError):
            value = None
    if isinstance(value, Request | LocalRequest):
        return value
    hint = "simswarm serve --record writes them; by hand, use docker: COMMAND"
    raise invalid("E110", "this is not an encoded request", hint)


def _write_request(request: Value) -> str:
    return base64.b64encode(zlib.compress(codec.encode(request))).decode()


class Call(FrozenModel):
    """Send one request of the control API to a node, as recorded by `simswarm serve`."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False,
        can_undo=False,
        involves=("images", "departures"),
        story="event",
        runs=SimulationOnly("a recorded request names the ids of its simulated swarm"),
    )

    node: Text
    text: AnyText = ""
    """The HTTP request that caused it."""
    request: (
        Annotated[Value, CustomSyntax(_read_request, _write_request, {"type": "string"})] | None
    ) = None
    cancel: Text | None = None
    """Instead of a request: the id of an earlier event whose client disconnects."""

    @model_validator(mode="after")
    def _does_one_thing(self) -> Self:
        if (self.request is None) == (self.cancel is None):
            raise invalid("E102", "a call needs either request or cancel")
        return self


# ── processes ────────────────────────────────────────────────────────────────────────────────


CrashEvent = Literal[
    "vote",
    "campaign",
    "append",
    "lead",
    "commit",
    "snapshot",
    "config",
    "synced",
    "voted",
    "stored",
]
"""Raft events that can trigger a crash. A member grants a vote (`vote`), starts an election
(`campaign`), writes entries (`append`), wins an election (`lead`), raises the commit index as
leader (`commit`), writes a snapshot (`snapshot`) or applies a configuration (`config`). Or a disk
write ends: any (`synced`), the first after a vote (`voted`) or after a snapshot (`stored`)."""


class Crash(OnNodes):
    """Nodes lose power, or their process dies, with all their containers."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=("switches",), story="effects", runs="anywhere"
    )

    lose: Literal["nothing", "unsynced", "disk"] = "unsynced"
    """The data that the disk forgets: none, the part that was not yet durable, or all."""
    at_effect: Positive | None = None
    """Crash just before the node's nth effect (message, write, timer …) from now."""
    on: CrashEvent | None = None
    """Crash right after this event of Raft. Of `all` members, the first one to reach it crashes."""
    nth: Positive | None = None
    """Wait for the nth occurrence of the event `on`."""
    corrupt: Literal["log", "snapshot"] | None = None
    """Kill the process and flip a bit of this file."""
    containers: Literal["die", "stop", "run"] = "die"
    """They end with the node; or only dockerd dies, and they run on until it is back and stops them
    (as it does in Swarm mode), or run on all the time. Then the disk loses nothing."""
    graceful: Flag = False
    """dockerd is stopped, as by `systemctl stop docker`: it first leaves the gossip group."""

    @model_validator(mode="before")
    @classmethod
    def _lose_nothing(cls, data: object) -> object:
        has_power = isinstance(data, Mapping) and (
            data.get("containers") in ("stop", "run") or data.get("graceful") is True
        )
        return {"lose": "nothing", **data} if has_power and isinstance(data, Mapping) else data

    @model_validator(mode="after")
    def _can_be(self) -> Self:
        if self.containers != "die" and (self.lose != "nothing" or self.at_effect is not None):
            hint = "a machine that loses power takes them with it"
            raise invalid("E125", "containers run on only where dockerd alone dies", hint)
        if self.graceful and (self.lose, self.at_effect, self.containers) != (
            "nothing",
            None,
            "die",
        ):
            hint = "leave out lose, at_effect and containers"
            raise invalid("E125", "a graceful stop loses nothing, and ends all containers", hint)
        if sum(key is not None for key in (self.at_effect, self.on, self.corrupt)) > 1:
            raise invalid("E125", "a crash has only one of at_effect, on and corrupt")
        if self.nth is not None and self.on is None:
            raise invalid("E102", "nth counts events: it needs on", "on: vote, nth: 2")
        return self

    @property
    def stops_machine(self) -> bool:
        """True if the machine goes down and has to boot; false if only processes end."""
        return self.lose != "nothing"


class Restart(OnNodes):
    """Boot nodes that are down from their disks; one that is up is left alone."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("switches",), story="effects", runs="anywhere"
    )


class Pause(OnNodes):
    """Suspend the processes of nodes; messages to them wait."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=(), story="effects", runs="anywhere"
    )


class Resume(OnNodes):
    """Let paused processes go on."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="effects", runs="anywhere"
    )


class Slow(FrozenModel):
    """Make nodes slow: each of their steps takes this time, and later inputs wait."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=(), story="effects", runs=SimulationOnly(REAL_STEPS)
    )

    target: Targets
    service_time: Span


# ── network ──────────────────────────────────────────────────────────────────────────────────


class Partition(ShorthandModel):
    """Cut the network into groups. One group is cut off from all other nodes; nodes in none of
    several groups form one more."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=("switches",), story="effects", runs="anywhere"
    )

    short: ClassVar[str] = "groups"
    groups: Groups
    bridge: Flag | None = None
    """Nodes in no group stay connected with all groups."""
    times: Positive | None = None
    """Repeat the partition, with breaks as long as its `for`."""
    neighbours: Positive | None = None
    """Cut one node off together with this number of the nodes that follow it by name."""
    direction: Literal["in", "out"] | None = None
    """Drop only the incoming, or only the outgoing, messages of the one node and its neighbours."""
    only: Many[LinkKind] | None = None


class LinkFault(Link):
    """Make links worse, both ways unless `oneway`."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=("switches",), story="effects", runs="anywhere"
    )

    source: Annotated[Targets, Field(alias="from")] = EVERYWHERE
    target: Annotated[Targets, Field(alias="to")] = EVERYWHERE
    oneway: Flag = False
    burst: Positive | None = None
    """Average number of consecutive messages that are lost."""
    hold: Flag = False
    """Messages wait, and arrive when the fault is over."""
    mtu: Memory | None = None
    """Messages of more bytes never get through; small ones, such as heartbeats, do."""
    drop: Many[Text] | None = None
    """Kinds of messages that vanish: AppendEntries, LeaderHeartbeat, Heartbeat, …"""
    only: Many[LinkKind] | None = None

    @model_validator(mode="after")
    def _does_something(self) -> Self:
        rest = self.model_fields_set - {"source", "target", "oneway", "only"}
        if not rest:
            keys = ", ".join(_LINK_KEYS)
            raise invalid("E102", "a link fault needs something to do", f"one of: {keys}")
        for kind in self.drop or ():
            if kind not in KINDS:
                hint = did_you_mean(kind, KINDS) or "such as AppendEntries, LeaderHeartbeat"
                raise invalid("E104", f"unknown kind of message '{kind}'", hint, key="drop")
        if self.burst is not None and self.loss is None:
            raise invalid(
                "E102", "burst says how losses come: it needs loss", "loss: 5%, burst: 20"
            )
        return self


_LINK_KEYS = (*("latency", "jitter", "loss", "duplicate", "reorder", "bandwidth"),
              *("burst", "hold", "mtu", "drop"))  # fmt: skip


class Reset(OnNodes):
    """Break the connections of nodes; messages under way are lost."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=False, involves=(), story="event", runs="raft_only"
    )

    half_open: Flag = False
    """The other ends notice it only when they next send something."""


class Replay(FrozenModel):
    """Deliver messages of Raft a second time, `delay` later."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=(), story="event", runs="raft_only"
    )

    delay: Span
    message: Text = "any"
    share: Share | None = None
    """The share of the messages that are repeated; by default all."""


class Heal(ShorthandModel):
    """Undo network faults: all, those on nodes, a partition's, or those of an event."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=("switches",), story="effects", runs="anywhere"
    )

    short: ClassVar[str] = "target"
    other_shapes = ({"type": "array", "items": {"type": "array"}},)
    target: Targets | None = None
    groups: Groups | None = None
    event: Text | None = None

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, data: object) -> object:
        if isinstance(data, Mapping | cls):
            return data
        is_groups = isinstance(data, list) and any(isinstance(item, list) for item in data)
        return {"groups" if is_groups else "target": data}


# ── disks, clocks, containers ────────────────────────────────────────────────────────────────


class DiskFault(OnNodes):
    """Make disks slow, full, failing or wrong.

    A node whose write fails stops; when `for` ends the fault, it boots again. Damage stays.
    """

    properties: ClassVar[Properties] = Properties(
        is_fault=True,
        can_undo=True,
        involves=(),
        story="effects",
        runs=SimulationOnly("a real disk can't be made wrong"),
    )

    slow: Spread | None = None
    """Added to every write."""
    full: Flag = False
    error: Share | None = None
    """Share of the writes that fail."""
    corrupt: Share | None = None
    """Share of the log's records that are damaged, at least one; found at the next boot."""

    @model_validator(mode="after")
    def _does_something(self) -> Self:
        if not (self.model_fields_set - {"target"}):
            hint = "such as disk: {target: m1, full: true}"
            raise invalid("E102", "a disk fault needs slow, full, error or corrupt", hint)
        return self


class ClockFault(OnNodes):
    """Make clocks wrong: `skew` and `jump` set the wall clock forward or back, `drift` makes the
    monotonic one run at another rate, `late` lets timers fire late."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True, can_undo=True, involves=(), story="effects", runs=SimulationOnly(ONE_CLOCK)
    )

    skew: SignedSpan | None = None
    drift: Drift | None = None
    jump: SignedSpan | None = None
    late: Spread | None = None

    @model_validator(mode="after")
    def _does_something(self) -> Self:
        if not (self.model_fields_set - {"target"}):
            hint = "such as clock: {target: m1, jump: 1h}"
            raise invalid("E102", "a clock fault needs skew, drift, jump or late", hint)
        return self


class ChangeImages(RootModel[Mapping[str, ImageChange]]):
    """Change how images behave from now on: `image: {shop/web:2: {healthy: never}}`."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False,
        can_undo=True,
        involves=("images",),
        story="event",
        runs=NeedsHosts("real containers"),
    )

    model_config = ConfigDict(frozen=True, defer_build=True)

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, data: object) -> object:
        if isinstance(data, Mapping) and isinstance(data.get("name"), str):
            return {data["name"]: {key: data[key] for key in data if key != "name"}}
        return data

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        whole = handler.resolve_ref_schema(handler(schema))
        flat = {"properties": {"name": {"type": "string"}}, "required": ["name"]}
        return {"anyOf": [whole, {"type": "object", **flat}]}

    @property
    def images(self) -> Mapping[str, ImageChange]:
        """The changes by image."""
        return self.root


class Push(RootModel[Mapping[str, ImageChange]]):
    """Move tags to new images: `push: {shop/web:latest: {healthy: never}}`.

    Keys that aren't given are as under `images`, except for its faults.
    """

    properties: ClassVar[Properties] = Properties(
        is_fault=False,
        can_undo=False,
        involves=("images",),
        story="event",
        runs=SimulationOnly("a live swarm has no registry: update the service to another tag"),
    )

    model_config = ConfigDict(frozen=True, defer_build=True)

    @model_validator(mode="after")
    def _names_tags(self) -> Self:
        if not self.root:
            raise invalid("E102", "a push needs an image", "write push: {shop/web:1: {}}")
        for name, change in self.root.items():
            if "@" in name or not is_image_name(name):
                hint = "write a name and a tag, without a digest: shop/web:1"
                raise invalid("E103", f"'{name}' is no tag of an image", hint, key=name)
            if change.pull == "missing":
                hint = f"to take it out of the registry, write image: {{{name}: {{pull: missing}}}}"
                raise invalid("E104", "a pushed image can't be missing", hint, key=name)
        return self

    @property
    def images(self) -> Mapping[str, ImageChange]:
        """The behaviour of the new images, by tag."""
        return self.root


class RegistryFault(FrozenModel):
    """Take the registry down, or bring it back."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False,
        can_undo=True,
        involves=("images",),
        story="event",
        runs=SimulationOnly(NO_REGISTRY),
    )

    down: Flag
    """While it is down, pulls fail and docker's client can't pin digests."""


class Container(Value, frozen=True):
    """A reference to a service's container: by `slot`, or by a node name or task id in `node`."""

    service: str
    slot: int | None
    node: str | None


_CONTAINER = re.compile(r"([A-Za-z0-9][A-Za-z0-9_-]*)\.([A-Za-z0-9][A-Za-z0-9_-]*)")


def _container(value: object) -> Container:
    found = _CONTAINER.fullmatch(str(getattr(value, "text", value)))
    if found is None:
        hint = "SERVICE.SLOT, such as web.3; SERVICE.NODE for a global service"
        raise invalid("E130", f"{describe(value)} names no container", hint)
    is_slot = found[2].isdecimal()
    return Container(
        found[1], int(found[2][:9]) if is_slot else None, None if is_slot else found[2]
    )


def _write_container(value: Container) -> str:
    return f"{value.service}.{value.slot if value.node is None else value.node}"


class ContainerFault(ShorthandModel):
    """Make one container exit, or turn unhealthy."""

    properties: ClassVar[Properties] = Properties(
        is_fault=True,
        can_undo=False,
        involves=(),
        story="event",
        runs=NeedsHosts("real containers"),
    )

    short: ClassVar[str] = "target"
    target: Annotated[
        Container,
        CustomSyntax(_container, _write_container, {"type": "string", "examples": ["web.3"]}),
    ]
    exit: Annotated[Integer, Field(ge=0, le=255)] | None = None
    """Its exit code; 1 if `unhealthy` isn't given either."""
    unhealthy: Flag | None = None
    """It is unhealthy from now on, even if it has no health check, so Swarm stops it."""

    @model_validator(mode="after")
    def _does_one_thing(self) -> Self:
        if self.unhealthy and self.exit is not None:
            hint = "leave out exit: Swarm stops an unhealthy container"
            raise invalid("E125", "a container either exits or turns unhealthy", hint)
        if self.unhealthy is False and self.exit is None:
            hint = "write unhealthy: true, or exit: 1"
            raise invalid("E125", "an unhealthy container can't be made healthy again", hint)
        return self

    @property
    def exit_code(self) -> int:
        """The code with which it exits, unless it turns unhealthy."""
        return 1 if self.exit is None else self.exit


# ── Raft and notes ───────────────────────────────────────────────────────────────────────────


MembershipChange = Literal["add", "learn", "promote", "demote", "remove", "replace", "leave"]
"""Add a voter or a learner, give or take a vote, remove a member, replace one by another, leave a
joint configuration."""


class RaftRequest(FrozenModel):
    """Ask Raft directly for a change of the membership, a transfer of the leadership, an election,
    a new encryption key, or `count` writes at once."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="event", runs="raft_only"
    )

    do: Literal[MembershipChange, "transfer", "campaign", "rotate_key", "write"]
    target: Targets
    by: Text | None = None
    """The member that replaces the target."""
    joint: Flag | None = None
    """Use a joint configuration even if a simple change would do."""
    stay: Flag | None = None
    """Keep the joint configuration until a request to `leave` it."""
    timeout: Span | None = None
    """The time for which a refused change is tried again; by default 500ms."""
    count: Positive | None = None


class Note(RootModel[Text]):
    """A remark in the story."""

    properties: ClassVar[Properties] = Properties(
        is_fault=False, can_undo=False, involves=(), story="event", runs="anywhere"
    )

    model_config = ConfigDict(frozen=True, defer_build=True)

    @property
    def text(self) -> str:
        """The remark."""
        return self.root


Action: TypeAlias = (
    Deploy
    | Update
    | Scale
    | Rollback
    | Remove
    | Drain
    | PauseNode
    | Activate
    | Patch
    | Label
    | Promote
    | Demote
    | Join
    | Leave
    | Docker
    | Call
    | Crash
    | Restart
    | Pause
    | Resume
    | Slow
    | Partition
    | LinkFault
    | Reset
    | Replay
    | RaftRequest
    | Heal
    | DiskFault
    | ClockFault
    | ChangeImages
    | Push
    | RegistryFault
    | ContainerFault
    | Note
)
