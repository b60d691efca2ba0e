"""Records of injected faults, and of their ends."""

from __future__ import annotations

from typing import Literal, TypeAlias

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.record import Bytes, PerMillion, TraceRecord

Lose: TypeAlias = Literal["nothing", "unsynced", "disk"]
"""The data that a crash loses: none (the process was killed), unsynced writes (power loss), or the
whole disk.
"""
Fate: TypeAlias = Literal["die", "stop", "run"]
"""The effect of a node crash on its containers.

`die`: they die with the node. `stop`: they run until the engine restarts and stops them. `run`:
they keep running.
"""
LinkKind: TypeAlias = Literal["raft", "gossip", "overlay"]
"""The kinds of traffic that a firewall can distinguish by port.

`raft` is port 2377 (the entire control plane), `gossip` is port 7946, and `overlay` is port 4789
(traffic between containers).
"""


class FaultBegan(TraceRecord, frozen=True, kw_only=True, tag="fault.begin"):
    """A fault begins. The latest record of this node whose kind is `cause` describes it."""

    id: int
    cause: str


class FaultEnded(TraceRecord, frozen=True, kw_only=True, tag="fault.end"):
    """The fault with this `id` no longer has any effect."""

    id: int


class NetworkPartitioned(TraceRecord, frozen=True, kw_only=True, tag="network.partition"):
    """Nodes of different groups (each a string, `m1,w1`) can't reach each other.

    `fault` names the partition. `only` lists the affected kinds of traffic, unless all are.
    """

    targets: tuple[str, ...]
    groups: tuple[str, ...]
    fault: int
    only: tuple[LinkKind, ...] | None = None


class LinkChanged(TraceRecord, frozen=True, kw_only=True, tag="network.link"):
    """The links from sources to targets (nodes, racks or switches) change."""

    targets: tuple[str, ...]
    sources: tuple[str, ...]
    fault: int
    oneway: bool
    latency: Duration
    jitter: Duration
    loss: PerMillion
    duplicate: PerMillion
    reorder: PerMillion
    bandwidth: int
    burst: int | None = None
    hold: bool | None = None
    mtu: Bytes | None = None
    drop: tuple[str, ...] | None = None
    only: tuple[LinkKind, ...] | None = None
    quantiles: tuple[str, ...] | None = None


class NetworkHealed(TraceRecord, frozen=True, kw_only=True, tag="network.heal"):
    """A fault ends; if `fault` is null, all faults of these nodes or between these groups end."""

    targets: tuple[str, ...]
    fault: int | None
    groups: tuple[str, ...] | None = None


class ConnectionsReset(TraceRecord, frozen=True, kw_only=True, tag="network.reset"):
    """Connections between two nodes are reset; with `half_open`, only the second notices."""

    targets: tuple[str, ...]
    half_open: bool
    count: int


class RoutesChanged(TraceRecord, frozen=True, kw_only=True, tag="network.routes"):
    """The topology has no route left between these groups; empty when all are connected again."""

    groups: tuple[str, ...]


class SwitchCrashed(TraceRecord, frozen=True, kw_only=True, tag="switch.crash"):
    """A switch or a rack's switch loses power."""

    targets: tuple[str, ...]


class SwitchRestarted(TraceRecord, frozen=True, kw_only=True, tag="switch.restart"):
    """A switch is running again."""

    targets: tuple[str, ...]


class ProcessCrashed(TraceRecord, frozen=True, kw_only=True, tag="process.crash"):
    """A node stopped abruptly; `reason` is set if it halted itself.

    `containers` is present if only dockerd died.
    """

    targets: tuple[str, ...]
    lose: Lose
    reason: str
    containers: Fate = "die"


class ProcessBooted(TraceRecord, frozen=True, kw_only=True, tag="process.boot"):
    """A node boots for the first time."""

    targets: tuple[str, ...]
    boot: int


class ProcessRestarted(TraceRecord, frozen=True, kw_only=True, tag="process.restart"):
    """A node reboots; `boot` counts its boots."""

    targets: tuple[str, ...]
    boot: int


class PowerSwitched(TraceRecord, frozen=True, kw_only=True, tag="process.power"):
    """A machine is powered on, or loses power before it has finished booting.

    `due` is the scheduled time (a live run records it slightly later), and `process.restart`
    follows after `takes` (only an estimate on a real host).
    """

    targets: tuple[str, ...]
    on: bool
    takes: Duration
    due: Instant | None


class ProcessPaused(TraceRecord, frozen=True, kw_only=True, tag="process.pause"):
    """The process is paused; with `machine`, its containers and its network are frozen too."""

    targets: tuple[str, ...]
    machine: bool | None = None


class ProcessResumed(TraceRecord, frozen=True, kw_only=True, tag="process.resume"):
    """A paused process or a frozen machine resumes."""

    targets: tuple[str, ...]


class ProcessSlowed(TraceRecord, frozen=True, kw_only=True, tag="process.slow"):
    """Each step of the node takes `service_time` from now on."""

    targets: tuple[str, ...]
    service_time: Duration


class TimersDelayed(TraceRecord, frozen=True, kw_only=True, tag="process.late"):
    """The node's timers fire late by `lateness` from now on; empty: on time."""

    targets: tuple[str, ...]
    lateness: str


class DiskChanged(TraceRecord, frozen=True, kw_only=True, tag="disk.fault"):
    """A node's disk has a new state, or (`corrupt`) a durable record was damaged."""

    targets: tuple[str, ...]
    slow: Duration | None = None
    full: bool | None = None
    error: bool | None = None
    failing: PerMillion | None = None
    slower: str | None = None
    corrupt: str | None = None


class BackupTaken(TraceRecord, frozen=True, kw_only=True, tag="disk.backup"):
    """A manager's files are copied at this commit index."""

    index: int


class BackupRestored(TraceRecord, frozen=True, kw_only=True, tag="disk.restore"):
    """A manager's files are replaced by the copy from the time `taken`.

    If it was the only manager then, `raft.alone` follows, without `term`.
    """

    taken: Instant
    raft_id: int


class MemoryOccupied(TraceRecord, frozen=True, kw_only=True, tag="memory.fault"):
    """Processes outside containers use this much of the machine's memory from now on."""

    targets: tuple[str, ...]
    used: Bytes


class ClockChanged(TraceRecord, frozen=True, kw_only=True, tag="clock.fault"):
    """A node's clocks are changed; `drift` is in parts per billion."""

    targets: tuple[str, ...]
    skew: Duration
    drift: int | None
    jump: Duration


class RegistryChanged(TraceRecord, frozen=True, kw_only=True, tag="registry.fault"):
    """The registry is `down` or not from now on; `undone` is true if an outage has expired."""

    down: bool
    undone: bool
