"""Wrong arguments, effects and views get a clear error, not a traceback or a false verdict."""

from __future__ import annotations

import pytest

from simswarm import lab, testing
from simswarm.lab.finding import OUT_OF_TIME
from simswarm.lab.planning import PlanOptions
from simswarm.lab.run import NodeUnderTest
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError
from tools.benchmarks.lab_raft import MyRaft

TEXT = "simswarm: 1\ncluster: {managers: 3, workers: 0, raft: {tick: 50ms, election_tick: 4}}\n"
PLAN = lab.read_plan(TEXT + "x-hunt: {fault_phase: 500ms, clients: 1}\n")
FAILED = lab.Outcome("violated", "progress", "stalled")


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda: lab.run_plan(MyRaft, "plan.yaml"), "lab.read_plan"),
        (lambda: lab.run_plan("raft.py:Node", PLAN), "node must be"),
        (lambda: lab.run_plan(MyRaft, PLAN, ignore=None), "ignore must be"),
        (lambda: lab.shrink(MyRaft, "plan.yaml", FAILED), "lab.read_plan"),
        (lambda: lab.shrink(MyRaft, PLAN, "violated"), "outcome must be"),
        (lambda: lab.hunt(MyRaft, seeds=1, members="3"), "members must be"),
        (lambda: lab.hunt(MyRaft, seeds=1, budget="9"), "budget must be"),
        (lambda: lab.hunt(MyRaft, seeds=1, progress=True), "progress must be"),
        (lambda: lab.plans(members=[3, 5]), "members must be"),
        (lambda: lab.plans(assumes="tcp"), "expected lab.Assumes"),
        (lambda: lab.program(["node", "raft.js"]), "a string or a path"),
        (lambda: lab.adapt_raft("ada"), "a class"),
        (lambda: lab.Clients(ops=3), "ops must be"),
        (lambda: lab.Clients(repeat="no"), "repeat must be"),
        (lambda: testing.scenarios(cluster="big"), "cluster: expected"),
        (lambda: testing.scenarios(max_services="2"), "max_services: expected"),
        (lambda: testing.scenarios(settle=60), "settle: expected"),
        (lambda: testing.faults(3), "expected node names"),
    ],
)
def test_an_argument_of_the_wrong_type_is_refused(call, words):
    with pytest.raises(InvalidSpec, match=words):
        call()


@pytest.mark.parametrize("records", [b"data", b"", None])
def test_save_without_a_tuple_is_refused(records):
    class Wrong(MyRaft):
        def step(self, given, now):
            return [lab.Save(records)]

    with pytest.raises(InvalidSpec, match="Save takes a tuple"):
        lab.run_plan(Wrong, PLAN)


def with_view(**fields):
    class Changed(MyRaft):
        def view(self):
            return super().view()._replace(**fields)

    return Changed


@pytest.mark.parametrize(
    ("name", "value"),
    [("leads", "follower"), ("committed", -1), ("term", None), ("first", 0), ("log", None)],
)
def test_a_malformed_view_is_refused(name, value):
    with pytest.raises(InvalidSpec, match=f"View.{name} must be"):
        lab.run_plan(with_view(**{name: value}), PLAN)


def test_views_without_a_leader_pass_only_if_that_check_is_ignored():
    node = with_view(leads=False)
    assert lab.run_plan(node, PLAN).invariant == "views show a leader"
    assert lab.run_plan(node, PLAN, ignore="views show a leader").verdict == "passed"


def test_expectations_in_a_plan_are_refused_at_their_line():
    with pytest.raises(ScenarioError, match=r":3:1: .*'expect'") as caught:
        lab.read_plan(TEXT + "expect:\n- leader_elected: {within: 1s}\n")
    assert "remove 'expect'" in str(caught.value)
    assert "x-hunt" not in str(caught.value)


@pytest.mark.parametrize("violations", [1, 2])
def test_a_finding_that_ran_out_of_time_says_how_to_shrink_it(violations):
    subject = NodeUnderTest(MyRaft)
    finding = lab.Finding(subject, "progress", PLAN, PLAN, FAILED, seed=7, hash_seed_runs=0)
    report = lab.Report(subject, PlanOptions(), findings=[finding])
    report.verdicts["violated"] = violations
    assert "to shrink it" not in str(report)
    finding.why_not_minimal = OUT_OF_TIME
    assert "`--seeds 7..7` and without `--cpu`" in report.format_for_command_line()
    assert "`seeds=[7]`" in str(report)
