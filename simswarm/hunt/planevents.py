"""Converts between scenario events and the fault objects that the Raft fuzzer injects.

    {at: 500ms, crash: leader, for: 600ms}      <->  Crash(500, "leader", "unsynced", 600)
    {at: 1s, crash: m1}, {at: 3s, restart: m1}   =   {at: 1s, crash: m1, for: 2s}

A fault without a duration or an ending event lasts until the recovery phase.

Invariants:
    I1. Every fault has an event, which compiles to a fault with the same effect.
    I2. An event or key that no fault expresses is refused with its reason, never ignored.

The rest of the file is handled in `planfile.py`. Faults are injected by `nemesis.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import product
from typing import Any

import msgspec
from pydantic import BaseModel

from simswarm.files.problems import did_you_mean
from simswarm.hunt.raft import plan as faults
from simswarm.hunt.raft.plan import ANY, FAILING_SHARE, LEADER, PERCENT, Fault, Plan
from simswarm.scenario.grammar.durations import Fixed, Uniform
from simswarm.scenario.grammar.quantities import serialize_bandwidth
from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.scenario.model import Event, actions
from simswarm.swarm.base.time import MILLISECOND, format_duration
from simswarm.swarm.base.values import Value, replace

HUNDRED_PERCENT = 100
BITS_PER_BYTE = 8
"""A plan's bandwidth is in bytes, a scenario's in bits."""
SUPPORTED_ACTIONS = (
    "crash, restart, pause, freeze, resume, slow, partition, link, heal, reset, replay, disk, "
    "clock, raft"
)
_PROBABILITY_KEYS = ("loss", "duplicate", "reorder")
_LINK_FAULT_KEYS = ("latency", "jitter", *_PROBABILITY_KEYS, "burst", "hold", "drop")
_REQUESTS: dict[str, Any] = {
    "transfer": faults.Transfer,
    "campaign": faults.Campaign,
    "rotate_key": faults.Rotate,
    "write": faults.Burst,
}
"""Requests to Raft, other than changes of the membership."""


class UnsupportedEvent(Exception):
    """Raised for a scenario event that the Raft-only fuzzer can't run.

    `key` is the offending key of the event.
    """

    def __init__(self, message: str, hint: str = "", key: str = "") -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        self.key = key


# ── faults to events ─────────────────────────────────────────────────────────────────────────


def fault_to_event(fault: Fault, members: Sequence[str]) -> dict[str, Any]:
    """Convert a fault to the dictionary that represents it as an event in a scenario file."""
    keys = format_non_default_fields(fault)
    at = keys.pop("at")
    duration = keys.pop("span", None) or keys.pop("down", None)
    if node := keys.pop("node", None):
        keys = {"target": _format_target(node), **keys}
    match fault:
        case faults.Crash(lose="disk"):
            verb = "crash"
            duration = None
        case faults.Crash() | faults.CrashOnEvent() | faults.PowerLoss() | faults.Corrupt():
            verb = "crash"
            keys = _build_crash_event_keys(fault, keys)
            duration = format_milliseconds(fault.down)
        case faults.Partition() | faults.Isolate() | faults.Link():
            verb, keys = _build_network_action(fault, keys, members)
        case faults.Pause() | faults.Reset() | faults.Replay():
            verb = type(fault).__name__.lower()
        case faults.BadDisk() | faults.BadClock() | faults.Slow() | faults.Late():
            verb, changes = _machine_fault_to_action(fault)
            keys = {"target": keys["target"], **changes}
        case faults.Change():
            keys = {"do": keys.pop("change"), **keys, "timeout": duration}
            verb = "raft"
            duration = None
        case _:
            request = next(name for name, kind in _REQUESTS.items() if kind is type(fault))
            verb = "raft"
            keys = {"do": request, **keys}
    action: Any = {key: value for key, value in keys.items() if value}
    if len(action) == 1:
        (action,) = action.values()
    return {"at": at, verb: action} | ({"for": duration} if duration else {})


def _format_target(node: str) -> str:
    return "all" if node == ANY else node


def _build_crash_event_keys(fault: Fault, keys: dict[str, Any]) -> dict[str, Any]:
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


def _build_network_action(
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
    ends = {"from": _format_target(keys.pop("source")), "to": _format_target(keys.pop("target"))}
    if fault.bandwidth:
        keys["bandwidth"] = serialize_bandwidth(BITS_PER_BYTE * fault.bandwidth)
    if fault.burst:
        keys.setdefault("loss", "0%")  # the network's own losses come in bursts, too
    return "link", {**ends, **(keys or {"latency": "0s"}), "oneway": True}


def _machine_fault_to_action(
    fault: faults.BadDisk | faults.BadClock | faults.Slow | faults.Late,
) -> tuple[str, dict[str, Any]]:
    match fault:
        case faults.BadDisk(fault=kind):
            error = {"error": "100%", "failing": f"{FAILING_SHARE}%"}.get(kind)
            slow = format_milliseconds(fault.slow) if fault.slow or not kind else None
            return "disk", {"slow": slow, "full": kind == "full", "error": error}
        case faults.BadClock(drift=drift):
            jump = format_milliseconds(fault.jump) if fault.jump or not drift else None
            return "clock", {"jump": jump, "drift": f"{drift * PERCENT}ppm" if drift else None}
        case faults.Slow():
            return "slow", {"service_time": format_milliseconds(fault.step)}
        case faults.Late():
            return "clock", {"late": f"0s..{format_milliseconds(fault.lateness)}"}


def format_non_default_fields(value: Value, full: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return the required and non-default fields of a struct, formatted for a scenario file.

    The fields named in `full` are included even if they have their default value.
    """
    kind = type(value)
    return {
        field.name: _format_with_unit(kind, field.name, now)
        for field in _list_fields(kind)
        if (now := getattr(value, field.name)) != field.default
        or field.required
        or field.name in full
    }


@cache
def _list_fields(kind: type[Value]) -> tuple[msgspec.structs.FieldInfo, ...]:
    return msgspec.structs.fields(kind)  # It evaluates all annotations in every call.


def get_field_unit_name(kind: type[Value], name: str) -> str:
    """Return a field's type annotation as a string, such as `Milliseconds` or `Percent`."""
    return str(kind.__annotations__.get(name, ""))


def _format_with_unit(kind: type[Value], name: str, value: Any) -> Any:
    match get_field_unit_name(kind, name):
        case "Milliseconds":
            return format_milliseconds(value)
        case "Percent":
            return f"{value}%"
    return value


def format_milliseconds(milliseconds: int) -> str:
    """Format a number of milliseconds as a duration string."""
    return format_duration(milliseconds * MILLISECOND)


# ── events to faults ─────────────────────────────────────────────────────────────────────────


def event_to_faults(event: Event, plan: Plan, at: int) -> tuple[Fault, ...]:
    """Convert a scenario event to the faults that it injects, starting at `at` milliseconds.

    Raises:
        UnsupportedEvent: a hunt of managers alone doesn't support the event.
    """
    span = max(0, plan.fault_phase - at)
    if event.undo_after is not None:
        span = milliseconds(event.undo_after, "for")
    compiler = _FaultCompiler(plan, at, span)
    match action := event.action:
        case actions.Crash():
            return tuple(compiler.compile_crash(action))
        case actions.Pause(target=target):
            return tuple(
                faults.Pause(at, name, span) for name in compiler.resolve_targets_or_any(target)
            )
        case actions.Slow(target=target):
            step = milliseconds(action.service_time, "service_time")
            return tuple(
                faults.Slow(at, span, name, step)
                for name in compiler.resolve_targets_or_any(target)
            )
        case actions.Partition():
            return (compiler.compile_partition(action),)
        case actions.LinkFault():
            return tuple(compiler.compile_link_fault(action))
        case actions.Reset(target=target, half_open=half_open):
            return tuple(
                faults.Reset(at, name, half_open) for name in compiler.resolve_targets(target)
            )
        case actions.Replay():
            return tuple(compiler.compile_replay(action))
        case actions.DiskFault():
            return tuple(compiler.compile_disk_fault(action))
        case actions.ClockFault():
            return tuple(compiler.compile_clock_fault(action))
        case actions.RaftRequest():
            return tuple(compiler.compile_request(action))
        case actions.Note():
            return ()
    raise UnsupportedEvent(
        f"a managers-only hunt doesn't support '{event.verb}'",
        f"supported actions: {SUPPORTED_ACTIONS}",
    )


def _reject_unsupported_keys(action: BaseModel, *allowed: str) -> None:
    """Raise `UnsupportedEvent` if a key other than `allowed` has a non-default value."""
    for name, value in action:
        is_default = value in (None, type(action).model_fields[name].default)
        if name in action.model_fields_set and name not in allowed and not is_default:
            keys = ", ".join(type(action).model_fields[key].alias or key for key in allowed)
            raise UnsupportedEvent(
                f"a hunt doesn't support '{name}' in this event", f"supported keys: {keys}", name
            )


_PRECISION_ERRORS = {
    MILLISECOND: ("in a hunt, durations must be multiples of 1ms", ""),
    PERCENT: ("in a hunt, probabilities and drift must be multiples of 1%", f"{PERCENT}ppm is 1%"),
    BITS_PER_BYTE: ("in a hunt, bandwidth must be a multiple of 8 bits per second", ""),
}


def _convert_unit_exactly(value: int | None, unit: int, key: str) -> int:
    count, rest = divmod(value or 0, unit)
    if rest:
        raise UnsupportedEvent(*_PRECISION_ERRORS[unit], key)
    return count


def milliseconds(nanoseconds: int | None, key: str) -> int:
    """Convert nanoseconds to milliseconds; raise `UnsupportedEvent` if there is a remainder."""
    return _convert_unit_exactly(nanoseconds, MILLISECOND, key)


class _FaultCompiler:
    """Converts the action of one scenario event to fault objects."""

    def __init__(self, plan: Plan, at: int, span: int) -> None:
        self._members = plan.names
        self._machines = plan.machines
        self._at = at
        self._span = span

    def resolve_targets(self, targets: Sequence[Target]) -> tuple[str, ...]:
        """Resolve an event's targets to member names.

        The target `leader` is kept as a placeholder, and is resolved when the fault begins.
        """
        names: list[str] = []
        listed = ", ".join(self._machines)
        for target in targets:
            match target:
                case Named(name) if name in self._machines:
                    names.append(name)
                case Named(name):
                    hint = did_you_mean(name, self._machines) or f"members: {listed}"
                    raise UnsupportedEvent(f"there is no member named {name}", hint, "target")
                case Group.LEADER:
                    names.append(LEADER)
                case Group.ALL | Group.MANAGERS:
                    names += self._members
                case _:
                    hint = f"use 'leader', 'all', or member names ({listed})"
                    raise UnsupportedEvent(
                        "a managers-only hunt doesn't support this kind of target", hint, "target"
                    )
        return tuple(dict.fromkeys(names))

    def resolve_targets_or_any(self, targets: Sequence[Target]) -> tuple[str, ...]:
        """Resolve an event's targets to member names, or to the wildcard `any` for all members."""
        return (ANY,) if _targets_all_members(targets) else self.resolve_targets(targets)

    def compile_crash(self, crash: actions.Crash) -> Iterable[Fault]:
        _reject_unsupported_keys(crash, "target", "lose", "at_effect", "on", "nth", "corrupt")
        at = self._at
        down = self._span
        lose = crash.lose
        nodes = (
            self.resolve_targets_or_any(crash.target)
            if crash.on
            else self.resolve_targets(crash.target)
        )
        if crash.on or crash.at_effect:
            on = crash.on or "effect"
            nth = crash.at_effect or crash.nth or 1
            return [faults.CrashOnEvent(at, name, on, lose, down, nth) for name in nodes]
        if crash.corrupt:
            _reject_unsupported_keys(crash, "target", "corrupt")
            return [faults.Corrupt(at, name, crash.corrupt, down) for name in nodes]
        if len(nodes) > 1 and lose == "unsynced":
            return [faults.PowerLoss(at, nodes, down)]
        return [faults.Crash(at, name, lose, 0 if lose == "disk" else down) for name in nodes]

    def compile_partition(self, partition: actions.Partition) -> Fault:
        sides: list[tuple[str, ...]] = []
        placed: list[str] = []
        for group in partition.groups:
            sides.append(tuple(name for name in self.resolve_targets(group) if name not in placed))
            placed += sides[-1]
        if len(sides) == len(placed) == 1 and not partition.times:
            _reject_unsupported_keys(partition, "groups", "neighbours", "direction")
            way = partition.direction or "both"
            company = partition.neighbours or 0
            return faults.Isolate(self._at, self._span, placed[0], way, company)
        _reject_unsupported_keys(partition, "groups", "bridge", "times")
        if LEADER in placed:
            hint = "partition: leader, or {groups: leader, neighbours: 1}"
            raise UnsupportedEvent(
                "the groups of this partition must list member names, not 'leader'", hint, "groups"
            )
        if not partition.bridge:
            sides.append(tuple(name for name in self._members if name not in placed))
        groups = tuple(side for side in sides if side)
        if len(groups) < 2:
            raise UnsupportedEvent(
                "a partition needs at least two groups, but all members are in one", "", "groups"
            )
        return faults.Partition(self._at, self._span, groups, partition.times or 1)

    def compile_link_fault(self, link: actions.LinkFault) -> Iterator[Fault]:
        _reject_unsupported_keys(link, "source", "target", "oneway", "bandwidth", *_LINK_FAULT_KEYS)
        keys: dict[str, Any] = {
            **{
                name: _convert_unit_exactly(getattr(link, name), PERCENT, name)
                for name in _PROBABILITY_KEYS
            },
            "latency": _parse_fixed_duration(link.latency, "latency"),
            "jitter": milliseconds(link.jitter, "jitter"),
            "bandwidth": _convert_unit_exactly(link.bandwidth, BITS_PER_BYTE, "bandwidth"),
            "burst": link.burst or 0,
            "hold": link.hold,
            "drop": tuple(link.drop or ()),
        }
        # total loss with only one end named isolates a member in one direction
        isolates = keys["loss"] == HUNDRED_PERCENT and len(link.model_fields_set - {"oneway"}) == 2
        for ends in product(
            self.resolve_targets_or_any(link.source), self.resolve_targets_or_any(link.target)
        ):
            for source, target in (
                [ends] if link.oneway or ends == (ANY, ANY) else [ends, ends[::-1]]
            ):
                if isolates and source != ANY:
                    yield faults.Isolate(self._at, self._span, source, "out")
                elif isolates and target != ANY:
                    yield faults.Isolate(self._at, self._span, target, "in")
                else:
                    yield faults.Link(self._at, self._span, source, target, **keys)

    def compile_replay(self, replay: actions.Replay) -> Iterator[Fault]:
        delay = milliseconds(replay.delay, "delay")
        share = HUNDRED_PERCENT
        if replay.share is not None:
            share = _convert_unit_exactly(replay.share, PERCENT, "share")
        for name in self.resolve_targets_or_any(replay.target or (Group.ALL,)):
            yield faults.Replay(self._at, self._span, replay.message, delay, share, name)

    def compile_disk_fault(self, disk: actions.DiskFault) -> Iterator[Fault]:
        _reject_unsupported_keys(disk, "target", "slow", "full", "error")
        kinds: dict[int, Any] = {0: "", FAILING_SHARE: "failing", HUNDRED_PERCENT: "error"}
        kind = kinds.get(_convert_unit_exactly(disk.error, PERCENT, "error"))
        if kind is None:
            raise UnsupportedEvent(
                f"in a hunt, the error rate must be {FAILING_SHARE}% or 100%", "", "error"
            )
        slow = _parse_fixed_duration(disk.slow, "slow")
        for name in self.resolve_targets_or_any(disk.target):
            yield faults.BadDisk(self._at, self._span, name, slow, "full" if disk.full else kind)

    def compile_clock_fault(self, clock: actions.ClockFault) -> Iterator[Fault]:
        _reject_unsupported_keys(clock, "target", "drift", "jump", "late")
        drift = _convert_unit_exactly(clock.drift, PERCENT, "drift")
        jump = milliseconds(clock.jump, "jump")
        for name in self.resolve_targets_or_any(clock.target):
            if clock.late is not None:
                yield faults.Late(self._at, self._span, name, _parse_late_range(clock.late))
            if clock.late is None or drift or jump:
                yield faults.BadClock(self._at, self._span, name, drift, jump)

    def compile_request(self, request: actions.RaftRequest) -> Iterable[Fault]:
        resolve = self.resolve_targets_or_any if request.do == "campaign" else self.resolve_targets
        keys = request.model_dump(exclude_none=True, exclude={"do", "target", "timeout"})
        if request.do in _REQUESTS:
            _reject_unsupported_keys(
                request, "do", "target", *(["count"] if request.do == "write" else [])
            )
            return [
                _REQUESTS[request.do](self._at, name, **keys) for name in resolve(request.target)
            ]
        _reject_unsupported_keys(request, "do", "target", "by", "joint", "stay", "timeout")
        if request.timeout is not None:
            keys["span"] = milliseconds(request.timeout, "timeout")
        return [
            faults.Change(self._at, request.do, name, **keys) for name in resolve(request.target)
        ]


def _targets_all_members(targets: Sequence[Target]) -> bool:
    return Group.ALL in targets or Group.MANAGERS in targets


def _parse_late_range(spread: object) -> int:
    match spread:
        case Uniform(0, most) | Fixed(0 as most):
            return milliseconds(most, "late")
    raise UnsupportedEvent(
        "in a hunt, 'late' must be a range that starts at 0s", "late: 0s..20ms", "late"
    )


def _parse_fixed_duration(spread: object, key: str) -> int:
    if spread is None:
        return 0
    if not isinstance(spread, Fixed):
        raise UnsupportedEvent("in a hunt, expected a fixed duration, found a range", "", key)
    return milliseconds(spread.value, key)


ENDING_ACTIONS: dict[type, tuple[type, ...]] = {
    actions.Restart: (faults.Crash, faults.PowerLoss, faults.Corrupt),
    actions.Resume: (faults.Pause,),
    actions.Heal: (faults.Partition, faults.Isolate, faults.Link, faults.Replay),
}
"""Actions that end faults, and the kinds of fault that each ends."""


def _loses_disk(fault: Fault) -> bool:
    return isinstance(fault, faults.Crash) and fault.lose == "disk"


def _refuse_restart_without_disk() -> UnsupportedEvent:
    return UnsupportedEvent(
        "a member that has lost its disk can't restart, because it has forgotten its votes",
        "leave out `for` or `restart`; the member stays down",
    )


class Timeline:
    """Collects a scenario's faults, and pairs each with the event that ends it, such as `heal`."""

    def __init__(self, members: Sequence[str]) -> None:
        self._members = set(members)
        self.faults: list[Fault] = []
        self.events: list[int] = []
        """For each of `faults`, the index of the event that injects it."""
        self._open: dict[int, str | None] = {}
        """Index of each fault that has no end yet → the id of its event."""

    def begin(self, event: Event, index: int, fault: Fault) -> None:
        """Record a fault; unless `event` has a duration, it lasts until a later event ends it.

        Raises:
            UnsupportedEvent: The event would restart a member that has lost its disk.
        """
        if event.undo_after is None:
            self._open[len(self.faults)] = event.id
        elif _loses_disk(fault):
            raise _refuse_restart_without_disk()
        self.faults.append(fault)
        self.events.append(index)

    def end(self, event: Event, at: int) -> None:
        """End the faults that a `restart`, `resume` or `heal` event refers to.

        Raises:
            UnsupportedEvent: No active fault matches the event, or its members have no disk.
        """
        ended = [index for index in self._open if self._action_ends_fault(event.action, index)]
        if not ended:
            hint = "a fault that has a `for` duration ends automatically and needs no ending event"
            raise UnsupportedEvent(f"'{event.verb}' matches no active fault", hint)
        if all(_loses_disk(self.faults[index]) for index in ended):
            raise _refuse_restart_without_disk()
        for index in ended:
            del self._open[index]
            fault = self.faults[index]
            duration = {"down" if event.restart else "span": max(0, at - fault.at)}
            self.faults[index] = replace(fault, **duration)

    def _action_ends_fault(self, action: Any, index: int) -> bool:
        fault = self.faults[index]
        targets = action.target or ()
        if not isinstance(fault, ENDING_ACTIONS[type(action)]):
            return False
        heals = isinstance(action, actions.Heal)
        if heals and action.event is not None:
            return bool(self._open[index] == action.event)
        named = {target.name for target in targets if isinstance(target, Named)}
        is_all = _targets_all_members(targets) or named >= self._members
        return is_all or (not heals and named >= set(faults.targets(fault)))
