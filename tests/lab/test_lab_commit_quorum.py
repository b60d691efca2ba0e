"""A commit needs a majority, and is reported only if the views prove that it had none."""

from __future__ import annotations

import pytest

from simswarm import lab
from tools.benchmarks.lab_raft import MyRaft

DURABLE = "committed entries are durable"


def make_plan(members, event):
    return lab.read_plan(
        f"simswarm: 1\nseed: 1\ncluster: {{managers: {members}, workers: 0}}\n"
        f"events: [{event}]\nx-hunt: {{fault_phase: 1s, clients: 1}}\n"
    )


class Scripted:
    """m1 sends an entry to its `followers`, and commits it 100 ms later."""

    followers = ("m2",)
    saves = True

    def __init__(self, setup):
        self.name, self.log, self.committed = setup.name, [], 0

    def step(self, given, now):
        writes = [lab.Save((b"x",))] if self.saves else []
        match given:
            case lab.Start() if self.name == "m1":
                return [lab.Timer("send", 100), lab.Timer("commit", 200)]
            case lab.Start():
                return writes
            case lab.Timeout("send"):
                self.log = [(1, "x")]
                return writes + [lab.Send(name, b"x") for name in self.followers]
            case lab.Timeout("commit"):
                self.committed = 1
            case lab.Message():
                self.log = [(1, "x")]
                return writes
        return []

    def view(self):
        return lab.View(1, self.name == "m1", self.log, self.committed)


@pytest.mark.parametrize("event", ["", "{at: 50ms, crash: [m3, m4, m5], for: 500ms}"])
def test_a_commit_on_a_minority_is_blamed_on_the_member_that_commits(event):
    outcome = lab.run_plan(Scripted, make_plan(5, event))
    assert outcome.invariant == DURABLE
    assert outcome.message == "m1 committed entry 1 while only 2 of 5 members stored it"


def test_a_member_that_is_down_still_stores_its_entries():
    outcome = lab.run_plan(Scripted, make_plan(3, "{at: 180ms, crash: m2, for: 500ms}"))
    assert outcome.at_ns > 300_000_000


@pytest.mark.parametrize("saves", [True, False])
@pytest.mark.parametrize("shown", [None, lab.View(1, False, [], 0)])
def test_a_missing_or_stale_view_proves_nothing(shown, saves):
    class Silent(Scripted):
        def view(self):
            return super().view() if self.name == "m1" else shown

    Silent.saves = saves
    assert lab.run_plan(Silent, make_plan(3, "")).invariant == "progress"


def test_a_run_that_is_not_recoverable_names_the_lost_disks():
    plan = make_plan(3, "{at: 500ms, crash: {target: [m1, m2], lose: disk}}")
    outcome = lab.run_plan(MyRaft, plan)
    assert outcome.verdict == "not recoverable"
    assert outcome.message == "too few disks remain for a quorum (lost: m1, m2)"
