"""Generates random faults: one function for each form of a fault, grouped by kind in `FORMS`.

Each function draws the nodes and the severity for a given time slot. It returns events as in a
scenario file, or none if the scenario has nothing that the fault could hit.

Invariants:
    I1. Every fault that can be undone ends within its time slot.

Source: FoundationDB's and TigerBeetle's simulators, Jepsen's nemeses.
Not here: which form is drawn and when (`expand.py`), which faults are allowed (`budget.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, NamedTuple, TypeAlias

from simswarm.runner.faults.dice import Dice
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration, Instant, format_duration
from simswarm.swarm.model.specs import Replicated

EventData: TypeAlias = dict[str, Any]
"""An event as a file has it, without an id."""


class TimeSlot(NamedTuple):
    """The time span in which a form may act."""

    at: Instant
    span: Duration

    @property
    def end(self) -> Instant:
        """The time at which everything must be undone."""
        return self.at + self.span


class Scope:
    """The nodes and services of a scenario that faults can be aimed at."""

    def __init__(
        self,
        scenario: Scenario,
        max_faulty: int,
        *,
        leader: bool = False,
        spared: Collection[str] = (),
    ) -> None:
        """`leader`: aim at `leader` instead of a manager by name, half of the time. `spared`:
        nodes that are never picked by name."""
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

    def pick_node(self, dice: Dice) -> str:
        """Draw a manager or a worker, with equal chance."""
        if not self.workers or (self.max_faulty and dice.one_in(2)):
            return dice.choice(self._targets)
        return dice.choice(self.workers)

    def pick_nodes(self, dice: Dice) -> tuple[str, ...]:
        """Draw one node, or sometimes several."""
        if not dice.one_in(4):
            return (self.pick_node(dice),)
        count = dice.number(0, self.max_faulty)
        managers = dice.sample(self.managers, count)
        workers = dice.sample(self.workers, dice.number(0, (len(self.workers) + 1) // 2))
        return (*managers, *workers) or (self.pick_node(dice),)


Form: TypeAlias = Callable[[Dice, Scope, TimeSlot], list[EventData]]


def _one(names: tuple[str, ...]) -> str | list[str]:
    return names[0] if len(names) == 1 else list(names)


def _event(slot: TimeSlot, **action: Any) -> EventData:
    return {"at": format_duration(slot.at), **action, "for": format_duration(slot.span)}


def _one_direction(dice: Dice, scope: Scope) -> EventData:
    """Draw a node, and select the links to it or from it."""
    name = scope.pick_node(dice)
    ends = (name, "all") if dice.one_in(2) else ("all", name)
    return {"from": ends[0], "to": ends[1], "oneway": True}


# ── processes ────────────────────────────────────────────────────────────────────────────────


def kill(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Kill processes."""
    return [_event(slot, crash={"target": _one(scope.pick_nodes(dice)), "lose": "nothing"})]


def power_loss(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut the power of machines: writes that weren't synced are lost."""
    return [_event(slot, crash={"target": _one(scope.pick_nodes(dice)), "lose": "unsynced"})]


def power_loss_mid_step(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut a machine's power in a step, before one of its messages, writes or timers."""
    name = scope.pick_node(dice)
    crash = {"target": name, "lose": "unsynced", "at_effect": dice.magnitude(1, 64)}
    return [_event(slot, crash=crash)]


def zone_power_loss(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut the power of a whole zone."""
    if not scope.zones:
        return []
    names = scope.zones[dice.choice(tuple(scope.zones))]
    return [_event(slot, crash={"target": _one(names), "lose": "unsynced"})]


def freeze(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Pause processes."""
    return [_event(slot, pause=_one(scope.pick_nodes(dice)))]


def slow_down(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make a node slow at every step."""
    name = scope.pick_node(dice)
    slow = {"target": name, "service_time": dice.time(MILLISECOND, 64 * MILLISECOND)}
    return [_event(slot, slow=slow)]


# ── network ──────────────────────────────────────────────────────────────────────────────────


def isolate(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut nodes off from all others."""
    return [_event(slot, partition=[list(scope.pick_nodes(dice))])]


def split(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Partition a minority of the managers, with about half of the workers, from the rest."""
    if not scope.max_faulty or len(scope.managers) < 2:
        return []
    limit = min(scope.max_faulty, len(scope.managers) - 1)
    apart = tuple(dice.sample(scope.managers, dice.number(1, limit)))
    workers = tuple(name for name in scope.workers if dice.one_in(2))
    return [_event(slot, partition=[[*apart, *workers]])]


def isolate_zone(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut a zone off."""
    if len(scope.zones) < 2:
        return []
    names = scope.zones[dice.choice(tuple(scope.zones))]
    return [_event(slot, partition=[list(names)])]


def flapping(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut a node off and reconnect it, several times."""
    name = scope.pick_node(dice)
    times = dice.number(2, 4)
    each = max(MILLISECOND, slot.span // (2 * times) // MILLISECOND * MILLISECOND)
    cuts = [TimeSlot(slot.at + 2 * number * each, each) for number in range(times)]
    return [_event(cut, partition=[[name]]) for cut in cuts]


def bridge_only(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Cut the links between two groups of managers; one manager still reaches both."""
    limit = min(scope.max_faulty, len(scope.managers) - 2)
    if limit < 1:
        return []
    apart = dice.sample(scope.managers, dice.number(1, limit))
    bridge = dice.choice([name for name in scope.managers if name not in apart])
    others = [name for name in scope.managers if name not in (*apart, bridge)]
    link = {"from": _one(tuple(apart)), "to": _one(tuple(others)), "loss": "100%"}
    return [_event(slot, link=link)]


def noise(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make links lose, delay, duplicate or reorder messages, or limit their bandwidth."""
    link: EventData = {"from": dice.choice(("managers", "all", scope.pick_node(dice))), "to": "all"}
    for part in dice.subset(("loss", "latency", "duplicate", "reorder", "bursts", "bandwidth")):
        match part:
            case "bandwidth":
                link["bandwidth"] = f"{dice.magnitude(64, 8192)}kbit"
            case "loss":
                link["loss"] = f"{dice.magnitude(1, 32)}%"
            case "latency":
                link["latency"] = dice.time(10 * MILLISECOND, 640 * MILLISECOND)
                link["jitter"] = dice.time(5 * MILLISECOND, 320 * MILLISECOND)
            case "bursts":
                link["loss"] = link.get("loss", f"{dice.magnitude(1, 16)}%")
                link["burst"] = dice.magnitude(2, 32)
            case _:
                link[part] = f"{dice.magnitude(1, 32)}%"
    return [_event(slot, link=link)]


def one_way_loss(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Drop all messages to a node, or all from it."""
    return [_event(slot, link={**_one_direction(dice, scope), "loss": "100%"})]


def hold_messages(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Hold the messages to or from a node, then deliver them all at once."""
    return [_event(slot, link={**_one_direction(dice, scope), "hold": True})]


def swizzle_clog(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Hold the messages of several nodes, beginning and ending at different times."""
    names = scope.pick_nodes(dice)
    events = []
    for name in names:
        half = slot.span // MILLISECOND // 2
        start = slot.at + dice.number(0, half) * MILLISECOND
        length = max(1, dice.number(half // 2, max(half // 2, half - 1))) * MILLISECOND
        own = TimeSlot(start, max(MILLISECOND, min(length, slot.end - start)))
        events.append(_event(own, link={"from": name, "to": "all", "hold": True}))
    return events


def gray_failure(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Let a node's heartbeats pass, but not its data."""
    name = scope.pick_node(dice)
    kinds = "UpdateTaskStatus" if name in scope.workers else "AppendEntries"
    how: EventData = dice.choice(({"mtu": 200}, {"drop": kinds}))
    return [_event(slot, link={"from": name, "to": "all", **how})]


# ── disks and clocks ─────────────────────────────────────────────────────────────────────────


def slow_disk(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make every fsync slower."""
    slow = dice.time(10 * MILLISECOND, 640 * MILLISECOND)
    return [_event(slot, disk={"target": scope.pick_node(dice), "slow": slow})]


def full_disk(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Fill a disk: the node stops, and starts again when there is space."""
    return [_event(slot, disk={"target": scope.pick_node(dice), "full": True})]


def failing_disk(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make writes fail: the node stops, and starts again when they succeed."""
    name = scope.pick_node(dice)
    error = dice.choice(("100%", "10%", "1%"))
    return [_event(slot, disk={"target": name, "error": error})]


def damaged_disk(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Corrupt a manager's log and restart it: it can't start again."""
    if not scope.max_faulty:
        return []
    name = dice.choice(scope.managers)
    damage = {"at": format_duration(slot.at), "disk": {"target": name, "corrupt": "1%"}}
    crash = _event(slot, crash={"target": name, "lose": "nothing"})
    return [damage, crash]


def lost_disk(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Crash a machine and erase its disk; a manager doesn't come back."""
    return [_event(slot, crash={"target": scope.pick_node(dice), "lose": "disk"})]


def jump(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Set a wall clock forward or back."""
    sign = dice.choice(("", "-"))
    clock = {"target": scope.pick_node(dice), "jump": sign + dice.time(SECOND, HOUR)}
    return [_event(slot, clock=clock)]


def drift(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make a monotonic clock too fast or too slow."""
    sign = dice.choice(("", "-"))
    clock = {"target": scope.pick_node(dice), "drift": f"{sign}{dice.magnitude(100, 300_000)}ppm"}
    return [_event(slot, clock=clock)]


def late_timers(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Make timers fire late."""
    late = f"0ms..{dice.time(10 * MILLISECOND, 1280 * MILLISECOND)}"
    return [_event(slot, clock={"target": scope.pick_node(dice), "late": late})]


# ── operators ────────────────────────────────────────────────────────────────────────────────


def rescale(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Scale a service, and restore its replicas afterwards."""
    if not scope.services:
        return []
    name = dice.choice(tuple(scope.services))
    replicas = scope.services[name]
    there = {"at": format_duration(slot.at), "scale": {name: dice.number(0, 2 * replicas + 1)}}
    back = {"at": format_duration(slot.end), "scale": {name: replicas}}
    return [there, back]


def force_update(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Replace all tasks of a service (`docker service update --force`)."""
    if not scope.services:
        return []
    update = {"service": dice.choice(tuple(scope.services)), "force": True}
    return [{"at": format_duration(slot.at), "update": update}]


def drain_node(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Drain a node, and activate it again."""
    return [_event(slot, drain=dice.choice((*scope.managers, *scope.workers)))]


def restart_node(dice: Dice, scope: Scope, slot: TimeSlot) -> list[EventData]:
    """Restart a node's process within a second."""
    short = TimeSlot(slot.at, min(slot.span, SECOND))
    return [_event(short, crash={"target": scope.pick_node(dice), "lose": "nothing"})]


FORMS: dict[str, tuple[Form, ...]] = {
    "crash": (kill, power_loss, power_loss_mid_step, zone_power_loss),
    "pause": (freeze,),
    "slow": (slow_down,),
    "partition": (isolate, split, isolate_zone, bridge_only, flapping),
    "link": (noise, one_way_loss, hold_messages, swizzle_clog, gray_failure),
    "disk": (slow_disk, full_disk, failing_disk, damaged_disk, lost_disk),
    "clock": (jump, drift, late_timers),
    "operate": (rescale, force_update, drain_node, restart_node),
}
"""By kind, as `nemesis: {pick: …}` names them."""
