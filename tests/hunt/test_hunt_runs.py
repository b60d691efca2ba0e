"""Single hunts: the correct code passes, faults take effect, and runs are deterministic."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from simswarm.hunt.raft.draw import generate_plan
from simswarm.hunt.raft.plan import (
    BadDisk,
    Crash,
    CrashOnEvent,
    Isolate,
    Pause,
    Plan,
    PowerLoss,
)
from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED, play
from simswarm.swarm.base.time import MILLISECOND


def test_a_quiet_hunt_elects_once_and_serves_its_clients():
    outcome = play(Plan())
    assert outcome.verdict == PASSED
    assert outcome.counters["elections"] == 1
    assert outcome.counters["operations"] > 50


def test_faults_happen():
    faults = (
        Crash(500, "leader", "unsynced", 400),
        Pause(1200, "m1", 300),
        Isolate(1600, 400, "leader", company=1),
        CrashOnEvent(2000, "any", "append", "unsynced", 100),
        BadDisk(2300, 200, "m2", fault="error"),
        PowerLoss(2600, ("m1", "m2", "m3"), 100),
    )
    outcome = play(Plan(members=5, faults=faults), keep_trace=True)
    assert outcome.verdict == PASSED
    for kind in ("crash", "pause", "isolate", "crash_on_event", "disk", "power_loss"):
        assert outcome.counters[kind] >= 1, kind
    kinds = {record.kind for record in outcome.records}
    assert {"process.crash", "process.pause", "network.partition", "disk.fault"} <= kinds


def test_two_lost_disks_of_three_are_not_recoverable():
    faults = (Crash(500, "m1", "disk", 0), Crash(900, "m2", "disk", 0))
    assert play(Plan(faults=faults)).verdict == NOT_RECOVERABLE
    assert play(Plan(faults=faults[:1])).verdict == PASSED


def test_equal_plans_give_equal_digests_and_the_trace_changes_nothing():
    plan = generate_plan(3, "swarm")
    assert play(plan) == play(plan)
    assert play(plan).digest == play(plan, keep_trace=True).digest


@pytest.mark.slow
def test_a_hunt_is_the_same_in_another_process_with_another_hash_seed():
    code = (
        "from simswarm.hunt.raft.draw import generate_plan\n"
        "from simswarm.hunt.raft.run import play\n"
        "for profile in ('swarm', 'membership', 'snapshots', 'reads'):\n"
        "    print(*(play(generate_plan(n, profile)).digest for n in range(4)))"
    )
    digests = [
        subprocess.run(
            [sys.executable, "-c", code],
            env={**os.environ, "PYTHONHASHSEED": seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("1", "2")
    ]
    assert digests[0] == digests[1]
    assert digests[0].split()[0] == play(generate_plan(0, "swarm")).digest


@pytest.mark.parametrize(
    "fault",
    [
        Crash(500, "m1", "nothing", 1800),
        PowerLoss(500, ("m1",), 1800),
        CrashOnEvent(500, "m1", "append", "nothing", 1800),
    ],
)
def test_a_crashed_member_stays_down_for_its_whole_time(fault):
    plan = Plan(faults=(fault,))
    assert fault.down > 2 * plan.max_election_timeout
    records = [record for record in play(plan, keep_trace=True).records if record.node == "m1"]
    crashed, restarted = (
        next(record.t_ns for record in records if record.kind == kind)
        for kind in ("process.crash", "process.restart")
    )
    assert restarted - crashed == fault.down * MILLISECOND
