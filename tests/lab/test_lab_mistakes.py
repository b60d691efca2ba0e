"""Typical mistakes are found within 100 seeds, and their reports show what the nodes did."""

from __future__ import annotations

import re
import sys
from functools import cache
from html import escape

import pytest

from simswarm import lab
from simswarm.hunt.planfile import Finding, write
from simswarm.lab import hangs
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from simswarm.lab.recorder import record
from simswarm.lab.run import NodeUnderTest
from simswarm.lab.sequences import SEQUENCES
from simswarm.swarm.base.errors import InvalidSpec
from tools.benchmarks.lab_mistakes import MISTAKES, raft_with
from tools.benchmarks.lab_raft import MyRaft


@cache
def report_of(mistake):
    return lab.hunt(raft_with(mistake), members=MISTAKES[mistake].members, seeds=100, budget=0)


@pytest.mark.slow
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_found_by_a_plan_that_the_correct_raft_survives(mistake):
    report = report_of(mistake)
    assert not report.held
    assert not lab.run_plan(MyRaft, report.plan).violated
    assert len(str(report).splitlines()) < 220


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "evidence"),
    [
        ("an old vote counts", r"vote term=1 granted=True\n +=> becomes leader in term [2-9]"),
        ("an old append cuts the log", r"a duplicate\): append .*\n +=> deletes entr"),
        ("a leader's election timer stops", r"'election' expired at \S+ as leader, and wasn't set"),
        ("a leader's election timer stops", "timer 'election' expires, without any effect"),
        ("a vote outlives its term", r"voted_for='m\d'.*\n +to m\d: vote term=\d+ granted=False"),
        ("an index beyond the log", r"in term_at; called from myraft.py, line \d+, in on_append"),
        ("a leader counts itself before its disk", r"its disk had confirmed \d+ of \d+ saves"),
        ("old entries are committed by counting", r"violated: commits need a current-term entry"),
    ],
)
def test_the_report_shows_the_faulty_step(mistake, evidence):
    assert re.search(evidence, str(report_of(mistake)))


@pytest.mark.slow
def test_the_page_has_the_violation_and_the_messages(tmp_path):
    report = report_of("an old vote counts")
    page = report.save_page(tmp_path / "found.html").read_text()
    assert report.findings[0].outcome.message in page
    assert "request_vote term=1" in page
    assert escape(report.as_test()) in page


def test_a_report_without_findings_says_what_was_exercised(tmp_path):
    report = lab.hunt(MyRaft, seeds=8)
    for words in ("faults", "commands completed", "leader changes", "entries replaced"):
        assert re.search(rf"[1-9]\d* {words}", str(report))
    with pytest.raises(InvalidSpec, match="no violation was found"):
        report.save_page(tmp_path / "none.html")


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [50, pytest.param(1000, marks=pytest.mark.soak)])
def test_the_correct_raft_raises_no_alarm(seeds):
    lab.hunt(MyRaft, seeds=seeds).check()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(len(SEQUENCES)))
def test_recording_leaves_the_run_alone_and_pairs_every_message(seed):
    plan = generate_plan_for_seed(seed, PlanOptions())
    outcome, transcript = record(NodeUnderTest(MyRaft), plan)
    assert outcome.digest == lab.run_plan(MyRaft, plan).digest
    sent = {message.id: message for step in transcript.steps for message in step.sent}
    received = [step for step in transcript.steps if " term=" in step.text]
    assert received
    assert all(sent[step.received].target == step.node for step in received)


@pytest.mark.parametrize("options", [PlanOptions(2, max_election_timeout=8), PlanOptions(5)])
def test_the_plans_of_sequences_can_be_written_and_read(options):
    for seed in range(len(SEQUENCES)):
        plan = generate_plan_for_seed(seed, options)
        assert lab.read_plan(write(Finding(plan))) == plan


class Primary:
    """m1 serves alone, so nothing is answered while it is down."""

    durable = True

    def __init__(self, setup):
        self.name, self.registers = setup.name, lab.Registers()
        for command in setup.log:
            self.registers.apply(command)

    def step(self, given, now):
        if not isinstance(given, lab.Request):
            return []
        if self.name != "m1":
            return [lab.NotLeader(given.id, "m1")]
        output = self.registers.apply(given.data)
        return [lab.Save((given.data,)), lab.Response(given.id, output, self.durable)]


@pytest.mark.slow
def test_safety_alone_allows_a_standstill_but_no_lost_write():
    class Hasty(Primary):
        durable = False

    assert lab.hunt(Primary, seeds=12, budget=0).invariant == "progress"
    assert "not checked: progress" in str(lab.hunt(Primary, seeds=12, promises="safety"))
    report = lab.hunt(Hasty, seeds=100, promises="safety", budget=0)
    assert report.invariant in ("nothing acknowledged is lost", "linearizable")
    assert 'promises="safety"' in report.as_test()
    with pytest.raises(InvalidSpec, match="'all' or 'safety'"):
        lab.hunt(Primary, promises="safe")


@pytest.mark.parametrize(
    ("op", "spoil", "invariant"),
    [
        ("cas", str, "answers"),
        ("read", lambda value: 2 * value, "exactly once"),
        ("read", lambda value: None, "nothing acknowledged is lost"),
        ("cas", lambda swapped: not swapped, "linearizable"),
    ],
)
def test_report_and_page_point_at_the_wrong_response(op, spoil, invariant):
    lies = set()

    class LiesOnce(Primary):
        previous, has_lied = "", False

        def step(self, given, now):
            if not isinstance(given, lab.Request):
                return []
            output = self.registers.apply(given.data)
            if (self.previous, given.command.op) == ("append", op) and not self.has_lied:
                output, self.has_lied = spoil(output), True
                lies.add(output)
            self.previous = given.command.op
            return [lab.Response(given.id, output)]

    plan = lab.Plan(members=1, clients=1, fault_phase=5000)
    found = lab.shrink(LiesOnce, plan, lab.run_plan(LiesOnce, plan), budget=0)
    report, number = found, found.transcript.violating_step
    assert report.invariant == invariant
    assert "has_lied=True" in found.transcript.steps[number].details[-1]
    assert "has_lied=True" in report.view().html
    assert "the network heals" not in str(report)
    assert number < len(found.transcript.steps) - 1
    assert re.search(rf'"opening": ?{number},', report.view().html)
    (marked,) = [line for line in repr(report).splitlines() if "shows the violation" in line]
    assert f"answers {lies.pop()!r}" in marked


def test_the_report_explains_which_members_have_to_recover():
    plan = lab.Plan(core=2, core_first=1, fault_phase=100)
    found = lab.shrink(Primary, plan, lab.run_plan(Primary, plan), budget=0)
    text = str(found)
    assert "counted from m2 (`core_first: 1`)" in text
    assert "no more faults among m2, m3" in text


def test_a_node_that_cannot_boot_is_reported_without_faults():
    for seed in range(8, 12):
        assert lab.hunt(lambda setup: 1 / 0, seeds=[seed]).plan.faults == ()


@pytest.mark.slow
def test_a_single_member_that_responds_before_its_disk_is_found_in_twenty_runs():
    class Hasty(Primary):
        durable = False

    for first in range(0, 200, 20):
        assert not lab.hunt(Hasty, members=1, seeds=range(first, first + 20), budget=0).held


def test_the_entries_of_a_view_can_hold_dicts():
    class Decoded(MyRaft):
        def view(self):
            return super().view()._replace(log=[(term, {"data": data}) for term, data in self.log])

    class Differing(MyRaft):
        def view(self):
            return super().view()._replace(log=[(term, {"on": self.name}) for term, _ in self.log])

    assert lab.hunt(Decoded, seeds=1).held
    assert lab.hunt(Differing, seeds=1, budget=0).invariant == "log matching"


@pytest.mark.parametrize(
    ("method", "result", "words"),
    [
        ("step", lab.Timer("tick", 5), "must return a list"),
        ("view", (1, False, [], 0), "must return a lab.View"),
        ("view", lab.View(1, False, [{"term": 1, "data": "x"}], 0), "pairs of term and content"),
    ],
)
def test_a_result_of_the_wrong_type_is_refused_with_the_rule(method, result, words):
    with pytest.raises(InvalidSpec, match=words):
        lab.hunt(type("Wrong", (Primary,), {method: lambda *_: result}), seeds=1)


def test_fractions_of_a_millisecond_are_dropped_as_in_the_grader():
    class Fractional(MyRaft):
        def restart_election_timer(self):
            super().restart_election_timer()
            self.out[-1] = lab.Timer("election", self.out[-1].after + 0.7)

    plan = lab.Plan(fault_phase=600)
    assert lab.run_plan(Fractional, plan) == lab.run_plan(MyRaft, plan)


def test_a_hunt_without_seeds_does_not_pass():
    with pytest.raises(InvalidSpec, match="at least one seed"):
        lab.hunt(Primary, seeds=0)


class Exits(Primary):
    def step(self, given, now):
        if isinstance(given, lab.Request):
            sys.exit(0)


@pytest.mark.parametrize(("members", "left"), [(4, 4), (range(2, 9), 2)])
def test_a_group_shrinks_only_to_sizes_that_were_asked_for(members, left):
    report = lab.hunt(Exits, members=members)
    assert report.findings[0].original.members > 2
    assert (report.invariant, report.plan.members) == ("no exception", left)


def test_a_step_that_never_returns_is_a_violation(monkeypatch):
    class Loops(Primary):
        def step(self, given, now):
            for _ in range(10**9):
                pass

    monkeypatch.setattr(hangs, "STEP_SECONDS", 0.2)
    assert lab.hunt(Loops).invariant == "every step returns"


def test_a_run_in_which_time_stands_still_is_a_violation():
    class Spins(Primary):
        def step(self, given, now):
            return [lab.Timer("again", 0)]

    plan = lab.Plan(max_steps=500)
    found = lab.shrink(Spins, plan, lab.run_plan(Spins, plan))
    assert found.outcome.invariant == "no endless loop"
    assert found.transcript.steps[-1].text == "timer 'again' expires"


def test_a_node_can_describe_its_own_messages():
    class Describing(MyRaft):
        def describe(self, data):
            return "a secret"

    steps = record(NodeUnderTest(Describing), lab.Plan(fault_phase=1))[1].steps
    assert {message.text[:8] for step in steps for message in step.sent} == {"a secret"}
