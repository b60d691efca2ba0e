"""A member is killed at every single effect of a short run, and nothing acknowledged is lost."""

from __future__ import annotations

import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.raft.plan import BadDisk, CrashOnEvent, Plan
from simswarm.hunt.raft.run import PASSED, play
from tests.searches import sample

pytestmark = pytest.mark.usefixtures("raft_mutants")

PLAIN = {"clients": 2, "think": 20, "fault_phase": 700, "keys": 1, "network": "slow"}
"""Its disks are slow: where a member is killed, writes are under way."""
WITH_SNAPSHOTS = PLAIN | {"snapshot_every": 5, "snapshot_keep": 1, "segment_bytes": 200}
ALONE = {"members": 1, "fault_phase": 450}
"""A single member leads at once, so a shorter run is enough."""
SEALED = WITH_SNAPSHOTS | ALONE | {"encrypted": True}
STEPS = [5, pytest.param(1, marks=pytest.mark.soak)]
"""The distance between two kills. An odd one meets every part of a repeated pair of effects."""


def kill_at_every_effect(settings, node, lose, step=1):
    """Kill a member at ever later effects, and return the number of the last one that occurred."""
    count = 1
    while True:
        crash_on_event = CrashOnEvent(0, node, "effect", lose, 60, count)
        outcome = play(Plan(**settings, faults=(crash_on_event,)))
        assert outcome.verdict == PASSED, (count, outcome.invariant, outcome.message)
        if not outcome.counters.get("effect"):
            return count - step
        count += step


@pytest.mark.slow
@pytest.mark.parametrize("lose", ["nothing", "unsynced"])
@pytest.mark.parametrize("step", STEPS)
def test_one_member_alone_is_killed_at_every_effect(step, lose):
    assert kill_at_every_effect(PLAIN | ALONE, "m1", lose, step) > 60


@pytest.mark.slow
@pytest.mark.parametrize("lose", ["nothing", "unsynced"])
@pytest.mark.parametrize("step", STEPS)
def test_one_member_with_snapshots_and_seals_is_killed_at_every_effect(step, lose):
    assert kill_at_every_effect(SEALED, "m1", lose, step) > 80


@pytest.mark.slow
@pytest.mark.parametrize("node", ["m1", "m3"])
def test_a_member_of_three_is_killed_at_every_effect(node):
    assert kill_at_every_effect(WITH_SNAPSHOTS, node, "unsynced", step=11) > 100


@pytest.mark.soak
@pytest.mark.parametrize("lose", ["nothing", "unsynced"])
@pytest.mark.parametrize("node", ["m1", "m2", "m3"])
def test_every_member_of_three_is_killed_at_every_effect(node, lose):
    assert kill_at_every_effect(WITH_SNAPSHOTS, node, lose) > 100


@pytest.mark.parametrize(("mutant", "bug"), [("D09", "StorageCorrupt"), ("D14", "durable before")])
@pytest.mark.slow
def test_the_kill_loop_finds_a_planted_bug(mutant, bug):
    """A torn tail stops the boot; an acknowledgement doesn't wait for the disk."""
    with planted(mutant), pytest.raises(AssertionError, match=bug):
        kill_at_every_effect(PLAIN, "m1", "unsynced")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["error", "full"])
@pytest.mark.parametrize("first", sample([0, 20, 40, 60]))
def test_a_disk_fails_at_every_moment_of_a_short_run(first, fault):
    for at in range(first, 700, 80):
        faults = (BadDisk(at, 30, "m1", 0, fault), BadDisk(at + 10, 30, "m3", 0, fault))
        outcome = play(Plan(**WITH_SNAPSHOTS, faults=faults))
        assert outcome.verdict == PASSED, (at, outcome.invariant, outcome.message)
