"""Compiles events of the scenario format to the faults of a plan, and writes faults as events.

    {at: 500ms, crash: leader, for: 600ms}      <->  Crash(500, "leader", "unsynced", 600)
    {at: 1s, crash: m1}, {at: 3s, restart: m1}   =   {at: 1s, crash: m1, for: 2s}

A fault that nothing ends lasts until the members are healed.

Invariants:
    I1. Every fault has an event, which compiles to a fault with the same effect.
    I2. An event or key that no fault expresses is refused with its reason, never ignored.

Not here: the file around the events (`planfile.py`), the effect of faults (`nemesis.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Any

import msgspec
from pydantic import BaseModel

from simswarm.files.problems import did_you_mean
from simswarm.hunt.raft import plan as faults
from simswarm.hunt.raft.plan import ANY, FAILING_SHARE, LEADER, Fault, Plan
from simswarm.scenario.grammar.durations import Fixed, Uniform
from simswarm.scenario.grammar.quantities import write_bandwidth
from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.scenario.model import Event, actions
from simswarm.swarm.base.time import MILLISECOND, format_duration
from simswarm.swarm.base.values import Value, replace

PERCENT = 10_000
"""In millionths, and of a clock's drift in parts per million."""
WHOLE = 100
BITS = 8
"""A plan's bandwidth is in bytes, a scenario's in bits."""
KNOWN = (
    "crash, restart, pause, resume, slow, partition, link, heal, reset, replay, disk, clock, raft"
)
_CHANCES = ("loss", "duplicate", "reorder")
_BAD_LINKS = ("latency", "jitter", *_CHANCES, "burst", "hold", "drop")
_REQUESTS: dict[str, Any] = {
    "transfer": faults.Transfer,
    "campaign": faults.Campaign,
    "rotate_key": faults.Rotate,
    "write": faults.Burst,
}
"""Requests to Raft, other than changes of the membership."""


class Unplayable(Exception):
    """An event that a hunt of managers alone can't play; `key` is the part that is to blame."""

    def __init__(self, message: str, hint: str = "", key: str = "") -> None:
        super().__init__(message)
        self.message, self.hint, self.key = message, hint, key


# ── faults to events ─────────────────────────────────────────────────────────────────────────


def event_of(fault: Fault, members: Sequence[str]) -> dict[str, Any]:
    """Return a fault as an event of the scenario format, in plain data."""
    keys = fields_of(fault)
    at, duration = keys.pop("at"), keys.pop("span", None) or keys.pop("down", None)
    if node := keys.pop("node", None):
        keys = {"target": _target(node), **keys}
    match fault:
        case faults.Crash(lose="disk"):
            verb, duration = "crash", None
        case faults.Crash() | faults.CrashOnEvent() | faults.PowerLoss() | faults.Corrupt():
            verb, keys, duration = "crash", _crash_keys(fault, keys), span(fault.down)
        case faults.Partition() | faults.Isolate() | faults.Link():
            verb, keys = _network_action(fault, keys, members)
        case faults.Pause() | faults.Reset() | faults.Replay():
            verb = type(fault).__name__.lower()
        case faults.BadDisk() | faults.BadClock() | faults.Slow() | faults.Late():
            verb, changes = _machine_action(fault)
            keys = {"target": keys["target"], **changes}
        case faults.Change():
            keys = {"do": keys.pop("change"), **keys, "timeout": duration}
            verb, duration = "raft", None
        case _:
            request = next(name for name, kind in _REQUESTS.items() if kind is type(fault))
            verb, keys = "raft", {"do": request, **keys}
    action: Any = {key: value for key, value in keys.items() if value}
    if len(action) == 1:
        (action,) = action.values()
    return {"at": at, verb: action} | ({"for": duration} if duration else {})


def _target(node: str) -> str:
    return "all" if node == ANY else node


def _crash_keys(fault: Fault, keys: dict[str, Any]) -> dict[str, Any]:
    if keys.get("lose") == "unsynced":
        del keys["lose"]
    match fault:
        case faults.CrashOnEvent(on="effect"):
            return keys | {"on": None, "nth": None, "at_effect": fault.nth}
        case faults.PowerLoss():
            return {"target": list(fault.nodes)}
        case faults.Corrupt():
            return {"target": keys["target"], "corrupt": fault.where}
    return keys


def _network_action(
    fault: faults.Partition | faults.Isolate | faults.Link,
    keys: dict[str, Any],
    members: Sequence[str],
) -> tuple[str, dict[str, Any]]:
    match fault:
        case faults.Partition():
            bridge = not set(members) <= set(faults.targets(fault))
            return "partition", keys | {"groups": list(map(list, fault.groups)), "bridge": bridge}
        case faults.Isolate(way="in" | "out", company=0):
            end = "from" if fault.way == "out" else "to"
            return "link", {end: fault.node, "loss": "100%", "oneway": True}
        case faults.Isolate(node=node, company=company):
            return "partition", {
                "groups": node,
                "neighbours": company,
                "direction": keys.get("way"),
            }
    assert isinstance(fault, faults.Link)
    ends = {"from": _target(keys.pop("source")), "to": _target(keys.pop("target"))}
    if fault.bandwidth:
        keys["bandwidth"] = write_bandwidth(BITS * fault.bandwidth)
    if fault.burst:
        keys.setdefault("loss", "0%")  # the network's own losses come in bursts, too
    return "link", {**ends, **(keys or {"latency": "0s"}), "oneway": True}


def _machine_action(
    fault: faults.BadDisk | faults.BadClock | faults.Slow | faults.Late,
) -> tuple[str, dict[str, Any]]:
    match fault:
        case faults.BadDisk(fault=kind):
            error = {"error": "100%", "failing": f"{FAILING_SHARE}%"}.get(kind)
            slow = span(fault.slow) if fault.slow or not kind else None
            return "disk", {"slow": slow, "full": kind == "full", "error": error}
        case faults.BadClock(drift=drift):
            jump = span(fault.jump) if fault.jump or not drift else None
            return "clock", {"jump": jump, "drift": f"{drift * PERCENT}ppm" if drift else None}
        case faults.Slow():
            return "slow", {"service_time": span(fault.step)}
        case faults.Late():
            return "clock", {"late": f"0s..{span(fault.lateness)}"}


def fields_of(value: Value, full: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the fields that are not at their default, as they stand in the file."""
    kind = type(value)
    return {
        field.name: _with_unit(kind, field.name, now)
        for field in msgspec.structs.fields(kind)
        if (now := getattr(value, field.name)) != field.default
        or field.required
        or field.name in full
    }


def unit_of(kind: type[Value], name: str) -> str:
    """Return the name of a field's type: Milliseconds, Percent, or something else."""
    return str(kind.__annotations__.get(name, ""))


def _with_unit(kind: type[Value], name: str, value: Any) -> Any:
    match unit_of(kind, name):
        case "Milliseconds":
            return span(value)
        case "Percent":
            return f"{value}%"
    return value


def span(milliseconds: int) -> str:
    """Write a duration."""
    return format_duration(milliseconds * MILLISECOND)


# ── events to faults ─────────────────────────────────────────────────────────────────────────


def faults_of(event: Event, plan: Plan, at: int) -> tuple[Fault, ...]:
    """Compile an event to faults that begin at `at` (milliseconds).

    Raises:
        Unplayable: a hunt of managers alone doesn't support the event.
    """
    span = max(0, plan.fault_phase - at)
    if event.undo_after is not None:
        span = milliseconds(event.undo_after, "for")
    compiler = _Compiler(plan, at, span)
    match action := event.action:
        case actions.Crash():
            return tuple(compiler.crash(action))
        case actions.Pause(target=target):
            return tuple(faults.Pause(at, name, span) for name in compiler.nodes_or_any(target))
        case actions.Slow(target=target):
            step = milliseconds(action.service_time, "service_time")
            return tuple(
                faults.Slow(at, span, name, step) for name in compiler.nodes_or_any(target)
            )
        case actions.Partition():
            return (compiler.partition(action),)
        case actions.LinkFault():
            return tuple(compiler.link(action))
        case actions.Reset(target=target, half_open=half_open):
            return tuple(faults.Reset(at, name, half_open) for name in compiler.nodes(target))
        case actions.Replay(message=message, delay=delay):
            share = WHOLE if action.share is None else _whole(action.share, PERCENT, "share")
            return (faults.Replay(at, span, message, milliseconds(delay, "delay"), share),)
        case actions.DiskFault():
            return tuple(compiler.disk(action))
        case actions.ClockFault():
            return tuple(compiler.clock(action))
        case actions.RaftRequest():
            return tuple(compiler.request(action))
        case actions.Note():
            return ()
    raise Unplayable(f"a hunt of managers alone has no '{event.verb}'", f"it has {KNOWN}")


def _allow_only(action: BaseModel, *allowed: str) -> None:
    """Refuse all other keys of an action that aren't at their defaults, so that none is ignored."""
    for name, value in action:
        is_default = value in (None, type(action).model_fields[name].default)
        if name in action.model_fields_set and name not in allowed and not is_default:
            keys = ", ".join(type(action).model_fields[key].alias or key for key in allowed)
            raise Unplayable(f"a hunt doesn't support '{name}' here", f"it has {keys}", name)


_COUNTED = {
    MILLISECOND: ("a hunt counts in whole milliseconds", ""),
    PERCENT: ("in a hunt chances and drift are whole per cent", f"{PERCENT}ppm is 1%"),
    BITS: ("in a hunt links carry whole bytes a second", ""),
}


def _whole(value: int | None, unit: int, key: str) -> int:
    count, rest = divmod(value or 0, unit)
    if rest:
        raise Unplayable(*_COUNTED[unit], key)
    return count


def milliseconds(span: int | None, key: str) -> int:
    """Convert a duration of the file to whole milliseconds."""
    return _whole(span, MILLISECOND, key)


class _Compiler:
    """Compiles the action of one event."""

    def __init__(self, plan: Plan, at: int, span: int) -> None:
        self._members, self._machines, self._at, self._span = plan.names, plan.machines, at, span

    def nodes(self, targets: Sequence[Target]) -> tuple[str, ...]:
        """Return the names of the targets; `leader` is resolved when the fault begins."""
        names: list[str] = []
        listed = ", ".join(self._machines)
        for target in targets:
            match target:
                case Named(name) if name in self._machines:
                    names.append(name)
                case Named(name):
                    hint = did_you_mean(name, self._machines) or f"members: {listed}"
                    raise Unplayable(f"there is no member {name}", hint, "target")
                case Group.LEADER:
                    names.append(LEADER)
                case Group.ALL | Group.MANAGERS:
                    names += self._members
                case _:
                    hint = f"name members, leader or all: {listed}"
                    raise Unplayable("a hunt doesn't know this kind of target", hint, "target")
        return tuple(dict.fromkeys(names))

    def nodes_or_any(self, targets: Sequence[Target]) -> tuple[str, ...]:
        """Return the names of the targets, or `any` for all members."""
        return (ANY,) if _is_all(targets) else self.nodes(targets)

    def crash(self, crash: actions.Crash) -> Iterable[Fault]:
        _allow_only(crash, "target", "lose", "at_effect", "on", "nth", "corrupt")
        at, down, lose = self._at, self._span, crash.lose
        nodes = self.nodes_or_any(crash.target) if crash.on else self.nodes(crash.target)
        if crash.on or crash.at_effect:
            on, nth = crash.on or "effect", crash.at_effect or crash.nth or 1
            return [faults.CrashOnEvent(at, name, on, lose, down, nth) for name in nodes]
        if crash.corrupt:
            _allow_only(crash, "target", "corrupt")
            return [faults.Corrupt(at, name, crash.corrupt, down) for name in nodes]
        if len(nodes) > 1 and lose == "unsynced":
            return [faults.PowerLoss(at, nodes, down)]
        return [faults.Crash(at, name, lose, 0 if lose == "disk" else down) for name in nodes]

    def partition(self, partition: actions.Partition) -> Fault:
        sides: list[tuple[str, ...]] = []
        placed: list[str] = []
        for group in partition.groups:
            sides.append(tuple(name for name in self.nodes(group) if name not in placed))
            placed += sides[-1]
        if len(sides) == len(placed) == 1 and not partition.times:
            _allow_only(partition, "groups", "neighbours", "direction")
            way, company = partition.direction or "both", partition.neighbours or 0
            return faults.Isolate(self._at, self._span, placed[0], way, company)
        _allow_only(partition, "groups", "bridge", "times")
        if LEADER in placed:
            hint = "partition: leader, or {groups: leader, neighbours: 1}"
            raise Unplayable("this partition needs names of members, not 'leader'", hint, "groups")
        if not partition.bridge:
            sides.append(tuple(name for name in self._members if name not in placed))
        groups = tuple(side for side in sides if side)
        if len(groups) < 2:
            raise Unplayable("all members are on one side: nothing is cut", "", "groups")
        return faults.Partition(self._at, self._span, groups, partition.times or 1)

    def link(self, link: actions.LinkFault) -> Iterator[Fault]:
        _allow_only(link, "source", "target", "oneway", "bandwidth", *_BAD_LINKS)
        keys: dict[str, Any] = {
            **{name: _whole(getattr(link, name), PERCENT, name) for name in _CHANCES},
            "latency": _fixed(link.latency, "latency"),
            "jitter": milliseconds(link.jitter, "jitter"),
            "bandwidth": _whole(link.bandwidth, BITS, "bandwidth"),
            "burst": link.burst or 0,
            "hold": link.hold,
            "drop": tuple(link.drop or ()),
        }
        # total loss with only one end named isolates a member in one direction
        isolates = keys["loss"] == WHOLE and len(link.model_fields_set - {"oneway"}) == 2
        for ends in product(self.nodes_or_any(link.source), self.nodes_or_any(link.target)):
            for source, target in (
                [ends] if link.oneway or ends == (ANY, ANY) else [ends, ends[::-1]]
            ):
                if isolates and source != ANY:
                    yield faults.Isolate(self._at, self._span, source, "out")
                elif isolates and target != ANY:
                    yield faults.Isolate(self._at, self._span, target, "in")
                else:
                    yield faults.Link(self._at, self._span, source, target, **keys)

    def disk(self, disk: actions.DiskFault) -> Iterator[Fault]:
        _allow_only(disk, "target", "slow", "full", "error")
        kinds: dict[int, Any] = {0: "", FAILING_SHARE: "failing", WHOLE: "error"}
        kind = kinds.get(_whole(disk.error, PERCENT, "error"))
        if kind is None:
            raise Unplayable(f"in a hunt {FAILING_SHARE}% or 100% of the writes fail", "", "error")
        slow = _fixed(disk.slow, "slow")
        for name in self.nodes_or_any(disk.target):
            yield faults.BadDisk(self._at, self._span, name, slow, "full" if disk.full else kind)

    def clock(self, clock: actions.ClockFault) -> Iterator[Fault]:
        _allow_only(clock, "target", "drift", "jump", "late")
        drift, jump = _whole(clock.drift, PERCENT, "drift"), milliseconds(clock.jump, "jump")
        for name in self.nodes_or_any(clock.target):
            if clock.late is not None:
                yield faults.Late(self._at, self._span, name, _lateness(clock.late))
            if clock.late is None or drift or jump:
                yield faults.BadClock(self._at, self._span, name, drift, jump)

    def request(self, request: actions.RaftRequest) -> Iterable[Fault]:
        resolve = self.nodes_or_any if request.do == "campaign" else self.nodes
        keys = request.model_dump(exclude_none=True, exclude={"do", "target", "timeout"})
        if request.do in _REQUESTS:
            _allow_only(request, "do", "target", *(["count"] if request.do == "write" else []))
            return [
                _REQUESTS[request.do](self._at, name, **keys) for name in resolve(request.target)
            ]
        _allow_only(request, "do", "target", "by", "joint", "stay", "timeout")
        if request.timeout is not None:
            keys["span"] = milliseconds(request.timeout, "timeout")
        return [
            faults.Change(self._at, request.do, name, **keys) for name in resolve(request.target)
        ]


def _is_all(targets: Sequence[Target]) -> bool:
    return Group.ALL in targets or Group.MANAGERS in targets


def _lateness(spread: object) -> int:
    match spread:
        case Uniform(0, most) | Fixed(0 as most):
            return milliseconds(most, "late")
    raise Unplayable("in a hunt the lateness is a range from 0s", "late: 0s..20ms", "late")


def _fixed(spread: object, key: str) -> int:
    if spread is None:
        return 0
    if not isinstance(spread, Fixed):
        raise Unplayable("in a hunt this is one duration", "", key)
    return milliseconds(spread.value, key)


ENDS: dict[type, tuple[type, ...]] = {
    actions.Restart: (faults.Crash, faults.PowerLoss, faults.Corrupt),
    actions.Resume: (faults.Pause,),
    actions.Heal: (faults.Partition, faults.Isolate, faults.Link, faults.Replay),
}
"""Actions that end faults, and the kinds of fault that each ends."""


class Timeline:
    """The faults of a file in order of time, while its events are compiled."""

    def __init__(self, members: Sequence[str]) -> None:
        self._members = set(members)
        self.faults: list[Fault] = []
        self._open: dict[int, str | None] = {}
        """Index of each fault that has no end yet → the id of its event."""

    def begin(self, event: Event, fault: Fault) -> None:
        """Add a fault that an event starts."""
        if event.undo_after is None:
            self._open[len(self.faults)] = event.id
        self.faults.append(fault)

    def end(self, event: Event, at: int) -> None:
        """End the faults that a `restart`, `resume` or `heal` refers to.

        Raises:
            Unplayable: there is no such fault.
        """
        ended = [index for index in self._open if self._ends(event.action, index)]
        if not ended:
            hint = "a fault with a `for` ends by itself"
            raise Unplayable(f"'{event.verb}' finds nothing to end here", hint)
        for index in ended:
            del self._open[index]
            fault = self.faults[index]
            duration = {"down" if event.restart else "span": max(0, at - fault.at)}
            self.faults[index] = replace(fault, **duration)

    def _ends(self, action: Any, index: int) -> bool:
        fault, targets = self.faults[index], action.target or ()
        if not isinstance(fault, ENDS[type(action)]):
            return False
        heals = isinstance(action, actions.Heal)
        if heals and action.event is not None:
            return bool(self._open[index] == action.event)
        named = {target.name for target in targets if isinstance(target, Named)}
        is_all = _is_all(targets) or named >= self._members
        return is_all or (not heals and named >= set(faults.targets(fault)))
