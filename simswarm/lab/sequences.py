"""Generates targeted fault sequences that trigger common bugs in Raft implementations.

`simswarm hunt` can command its own members to start an election or to transfer leadership. A user's
node has no such commands, so these sequences reach the same situations with faults alone.

Plans with a random mix of faults are generated in `planning.py`.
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


def _draw_slow_elections(chooser: PlanChooser) -> Plan:
    """Generate faults that delay all messages, so that elections overlap and votes are stale."""
    timeout = chooser.election_timeout
    end = 8 * timeout
    latency = timeout * chooser.draw_integer(3, 6) // 8
    faults: list[Fault] = [Link(0, end, ANY, ANY, latency=latency, jitter=latency)]
    if chooser.draw_integer(0, 3):
        faults.append(Replay(0, end, ANY, timeout * chooser.draw_integer(3, 6) // 4))
    return _replace_faults(
        replace(chooser.plan, transport="datagram", clients=chooser.draw_integer(0, 2)), end, faults
    )


def _draw_voter_restarts(chooser: PlanChooser) -> Plan:
    """Generate faults that restart nodes after voting, to provoke two votes in the same term."""
    timeout = chooser.election_timeout
    (first, *voters, second) = _list_members_core_first(chooser)
    elected = 5 * timeout // 4
    back = 5 * timeout // 2
    end = 4 * timeout
    faults = _build_slow_clock_faults(voters, end)
    faults += [Pause(0, second, back), Isolate(0, back, second), Isolate(elected, end, first)]
    for name in voters:
        # without `view()` a vote may go unnoticed, so the second crash makes sure
        faults += [CrashOnEvent(0, name, "vote", "unsynced", timeout)]
        faults += [Crash(elected, name, "unsynced", timeout)]
    plan = replace(chooser.plan, transport="datagram", clients=0)
    if chooser.draw_integer(0, 1):  # without a view, only the clients of both leaders can notice
        plan = replace(plan, clients=4, think=timeout // 2, core=plan.majority)
    return _replace_faults(plan, end, faults)


def _draw_delayed_votes(chooser: PlanChooser) -> Plan:
    """Generate faults that delay a candidate's votes until other nodes have committed entries."""
    timeout = chooser.election_timeout
    (first, *others) = _list_members_core_first(chooser)
    release = 4 * timeout
    faults = _build_slow_clock_faults(others, timeout)
    faults += [Link(0, release, name, first, hold=True) for name in others]
    faults.append(Isolate(timeout, release, first, "out"))
    plan = replace(chooser.plan, transport="datagram", clients=2, think=timeout // 2)
    return _replace_faults(plan, release + timeout // 2, faults)


def _draw_majority_power_loss(chooser: PlanChooser) -> Plan:
    """Generate faults that provoke the loss of unsynced writes on a majority of the nodes.

    These nodes get slow disks, lose power, and then continue without the other nodes.
    """
    timeout = chooser.election_timeout
    plan = chooser.plan
    at = 3 * timeout // 2
    span = timeout * chooser.draw_integer(2, 3) // 4
    slow = _list_members_core_first(chooser)[: plan.majority]
    faults: list[Fault] = [BadDisk(at, span, name, 4 * timeout) for name in slow]
    faults.append(PowerLoss(at + span, chooser.names, max(1, timeout // 40)))
    plan = replace(plan, clients=3, think=max(1, timeout // 8), core=plan.majority)
    return _replace_faults(plan, at + span + max(1, timeout // 20), faults)


def _draw_log_divergence(event: str, chooser: PlanChooser) -> Plan:
    """Build a fault sequence that makes the members' logs diverge.

    An isolated leader accumulates entries, its successor crashes at `event`, and the cluster
    continues without the successor.
    """
    timeout = chooser.election_timeout
    (first, *voters, second) = _list_members_core_first(chooser)
    at = 5 * timeout // 4
    span = 2 * timeout
    faults = _build_slow_clock_faults([second], timeout) + _build_slow_clock_faults(
        voters, at + span
    )
    faults += [Isolate(at, span, first), CrashOnEvent(at, second, event, "nothing", span)]
    plan = replace(chooser.plan, clients=4, think=timeout // 3, core=chooser.plan.majority)
    return _replace_faults(plan, at + span, faults)


def _draw_brief_leader_isolations(chooser: PlanChooser) -> Plan:
    """Generate faults that isolate successive leaders for less than the client timeout."""
    timeout = chooser.election_timeout
    interval = 3 * timeout // 2
    faults: list[Fault] = [
        Isolate(turn * interval, timeout * chooser.draw_integer(6, 8) // 8, LEADER)
        for turn in range(1, 5)
    ]
    plan = replace(
        chooser.plan, transport="datagram", clients=6, think=timeout * 3 // 4, retry=True
    )
    return _replace_faults(plan, 5 * interval, faults)


def _draw_message_replays(chooser: PlanChooser) -> Plan:
    """Generate faults that redeliver stale messages while the Raft log grows."""
    timeout = chooser.election_timeout
    replay = Replay(0, 2 * timeout, ANY, timeout * chooser.draw_integer(1, 4) // 8, share=30)
    return _replace_faults(
        replace(chooser.plan, clients=2, think=timeout // 4), 2 * timeout, [replay]
    )


def _list_members_core_first(chooser: PlanChooser) -> tuple[str, ...]:
    """Return all node names, beginning with the nodes that are healed in the recovery phase."""
    return chooser.names[chooser.plan.core_first :] + chooser.names[: chooser.plan.core_first]


def _build_slow_clock_faults(names: list[str], until: int) -> list[Fault]:
    """Build faults that slow down the given nodes' clocks, so that they don't start elections."""
    return [BadClock(0, until, name, drift=-90) for name in names]


def _replace_faults(plan: Plan, fault_phase: int, faults: list[Fault]) -> Plan:
    early = sorted((fault for fault in faults if fault.at < fault_phase), key=attrgetter("at"))
    return replace(plan, fault_phase=fault_phase, faults=tuple(early))


SEQUENCES: tuple[Callable[[PlanChooser], Plan], ...] = (
    _draw_message_replays,
    _draw_majority_power_loss,
    partial(_draw_log_divergence, "commit"),
    partial(_draw_log_divergence, "lead"),
    _draw_slow_elections,
    _draw_voter_restarts,
    _draw_delayed_votes,
    _draw_brief_leader_isolations,
)
"""The generators of targeted fault sequences. Each replaces a plan's faults and clients."""
SINGLE_MEMBER_SEQUENCES = (_draw_majority_power_loss,) * 2
"""The sequences for a single member, which has no peers but can respond before its data is durable.
"""
