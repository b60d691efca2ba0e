"""Injects the planned faults of a Raft fuzzing run into the simulation, and later heals them.

    fault.at ──> _inject_fault(fault) ──> world.crash, partition, …  ──span──> _end(…)
    heal_core()  recovery: the faults of a majority (the core) end; other members stay impaired

Invariants:
    I1. A member whose disk is lost, or was damaged so that it refuses to start, never boots again:
        it has forgotten its votes, and could vote twice in a term under its old id.
    I2. After `heal_core`, no further fault of the plan begins.
    I3. The target `leader` is resolved when the fault begins.

Related modules: `draw.py` selects the faults, `operator.py` requests membership changes and
leadership transfers, `replays.py` redelivers messages, `member_inspector.py` inspects the members,
and `run.py` determines the verdict.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from operator import call

from simswarm.hunt.raft.member_inspector import MemberInspector
from simswarm.hunt.raft.missed_faults import FaultTracker, MachineFault, Outage, is_only_a_filter
from simswarm.hunt.raft.node import HaltedMember, MemberBooter, OperatorRequests
from simswarm.hunt.raft.operator import Operator, Request
from simswarm.hunt.raft.plan import (
    ANY,
    FAILING_SHARE,
    LEADER,
    PERCENT,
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
from simswarm.hunt.raft.plan import targets as list_targets
from simswarm.hunt.raft.replays import MessageReplayer
from simswarm.swarm.base.effects import Effect, Halt, Input, Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.raftmember.consensus import REMOVED
from simswarm.worlds.sim.distributions import Uniform
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.machine.disk import DiskFault
from simswarm.worlds.sim.network.faults import FaultID, LinkFault
from simswarm.worlds.sim.network.profiles import perfect
from simswarm.worlds.sim.world import SimulatedWorld

_CUT = LinkFault(loss=100 * PERCENT)
_SOON = 1
"""A delay of one nanosecond, which schedules an action right after the current step's effects."""
_DURABLE_EVENTS = {"vote": "voted", "snapshot": "stored"}
"""Maps each event that writes to disk to the event that marks its first write as durable."""
_DIRECTORIES = {"log": ("wal/",), "snapshot": ("snap/",)}


class Nemesis(Observer):
    """The fault injector of a Raft fuzzing run: starts and heals each planned fault."""

    def __init__(
        self,
        world: SimulatedWorld,
        plan: Plan,
        inspector: MemberInspector | None = None,
        members: MemberBooter | None = None,
    ) -> None:
        """Schedule the plan's faults.

        `members` is given if the members run simswarm's own Raft; without it, no disk is corrupted.
        """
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
        """The active network faults."""
        self.tracker = FaultTracker(plan)
        requests = OperatorRequests() if members is None else members.operator_requests
        self.operator = Operator(world, plan, self._inspector, requests, self.fired, self.tracker)
        self.replays = MessageReplayer(world, Entropy(plan.seed, "/replays"), self.tracker)
        self._has_replays = any(isinstance(fault, Replay) for fault in plan.faults)
        self._is_recovering = False
        self._core: tuple[str, ...] = ()
        self._reconnected: tuple[str, ...] = ()
        """Members outside the core that `reconnect_unhealed_members` has reconnected."""
        self._event_crashes: list[tuple[CrashOnEvent, int]] = []
        """Pending `CrashOnEvent`s, each with the number of occurrences that it still awaits."""
        self._writing: dict[tuple[str, str], int] = {}
        """Boot numbers of members whose write is not durable yet, by member and event."""
        self._step_crashes: dict[str, CrashOnEvent] = {}
        """The pending faults that will crash a member in the middle of a step, by member."""
        self._is_crashing = False
        """True while the nemesis itself crashes a member, so that `on_crash` ignores the crash."""
        self._drifting: dict[str, None] = {}
        for fault in plan.faults:
            world.env.call_at(fault.at * MILLISECOND, self._inject_fault, fault)

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _inject_fault(self, fault: Fault) -> None:
        if self._is_recovering:
            return
        if _needs_leader_now(fault) and not self._resolve_target(LEADER):
            self.tracker.record_missing_leader(fault)
        fired_before = self.fired.total()
        self._begin_fault(fault)
        if self.fired.total() > fired_before and not _has_delayed_effect(fault):
            self.tracker.record_effect(fault)

    def _begin_fault(self, fault: Fault) -> None:
        match fault:
            case Crash(_, node, lose):
                self._crash_member(self._resolve_target(node), fault, lose, "crash")
            case CrashOnEvent():
                self._arm_crash_on_event(fault)
            case PowerLoss(_, nodes):
                for node in nodes:
                    self._crash_member(self._resolve_target(node), fault, "unsynced", "power_loss")
            case Pause(_, node, span):
                for name in self._resolve_targets(node):
                    if self.world.pause(name):
                        self.fired["pause"] += 1
                        self._schedule_after(span, self.world.resume, name)
            case Corrupt(_, node):
                self._corrupt_disk(self._resolve_target(node), fault)
            case Change() | Transfer() | Campaign() | Rotate() | Burst():
                self.operator.begin(fault)
            case Partition(_, span, groups, times):
                # A partition separates nobody if all running members are in the same group.
                for group in groups:
                    others = [name for other in groups if other != group for name in other]
                    self._require_running_member(fault, others, (2 * times - 1) * span)
                self._inject_partition(fault, times)
            case Isolate():
                self._isolate_member(fault)
            case Link():
                self._inject_link_fault(fault)
            case Reset(_, node, half_open):
                self._require_running_member(fault, self._resolve_targets(node), 0)
                self._reset_connections(self._resolve_target(node), half_open=half_open)
            case Replay(_, span, node=node):
                self.fired["replay"] += 1
                self.replays.begin(fault, self._resolve_targets(node))
                self._schedule_after(span, self.replays.end, fault)
            case BadDisk() | BadClock() | Slow() | Late():
                names = self._resolve_targets(fault.node)
                self._require_running_member(fault, names, fault.span)
                for name in names:
                    self._inject_machine_fault(name, fault)

    def _require_running_member(self, fault: Fault, names: Sequence[str], span: int) -> None:
        """Count a fault as effective only if one of these members runs during the next `span`."""
        members = [name for name in names if name in self.world.hosts]
        if members and not any(self.world.host(name).up for name in members):
            end = self.world.now + span * MILLISECOND
            self.tracker.record_stopped_targets(fault, members, end)

    def _inject_machine_fault(self, name: str, fault: MachineFault) -> None:
        span = fault.span
        world = self.world
        self.tracker.record_machine_fault(name, fault)
        match fault:
            case BadDisk():
                self._inject_disk_fault(name, fault)
            case BadClock(_, _, _, drift, jump):
                self.fired["clock"] += 1
                self._drifting[name] = None
                world.inject_clock_fault(name, drift=drift * 10_000_000, jump=jump * MILLISECOND)
                self._schedule_after(span, partial(world.inject_clock_fault, name, drift=0))
            case Slow(step=step):
                self.fired["slow"] += 1
                world.set_service_time(name, step * MILLISECOND)
                self._schedule_after(
                    span, self._call_unless_recovering, world.set_service_time, name, 0
                )
            case Late(lateness=lateness):
                self.fired["late"] += 1
                world.set_timer_lateness(name, Uniform(0, lateness * MILLISECOND))
                self._schedule_after(
                    span, self._call_unless_recovering, world.set_timer_lateness, name, None
                )

    def _schedule_after(self, span: int, function: Callable[..., object], *args: object) -> None:
        self.world.env.call_in(span * MILLISECOND, call, partial(function, *args))

    def _call_unless_recovering(self, function: Callable[..., object], *args: object) -> None:
        if not self._is_recovering:
            function(*args)

    def _resolve_target(self, node: str) -> str:
        """Resolve a fault's target, a member name or `leader`, to a member name.

        Return an empty string if there is no such member.
        """
        name = self._inspector.find_leader(self.world) if node == LEADER else node
        return name if name in self.world.hosts else ""

    def _resolve_targets(self, node: str) -> tuple[str, ...]:
        if node == ANY:
            return tuple(self.world.hosts)
        name = self._resolve_target(node)
        return (name,) if name else ()

    # ── processes ────────────────────────────────────────────────────────────────────────────

    def _crash_member(self, name: str, fault: Outage, lose: Loses, kind: str) -> None:
        if not name or name in self.lost:
            return
        if self._stop_member(name, lose):
            if lose == "disk":
                kind = "wipe"
                self.lost[name] = None
            self.fired[kind] += 1
            self._schedule_restart(name, fault)

    def _schedule_restart(self, name: str, fault: Outage) -> None:
        self.tracker.record_outage(name, fault, self.world.now)
        self._schedule_after(fault.down, self._restart_member, name)

    def _crash_on_event(self, name: str, fault: CrashOnEvent) -> None:
        if self.world.host(name).up:
            self.tracker.record_effect(fault)
        self._crash_member(name, fault, fault.lose, "crash_on_event")

    def _stop_member(self, name: str, lose: Loses) -> bool:
        """Crash a member without restarting it. Return False if it is down already."""
        self._step_crashes.pop(name, None)
        self._is_crashing = True
        has_crashed = self.world.crash(name, lose)
        self._is_crashing = False
        return has_crashed

    def _restart_member(self, name: str) -> None:
        host = self.world.host(name)
        gone = name in self.lost or name in self.removed
        if not self._is_recovering and not gone and host.boot_number:
            self.tracker.record_restart(name, self.world.now)
            self.world.restart(name)

    def _arm_crash_on_event(self, fault: CrashOnEvent) -> None:
        if fault.on != "effect":
            self._event_crashes.append((fault, fault.nth))
            return
        name = self._resolve_target(fault.node)
        if name and self.world.crash_at_effect(name, fault.nth, fault.lose):
            self._step_crashes[name] = fault

    def _corrupt_disk(self, name: str, fault: Corrupt) -> None:
        if self._damaged is None or not name or name in self.lost:
            return
        if not self._stop_member(name, "nothing"):
            return
        if self.world.damage_disk(name, 0, _DIRECTORIES[fault.where]):
            self.fired["corrupt"] += 1
            self._damaged[name] = None
        self._schedule_restart(name, fault)

    # ── network ──────────────────────────────────────────────────────────────────────────────

    def _heal_after(self, span: int, fault: FaultID) -> None:
        """End a network fault after `span`."""

        def heal() -> None:
            self.cuts.pop(fault, None)
            self.world.heal(fault)

        self.cuts[fault] = None
        self._schedule_after(span, heal)

    def _inject_partition(self, fault: Partition, repetitions: int) -> None:
        if self._is_recovering or repetitions < 1:
            return
        groups = [[name for name in group if name in self.world.hosts] for group in fault.groups]
        self.fired["partition"] += 1
        self._heal_after(fault.span, self.world.partition(groups))
        self._schedule_after(2 * fault.span, self._inject_partition, fault, repetitions - 1)

    def _isolate_member(self, fault: Isolate) -> None:
        name = self._resolve_target(fault.node)
        if not name:
            return
        names = tuple(self.world.hosts)
        start = names.index(name)
        rotated = names[start:] + names[:start]
        apart = rotated[: 1 + fault.company]
        others = rotated[1 + fault.company :]
        if others:
            self.fired["isolate"] += 1
            self._require_running_member(fault, apart, fault.span)
            self._require_running_member(fault, others, fault.span)
            self._heal_after(fault.span, self._cut_links(apart, others, fault.way))

    def _cut_links(self, nodes: Sequence[str], others: Sequence[str], way: str) -> FaultID:
        """Drop the messages between `nodes` and `others`.

        `way` is the blocked direction, as seen from `nodes`: `in`, `out` or `both`.
        """
        if way == "both":
            return self.world.partition([nodes, others])
        sources, targets = (nodes, others) if way == "out" else (others, nodes)
        return self.world.set_link(sources, targets, _CUT, oneway=True)

    def _inject_link_fault(self, fault: Link) -> None:
        sources = self._resolve_targets(fault.source)
        targets = self._resolve_targets(fault.target)
        if not sources or not targets:
            return
        self._require_running_member(fault, sources, fault.span)
        self._require_running_member(fault, targets, fault.span)
        if fault.drop:
            self.fired["filter"] += 1
            self.tracker.watch_filter(fault, sources, targets)
        elif fault.hold:
            self.fired["clog"] += 1
        else:
            self.fired["link"] += 1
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

    def _reset_connections(self, name: str, *, half_open: bool) -> None:
        if not name:
            return
        self.fired["reset"] += 1
        for other in self.world.hosts:
            if other != name:
                self.world.reset_connections(name, other, half_open=half_open)

    # ── disks ────────────────────────────────────────────────────────────────────────────────

    def _inject_disk_fault(self, name: str, fault: BadDisk) -> None:
        self.fired["disk"] += 1
        disk_fault = DiskFault(
            slow=fault.slow * MILLISECOND,
            full=fault.fault == "full",
            error=fault.fault == "error",
            failing=FAILING_SHARE * PERCENT if fault.fault == "failing" else 0,
        )
        self.world.set_disk_fault(name, disk_fault)
        self._schedule_after(fault.span, self._repair_disk, name)

    def _repair_disk(self, name: str) -> None:
        if self._is_recovering:
            return
        self.world.set_disk_fault(name, DiskFault())
        self._restart_member(name)

    # ── crashes at an event ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Mark a starting member as lost if its disk is corrupt, or else notify the inspector."""
        if isinstance(host.node, HaltedMember):
            self.lost[host.name] = None
        else:
            self._inspector.on_boot(host)
        if not self._is_recovering:
            self.tracker.record_boot(host.name, self.world.now)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Crash a member if its last input triggered a pending `CrashOnEvent` fault."""
        if effects and type(effects[-1]) is Halt and effects[-1].reason == REMOVED:
            self.removed[host.name] = None
        if self._is_recovering:
            return
        if self._has_replays:
            self.replays.on_step(host, input, effects)
        if self.tracker.unused_filters:
            self.tracker.match_filters(host.name, effects, self.world.now)
        if not self._event_crashes:
            return
        events = self._inspector.detect_events(host, effects)
        if type(input) is Written:
            events.append("synced")
            for begun, ended in _DURABLE_EVENTS.items():
                if self._writing.pop((host.name, begun), None) == host.boot_number:
                    events.append(ended)
        for begun in _DURABLE_EVENTS:
            if begun in events:
                self._writing[host.name, begun] = host.boot_number
        if not events:
            return
        for position, (fault, awaited) in enumerate(self._event_crashes):
            if fault.on not in events or not self._is_target(fault.node, host):
                continue
            if awaited > 1:
                self._event_crashes[position] = (fault, awaited - 1)
                continue
            del self._event_crashes[position]
            crash = partial(self._crash_on_event, host.name, fault)
            self.world.env.call_in(_SOON, self._call_unless_recovering, crash)
            break

    def _is_target(self, target: str, host: Host) -> bool:
        if target == LEADER:
            return self._inspector.is_leader(host)
        return target in (ANY, host.name)

    def on_crash(self, host: Host) -> None:
        """Schedule the restart of a member that crashed while handling an input, or halted."""
        fault = self._step_crashes.pop(host.name, None)
        if self._is_crashing or host.name in self.lost or host.name in self.removed:
            return
        if self._is_recovering:
            # a member of the core may only now notice an earlier error of its disk
            if host.name in self._core:
                self._schedule_after(self.plan.max_election_timeout, self.world.restart, host.name)
            return
        if fault is not None:
            self.fired["effect"] += 1
            self.tracker.record_effect(fault)
            self._schedule_restart(host.name, fault)
        elif host.disk.fault == DiskFault():
            self._schedule_after(self.plan.max_election_timeout, self._restart_member, host.name)

    # ── recovery ─────────────────────────────────────────────────────────────────────────────

    def heal_core(self, core: tuple[str, ...]) -> None:
        """Heal all faults on the members in `core`; the other members stay faulty."""
        self._is_recovering = True
        self._core = core
        self.operator.stop()
        self.replays.stop()
        world = self.world
        plan = self.plan
        world.heal()
        self.cuts.clear()
        # on a network that is too slow for its tick, a correct group would lose its leaders
        world.use_profile(perfect())
        known = self.list_started_members()
        outside = [name for name in known if name not in core]
        for name in known:
            self._repair_member(name)
        for name in outside:
            if plan.outside == "down":
                world.crash(name, "nothing")
            elif name not in self.lost and name not in self.removed:
                world.restart(name)
        if outside and plan.outside != "down":
            self._cut_links(
                core, outside, {"cut": "both", "mute": "in", "deaf": "out"}[plan.outside]
            )
        for name in core:
            world.restart(name)
        if any(isinstance(fault, Link) and fault.bandwidth for fault in plan.faults):
            # messages queued behind a link with low bandwidth would delay all later ones
            self._reconnect_members(self._core)

    def reconnect_unhealed_members(self) -> bool:
        """Restart and reconnect the members that were left down or partitioned during recovery.

        Return True if any member was reconnected. `isolate_from_leader` later partitions them
        again.
        """
        away = {**self.lost, **self.removed, **dict.fromkeys(self._core)}
        self._reconnected = tuple(name for name in self.list_started_members() if name not in away)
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
        """Partition the previously reconnected members from the leader, to test leader stability.

        These members keep starting elections, which must not depose the leader. Return True
        normally. If the leader is not among the healed members, partition them from all healed
        members instead and return False.
        """
        leader = self._inspector.find_leader(self.world)
        if leader not in self._core:
            self.world.partition([self._core, self._reconnected])
            return False
        for name in self._reconnected:
            self.world.partition([[name], [leader]])
        return True

    def list_started_members(self) -> list[str]:
        """Return the members that have ever been started."""
        return [name for name, host in self.world.hosts.items() if host.boot_number]

    def drop_delayed_messages(self) -> None:
        """Drop all messages in flight.

        A delayed message, or the response to it, could carry a higher term into the core and depose
        the leader long after the fault has ended.
        """
        self._reconnect_members(self.list_started_members())
        self.world.drop_datagrams()

    def _reconnect_members(self, members: Sequence[str]) -> None:
        """Reset all network connections of these members, discarding the messages in flight."""
        names = (*members, *(name for name in self.list_started_members() if name not in members))
        for place, name in enumerate(members):
            for other in names[place + 1 :]:
                self.world.reset_connections(name, other)

    def _repair_member(self, name: str) -> None:
        world = self.world
        host = world.host(name)
        world.resume(name)
        if name in self._step_crashes:
            world.cancel_pending_crash(name)
        if host.service_time:
            world.set_service_time(name, 0)
        if host.disk.fault != DiskFault():
            world.set_disk_fault(name, DiskFault())
        if "late" in self.fired:
            world.set_timer_lateness(name, None)
        if name in self._drifting:
            world.inject_clock_fault(name, drift=0)


def _needs_leader_now(fault: Fault) -> bool:
    """Return True if a fault needs a leader at its start time, and doesn't wait for one."""
    if isinstance(fault, Change) or (isinstance(fault, CrashOnEvent) and fault.on != "effect"):
        return False
    return isinstance(fault, Transfer) or LEADER in list_targets(fault)


def _has_delayed_effect(fault: Fault) -> bool:
    """Return True if a fault awaits a matching message, or a member that carries it out."""
    if isinstance(fault, Link):
        return bool(fault.drop) and is_only_a_filter(fault)
    return isinstance(fault, Replay | Request)
