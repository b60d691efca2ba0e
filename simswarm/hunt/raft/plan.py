"""Plans: the input of one run in a hunt, which is a random search for bugs in a Raft group.

    plan = settings (how many members, which network, …) + faults, each with its own time

People write and read faults as events of the scenario format. The classes here are their compiled
form (`planevents.py`), which is cheap enough to generate for a run of 20 ms.

A run depends on its plan alone. `seed` determines latencies, election time-outs and which write a
power loss tears; everything else is explicit. Removing a fault doesn't change the others, so that a
list of faults can be shortened one by one.

Invariants:
    I1. Equal plans give identical runs.
    I2. Times are whole milliseconds and probabilities whole percentages, so that files are exact.
    I3. Every plan that `Plan.validate` accepts can be run.

Faults stay within Raft's assumptions: a crash keeps synced data, a disk that reports a write as
synced has synced it, a member whose disk is lost or damaged never returns under its id, and clocks
differ no more than leases allow. Under these assumptions every violation is a bug.

Not here: how plans are drawn (`draw.py`), what a fault does (`nemesis.py`), the file's text
(`planfile.py`).
"""

from __future__ import annotations

from typing import Literal, get_args

from simswarm.hunt.raft.kv_state_machine import OPS
from simswarm.scenario.model.actions import CrashEvent, MembershipChange
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value

Loses = Literal["nothing", "unsynced", "disk"]
Milliseconds = int
Percent = int

LEADER = "leader"
"""Instead of a name: the leader at that moment. Without a leader the fault has no effect."""
ANY = "any"
"""Instead of a name: every member."""
CRASH_EVENTS: tuple[str, ...] = (*get_args(CrashEvent), "effect")
"""Events at which a member can crash. `effect`: while it handles one input (a step), before the
nth of the resulting effects, such as messages and disk writes."""
CHANGES = get_args(MembershipChange)
READS = ("log", "index", "lease")
"""Ways to read: by a log entry, by a confirmed read index, or within a lease."""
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
LEASE_DRIFT = 4
"""Maximum clock drift with lease reads, in per cent: clock rates must differ by at most 10 %."""
FAILING_SHARE: Percent = 30
"""Share of the writes that fail on a disk with intermittent errors."""
TRANSPORTS = ("stream", "datagram")
NETWORKS = ("perfect", "lan", "slow")
OUTSIDES = ("down", "cut", "mute", "deaf")
"""The state of members that are not healed: off; cut off both ways; no longer heard; no longer
hearing anything. If the healed members must also keep their leader, members of the first two kinds
return and reach everybody but the leader."""


class Crash(Value, frozen=True, tag="crash"):
    """A member crashes and restarts after `down`, unless its disk is lost."""

    at: Milliseconds
    node: str
    lose: Loses
    down: Milliseconds


class CrashOnEvent(Value, frozen=True, tag="crash_on_event"):
    """A member crashes right after a protocol event: the nth one from `at` on."""

    at: Milliseconds
    node: str
    on: str
    lose: Loses
    down: Milliseconds
    nth: int = 1
    """Crash on the nth occurrence."""


class PowerLoss(Value, frozen=True, tag="power_loss"):
    """Several members lose power at once, and with it what they had not synced."""

    at: Milliseconds
    nodes: tuple[str, ...]
    down: Milliseconds


class Pause(Value, frozen=True, tag="pause"):
    """A member's process is paused."""

    at: Milliseconds
    node: str
    span: Milliseconds


class Partition(Value, frozen=True, tag="partition"):
    """No messages pass between the groups. With `times` above 1 the partition comes and goes."""

    at: Milliseconds
    span: Milliseconds
    groups: tuple[tuple[str, ...], ...]
    times: int = 1


class Isolate(Value, frozen=True, tag="isolate"):
    """One member is cut off: both ways, or only its outgoing (`out`) or incoming (`in`) messages.
    `company` other members, the next ones in the list, stay connected with it."""

    at: Milliseconds
    span: Milliseconds
    node: str
    way: Literal["both", "in", "out"] = "both"
    company: int = 0


class Link(Value, frozen=True, tag="link"):
    """Links from `source` to `target` are impaired; `any` stands for all members."""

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
    """Messages wait, and are delivered when the fault ends."""
    burst: int = 0
    """Messages are lost in runs of this length; 0: one by one."""
    bandwidth: int = 0
    """Bytes a second; 0: no limit."""


class BadDisk(Value, frozen=True, tag="disk"):
    """A member's disk is slow, fails every write (`error`) or some (`failing`), or is `full`. A
    failed write stops the member; it restarts when the fault ends."""

    at: Milliseconds
    span: Milliseconds
    node: str
    slow: Milliseconds = 0
    fault: Literal["", "error", "full", "failing"] = ""


class BadClock(Value, frozen=True, tag="clock"):
    """A member's clock runs faster by `drift` (slower, if negative), and its wall clock jumps."""

    at: Milliseconds
    span: Milliseconds
    node: str
    drift: Percent = 0
    jump: Milliseconds = 0


class Corrupt(Value, frozen=True, tag="corrupt"):
    """A member is killed, and a bit of its log or its snapshot flips. It must refuse to start, and
    its disk counts as lost."""

    at: Milliseconds
    node: str
    where: Literal["log", "snapshot"] = "log"
    down: Milliseconds = 100


class Slow(Value, frozen=True, tag="slow"):
    """A member takes `step` milliseconds to handle each input."""

    at: Milliseconds
    span: Milliseconds
    node: str
    step: Milliseconds = 1


class Late(Value, frozen=True, tag="late"):
    """A member's timers fire up to `lateness` late."""

    at: Milliseconds
    span: Milliseconds
    node: str
    lateness: Milliseconds = 10


class Reset(Value, frozen=True, tag="reset"):
    """A member's connections break, and messages under way are lost."""

    at: Milliseconds
    node: str
    half_open: bool = False
    """The other ends notice when they next send something."""


class Replay(Value, frozen=True, tag="replay"):
    """Some messages between members are delivered a second time, `delay` later."""

    at: Milliseconds
    span: Milliseconds
    message: str
    """One of `MESSAGES`, or `any`."""
    delay: Milliseconds
    share: Percent = 100


class Change(Value, frozen=True, tag="change"):
    """The operator asks the leader for a change of the membership, and retries for `span`."""

    at: Milliseconds
    change: str
    """One of `CHANGES`."""
    node: str
    """The member; for `add` and `learn` a machine that has never been one."""
    by: str = ""
    """For `replace`: the new member."""
    joint: bool = False
    """Use a joint configuration even if a simple change would do."""
    stay: bool = False
    """Keep the joint configuration until the operator asks to `leave` it."""
    span: Milliseconds = 500


class Transfer(Value, frozen=True, tag="transfer"):
    """The leader is told to transfer leadership to a member."""

    at: Milliseconds
    node: str


class Campaign(Value, frozen=True, tag="campaign"):
    """A member starts an election at once; `any`: all of them."""

    at: Milliseconds
    node: str


class Rotate(Value, frozen=True, tag="rotate"):
    """A member encrypts its log with a new key."""

    at: Milliseconds
    node: str


class Burst(Value, frozen=True, tag="burst"):
    """A member gets `count` writes at once, from clients that don't wait for answers."""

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
FAULTS: tuple[type[Fault], ...] = get_args(Fault)


def raft_id(name: str) -> int:
    """Return the id of a member: 3 for `m3`."""
    return int(name[1:])


def _delay(fault: Fault) -> Milliseconds:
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
    """The settings and faults of one run."""

    seed: int = 1
    """Determines latencies and election time-outs."""
    members: int = 3
    tick: Milliseconds = 50
    election_ticks: int = 4
    pre_vote: bool = False
    transport: str = "stream"
    """The transport of Raft messages: streams keep the order; datagrams may be lost or repeated."""
    network: str = "perfect"
    message_bytes: int = 65_535
    """The maximum size of an append; 1: one entry in each."""
    inflight: int = 256
    """Maximum number of unacknowledged appends per follower."""
    fault_phase: Milliseconds = 3000
    """Length of the phase with faults. Then a majority is healed, and has to recover."""
    clients: int = 2
    think: Milliseconds = 50
    """Average time between an answer and a client's next command."""
    keys: int = 1
    retry: bool = True
    """Clients repeat unanswered commands, with the same number, at another member."""
    core: int = 0
    """Number of members that are healed, at least a majority; 0: all."""
    core_first: int = 0
    """The first of the healed members, as an index into the list of members."""
    outside: str = "down"
    """The state of the members that are not healed: one of `OUTSIDES`."""
    stable: bool = False
    """True if the healed members must also keep their leader for a while."""
    faults: tuple[Fault, ...] = ()
    spares: int = 0
    """Standby machines that changes of the membership may add."""
    check_quorum: bool = True
    snapshot_every: int = 0
    """Entries between two snapshots; 0: no snapshots."""
    snapshot_keep: int = 0
    """Log entries that a snapshot leaves for slow followers."""
    segment_bytes: int = 0
    """Size of a log segment; 0: one segment holds everything."""
    encrypted: bool = False
    """Logs are encrypted."""
    reads: str = "log"
    share_of_reads: Percent = 25
    pinned: bool = False
    """Each client keeps asking one member, whether it leads or not."""
    value_bytes: int = 0
    """Values are padded to this length."""
    session_life: Milliseconds = 0
    """A client's session expires after this time without a command; 0: never."""
    uncommitted_bytes: int = 0
    """Limit of a leader's uncommitted entries; 0: none."""
    apply_bytes: int = 0
    """Entries are applied in batches of this size; 0: all at once."""
    toggle_pre_vote: bool = False
    """Members switch pre-vote on and off with every start."""
    max_steps: int = 0
    """A run with more steps counts as endless; 0: several times the usual number."""
    ops: tuple[str, ...] = ()
    """The only operations that clients use, each equally often; empty: all."""

    @property
    def machines(self) -> tuple[str, ...]:
        """The members and the standby machines."""
        return tuple(f"m{number}" for number in range(1, self.members + self.spares + 1))

    @property
    def names(self) -> tuple[str, ...]:
        """The initial members."""
        return tuple(f"m{number}" for number in range(1, self.members + 1))

    @property
    def step_limit(self) -> int:
        """The number of steps after which a run counts as endless."""
        ticks = (self.fault_phase + self.longest_delay) // self.tick
        return self.max_steps or 20_000 + 100 * len(self.machines) * ticks

    @property
    def longest_delay(self) -> Milliseconds:
        """The longest time by which the faults together can delay a message, write, step or timer.
        Such a delay outlasts the end of its fault."""
        return sum(map(_delay, self.faults))

    @property
    def majority(self) -> int:
        """The smallest number of members that can decide."""
        return self.members // 2 + 1

    @property
    def max_election_timeout(self) -> Milliseconds:
        """The longest election time-out."""
        return 2 * self.election_ticks * self.tick

    def validate(self) -> None:
        """Check the values of all fields.

        Raises:
            InvalidSpec: the plan can't be run.
        """
        _check_range("members", self.members, 1, 9)
        _check_range("tick", self.tick, 1, 60_000)
        _check_range("election_ticks", self.election_ticks, 2, 100)
        _check_range("message_bytes", self.message_bytes, 1, 1 << 20)
        _check_range("inflight", self.inflight, 1, 4096)
        _check_range("fault_phase", self.fault_phase, 0, 3_600_000)
        _check_range("clients", self.clients, 0, 64)
        _check_range("think", self.think, 1, 60_000)
        _check_range("keys", self.keys, 1, 64)
        _check_range("spares", self.spares, 0, 8)
        _check_range("snapshot_every", self.snapshot_every, 0, 1 << 20)
        _check_range("snapshot_keep", self.snapshot_keep, 0, 1 << 20)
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
            raise InvalidSpec("hunt: lease reads need check_quorum")
        if self.outside == "deaf" and not self.check_quorum:
            raise InvalidSpec(
                "hunt: outside 'deaf' needs check_quorum: without it a member that sends and"
                " doesn't hear can keep the others from committing"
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
            case BadClock(drift=drift):
                limit = LEASE_DRIFT if self.reads == "lease" else 90
                _check_range("drift", drift, -limit, 10 * limit if limit > LEASE_DRIFT else limit)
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
                    raise InvalidSpec("hunt: a member is in two groups of a partition")


def targets(fault: Fault) -> tuple[str, ...]:
    """Return the members that a fault names."""
    match fault:
        case PowerLoss(nodes=nodes):
            return nodes
        case Partition(groups=groups):
            return tuple(name for group in groups for name in group)
        case Link(source=source, target=target):
            return (source, target)
        case Replay():
            return ()
        case Change(node=node, by=by):
            return (node, by) if by else (node,)
        case _:
            return (fault.node,)


def _check_range(name: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise InvalidSpec(f"hunt: {name} is {value}, not within {low} to {high}")


def _check_choice(name: str, value: str, known: tuple[str, ...]) -> None:
    if value not in known:
        raise InvalidSpec(f"hunt: {name} is {value!r}, not one of {', '.join(known)}")
