"""`raft_runs` generates managers-only runs, in which `simulate` finds and shrinks Raft's bugs."""

from __future__ import annotations

import re
from statistics import median

import pytest
from hypothesis import Phase, find, given, seed, settings

import simswarm
from simswarm.check.history import Register, check
from simswarm.hunt.planfile import Finding
from simswarm.hunt.raft.plan import Pause, Plan
from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from simswarm.swarm.base.values import replace
from simswarm.testing import SETTINGS, raft_failures, raft_runs, simulate
from simswarm.testing.raft_examples import RaftExample
from tests.hunt.raft_mutants import RAFT_MUTANTS
from tests.paths import ROOT

pytest_plugins = ["pytester"]
README = (ROOT / "README.md").read_text()
(README_EXAMPLES,) = set(map(int, re.findall(r"max_examples=(\d+)", README)))
TEXTBOOK_BUGS = ("E01", "D01", "D14", "E05", "R02", "R06", "M02")
REAL_BUGS = ("E34", "N17")
"""Bugs from other Raft implementations, which need a healed group's transfer or a dense plan."""
QUICK_SEEDS = {"R02": 3, "R06": 1, "N17": 5}
"""For each rare bug, a seed of Hypothesis that finds it in one of the first examples."""
FIRST = settings(database=None, phases=[Phase.generate])


def find_counterexample(mutant: str, hypothesis_seed: int) -> str:
    """Run the README's test with a planted bug, and return the scenario that its failure shows."""

    @seed(hypothesis_seed)
    @given(raft_runs(managers=[3, 5], mutant=mutant))
    @settings(SETTINGS, max_examples=README_EXAMPLES, database=None)
    def test(example):
        simulate(example)

    with pytest.raises(AssertionError) as failed:
        test()
    violation, text = str(failed.value).split("\n", 1)
    assert violation.startswith(simswarm.run(text).result["hunt"]["invariant"])
    return text


def find_violation(mutant: str, hypothesis_seed: int) -> str:
    """Run the README's examples with a planted bug, and return the first violated invariant."""
    violated = []

    @seed(hypothesis_seed)
    @given(raft_runs(managers=[3, 5], mutant=mutant))
    @settings(SETTINGS, max_examples=README_EXAMPLES, database=None)
    def test(example):
        # The test passes, because shrinking a failure would take most of the time.
        if not violated and (name := simulate(example, check=False).result["hunt"]["invariant"]):
            violated.append(name)

    test()
    return violated[0] if violated else ""


def count_faults(text: str) -> int:
    return len(simswarm.load_scenario(text).events)


@pytest.mark.slow
@pytest.mark.parametrize("mutant", TEXTBOOK_BUGS + REAL_BUGS)
def test_the_settings_of_the_readme_find_a_planted_bug(mutant):
    assert find_violation(mutant, QUICK_SEEDS.get(mutant, 0))


@pytest.mark.soak
@pytest.mark.parametrize("mutant", REAL_BUGS)
def test_the_settings_of_the_readme_find_a_real_bug_with_most_seeds(mutant):
    found = [find_violation(mutant, number) for number in range(3)]
    print(f"violations of {mutant}: {found}")
    assert sum(name in RAFT_MUTANTS[mutant].caught_by for name in found) >= 2


@pytest.mark.soak
@pytest.mark.parametrize("mutant", TEXTBOOK_BUGS)
def test_a_textbook_bug_is_found_with_several_seeds_and_shrunk_to_few_faults(mutant):
    counts = [count_faults(find_counterexample(mutant, number)) for number in range(3)]
    print(f"faults in the counterexamples of {mutant}: {counts}")
    assert median(counts) <= 5


@pytest.mark.slow
def test_only_the_reported_failure_is_shrunk(monkeypatch):
    shrunk = []
    shrink = raft_failures._shrink
    monkeypatch.setattr(
        raft_failures, "_shrink", lambda *arguments: shrunk.append(1) or shrink(*arguments)
    )
    assert count_faults(find_counterexample("E01", 1)) == 0
    assert len(shrunk) == 1


@pytest.mark.slow
def test_pytest_saves_the_minimal_scenario_and_hides_the_source_of_simulate(pytester):
    pytester.makepyfile("""
        from hypothesis import given, seed
        from simswarm.testing import SETTINGS, raft_runs, simulate

        @seed(1)
        @given(raft_runs(mutant="E01"))
        @SETTINGS
        def test_generated(example):
            simulate(example)

        def test_handwritten():
            simulate("simswarm: 1\\nexpect: [{always: raft.term > 9}]\\nuntil: 1s\\n")
    """)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=2)
    assert "raise CheckFailed" not in result.stdout.str()
    (saved,) = pytester.path.glob(".simswarm/failures/test_generated-*.swarm.yaml")
    result.stdout.fnmatch_lines([f"again * simswarm run *{saved.name}"])
    again = simswarm.run(saved)
    assert again.result["hunt"]["invariant"] in RAFT_MUTANTS["E01"].caught_by
    assert len(again.scenario.events) == 0


@given(raft_runs(managers=[2, 6], profile="basic"))
@settings(FIRST, max_examples=30)
def test_every_example_has_clients_and_one_of_the_sizes(example):
    assert example.finding.plan.members in (2, 6)
    assert example.finding.plan.clients > 0


@pytest.mark.slow
def test_the_text_of_an_example_reproduces_its_run_with_any_seed():
    example = find(raft_runs(), lambda _: True, settings=FIRST)
    assert simulate(example).digest == simswarm.run(example.text).digest
    assert simulate(example, seed=4).digest == simswarm.run(example.text, seed=4).digest


def test_without_checks_a_violation_is_returned_unshrunk():
    example = find(raft_runs(mutant="e01"), lambda _: True, settings=FIRST)
    run = simulate(example, check=False)
    assert run.verdict == "fail"
    assert len(run.scenario.events) == len(example.finding.plan.faults) > 0


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"managers": [3, 0]}, InvalidSpec, "managers: expected 1 to 9"),
        ({"managers": "3"}, InvalidSpec, "managers: expected a number"),
        ({"profile": "election"}, InvalidSpec, "unknown profile 'election'"),
        ({"mutant": "X99"}, Unsupported, "no planted bug 'X99'"),
        ({"raft": {"prevote": True}}, InvalidSpec, "can't fix 'prevote'; did you mean 'pre_vote'"),
        ({"raft": {"snapshot_interval": 5}}, InvalidSpec, "can't fix 'snapshot_interval'"),
        ({"raft": {"pre_vote": 3}}, InvalidSpec, "pre_vote"),
        ({"raft": {"tick": "1ms"}}, InvalidSpec, "expected a tick of 20ms to 1s"),
        ({"raft": {"election_tick": 2}}, InvalidSpec, "over twice heartbeat_tick"),
        ({"raft": {"check_quorum": False}, "profile": "leases"}, InvalidSpec, "needs check_quorum"),
    ],
)
def test_wrong_arguments_are_refused_before_anything_is_drawn(arguments, error, message):
    with pytest.raises(error, match=message):
        raft_runs(**arguments)


# ── fixed settings ───────────────────────────────────────────────────────────────────────────

FIXED_SETTINGS = [
    {"pre_vote": False},
    {"pre_vote": True, "check_quorum": False},
    {"check_quorum": True, "heartbeat_tick": 4},
    {"tick": "1s", "election_tick": 10},
    {"tick": "20ms", "election_tick": 3, "check_quorum": False},
]


def assert_settings(scenario, raft):
    expected = simswarm.load_scenario({"simswarm": 1, "cluster": {"raft": raft}}).cluster.raft
    for key in raft:
        assert getattr(scenario.cluster.raft, key) == getattr(expected, key)


@pytest.mark.slow
@pytest.mark.parametrize("raft", FIXED_SETTINGS, ids=str)
@pytest.mark.parametrize("examples", [2, pytest.param(300, marks=pytest.mark.soak)])
def test_every_member_has_the_fixed_settings_and_passes(raft, examples):
    def has_fixed_pre_vote(members):
        for member in members.values():
            assert member.config.pre_vote == raft.get("pre_vote", member.config.pre_vote)

    @given(raft_runs(raft=raft))
    @settings(FIRST, max_examples=examples)
    def test(example):
        assert_settings(simulate(example, invariant=has_fixed_pre_vote).scenario, raft)

    test()


@pytest.mark.slow
def test_shrinking_keeps_the_fixed_settings():
    raft = {"pre_vote": True, "tick": "30ms", "election_tick": 6}
    example = find(raft_runs(mutant="E01", raft=raft), lambda _: True, settings=FIRST)
    with pytest.raises(AssertionError) as failed:
        simulate(example)
    text = str(failed.value).split("\n", 1)[1]
    assert count_faults(text) < len(example.finding.plan.faults)
    assert_settings(simswarm.load_scenario(text), raft)


# ── the history ──────────────────────────────────────────────────────────────────────────────


def test_the_history_has_the_operations_of_the_clients_in_seconds():
    run = simulate(RaftExample(Finding(Plan(fault_phase=900, faults=(Pause(600, "m1", 900),)))))
    assert {operation.op for operation in run.history} == {"read", "write", "append", "cas"}
    assert 0.5 < max(operation.start for operation in run.history) < run.result["simulated_seconds"]
    assert check(run.history, Register())
    altered = [replace(operation, output="never written") for operation in run.history]
    assert not check([item for item in altered if item.op == "read"], Register())


def test_a_run_that_ends_with_a_violation_has_its_pending_operations():
    def has_few_entries(members):
        return all(raft.last_index < 5 for raft in members.values())

    run = simulate(RaftExample(Finding(Plan())), invariant=has_few_entries, check=False)
    assert any(operation.end is None for operation in run.history)


def test_the_statistics_name_a_run_whose_linearizability_is_undecided(monkeypatch):
    events = []
    monkeypatch.setattr("simswarm.hunt.raft.clients.HISTORY_STEPS", 1)
    monkeypatch.setattr(raft_failures, "event", lambda *event: events.append(event))
    raft_failures._report_coverage(simulate(RaftExample(Finding(Plan(fault_phase=900)))))
    assert ("verdict", "unknown, linearizability undecided") in events
