"""Generates random faults, with one generator function per fault variant (listed in `FORMS`).

Each function draws the nodes and the severity for a given time slot. It returns events as in a
scenario file, or none if the scenario has nothing that the fault could hit.

Invariants:
    I1. Every fault that can be undone ends within its time slot.

Source: FoundationDB's and TigerBeetle's simulators, Jepsen's nemeses.
`expand.py` chooses the form and the time, and `budget.py` limits the faults.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, NamedTuple, TypeAlias

from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration, Instant, format_duration
from simswarm.swarm.model.specs import Replicated

EventData: TypeAlias = dict[str, Any]
"""An event in scenario file syntax, without an id."""


class TimeSlot(NamedTuple):
    """The time interval that is available to one fault."""

    at: Instant
    span: Duration

    @property
    def end(self) -> Instant:
        """The time by which the fault must be reverted."""
        return self.at + self.span


class Scope:
    """The nodes and services of a scenario that random faults can target."""

    def __init__(
        self,
        scenario: Scenario,
        max_faulty: int,
        *,
        leader: bool = False,
        spared: Collection[str] = (),
    ) -> None:
        """Collect the possible targets.

        With `leader`, half of the picks of a single manager yield the selector `leader`. Nodes in
        `spared` are never picked by name.
        """
        cluster = scenario.cluster
        self.managers = tuple(name for name in cluster.manager_names if name not in spared)
        self._targets = (*self.managers, *(("leader",) * len(self.managers) if leader else ()))
        self.workers = tuple(name for name in cluster.worker_names if name not in spared)
        self.max_faulty = max_faulty
        """The maximum number of managers that may be faulty at once."""
        self.zones = {
            zone: tuple(machine.name for machine in cluster.machines if machine.zone == zone)
            for zone in dict.fromkeys(machine.zone for machine in cluster.machines)
            if zone is not None
        }
        self.services = {
            spec.name: spec.mode.replicas
            for spec in scenario.services
            if isinstance(spec.mode, Replicated)
        }

    def pick_node(self, rng: RandomStream) -> str:
        """Draw a manager or a worker, with equal probability."""
        if not self.workers or (self.max_faulty and rng.one_in(2)):
            return rng.choice(self._targets)
        return rng.choice(self.workers)

    def pick_nodes(self, rng: RandomStream) -> tuple[str, ...]:
        """Draw one node, or sometimes several."""
        if not rng.one_in(4):
            return (self.pick_node(rng),)
        count = rng.number(0, self.max_faulty)
        managers = rng.sample(self.managers, count)
        workers = rng.sample(self.workers, rng.number(0, (len(self.workers) + 1) // 2))
        return (*managers, *workers) or (self.pick_node(rng),)


Form: TypeAlias = Callable[[RandomStream, Scope, TimeSlot], list[EventData]]


def _to_target_selector(names: tuple[str, ...]) -> str | list[str]:
    return names[0] if len(names) == 1 else list(names)


def _build_event(slot: TimeSlot, **action: Any) -> EventData:
    return {"at": format_duration(slot.at), **action, "for": format_duration(slot.span)}


def _draw_one_way_link(rng: RandomStream, scope: Scope) -> EventData:
    """Pick a random node, and select either its inbound or its outbound links."""
    name = scope.pick_node(rng)
    ends = (name, "all") if rng.one_in(2) else ("all", name)
    return {"from": ends[0], "to": ends[1], "oneway": True}


# ── processes ────────────────────────────────────────────────────────────────────────────────


def kill(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that kills the Docker daemon on random nodes."""
    return [
        _build_event(
            slot, crash={"target": _to_target_selector(scope.pick_nodes(rng)), "lose": "nothing"}
        )
    ]


def power_loss(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a power failure on random machines, which loses unsynced disk writes."""
    return [
        _build_event(
            slot, crash={"target": _to_target_selector(scope.pick_nodes(rng)), "lose": "unsynced"}
        )
    ]


def power_loss_mid_step(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a power failure in the middle of a node's handling of an event.

    The crash occurs just before the node sends a message, writes to disk or sets a timer.
    """
    name = scope.pick_node(rng)
    crash = {"target": name, "lose": "unsynced", "at_effect": rng.log_uniform(1, 64)}
    return [_build_event(slot, crash=crash)]


def zone_power_loss(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a power failure of all machines in one availability zone."""
    if not scope.zones:
        return []
    names = scope.zones[rng.choice(tuple(scope.zones))]
    return [_build_event(slot, crash={"target": _to_target_selector(names), "lose": "unsynced"})]


def freeze_machines(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that stops random machines."""
    return [_build_event(slot, freeze=_to_target_selector(scope.pick_nodes(rng)))]


def pause_nodes(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that suspends the processes of random nodes."""
    return [_build_event(slot, pause=_to_target_selector(scope.pick_nodes(rng)))]


def slow_down(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that slows down all processing on one node."""
    name = scope.pick_node(rng)
    slow = {"target": name, "service_time": rng.time(MILLISECOND, 64 * MILLISECOND)}
    return [_build_event(slot, slow=slow)]


# ── network ──────────────────────────────────────────────────────────────────────────────────


def isolate(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a network partition that isolates random nodes from all others."""
    return [_build_event(slot, partition=[list(scope.pick_nodes(rng))])]


def split(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Partition a minority of the managers, with about half of the workers, from the rest."""
    if not scope.max_faulty or len(scope.managers) < 2:
        return []
    limit = min(scope.max_faulty, len(scope.managers) - 1)
    apart = tuple(rng.sample(scope.managers, rng.number(1, limit)))
    workers = tuple(name for name in scope.workers if rng.one_in(2))
    return [_build_event(slot, partition=[[*apart, *workers]])]


def isolate_zone(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a network partition that isolates one availability zone."""
    if len(scope.zones) < 2:
        return []
    names = scope.zones[rng.choice(tuple(scope.zones))]
    return [_build_event(slot, partition=[list(names)])]


def flapping(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a flapping connection: one node is repeatedly disconnected and reconnected."""
    name = scope.pick_node(rng)
    times = rng.number(2, 4)
    each = max(MILLISECOND, slot.span // (2 * times) // MILLISECOND * MILLISECOND)
    cuts = [TimeSlot(slot.at + 2 * number * each, each) for number in range(times)]
    return [_build_event(cut, partition=[[name]]) for cut in cuts]


def bridge_only(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a partial partition in which only one manager reaches both manager groups."""
    limit = min(scope.max_faulty, len(scope.managers) - 2)
    if limit < 1:
        return []
    apart = rng.sample(scope.managers, rng.number(1, limit))
    bridge = rng.choice([name for name in scope.managers if name not in apart])
    others = [name for name in scope.managers if name not in (*apart, bridge)]
    link = {
        "from": _to_target_selector(tuple(apart)),
        "to": _to_target_selector(tuple(others)),
        "loss": "100%",
    }
    return [_build_event(slot, link=link)]


def noise(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make links lose, delay, duplicate or reorder messages, or limit their bandwidth."""
    link: EventData = {"from": rng.choice(("managers", "all", scope.pick_node(rng))), "to": "all"}
    for part in rng.subset(("loss", "latency", "duplicate", "reorder", "bursts", "bandwidth")):
        match part:
            case "bandwidth":
                link["bandwidth"] = f"{rng.log_uniform(64, 8192)}kbit"
            case "loss":
                link["loss"] = f"{rng.log_uniform(1, 32)}%"
            case "latency":
                link["latency"] = rng.time(10 * MILLISECOND, 640 * MILLISECOND)
                link["jitter"] = rng.time(5 * MILLISECOND, 320 * MILLISECOND)
            case "bursts":
                link["loss"] = link.get("loss", f"{rng.log_uniform(1, 16)}%")
                link["burst"] = rng.log_uniform(2, 32)
            case _:
                link[part] = f"{rng.log_uniform(1, 32)}%"
    return [_build_event(slot, link=link)]


def one_way_loss(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that drops either all inbound or all outbound messages of a node."""
    return [_build_event(slot, link={**_draw_one_way_link(rng, scope), "loss": "100%"})]


def hold_messages(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Hold the messages to or from a node, then deliver them all at once."""
    return [_build_event(slot, link={**_draw_one_way_link(rng, scope), "hold": True})]


def swizzle_clog(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate overlapping faults that hold back the messages of several nodes.

    The faults begin and end at different times.
    """
    names = scope.pick_nodes(rng)
    events = []
    for name in names:
        half = slot.span // MILLISECOND // 2
        start = slot.at + rng.number(0, half) * MILLISECOND
        length = max(1, rng.number(half // 2, max(half // 2, half - 1))) * MILLISECOND
        own = TimeSlot(start, max(MILLISECOND, min(length, slot.end - start)))
        events.append(_build_event(own, link={"from": name, "to": "all", "hold": True}))
    return events


def gray_failure(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a gray failure: a node's heartbeats are delivered, but its data is not."""
    name = scope.pick_node(rng)
    kinds = "UpdateTaskStatus" if name in scope.workers else "AppendEntries"
    how: EventData = rng.choice(({"mtu": 200}, {"drop": kinds}))
    return [_build_event(slot, link={"from": name, "to": "all", **how})]


# ── disks and clocks ─────────────────────────────────────────────────────────────────────────


def slow_disk(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that adds latency to every fsync of a disk."""
    slow = rng.time(10 * MILLISECOND, 640 * MILLISECOND)
    return [_build_event(slot, disk={"target": scope.pick_node(rng), "slow": slow})]


def full_disk(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a disk-full fault, during which the node can start no containers."""
    return [_build_event(slot, disk={"target": scope.pick_node(rng), "full": True})]


def failing_disk(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate disk write errors, which stop the node until the fault ends."""
    name = scope.pick_node(rng)
    error = rng.choice(("100%", "10%", "1%"))
    return [_build_event(slot, disk={"target": name, "error": error})]


def damaged_disk(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that corrupts a manager's Raft log, so that its restart fails."""
    if not scope.max_faulty:
        return []
    name = rng.choice(scope.managers)
    damage = {"at": format_duration(slot.at), "disk": {"target": name, "corrupt": "1%"}}
    crash = _build_event(slot, crash={"target": name, "lose": "nothing"})
    return [damage, crash]


def lost_disk(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a crash that erases a machine's disk; an affected manager stays down."""
    return [_build_event(slot, crash={"target": scope.pick_node(rng), "lose": "disk"})]


def jump(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that steps a node's wall clock forward or backward."""
    sign = rng.choice(("", "-"))
    clock = {"target": scope.pick_node(rng), "jump": sign + rng.time(SECOND, HOUR)}
    return [_build_event(slot, clock=clock)]


def drift(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that makes a node's monotonic clock run too fast or too slow."""
    sign = rng.choice(("", "-"))
    clock = {"target": scope.pick_node(rng), "drift": f"{sign}{rng.log_uniform(100, 300_000)}ppm"}
    return [_build_event(slot, clock=clock)]


def late_timers(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Generate a fault that makes a node's timers fire late."""
    late = f"0ms..{rng.time(10 * MILLISECOND, 1280 * MILLISECOND)}"
    return [_build_event(slot, clock={"target": scope.pick_node(rng), "late": late})]


# ── operators ────────────────────────────────────────────────────────────────────────────────


def rescale(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Scale a service, and restore its replicas afterwards."""
    if not scope.services:
        return []
    name = rng.choice(tuple(scope.services))
    replicas = scope.services[name]
    there = {"at": format_duration(slot.at), "scale": {name: rng.number(0, 2 * replicas + 1)}}
    back = {"at": format_duration(slot.end), "scale": {name: replicas}}
    return [there, back]


def force_update(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Replace all tasks of a service (`docker service update --force`)."""
    if not scope.services:
        return []
    update = {"service": rng.choice(tuple(scope.services)), "force": True}
    return [{"at": format_duration(slot.at), "update": update}]


def drain_node(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Drain a node, and activate it again."""
    return [_build_event(slot, drain=rng.choice((*scope.managers, *scope.workers)))]


def restart_node(rng: RandomStream, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Restart a node's process within a second."""
    short = TimeSlot(slot.at, min(slot.span, SECOND))
    return [_build_event(short, crash={"target": scope.pick_node(rng), "lose": "nothing"})]


FORMS: dict[str, tuple[Form, ...]] = {
    "crash": (kill, power_loss, power_loss_mid_step, zone_power_loss),
    "pause": (pause_nodes,),
    "freeze": (freeze_machines,),
    "slow": (slow_down,),
    "partition": (isolate, split, isolate_zone, bridge_only, flapping),
    "link": (noise, one_way_loss, hold_messages, swizzle_clog, gray_failure),
    "disk": (slow_disk, full_disk, failing_disk, damaged_disk, lost_disk),
    "clock": (jump, drift, late_timers),
    "operate": (rescale, force_update, drain_node, restart_node),
}
"""The fault generators for each kind that `nemesis: {pick: …}` accepts."""
