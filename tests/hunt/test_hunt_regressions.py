"""Regression tests: plans that once exposed a bug in simswarm or a false alarm of an oracle.

They are stored as plans, not as seeds, because plan generation may change.
"""

from __future__ import annotations

import pytest

from simswarm.hunt.raft.plan import (
    BadDisk,
    Campaign,
    Change,
    Crash,
    CrashOnEvent,
    Isolate,
    Late,
    Link,
    Pause,
    Plan,
    PowerLoss,
    Replay,
    Reset,
    Slow,
    Transfer,
)
from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED, play

FOUND: dict[str, Plan] = {
    "the keys of a new disk could not be written, and the member neither worked nor stopped": Plan(
        seed=674026525,
        members=4,
        fault_phase=1,
        clients=1,
        core=3,
        encrypted=True,
        faults=(BadDisk(0, 30, "m3", fault="full"),),
    ),
    "a segment that could not be begun was written to all the same, and then had no head": Plan(
        seed=1746000692,
        fault_phase=748,
        clients=1,
        faults=(
            Pause(50, "any", 400),
            Slow(300, 500, "m3", 1),
            BadDisk(300, 1000, "m3", fault="failing"),
        ),
    ),
    "a vote that left when the next term was durable": Plan(
        seed=451497605,
        members=5,
        election_ticks=10,
        fault_phase=3024,
        clients=1,
        think=100,
        snapshot_every=10,
        faults=(
            BadDisk(500, 1000, "m1", 2000),
            BadDisk(1625, 1000, "m5", 100),
            Crash(1625, "leader", "disk", 0),
            Transfer(3000, "m3"),
        ),
    ),
    "a term won by one's own vote alone, forgotten by the disk and used again": Plan(
        seed=1682769069,
        members=1,
        tick=20,
        network="lan",
        fault_phase=400,
        clients=3,
        faults=(
            CrashOnEvent(12, "m1", "lead", "nothing", 100),
            BadDisk(100, 500, "m1", 400),
            PowerLoss(350, ("m1",), 500),
        ),
    ),
    "entries of a history that a snapshot has replaced": Plan(
        seed=2792973481,
        election_ticks=5,
        network="slow",
        transport="datagram",
        fault_phase=2400,
        clients=3,
        pre_vote=True,
        spares=2,
        snapshot_every=20,
        session_life=1500,
        faults=(
            Isolate(500, 1000, "leader"),
            Isolate(1000, 1000, "leader"),
            CrashOnEvent(2000, "leader", "append", "nothing", 50),
            CrashOnEvent(2000, "leader", "append", "nothing", 1000),
        ),
    ),
    "a change and entries behind it, committed together": Plan(
        seed=2792973481,
        election_ticks=3,
        pre_vote=True,
        fault_phase=879,
        clients=1,
        spares=1,
        reads="lease",
        faults=(
            Link(0, 1800, "any", "any", loss=10),
            Change(112, "remove", "m1", span=300),
            Isolate(393, 1200, "m3"),
        ),
    ),
    "a newcomer whose address the leader knew before it was told": Plan(
        seed=2226570682,
        members=5,
        election_ticks=3,
        fault_phase=1800,
        clients=1,
        spares=3,
        faults=(
            Change(562, "add", "m6", joint=True),
            CrashOnEvent(562, "leader", "append", "nothing", 100),
            Change(712, "promote", "m8"),
            CrashOnEvent(712, "leader", "config", "nothing", 500),
            Change(862, "learn", "m8"),
            Change(862, "add", "m7"),
            Isolate(919, 50, "leader"),
            CrashOnEvent(1000, "leader", "append", "nothing", 500, 2),
        ),
    ),
    "an order that waited until everything was healed": Plan(
        seed=3,
        fault_phase=1600,
        clients=1,
        core=2,
        core_first=1,
        spares=1,
        faults=(Pause(500, "any", 1500), Change(1000, "add", "m4")),
    ),
    "a write that had failed while its member stood still": Plan(
        seed=5,
        members=1,
        tick=20,
        fault_phase=320,
        clients=1,
        faults=(
            BadDisk(120, 400, "leader", 100),
            BadDisk(150, 200, "leader", fault="error"),
            Pause(160, "any", 500),
        ),
    ),
    "a reset that was still on its way back when all was healed": Plan(
        seed=2068971342,
        tick=20,
        fault_phase=320,
        clients=1,
        stable=True,
        pinned=True,
        faults=(
            Link(0, 300, "any", "any", loss=2),
            Replay(50, 500, "any", 160, 30),
            Replay(100, 200, "any", 80),
            Link(100, 500, "any", "leader", latency=80),
            CrashOnEvent(100, "leader", "effect", "nothing", 400, 6),
            Link(200, 1000, "any", "any", latency=320, jitter=320),
        ),
    ),
    "a record of which only zeros were missing, read and then forgotten": Plan(
        seed=3558662817,
        members=4,
        network="lan",
        fault_phase=1051,
        clients=1,
        think=50,
        spares=3,
        faults=(
            Change(200, "remove", "leader"),
            CrashOnEvent(300, "leader", "append", "unsynced", 10),
            Crash(1000, "m4", "nothing", 50),
        ),
    ),
    "what had queued up behind a narrow link": Plan(
        seed=1787919619,
        tick=20,
        election_ticks=3,
        pre_vote=True,
        message_bytes=1,
        fault_phase=360,
        clients=3,
        think=100,
        spares=1,
        value_bytes=5000,
        session_life=120,
        faults=(
            Link(0, 360, "any", "any", bandwidth=2000),
            Change(100, "learn", "m4"),
            Reset(281, "leader", half_open=True),
        ),
    ),
    "two terms began while a snapshot was written, and the log was refused at the next boot": Plan(
        seed=318623042,
        members=5,
        election_ticks=3,
        inflight=1,
        fault_phase=1648,
        snapshot_every=1,
        faults=(
            Replay(0, 2000, "any", 150, node="m1"),
            Campaign(1, "m1"),
            BadDisk(400, 300, "m5", 400),
            Isolate(717, 500, "m5"),
            CrashOnEvent(1623, "m5", "effect", "nothing", 10),
        ),
    ),
    "a member that had missed a voter's addition kept its term ahead of that candidate": Plan(
        seed=3662952770,
        members=2,
        fault_phase=800,
        core=2,
        core_first=1,
        spares=2,
        snapshot_every=1,
        faults=(
            Link(0, 500, "any", "any", latency=10, jitter=10),
            Campaign(1, "m1"),
            CrashOnEvent(300, "m2", "stored", "unsynced", 100),
            Change(300, "add", "m4"),
            Change(300, "demote", "leader"),
        ),
    ),
    "a vote that only a segment's header had was taken for unwritten": Plan(
        seed=3749575938,
        members=5,
        tick=20,
        election_ticks=3,
        pre_vote=True,
        fault_phase=497,
        think=20,
        snapshot_every=4,
        session_life=120,
        faults=(
            Replay(0, 500, "any", 120),
            Campaign(1, "m1"),
            Isolate(100, 30, "m5"),
            BadDisk(200, 30, "leader", fault="full"),
            CrashOnEvent(200, "m5", "snapshot", "unsynced", 50),
            CrashOnEvent(300, "m5", "snapshot", "unsynced", 50, 2),
        ),
    ),
    "delayed votes elected a paused member after a later term had removed it": Plan(
        seed=1857833488,
        members=5,
        tick=20,
        election_ticks=7,
        pre_vote=True,
        transport="datagram",
        fault_phase=601,
        clients=1,
        spares=1,
        faults=(
            Link(0, 500, "any", "any", latency=10, jitter=10, duplicate=10, reorder=10),
            Change(50, "replace", "m5", "m6"),
            Pause(200, "m5", 400),
        ),
    ),
    "a leader's overdue tick didn't count toward the end of its lease": Plan(
        seed=617410368,
        tick=20,
        election_ticks=7,
        fault_phase=807,
        clients=1,
        keys=3,
        spares=2,
        reads="lease",
        lease_tolerance=0,
        share_of_reads=90,
        faults=(
            Change(100, "promote", "m4"),
            Change(315, "learn", "m4"),
            Link(315, 500, "any", "m3", drop=("AppendEntries",)),
            Late(682, 500, "leader", 200),
        ),
    ),
    "a leader accepted a write before the overdue tick that deposed it": Plan(
        seed=664665226,
        tick=20,
        election_ticks=7,
        fault_phase=495,
        think=150,
        reads="lease",
        faults=(Late(50, 1000, "m3", 10), Isolate(280, 400, "leader")),
    ),
    "a removed leader campaigned forever, and took the only vote that its successor needed": Plan(
        seed=1180543280,
        tick=20,
        election_ticks=7,
        heartbeat_ticks=2,
        network="slow",
        inflight=1,
        fault_phase=280,
        clients=1,
        retry=False,
        spares=2,
        reads="lease",
        faults=(
            Change(4, "remove", "m1"),
            Link(4, 500, "any", "m3", drop=("AppendEntries",)),
            Campaign(144, "m1"),
            Campaign(180, "m3"),
        ),
    ),
    "a deaf member kept the voters' term ahead of the only candidate that could win": Plan(
        members=5,
        pre_vote=True,
        fault_phase=360,
        clients=1,
        core=3,
        core_first=4,
        outside="deaf",
        toggle_pre_vote=True,
        faults=(
            Crash(50, "m4", "nothing", 50),
            Isolate(100, 100, "m1", company=1),
            Crash(258, "m5", "unsynced", 300),
        ),
    ),
}


@pytest.mark.parametrize("story", FOUND)
@pytest.mark.slow
def test_past_findings_do_not_recur(story):
    outcome = play(FOUND[story])
    assert outcome.verdict == PASSED, (outcome.invariant, outcome.message)


def test_a_leader_whose_removal_is_unknown_to_the_others_does_not_help_recovery():
    faults = (
        Change(687, "remove", "leader"),
        CrashOnEvent(875, "leader", "effect", "nothing", 1000),
        PowerLoss(875, ("m2", "m3"), 500),
    )
    plan = Plan(
        seed=9, members=4, election_ticks=5, fault_phase=1000, clients=1, core=3, faults=faults
    )
    assert play(plan).verdict in (PASSED, NOT_RECOVERABLE)
