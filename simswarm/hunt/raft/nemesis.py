"""Injects a plan's faults into a simulated world, and ends them.

    fault.at ──> _begin(fault) ──> world.crash, partition, …  ──span──> _end(…)
    heal_core()  recovery: the faults of a majority (the core) end; other members stay impaired

Invariants:
    I1. A member whose disk is lost, or was damaged so that it refuses to start, never boots again:
        it has forgotten its votes, and could vote twice in a term under its old id.
    I2. After `heal_core`, no further fault of the plan begins.
    I3. The target `leader` is resolved when the fault begins.

Not here: the choice of faults (`draw.py`), membership changes and transfers (`operator.py`),
repeated messages (`replays.py`), the members' state (`member_inspector.py`), verdicts (`run.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from operator import call

from simswarm.hunt.raft.member_inspector import MemberInspector
from simswarm.hunt.raft.node import HaltedMember, MemberBooter, OperatorRequests
from simswarm.hunt.raft.operator import Operator
from simswarm.hunt.raft.plan import (
    ANY,
    FAILING_SHARE,
    LEADER,
    BadClock,
    BadDisk,
    Burst,
    Campaign,
    Change,
    Corrupt,
    Crash,
    CrashOnEvent,
    Fault,
    Isolate,
    Late,
    Link,
    Loses,
    Partition,
    Pause,
    Plan,
    PowerLoss,
    Replay,
    Reset,
    Rotate,
    Slow,
    Transfer,
)
from simswarm.hunt.raft.replays import Replays
from simswarm.swarm.base.effects import Effect, Halt, Input, Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.raftmember.consensus import REMOVED
from simswarm.worlds.sim.distributions import Uniform
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.disk import DiskFault
from simswarm.worlds.sim.network.faults import FaultID, LinkFault
from simswarm.worlds.sim.network.profiles import perfect
from simswarm.worlds.sim.world import World

PERCENT = 10_000
"""One percent in parts per million."""
_CUT = LinkFault(loss=100 * PERCENT)
_SOON = 1
"""One nanosecond: right after the step's effects."""
_ENDS = {"vote": "voted", "snapshot": "stored"}
"""Events that write something, and the events at which its first write is durable."""
_FOLDERS = {"log": ("wal/",), "snapshot": ("snap/",)}


class Nemesis:
    """Injects the faults of one run."""

    def __init__(
        self,
        world: World,
        plan: Plan,
        inspector: MemberInspector | None = None,
        members: MemberBooter | None = None,
    ) -> None:
        """`members`: the members, if they run simswarm's own Raft; otherwise no disk is damaged."""
        self.world = world
        self.plan = plan
        self._inspector = inspector or MemberInspector()
        self._damaged = None if members is None else members.damaged
        self.lost: dict[str, None] = {}
        """Members whose disks are lost, or damaged so that they refuse to start."""
        self.removed: dict[str, None] = {}
        """Members that stopped after their removal from the group."""
        self.fired: Counter[str] = Counter()
        """Number of faults of each kind that had an effect."""
        self.cuts: dict[FaultID, None] = {}
        """Network faults in force."""
        requests = OperatorRequests() if members is None else members.operator_requests
        self.operator = Operator(world, plan, self._inspector, requests, self.fired)
        self.replays = Replays(world, Entropy(plan.seed, "/replays"))
        self._has_replays = any(isinstance(fault, Replay) for fault in plan.faults)
        self._is_recovering = False
        self._core: tuple[str, ...] = ()
        self._reconnected: tuple[str, ...] = ()
        """Members outside the core that `reconnect_outsiders` has reconnected."""
        self._event_crashes: list[CrashOnEvent] = []
        """Pending `CrashOnEvent`s; `nth` counts down."""
        self._writing: dict[tuple[str, str], int] = {}
        """Boot numbers of members whose write is not durable yet, by member and event."""
        self._downtimes: dict[str, int] = {}
        """Downtime in milliseconds of members that will crash in the middle of a step."""
        self._is_crashing = False
        """True during a crash by a fault, which restarts the member when it ends."""
        self._drifting: dict[str, None] = {}
        for fault in plan.faults:
            world.env.call_at(fault.at * MILLISECOND, self._begin, fault)

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _begin(self, fault: Fault) -> None:
        if self._is_recovering:
            return
        match fault:
            case Crash(_, node, lose, down):
                self._crash(self._resolve(node), lose, down, "crash")
            case CrashOnEvent():
                self._prepare_event_crash(fault)
            case PowerLoss(_, nodes, down):
                for node in nodes:
                    self._crash(self._resolve(node), "unsynced", down, "power_loss")
            case Pause(_, node, span):
                for name in self._resolve_all(node):
                    if self.world.pause(name):
                        self.fired["pause"] += 1
                        self._later(span, self.world.resume, name)
            case Corrupt(_, node):
                self._corrupt(self._resolve(node), fault)
            case Change() | Transfer() | Campaign() | Rotate() | Burst():
                self.operator.begin(fault)
            case Partition(_, _, _, times):
                self._partition(fault, times)
            case Isolate():
                self._isolate(fault)
            case Link():
                self._link(fault)
            case Reset(_, node, half_open):
                self._reset(self._resolve(node), half_open=half_open)
            case Replay(_, span):
                self.fired["replay"] += 1
                self.replays.begin(fault)
                self._later(span, self.replays.end, fault)
            case BadDisk() | BadClock() | Slow() | Late():
                for name in self._resolve_all(fault.node):
                    self._impair(name, fault)

    def _impair(self, name: str, fault: BadDisk | BadClock | Slow | Late) -> None:
        span, world = fault.span, self.world
        match fault:
            case BadDisk():
                self._disk(name, fault)
            case BadClock(_, _, _, drift, jump):
                self.fired["clock"] += 1
                self._drifting[name] = None
                world.fault_clock(name, drift=drift * 10_000_000, jump=jump * MILLISECOND)
                self._later(span, partial(world.fault_clock, name, drift=0))
            case Slow(step=step):
                self.fired["slow"] += 1
                world.set_service_time(name, step * MILLISECOND)
                self._later(span, self._unless_recovering, world.set_service_time, name, 0)
            case Late(lateness=lateness):
                self.fired["late"] += 1
                world.set_timer_lateness(name, Uniform(0, lateness * MILLISECOND))
                self._later(span, self._unless_recovering, world.set_timer_lateness, name, None)

    def _later(self, span: int, function: Callable[..., object], *args: object) -> None:
        self.world.env.call_in(span * MILLISECOND, call, partial(function, *args))

    def _unless_recovering(self, function: Callable[..., object], *args: object) -> None:
        if not self._is_recovering:
            function(*args)

    def _resolve(self, node: str) -> str:
        """Return the name of the target, which may be `leader`; "" if there is no such member."""
        name = self._inspector.leader(self.world) if node == LEADER else node
        return name if name in self.world.hosts else ""

    def _resolve_all(self, node: str) -> tuple[str, ...]:
        if node == ANY:
            return tuple(self.world.hosts)
        name = self._resolve(node)
        return (name,) if name else ()

    # ── processes ────────────────────────────────────────────────────────────────────────────

    def _crash(self, name: str, lose: Loses, down: int, kind: str) -> None:
        if not name or name in self.lost:
            return
        if self._stop(name, lose):
            if lose == "disk":
                kind = "wipe"
                self.lost[name] = None
            self.fired[kind] += 1
            self._later(down, self._restart, name)

    def _stop(self, name: str, lose: Loses) -> bool:
        """Crash a member without restarting it. Return False if it is down already."""
        self._downtimes.pop(name, None)
        self._is_crashing = True
        has_crashed = self.world.crash(name, lose)
        self._is_crashing = False
        return has_crashed

    def _restart(self, name: str) -> None:
        host = self.world.host(name)
        gone = name in self.lost or name in self.removed
        if not self._is_recovering and not gone and host.boot_number:
            self.world.restart(name)

    def _prepare_event_crash(self, fault: CrashOnEvent) -> None:
        if fault.on != "effect":
            self._event_crashes.append(fault)
            return
        name = self._resolve(fault.node)
        if name and self.world.crash_at_effect(name, fault.nth, fault.lose):
            self._downtimes[name] = fault.down

    def _corrupt(self, name: str, fault: Corrupt) -> None:
        if self._damaged is None or not name or name in self.lost:
            return
        if not self._stop(name, "nothing"):
            return
        if self.world.damage_disk(name, 0, _FOLDERS[fault.where]):
            self.fired["corrupt"] += 1
            self._damaged[name] = None
        self._later(fault.down, self._restart, name)

    # ── network ──────────────────────────────────────────────────────────────────────────────

    def _heal_after(self, span: int, fault: FaultID) -> None:
        """End a network fault after `span`."""

        def heal() -> None:
            self.cuts.pop(fault, None)
            self.world.heal(fault)

        self.cuts[fault] = None
        self._later(span, heal)

    def _partition(self, fault: Partition, left: int) -> None:
        if self._is_recovering or left < 1:
            return
        groups = [[name for name in group if name in self.world.hosts] for group in fault.groups]
        self.fired["partition"] += 1
        self._heal_after(fault.span, self.world.partition(groups))
        self._later(2 * fault.span, self._partition, fault, left - 1)

    def _isolate(self, fault: Isolate) -> None:
        name = self._resolve(fault.node)
        if not name:
            return
        names = tuple(self.world.hosts)
        start = names.index(name)
        rotated = names[start:] + names[:start]
        apart, others = rotated[: 1 + fault.company], rotated[1 + fault.company :]
        if others:
            self.fired["isolate"] += 1
            self._heal_after(fault.span, self._cut(apart, others, fault.way))

    def _cut(self, nodes: Sequence[str], others: Sequence[str], way: str) -> FaultID:
        """Drop the messages between nodes and the others: `both` ways, or only `in` or `out`."""
        if way == "both":
            return self.world.partition([nodes, others])
        sources, targets = (nodes, others) if way == "out" else (others, nodes)
        return self.world.set_link(sources, targets, _CUT, oneway=True)

    def _link(self, fault: Link) -> None:
        sources, targets = self._resolve_all(fault.source), self._resolve_all(fault.target)
        if not sources or not targets:
            return
        self.fired["filter" if fault.drop else "clog" if fault.hold else "link"] += 1
        link = LinkFault(
            latency=fault.latency * MILLISECOND,
            jitter=fault.jitter * MILLISECOND,
            loss=fault.loss * PERCENT,
            duplicate=fault.duplicate * PERCENT,
            reorder=fault.reorder * PERCENT,
            bandwidth=fault.bandwidth,
            burst=fault.burst,
            hold=fault.hold,
            drop=fault.drop,
        )
        self._heal_after(fault.span, self.world.set_link(sources, targets, link, oneway=True))

    def _reset(self, name: str, *, half_open: bool) -> None:
        if not name:
            return
        self.fired["reset"] += 1
        for other in self.world.hosts:
            if other != name:
                self.world.reset_connections(name, other, half_open=half_open)

    # ── disks ────────────────────────────────────────────────────────────────────────────────

    def _disk(self, name: str, fault: BadDisk) -> None:
        self.fired["disk"] += 1
        bad = DiskFault(
            slow=fault.slow * MILLISECOND,
            full=fault.fault == "full",
            error=fault.fault == "error",
            failing=FAILING_SHARE * PERCENT if fault.fault == "failing" else 0,
        )
        self.world.fault_disk(name, bad)
        self._later(fault.span, self._repair_disk, name)

    def _repair_disk(self, name: str) -> None:
        if self._is_recovering:
            return
        self.world.fault_disk(name, DiskFault())
        self._restart(name)

    # ── crashes at an event ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Note which members refuse to start."""
        if isinstance(host.node, HaltedMember):
            self.lost[host.name] = None
        else:
            self._inspector.booted(host)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Crash a member if its step contained the event that a `CrashOnEvent` waits for."""
        if effects and type(effects[-1]) is Halt and effects[-1].reason == REMOVED:
            self.removed[host.name] = None
        if self._is_recovering:
            return
        if self._has_replays:
            self.replays.on_step(host, input, effects)
        if not self._event_crashes:
            return
        events = self._inspector.events(host, effects)
        if type(input) is Written:
            events.append("synced")
            for begun, ended in _ENDS.items():
                if self._writing.pop((host.name, begun), None) == host.boot_number:
                    events.append(ended)
        for begun in _ENDS:
            if begun in events:
                self._writing[host.name, begun] = host.boot_number
        if not events:
            return
        for place, fault in enumerate(self._event_crashes):
            if fault.on not in events or not self._is_target(fault.node, host):
                continue
            if fault.nth > 1:
                self._event_crashes[place] = replace(fault, nth=fault.nth - 1)
                continue
            del self._event_crashes[place]
            crash = partial(self._crash, host.name, fault.lose, fault.down, "crash_on_event")
            self.world.env.call_in(_SOON, self._unless_recovering, crash)
            break

    def _is_target(self, wanted: str, host: Host) -> bool:
        if wanted == LEADER:
            return self._inspector.leads(host)
        return wanted in (ANY, host.name)

    def on_record(self, record: TraceRecord) -> None:
        """Ignore trace records."""

    def on_crash(self, host: Host) -> None:
        """Restart a member that stopped by itself because its disk failed."""
        down = self._downtimes.pop(host.name, None)
        if self._is_crashing or host.name in self.lost or host.name in self.removed:
            return
        if self._is_recovering:
            # a member of the core may only now notice an earlier error of its disk
            if host.name in self._core:
                self._later(self.plan.max_election_timeout, self.world.restart, host.name)
            return
        if down is not None:
            self.fired["effect"] += 1
            self._later(down, self._restart, host.name)
        elif host.disk.fault == DiskFault():
            self._later(self.plan.max_election_timeout, self._restart, host.name)

    # ── recovery ─────────────────────────────────────────────────────────────────────────────

    def heal_core(self, core: tuple[str, ...]) -> None:
        """End all faults of the core; keep the other members impaired until the end."""
        self._is_recovering = True
        self._core = core
        self.operator.stop()
        self.replays.stop()
        world, plan = self.world, self.plan
        world.heal()
        self.cuts.clear()
        # on a network that is too slow for its tick, a correct group would lose its leaders
        world.use_profile(perfect())
        known = self.started_members()
        outside = [name for name in known if name not in core]
        for name in known:
            self._repair(name)
        for name in outside:
            if plan.outside == "down":
                world.crash(name, "nothing")
            elif name not in self.lost and name not in self.removed:
                world.restart(name)
        if outside and plan.outside != "down":
            self._cut(core, outside, {"cut": "both", "mute": "in", "deaf": "out"}[plan.outside])
        for name in core:
            world.restart(name)
        if any(isinstance(fault, Link) and fault.bandwidth for fault in plan.faults):
            # messages queued behind a link with low bandwidth would delay all later ones
            self._reconnect(self._core)

    def reconnect_outsiders(self) -> bool:
        """Reconnect members that were down or cut off, until `isolate_from_leader`.

        Return False if there are none.
        """
        away = {**self.lost, **self.removed, **dict.fromkeys(self._core)}
        self._reconnected = tuple(name for name in self.started_members() if name not in away)
        plan = self.plan
        resists_disruption = plan.check_quorum or (plan.pre_vote and not plan.toggle_pre_vote)
        if plan.outside not in ("down", "cut") or not resists_disruption:
            self._reconnected = ()
        if self._reconnected:
            self.world.heal()
        for name in self._reconnected:
            self.world.restart(name)
            for other in self._core:
                # drop old messages from former leaders
                self.world.reset_connections(name, other)
        return bool(self._reconnected)

    def isolate_from_leader(self) -> bool:
        """Cut the reconnected members off from the leader only: they keep starting elections, and
        must not depose it. If one of them leads, cut them off from the core and return False."""
        leader = self._inspector.leader(self.world)
        if leader not in self._core:
            self.world.partition([self._core, self._reconnected])
            return False
        for name in self._reconnected:
            self.world.partition([[name], [leader]])
        return True

    def started_members(self) -> list[str]:
        """Return the members that have ever been started."""
        return [name for name, host in self.world.hosts.items() if host.boot_number]

    def drop_delayed_messages(self) -> None:
        """Drop all messages under way. One that a fault has delayed could bring a newer term into
        the core, itself or by its answer, and so depose a leader long after the fault."""
        self._reconnect(self.started_members())
        self.world.drop_datagrams()

    def _reconnect(self, members: Sequence[str]) -> None:
        """Replace the connections of these members."""
        names = (*members, *(name for name in self.started_members() if name not in members))
        for place, name in enumerate(members):
            for other in names[place + 1 :]:
                self.world.reset_connections(name, other)

    def _repair(self, name: str) -> None:
        world = self.world
        host = world.host(name)
        world.resume(name)
        if name in self._downtimes:
            world.cancel_pending_crash(name)
        if host.service_time:
            world.set_service_time(name, 0)
        if host.disk.fault != DiskFault():
            world.fault_disk(name, DiskFault())
        if "late" in self.fired:
            world.set_timer_lateness(name, None)
        if name in self._drifting:
            world.fault_clock(name, drift=0)
