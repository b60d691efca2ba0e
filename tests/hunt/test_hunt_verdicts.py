"""A hunt has the same verdict however it is run, accurate counts, and no false alarms."""

from __future__ import annotations

from collections import Counter

import pytest

import simswarm
from simswarm.hunt.raft.draw import generate_plan, generate_sparse_plan
from simswarm.hunt.raft.plan import BadDisk, Change, Late, Link, Plan, Slow, Transfer
from simswarm.hunt.raft.run import PASSED, play
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError
from simswarm.swarm.base.values import replace

TEXT = """simswarm: 1
cluster: {managers: 3, workers: 0, raft: {tick: 50ms}}
events: [{at: 1s, crash: leader, for: 200ms}]
x-hunt: {mutant: D01}
"""


def test_a_file_its_scenario_and_its_bundle_give_one_verdict(tmp_path):
    first, scenario = simswarm.run(TEXT), simswarm.load_scenario(TEXT)
    locked = Bundle(first.save(tmp_path / "x.swrun")).lock
    assert first.verdict == "fail"
    for source in (
        scenario,
        format_locked_scenario(scenario),
        format_scenario(scenario),
        locked,
        load_locked(locked),
    ):
        again = simswarm.run(source)
        assert (again.verdict, again.digest) == ("fail", first.digest)


def test_a_setting_can_make_a_file_a_hunt():
    text = TEXT.replace("x-hunt: {mutant: D01}", "")
    assert simswarm.run(text, set={"x-hunt": {"mutant": "D01"}}).verdict == "fail"


def test_an_error_in_a_loaded_hunt_has_its_location():
    with pytest.raises(ScenarioError, match=r":4:18: .*no planted bug"):
        simswarm.run(simswarm.load_scenario(TEXT.replace("D01", "D99")))


def test_settings_for_a_loaded_scenario_are_refused():
    with pytest.raises(ScenarioError, match="already loaded"):
        simswarm.run(simswarm.load_scenario(TEXT), set={"seed": 2})


@pytest.mark.parametrize(("line", "key"), [("x-hunt: {}", "x-hunt"), ("x-mutant: D01", "x-mutant")])
def test_the_runner_of_swarms_refuses_what_it_would_ignore(line, key):
    with pytest.raises(ScenarioError, match=key):
        ScenarioRunner(simswarm.load_scenario(f"simswarm: 1\n{line}\n"))


def counts(settings: str) -> dict[str, int]:
    run = simswarm.run(TEXT.replace("mutant: D01", settings))
    return {invariant["name"]: invariant["checked"] for invariant in run.result["invariants"]}


def test_an_invariant_counts_its_own_checks():
    plain = counts("")
    assert plain["a lease is exclusive"] == plain["a stable leader"] == 0
    assert plain["snapshots match the log"] == 0
    assert plain["elected by a majority"] == plain["election safety"] >= 2
    assert plain["linearizable"] == 1
    more = counts("reads: lease, stable: true, snapshot_every: 10")
    assert more["a lease is exclusive"] > 0
    assert more["snapshots match the log"] > 0
    assert more["a stable leader"] == 1


@pytest.mark.parametrize(
    ("faults", "checked"),
    [
        ((), []),
        ((Transfer(500, "m1"),), ["leadership transfers end"]),
        ((Change(500, "replace", "m1", "m4", joint=True),), ["joint configurations end"]),
        ((Change(500, "learn", "m4"),), ["learners are promoted"]),
    ],
)
@pytest.mark.slow
def test_a_rule_of_recovery_counts_only_if_its_subject_occurred(faults, checked):
    rules = ("leadership transfers end", "joint configurations end", "learners are promoted")
    outcome = play(Plan(spares=1, faults=faults))
    assert [rule for rule in rules if outcome.checked[rule]] == checked


@pytest.mark.slow
def test_every_invariant_is_checked_in_some_hunt():
    checks = Counter()
    for seed in range(150):
        checks.update(play(generate_plan(seed, "swarm"), digest=False).checked)
        if all(checks.values()):
            break
    assert checks
    assert [name for name, count in checks.items() if not count] == []


def test_the_result_lists_the_members_at_the_end():
    text = TEXT.replace("crash: leader, for: 200ms", "raft: {do: add, target: m4}")
    run = simswarm.run(text.replace("mutant: D01", "spares: 1"))
    assert run.result["raft"]["members"] == ["m1", "m2", "m3", "m4"]


def test_a_datagram_that_a_healed_link_delayed_is_no_alarm():
    outcome = play(generate_sparse_plan(6000515, "swarm"))
    assert (outcome.verdict, outcome.checked["a stable leader"]) == (PASSED, 1)


@pytest.mark.parametrize(
    "fault",
    [
        Link(1000, 5000, "any", "any", latency=40_000),
        BadDisk(1000, 5000, "any", slow=40_000),
        Slow(1000, 5000, "any", 40_000),
        Late(1000, 5000, "any", 400_000),
    ],
)
@pytest.mark.slow
def test_the_time_for_recovery_begins_when_delays_are_over(fault):
    assert play(Plan(clients=1, think=200, stable=True, faults=(fault,))).verdict == PASSED


def test_a_deaf_member_needs_check_quorum():
    plan = Plan(core=2, outside="deaf", check_quorum=False, stable=True)
    with pytest.raises(InvalidSpec, match="requires check_quorum"):
        plan.validate()
    assert play(replace(plan, check_quorum=True)).verdict == PASSED
