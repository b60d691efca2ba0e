"""Draws faults of each kind: single ones, and sequences that test one mechanism.

    simple        crash, crash_on_event, pause, partition, link, disk, clock, …      one fault
    sequences     churn, swizzle, crash_loop, split_vote, members, …         several faults

A sequence becomes several faults in the plan, so that shrinking can leave out those that a failure
doesn't need.

Invariants:
    I1. Every fault drawn is valid (`plan.validate`).
    I2. The simplest choice is the harmless one: early, short, everybody alike, nothing lost.

Source: FoundationDB's swizzle-clogging.
Not here: the choice of kinds (`draw.py`), of targets and times (`chooser.py`), and the effects of
faults (`nemesis.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from simswarm.hunt.raft.chooser import PlanChooser
from simswarm.hunt.raft.plan import (
    ANY,
    LEADER,
    LEASE_DRIFT,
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


def _crash_on_event(c: PlanChooser) -> list[Fault]:
    on = c.crash_event()
    nodes = (ANY, LEADER if on in ("append", "lead", "commit", "config") else ANY, c.member())
    return [CrashOnEvent(c.at(), c.pick(*nodes), on, c.lose(), c.downtime(), c.number(1, 3))]


def _effect(c: PlanChooser) -> list[Fault]:
    nth = c.number(1, c.pick(3, 10, 30, 100))
    return [CrashOnEvent(c.at(), c.node(), "effect", c.lose(), c.downtime(), nth)]


def _crash_loop(c: PlanChooser) -> list[Fault]:
    at, name, gap = c.at(), c.member(), c.election_timeout * c.number(1, 4) // 4
    return [
        Crash(at + turn * 2 * gap, name, c.lose(), gap)
        for turn in range(c.number(2, 4))
        if at + turn * 2 * gap < c.plan.fault_phase
    ]


def _power_loss(c: PlanChooser) -> list[Fault]:
    match c.number(0, 2):
        case 0:
            nodes = c.names
        case 1:
            # exactly a quorum
            start = c.number(0, len(c.names) - 1)
            rotated = c.names[start:] + c.names[:start]
            nodes = tuple(sorted(rotated[: c.plan.majority]))
        case _:
            nodes = tuple(name for name in c.names if c.yes()) or c.names
    return [PowerLoss(c.at(), nodes, c.downtime())]


def _slow(c: PlanChooser) -> list[Fault]:
    """Slow a member down: it answers, but late."""
    at, span, node = c.at(), c.span(), c.node()
    step = c.pick(1, 3, 10)
    faults: list[Fault] = [Slow(at, span, node, step)]
    if c.yes() and node != LEADER:
        faults.append(Link(at, span, node, ANY, latency=c.election_timeout // 8))
    return faults


# ── the network ──────────────────────────────────────────────────────────────────────────────


def _partition(c: PlanChooser) -> list[Fault]:
    # a member in neither group reaches both
    groups: list[list[str]] = [[], [], []]
    for name in c.plan.machines:
        groups[c.pick(0, 0, 1, 1, 2)].append(name)
    cut = tuple(tuple(group) for group in groups[:2])
    if not all(cut):
        return []
    return [Partition(c.at(), c.span(), cut, c.pick(1, 1, 2, 4))]


def _isolate(c: PlanChooser) -> list[Fault]:
    ways: tuple[Literal["both", "in", "out"], ...] = ("both", "both", "in", "out")
    company = min(c.number(0, 3) // 2, len(c.names) - 1)
    return [Isolate(c.at(), c.span(), c.node(), c.pick(*ways), company)]


def _link(c: PlanChooser) -> list[Fault]:
    loss = c.pick(0, 10, 40, 100)
    latency = c.pick(0, c.election_timeout // 10, c.election_timeout // 2, 2 * c.election_timeout)
    return [
        Link(
            c.at(),
            2 * c.span(),
            ANY if c.yes() else c.node(),
            ANY if c.yes() else c.node(),
            latency=latency,
            jitter=latency,
            loss=loss,
            duplicate=c.pick(0, 10, 50),
            reorder=c.pick(0, 10, 50),
            burst=c.pick(0, 10) if 0 < loss < 100 else 0,
        )
    ]


def _bad_network(c: PlanChooser) -> list[Fault]:
    """Impair all links until the recovery begins."""
    latency = c.pick(0, c.election_timeout // 50, c.election_timeout // 10, c.election_timeout // 3)
    return [
        Link(
            0,
            c.plan.fault_phase,
            ANY,
            ANY,
            latency=latency,
            jitter=latency,
            loss=c.pick(0, 2, 10, 30),
            duplicate=c.pick(0, 5, 30),
            reorder=c.pick(0, 5, 30),
            bandwidth=c.pick(0, 0, 100000, 20000),
        )
    ]


def _filter(c: PlanChooser) -> list[Fault]:
    """Drop some types of messages."""
    kinds = tuple(sorted({c.message() for _ in range(c.number(1, 2))}))
    ends = (ANY, c.node()) if c.yes() else (c.node(), ANY) if c.yes() else (ANY, ANY)
    return [Link(c.at(), 2 * c.span(), *ends, drop=kinds)]


def _clog(c: PlanChooser) -> list[Fault]:
    """Hold back the messages on a link, and deliver them all at the end."""
    return [Link(c.at(), c.span(), c.node(), ANY if c.yes() else c.node(), hold=True)]


def _swizzle(c: PlanChooser) -> list[Fault]:
    """Hold back the messages of one member after another, and release them in another order."""
    begin, step = c.at(), max(10, c.election_timeout // 8)
    faults: list[Fault] = []
    for turn, name in enumerate(name for name in c.names if c.yes()):
        end = begin + step * (len(c.names) + c.number(0, 2 * len(c.names)))
        at = begin + turn * step
        ends = (name, ANY) if c.yes() else (ANY, name)
        faults.append(Link(at, max(10, end - at), *ends, hold=True))
    return faults


def _replay(c: PlanChooser) -> list[Fault]:
    kind = ANY if c.yes() else c.message()
    delay = c.election_timeout * c.pick(1, 2, 4, 8) // 2
    # messages from the very beginning differ most from later ones
    at = 0 if c.number(0, 2) == 1 else c.at()
    return [Replay(at, 2 * c.span(), kind, delay, c.pick(100, 30, 10))]


# ── disks and clocks ─────────────────────────────────────────────────────────────────────────


def _disk(c: PlanChooser) -> list[Fault]:
    bad: tuple[Literal["", "error", "full", "failing"], ...] = ("", "error", "full", "failing")
    fault = bad[max(0, c.number(0, 4) - 1)]
    slow = c.pick(20, 100, 400, 2000) if not fault else 0
    return [BadDisk(c.at(), c.span(), c.node(), slow, fault)]


def _corrupt(c: PlanChooser) -> list[Fault]:
    where: Literal["log", "snapshot"] = "snapshot" if c.yes() else "log"
    return [Corrupt(c.at(), c.node(), where, c.downtime())]


def _clock(c: PlanChooser) -> list[Fault]:
    if c.plan.reads == "lease":
        drift = c.pick(0, LEASE_DRIFT, -LEASE_DRIFT, 2, -2)
    else:
        drift = c.pick(0, 5, -5, 100, -50)
    return [BadClock(c.at(), 2 * c.span(), c.node(), drift, c.number(-5000, 5000))]


# ── elections and replication ────────────────────────────────────────────────────────────────


def _churn(c: PlanChooser) -> list[Fault]:
    """Isolate, crash or pause one leader after another, at a fixed interval."""
    interval = max(10, c.election_timeout * c.number(2, 8) // 4)
    faults: list[Fault] = []
    for turn in range(c.number(2, 6)):
        at = (turn + 1) * interval
        match c.number(0, 6):
            case 0:
                faults.append(Isolate(at, c.span(), LEADER))
            case 1:
                faults.append(Crash(at, LEADER, "unsynced", c.downtime()))
            case 2:
                faults.append(Pause(at, LEADER, c.span()))
            case 3 | 4:
                faults.append(Isolate(at, c.span(), LEADER, company=min(1, len(c.names) - 1)))
            case 5:
                faults.append(CrashOnEvent(at, LEADER, "append", "nothing", c.downtime()))
            case _:
                faults.append(Isolate(at, c.span(), LEADER, "in"))
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _lagging_member(c: PlanChooser) -> list[Fault]:
    """Let a member fall behind, and then disturb its recovery."""
    at, name = c.early(), c.member()
    span = max(10, min(c.span(), c.plan.fault_phase // 3))
    back, again = at + span, c.election_timeout * c.pick(2, 4)
    faults: list[Fault] = []
    match c.number(0, 7):
        case 1 | 2:
            faults.append(Crash(at, name, c.lose(), span))
        case 3:
            # it has all entries, but the leader doesn't learn of it
            faults.append(Link(at, span, name, ANY, drop=("AppendEntriesReply",)))
            if c.yes():
                faults.append(Burst(back - c.number(1, 4), LEADER, c.pick(5, 20, 60)))
                faults.append(Crash(back, name, "nothing", 10))
        case 4 | 5 | 6:
            # it crashes after it has received entries, before it can acknowledge them
            faults.append(Burst(at, LEADER, c.pick(5, 20, 60)))
            nth = c.pick(1, 3, 10, 30)
            faults.append(CrashOnEvent(at, name, "append", "nothing", c.downtime(), nth))
        case _:
            faults.append(Isolate(at, span, name))
    for _ in range(c.number(1, 2)):
        faults += _disturb_recovery(c, name, back, again)
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _disturb_recovery(c: PlanChooser, name: str, at: int, span: int) -> list[Fault]:
    """Draw at most one fault that disturbs a member while it catches up."""
    match c.number(0, 9):
        case 1 | 9:
            on = c.pick("snapshot", "stored")
            return [CrashOnEvent(at, name, on, "unsynced", c.downtime(), c.number(1, 2))]
        case 7:
            on = c.pick("append", "synced")
            return [CrashOnEvent(at, name, on, c.lose(), c.downtime(), c.number(1, 8))]
        case 2 | 8:
            kind = "SnapshotChunk" if c.plan.snapshot_every and c.yes() else "AppendEntries"
            delay = c.election_timeout * c.number(1, 8) // 4
            return [Replay(at if c.yes() else 0, span, kind, delay)]
        case 3:
            late = c.election_timeout // c.pick(8, 4, 2)
            return [Link(at, span, ANY, name, latency=late, jitter=late, reorder=50)]
        case 4:
            return [Link(at, span, name, ANY, loss=c.pick(30, 60, 100))]
        case 5:
            return [Isolate(at + c.election_timeout // 4, c.span(), LEADER)]
        case 6:
            return [BadDisk(at, span, name, c.pick(20, 100, 400))]
    return []


def _returning_leader(c: PlanChooser) -> list[Fault]:
    """Isolate a leader that has uncommitted entries or a membership change; let the others elect a
    leader; then make the first one leader again, and repeat messages of its first term."""
    name = c.names[0] if c.yes() else c.member()
    tick, first = c.plan.tick, c.plan.election_ticks * c.plan.tick
    # mostly the largest group around it that leaves the others a majority
    most = max(0, (len(c.names) - 1) // 2 - 1)
    begin, company = c.at() // 4, c.pick(most, most, 0, min(1, len(c.names) - 1))
    at, away = begin + c.number(1, 4) * tick, first + c.election_timeout * c.number(1, 4) // 4
    faults: list[Fault] = [Transfer(begin, name), Burst(at, name, c.pick(5, 1, 20))]
    if c.plan.spares and c.yes():
        faults.append(_change(c, at))
    cut = at + c.pick(0, 1, tick)
    faults.append(Isolate(cut, away, name, company=company))
    if c.number(0, 3):
        faults.append(Campaign(cut + first + tick, c.names[-1 - c.number(0, len(c.names) // 2)]))
    back = cut + away + tick
    if c.yes():
        kind = c.pick("AppendEntriesReply", ANY, "AppendEntries", "RequestVoteReply")
        delay = back - begin + c.election_timeout * c.number(0, 4) // 4
        faults.append(Replay(begin, cut + tick - begin, kind, delay))
    faults += [Transfer(back + turn * first // 2, name) for turn in range(4)]
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _split_vote(c: PlanChooser) -> list[Fault]:
    """Let several members campaign at once, and drop some of the votes."""
    at = c.at()
    faults: list[Fault] = [Campaign(at, name) for name in c.names if c.yes()]
    if c.yes():
        replies = c.pick("PreVoteReply", "RequestVoteReply")
        faults.append(Link(at, c.span(), ANY, c.member(), loss=50, drop=(replies,)))
    return faults


def _crash_vote(c: PlanChooser) -> list[Fault]:
    """Let two members campaign in one term, and crash a voter between their requests."""
    at = c.at()
    faults: list[Fault] = []
    late = c.pick(20, 50, 120)
    if c.yes():
        # repeat the requests for votes later
        delay = c.election_timeout * c.number(1, 4) // 2
        faults.append(Replay(at, 3 * c.election_timeout, "RequestVote", delay))
    first, second = c.member(), c.member()
    for _ in range(c.number(1, 3)):
        if c.yes():
            first, second = c.member(), c.member()
        faults += [
            Campaign(at, first),
            Campaign(at, second),
            Link(at, late, second, ANY, latency=late),
            CrashOnEvent(at, ANY, c.pick("voted", "vote"), "unsynced", 10, c.number(1, 2)),
        ]
        if c.yes():
            faults.append(BadDisk(at, late, c.member(), late // 2))
        at += c.election_timeout
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _transfer(c: PlanChooser) -> list[Fault]:
    """Transfer the leadership several times; the new leader may be isolated or crash."""
    at, interval = c.at(), c.election_timeout * c.number(1, 8) // 4
    faults: list[Fault] = []
    for turn in range(c.number(1, 4)):
        when, target = at + turn * interval, c.machine()
        faults.append(Transfer(when, target))
        match c.number(0, 5):
            case 1:
                faults.append(Isolate(when, c.span(), target))
            case 2:
                faults.append(Crash(when, target, "unsynced", c.downtime()))
            case 3:
                faults.append(Link(when, c.span(), ANY, ANY, drop=("TimeoutNow",)))
            case 4:
                # the old leader doesn't learn of the new one
                way: Literal["in", "both"] = "in" if c.yes() else "both"
                faults.append(Isolate(when + c.number(1, 3), c.span(), LEADER, way))
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _stale_leader(c: PlanChooser) -> list[Fault]:
    """Isolate a leader that doesn't notice it, and let the others elect a new one, maybe before its
    lease ends. Replies to the first leader may be late or repeated."""
    tick, first = c.plan.tick, c.plan.election_ticks * c.plan.tick
    # early enough for the others to do something
    at, span = min(c.at(), max(0, c.plan.fault_phase - 2 * first)), first * c.pick(2, 3)
    faults: list[Fault] = []
    # mostly it is the first one that leads
    likely_leader, *others = c.names
    spares = c.plan.machines[len(c.names) :]
    match c.number(0, 11 if spares and others else 7):
        case 8 | 9 | 10 | 11:
            # the learners stay connected to it
            faults += [Change(max(0, at - 2 * first), "learn", spare) for spare in spares]
            faults.append(Transfer(max(0, at - first // 2), likely_leader))
            faults.append(Partition(at, span, ((likely_leader, *spares), tuple(others))))
        case 5 | 6:
            faults.append(Pause(at, LEADER, span))
        case 7:
            faults += [Transfer(at, c.member()), Isolate(at + 1, span, LEADER, "in")]
        case drawn:
            faults.append(Isolate(at, span, LEADER, company=min(drawn // 3, len(c.names) - 1)))
    others_campaign = at + first + tick * c.number(1, 3)
    match c.number(0, 3):
        case 1 | 2 as drawn:
            answer = ("ReadProbeReply", "LeaderHeartbeatReply")[c.number(0, 3) // 3]
            before, delay = max(0, at - first), first * c.number(2, 8) // 4
            faults.append(Replay(before, first, answer, delay))
            if drawn == 2:
                faults.append(Link(before, first, ANY, LEADER, drop=(answer,)))
        case 3:
            # restarted members forget that they must respect the lease
            all_of_them = c.yes()
            faults += [
                Crash(at + 1, name, "nothing", 10) for name in others if all_of_them or c.yes()
            ]
            others_campaign = at + tick * c.number(1, max(2, c.plan.election_ticks - 3))
    if c.number(0, 3):
        candidate = c.pick(*others) if others and c.yes() else c.member()
        faults.append(Campaign(others_campaign, candidate))
    return faults


def _burst(c: PlanChooser) -> list[Fault]:
    """Write many entries at once; the leader may be isolated or crash before they are committed."""
    at, count = c.at(), c.pick(5, 20, 60)
    burst = Burst(at, LEADER, count)
    match c.number(0, 4):
        case 1 | 2:
            company = c.number(0, 1) if len(c.names) > 3 else 0
            return [Isolate(at, c.span(), LEADER, company=company), burst]
        case 3:
            return [
                burst,
                CrashOnEvent(at, LEADER, "append", c.lose(), c.downtime(), c.number(1, 2)),
            ]
        case _:
            return [burst]


# ── membership ───────────────────────────────────────────────────────────────────────────────


def _members(c: PlanChooser) -> list[Fault]:
    """Change the membership several times, and inject faults at the leaders meanwhile."""
    interval = max(10, c.election_timeout * c.number(1, 8) // 4)
    at = c.early()
    faults: list[Fault] = []
    for _ in range(c.number(1, 5)):
        change = _change(c, at)
        faults.append(change)
        fault_at_leader = c.number(0, 5)
        if fault_at_leader == 1:
            faults.append(Isolate(at + c.number(0, interval), c.span(), LEADER))
        elif fault_at_leader == 2:
            faults.append(CrashOnEvent(at, LEADER, "config", c.lose(), c.downtime()))
        elif fault_at_leader == 3:
            faults.append(
                CrashOnEvent(at, LEADER, "append", "nothing", c.downtime(), c.number(1, 2))
            )
        elif fault_at_leader == 4:
            # a new member campaigns at once, before all others know it
            faults.append(
                Link(at, 2 * c.election_timeout, ANY, c.member(), drop=("AppendEntries",))
            )
            newcomer, soon = change.by or change.node, c.election_timeout // 8
            faults += [Campaign(at + turn * soon, newcomer) for turn in range(1, 5)]
        at += interval
    return [fault for fault in faults if fault.at < c.plan.fault_phase]


def _change(c: PlanChooser, at: int) -> Change:
    spares = c.plan.machines[len(c.names) :]
    spare = c.pick(*spares)
    joint, span = c.number(0, 2) == 1, c.election_timeout * c.pick(2, 1, 6)
    match c.number(0, 9):
        case 0 | 1:
            return Change(at, "learn", spare, joint=joint, span=span)
        case 2 | 3:
            return Change(at, "add", spare, joint=joint, span=span)
        case 4:
            return Change(at, "promote", spare, joint=joint, span=span)
        case 5 | 6:
            node = LEADER if c.number(0, 2) == 1 else c.machine()
            return Change(at, "remove", node, joint=joint, span=span)
        case 7:
            return Change(at, "demote", c.machine(), joint=joint, span=span)
        case 8:
            stay = c.number(0, 3) == 1
            return Change(at, "replace", c.node(), spare, joint=True, stay=stay, span=span)
        case _:
            return Change(at, "leave", c.member(), span=span)


KINDS: dict[str, tuple[Callable[[PlanChooser], list[Fault]], int]] = {
    "crash": (lambda c: [Crash(c.at(), c.node(), c.lose(), c.downtime())], 4),
    "crash_on_event": (_crash_on_event, 4),
    "effect": (_effect, 3),
    "power_loss": (_power_loss, 2),
    "crash_loop": (_crash_loop, 1),
    "pause": (lambda c: [Pause(c.at(), c.node(), c.span())], 3),
    "pause_all": (lambda c: [Pause(c.at(), ANY, c.span())], 1),
    "slow": (_slow, 2),
    "late": (lambda c: [Late(c.at(), 2 * c.span(), c.node(), c.pick(10, 50, 200))], 2),
    "partition": (_partition, 3),
    "isolate": (_isolate, 4),
    "link": (_link, 3),
    "weather": (_bad_network, 1),
    "filter": (_filter, 3),
    "clog": (_clog, 3),
    "swizzle": (_swizzle, 1),
    "reset": (lambda c: [Reset(c.at(), c.node(), c.yes())], 2),
    "replay": (_replay, 2),
    "disk": (_disk, 2),
    "wipe": (lambda c: [Crash(c.at(), c.node(), "disk", 0)], 2),
    "corrupt": (_corrupt, 1),
    "clock": (_clock, 3),
    "churn": (_churn, 1),
    "laggard": (_lagging_member, 2),
    "comeback": (_returning_leader, 2),
    "campaign": (lambda c: [Campaign(c.at(), c.pick(ANY, LEADER, c.member()))], 3),
    "split_vote": (_split_vote, 2),
    "crash_vote": (_crash_vote, 1),
    "transfer": (_transfer, 2),
    "rotate": (lambda c: [Rotate(c.at(), c.node())], 2),
    "burst": (_burst, 2),
    "members": (_members, 2),
    "stale_leader": (_stale_leader, 2),
}
"""For each kind: the function that draws it, and the maximum number of calls in one plan."""
