"""Tracks which faults of a Raft fuzzing run had an effect, and explains why the others had none.

A run passes only if every fault in `Plan.required` had an effect (`run.py`). The effects are
reported by `nemesis.py`, `operator.py` and `replays.py`.

Invariants:
    I1. Tracking doesn't change the run.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

from simswarm.hunt.raft.plan import (
    ANY,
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
from simswarm.swarm.base.effects import Effect, Send
from simswarm.swarm.base.time import MILLISECOND, Instant, format_duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft.messages import Membership
from simswarm.swarm.wire.codec import peek_tag
from simswarm.worlds.sim.network.kinds import get_message_tags

Outage: TypeAlias = Crash | CrashOnEvent | PowerLoss | Corrupt
"""A fault that keeps a member down for a while."""
MachineFault: TypeAlias = BadDisk | BadClock | Slow | Late
"""A fault that changes a setting of a machine, and resets the setting when it ends."""

_LASTING_FAULTS = (Pause, Partition, Isolate, Link, BadDisk, BadClock, Slow, Late, Replay)
_CHANGE_REQUIREMENTS = {
    "add": "a target that has never been a member",
    "learn": "a target that has never been a member",
    "promote": "a target that is a learner",
    "demote": "a target that is a voter, but not the last one",
    "remove": "a target that is a member, but not the last voter",
    "replace": "a target that is a voter, and a replacement that is neither a voter nor removed",
    "leave": "a joint configuration",
}


class MissedFault(NamedTuple):
    """A planned fault that had no effect, and the reason."""

    fault: Fault
    reason: str


class _MessageFilter(NamedTuple):
    """A link fault that drops some types of messages, with its targets resolved."""

    sources: Sequence[str]
    targets: Sequence[str]
    tags: bytes


class _StoppedTargets(NamedTuple):
    """Members that were all down when a fault began. The fault lasts until `end`."""

    fault: Fault
    names: Sequence[str]
    end: Instant


class FaultTracker:
    """The record of the faults that had an effect in one run."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._effective: set[Fault] = set()
        self._without_leader: set[Fault] = set()
        self._impossible: dict[Change, Membership] = {}
        self._requested: set[Change] = set()
        self._outages: dict[str, tuple[Outage, Instant]] = {}
        """The latest outage of each member, and its planned end."""
        self._machine_faults: dict[str, list[MachineFault]] = {}
        self._disturbed: dict[Fault, str] = {}
        """The faults that another fault has cut short or hidden, with the explanations."""
        self._stopped_targets: list[_StoppedTargets] = []
        self.unused_filters: dict[Link, _MessageFilter] = {}
        """The active link faults with `drop` that haven't matched a message yet."""

    def record_effect(self, fault: Fault) -> None:
        """Record that a fault has happened."""
        self._effective.add(fault)

    def record_outage(self, name: str, fault: Outage, now: Instant) -> None:
        """Record that a fault has taken a member down."""
        self._outages[name] = fault, now + fault.down * MILLISECOND

    def record_restart(self, name: str, now: Instant) -> None:
        """Record the restart of a member, which the end of another fault may cause too early."""
        if name not in self._outages:
            return
        fault, end = self._outages.pop(name)
        if now < end:
            at = format_duration(now // MILLISECOND * MILLISECOND)
            self._disturbed[fault] = f"the end of another fault restarted {name} early, at {at}"

    def record_machine_fault(self, name: str, fault: MachineFault) -> None:
        """Record that a fault of a member's machine begins, and check it for overlaps."""
        earlier = self._machine_faults.setdefault(name, [])
        for other in earlier:
            if type(other) is type(fault) and fault.at < other.at + other.span:
                at = format_duration(fault.at * MILLISECOND)
                self._disturbed[other] = f"another fault of this kind replaced it on {name} at {at}"
        earlier.append(fault)

    def record_stopped_targets(self, fault: Fault, names: Sequence[str], end: Instant) -> None:
        """Record that a fault has no effect unless one of these members starts before `end`."""
        self._stopped_targets.append(_StoppedTargets(fault, names, end))

    def record_boot(self, name: str, now: Instant) -> None:
        """Record that a member has started, and is exposed to the faults that are still active."""
        self._stopped_targets = [
            stopped
            for stopped in self._stopped_targets
            if name not in stopped.names or now >= stopped.end
        ]

    def record_bypassed_link(self, fault: Replay, source: str, target: str, now: Instant) -> None:
        """Record that a replayed message has crossed a link that another fault blocks."""
        at = format_duration(now // MILLISECOND * MILLISECOND)
        self._disturbed.setdefault(
            fault, f"it delivered a message over the blocked link from {source} to {target} at {at}"
        )

    def record_missing_leader(self, fault: Fault) -> None:
        """Record that a fault needed a leader when there was none."""
        self._without_leader.add(fault)

    def record_change_attempt(
        self, change: Change, membership: Membership, *, is_possible: bool
    ) -> None:
        """Record whether a membership change was possible in the leader's configuration."""
        if is_possible:
            self._requested.add(change)
        else:
            self._impossible[change] = membership

    def watch_filter(self, fault: Link, sources: Sequence[str], targets: Sequence[str]) -> None:
        """Count a link fault with `drop` as effective once it matches a message."""
        self.unused_filters[fault] = _MessageFilter(sources, targets, get_message_tags(fault.drop))

    def match_filters(self, sender: str, effects: Sequence[Effect], now: int) -> None:
        """Compare the messages that a member sends at `now` with the unused filters."""
        for fault, (sources, targets, tags) in list(self.unused_filters.items()):
            if now >= (fault.at + fault.span) * MILLISECOND:
                del self.unused_filters[fault]
            elif sender in sources and any(
                type(effect) is Send and effect.target in targets and peek_tag(effect.frame) in tags
                for effect in effects
            ):
                del self.unused_filters[fault]
                self.record_effect(fault)

    def list_missed_faults(self) -> tuple[MissedFault, ...]:
        """Return the faults that had no effect, once the fault phase is over."""
        return tuple(
            MissedFault(fault, reason)
            for fault in self._plan.faults
            if (reason := self._explain_miss(fault))
        )

    def _explain_miss(self, fault: Fault) -> str | None:
        if reason := explain_late_fault(fault, self._plan):
            return reason
        if isinstance(fault, Partition):
            last_start = fault.at + 2 * fault.span * (fault.times - 1)
            if last_start >= self._plan.fault_phase:
                return f"the fault phase ends before all {fault.times} partitions have begun"
        if fault in self._without_leader:
            return f"there was no leader at {format_duration(fault.at * MILLISECOND)}"
        if reason := _explain_harmless_fault(fault, self._plan):
            return reason
        if isinstance(fault, Change) and fault in self._impossible and fault not in self._requested:
            return _explain_impossible_change(fault, self._impossible[fault])
        if fault in self._disturbed:
            return self._disturbed[fault]
        for stopped in self._stopped_targets:
            if stopped.fault == fault:
                verb = "was" if len(stopped.names) == 1 else "were"
                return f"{', '.join(stopped.names)} {verb} down throughout the fault"
        return None if fault in self._effective else _explain_missing_effect(fault)


def explain_late_fault(fault: Fault, plan: Plan) -> str | None:
    """Return an explanation if a fault is scheduled after the fault phase, or else None."""
    if fault.at < plan.fault_phase:
        return None
    return (
        f"the fault phase ends at {format_duration(plan.fault_phase * MILLISECOND)}, "
        "before this event"
    )


def is_only_a_filter(fault: Link) -> bool:
    """Return True if a link fault affects no messages other than the types in `drop`."""
    return fault == Link(fault.at, fault.span, fault.source, fault.target, drop=fault.drop)


def _explain_harmless_fault(fault: Fault, plan: Plan) -> str | None:
    """Return the reason why a fault can't have an effect in any run, or None."""
    is_clock_jump = isinstance(fault, BadClock) and fault.jump != 0
    if isinstance(fault, _LASTING_FAULTS) and not fault.span and not is_clock_jump:
        return "the fault lasts 0s"
    match fault:
        case Link() | Isolate() | Reset() if len(plan.machines) == 1:
            return "a single member has no links"
        case Link(source=source, target=target) if source == target != ANY:
            return "both ends of the link are the same member"
        case Link(drop=()) if is_only_a_filter(fault):
            return "the fault changes nothing about the link"
        case Link(drop=()) if plan.transport == "stream" and is_only_a_filter(
            replace(fault, duplicate=0)
        ):
            return "streams never duplicate messages; set x-hunt.transport to datagram"
        case (
            BadDisk(slow=0, fault="") | BadClock(drift=0, jump=0) | Slow(step=0) | Late(lateness=0)
        ):
            return "the fault changes nothing about the machine"
    return None


def _explain_impossible_change(change: Change, membership: Membership) -> str:
    voters = ", ".join(f"m{id}" for id in membership.voters)
    learners = ", ".join(f"m{id}" for id in membership.learners) or "none"
    return (
        f"'{change.change}' needs {_CHANGE_REQUIREMENTS[change.change]} "
        f"(voters: {voters}; learners: {learners})"
    )


def _explain_missing_effect(fault: Fault) -> str:
    match fault:
        case CrashOnEvent(on="effect"):
            return f"the target never reached effect {fault.nth}, so no crash occurred"
        case CrashOnEvent():
            return f"'{fault.on}' didn't occur often enough on the target, so no crash occurred"
        case Corrupt():
            return f"the target was already down, or had no {fault.where} to corrupt"
        case Link():
            return f"no {' or '.join(fault.drop)} was sent over the link during the fault"
        case Replay():
            return "no message was delivered again during the fault phase"
        case Change():
            return "no leader accepted the change in time, or it was never committed"
        case Transfer():
            return (
                "the target didn't take over the leadership; it must be a voter that is up, "
                "reachable and not the leader already"
            )
        case Campaign():
            return (
                "the target started no election; it must be a voter that is up, isn't the leader "
                "and isn't bound by a read lease"
            )
        case Rotate():
            return "no key was rotated; the target must be up, and x-hunt.encrypted must be true"
        case Burst():
            return "the target accepted no write; it must be the leader"
        case Isolate():
            return "no member was left on the other side of the partition"
        case Pause():
            return "the target was already down or paused"
        case _:
            return "the target was already down"
