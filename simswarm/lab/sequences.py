"""Draws plans that bring about the situations in which most first Rafts fail.

`simswarm hunt` reaches these situations by telling its own members to campaign or to hand over the
leadership. A user's node takes no such orders, so here faults alone have to lead there.

Not here: plans with a random mix of faults (`planning.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from operator import attrgetter

from simswarm.hunt.raft.chooser import PlanChooser
from simswarm.hunt.raft.plan import (
    ANY,
    LEADER,
    BadClock,
    BadDisk,
    Crash,
    CrashOnEvent,
    Fault,
    Isolate,
    Link,
    Pause,
    Plan,
    PowerLoss,
    Replay,
)
from simswarm.swarm.base.values import replace


def _slow_elections(c: PlanChooser) -> Plan:
    """Delay all messages, so that elections overlap and votes arrive in later terms."""
    timeout = c.election_timeout
    end, latency = 8 * timeout, timeout * c.number(3, 6) // 8
    faults: list[Fault] = [Link(0, end, ANY, ANY, latency=latency, jitter=latency)]
    if c.number(0, 3):
        faults.append(Replay(0, end, ANY, timeout * c.number(3, 6) // 4))
    return _with(replace(c.plan, transport="datagram", clients=c.number(0, 2)), end, faults)


def _restarted_voters(c: PlanChooser) -> Plan:
    """Restart voters after their vote, and let a second candidate ask them in the same term."""
    timeout, (first, *voters, second) = c.election_timeout, _in_turn(c)
    elected, back, end = 5 * timeout // 4, 5 * timeout // 2, 4 * timeout
    faults = _slow_clocks(voters, end)
    faults += [Pause(0, second, back), Isolate(0, back, second), Isolate(elected, end, first)]
    for name in voters:
        # without `view()` a vote may go unnoticed, so the second crash makes sure
        faults += [CrashOnEvent(0, name, "vote", "unsynced", timeout)]
        faults += [Crash(elected, name, "unsynced", timeout)]
    plan = replace(c.plan, transport="datagram", clients=0)
    if c.number(0, 1):  # without a view, only the clients of both leaders can notice
        plan = replace(plan, clients=4, think=timeout // 2, core=plan.majority)
    return _with(plan, end, faults)


def _late_votes(c: PlanChooser) -> Plan:
    """Hold a candidate's votes back until the others have committed entries without it."""
    timeout, (first, *others) = c.election_timeout, _in_turn(c)
    release = 4 * timeout
    faults = _slow_clocks(others, timeout)
    faults += [Link(0, release, name, first, hold=True) for name in others]
    faults.append(Isolate(timeout, release, first, "out"))
    plan = replace(c.plan, transport="datagram", clients=2, think=timeout // 2)
    return _with(plan, release + timeout // 2, faults)


def _unsynced_majority(c: PlanChooser) -> Plan:
    """Slow the disks of a majority, cut the power, and let this majority continue alone."""
    timeout, plan = c.election_timeout, c.plan
    at, span = 3 * timeout // 2, timeout * c.number(2, 3) // 4
    slow = _in_turn(c)[: plan.majority]
    faults: list[Fault] = [BadDisk(at, span, name, 4 * timeout) for name in slow]
    faults.append(PowerLoss(at + span, c.names, max(1, timeout // 40)))
    plan = replace(plan, clients=3, think=max(1, timeout // 8), core=plan.majority)
    return _with(plan, at + span + max(1, timeout // 20), faults)


def _diverging_logs(event: str, c: PlanChooser) -> Plan:
    """Let an isolated leader collect entries, crash its successor at `event`, and continue without
    the successor."""
    timeout, (first, *voters, second) = c.election_timeout, _in_turn(c)
    at, span = 5 * timeout // 4, 2 * timeout
    faults = _slow_clocks([second], timeout) + _slow_clocks(voters, at + span)
    faults += [Isolate(at, span, first), CrashOnEvent(at, second, event, "nothing", span)]
    plan = replace(c.plan, clients=4, think=timeout // 3, core=c.plan.majority)
    return _with(plan, at + span, faults)


def _returning_leaders(c: PlanChooser) -> Plan:
    """Isolate one leader after another, so briefly that its clients still wait when it returns."""
    timeout = c.election_timeout
    interval = 3 * timeout // 2
    faults: list[Fault] = [
        Isolate(turn * interval, timeout * c.number(6, 8) // 8, LEADER) for turn in range(1, 5)
    ]
    plan = replace(c.plan, transport="datagram", clients=6, think=timeout * 3 // 4, retry=True)
    return _with(plan, 5 * interval, faults)


def _old_messages(c: PlanChooser) -> Plan:
    """Deliver messages again while the log grows."""
    timeout = c.election_timeout
    replay = Replay(0, 2 * timeout, ANY, timeout * c.number(1, 4) // 8, share=30)
    return _with(replace(c.plan, clients=2, think=timeout // 4), 2 * timeout, [replay])


def _in_turn(c: PlanChooser) -> tuple[str, ...]:
    """Return all members, beginning with those that are healed in the end."""
    return c.names[c.plan.core_first :] + c.names[: c.plan.core_first]


def _slow_clocks(names: list[str], until: int) -> list[Fault]:
    """Keep members from campaigning, so that the plan decides who leads."""
    return [BadClock(0, until, name, drift=-90) for name in names]


def _with(plan: Plan, fault_phase: int, faults: list[Fault]) -> Plan:
    early = sorted((fault for fault in faults if fault.at < fault_phase), key=attrgetter("at"))
    return replace(plan, fault_phase=fault_phase, faults=tuple(early))


SEQUENCES: tuple[Callable[[PlanChooser], Plan], ...] = (
    _old_messages,
    _unsynced_majority,
    partial(_diverging_logs, "commit"),
    partial(_diverging_logs, "lead"),
    _slow_elections,
    _restarted_voters,
    _late_votes,
    _returning_leaders,
)
"""Each replaces the faults and clients of a plan."""
SEQUENCES_FOR_ONE = (_unsynced_majority,) * 2
"""A single member has no elections or messages to disturb, but it can answer before its disk."""
