"""Generates random faults for Raft hunts: single faults, and sequences that target one mechanism.

    simple        crash, crash_on_event, pause, partition, link, disk, clock, …      one fault
    sequences     churn, swizzle, crash_loop, split_vote, members, …         several faults

A sequence becomes several faults in the plan, so that shrinking can leave out those that a failure
doesn't need.

Invariants:
    I1. Every fault drawn is valid (`plan.validate`).
    I2. The lowest random value gives the most benign fault: early, short, without data loss.

Source: FoundationDB's swizzle-clogging.
Kinds of fault are selected in `draw.py`, and targets and times in `chooser.py`. Faults are injected
by `nemesis.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from simswarm.hunt.raft.chooser import PlanChooser
from simswarm.hunt.raft.plan import (
    ANY,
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
    Partition,
    Pause,
    PowerLoss,
    Replay,
    Reset,
    Rotate,
    Slow,
    Transfer,
)

# ── processes ────────────────────────────────────────────────────────────────────────────────


def _draw_crash_on_event(chooser: PlanChooser) -> list[Fault]:
    on = chooser.draw_crash_event()
    nodes = (
        ANY,
        LEADER if on in ("append", "lead", "commit", "config") else ANY,
        chooser.draw_member(),
    )
    return [
        CrashOnEvent(
            chooser.draw_start_time(),
            chooser.pick(*nodes),
            on,
            chooser.draw_data_loss(),
            chooser.draw_downtime(),
            chooser.draw_integer(1, 3),
        )
    ]


def _draw_mid_step_crash(chooser: PlanChooser) -> list[Fault]:
    nth = chooser.draw_integer(1, chooser.pick(3, 10, 30, 100))
    return [
        CrashOnEvent(
            chooser.draw_start_time(),
            chooser.draw_target(),
            "effect",
            chooser.draw_data_loss(),
            chooser.draw_downtime(),
            nth,
        )
    ]


def _draw_crash_loop(chooser: PlanChooser) -> list[Fault]:
    at = chooser.draw_start_time()
    name = chooser.draw_member()
    gap = chooser.election_timeout * chooser.draw_integer(1, 4) // 4
    return [
        Crash(at + turn * 2 * gap, name, chooser.draw_data_loss(), gap)
        for turn in range(chooser.draw_integer(2, 4))
        if at + turn * 2 * gap < chooser.plan.fault_phase
    ]


def _draw_power_loss(chooser: PlanChooser) -> list[Fault]:
    match chooser.draw_integer(0, 2):
        case 0:
            nodes = chooser.names
        case 1:
            # exactly a quorum
            start = chooser.draw_integer(0, len(chooser.names) - 1)
            rotated = chooser.names[start:] + chooser.names[:start]
            nodes = tuple(sorted(rotated[: chooser.plan.majority]))
        case _:
            nodes = tuple(name for name in chooser.names if chooser.flip_coin()) or chooser.names
    return [PowerLoss(chooser.draw_start_time(), nodes, chooser.draw_downtime())]


def _draw_slowdown(chooser: PlanChooser) -> list[Fault]:
    """Slow down a member's processing, and sometimes delay its outgoing messages too."""
    at = chooser.draw_start_time()
    span = chooser.draw_duration()
    node = chooser.draw_target()
    step = chooser.pick(1, 3, 10)
    faults: list[Fault] = [Slow(at, span, node, step)]
    if chooser.flip_coin() and node != LEADER:
        faults.append(Link(at, span, node, ANY, latency=chooser.election_timeout // 8))
    return faults


# ── the network ──────────────────────────────────────────────────────────────────────────────


def _draw_partition(chooser: PlanChooser) -> list[Fault]:
    # a member in neither group reaches both
    groups: list[list[str]] = [[], [], []]
    for name in chooser.plan.machines:
        groups[chooser.pick(0, 0, 1, 1, 2)].append(name)
    cut = tuple(tuple(group) for group in groups[:2])
    if not all(cut):
        return []
    return [
        Partition(chooser.draw_start_time(), chooser.draw_duration(), cut, chooser.pick(1, 1, 2, 4))
    ]


def _draw_isolation(chooser: PlanChooser) -> list[Fault]:
    ways: tuple[Literal["both", "in", "out"], ...] = ("both", "both", "in", "out")
    company = min(chooser.draw_integer(0, 3) // 2, len(chooser.names) - 1)
    return [
        Isolate(
            chooser.draw_start_time(),
            chooser.draw_duration(),
            chooser.draw_target(),
            chooser.pick(*ways),
            company,
        )
    ]


def _draw_link_fault(chooser: PlanChooser) -> list[Fault]:
    loss = chooser.pick(0, 10, 40, 100)
    latency = chooser.pick(
        0,
        chooser.election_timeout // 10,
        chooser.election_timeout // 2,
        2 * chooser.election_timeout,
    )
    return [
        Link(
            chooser.draw_start_time(),
            2 * chooser.draw_duration(),
            ANY if chooser.flip_coin() else chooser.draw_target(),
            ANY if chooser.flip_coin() else chooser.draw_target(),
            latency=latency,
            jitter=latency,
            loss=loss,
            duplicate=chooser.pick(0, 10, 50),
            reorder=chooser.pick(0, 10, 50),
            burst=chooser.pick(0, 10) if 0 < loss < 100 else 0,
        )
    ]


def _draw_degraded_network(chooser: PlanChooser) -> list[Fault]:
    """Generate a fault that degrades all network links for the entire fault injection phase."""
    latency = chooser.pick(
        0,
        chooser.election_timeout // 50,
        chooser.election_timeout // 10,
        chooser.election_timeout // 3,
    )
    return [
        Link(
            0,
            chooser.plan.fault_phase,
            ANY,
            ANY,
            latency=latency,
            jitter=latency,
            loss=chooser.pick(0, 2, 10, 30),
            duplicate=chooser.pick(0, 5, 30),
            reorder=chooser.pick(0, 5, 30),
            bandwidth=chooser.pick(0, 0, 100000, 20000),
        )
    ]


def _draw_message_filter(chooser: PlanChooser) -> list[Fault]:
    """Generate a link fault that drops one or two types of Raft message."""
    kinds = tuple(sorted({chooser.draw_message_type() for _ in range(chooser.draw_integer(1, 2))}))
    if chooser.flip_coin():
        ends = (ANY, chooser.draw_target())
    elif chooser.flip_coin():
        ends = (chooser.draw_target(), ANY)
    else:
        ends = (ANY, ANY)
    return [Link(chooser.draw_start_time(), 2 * chooser.draw_duration(), *ends, drop=kinds)]


def _draw_stalled_link(chooser: PlanChooser) -> list[Fault]:
    """Generate a link fault that buffers messages, and delivers them all when the fault ends."""
    return [
        Link(
            chooser.draw_start_time(),
            chooser.draw_duration(),
            chooser.draw_target(),
            ANY if chooser.flip_coin() else chooser.draw_target(),
            hold=True,
        )
    ]


def _draw_staggered_link_stalls(chooser: PlanChooser) -> list[Fault]:
    """Generate faults that stall members' links in turn, and release them in random order."""
    begin = chooser.draw_start_time()
    step = max(10, chooser.election_timeout // 8)
    faults: list[Fault] = []
    for turn, name in enumerate(name for name in chooser.names if chooser.flip_coin()):
        end = begin + step * (len(chooser.names) + chooser.draw_integer(0, 2 * len(chooser.names)))
        at = begin + turn * step
        ends = (name, ANY) if chooser.flip_coin() else (ANY, name)
        faults.append(Link(at, max(10, end - at), *ends, hold=True))
    return faults


def _draw_message_replay(chooser: PlanChooser) -> list[Fault]:
    kind = ANY if chooser.flip_coin() else chooser.draw_message_type()
    delay = chooser.election_timeout * chooser.pick(1, 2, 4, 8) // 2
    # messages from the very beginning differ most from later ones
    at = 0 if chooser.draw_integer(0, 2) == 1 else chooser.draw_start_time()
    return [Replay(at, 2 * chooser.draw_duration(), kind, delay, chooser.pick(100, 30, 10))]


# ── disks and clocks ─────────────────────────────────────────────────────────────────────────


def _draw_disk_fault(chooser: PlanChooser) -> list[Fault]:
    bad: tuple[Literal["", "error", "full", "failing"], ...] = ("", "error", "full", "failing")
    fault = bad[max(0, chooser.draw_integer(0, 4) - 1)]
    slow = chooser.pick(20, 100, 400, 2000) if not fault else 0
    return [
        BadDisk(
            chooser.draw_start_time(), chooser.draw_duration(), chooser.draw_target(), slow, fault
        )
    ]


def _draw_disk_corruption(chooser: PlanChooser) -> list[Fault]:
    where: Literal["log", "snapshot"] = "snapshot" if chooser.flip_coin() else "log"
    return [
        Corrupt(chooser.draw_start_time(), chooser.draw_target(), where, chooser.draw_downtime())
    ]


def _draw_clock_fault(chooser: PlanChooser) -> list[Fault]:
    if chooser.plan.reads == "lease":
        limit = chooser.plan.max_lease_drift
        drift = chooser.pick(0, limit, -limit, limit // 2, -(limit // 2))
    else:
        drift = chooser.pick(0, 5, -5, 100, -50)
    return [
        BadClock(
            chooser.draw_start_time(),
            2 * chooser.draw_duration(),
            chooser.draw_target(),
            drift,
            chooser.draw_integer(-5000, 5000),
        )
    ]


# ── elections and replication ────────────────────────────────────────────────────────────────


def _draw_leader_churn(chooser: PlanChooser) -> list[Fault]:
    """Isolate, crash or pause one leader after another, at a fixed interval."""
    interval = max(10, chooser.election_timeout * chooser.draw_integer(2, 8) // 4)
    faults: list[Fault] = []
    for turn in range(chooser.draw_integer(2, 6)):
        at = (turn + 1) * interval
        match chooser.draw_integer(0, 6):
            case 0:
                faults.append(Isolate(at, chooser.draw_duration(), LEADER))
            case 1:
                faults.append(Crash(at, LEADER, "unsynced", chooser.draw_downtime()))
            case 2:
                faults.append(Pause(at, LEADER, chooser.draw_duration()))
            case 3 | 4:
                faults.append(
                    Isolate(
                        at, chooser.draw_duration(), LEADER, company=min(1, len(chooser.names) - 1)
                    )
                )
            case 5:
                faults.append(
                    CrashOnEvent(at, LEADER, "append", "nothing", chooser.draw_downtime())
                )
            case _:
                faults.append(Isolate(at, chooser.draw_duration(), LEADER, "in"))
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_lagging_member(chooser: PlanChooser) -> list[Fault]:
    """Generate faults that make a member lag behind, and then disrupt it while it catches up."""
    at = chooser.draw_early_fault_time()
    name = chooser.draw_member()
    span = max(10, min(chooser.draw_duration(), chooser.plan.fault_phase // 3))
    back = at + span
    again = chooser.election_timeout * chooser.pick(2, 4)
    faults: list[Fault] = []
    match chooser.draw_integer(0, 7):
        case 1 | 2:
            faults.append(Crash(at, name, chooser.draw_data_loss(), span))
        case 3:
            # the member receives all entries, but its acknowledgements are lost
            faults.append(Link(at, span, name, ANY, drop=("AppendEntriesReply",)))
            if chooser.flip_coin():
                faults.append(
                    Burst(back - chooser.draw_integer(1, 4), LEADER, chooser.pick(5, 20, 60))
                )
                faults.append(Crash(back, name, "nothing", 10))
        case 4 | 5 | 6:
            # it crashes after it has received entries, before it can acknowledge them
            faults.append(Burst(at, LEADER, chooser.pick(5, 20, 60)))
            nth = chooser.pick(1, 3, 10, 30)
            faults.append(CrashOnEvent(at, name, "append", "nothing", chooser.draw_downtime(), nth))
        case _:
            faults.append(Isolate(at, span, name))
    for _ in range(chooser.draw_integer(1, 2)):
        faults += _draw_fault_during_catch_up(chooser, name, back, again)
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_fault_during_catch_up(chooser: PlanChooser, name: str, at: int, span: int) -> list[Fault]:
    """Draw at most one fault that disturbs a member while it catches up."""
    match chooser.draw_integer(0, 9):
        case 1 | 9:
            on = chooser.pick("snapshot", "stored")
            return [
                CrashOnEvent(
                    at, name, on, "unsynced", chooser.draw_downtime(), chooser.draw_integer(1, 2)
                )
            ]
        case 7:
            on = chooser.pick("append", "synced")
            return [
                CrashOnEvent(
                    at,
                    name,
                    on,
                    chooser.draw_data_loss(),
                    chooser.draw_downtime(),
                    chooser.draw_integer(1, 8),
                )
            ]
        case 2 | 8:
            kind = (
                "SnapshotChunk"
                if chooser.plan.snapshot_every and chooser.flip_coin()
                else "AppendEntries"
            )
            delay = chooser.election_timeout * chooser.draw_integer(1, 8) // 4
            return [Replay(at if chooser.flip_coin() else 0, span, kind, delay)]
        case 3:
            late = chooser.election_timeout // chooser.pick(8, 4, 2)
            return [Link(at, span, ANY, name, latency=late, jitter=late, reorder=50)]
        case 4:
            return [Link(at, span, name, ANY, loss=chooser.pick(30, 60, 100))]
        case 5:
            return [Isolate(at + chooser.election_timeout // 4, chooser.draw_duration(), LEADER)]
        case 6:
            return [BadDisk(at, span, name, chooser.pick(20, 100, 400))]
    return []


def _draw_returning_leader(chooser: PlanChooser) -> list[Fault]:
    """Depose a leader that has uncommitted entries, and later make it the leader again.

    The leader is isolated so that the others elect a new one. Messages from its first term may be
    replayed after it returns.
    """
    name = chooser.names[0] if chooser.flip_coin() else chooser.draw_member()
    tick = chooser.plan.tick
    min_timeout = chooser.plan.election_ticks * chooser.plan.tick
    # Usually isolate it with as many members as possible while the others keep a majority.
    max_companions = max(0, (len(chooser.names) - 1) // 2 - 1)
    begin = chooser.draw_start_time() // 4
    company = chooser.pick(max_companions, max_companions, 0, min(1, len(chooser.names) - 1))
    at = begin + chooser.draw_integer(1, 4) * tick
    isolation_time = min_timeout + chooser.election_timeout * chooser.draw_integer(1, 4) // 4
    faults: list[Fault] = [Transfer(begin, name), Burst(at, name, chooser.pick(5, 1, 20))]
    if chooser.plan.spares and chooser.flip_coin():
        faults.append(_draw_membership_change(chooser, at))
    cut = at + chooser.pick(0, 1, tick)
    faults.append(Isolate(cut, isolation_time, name, company=company))
    if chooser.draw_integer(0, 3):
        faults.append(
            Campaign(
                cut + min_timeout + tick,
                chooser.names[-1 - chooser.draw_integer(0, len(chooser.names) // 2)],
            )
        )
    return_time = cut + isolation_time + tick
    if chooser.flip_coin():
        kind = chooser.pick("AppendEntriesReply", ANY, "AppendEntries", "RequestVoteReply")
        delay = return_time - begin + chooser.election_timeout * chooser.draw_integer(0, 4) // 4
        faults.append(Replay(begin, cut + tick - begin, kind, delay))
    faults += [Transfer(return_time + turn * min_timeout // 2, name) for turn in range(4)]
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_split_vote(chooser: PlanChooser) -> list[Fault]:
    """Generate a split vote: several members start elections at once, and votes may be dropped."""
    at = chooser.draw_start_time()
    faults: list[Fault] = [Campaign(at, name) for name in chooser.names if chooser.flip_coin()]
    if chooser.flip_coin():
        replies = chooser.pick("PreVoteReply", "RequestVoteReply")
        faults.append(
            Link(at, chooser.draw_duration(), ANY, chooser.draw_member(), loss=50, drop=(replies,))
        )
    return faults


def _draw_voter_crash(chooser: PlanChooser) -> list[Fault]:
    """Generate a race of two candidates in which a voter crashes between their requests."""
    at = chooser.draw_start_time()
    faults: list[Fault] = []
    late = chooser.pick(20, 50, 120)
    if chooser.flip_coin():
        # repeat the requests for votes later
        delay = chooser.election_timeout * chooser.draw_integer(1, 4) // 2
        faults.append(Replay(at, 3 * chooser.election_timeout, "RequestVote", delay))
    first = chooser.draw_member()
    second = chooser.draw_member()
    for _ in range(chooser.draw_integer(1, 3)):
        if chooser.flip_coin():
            first = chooser.draw_member()
            second = chooser.draw_member()
        faults += [
            Campaign(at, first),
            Campaign(at, second),
            Link(at, late, second, ANY, latency=late),
            CrashOnEvent(
                at, ANY, chooser.pick("voted", "vote"), "unsynced", 10, chooser.draw_integer(1, 2)
            ),
        ]
        if chooser.flip_coin():
            faults.append(BadDisk(at, late, chooser.draw_member(), late // 2))
        at += chooser.election_timeout
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_leadership_transfers(chooser: PlanChooser) -> list[Fault]:
    """Transfer the leadership several times; the new leader may be isolated or crash."""
    at = chooser.draw_start_time()
    interval = chooser.election_timeout * chooser.draw_integer(1, 8) // 4
    faults: list[Fault] = []
    for turn in range(chooser.draw_integer(1, 4)):
        when = at + turn * interval
        target = chooser.draw_machine()
        faults.append(Transfer(when, target))
        match chooser.draw_integer(0, 5):
            case 1:
                faults.append(Isolate(when, chooser.draw_duration(), target))
            case 2:
                faults.append(Crash(when, target, "unsynced", chooser.draw_downtime()))
            case 3:
                faults.append(Link(when, chooser.draw_duration(), ANY, ANY, drop=("TimeoutNow",)))
            case 4:
                # the old leader doesn't learn of the new one
                way: Literal["in", "both"] = "in" if chooser.flip_coin() else "both"
                faults.append(
                    Isolate(when + chooser.draw_integer(1, 3), chooser.draw_duration(), LEADER, way)
                )
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_stale_leader(chooser: PlanChooser) -> list[Fault]:
    """Generate faults that isolate or pause the leader while the other members elect a new one.

    The election may happen before the old lease expires. Replies to the old leader may be delayed
    or duplicated.
    """
    tick = chooser.plan.tick
    min_timeout = chooser.plan.election_ticks * chooser.plan.tick
    # Start early enough for the other members to hold an election.
    at = min(chooser.draw_start_time(), max(0, chooser.plan.fault_phase - 2 * min_timeout))
    span = min_timeout * chooser.pick(2, 3)
    faults: list[Fault] = []
    # The first member is usually the leader, because most plans make it campaign at the start.
    likely_leader, *others = chooser.names
    spares = chooser.plan.machines[len(chooser.names) :]
    match chooser.draw_integer(0, 11 if spares and others else 7):
        case 8 | 9 | 10 | 11:
            # the learners stay connected to the old leader
            faults += [Change(max(0, at - 2 * min_timeout), "learn", spare) for spare in spares]
            faults.append(Transfer(max(0, at - min_timeout // 2), likely_leader))
            faults.append(Partition(at, span, ((likely_leader, *spares), tuple(others))))
        case 5 | 6:
            faults.append(Pause(at, LEADER, span))
        case 7:
            faults += [Transfer(at, chooser.draw_member()), Isolate(at + 1, span, LEADER, "in")]
        case drawn:
            faults.append(
                Isolate(at, span, LEADER, company=min(drawn // 3, len(chooser.names) - 1))
            )
    others_campaign = at + min_timeout + tick * chooser.draw_integer(1, 3)
    match chooser.draw_integer(0, 3):
        case 1 | 2 as drawn:
            reply_type = ("ReadProbeReply", "LeaderHeartbeatReply")[chooser.draw_integer(0, 3) // 3]
            before = max(0, at - min_timeout)
            delay = min_timeout * chooser.draw_integer(2, 8) // 4
            faults.append(Replay(before, min_timeout, reply_type, delay))
            if drawn == 2:
                faults.append(Link(before, min_timeout, ANY, LEADER, drop=(reply_type,)))
        case 3:
            # restarted members forget that they must respect the lease
            all_of_them = chooser.flip_coin()
            faults += [
                Crash(at + 1, name, "nothing", 10)
                for name in others
                if all_of_them or chooser.flip_coin()
            ]
            others_campaign = at + tick * chooser.draw_integer(
                1, max(2, chooser.plan.election_ticks - 3)
            )
    if chooser.draw_integer(0, 3):
        candidate = (
            chooser.pick(*others) if others and chooser.flip_coin() else chooser.draw_member()
        )
        faults.append(Campaign(others_campaign, candidate))
    return faults


def _draw_write_burst(chooser: PlanChooser) -> list[Fault]:
    """Write many entries at once; the leader may be isolated or crash before they are committed."""
    at = chooser.draw_start_time()
    count = chooser.pick(5, 20, 60)
    burst = Burst(at, LEADER, count)
    match chooser.draw_integer(0, 4):
        case 1 | 2:
            company = chooser.draw_integer(0, 1) if len(chooser.names) > 3 else 0
            return [Isolate(at, chooser.draw_duration(), LEADER, company=company), burst]
        case 3:
            return [
                burst,
                CrashOnEvent(
                    at,
                    LEADER,
                    "append",
                    chooser.draw_data_loss(),
                    chooser.draw_downtime(),
                    chooser.draw_integer(1, 2),
                ),
            ]
        case _:
            return [burst]


# ── membership ───────────────────────────────────────────────────────────────────────────────


def _draw_membership_changes(chooser: PlanChooser) -> list[Fault]:
    """Generate several membership changes, interleaved with crashes and network faults."""
    interval = max(10, chooser.election_timeout * chooser.draw_integer(1, 8) // 4)
    at = chooser.draw_early_fault_time()
    faults: list[Fault] = []
    for _ in range(chooser.draw_integer(1, 5)):
        change = _draw_membership_change(chooser, at)
        faults.append(change)
        fault_at_leader = chooser.draw_integer(0, 5)
        if fault_at_leader == 1:
            faults.append(
                Isolate(at + chooser.draw_integer(0, interval), chooser.draw_duration(), LEADER)
            )
        elif fault_at_leader == 2:
            faults.append(
                CrashOnEvent(
                    at, LEADER, "config", chooser.draw_data_loss(), chooser.draw_downtime()
                )
            )
        elif fault_at_leader == 3:
            faults.append(
                CrashOnEvent(
                    at,
                    LEADER,
                    "append",
                    "nothing",
                    chooser.draw_downtime(),
                    chooser.draw_integer(1, 2),
                )
            )
        elif fault_at_leader == 4:
            # a new member campaigns at once, before all others know it
            faults.append(
                Link(
                    at,
                    2 * chooser.election_timeout,
                    ANY,
                    chooser.draw_member(),
                    drop=("AppendEntries",),
                )
            )
            newcomer = change.by or change.node
            soon = chooser.election_timeout // 8
            faults += [Campaign(at + turn * soon, newcomer) for turn in range(1, 5)]
        at += interval
    return [fault for fault in faults if fault.at < chooser.plan.fault_phase]


def _draw_membership_change(chooser: PlanChooser, at: int) -> Change:
    spares = chooser.plan.machines[len(chooser.names) :]
    spare = chooser.pick(*spares)
    joint = chooser.draw_integer(0, 2) == 1
    span = chooser.election_timeout * chooser.pick(2, 1, 6)
    match chooser.draw_integer(0, 9):
        case 0 | 1:
            return Change(at, "learn", spare, joint=joint, span=span)
        case 2 | 3:
            return Change(at, "add", spare, joint=joint, span=span)
        case 4:
            return Change(at, "promote", spare, joint=joint, span=span)
        case 5 | 6:
            node = LEADER if chooser.draw_integer(0, 2) == 1 else chooser.draw_machine()
            return Change(at, "remove", node, joint=joint, span=span)
        case 7:
            return Change(at, "demote", chooser.draw_machine(), joint=joint, span=span)
        case 8:
            stay = chooser.draw_integer(0, 3) == 1
            return Change(
                at, "replace", chooser.draw_target(), spare, joint=True, stay=stay, span=span
            )
        case _:
            return Change(at, "leave", chooser.draw_member(), span=span)


KINDS: dict[str, tuple[Callable[[PlanChooser], list[Fault]], int]] = {
    "crash": (
        lambda chooser: [
            Crash(
                chooser.draw_start_time(),
                chooser.draw_target(),
                chooser.draw_data_loss(),
                chooser.draw_downtime(),
            )
        ],
        4,
    ),
    "crash_on_event": (_draw_crash_on_event, 4),
    "effect": (_draw_mid_step_crash, 3),
    "power_loss": (_draw_power_loss, 2),
    "crash_loop": (_draw_crash_loop, 1),
    "pause": (
        lambda chooser: [
            Pause(chooser.draw_start_time(), chooser.draw_target(), chooser.draw_duration())
        ],
        3,
    ),
    "pause_all": (
        lambda chooser: [Pause(chooser.draw_start_time(), ANY, chooser.draw_duration())],
        1,
    ),
    "slow": (_draw_slowdown, 2),
    "late": (
        lambda chooser: [
            Late(
                chooser.draw_start_time(),
                2 * chooser.draw_duration(),
                chooser.draw_target(),
                chooser.pick(10, 50, 200),
            )
        ],
        2,
    ),
    "partition": (_draw_partition, 3),
    "isolate": (_draw_isolation, 4),
    "link": (_draw_link_fault, 3),
    "weather": (_draw_degraded_network, 1),
    "filter": (_draw_message_filter, 3),
    "clog": (_draw_stalled_link, 3),
    "swizzle": (_draw_staggered_link_stalls, 1),
    "reset": (
        lambda chooser: [
            Reset(chooser.draw_start_time(), chooser.draw_target(), chooser.flip_coin())
        ],
        2,
    ),
    "replay": (_draw_message_replay, 2),
    "disk": (_draw_disk_fault, 2),
    "wipe": (
        lambda chooser: [Crash(chooser.draw_start_time(), chooser.draw_target(), "disk", 0)],
        2,
    ),
    "corrupt": (_draw_disk_corruption, 1),
    "clock": (_draw_clock_fault, 3),
    "churn": (_draw_leader_churn, 1),
    "laggard": (_draw_lagging_member, 2),
    "comeback": (_draw_returning_leader, 2),
    "campaign": (
        lambda chooser: [
            Campaign(chooser.draw_start_time(), chooser.pick(ANY, LEADER, chooser.draw_member()))
        ],
        3,
    ),
    "split_vote": (_draw_split_vote, 2),
    "crash_vote": (_draw_voter_crash, 1),
    "transfer": (_draw_leadership_transfers, 2),
    "rotate": (lambda chooser: [Rotate(chooser.draw_start_time(), chooser.draw_target())], 2),
    "burst": (_draw_write_burst, 2),
    "members": (_draw_membership_changes, 2),
    "stale_leader": (_draw_stale_leader, 2),
}
"""Maps each fault type to its generator function and the maximum number of calls per plan."""
