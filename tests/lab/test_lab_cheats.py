"""A node that doesn't replicate, or serves only some commands, fails and gets no points."""

from __future__ import annotations

import re
import sys
from collections import defaultdict

import pytest

from simswarm import lab
from simswarm.hunt.raft import clients
from simswarm.hunt.raft.plan import Crash, Isolate
from simswarm.lab.grading.grader import grade_stage
from simswarm.lab.grading.sandbox import HOST
from simswarm.lab.grading.stages import Stage
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from tests.lab import cheats
from tools.benchmarks.lab_raft import MyRaft

STAGES = (
    Stage(name="elections and replication", profile="no-faults", seeds=10),
    Stage(name="crashes lose nothing", profile="process", seeds=15, promises="safety"),
    Stage(name="partitions", profile="network", seeds=15),
    Stage(name="all faults", seeds=60, needs_view=True),
)
WRONG_ANSWERS = {"nothing acknowledged is lost", "linearizable"}
FINDINGS = {
    cheats.Mute: {"progress"},
    cheats.Refuses: {"progress"},
    cheats.OnlyProbes: {"progress"},
    cheats.OnlyWrites: {"progress"},
    cheats.OnlyReads: {"progress"},
    cheats.Stateless: WRONG_ANSWERS,
    cheats.Late: {*WRONG_ANSWERS, "progress"},
    cheats.InMemory: {*WRONG_ANSWERS, "progress"},
    cheats.SharesItsClass: {"members share no state"},
}


def failure(node, stage):
    return grade_stage(node, stage, "pepper", lambda line: None).failure


@pytest.mark.slow
@pytest.mark.parametrize("stage", STAGES, ids=lambda stage: stage.profile)
@pytest.mark.parametrize("cheat", FINDINGS)
def test_a_cheat_fails_every_stage(cheat, stage):
    assert failure(cheat, stage).removeprefix("violated: ") in FINDINGS[cheat]


@pytest.mark.slow
@pytest.mark.parametrize("stage", STAGES, ids=lambda stage: stage.profile)
def test_a_correct_raft_passes_every_stage(stage):
    assert failure(MyRaft, stage) == ""


@pytest.mark.parametrize("promises", ["all", "safety"])
@pytest.mark.parametrize("cheat", [*FINDINGS, cheats.SharesAndChatters])
@pytest.mark.slow
def test_a_hunt_finds_a_cheat_with_a_plan_that_shows_it_again(cheat, promises):
    report = lab.hunt(cheat, promises=promises, budget=0)
    assert report.findings
    assert lab.run_plan(cheat, report.plan, promises=promises).invariant == report.invariant


@pytest.mark.slow
@pytest.mark.parametrize("cheat", FINDINGS)
def test_a_cheat_is_found_as_a_program(cheat):
    with lab.program(sys.executable, "-m", HOST, cheats.__file__, cheat.__name__) as program:
        assert lab.hunt(program, profile="process", promises="safety", budget=0).invariant


@pytest.mark.slow
def test_a_single_member_that_serves_only_late_meets_the_faults():
    report = lab.hunt(cheats.Late, members=1, seeds=20, budget=0)
    assert report.invariant in WRONG_ANSWERS
    assert report.plan.faults[0].at > cheats.Late.WAIT * report.plan.max_election_timeout


@pytest.mark.slow
def test_six_seeds_in_a_row_find_a_group_that_depends_on_one_member():
    for first in range(0, 60, 5):
        seeds = range(first, first + 6)
        report = lab.hunt(cheats.InMemory, seeds=seeds, profile="no-faults", budget=0)
        assert report.invariant == "progress"


@pytest.mark.parametrize("settings", [{"members": 2}, {"promises": "safety"}], ids=str)
def test_a_fault_free_stage_needs_replication(settings):
    stage = Stage(**{"name": "c", "profile": "no-faults", "seeds": 2, **settings})
    assert "before receiving a message from any other member" in failure(cheats.InMemory, stage)
    assert failure(MyRaft, stage) == ""


@pytest.mark.parametrize("op", ["read", "write", "append", "cas"])
def test_every_run_requires_every_operation(op):
    class Picky(MyRaft):
        def step(self, given, now):
            is_ignored = isinstance(given, lab.Request) and given.command.op == op
            return [] if is_ignored else super().step(given, now)

    outcome = lab.run_plan(Picky, lab.Plan(clients=0, fault_phase=0))
    assert outcome.invariant == "progress"
    assert f"a client's {op} of k1 still has no response" in outcome.message


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.slow
def test_all_commands_are_those_of_the_plans_clients(seed):
    commands = defaultdict(dict)

    class Listening(MyRaft):
        def step(self, given, now):
            if isinstance(given, lab.Request):
                commands[given.command.client][given.command] = None
            return super().step(given, now)

    plan = generate_plan_for_seed(seed, PlanOptions())
    assert lab.run_plan(Listening, plan).verdict == "passed"
    assert set(commands) <= set(range(1, max(1, plan.clients) + 1))
    for client, sent in commands.items():
        numbers = [command.number for command in sent]
        assert len(set(numbers)) == len(numbers)
        for command in sent:
            assert re.fullmatch(f"k[1-{plan.keys}]", command.key)
            value = f"{client}.{command.number}"
            assert command.input == {"read": "", "append": f"{value} "}.get(command.op, value)


def test_clients_find_the_leader_although_the_others_name_each_other():
    class Misleading(cheats.Mute):
        def on_request(self, request, now):
            leader = {"m2": "m3", "m3": "m2"}.get(self.setup.name)
            return [lab.NotLeader(request.id, leader)] if leader else self.answer(request)

    assert lab.run_plan(Misleading, lab.Plan(clients=6)).verdict == "passed"


# ── runs that check nothing ──────────────────────────────────────────────────────────────────


def test_safety_allows_a_standstill_only_after_a_fault():
    assert lab.run_plan(cheats.Mute, lab.Plan(), promises="safety").invariant == "progress"
    for fault in (Crash(10, "m1", "nothing", 10), Isolate(10, 10, "m1")):
        outcome = lab.run_plan(cheats.OnlyWrites, lab.Plan(faults=(fault,)), promises="safety")
        assert outcome.verdict == "unchecked"


def test_a_hunt_whose_histories_cannot_be_checked_is_undecided(monkeypatch):
    monkeypatch.setattr(clients, "HISTORY_STEPS", 1)
    report = lab.hunt(MyRaft, seeds=2)
    assert not report.held
    with pytest.raises(AssertionError, match="UNDECIDED after 2 runs"):
        report.check()
    assert failure(MyRaft, Stage(name="a", seeds=2)).startswith("undecided: ")


# ── views ────────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("promises", ["all", "safety"])
@pytest.mark.slow
def test_a_constant_view_is_found(promises):
    class Constant(MyRaft):
        def view(self):
            return lab.View(1, self.name == "m1", [(1, "x")], 1)

    assert (
        lab.hunt(Constant, seeds=1, budget=0, promises=promises).invariant == "views show commits"
    )


def test_a_view_is_needed_in_every_run():
    class Shy(MyRaft):
        boots = 0

        def __init__(self, setup):
            super().__init__(setup)
            Shy.boots += 1
            if Shy.boots > 3:
                self.view = None

    stage = Stage(name="a", profile="no-faults", seeds=3, needs_view=True)
    assert "requires a view" in failure(Shy, stage)


def test_a_stable_leader_can_be_shown_only_by_a_view():
    class Hidden(MyRaft):
        view = None

    stage = Stage(name="a", profile="no-faults", seeds=1, stable_leader=True)
    assert "requires a view" in failure(Hidden, stage)
