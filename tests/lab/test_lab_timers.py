"""The lab's verdicts don't depend on how slow or fast a node's timers are."""

from __future__ import annotations

import pytest

from simswarm import lab
from simswarm.hunt.raft.plan import BadDisk, Slow
from simswarm.lab.planning import PlanOptions, fit, generate_plan_for_seed
from simswarm.lab.students import adapt_raft, glue
from simswarm.lab.students.raft import Raft
from simswarm.swarm.base.errors import InvalidSpec
from tests.searches import sizes
from tools.benchmarks import lab_raft
from tools.benchmarks.lab_raft import MyRaft


class Resetting(Raft):
    """Sends no heartbeat while it has sent entries recently."""

    def replicate(self):
        self.heartbeat = 0
        super().replicate()


def plan_with(timeout, **settings):
    return lab.Plan(tick=timeout // 8, think=timeout // 4, fault_phase=2 * timeout, **settings)


def test_followers_may_learn_of_a_commit_from_a_slow_heartbeat(monkeypatch):
    monkeypatch.setattr(glue, "TICK", 400)
    lab.hunt(adapt_raft(Resetting), seeds=1, max_election_timeout=8000).check()


@pytest.mark.slow
@pytest.mark.parametrize("raft", [Raft, Resetting])
@pytest.mark.parametrize("tick", [1, 400, 3000])
@pytest.mark.parametrize("seeds", sizes(12))
def test_a_raft_that_counts_ticks_passes_at_any_pace(seeds, raft, tick, monkeypatch):
    monkeypatch.setattr(glue, "TICK", tick)
    lab.hunt(adapt_raft(raft), seeds=seeds, max_election_timeout=20 * tick, budget=0).check()


@pytest.mark.slow
@pytest.mark.parametrize("timeout", [8, 15, 60_000])
@pytest.mark.parametrize("seeds", sizes(24))
def test_a_raft_with_timers_passes_at_any_pace(seeds, timeout, monkeypatch):
    monkeypatch.setattr(lab_raft, "HEARTBEAT", timeout // 4)
    monkeypatch.setattr(lab_raft, "ELECTION", (timeout // 2, timeout))
    lab.hunt(MyRaft, seeds=seeds, max_election_timeout=timeout, budget=0).check()


def test_followers_that_learn_of_commits_only_from_later_entries_are_found():
    class Lagging(MyRaft):
        def on_client_request(self, id, command):
            self.told = self.commit
            super().on_client_request(id, command)

        def send(self, to, kind, durable=True, **fields):
            if kind == "append":
                fields["commit"] = getattr(self, "told", 0)
            super().send(to, kind, durable, **fields)

    assert lab.run_plan(Lagging, lab.Plan(fault_phase=0)).invariant == "members catch up"


@pytest.mark.parametrize("timeout", [400, 8000])
def test_the_recovery_allows_a_slow_node_as_many_timeouts_as_a_usual_one(timeout, monkeypatch):
    monkeypatch.setattr(glue, "TICK", timeout // 20)
    slow_write = BadDisk(0, timeout, "m1", slow=30 * timeout)
    plan = plan_with(timeout, members=1, faults=(slow_write,))
    outcome = lab.run_plan(adapt_raft(Raft), plan)
    assert outcome.verdict == "passed", outcome.message


def test_a_slow_node_is_shrunk_with_its_own_timeout_and_pace():
    class Crashes:
        def __init__(self, setup):
            pass

        def step(self, given, now):
            assert not isinstance(given, lab.Request)

    plan = plan_with(8000)
    small = lab.shrink(Crashes, plan, lab.run_plan(Crashes, plan)).plan
    assert (small.max_election_timeout, small.think) == (8000, 1000)


def test_a_slow_member_is_slow_in_proportion_to_its_timeout():
    plan = fit(lab.Plan(faults=(Slow(0, 400, "m1", 10),)), PlanOptions(max_election_timeout=8000))
    assert plan.faults == (Slow(0, 8000, "m1", 200),)


def test_the_lab_allows_for_the_whole_timeout():
    assert (
        generate_plan_for_seed(0, PlanOptions(max_election_timeout=15)).max_election_timeout == 16
    )
    with pytest.raises(InvalidSpec, match="between 8 and 60,000 ms, found 100000"):
        lab.hunt(MyRaft, max_election_timeout=100_000)
