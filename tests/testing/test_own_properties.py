"""A user's property of Raft is treated like a built-in one: it sees every step, and is shrunk."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

import pytest
from hypothesis import Phase, given, seed, settings
from hypothesis import strategies as st

import simswarm
from simswarm.hunt.planfile import Finding
from simswarm.hunt.raft import kv_state_machine
from simswarm.hunt.raft.plan import Burst, Campaign, Crash, Pause, Plan
from simswarm.raft import Raft, quorum
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.testing import SETTINGS, raft_runs, simulate
from simswarm.testing.raft_examples import RaftExample

pytest_plugins = ["pytester"]
FEW = settings(SETTINGS, max_examples=60, database=None, phases=[Phase.generate])
NEEDS_CODE = "`simswarm run` can't repeat the failure"
FAULTS = (
    Campaign(1, "m1"),
    Pause(100, "m2", 50),
    Crash(200, "m3", "nothing", 200),
    Burst(300, "leader", 12),
)


@pytest.fixture
def example() -> RaftExample:
    return RaftExample(Finding(Plan(fault_phase=600, faults=FAULTS)), sizes=[3])


def few_uncommitted_entries(members):
    for name, raft in members.items():
        assert raft.last_index - raft.commit < 10, f"{name} has 10 uncommitted entries"


def no_leader_twice(run) -> bool:
    leaders = [election["leader"] for election in run.result["raft"]["leader_changes"]]
    return all(a != b for a, b in pairwise(leaders))


def find_scenario(error: BaseException) -> simswarm.Scenario:
    """Return the one scenario in an error's message or notes."""
    lines = "\n".join([str(error), *error.__notes__]).splitlines()
    (first,) = [number for number, line in enumerate(lines) if line == "simswarm: 1"]
    last = next(number for number, line in enumerate(lines) if line.startswith("x-hunt:"))
    while lines[last + 1 :] and lines[last + 1].startswith("  ") and lines[last + 1][2] != " ":
        last += 1
    return simswarm.load_scenario("\n".join(lines[first : last + 1]))


def test_an_invariant_sees_the_running_members_after_every_step(example):
    seen = Counter()

    def record(members):
        assert all(type(raft) is Raft and name == f"m{raft.id}" for name, raft in members.items())
        seen[tuple(members)] += 1

    run = simulate(example, invariant=record)
    assert set(seen) == {("m1", "m2", "m3"), ("m1", "m2")}
    assert {"name": "record", "checked": seen.total()}.items() <= run.result["invariants"][
        -1
    ].items()
    assert seen.total() > 0.9 * run.result["events"]  # Boots are events too.
    assert run.digest == simulate(example).digest


@pytest.mark.parametrize(
    ("invariant", "message"),
    [
        (few_uncommitted_entries, "m1 has 10 uncommitted entries"),
        (lambda members: len(members) == 3, "it returned False"),
    ],
)
def test_a_failed_invariant_is_a_violation(example, invariant, message):
    hunt = simulate(example, invariant=invariant, check=False).result["hunt"]
    assert hunt["verdict"] == "violated"
    assert hunt["invariant"] == invariant.__name__
    assert hunt["message"] == message


def test_a_mistake_in_an_invariant_is_not_blamed_on_raft(example):
    with pytest.raises(AttributeError, match="comit"):
        simulate(example, invariant=lambda members: members["m1"].comit, check=False)


@pytest.mark.slow
def test_outside_hypothesis_a_violation_is_shrunk_and_the_example_is_kept(example):
    with pytest.raises(AssertionError, match=NEEDS_CODE) as failed:
        simulate(example, invariant=few_uncommitted_entries)
    assert len(find_scenario(failed.value).events) < len(FAULTS)
    assert example.finding.plan.faults == FAULTS


def test_a_saved_scenario_accepts_an_invariant(example):
    simulate(example.text)
    with pytest.raises(AssertionError, match="m1 has 10 uncommitted entries"):
        simulate(example.text, invariant=few_uncommitted_entries)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"invariant": few_uncommitted_entries}, "need an example of raft_runs"),
        ({"checks": "clients"}, "need an example of raft_runs"),
        ({"checks": "client"}, "expected 'all', 'clients' or 'safety'"),
        ({"invariant": [few_uncommitted_entries]}, "expected a function"),
    ],
)
def test_wrong_arguments_are_refused(arguments, message):
    with pytest.raises(InvalidSpec, match=message):
        simulate("simswarm: 1\nuntil: 1s\n", **arguments)


# ── shrinking ────────────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
def test_a_failed_invariant_is_shrunk_although_it_has_state():
    @seed(5)
    @given(raft_runs(managers=3))
    @FEW
    def test(example):
        leaders = set()

        def one_leader_ever(members):
            leaders.update(raft.leader for raft in members.values() if raft.leader)
            assert len(leaders) < 2

        simulate(example, invariant=one_leader_ever)

    with pytest.raises(AssertionError, match="one_leader_ever") as failed:
        test()
    scenario = find_scenario(failed.value)
    assert len(scenario.events) <= 3
    assert scenario.cluster.managers == 3
    elections = simswarm.run(scenario).result["raft"]["leader_changes"]
    assert len({election["leader"] for election in elections}) > 1


@pytest.mark.slow
def test_an_assertion_after_simulate_is_shrunk_with_fixtures_and_other_draws():
    class Tests:
        @seed(5)
        @given(data=st.data(), extra=st.lists(st.none(), min_size=1))
        @FEW
        def test(self, fixture, data, extra):
            assert fixture == "value"
            assert extra.pop() is None  # A rerun must get a new list.
            run = simulate(data.draw(raft_runs(managers=3)))
            if not no_leader_twice(run):
                pytest.fail("the same leader twice")

    with pytest.raises(pytest.fail.Exception, match="the same leader twice") as failed:
        Tests().test("value")
    scenario = find_scenario(failed.value)
    assert len(scenario.events) <= 3
    assert not no_leader_twice(simswarm.run(scenario))


@pytest.mark.slow
def test_shrinking_does_not_slip_to_another_assertion():
    @seed(5)
    @given(raft_runs(managers=3))
    @FEW
    def test(example):
        run = simulate(example)
        assert len(run.scenario.events) >= 4, "too few events"
        assert no_leader_twice(run), "the same leader twice"

    with pytest.raises(AssertionError, match="the same leader twice") as failed:
        test()
    assert len(find_scenario(failed.value).events) == 4


# ── variations of Raft ───────────────────────────────────────────────────────────────────────


def commit_on(size: int):
    return lambda matches: sorted(matches)[-size]


def test_client_checks_accept_flexible_quorums_that_intersect(monkeypatch):
    monkeypatch.setattr(quorum, "committed_index", commit_on(2))
    example = RaftExample(Finding(Plan(members=4, network="slow", fault_phase=1000)))
    assert simulate(example, check=False).verdict == "fail"
    assert simulate(example, checks="clients").verdict == "pass"


def patch_quorums(monkeypatch, *, commit: int, elect: int):
    def vote_result(granted, refused, voters):
        if granted >= elect:
            return quorum.VoteResult.WON
        return quorum.VoteResult.LOST if voters - refused < elect else quorum.VoteResult.PENDING

    monkeypatch.setattr(quorum, "committed_index", commit_on(commit))
    monkeypatch.setattr(quorum, "vote_result", vote_result)


@pytest.mark.slow
def test_a_safe_variation_without_progress_is_not_recoverable_and_does_not_pass(monkeypatch):
    patch_quorums(monkeypatch, commit=2, elect=6)  # No election can be won.
    example = RaftExample(Finding(Plan(members=5, fault_phase=100)))
    run = simulate(example, checks="safety")
    assert (run.verdict, run.outcome.verdict) == ("undecided", "not recoverable")
    assert "progress" not in run.outcome.checked
    assert 'use checks="safety"' in simulate(example, checks="clients", check=False).outcome.message


@pytest.mark.slow
def test_a_storm_of_messages_ends_a_black_box_run_early():
    example = RaftExample(Finding(Plan(members=3, max_steps=200)))
    assert simulate(example, checks="safety").outcome.verdict == "not recoverable"
    assert "step limit" in simulate(example, checks="clients", check=False).outcome.message


@pytest.mark.slow
@pytest.mark.parametrize("checks", ["all", "safety"])
def test_no_message_shows_the_padding_of_a_value(monkeypatch, checks):
    execute = kv_state_machine.execute
    # The first value of each register is never replaced.
    monkeypatch.setattr(
        kv_state_machine,
        "execute",
        lambda values, command: execute(dict(values) if command.key in values else values, command),
    )
    example = RaftExample(Finding(Plan(members=3, value_bytes=1000, fault_phase=500)))
    run = simulate(example, checks=checks, check=False)
    assert run.verdict == "fail"
    assert "…'" in run.outcome.message
    lines = [run.outcome.message, *run.describe_last_state(is_brief=False), run.view().html]
    assert not any("." * 10 in line for line in lines)


@pytest.mark.slow
def test_pytest_reports_own_failures_with_coverage_and_an_honest_command(pytester):
    pytester.makepyfile("""
        from hypothesis import given, seed, settings
        from simswarm.raft import quorum
        from simswarm.testing import SETTINGS, raft_runs, simulate

        @seed(5)
        @given(raft_runs(managers=3))
        @settings(SETTINGS, max_examples=60, database=None)
        def test_assertion(example):
            leaders = [e["leader"] for e in simulate(example).result["raft"]["leader_changes"]]
            assert all(a != b for a, b in zip(leaders, leaders[1:]))

        def test_patched(monkeypatch):
            monkeypatch.setattr(quorum, "committed_index", max)

            @seed(5)
            @given(raft_runs(managers=3, profile="replication"))
            @settings(SETTINGS, database=None)
            def check(example):
                simulate(example, checks="clients")

            check()
    """)
    result = pytester.runpytest_subprocess("--hypothesis-show-statistics")
    result.assert_outcomes(failed=2)
    result.stdout.fnmatch_lines(["*%, snapshot installed", "*%, verdict: passed"])
    result.stdout.fnmatch_lines(["*%, planned event: raft"])
    result.stdout.fnmatch_lines(["E * what happened", "E * is leader, term 1", "E * in the end"])
    result.stdout.no_fnmatch_line("again * simswarm run *")
    saved = sorted(pytester.path.glob(".simswarm/failures/*.swarm.yaml"))
    assert len(saved) == 2
    assert all(NEEDS_CODE in path.read_text() for path in saved)
    assert len(simswarm.load_scenario(saved[0]).events) <= 3
    assert not no_leader_twice(simswarm.run(saved[0]))
