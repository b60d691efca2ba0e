"""Defines `Plan`, the input of one Raft fuzzing run: cluster settings and a schedule of faults.

    plan = settings (how many members, which network, …) + faults, each with its own time

Users write faults as scenario events. The classes here are their compiled form (`planevents.py`),
which is cheap enough to generate for a run of 20 ms.

A run depends on its plan alone. `seed` determines latencies, election timeouts and which write a
power loss tears; everything else is explicit. Removing a fault doesn't change the others, so that a
list of faults can be shortened one by one.

Invariants:
    I1. Equal plans give identical runs.
    I2. Times (in milliseconds) and probabilities (in percent) are integers, so files are exact.
    I3. Every plan that `Plan.validate` accepts can be run.

Faults stay within Raft's assumptions: a crash keeps synced data, a disk that reports a write as
synced has synced it, a member whose disk is lost or damaged never returns under its id, and clocks
differ no more than leases allow. Under these assumptions every violation is a bug.

Plans are generated in `draw.py`, injected by `nemesis.py` and serialized in `planfile.py`.
"""

from __future__ import annotations

from typing import Literal, get_args

from simswarm.hunt.raft.kv_state_machine import OPS
from simswarm.scenario.model.actions import CrashEvent, MembershipChange
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.config import DRIFT_PERCENT

Loses = Literal["nothing", "unsynced", "disk"]
Milliseconds = int
Percent = int
PERCENT = 10_000
"""One percent in parts per million, the unit of probabilities and clock drift in scenarios."""

MAX_MEMBERS = 9
LEADER = "leader"
"""The target that means the current leader. If there is no leader, the fault has no effect."""
ANY = "any"
"""The target that means every member."""
CRASH_EVENTS: tuple[str, ...] = (*get_args(CrashEvent), "effect")
"""The events that can trigger a crash.

With `effect`, the member crashes while it handles an input, before its nth message, disk write or
other effect.
"""
CHANGES = get_args(MembershipChange)
READS = ("log", "index", "lease")
"""The read modes: through the Raft log, with ReadIndex, or with a leader lease."""
MESSAGES = (
    "AppendEntries",
    "AppendEntriesReply",
    "LeaderHeartbeat",
    "LeaderHeartbeatReply",
    "PreVote",
    "PreVoteReply",
    "ReadProbe",
    "ReadProbeReply",
    "ReadReply",
    "ReadRequest",
    "RequestVote",
    "RequestVoteReply",
    "SnapshotChunk",
    "SnapshotStatus",
    "TimeoutNow",
)
"""Kinds of messages that a link can drop, or deliver again later."""
FAILING_SHARE: Percent = 30
"""Share of the writes that fail on a disk with intermittent errors."""
TRANSPORTS = ("stream", "datagram")
NETWORKS = ("perfect", "lan", "slow")
OUTSIDES = ("down", "cut", "mute", "deaf")
"""The possible states of members that are not healed: `down` (powered off), `cut` (partitioned in
both directions), `mute` (their messages are dropped) and `deaf` (messages to them are dropped). If
leader stability is checked, `down` and `cut` members return and can reach all members except the
leader.
"""


class Crash(Value, frozen=True, tag="crash"):
    """A fault that crashes a member, and restarts it after `down` ms unless its disk is lost."""

    at: Milliseconds
    node: str
    lose: Loses
    down: Milliseconds


class CrashOnEvent(Value, frozen=True, tag="crash_on_event"):
    """A fault that crashes a member at the nth occurrence of a Raft event after time `at`."""

    at: Milliseconds
    node: str
    on: str
    lose: Loses
    down: Milliseconds
    nth: int = 1
    """Crash on the nth occurrence."""


class PowerLoss(Value, frozen=True, tag="power_loss"):
    """A fault that cuts power to several members at once, discarding their unsynced writes."""

    at: Milliseconds
    nodes: tuple[str, ...]
    down: Milliseconds


class Pause(Value, frozen=True, tag="pause"):
    """A fault that suspends a member's process for `span` milliseconds."""

    at: Milliseconds
    node: str
    span: Milliseconds


class Partition(Value, frozen=True, tag="partition"):
    """A network partition between groups of members, repeated `times` times."""

    at: Milliseconds
    span: Milliseconds
    groups: tuple[tuple[str, ...], ...]
    times: int = 1


class Isolate(Value, frozen=True, tag="isolate"):
    """A fault that cuts one member off from the others.

    It blocks both directions, or only the member's outgoing (`out`) or incoming (`in`) messages.
    The next `company` members in the list stay connected to the isolated member.
    """

    at: Milliseconds
    span: Milliseconds
    node: str
    way: Literal["both", "in", "out"] = "both"
    company: int = 0


class Link(Value, frozen=True, tag="link"):
    """A fault that degrades the links from `source` to `target` (`any` means all members)."""

    at: Milliseconds
    span: Milliseconds
    source: str
    target: str
    latency: Milliseconds = 0
    jitter: Milliseconds = 0
    loss: Percent = 0
    duplicate: Percent = 0
    reorder: Percent = 0
    drop: tuple[str, ...] = ()
    """Kinds of messages (`MESSAGES`) that are dropped."""
    hold: bool = False
    """True if messages are held back, and delivered when the fault ends."""
    burst: int = 0
    """The length of bursts of lost messages; 0 means that losses are independent."""
    bandwidth: int = 0
    """The bandwidth in bytes per second; 0 means unlimited."""


class BadDisk(Value, frozen=True, tag="disk"):
    """A fault of one member's disk.

    The disk is slow, fails every write (`error`), fails some writes (`failing`), or is `full`. A
    failed write stops the member, which restarts when the fault ends.
    """

    at: Milliseconds
    span: Milliseconds
    node: str
    slow: Milliseconds = 0
    fault: Literal["", "error", "full", "failing"] = ""


class BadClock(Value, frozen=True, tag="clock"):
    """A fault that makes a member's clock drift by `drift` percent and jump by `jump` ms."""

    at: Milliseconds
    span: Milliseconds
    node: str
    drift: Percent = 0
    jump: Milliseconds = 0


class Corrupt(Value, frozen=True, tag="corrupt"):
    """A fault that kills a member and flips a bit in its log or snapshot.

    The member must refuse to start, and its disk counts as lost.
    """

    at: Milliseconds
    node: str
    where: Literal["log", "snapshot"] = "log"
    down: Milliseconds = 100


class Slow(Value, frozen=True, tag="slow"):
    """A fault that slows a member down, so that handling each input takes `step` milliseconds."""

    at: Milliseconds
    span: Milliseconds
    node: str
    step: Milliseconds = 1


class Late(Value, frozen=True, tag="late"):
    """A fault that delays a member's timers by up to `lateness`."""

    at: Milliseconds
    span: Milliseconds
    node: str
    lateness: Milliseconds = 10


class Reset(Value, frozen=True, tag="reset"):
    """A fault that resets a member's connections, losing the messages in flight."""

    at: Milliseconds
    node: str
    half_open: bool = False
    """True if the peers notice the reset only when they next send a message."""


class Replay(Value, frozen=True, tag="replay"):
    """A fault that duplicates Raft messages, and delivers the copies `delay` milliseconds later."""

    at: Milliseconds
    span: Milliseconds
    message: str
    """One of `MESSAGES`, or `any`."""
    delay: Milliseconds
    share: Percent = 100
    node: str = ANY
    """The member whose incoming messages are duplicated."""


class Change(Value, frozen=True, tag="change"):
    """A membership change request to the leader, which is retried for up to `span` milliseconds."""

    at: Milliseconds
    change: str
    """One of `CHANGES`."""
    node: str
    """The member to change; for `add` and `learn`, a machine that has never been a member."""
    by: str = ""
    """For `replace`: the new member."""
    joint: bool = False
    """True to use a joint configuration even if a single-server change would suffice."""
    stay: bool = False
    """Keep the joint configuration until the operator asks to `leave` it."""
    span: Milliseconds = 500


class Transfer(Value, frozen=True, tag="transfer"):
    """A request that the leader transfer its leadership to the member `node`."""

    at: Milliseconds
    node: str


class Campaign(Value, frozen=True, tag="campaign"):
    """A request that a member start an election immediately; `any` means all members."""

    at: Milliseconds
    node: str


class Rotate(Value, frozen=True, tag="rotate"):
    """A request that a member rotate the encryption key of its Raft log."""

    at: Milliseconds
    node: str


class Burst(Value, frozen=True, tag="burst"):
    """A burst of `count` simultaneous writes to one member, sent without waiting for responses."""

    at: Milliseconds
    node: str
    count: int = 10


Fault = (
    Crash
    | CrashOnEvent
    | PowerLoss
    | Pause
    | Partition
    | Isolate
    | Link
    | BadDisk
    | BadClock
    | Corrupt
    | Slow
    | Late
    | Reset
    | Replay
    | Change
    | Transfer
    | Campaign
    | Rotate
    | Burst
)


def member_name(id: int) -> str:
    """Return the name of the member with this Raft id."""
    return f"m{id}"


def raft_id(name: str) -> int:
    """Return the id of a member: 3 for `m3`."""
    return int(name[1:])


def _get_delay_added_by_fault(fault: Fault) -> Milliseconds:
    match fault:
        case Link():
            return fault.latency + fault.jitter
        case BadDisk():
            return fault.slow
        case Slow():
            return fault.step
        case Late():
            return fault.lateness
        case _:
            return 0


class Plan(Value, frozen=True):
    """The input of one Raft fuzzing run: cluster settings, client workload and faults."""

    seed: int = 1
    """The random seed, which determines latencies and election timeouts."""
    members: int = 3
    """The initial number of members."""
    tick: Milliseconds = 50
    """The interval between Raft ticks, in milliseconds."""
    election_ticks: int = 4
    """The minimum election timeout, in ticks."""
    heartbeat_ticks: int = 1
    """The number of ticks between a leader's heartbeats."""
    pre_vote: bool = False
    """True if simswarm's own Raft uses PreVote."""
    transport: str = "stream"
    """The transport of Raft messages: streams keep the order; datagrams may be lost or repeated."""
    network: str = "perfect"
    """The network's quality apart from faults: `perfect`, `lan` or `slow`."""
    message_bytes: int = 65_535
    """The maximum size of an append in bytes; 1 limits each append to a single entry."""
    inflight: int = 256
    """Maximum number of unacknowledged appends per follower."""
    fault_phase: Milliseconds = 3000
    """The duration of the fault phase in milliseconds, after which a majority is healed."""
    clients: int = 2
    """The number of concurrent clients."""
    think: Milliseconds = 50
    """The mean time in milliseconds between a response and the client's next command."""
    keys: int = 1
    """The number of registers."""
    retry: bool = True
    """True if clients retry a timed-out command at another member, with the same sequence number.
    """
    core: int = 0
    """The number of members that are healed (at least a majority); 0 means all."""
    core_first: int = 0
    """The first of the healed members, as an index into the list of members."""
    outside: str = "down"
    """The state of the members that are not healed: one of `OUTSIDES`."""
    stable: bool = False
    """True if the healed members must also keep their leader for a while."""
    transfer_to_all: bool = False
    """True if, in the end, the leadership is transferred to each healed voter in turn."""
    faults: tuple[Fault, ...] = ()
    """The faults to inject."""
    spares: int = 0
    """Standby machines that changes of the membership may add."""
    check_quorum: bool = True
    snapshot_every: int = 0
    """The number of entries between two snapshots; 0 disables snapshots."""
    snapshot_keep: int = 0
    """The number of log entries that are kept after a snapshot, for slow followers."""
    snapshot_ticks: int = 0
    """The ticks after which a snapshot is sent again; 0 selects four minimum election timeouts."""
    chunk_bytes: int = 0
    """The size of the chunks in which a snapshot is sent; 0 selects the managers' default size."""
    segment_bytes: int = 0
    """The size of a log segment in bytes; 0 selects the managers' default size."""
    encrypted: bool = False
    """True if the logs are encrypted."""
    reads: str = "log"
    lease_tolerance: Percent = DRIFT_PERCENT
    """The difference between the rates of two clocks that leases tolerate."""
    share_of_reads: Percent = 25
    pinned: bool = False
    """True if each client always contacts the same member, even if it is not the leader."""
    value_bytes: int = 0
    """The length to which written values are padded."""
    session_life: Milliseconds = 0
    """The idle time in milliseconds after which a client session expires; 0 means never."""
    uncommitted_bytes: int = 0
    """The maximum total size of a leader's uncommitted entries; 0 means unlimited."""
    apply_bytes: int = 0
    """The maximum size of a batch of applied entries; 0 means unlimited."""
    toggle_pre_vote: bool = False
    """True if each member toggles pre-vote at every restart."""
    max_steps: int = 0
    """The limit on simulation steps, which detects infinite loops; 0 selects a default."""
    ops: tuple[str, ...] = ()
    """The operations that clients choose from, uniformly; empty allows all operations."""
    required: tuple[Fault, ...] = ()
    """The faults that must have an effect for the run to pass: those of a scenario's events without
    `may_fail`. A generated plan requires none, because random faults often miss their target.
    """

    @property
    def machines(self) -> tuple[str, ...]:
        """The names of the initial members and of the standby machines."""
        return tuple(f"m{number}" for number in range(1, self.members + self.spares + 1))

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the initial members."""
        return tuple(f"m{number}" for number in range(1, self.members + 1))

    @property
    def step_limit(self) -> int:
        """The number of simulation steps after which an infinite loop is reported."""
        ticks = (self.fault_phase + self.longest_delay) // self.tick
        return self.max_steps or 20_000 + 100 * len(self.machines) * ticks

    @property
    def longest_delay(self) -> Milliseconds:
        """The longest delay that all faults together can add to a message, write, step or timer.

        Such a delay can continue after its fault has ended.
        """
        return sum(map(_get_delay_added_by_fault, self.faults))

    @property
    def majority(self) -> int:
        """The quorum size of the initial membership."""
        return self.members // 2 + 1

    @property
    def max_election_timeout(self) -> Milliseconds:
        """The longest election timeout."""
        return 2 * self.election_ticks * self.tick

    @property
    def max_lease_drift(self) -> Percent:
        """The drift that each clock may have in either direction, so that leases stay safe."""
        return 100 * self.lease_tolerance // (200 + self.lease_tolerance)

    def validate(self) -> None:
        """Check the values of all fields.

        Raises:
            InvalidSpec: the plan can't be run.
        """
        _check_range("members", self.members, 1, MAX_MEMBERS)
        _check_range("tick", self.tick, 1, 60_000)
        _check_range("election_ticks", self.election_ticks, 2, 100)
        _check_range("heartbeat_ticks", self.heartbeat_ticks, 1, self.election_ticks - 1)
        _check_range("message_bytes", self.message_bytes, 1, 1 << 20)
        _check_range("inflight", self.inflight, 1, 4096)
        _check_range("fault_phase", self.fault_phase, 0, 3_600_000)
        _check_range("clients", self.clients, 0, 64)
        _check_range("think", self.think, 1, 60_000)
        _check_range("keys", self.keys, 1, 64)
        _check_range("spares", self.spares, 0, 8)
        if self.core:
            _check_range("core", self.core, self.majority, len(self.machines))
        _check_range("snapshot_every", self.snapshot_every, 0, 1 << 20)
        _check_range("snapshot_keep", self.snapshot_keep, 0, 1 << 20)
        _check_range("snapshot_ticks", self.snapshot_ticks, 0, 1 << 20)
        _check_range("chunk_bytes", self.chunk_bytes, 0, 1 << 30)
        _check_range("lease_tolerance", self.lease_tolerance, 0, 100)
        _check_range("segment_bytes", self.segment_bytes, 0, 1 << 30)
        _check_range("share_of_reads", self.share_of_reads, 0, 100)
        _check_range("value_bytes", self.value_bytes, 0, 1 << 16)
        _check_range("session_life", self.session_life, 0, 3_600_000)
        _check_range("uncommitted_bytes", self.uncommitted_bytes, 0, 1 << 30)
        _check_range("apply_bytes", self.apply_bytes, 0, 1 << 30)
        _check_range("max_steps", self.max_steps, 0, 1 << 30)
        _check_choice("transport", self.transport, TRANSPORTS)
        _check_choice("network", self.network, NETWORKS)
        _check_choice("outside", self.outside, OUTSIDES)
        _check_choice("reads", self.reads, READS)
        for op in self.ops:
            _check_choice("ops", op, OPS)
        if self.reads == "lease" and not self.check_quorum:
            raise InvalidSpec("lease reads require check_quorum to be enabled")
        if self.outside == "deaf" and not self.check_quorum:
            raise InvalidSpec(
                "'outside: deaf' requires check_quorum; otherwise a member that can send"
                " but not receive can prevent the others from committing"
            )
        for fault in self.faults:
            _check_range("at", fault.at, 0, 3_600_000)
            for name in targets(fault):
                _check_choice(type(fault).__name__, name, (*self.machines, LEADER, ANY))
            self._validate_fault(fault)

    def _validate_fault(self, fault: Fault) -> None:
        match fault:
            case CrashOnEvent(on=on, nth=nth):
                _check_choice("on", on, CRASH_EVENTS)
                _check_range("nth", nth, 1, 100_000)
            case Isolate(company=company):
                _check_range("company", company, 0, self.members)
            case BadClock(drift=drift) if self.reads == "lease":
                _check_range("drift", drift, -self.max_lease_drift, self.max_lease_drift)
            case BadClock(drift=drift):
                _check_range("drift", drift, -90, 900)
            case Link(drop=drop):
                for kind in drop:
                    _check_choice("drop", kind, MESSAGES)
            case Replay(message=message, share=share):
                _check_choice("message", message, (*MESSAGES, ANY))
                _check_range("share", share, 0, 100)
            case Burst(count=count):
                _check_range("count", count, 1, 1000)
            case Change(change=change, by=by):
                _check_choice("change", change, CHANGES)
                if change == "replace":
                    _check_choice("by", by, self.machines)
            case Partition(groups=groups):
                placed = [name for group in groups for name in group]
                if len(placed) != len(dict.fromkeys(placed)):
                    raise InvalidSpec("a member can't be in two groups of a partition")


def targets(fault: Fault) -> tuple[str, ...]:
    """Return the names of the members that a fault targets."""
    match fault:
        case PowerLoss(nodes=nodes):
            return nodes
        case Partition(groups=groups):
            return tuple(name for group in groups for name in group)
        case Link(source=source, target=target):
            return (source, target)
        case Replay(node=node):
            return () if node == ANY else (node,)
        case Change(node=node, by=by):
            return (node, by) if by else (node,)
        case _:
            return (fault.node,)


def _check_range(name: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise InvalidSpec(f"{name} is {value}; expected a value between {low} and {high}", name)


def _check_choice(name: str, value: str, choices: tuple[str, ...]) -> None:
    if value not in choices:
        raise InvalidSpec(f"{name} is {value!r}; expected one of {', '.join(choices)}", name)
